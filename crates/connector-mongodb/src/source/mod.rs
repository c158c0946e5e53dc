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
use connector_io::Error as RemoteError;
use env::Env;
use settings::{ALL, SourceConfig, StartPosition};
use stream::{Stop, start};
use task::Task;

use crate::server::Server;

/// How long a test waits for the stream to open.
const OPEN_MAX: Duration = Duration::from_secs(4);
/// How long a test waits for documents to show.
const SAMPLES_TIME: Duration = Duration::from_secs(2);
const SAMPLES: i32 = 3;

const DESCRIPTION: Description = Description {
    class: "com.mongodb.kafka.connect.MongoSourceConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "MongoDB source",
    summary: "Change data capture (CDC) from MongoDB: writes a change stream to topics.",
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
        SourceConfig::read(settings).err().into_iter().collect()
    }

    /// A stream of changes is one.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match SourceConfig::read(settings) {
            Ok(config) => config,
            Err(error) => {
                report.bad("settings", error.to_string());
                return report;
            }
        };
        match Server::connect(&self.env, &config.address).await {
            Ok(_) => report.good("login", "authentication succeeded"),
            Err(error) => {
                let step = match error {
                    RemoteError::Retriable(_) => "address",
                    RemoteError::Tls(_) => "TLS",
                    RemoteError::Auth(_) | RemoteError::Rejected(_) | RemoteError::Fatal(_) => {
                        "login"
                    }
                };
                report.bad(step, error.to_string());
                report.skipped(&["changes"]);
                return report;
            }
        }
        let begin =
            if config.begin == StartPosition::Copy { StartPosition::Latest } else { config.begin };
        let mut batches = start(&self.env, &SourceConfig { begin, ..config.clone() }, None);
        match tokio::time::timeout(OPEN_MAX, batches.recv()).await {
            Ok(Some(Err(Stop::Retriable(reason) | Stop::Fatal(reason)))) => {
                report.bad("changes", reason);
                report.skipped(&["samples"]);
                return report;
            }
            _ => report.good("changes", "a change stream can be opened"),
        }
        let config = SourceConfig { begin: StartPosition::Copy, batch: SAMPLES, ..config };
        let task = Task::new(&self.env, config, &SourceOffsets::default());
        match tokio::time::timeout(SAMPLES_TIME, task.first_documents()).await {
            Ok(Ok(records)) => {
                report.good("samples", format!("read {} sample documents", records.len()));
                report.samples = records;
            }
            Ok(Err(error)) => report.bad("samples", error.to_string()),
            Err(_) => report.warning("samples", "no document arrived within two seconds"),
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
        Ok(Box::new(Task::new(&self.env, SourceConfig::read(&settings)?, &offsets)))
    }
}
