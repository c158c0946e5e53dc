//! The settings of ClickHouse's connector, and what they mean here.

use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings};
use connector_io::{Proxy, TRUSTSTORE, TRUSTSTORE_PASSWORD, TlsSettings, read_proxy};

use crate::table::TableName;

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Of connections with TLS, if the port speaks it.
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) timeout: Duration,
    pub(crate) exactly_once: bool,
    /// The path in ClickHouse Keeper, and the table that shows it.
    pub(crate) keeper_path: String,
    pub(crate) keeper_table: TableName,
    pub(crate) keeper_cluster: String,
    /// Settings of ClickHouse for each insert.
    pub(crate) settings: Vec<(String, String)>,
    pub(crate) tables: Vec<(String, String)>,
    /// Splits a topic into database and table.
    pub(crate) split: Option<String>,
    pub(crate) evolve: bool,
    pub(crate) structs_as_json: bool,
    /// The cluster on which columns are added.
    pub(crate) cluster: String,
    /// How long the columns of a table are cached.
    pub(crate) refresh: Duration,
    pub(crate) skips_missing_tables: bool,
    /// Whether a string value is a JSON object.
    pub(crate) parses_json: bool,
    pub(crate) null_as_default: bool,
    pub(crate) saturates_dates: bool,
    /// The user accepts that fields without a column are left out.
    pub(crate) skips_unknown_fields: bool,
    pub(crate) changes: bool,
    /// The user accepts that tombstones and truncate events leave their rows.
    pub(crate) ignores_deletes: bool,
    /// Whether tables are created and altered to follow the change events.
    pub(crate) migrates: bool,
    /// Whether `ottla copy` created the connector.
    pub(crate) is_copy: bool,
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
    "Whether to add missing columns. Otherwise a record with a field that has no column is \
     rejected.",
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
const NULLS: Setting = Setting::string(
    "behavior.on.null.values",
    "How to handle a tombstone or a truncate event that the sink cannot apply. `fail` rejects it.",
)
.default("fail")
.one_of(&["fail", "ignore"])
.group("Tables");
const EVOLUTION: Setting = Setting::string(
    "schema.evolution",
    "full keeps a copy of a captured table: it creates the table, and adds, drops and alters its \
     columns. Requires debeziumCDCEnabled.",
)
.default("none")
.one_of(&["none", "full"])
.group("Tables");
const STRUCTS_AS_JSON: Setting = Setting::boolean(
    "auto.evolve.struct.to.json",
    "Whether auto.evolve adds a JSON column for a struct.",
)
.default("false")
.group("Tables");
const CLUSTER: Setting =
    Setting::string("clusterName", "Cluster on which auto.evolve adds columns (ON CLUSTER).")
        .default("")
        .group("Tables");
const REFRESH: Setting = Setting::long(
    "tableRefreshInterval",
    "How often the columns of a table are read again, in seconds. 0 means every minute. A field \
     without a column causes a refresh in each batch.",
)
.default("0")
.between(0, 600)
.group("Tables");
const SKIP_MISSING: Setting = Setting::boolean(
    "suppressTableExistenceException",
    "Whether to skip the records of a topic that has no table, instead of failing.",
)
.default("false")
.group("Tables");
const FORMAT: Setting = Setting::string(
    "insertFormat",
    "Format of string values: json, or none. CSV and TSV are not supported.",
)
.default("none")
.one_of(&["none", "json"])
.group("Tables");
const PROPERTIES: Setting = Setting::string(
    "jdbcConnectionProperties",
    "Connection properties, such as ?ssl=true&sslmode=strict&sslrootcert=FILE.",
)
.default("")
.importance(Importance::Low)
.group("Connection");
const PROXY_TYPE: Setting = Setting::string(
    "proxyType",
    "HTTP uses proxyHost and proxyPort. Otherwise the worker's proxy environment variables apply. \
     SOCKS is not supported.",
)
.default("IGNORE")
.one_of(&["IGNORE", "DIRECT", "HTTP", ""])
.importance(Importance::Low)
.group("Connection");
const PROXY_HOST: Setting = Setting::string("proxyHost", "Host name of the HTTP proxy.")
    .default("")
    .importance(Importance::Low)
    .group("Connection");
const PROXY_PORT: Setting = Setting::int("proxyPort", "Port of the HTTP proxy.")
    .default("-1")
    .importance(Importance::Low)
    .group("Connection");

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("ssl.*"),
    Compat::rejected("dateTimeFormats", "use ISO 8601, or the TimestampConverter transform"),
    Compat::rejected("ssl_socket_sni", "the server name is always the hostname setting"),
    Compat::harmless("auto.evolve.ddl.refresh.retries"),
    Compat::harmless("bufferCount"),
    Compat::harmless("bufferFlushTime"),
    Compat::harmless("bypassFieldCleanup"),
    Compat::harmless("bypassRowBinary"),
    Compat::harmless("bypassSchemaValidation"),
    Compat::harmless("clickhouseClientInsertTimeoutMs"),
    Compat::harmless("client_version"),
    Compat::harmless("customInsertFormat"),
    Compat::harmless("ignorePartitionsWhenBatching"),
    Compat::harmless("reportInsertedOffsets"),
    Compat::harmless("retryCount"),
    Compat::harmless("tolerateStateMismatch"),
];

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
    PROPERTIES,
    PROXY_TYPE,
    PROXY_HOST,
    PROXY_PORT,
    EXACTLY_ONCE,
    KEEPER_PATH,
    KEEPER_TABLE,
    KEEPER_CLUSTER,
    SERVER_SETTINGS,
    TABLES,
    BY_TOPIC,
    SPLIT,
    EVOLVE,
    STRUCTS_AS_JSON,
    CLUSTER,
    REFRESH,
    SKIP_MISSING,
    FORMAT,
    CHANGES,
    NULLS,
    EVOLUTION,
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
        let database = settings.required(&DATABASE)?.to_owned();
        let keeper_table = settings.required(&KEEPER_TABLE)?.to_owned();
        let server_settings = pairs(settings, &SERVER_SETTINGS)?;
        let has = |name: &str, values: &[&str]| {
            let mut all = server_settings.iter();
            all.any(|(it, value)| it == name && values.contains(&value.trim_matches('\'')))
        };
        let refresh = settings.integer(&REFRESH)?.unsigned_abs();
        Ok(Config {
            host: settings.required(&HOST)?.trim().to_owned(),
            port: u16::try_from(settings.integer(&PORT)?).unwrap_or(8443),
            tls: tls(settings)?,
            proxy: proxy(settings)?,
            keeper_table: TableName { database: database.clone(), name: keeper_table },
            database,
            user: settings.required(&USER)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            timeout: Duration::from_secs(u64::try_from(seconds).unwrap_or(30)),
            exactly_once: settings.boolean(&EXACTLY_ONCE)?,
            keeper_path: settings.required(&KEEPER_PATH)?.to_owned(),
            keeper_cluster: settings.required(&KEEPER_CLUSTER)?.to_owned(),
            null_as_default: has("input_format_null_as_default", &["1", "true"]),
            saturates_dates: has("date_time_overflow_behavior", &["saturate"]),
            skips_unknown_fields: has("input_format_skip_unknown_fields", &["1", "true"]),
            settings: server_settings,
            tables: pairs(settings, &TABLES)?,
            split,
            evolve: settings.boolean(&EVOLVE)?,
            structs_as_json: settings.boolean(&STRUCTS_AS_JSON)?,
            cluster: settings.required(&CLUSTER)?.to_owned(),
            refresh: Duration::from_secs(if refresh == 0 { 60 } else { refresh }),
            skips_missing_tables: settings.boolean(&SKIP_MISSING)?,
            parses_json: settings.required(&FORMAT)?.eq_ignore_ascii_case("json"),
            changes: settings.boolean(&CHANGES)?,
            ignores_deletes: settings.required(&NULLS)?.eq_ignore_ascii_case("ignore"),
            migrates: migrates(settings)?,
            is_copy: settings.given("ottla.copy").is_some(),
        })
    }

    /// Returns database and table for a topic.
    pub(crate) fn table(&self, topic: &str) -> TableName {
        let (database, topic) = match self.split.as_deref().and_then(|by| topic.split_once(by)) {
            Some((database, rest)) => (database, rest),
            None => (self.database.as_str(), topic),
        };
        let mapped = self.tables.iter().find(|(known, _)| known == topic);
        let name = mapped.map_or(topic, |(_, table)| table).to_owned();
        TableName { database: database.to_owned(), name }
    }
}

fn migrates(settings: &Settings) -> Result<bool, SettingError> {
    let is_full = settings.required(&EVOLUTION)?.eq_ignore_ascii_case("full");
    // Deduplication would drop the inserts that a replay needs after it has repeated a migration.
    let is_supported = settings.boolean(&CHANGES)?
        && !settings.boolean(&EXACTLY_ONCE)?
        && settings.required(&CLUSTER)?.is_empty();
    if is_full && !is_supported {
        let reason =
            "can be full only with debeziumCDCEnabled, and without exactlyOnce and clusterName";
        return Err(SettingError::new(EVOLUTION.name, reason));
    }
    Ok(is_full)
}

fn proxy(settings: &Settings) -> Result<Option<Proxy>, SettingError> {
    if !settings.required(&PROXY_TYPE)?.eq_ignore_ascii_case("http") {
        return Ok(None);
    }
    let missing = || SettingError::new(PROXY_HOST.name, "is required when proxyType is HTTP");
    read_proxy(settings, (&PROXY_HOST, &PROXY_PORT), None)?.ok_or_else(missing).map(Some)
}

/// Reads whether to use TLS, which the connection properties can also ask for.
fn tls(settings: &Settings) -> Result<Option<TlsSettings>, SettingError> {
    let (mut is_secure, mut authority) = (settings.boolean(&SSL)?, None);
    let properties = settings.required(&PROPERTIES)?.trim().trim_start_matches('?').split('&');
    for property in properties.filter(|property| !property.is_empty()) {
        let (name, value) = property.split_once('=').unwrap_or((property, ""));
        match (name, value.to_ascii_lowercase().as_str()) {
            ("ssl", "true") => is_secure = true,
            ("sslrootcert", _) => authority = Some(value),
            ("ssl", "false") | ("sslmode", "strict") | ("client_name", _) => {}
            _ if name.ends_with("_timeout") || name.contains("compress") => {}
            _ => {
                let reason = format!(
                    "has the unsupported property {name}; only ssl, sslmode=strict and sslrootcert \
                     are supported"
                );
                return Err(SettingError::new(PROPERTIES.name, reason));
            }
        }
    }
    let get =
        |name: &str| settings.given(name).or_else(|| authority.filter(|_| name == TRUSTSTORE.name));
    Ok(is_secure.then(|| TlsSettings::new(|name| get(name).map(str::to_owned))))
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
