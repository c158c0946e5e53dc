//! MySQL and MariaDB: rows and changes, by the binary log.

mod binlog;
mod cascades;
mod catalog;
mod charset;
mod check;
mod chunk_reader;
mod chunks;
mod collations;
mod compared;
mod config;
mod connection;
mod continuity;
mod converge;
mod ddl;
mod declare;
mod decoder;
mod definition;
mod form;
mod history;
mod load;
mod lookahead;
mod mapped;
mod migration;
mod output;
mod position;
mod reader;
mod renames;
mod retention;
mod rows;
mod rule;
mod schema_change;
mod server;
mod settings;
mod snapshot;
mod source;
mod stream;
mod tables;
mod transaction;
mod types;
mod verify;
mod visibility;
mod xa;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, JsonObject, Report, SettingError, Settings,
    SourceOffsets, SourceRecord, SourceTask,
};
use env::Env;

use self::config::Config;
use self::connection::{Address, MySqlError};
use self::history::History;
use self::position::BinlogPosition;
use crate::feed::{Feed, Start};
use crate::options::SnapshotMode;

/// Which of the two it is. They differ in the names of transactions and in some types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flavor {
    MySql,
    MariaDb,
}

impl Flavor {
    /// As records and settings call it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Flavor::MySql => "mysql",
            Flavor::MariaDb => "mariadb",
        }
    }
}

const EXAMPLE: &[(&str, &str)] = &[
    ("database.hostname", "localhost"),
    ("database.port", "3306"),
    ("database.user", "cdc"),
    ("database.password", "secret"),
    ("database.server.id", "5401"),
    ("topic.prefix", "shop"),
    ("database.include.list", "shop"),
    ("schema.history.internal.kafka.bootstrap.servers", "localhost:9092"),
    ("schema.history.internal.kafka.topic", "shop-history"),
];

const MYSQL: Description = Description {
    class: "io.debezium.connector.mysql.MySqlConnector",
    title: "MySQL CDC source (Debezium)",
    summary: "Change data capture (CDC) from MySQL: takes a snapshot of the tables, then streams \
              changes from the binlog.",
    example: EXAMPLE,
    tested_with: "MySQL 9.6",
    settings: settings::ALL,
    compat: settings::COMPAT,
    effects: Effects {
        dropping: &[
            ("event.deserialization.failure.handling.mode", &["fail"]),
            ("inconsistent.schema.handling.mode", &["fail"]),
        ],
        ..Effects::on(&[("database.hostname", "database")])
    },
    ..Description::DEFAULT
};

const MARIADB: Description = Description {
    class: "io.debezium.connector.mariadb.MariaDbConnector",
    title: "MariaDB CDC source (Debezium)",
    summary: "Change data capture (CDC) from MariaDB: takes a snapshot of the tables, then \
              streams changes from the binlog.",
    example: EXAMPLE,
    tested_with: "MariaDB 10.11",
    ..MYSQL
};

/// The connector for one of the two.
#[derive(Debug)]
pub struct MySqlSource {
    env: Env,
    flavor: Flavor,
}

impl MySqlSource {
    pub fn new(env: &Env, flavor: Flavor) -> Self {
        MySqlSource { env: env.clone(), flavor }
    }
}

#[async_trait]
impl Connector for MySqlSource {
    fn description(&self) -> &Description {
        match self.flavor {
            Flavor::MySql => &MYSQL,
            Flavor::MariaDb => &MARIADB,
        }
    }

    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        crate::check::validate_connection(async {
            Ok::<_, MySqlError>(Address::read(settings)?.connect().await?.disconnect().await?)
        })
        .await
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(&self.env, settings, self.flavor).err().into_iter().collect()
    }

    /// One task, since the log has one order.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Config::read(&self.env, settings, self.flavor)?;
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        check::check(&self.env, settings, self.flavor).await
    }

    async fn recommend(&self, setting: &str, settings: &Settings) -> Result<Vec<String>, Error> {
        check::recommend(setting, settings).await
    }
}

#[async_trait]
impl connector::Source for MySqlSource {
    fn source_tables(&self) -> Option<&dyn connector::verify::SourceTables> {
        Some(self)
    }

    async fn find_tables(&self, settings: &Settings) -> Result<Vec<connector::FoundTable>, Error> {
        let config = Config::read(&self.env, settings, self.flavor)?;
        Ok(Box::pin(tables::find(&config)).await?)
    }

    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        self.start_in(Box::new(()), settings, offsets).await
    }

    async fn start_in(
        &self,
        cluster: Box<dyn std::any::Any + Send>,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let config = Arc::new(Config::read(&self.env, &settings, self.flavor)?);
        let prefix = &config.options.prefix;
        let history =
            Arc::new(History::open(&self.env, &settings, prefix, cluster.downcast_ref())?);
        let mut partition = JsonObject::new();
        partition.insert("server".to_owned(), (&**prefix).into());
        let position = offsets.get(&partition).and_then(BinlogPosition::read);
        let outdated = position.clone().filter(|_| config.options.snapshot == SnapshotMode::Always);
        let limits = config.options.limits;
        let (env, options) = (self.env.clone(), Arc::clone(&config.options));
        let start: Start<BinlogPosition> = Box::new(move |position, out| {
            let (config, history) = (Arc::clone(&config), Arc::clone(&history));
            let is_outdated = outdated.is_some() && position == outdated;
            let start = reader::StartPosition { position, is_outdated };
            Box::pin(reader::read(env.clone(), config, history, start, out))
        });
        let feed = Feed::new(partition, position, limits, start);
        Ok(Box::new(Task(feed.with_log(&options.log, &offsets), options)))
    }
}

struct Task(Feed<BinlogPosition>, Arc<crate::options::Options>);

#[async_trait]
impl SourceTask for Task {
    fn converge(&self) -> Option<Arc<dyn connector::converge::Converge>> {
        Some(self.1.converge.attach())
    }

    fn use_memory(&mut self, account: &budget::Account) {
        *self.1.account.lock() = account.clone();
    }

    fn warnings(&self) -> Option<connector::Warnings> {
        Some(self.1.log.status())
    }

    fn take_tables(&mut self) -> Vec<connector::SourceTable> {
        self.1.declared.take()
    }

    fn meter(&self) -> Option<Arc<connector::CaptureMeter>> {
        Some(Arc::clone(&self.0.meter))
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        self.0.poll().await
    }

    /// A snapshot's position has to be stored before its first row is written.
    fn wants_commit(&self) -> bool {
        self.0.is_at_checkpoint()
    }

    async fn stop(&mut self) {
        self.0.stop();
    }
}
