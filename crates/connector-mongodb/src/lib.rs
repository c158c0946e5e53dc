//! Writes records as documents into MongoDB, and brings changes of documents into topics.
//!
//! It has the class names and settings of MongoDB's own connector. The official driver for Rust
//! brings a second library for TLS, so this crate speaks the little of the protocol that connectors
//! need.

mod changes;
mod check;
mod document;
mod login;
mod model;
mod server;
mod settings;
mod source;
mod task;
mod wire;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Plugin, Report, Setting, SettingError, Settings, Sink,
    SinkTask,
};
use env::Env;

use crate::settings::{ALL, Configs};
use crate::task::Task;

const TESTED_WITH: &str = "MongoDB 8";

const DESCRIPTION: Description = Description {
    class: "com.mongodb.kafka.connect.MongoSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "MongoDB",
    summary: "Writes records and change events as documents to MongoDB.",
    example: &[
        ("topics", "orders"),
        ("connection.uri", "mongodb://writer:secret@localhost:27017/?authSource=admin"),
        ("database", "shop"),
        (
            "document.id.strategy",
            "com.mongodb.kafka.connect.sink.processor.id.strategy.FullKeyStrategy",
        ),
        ("delete.on.null.values", "true"),
    ],
    tested_with: TESTED_WITH,
};

#[derive(Debug)]
struct Mongo {
    env: Env,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![
        Plugin::Source(Box::new(source::MongoSource { env: env.clone() })),
        Plugin::Sink(Box::new(Mongo { env: env.clone() })),
    ]
}

#[async_trait]
impl Connector for Mongo {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        ALL
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Configs::read(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        match Configs::read(settings) {
            Ok(configs) => check::check(&self.env, &configs, settings).await,
            Err(error) => {
                let mut report = Report::default();
                report.bad("settings", error.to_string());
                report
            }
        }
    }
}

#[async_trait]
impl Sink for Mongo {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(self.env.clone(), Configs::read(&settings)?, errors)))
    }
}
