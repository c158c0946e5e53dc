//! Debezium's MongoDB source: its settings, envelopes, keys, topic names and offsets.

mod fields;
mod filter;
mod offsets;
mod plan;
mod records;
mod schemas;
mod settings;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use env::Env;
use filter::Filter;
use records::Records;

use crate::capture::{self, Plan, Task};

const DESCRIPTION: Description = Description {
    class: "io.debezium.connector.mongodb.MongoDbConnector",
    title: "MongoDB CDC source (Debezium)",
    summary: "Change data capture (CDC) from MongoDB, with Debezium's change events.",
    example: &[
        ("mongodb.connection.string", "mongodb://localhost:27017/?replicaSet=rs0"),
        ("mongodb.user", "reader"),
        ("mongodb.password", "secret"),
        ("topic.prefix", "mongo"),
        ("collection.include.list", "shop.orders"),
    ],
    tested_with: crate::TESTED_WITH,
    settings: settings::ALL,
    compat: settings::COMPAT,
    effects: Effects {
        dropping: &[("cursor.oversize.handling.mode", &["fail", "split"])],
        ..Effects::on(&[("mongodb.connection.string", "mongodb")])
    },
    ..Description::DEFAULT
};

pub(crate) struct DebeziumSource {
    pub(crate) env: Env,
}

impl DebeziumSource {
    fn read(&self, settings: &Settings) -> Result<(Plan, Records), SettingError> {
        let filter = Arc::new(Filter::read(settings)?);
        Ok((plan::read(settings, &filter)?, Records::new(&self.env, settings, filter)?))
    }
}

#[async_trait]
impl Connector for DebeziumSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Vec::from_iter(self.read(settings).err())
    }

    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        match self.read(settings) {
            Ok((plan, _)) => capture::validate_connection(&self.env, &plan, &settings::URI).await,
            Err(error) => vec![error],
        }
    }

    /// A change stream cannot be divided.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        match self.read(settings) {
            Ok((plan, records)) => capture::test(&self.env, plan, Box::new(records)).await,
            Err(error) => Report::invalid_settings(&error),
        }
    }
}

#[async_trait]
impl Source for DebeziumSource {
    async fn start(
        &self,
        settings: Settings,
        stored: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let (plan, records) = self.read(&settings)?;
        let stored = offsets::stored(&stored, settings.required(&settings::PREFIX)?.trim())?;
        let start = plan::start(&settings, stored)?;
        Ok(Box::new(Task::new(&self.env, plan, Box::new(records), start)))
    }
}
