//! Sink connectors for Elasticsearch and OpenSearch, with the class names and settings of
//! Confluent's Elasticsearch sink and Aiven's OpenSearch sink.

mod compat;
mod config;
mod document;
mod mapping;
mod server;
mod settings;
mod task;
mod version;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Errors, Fencing, Plugin, Report, SettingError,
    Settings, Sink, SinkTask,
};
use connector_io::{Error as RemoteError, Method, Unreachable};
use env::Env;

use crate::config::Config;
use crate::server::Server;
use crate::task::Task;

const ELASTICSEARCH: Description = Description {
    class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
    title: "Elasticsearch sink (Confluent)",
    summary: "Writes records as documents to Elasticsearch indices or data streams.",
    example: &[
        ("topics", "orders"),
        ("connection.url", "http://localhost:9200"),
        ("connection.username", "elastic"),
        ("connection.password", "secret"),
    ],
    tested_with: "OpenSearch 2.19 only, not with Elasticsearch itself",
    settings: settings::ELASTICSEARCH,
    compat: compat::ELASTICSEARCH,
    effects: Effects::on(&[("connection.url", "database")]),
    ..Description::DEFAULT
};

const OPENSEARCH: Description = Description {
    class: "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
    aliases: &["io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector"],
    title: "OpenSearch sink (Aiven)",
    summary: "Writes records as documents to OpenSearch indices.",
    example: &[
        ("topics", "orders"),
        ("connection.url", "http://localhost:9200"),
        ("connection.username", "admin"),
        ("connection.password", "secret"),
    ],
    tested_with: "OpenSearch 2.19",
    settings: settings::OPENSEARCH,
    compat: compat::OPENSEARCH,
    ..ELASTICSEARCH
};

/// A family of settings for the same task.
struct SearchSink {
    env: Env,
    description: &'static Description,
    read: fn(&Settings) -> Result<Config, SettingError>,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let sink = |description, read| {
        Plugin::Sink(Box::new(SearchSink { env: env.clone(), description, read }))
    };
    vec![sink(&ELASTICSEARCH, settings::elasticsearch), sink(&OPENSEARCH, settings::opensearch)]
}

#[async_trait]
impl Connector for SearchSink {
    fn description(&self) -> &Description {
        self.description
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        (self.read)(settings).err().into_iter().collect()
    }

    /// Only Confluent's validation connects.
    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        match (self.read)(settings) {
            Ok(config) if self.description.class == ELASTICSEARCH.class => {
                let failure = ping(&self.env, config).await.err();
                failure
                    .map(|reason| SettingError::new("connection.url", reason))
                    .into_iter()
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        match (self.read)(settings) {
            Ok(config) => check(&self.env, &config, settings, &mut report).await,
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Sink for SearchSink {
    fn fencing(&self) -> Fencing {
        Fencing::Version(
            "A document's external version is its record's timestamp and offset. The index \
             remembers that of a deleted document for `index.gc_deletes`. Upserts have only the lease.",
        )
    }

    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, (self.read)(&settings)?, errors)?))
    }
}

/// Asks the nodes in turn until one answers, for at most eight seconds in all.
async fn ping(env: &Env, config: Config) -> Result<(), String> {
    let timeout = Duration::from_secs(8) / config.nodes.len() as u32;
    let (mut server, mut result) = (Server::new(env, &config)?, Ok(()));
    for node in 0..config.nodes.len() {
        let asking = server.about(node);
        result = match tokio::time::timeout(timeout, asking).await {
            // A user who may write need not have the right to monitor the cluster.
            Ok(Err(RemoteError::Auth(reason))) if reason.contains("HTTP 403") => return Ok(()),
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no response within {} ms", timeout.as_millis())),
        };
    }
    result
}

/// Looks whether a task could write with these settings. It changes nothing.
async fn check(env: &Env, config: &Config, settings: &Settings, report: &mut Report) {
    let mut server = match Server::new(env, config) {
        Ok(server) => server,
        Err(error) => return report.bad("TLS", error),
    };
    match server.connect().await {
        Ok(place) => report.good("address", format!("connected to {place}")),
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
        Err(error) => {
            report.bad("login", error.to_string());
            report.skipped(&["indices"]);
            return;
        }
    }
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut indices = Vec::new();
    for topic in topics.take(20) {
        let index = config.index(topic);
        match server.indices(&index).await {
            Ok(found) if !found.is_empty() => indices.push(format!("{index} exists")),
            Ok(_) => indices.push(format!("{index} will be created")),
            Err(error) => return report.bad("indices", error.to_string()),
        }
    }
    if indices.is_empty() {
        report.warning("indices", "they cannot be checked until records arrive")
    } else {
        report.good("indices", indices.join(", "))
    }
}
