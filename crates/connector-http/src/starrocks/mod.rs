//! Loads records into tables of StarRocks.

mod batch;
mod server;
mod settings;
mod task;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Report, Setting, SettingError, Settings, Sink, SinkTask,
};
use env::Env;

use server::Server;
use settings::{ALL, Plan};
use task::Task;

const DESCRIPTION: Description = Description {
    class: "com.starrocks.connector.kafka.StarRocksSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "StarRocks",
    summary: "Loads records into tables of StarRocks.",
    example: &[
        ("topics", "orders"),
        ("starrocks.http.url", "localhost:8030"),
        ("starrocks.database.name", "shop"),
        ("starrocks.username", "root"),
        ("starrocks.password", "secret"),
    ],
    tested_with: "answers from its documentation, no server",
};

struct StarRocks {
    env: Env,
}

/// Returns the sink of this module.
pub(crate) fn sink(env: &Env) -> Box<dyn Sink> {
    Box::new(StarRocks { env: env.clone() })
}

#[async_trait]
impl Connector for StarRocks {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        ALL
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Plan::read(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        match Plan::read(settings) {
            Ok(plan) => check(&self.env, &plan, settings, &mut report).await,
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }
}

#[async_trait]
impl Sink for StarRocks {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, Plan::read(&settings)?, errors)?))
    }
}

/// Looks whether a task could load with these settings. It changes nothing.
async fn check(env: &Env, plan: &Plan, settings: &Settings, report: &mut Report) {
    let mut server = match Server::new(env, plan) {
        Ok(server) => server,
        Err(error) => return report.bad("TLS", error),
    };
    match server.connect().await {
        Ok(place) => report.good("address", format!("{place} answers")),
        Err(error) => {
            report.bad("address", error.to_string());
            return report.skipped(&["tables"]);
        }
    }
    let topics = settings.given("topics").unwrap_or_default();
    let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
    let mut count = 0;
    for topic in topics.take(20) {
        count += 1;
        let table = plan.table(topic);
        match server.look_at(table).await {
            Ok(()) => report.good("tables", format!("{table} is there")),
            Err(trouble) => return report.bad("tables", trouble.to_string()),
        }
    }
    if count == 0 {
        report.warning("tables", "the tables are known only when records come");
    }
}
