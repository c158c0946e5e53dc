//! Writes records as objects into S3 and whatever speaks its protocol.
//!
//! It has the class names and settings of Confluent's and Aiven's S3 sinks.

mod aiven;
mod check;
mod credentials;
mod format;
mod names;
mod object;
mod settings;
mod sign;
mod store;
mod task;
#[cfg(test)]
mod tests;
mod time;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Plugin, Report, Setting, SettingError, Settings, Sink,
    SinkTask,
};
use env::Env;

use crate::aiven::AIVEN;
use crate::settings::{CONFLUENT, Config, Flavor};
use crate::task::Task;

const TESTED_WITH: &str = "MinIO 2024-12";

const OF_CONFLUENT: Description = Description {
    class: "io.confluent.connect.s3.S3SinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "S3 (Confluent settings)",
    summary: "Writes records to S3 objects as JSON, Avro, Parquet or raw bytes, each record \
              exactly once.",
    example: &[
        ("topics", "orders"),
        ("s3.bucket.name", "lake"),
        ("s3.region", "eu-central-1"),
        ("format.class", "io.confluent.connect.s3.format.json.JsonFormat"),
        ("s3.compression.type", "gzip"),
        ("flush.size", "10000"),
    ],
    tested_with: TESTED_WITH,
};

const OF_AIVEN: Description = Description {
    class: "io.aiven.kafka.connect.s3.AivenKafkaConnectS3SinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "S3 (Aiven settings)",
    summary: "Writes records to S3 objects at each offset commit.",
    example: &[
        ("topics", "orders"),
        ("aws.s3.bucket.name", "lake"),
        ("aws.s3.region", "eu-central-1"),
        ("format.output.type", "jsonl"),
        ("file.compression.type", "zstd"),
    ],
    tested_with: TESTED_WITH,
};

/// The sink under one family of names.
#[derive(Debug)]
struct S3 {
    env: Env,
    flavor: Flavor,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let sink = |flavor| Plugin::Sink(Box::new(S3 { env: env.clone(), flavor }));
    vec![sink(Flavor::Confluent), sink(Flavor::Aiven)]
}

impl S3 {
    fn config(&self, settings: &Settings) -> Result<Config, SettingError> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        Config::read(self.flavor, settings, self.env.files(), &variable)
    }
}

#[async_trait]
impl Connector for S3 {
    fn description(&self) -> &Description {
        match self.flavor {
            Flavor::Confluent => &OF_CONFLUENT,
            Flavor::Aiven => &OF_AIVEN,
        }
    }

    fn settings(&self) -> &'static [Setting] {
        match self.flavor {
            Flavor::Confluent => CONFLUENT,
            Flavor::Aiven => AIVEN,
        }
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        self.config(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        match self.config(settings) {
            Ok(config) => check::check(&self.env, &config).await,
            Err(error) => {
                let mut report = Report::default();
                report.bad("settings", error.to_string());
                report
            }
        }
    }
}

#[async_trait]
impl Sink for S3 {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(self.env.clone(), self.config(&settings)?, errors)?))
    }
}
