//! Writes records into tables of PostgreSQL, MySQL, MariaDB and SQLite, and brings rows of tables into
//! topics.
//!
//! It has the class names and settings of Debezium's, Confluent's and Aiven's JDBC connectors. A batch
//! of the sink is one transaction; names are always quoted and values always bound.

mod address;
mod change;
mod check;
mod database;
mod dialect;
mod json;
mod meaning;
mod mysql;
mod postgres;
mod settings;
mod source;
mod sqlite;
mod steps;
mod table;
mod task;
mod written;
mod zone;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Report, Setting, SettingError, Settings, Sink, SinkTask,
    Source,
};
use env::Env;

use crate::settings::{CONFLUENT, DEBEZIUM, Flavour, Plan};
use crate::task::Task;

const TESTED_WITH: &str = "PostgreSQL 15, MariaDB 10.11, SQLite 3";

const OF_DEBEZIUM: Description = Description {
    class: "io.debezium.connector.jdbc.JdbcSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "Tables by JDBC URL (Debezium's settings)",
    summary: "Writes change events and flat records into tables of PostgreSQL, MySQL, MariaDB or \
              SQLite.",
    example: &[
        ("topics", "shop.public.orders"),
        ("connection.url", "jdbc:postgresql://localhost:5432/reports"),
        ("connection.username", "writer"),
        ("connection.password", "secret"),
        ("insert.mode", "upsert"),
        ("delete.enabled", "true"),
        ("primary.key.mode", "record_key"),
        ("schema.evolution", "basic"),
    ],
    tested_with: TESTED_WITH,
};

const OF_CONFLUENT: Description = Description {
    class: "io.confluent.connect.jdbc.JdbcSinkConnector",
    aliases: &["io.aiven.connect.jdbc.JdbcSinkConnector"],
    version: env!("CARGO_PKG_VERSION"),
    title: "Tables by JDBC URL (Confluent's and Aiven's settings)",
    summary: "Writes records into tables of PostgreSQL, MySQL, MariaDB or SQLite.",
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
};

/// The sink under one family of names.
#[derive(Debug)]
struct Jdbc {
    env: Env,
    flavour: Flavour,
}

/// Returns the sinks of this crate.
pub fn sinks(env: &Env) -> Vec<Box<dyn Sink>> {
    let sink = |flavour| Box::new(Jdbc { env: env.clone(), flavour }) as Box<dyn Sink>;
    vec![sink(Flavour::Debezium), sink(Flavour::Confluent)]
}

/// Returns the source of this crate.
pub fn source(env: &Env) -> Box<dyn Source> {
    Box::new(source::JdbcSource { env: env.clone() })
}

#[async_trait]
impl Connector for Jdbc {
    fn description(&self) -> &Description {
        match self.flavour {
            Flavour::Debezium => &OF_DEBEZIUM,
            Flavour::Confluent => &OF_CONFLUENT,
        }
    }

    fn settings(&self) -> &'static [Setting] {
        match self.flavour {
            Flavour::Debezium => DEBEZIUM,
            Flavour::Confluent => CONFLUENT,
        }
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Plan::read(self.flavour, settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        match Plan::read(self.flavour, settings) {
            Ok(plan) => check::check(&self.env, &plan, settings).await,
            Err(error) => {
                let mut report = Report::default();
                report.bad("settings", error.to_string());
                report
            }
        }
    }
}

#[async_trait]
impl Sink for Jdbc {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        let plan = Plan::read(self.flavour, &settings)?;
        Ok(Box::new(Task::new(self.env.clone(), plan, errors)))
    }
}
