//! The settings of ClickHouse's connector, and what they mean here.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{TRUSTSTORE, TRUSTSTORE_PASSWORD, TlsSettings, tls_settings};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Of connections with TLS, if the port speaks it.
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) timeout: Duration,
    pub(crate) exactly_once: bool,
    /// The path in ClickHouse Keeper, and the table that shows it.
    pub(crate) keeper_path: String,
    pub(crate) keeper_table: String,
    pub(crate) keeper_cluster: String,
    /// Settings of ClickHouse for each insert.
    pub(crate) settings: Vec<(String, String)>,
    pub(crate) tables: Vec<(String, String)>,
    /// Splits a topic into database and table.
    pub(crate) split: Option<String>,
    pub(crate) evolve: bool,
    pub(crate) changes: bool,
}

const HOST: Setting = Setting::string("hostname", "Host name of the ClickHouse server.")
    .not_empty()
    .importance(Importance::High)
    .group("Connection");
const PORT: Setting = Setting::int("port", "Port of the ClickHouse HTTP interface.")
    .default("8443")
    .between(1, 65_535)
    .importance(Importance::High)
    .group("Connection");
const SSL: Setting =
    Setting::boolean("ssl", "Whether to connect with TLS.").default("true").group("Connection");
const DATABASE: Setting =
    Setting::string("database", "Database to write to.").default("default").group("Connection");
const USER: Setting = Setting::string("username", "User name for authentication.")
    .default("default")
    .group("Connection");
const PASSWORD: Setting =
    Setting::password("password", "Password for authentication.").default("").group("Connection");
const TIMEOUT: Setting = Setting::int("timeoutSeconds", "Request timeout, in seconds.")
    .default("30")
    .between(1, 600)
    .group("Connection");
const EXACTLY_ONCE: Setting = Setting::boolean(
    "exactlyOnce",
    "Whether to deliver each record exactly once, even after a crash. Requires ClickHouse Keeper \
     and tables with insert deduplication.",
)
.default("false")
.importance(Importance::High)
.group("Delivery");
const KEEPER_PATH: Setting =
    Setting::string("zkPath", "Keeper path that stores the state of each partition.")
        .default("/kafka-connect")
        .group("Delivery");
const KEEPER_TABLE: Setting =
    Setting::string("zkDatabase", "Name of the KeeperMap table with the partition states.")
        .default("connect_state")
        .not_empty()
        .group("Delivery");
const KEEPER_CLUSTER: Setting =
    Setting::string("keeperOnCluster", "Cluster on which the state table is created (ON CLUSTER).")
        .default("")
        .group("Delivery");
const SERVER_SETTINGS: Setting = Setting::list(
    "clickhouseSettings",
    "ClickHouse settings for each insert, as name=value pairs.",
)
.or_nothing()
.group("Delivery");
const TABLES: Setting = Setting::list(
    "topic2TableMap",
    "Topic-to-table mapping, as topic=table pairs. Other topics use the table of the same name.",
)
.or_nothing()
.group("Tables");
const BY_TOPIC: Setting = Setting::boolean(
    "enableDbTopicSplit",
    "Whether topic names have the form database, dbTopicSplitChar, table.",
)
.default("false")
.group("Tables");
const SPLIT: Setting =
    Setting::string("dbTopicSplitChar", "Separator between database and table in a topic name.")
        .default("")
        .group("Tables");
const EVOLVE: Setting = Setting::boolean(
    "auto.evolve",
    "Whether to add missing columns. Otherwise fields without a column are ignored.",
)
.default("false")
.group("Tables");
const CHANGES: Setting = Setting::boolean(
    "debeziumCDCEnabled",
    "Whether to convert Debezium change events to rows with _version and is_deleted, for \
     ReplacingMergeTree(_version, is_deleted).",
)
.default("false")
.group("Tables");

pub(crate) const ALL: &[Setting] = &[
    HOST,
    PORT,
    SSL,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    DATABASE,
    USER,
    PASSWORD,
    TIMEOUT,
    EXACTLY_ONCE,
    KEEPER_PATH,
    KEEPER_TABLE,
    KEEPER_CLUSTER,
    SERVER_SETTINGS,
    TABLES,
    BY_TOPIC,
    SPLIT,
    EVOLVE,
    CHANGES,
];

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let split = settings.required(&SPLIT)?;
        let split = settings.boolean(&BY_TOPIC)?.then(|| split.to_owned());
        if split.as_deref() == Some("") {
            return Err(SettingError::new(
                SPLIT.name,
                "is required when enableDbTopicSplit is true",
            ));
        }
        let seconds = settings.integer(&TIMEOUT)?;
        Ok(Config {
            host: settings.required(&HOST)?.trim().to_owned(),
            port: u16::try_from(settings.integer(&PORT)?).unwrap_or(8443),
            tls: settings.boolean(&SSL)?.then(|| tls_settings(settings, "")),
            database: settings.required(&DATABASE)?.to_owned(),
            user: settings.required(&USER)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            timeout: Duration::from_secs(u64::try_from(seconds).unwrap_or(30)),
            exactly_once: settings.boolean(&EXACTLY_ONCE)?,
            keeper_path: settings.required(&KEEPER_PATH)?.to_owned(),
            keeper_table: settings.required(&KEEPER_TABLE)?.to_owned(),
            keeper_cluster: settings.required(&KEEPER_CLUSTER)?.to_owned(),
            settings: pairs(settings, &SERVER_SETTINGS)?,
            tables: pairs(settings, &TABLES)?,
            split,
            evolve: settings.boolean(&EVOLVE)?,
            changes: settings.boolean(&CHANGES)?,
        })
    }

    /// Returns database and table for a topic.
    pub(crate) fn table(&self, topic: &str) -> (String, String) {
        let (database, topic) = match self.split.as_deref().and_then(|by| topic.split_once(by)) {
            Some((database, rest)) => (database, rest),
            None => (self.database.as_str(), topic),
        };
        let mapped = self.tables.iter().find(|(known, _)| known == topic);
        (database.to_owned(), mapped.map_or(topic, |(_, table)| table).to_owned())
    }
}

fn pairs(settings: &Settings, setting: &Setting) -> Result<Vec<(String, String)>, SettingError> {
    let each = settings.list(setting)?.into_iter().map(|pair| {
        let (name, value) = pair.split_once('=').ok_or_else(|| {
            SettingError::new(setting.name, format!("contains {pair:?}, which is missing '='"))
        })?;
        Ok((name.trim().to_owned(), value.trim().to_owned()))
    });
    each.collect()
}
