//! Writes records as rows into Cassandra.
//!
//! It has the class name and settings of DataStax's connector. The usual driver opens sockets and
//! starts tasks by itself, so this crate speaks the little of the protocol that a sink needs.

mod check;
mod mapping;
mod row;
mod session;
mod settings;
mod task;
#[cfg(test)]
mod tests;
mod times;
mod values;
mod wire;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Plugin, Report, Setting, SettingError, Settings, Sink,
    SinkTask,
};
use env::Env;

use crate::settings::{ALL, Config};
use crate::task::Task;

const DESCRIPTION: Description = Description {
    class: "com.datastax.oss.kafka.sink.CassandraSinkConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "Cassandra",
    summary: "Writes records as rows to Cassandra tables.",
    example: &[
        ("topics", "orders"),
        ("contactPoints", "localhost"),
        ("port", "9042"),
        ("loadBalancing.localDc", "datacenter1"),
        ("auth.username", "writer"),
        ("auth.password", "secret"),
        ("topic.orders.shop.orders.mapping", "id=key, city=value.city, total=value.total"),
        ("topic.orders.shop.orders.consistencyLevel", "LOCAL_QUORUM"),
    ],
    tested_with: "Cassandra 5.0",
};

#[derive(Debug)]
struct Cassandra {
    env: Env,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    vec![Plugin::Sink(Box::new(Cassandra { env: env.clone() }))]
}

#[async_trait]
impl Connector for Cassandra {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        ALL
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        match Config::read(settings) {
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
impl Sink for Cassandra {
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        Ok(Box::new(Task::new(&self.env, Config::read(&settings)?, errors)))
    }
}

/// Reads an answer of a server: its kind and flags, then the body. For fuzzing.
#[doc(hidden)]
pub fn read_answer(bytes: &[u8]) {
    let [kind, flags, body @ ..] = bytes else { return };
    _ = wire::read(*kind, *flags, bytes::Bytes::copy_from_slice(body));
    _ = wire::Input(body).columns((*flags).into(), (*kind).into());
}
