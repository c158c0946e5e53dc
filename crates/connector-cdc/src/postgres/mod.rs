//! PostgreSQL: rows and changes, by logical replication with `pgoutput`.

mod address;
mod catalog;
mod check;
mod chunks;
mod config;
mod connection;
mod defaults;
mod error;
mod form;
mod messages;
mod pgoutput;
mod place;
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
use self::place::PgPlace;
use self::stream::Confirmed;
use crate::feed::{Feed, Limits, Start};
use crate::settings as common;

const DESCRIPTION: Description = Description {
    class: "io.debezium.connector.postgresql.PostgresConnector",
    aliases: &[],
    version: env!("CARGO_PKG_VERSION"),
    title: "PostgreSQL",
    summary: "Follows the changes of tables in PostgreSQL, after reading their rows once.",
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
        let place = offsets.get(&partition).and_then(PgPlace::read);
        let options = &config.options;
        let limits = Limits::new(options.batch, options.queue, options.queue_bytes);
        let confirmed = Arc::new(Confirmed::default());
        let (env, config_of, confirmed_of) =
            (self.env.clone(), Arc::clone(&config), Arc::clone(&confirmed));
        let start: Start<PgPlace> = Box::new(move |place, out| {
            let (config, confirmed) = (Arc::clone(&config_of), Arc::clone(&confirmed_of));
            Box::pin(reader::read(env.clone(), config, place, out, confirmed))
        });
        let feed = Feed::new(partition, place, limits, start);
        Ok(Box::new(Task { env: self.env.clone(), config, feed, confirmed }))
    }
}

struct Task {
    env: Env,
    config: Arc<Config>,
    feed: Feed<PgPlace>,
    confirmed: Arc<Confirmed>,
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        self.feed.poll().await
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        for (_, offset) in offsets.iter() {
            let Some(place) = PgPlace::read(offset) else { continue };
            if place.snapshot.is_none()
                && let Some(commit) = place.commit
            {
                self.confirmed.lsn.fetch_max(commit, Ordering::AcqRel);
            }
            if let Some(place) = self.feed.place_of(offset) {
                self.confirmed.all.store(place.number, Ordering::Release);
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
                tracing::warn!("the slot {} could not be dropped: {error}", self.config.slot);
            }
        }
    }
}

/// The setting whose values the database knows.
const TABLES: &str = common::TABLE_INCLUDE.name;

/// Reads a message of the log, for [`crate::foreign`].
pub(crate) fn read_message(bytes: bytes::Bytes) {
    let _ = pgoutput::read(bytes);
}

/// Reads a value as each type, for [`crate::foreign`].
pub(crate) fn read_values(bytes: &bytes::Bytes) {
    const TYPES: &[&str] = &[
        "bool",
        "int4",
        "float8",
        "text",
        "bytea",
        "bit",
        "varbit",
        "numeric",
        "money",
        "date",
        "time",
        "timetz",
        "timestamp",
        "timestamptz",
        "interval",
        "hstore",
        "point",
        "geometry",
        "vector",
        "sparsevec",
    ];
    let Ok(forms) = form::Forms::read(&Settings::from(std::collections::BTreeMap::new())) else {
        return;
    };
    for name in TYPES {
        let name = (*name).to_owned();
        let plain = form::CatalogType { name, kind: form::CatalogKind::Plain };
        let kind = form::CatalogKind::Array(Box::new(plain.clone()));
        for of in [plain, form::CatalogType { name: "array".to_owned(), kind }] {
            if let Some((form, _)) = forms.of(&of, -1) {
                let _ = forms.value(&form, bytes);
            }
        }
    }
}
