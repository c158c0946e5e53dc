//! Brings changes of documents into topics, with the settings and events of MongoDB's connector.

mod json;
mod settings;
mod stream;
mod task;

use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Report, Setting, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use env::Env;

use crate::server::{Server, Trouble};
use settings::{ALL, Begin, SourcePlan};
use stream::{Stop, start};
use task::Task;

/// How long a test waits for the stream to open.
const OPEN_MAX: Duration = Duration::from_secs(4);
/// How long a test waits for documents to show.
const SAMPLES_TIME: Duration = Duration::from_secs(2);
const SAMPLES: i32 = 3;

const DESCRIPTION: Description = Description {
    class: "com.mongodb.kafka.connect.MongoSourceConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "Changes in MongoDB",
    summary: "Writes each change of documents in MongoDB to topics, as it happens.",
    example: &[
        ("connection.uri", "mongodb://reader:secret@localhost:27017/?authSource=admin"),
        ("database", "shop"),
        ("collection", "orders"),
        ("startup.mode", "copy_existing"),
        ("publish.full.document.only", "true"),
    ],
    tested_with: crate::TESTED_WITH,
};

pub(crate) struct MongoSource {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for MongoSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        ALL
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        SourcePlan::read(settings).err().into_iter().collect()
    }

    /// A stream of changes is one.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let plan = match SourcePlan::read(settings) {
            Ok(plan) => plan,
            Err(error) => {
                report.bad("settings", error.to_string());
                return report;
            }
        };
        match Server::connect(&self.env, &plan.address).await {
            Ok(_) => report.good("login", "the server takes it"),
            Err(trouble) => {
                let step = match trouble {
                    Trouble::Away(_) => "address",
                    Trouble::Tls(_) => "TLS",
                    Trouble::Hopeless(_) => "login",
                };
                report.bad(step, trouble.to_string());
                report.skipped(&["changes"]);
                return report;
            }
        }
        let begin = if plan.begin == Begin::Copy { Begin::Latest } else { plan.begin };
        let mut batches = start(&self.env, &SourcePlan { begin, ..plan.clone() }, None);
        match tokio::time::timeout(OPEN_MAX, batches.recv()).await {
            Ok(Some(Err(Stop::Away(reason) | Stop::Hopeless(reason)))) => {
                report.bad("changes", reason);
                report.skipped(&["samples"]);
                return report;
            }
            _ => report.good("changes", "they can be followed"),
        }
        let plan = SourcePlan { begin: Begin::Copy, batch: SAMPLES, ..plan };
        let task = Task::new(&self.env, plan, &SourceOffsets::default());
        match tokio::time::timeout(SAMPLES_TIME, task.first_documents()).await {
            Ok(Ok(records)) => {
                report.good("samples", format!("{} documents were read", records.len()));
                report.samples = records;
            }
            Ok(Err(error)) => report.bad("samples", error.to_string()),
            Err(_) => report.warning("samples", "no document came within two seconds"),
        }
        report
    }
}

#[async_trait]
impl Source for MongoSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(Task::new(&self.env, SourcePlan::read(&settings)?, &offsets)))
    }
}
