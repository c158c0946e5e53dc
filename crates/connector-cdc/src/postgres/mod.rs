//! PostgreSQL: rows and changes, by logical replication with `pgoutput`.

mod address;
mod catalog;
mod check;
mod chunks;
mod config;
mod connection;
#[cfg(test)]
mod decoding_tests;
mod defaults;
mod error;
mod form;
mod messages;
mod pgoutput;
mod position;
mod quote;
mod reader;
mod relation;
mod resume;
mod settings;
mod setup;
mod snapshot;
mod source;
mod stream;
mod text;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, JsonObject, Report, Setting, SettingError, Settings,
    SourceOffsets, SourceRecord, SourceTask,
};
use env::Env;

use self::config::Config;
use self::connection::Connection;
use self::position::PgPosition;
use self::stream::Confirmed;
use crate::feed::{Feed, Limits, Start};
use crate::settings as common;

const DESCRIPTION: Description = Description {
    class: "io.debezium.connector.postgresql.PostgresConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "PostgreSQL",
    summary: "Change data capture (CDC) from PostgreSQL: takes a snapshot of the tables, then \
              streams changes by logical replication.",
    example: &[
        ("database.hostname", "localhost"),
        ("database.port", "5432"),
        ("database.user", "postgres"),
        ("database.password", "secret"),
        ("database.dbname", "shop"),
        ("topic.prefix", "shop"),
        ("table.include.list", "public.orders"),
    ],
    tested_with: "PostgreSQL 15",
};

/// The connector.
#[derive(Debug)]
pub struct PostgresSource {
    env: Env,
}

impl PostgresSource {
    pub fn new(env: &Env) -> Self {
        PostgresSource { env: env.clone() }
    }
}

#[async_trait]
impl Connector for PostgresSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        settings::ALL
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(&self.env, settings).err().into_iter().collect()
    }

    /// One task, since a slot has one reader.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Config::read(&self.env, settings)?;
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        check::check(&self.env, settings).await
    }

    async fn recommend(&self, setting: &str, settings: &Settings) -> Result<Vec<String>, Error> {
        check::recommend(&self.env, setting, settings).await
    }
}

#[async_trait]
impl connector::Source for PostgresSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let config = Arc::new(Config::read(&self.env, &settings)?);
        let mut partition = JsonObject::new();
        partition.insert("server".to_owned(), (&*config.options.prefix).into());
        let position = offsets.get(&partition).and_then(PgPosition::read);
        let options = &config.options;
        let limits = Limits::new(options.batch, options.queue, options.queue_bytes);
        let confirmed = Arc::new(Confirmed::default());
        let (env, config_of, confirmed_of) =
            (self.env.clone(), Arc::clone(&config), Arc::clone(&confirmed));
        let start: Start<PgPosition> = Box::new(move |position, out| {
            let (config, confirmed) = (Arc::clone(&config_of), Arc::clone(&confirmed_of));
            Box::pin(reader::read(env.clone(), config, position, out, confirmed))
        });
        let feed = Feed::new(partition, position, limits, start);
        Ok(Box::new(Task { env: self.env.clone(), config, feed, confirmed }))
    }
}

struct Task {
    env: Env,
    config: Arc<Config>,
    feed: Feed<PgPosition>,
    confirmed: Arc<Confirmed>,
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        self.feed.poll().await
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        for (_, offset) in offsets.iter() {
            let Some(position) = PgPosition::read(offset) else { continue };
            if position.snapshot.is_none()
                && let Some(commit) = position.commit
            {
                self.confirmed.lsn.fetch_max(commit, Ordering::AcqRel);
            }
            if let Some(position) = self.feed.place_of(offset) {
                self.confirmed.all.store(position.number, Ordering::Release);
            }
            self.confirmed.changed.notify_one();
        }
        Ok(())
    }

    async fn stop(&mut self) {
        self.feed.stop();
        if self.config.drop_slot {
            let dropped = async {
                let mut connection =
                    Connection::open(&self.env, &self.config.address, false).await?;
                setup::drop_slot(&mut connection, &self.config).await
            };
            if let Err(error) = dropped.await {
                tracing::warn!("cannot drop replication slot {}: {error}", self.config.slot);
            }
        }
    }
}

/// The setting whose values the database knows.
const TABLES: &str = common::TABLE_INCLUDE.name;
