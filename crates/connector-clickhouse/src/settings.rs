//! The settings of ClickHouse's connector, and what they mean here.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};
use connector_io::{TRUSTSTORE, TRUSTSTORE_PASSWORD, TlsSettings, tls_settings};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Of connections with TLS, if the port speaks it.
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) limit: Duration,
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

const HOST: Setting = Setting::string("hostname", "The host of ClickHouse.")
    .not_empty()
    .importance(Importance::High)
    .group("Connection");
const PORT: Setting = Setting::int("port", "The port of ClickHouse's HTTP interface.")
    .default("8443")
    .between(1, 65_535)
    .importance(Importance::High)
    .group("Connection");
const SSL: Setting =
    Setting::boolean("ssl", "Whether the port speaks TLS.").default("true").group("Connection");
const DATABASE: Setting = Setting::string("database", "The database of the tables.")
    .default("default")
    .group("Connection");
const USER: Setting =
    Setting::string("username", "The user who writes.").default("default").group("Connection");
const PASSWORD: Setting =
    Setting::password("password", "The user's password.").default("").group("Connection");
const TIMEOUT: Setting = Setting::int("timeoutSeconds", "How long an insert may take.")
    .default("30")
    .between(1, 600)
    .group("Connection");
const ONCE: Setting = Setting::boolean(
    "exactlyOnce",
    "Whether each record is written once even after a crash. It needs ClickHouse Keeper and tables \
     that leave out blocks they already have.",
)
.default("false")
.importance(Importance::High)
.group("Delivery");
const KEEPER_PATH: Setting =
    Setting::string("zkPath", "The path in Keeper with the state of each partition.")
        .default("/kafka-connect")
        .group("Delivery");
const KEEPER_TABLE: Setting = Setting::string("zkDatabase", "The table that shows the states.")
    .default("connect_state")
    .not_empty()
    .group("Delivery");
const KEEPER_CLUSTER: Setting =
    Setting::string("keeperOnCluster", "The cluster on which that table is created.")
        .default("")
        .group("Delivery");
const SERVER_SETTINGS: Setting =
    Setting::list("clickhouseSettings", "Settings of ClickHouse for each insert, as name=value.")
        .or_nothing()
        .group("Delivery");
const TABLES: Setting = Setting::list(
    "topic2TableMap",
    "Tables of single topics, as topic=table. Others have the topic's name.",
)
.or_nothing()
.group("Tables");
const BY_TOPIC: Setting = Setting::boolean(
    "enableDbTopicSplit",
    "Whether a topic's name begins with the database, before dbTopicSplitChar.",
)
.default("false")
.group("Tables");
const SPLIT: Setting = Setting::string(
    "dbTopicSplitChar",
    "What stands between database and table in a topic's name.",
)
.default("")
.group("Tables");
const EVOLVE: Setting = Setting::boolean(
    "auto.evolve",
    "Whether missing columns are added. Without it, fields without a column are left out.",
)
.default("false")
.group("Tables");
const CHANGES: Setting = Setting::boolean(
    "debeziumCDCEnabled",
    "Whether Debezium's change events become rows with _version and is_deleted, for \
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
    ONCE,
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

impl Plan {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let split = settings.required(&SPLIT)?;
        let split = settings.boolean(&BY_TOPIC)?.then(|| split.to_owned());
        if split.as_deref() == Some("") {
            return Err(SettingError::new(SPLIT.name, "is empty, and enableDbTopicSplit needs it"));
        }
        let seconds = settings.integer(&TIMEOUT)?;
        Ok(Plan {
            host: settings.required(&HOST)?.trim().to_owned(),
            port: u16::try_from(settings.integer(&PORT)?).unwrap_or(8443),
            tls: settings.boolean(&SSL)?.then(|| tls_settings(settings, "")),
            database: settings.required(&DATABASE)?.to_owned(),
            user: settings.required(&USER)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            limit: Duration::from_secs(u64::try_from(seconds).unwrap_or(30)),
            exactly_once: settings.boolean(&ONCE)?,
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
            SettingError::new(setting.name, format!("has {pair:?} without an equals sign"))
        })?;
        Ok((name.trim().to_owned(), value.trim().to_owned()))
    });
    each.collect()
}
