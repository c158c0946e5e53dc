//! Writes records as documents into Elasticsearch and OpenSearch.

mod document;
mod mapping;
mod server;
mod settings;
mod task;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Report, Setting, SettingError, Settings, Sink, SinkTask,
};
use connector_io::{Method, Unreachable};
use env::Env;

use server::Server;
use settings::Plan;
use task::Task;

const ELASTICSEARCH: Description = Description {
    class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "Elasticsearch",
    summary: "Writes records as documents into indices or data streams of Elasticsearch.",
    example: &[
        ("topics", "orders"),
        ("connection.url", "http://localhost:9200"),
        ("connection.username", "elastic"),
        ("connection.password", "secret"),
        ("behavior.on.null.values", "delete"),
    ],
    tested_with: "OpenSearch 2.19, which speaks the same protocol",
};

const OPENSEARCH: Description = Description {
    class: "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
    title: "OpenSearch",
    summary: "Writes records as documents into indices of OpenSearch.",
    example: &[
        ("topics", "orders"),
        ("connection.url", "http://localhost:9200"),
        ("connection.username", "admin"),
        ("connection.password", "secret"),
        ("behavior.on.null.values", "delete"),
    ],
    tested_with: "OpenSearch 2.19",
    ..ELASTICSEARCH
};

/// A family of settings for the same task.
struct Search {
    env: Env,
    description: &'static Description,
    settings: &'static [Setting],
    read: fn(&Settings) -> Result<Plan, SettingError>,
}

/// Returns the sinks of this module.
pub(crate) fn sinks(env: &Env) -> Vec<Box<dyn Sink>> {
    let env = || env.clone();
    vec![
        Box::new(Search {
            env: env(),
            description: &ELASTICSEARCH,
            settings: settings::ELASTICSEARCH,
            read: settings::elasticsearch,
        }),
        Box::new(Search {
            env: env(),
            description: &OPENSEARCH,
            settings: settings::OPENSEARCH,
            read: settings::opensearch,
        }),
    ]
}

#[async_trait]
impl Connector for Search {
    fn description(&self) -> &Description {
        self.description
    }

    fn settings(&self) -> &'static [Setting] {
        self.settings
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        (self.read)(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        match (self.read)(settings) {
            Ok(plan) => check(&self.env, &plan, settings, &mut report).await,
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Sink for Search {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, (self.read)(&settings)?, errors)?))
    }
}

/// Looks whether a task could write with these settings. It changes nothing.
async fn check(env: &Env, plan: &Plan, settings: &Settings, report: &mut Report) {
    let mut server = match Server::new(env, plan) {
        Ok(server) => server,
        Err(error) => return report.bad("TLS", error),
    };
    match server.connect().await {
        Ok(place) => report.good("address", format!("{place} answers")),
        Err(error) => {
            let step = if matches!(error, Unreachable::Tls { .. }) { "TLS" } else { "address" };
            report.bad(step, error.to_string());
            report.skipped(&["login", "indices"]);
            return;
        }
    }
    match server.call(Method::GET, "/".to_owned(), None).await {
        Ok(about) => {
            let version = about.pointer("/version/number").and_then(|version| version.as_str());
            let kind = about.pointer("/version/distribution").and_then(|kind| kind.as_str());
            let kind = if kind == Some("opensearch") { "OpenSearch" } else { "Elasticsearch" };
            report.good("login", format!("{kind} {}", version.unwrap_or_default()));
        }
        Err(trouble) => {
            report.bad("login", trouble.to_string());
            report.skipped(&["indices"]);
            return;
        }
    }
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut indices = Vec::new();
    for topic in topics.take(20) {
        let index = plan.index(topic);
        match server.mapping(&index).await {
            Ok(Some(_)) => indices.push(format!("{index} is there")),
            Ok(None) => indices.push(format!("{index} will be created")),
            Err(trouble) => return report.bad("indices", trouble.to_string()),
        }
    }
    match indices.is_empty() {
        true => report.warning("indices", "they are known only when records come"),
        false => report.good("indices", indices.join(", ")),
    }
}
