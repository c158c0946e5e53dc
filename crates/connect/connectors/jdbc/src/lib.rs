//! Writes records into tables of PostgreSQL, MySQL, MariaDB and SQLite, and brings rows of tables
//! into topics.
//!
//! It has the class names and settings of Debezium's, Confluent's and Aiven's JDBC connectors. A
//! batch of the sink is one transaction; names are always quoted and values always bound.

mod address;
mod bulk;
mod catalog;
mod cell;
mod change;
mod channel_binding;
mod check;
mod column_class;
mod column_type;
mod compared;
mod compat;
mod database;
mod deferred;
mod deletes;
mod dialect;
mod foreign_keys;
mod json;
mod known_types;
mod lineage;
mod locks;
mod migration;
mod mysql;
mod native;
mod placeholder;
mod postgres;
mod postgres_text;
mod precision;
mod prepare;
mod properties;
mod row_key;
mod schemaless;
mod settings;
mod source;
mod sqlite;
mod statement;
mod steps;
mod surplus;
mod table;
mod task;
mod triggers;
mod written;
mod zone;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Errors, Fencing, Plugin, Report, SettingError,
    Settings, Sink, SinkTask,
};
use env::Env;

pub use crate::address::check_untrusted_url;
use crate::settings::{CONFLUENT, Config, DEBEZIUM, Flavor};
use crate::task::Task;

const TESTED_WITH: &str = "PostgreSQL 15, MySQL 9.6, MariaDB 10.11, SQLite 3";

const OF_DEBEZIUM: Description = Description {
    class: "io.debezium.connector.jdbc.JdbcSinkConnector",
    title: "JDBC sink (Debezium)",
    summary: "Writes change events and flat records to PostgreSQL, MySQL, MariaDB or SQLite.",
    example: &[
        ("topics", "shop.public.orders"),
        ("connection.url", "jdbc:postgresql://localhost:5432/reports"),
        ("connection.username", "writer"),
        ("connection.password", "secret"),
        ("insert.mode", "upsert"),
        ("primary.key.mode", "record_key"),
        ("schema.evolution", "basic"),
    ],
    tested_with: TESTED_WITH,
    settings: DEBEZIUM,
    compat: compat::DEBEZIUM_SINK,
    effects: Effects::on(&[("connection.url", "database")]),
    ..Description::DEFAULT
};

const OF_CONFLUENT: Description = Description {
    class: "io.confluent.connect.jdbc.JdbcSinkConnector",
    aliases: &["io.aiven.connect.jdbc.JdbcSinkConnector"],
    title: "JDBC sink (Confluent, Aiven)",
    summary: "Writes records to PostgreSQL, MySQL, MariaDB or SQLite tables.",
    example: &[
        ("topics", "orders"),
        ("connection.url", "jdbc:postgresql://localhost:5432/reports"),
        ("connection.user", "writer"),
        ("connection.password", "secret"),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_key"),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
    ],
    tested_with: TESTED_WITH,
    settings: CONFLUENT,
    compat: compat::CONFLUENT_SINK,
    ..OF_DEBEZIUM
};

/// The sink under one family of names.
#[derive(Debug)]
struct Jdbc {
    env: Env,
    flavor: Flavor,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let sink = |flavor| Plugin::Sink(Box::new(Jdbc { env: env.clone(), flavor }));
    vec![
        Plugin::Source(Box::new(source::JdbcSource { env: env.clone() })),
        sink(Flavor::Debezium),
        sink(Flavor::Confluent),
    ]
}

#[async_trait]
impl Connector for Jdbc {
    fn description(&self) -> &Description {
        match self.flavor {
            Flavor::Debezium => &OF_DEBEZIUM,
            Flavor::Confluent => &OF_CONFLUENT,
        }
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(self.flavor, settings).err().into_iter().collect()
    }

    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        match Config::read(self.flavor, settings) {
            Ok(config) if self.flavor == Flavor::Confluent => {
                check::validate_connection(&self.env, settings, &config.address, &config.zone).await
            }
            _ => Vec::new(),
        }
    }

    async fn test(&self, settings: &Settings) -> Report {
        match Config::read(self.flavor, settings) {
            Ok(config) => check::check(&self.env, &config, settings).await,
            Err(error) => Report::invalid_settings(&error),
        }
    }
}

#[async_trait]
impl Sink for Jdbc {
    fn fencing(&self) -> Fencing {
        Fencing::Conditional(
            "A task commits only if it still has its lease once its rows are locked, so the next \
             task writes them after it. Tables without transactions, such as MyISAM, have only \
             the lease.",
        )
    }

    async fn occupied_tables(
        &self,
        settings: &Settings,
        topics: &[String],
    ) -> Result<Vec<String>, Error> {
        let config = Config::read(self.flavor, settings)?;
        Box::pin(prepare::occupied(&self.env, &config, topics)).await
    }

    async fn create_tables(
        &self,
        settings: &Settings,
        examples: &[connector::SinkRecord],
    ) -> Result<(), Error> {
        let config = Config::read(self.flavor, settings)?;
        Box::pin(prepare::create(&self.env, config, examples)).await
    }

    async fn drop_tables(&self, settings: &Settings, topics: &[String]) -> Result<(), Error> {
        let config = Config::read(self.flavor, settings)?;
        Box::pin(prepare::remove(&self.env, &config, topics)).await
    }

    async fn untyped_columns(
        &self,
        settings: &Settings,
        examples: &[connector::Record],
    ) -> Result<Vec<String>, Error> {
        let config = Config::read(self.flavor, settings)?;
        Box::pin(prepare::untyped(&self.env, config, examples)).await
    }

    fn sink_tables(&self) -> Option<&dyn connector::verify::SinkTables> {
        Some(self)
    }

    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        let config = Config::read(self.flavor, &settings)?;
        Ok(Box::new(Task::new(&self.env, config, errors)))
    }
}
