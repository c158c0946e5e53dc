//! Sends records to any address.

mod aiven;
mod confluent;
mod plan;
mod task;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Report, Setting, SettingError, Settings, Sink, SinkTask,
};
use connector_io::Unreachable;
use env::Env;

use plan::Plan;
use task::Task;

use crate::login;

const AIVEN: Description = Description {
    class: "io.aiven.kafka.connect.http.HttpSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "HTTP",
    summary: "Posts records to a web address, one by one or many together.",
    example: &[
        ("topics", "orders"),
        ("http.url", "http://localhost:8000/orders"),
        ("http.authorization.type", "none"),
        ("http.headers.content.type", "application/json"),
    ],
    tested_with: "Python's http.server",
};

const CONFLUENT: Description = Description {
    class: "io.confluent.connect.http.HttpSinkConnector",
    title: "HTTP, with addresses made of topic and key",
    summary: "Sends records to web addresses that may contain their topic, key and fields.",
    example: &[
        ("topics", "orders"),
        ("http.api.url", "http://localhost:8000/${topic}/${key}"),
        ("request.method", "PUT"),
        ("request.body.format", "json"),
    ],
    ..AIVEN
};

/// A family of settings for the same task.
struct Post {
    env: Env,
    description: &'static Description,
    settings: &'static [Setting],
    read: fn(&Settings) -> Result<Plan, SettingError>,
}

/// Returns the sinks of this module.
pub(crate) fn sinks(env: &Env) -> Vec<Box<dyn Sink>> {
    let env = || env.clone();
    vec![
        Box::new(Post { env: env(), description: &AIVEN, settings: aiven::ALL, read: aiven::read }),
        Box::new(Post {
            env: env(),
            description: &CONFLUENT,
            settings: confluent::ALL,
            read: confluent::read,
        }),
    ]
}

#[async_trait]
impl Connector for Post {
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
            Ok(plan) => check(&self.env, plan, &mut report).await,
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Sink for Post {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, (self.read)(&settings)?, errors)?))
    }
}

/// Looks whether the server is there and gives a token. It sends no record, since that would change
/// something.
async fn check(env: &Env, plan: Plan, report: &mut Report) {
    let (host, port) = (plan.address.host.clone(), plan.address.port);
    let mut http = match plan.address.connection(env, &plan.tls, plan.limit) {
        Ok(http) => http,
        Err(error) => return report.bad("TLS", error),
    };
    match http.connect().await {
        Ok(()) => report.good("address", format!("{host}:{port} answers")),
        Err(error) => {
            let step = if matches!(error, Unreachable::Tls { .. }) { "TLS" } else { "address" };
            report.bad(step, error.to_string());
            report.skipped(&["login"]);
            return;
        }
    }
    match login::Session::new(env, plan.login, &plan.tls, plan.limit).header().await {
        Ok(Some(_)) => report.good("login", "there is a header for it; no record was sent"),
        Ok(None) => report.good("login", "none; no record was sent"),
        Err(trouble) => report.bad("login", trouble.to_string()),
    }
}
