//! PostgreSQL: rows and changes, by logical replication with `pgoutput`.

mod address;
mod capture;
mod catalog;
mod check;
mod chunk_reader;
mod collations;
mod compared;
mod compat;
mod config;
mod confirmed;
mod connection;
mod converge;
mod ddl;
mod declare;
#[cfg(test)]
mod decoding_tests;
mod defaults;
mod error;
mod exact;
mod excluded;
mod first_rows;
mod form;
mod identity;
mod keyless;
mod keys;
mod lag;
mod load;
mod messages;
mod native;
mod new_tables;
mod parking;
mod pgoutput;
mod position;
mod prefetch;
mod publication;
mod quote;
mod reader;
mod relation;
mod replicated_key;
mod resume;
mod rewind;
mod row_security;
mod rule;
mod settings;
mod setup;
mod shapes;
mod signals;
mod slot;
mod slot_wait;
mod snapshot;
mod source;
mod source_type;
mod stream;
mod tables;
mod text;
mod timeline;
mod visibility;
mod warnings;
mod writers;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, JsonObject, Report, SettingError, Settings,
    SourceOffsets, SourceRecord, SourceTask,
};
use env::Env;

use self::address::Address;
use self::config::Config;
use self::confirmed::Confirmed;
use self::connection::Connection;
use self::position::PgPosition;
use crate::feed::{Feed, Start};
use crate::settings as common;

const DESCRIPTION: Description = Description {
    class: "io.debezium.connector.postgresql.PostgresConnector",
    title: "PostgreSQL CDC source (Debezium)",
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
    tested_with: "PostgreSQL 15 and 18",
    settings: settings::ALL,
    compat: compat::ALL,
    effects: Effects::on(&[("database.hostname", "database")]),
    ..Description::DEFAULT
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

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(&self.env, settings).err().into_iter().collect()
    }

    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        crate::check::validate_connection(async {
            let address = Address::read(&self.env, settings)?;
            Connection::open(&self.env, &address, false).await.map(drop)
        })
        .await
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
    fn source_tables(&self) -> Option<&dyn connector::verify::SourceTables> {
        Some(self)
    }

    async fn find_tables(&self, settings: &Settings) -> Result<Vec<connector::FoundTable>, Error> {
        Ok(Box::pin(tables::find(&self.env, settings)).await?)
    }

    async fn retained_log(
        &self,
        settings: &Settings,
    ) -> Result<Option<connector::RetainedLog>, Error> {
        Ok(Box::pin(slot::retained(&self.env, settings)).await?)
    }

    async fn release(&self, settings: &Settings) -> Result<(), Error> {
        Ok(Box::pin(tables::release(&self.env, settings)).await?)
    }

    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let config = Arc::new(Config::read(&self.env, &settings)?);
        let mut partition = JsonObject::new();
        partition.insert("server".to_owned(), (&*config.options.prefix).into());
        let position = offsets.get(&partition).and_then(PgPosition::read);
        let limits = config.options.limits;
        let confirmed = Arc::new(Confirmed::default());
        let (env, config_of, confirmed_of) =
            (self.env.clone(), Arc::clone(&config), Arc::clone(&confirmed));
        let start: Start<PgPosition> = Box::new(move |position, out| {
            let (config, confirmed) = (Arc::clone(&config_of), Arc::clone(&confirmed_of));
            Box::pin(reader::read(env.clone(), config, position, out, confirmed))
        });
        let feed = Feed::new(partition, position, limits, start);
        let feed = feed.with_log(&config.options.log, &offsets);
        Ok(Box::new(Task { env: self.env.clone(), config, feed, confirmed, wants_commit: false }))
    }
}

struct Task {
    env: Env,
    config: Arc<Config>,
    feed: Feed<PgPosition>,
    confirmed: Arc<Confirmed>,
    wants_commit: bool,
}

#[async_trait]
impl SourceTask for Task {
    fn converge(&self) -> Option<Arc<dyn connector::converge::Converge>> {
        Some(self.config.options.converge.attach())
    }

    fn use_memory(&mut self, account: &budget::Account) {
        *self.config.options.account.lock() = account.clone();
    }

    fn warnings(&self) -> Option<connector::Warnings> {
        Some(self.config.options.log.status())
    }

    fn take_tables(&mut self) -> Vec<connector::SourceTable> {
        self.config.options.declared.take()
    }

    fn meter(&self) -> Option<Arc<connector::CaptureMeter>> {
        Some(Arc::clone(&self.feed.meter))
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let records = self.feed.poll().await?;
        self.wants_commit = records.last().is_some_and(SourceRecord::is_checkpoint);
        Ok(records)
    }

    /// The server keeps WAL, and delays its shutdown, until a checkpoint is confirmed.
    fn wants_commit(&self) -> bool {
        self.wants_commit
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        for position in offsets.iter().filter_map(|(_, offset)| PgPosition::read(offset)) {
            if position.snapshot.is_none() {
                self.confirmed
                    .add(position.confirmable(), self.env.now() + self.config.flush_delay);
            } else {
                self.confirmed.clear();
            }
        }
        Ok(())
    }

    async fn stop(&mut self) {
        self.feed.stop();
        if self.config.drop_slot {
            let dropped = async {
                let mut connection =
                    Connection::open(&self.env, &self.config.address, false).await?;
                slot::remove(&mut connection, &self.config).await
            };
            if let Err(error) = dropped.await {
                tracing::warn!("cannot drop replication slot {}: {error}", self.config.slot);
            }
        }
    }
}

/// The setting whose values the database knows.
const TABLES: &str = common::TABLE_INCLUDE.name;
