//! The server's own settings. The language's are in `sql`, those of Streams in `ottla_streams`.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use ottla_streams::StreamsConfig;
use system_topics::{SQL_COMMANDS, SQL_PREFIX, SQL_PROCESSING_LOG};

use crate::compat;
use crate::error::StartError;

/// A setting of the server. A request cannot override it, unless it is in [`PER_REQUEST`].
#[derive(Debug)]
pub struct Setting {
    pub name: &'static str,
    pub default: &'static str,
    pub doc: &'static str,
}

macro_rules! settings {
    ($($id:ident $name:literal $default:literal $doc:literal;)*) => {
        $(pub(crate) const $id: &Setting = &Setting { name: $name, default: $default, doc: $doc };)*
        /// The table of the server's settings.
        pub const SETTINGS: &[&Setting] = &[$($id),*];
    };
}

settings! {
    ADVERTISED_LISTENER "ksql.advertised.listener" ""
        "URL at which other servers reach this one. If empty, the first listener's.";
    ASSERT_SCHEMA_TIMEOUT "ksql.assert.schema.default.timeout.ms" "1000"
        "How long `ASSERT SCHEMA` waits without `TIMEOUT`.";
    ASSERT_TOPIC_TIMEOUT "ksql.assert.topic.default.timeout.ms" "1000"
        "How long `ASSERT TOPIC` waits without `TIMEOUT`.";
    COMMAND_RATE_MAX "ksql.server.command.topic.rate.limit" ""
        "Statements a second that may change the catalog, per server. No limit if empty.";
    CONNECT_URL "ksql.connect.url" ""
        "Kafka Connect for connector statements. If empty, the node's own, or \
         `http://localhost:8083` for a standalone server.";
    ENCRYPTED_STATE_BYTES "ksql.query.encrypted.state.max.bytes" "1073741824"
        "Maximum size of the state that one query of an encrypted topic keeps in memory on a \
         server. Not in ksqlDB.";
    ENCRYPTED_STATE_ON_DISK "ksql.query.encrypted.state.on.disk" "false"
        "Whether queries of encrypted topics keep their state on disk, where it is not encrypted. \
         Not in ksqlDB.";
    EXTENSION_DIR "ksql.extension.dir" ""
        "Directory of the WebAssembly modules with user-defined functions.";
    FUNCTION_FUEL "ksql.functions.wasm.fuel" "10000000"
        "About the instructions that one call of a user-defined function may execute.";
    FUNCTION_MEMORY "ksql.functions.wasm.memory.bytes" "16777216"
        "Memory of one instance of a module. Each query thread may have one.";
    HIDDEN_TOPICS "ksql.hidden.topics"
        "_confluent.*,__confluent.*,_schemas,__consumer_offsets,__transaction_state,\
         __share_group_state,_ottla.*,connect-configs,connect-offsets,connect-status,\
         connect-statuses"
        "Regular expressions of the topics that only `SHOW ALL TOPICS` lists.";
    INTERNAL_MIN_ISR "ksql.internal.topic.min.insync.replicas" ""
        "`min.insync.replicas` of the command topic. If empty, the brokers' default.";
    INTERNAL_REPLICAS "ksql.internal.topic.replicas" "3"
        "Replication factor of the command topic; at most the number of brokers.";
    LOG_ROWS "ksql.logging.processing.rows.include" "false"
        "Whether processing log entries include the record.";
    LOG_STREAM_CREATE "ksql.logging.processing.stream.auto.create" "true"
        "Whether the first statement that changes the catalog also declares the log's stream.";
    LOG_STREAM "ksql.logging.processing.stream.name" "KSQL_PROCESSING_LOG"
        "Name of the processing log's stream.";
    LOG_TOPIC_CREATE "ksql.logging.processing.topic.auto.create" "true"
        "Whether the processing log's topic is created. Without the topic, entries are dropped.";
    LOG_TOPIC "ksql.logging.processing.topic.name" ""
        "Topic of the processing log. If empty, the service ID and `ksql_processing_log`.";
    LOG_PARTITIONS "ksql.logging.processing.topic.partitions" "1"
        "Partitions of the processing log's topic.";
    LOG_REPLICAS "ksql.logging.processing.topic.replication.factor" "-1"
        "Replication factor of the processing log's topic; -1 for the brokers' default.";
    PUSH_QUERIES_MAX "ksql.max.push.queries" "100"
        "Concurrent push queries, `PRINT` statements and pull queries on streams, per server.";
    POSTGRES_CONNECTIONS_MAX "ksql.postgres.max.connections" "200"
        "Connections to `sql.postgres.listener`, and as many sessions of `ottla sql`.";
    DENYLIST "ksql.properties.overrides.denylist" ""
        "Properties that requests may not override.";
    QUERIES_FILE "ksql.queries.file" ""
        "Headless mode: a standalone server runs this file's statements and serves no API.";
    ERRORS_MAX "ksql.query.error.max.queue.size" "10"
        "Errors of each persistent query that `EXPLAIN` shows.";
    PERSISTENT_QUERIES_MAX "ksql.query.persistent.active.limit" "1000"
        "Persistent queries of the service.";
    STANDBY_READS "ksql.query.pull.enable.standby.reads" "true"
        "Whether a standby answers pull queries while the active task is unavailable. A request \
         can override it.";
    STANDBY_LAG_MAX "ksql.query.pull.max.allowed.offset.lag" "0"
        "Changelog records that such a standby may be behind, if it has all the keys of a query. \
         A request can override it.";
    PULL_QUERIES_MAX "ksql.query.pull.max.concurrent.requests" "1024"
        "Concurrent pull queries, per server.";
    PULL_BANDWIDTH_MAX "ksql.query.pull.max.hourly.bandwidth.megabytes" ""
        "MiB of pull query results in the last hour, above which a server starts no more. No limit \
         if empty.";
    PULL_RATE_MAX "ksql.query.pull.max.qps" ""
        "Pull queries a second, per server. No limit if empty.";
    PULL_TIMEOUT "ksql.query.pull.unavailable.timeout.ms" "10000"
        "How long a pull query waits for a partition that no server can read.";
    PUSH_BANDWIDTH_MAX "ksql.query.push.v2.max.hourly.bandwidth.megabytes" ""
        "The same limit as that of pull queries, for scalable push queries.";
    BACKOFF_INITIAL "ksql.query.retry.backoff.initial.ms" "15000"
        "Delay before a failed persistent query restarts. It doubles with each failure.";
    BACKOFF_MAX "ksql.query.retry.backoff.max.ms" "900000"
        "Upper bound of that delay.";
    THREADS "ksql.query.threads" "1"
        "Threads that all queries share. The program sets one per core. They give way to a broker.";
    SPILL_BYTES "ksql.query.transient.state.disk.max.bytes" "17179869184"
        "Temporary files of all ad hoc queries and subscriptions in standard SQL, per server. With \
         0, a query fails at its memory limit. Not in ksqlDB.";
    READ_ONLY_TOPICS "ksql.readonly.topics"
        "_confluent.*,__confluent.*,_schemas,__consumer_offsets,__transaction_state,\
         __share_group_state,_ottla.*,connect-configs,connect-offsets,connect-status,\
         connect-statuses"
        "Regular expressions of the topics that no statement may write to or delete.";
    REGISTRY_URL "ksql.schema.registry.url" ""
        "Schema Registry URLs, separated by commas. If empty, the node's own. \
         `ksql.schema.registry.basic.auth.user.info` and `ksql.schema.registry.ssl.*` apply.";
    COMMAND_TIMEOUT "ksql.server.command.response.timeout.ms" "5000"
        "How long a request waits for its `commandSequenceNumber`, or for its query to start.";
    SERVICE_ID "ksql.service.id" "default_"
        "Servers with the same ID share a command topic and the work of their queries.";
    STATE_DIR "ksql.streams.state.dir" ""
        "Directory of the state stores. If empty, one next to the node's first log directory, \
         or `kafka-streams` in the temporary directory for a standalone server.";
    SUBSTITUTION "ksql.variable.substitution.enable" "true"
        "Whether `${name}` is replaced by a variable's value. A request can override it.";
    STANDARD_LISTENER "sql.postgres.listener" ""
        "`host:port` for standard SQL, in PostgreSQL's dialect and protocol, with the REST API's TLS \
         and users. Off if empty.";
}

/// The settings of this table that a request may override.
pub(crate) const PER_REQUEST: &[&Setting] = &[STANDBY_LAG_MAX, STANDBY_READS, SUBSTITUTION];

/// The prefix that Streams and client properties may have.
pub(crate) const STREAMS_PREFIX: &str = "ksql.streams.";

/// What the program that hosts the server reads: listeners, and the connections to other servers.
const OF_HOST: &[&str] = &[
    "access.control.",
    "authentication.",
    "bootstrap.servers",
    "host.name",
    "ksql.listeners",
    "ksql.schema.registry.",
    "listeners",
    "sasl.",
    "security.protocol",
    "ssl.",
];

/// Streams properties that decide a query's identity, files or credentials, or affect other queries.
const RESERVED: &[&str] = &[
    "application.",
    "bootstrap.servers",
    "client.id",
    "group.id",
    "group.instance.id",
    "sasl.",
    "security.",
    "ssl.",
    "state.dir",
    "state.memory.",
    "transactional.id",
];
const CLIENT_PREFIXES: &[&str] = &[
    "admin.",
    "consumer.",
    "global.consumer.",
    "main.consumer.",
    "producer.",
    "restore.consumer.",
];

/// Whether only the operator may set a Streams property.
pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.iter().any(|reserved| without_prefixes(name).starts_with(reserved))
}

/// Returns the name of a Streams property without `ksql.streams.` and the prefix of a client.
pub(crate) fn without_prefixes(name: &str) -> &str {
    let name = name.strip_prefix(STREAMS_PREFIX).unwrap_or(name);
    CLIENT_PREFIXES.iter().find_map(|it| name.strip_prefix(it)).unwrap_or(name)
}

/// Whether a setting is in the server's table or in the language's.
pub(crate) fn is_defined(name: &str) -> bool {
    defined_names().any(|known| known == name)
}

fn defined_names() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().map(|it| it.name).chain(sql::SETTINGS.iter().map(|it| it.name))
}

/// Whether the language or Streams has a setting of this name.
pub(crate) fn is_query_property(name: &str) -> bool {
    match name.strip_prefix(STREAMS_PREFIX) {
        Some(name) => StreamsConfig::is_property(name),
        None if name.starts_with("ksql.") => sql::Settings::is_known(name),
        None => StreamsConfig::is_property(name),
    }
}

/// Checks the name and value of a Streams or client property. The language checks its own.
pub(crate) fn check_streams_property(name: &str, value: &str) -> Result<(), String> {
    if name.starts_with(STREAMS_PREFIX) || !name.starts_with("ksql.") {
        let name = name.strip_prefix(STREAMS_PREFIX).unwrap_or(name);
        let mut probe = StreamsConfig::new("probe", "localhost:9092");
        probe.set(name, value).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// How a SQL server runs.
#[derive(Clone, Debug)]
pub struct Config {
    values: BTreeMap<&'static str, String>,
    /// The defaults of every statement.
    pub(crate) settings: sql::Settings,
    pub(crate) service_id: String,
    pub(crate) assert_schema_timeout: Duration,
    pub(crate) assert_topic_timeout: Duration,
    pub(crate) hidden_topics: TopicPatterns,
    pub(crate) read_only_topics: TopicPatterns,
    pub(crate) internal_min_isr: Option<NonZeroU16>,
    pub(crate) internal_replicas: i16,
    pub(crate) log: LogConfig,
    pub(crate) push_queries_max: u32,
    pub(crate) postgres_connections_max: u32,
    pub(crate) function_limits: sql_wasm::Limits,
    pub(crate) denylist: Vec<String>,
    pub(crate) encrypted_state_bytes_max: u64,
    pub(crate) is_encrypted_state_on_disk: bool,
    pub(crate) errors_max: usize,
    pub(crate) persistent_queries_max: usize,
    pub(crate) standby_reads: bool,
    pub(crate) standby_lag_max: i64,
    pub(crate) pull_queries_max: u32,
    pub(crate) pull_rate_max: Option<f64>,
    pub(crate) pull_mib_max: Option<u64>,
    pub(crate) push_mib_max: Option<u64>,
    pub(crate) command_rate_max: Option<f64>,
    pub(crate) substitutes_variables: bool,
    pub(crate) pull_timeout: Duration,
    pub(crate) backoff_initial: Duration,
    pub(crate) backoff_max: Duration,
    pub(crate) threads: usize,
    pub(crate) spill_bytes_max: u64,
    pub(crate) command_timeout: Duration,
}

#[derive(Clone, Debug)]
pub(crate) struct TopicPatterns(Vec<java_compat::Regex>);

impl TopicPatterns {
    /// A pattern that gives up on a name counts as a match, since these lists withhold topics.
    pub(crate) fn contains(&self, topic: &str) -> bool {
        self.0.iter().any(|pattern| pattern.matches(topic).unwrap_or(true))
    }
}

/// The settings of the processing log.
#[derive(Clone, Debug)]
pub(crate) struct LogConfig {
    pub(crate) topic: String,
    pub(crate) creates_topic: bool,
    pub(crate) partitions: i32,
    pub(crate) replicas: i16,
    /// `None` if no stream is declared.
    pub(crate) stream: Option<String>,
    pub(crate) includes_rows: bool,
}

struct Values(BTreeMap<&'static str, String>);

impl Values {
    fn text(&self, setting: &Setting) -> &str {
        self.0.get(setting.name).map_or(setting.default, |value| value.trim())
    }

    fn invalid(&self, setting: &Setting, reason: impl ToString) -> StartError {
        let (name, value) = (setting.name.to_owned(), self.text(setting).to_owned());
        StartError::Setting { name, value, reason: reason.to_string() }
    }

    fn get<T: FromStr<Err: ToString>>(&self, setting: &Setting) -> Result<T, StartError> {
        self.text(setting).to_lowercase().parse().map_err(|error| self.invalid(setting, error))
    }

    fn optional<T: FromStr<Err: ToString>>(
        &self,
        setting: &Setting,
    ) -> Result<Option<T>, StartError> {
        (!self.text(setting).is_empty()).then(|| self.get(setting)).transpose()
    }

    fn rate(&self, setting: &Setting) -> Result<Option<f64>, StartError> {
        match self.optional::<f64>(setting)? {
            Some(rate) if rate <= 0.0 || !rate.is_finite() => {
                Err(self.invalid(setting, "expected a positive number"))
            }
            rate => Ok(rate),
        }
    }

    fn patterns(&self, setting: &Setting) -> Result<TopicPatterns, StartError> {
        let patterns = self.list(setting).map(java_compat::Regex::new).collect::<Result<_, _>>();
        patterns.map(TopicPatterns).map_err(|error| self.invalid(setting, error))
    }

    fn millis(&self, setting: &Setting) -> Result<Duration, StartError> {
        self.get::<u32>(setting).map(|millis| Duration::from_millis(millis.into()))
    }

    fn list(&self, setting: &Setting) -> impl Iterator<Item = &str> {
        self.text(setting).split(',').map(str::trim).filter(|item| !item.is_empty())
    }
}

impl Config {
    /// Reads ksqlDB's server properties. Also returns the unknown names that do not start with
    /// `ksql.`: a container's `KSQL_*` variables include some that are not settings.
    ///
    /// # Errors
    /// A value is invalid, or a setting is unknown or not supported.
    pub fn new<'a>(
        properties: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(Self, Vec<String>), StartError> {
        let mut values = Values(BTreeMap::new());
        let (mut settings, mut unknown) = (Vec::new(), Vec::new());
        for (name, value) in properties {
            let bare = name.strip_prefix(STREAMS_PREFIX).unwrap_or(name);
            let own = if name == "state.dir" { STATE_DIR.name } else { name };
            if let Some(setting) = SETTINGS.iter().find(|setting| setting.name == own) {
                values.0.insert(setting.name, value.to_owned());
            } else if !is_defined(name)
                && compat::is_ignored(name, value).map_err(StartError::Invalid)?
            {
                tracing::debug!("the SQL setting {name} has no effect");
            } else if OF_HOST.iter().any(|prefix| bare.starts_with(prefix)) {
                // Credentials are among these, and must not reach the command topic.
            } else if is_query_property(name) && (!is_reserved(name) || bare.starts_with("state."))
            {
                let (name, value) = (name.to_owned(), value.to_owned());
                match check_streams_property(&name, &value) {
                    Ok(()) => settings.push((name, value)),
                    Err(reason) => return Err(StartError::Setting { name, value, reason }),
                }
            } else if name.starts_with("ksql.") {
                let nearest = sql_syntax::nearest(name, defined_names());
                let hint = nearest.map(|it| format!("; did you mean {it}?")).unwrap_or_default();
                return Err(StartError::Invalid(format!(
                    "{name} is unknown or not supported{hint}"
                )));
            } else {
                unknown.push(name.to_owned());
            }
        }
        let settings = sql::Settings::server(settings);
        let settings = settings.map_err(|error| StartError::Invalid(error.to_string()))?;
        Ok((Self::read(values, settings)?, unknown))
    }

    fn read(values: Values, settings: sql::Settings) -> Result<Self, StartError> {
        let service_id = values.text(SERVICE_ID).to_owned();
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if !service_id.bytes().all(is_legal) {
            return Err(values.invalid(SERVICE_ID, "it is part of topic names"));
        }
        let log = LogConfig {
            topic: match values.text(LOG_TOPIC) {
                "" => SQL_PROCESSING_LOG.replace('*', &service_id),
                topic => topic.to_owned(),
            },
            creates_topic: values.get(LOG_TOPIC_CREATE)?,
            partitions: values.get(LOG_PARTITIONS)?,
            replicas: values.get(LOG_REPLICAS)?,
            stream: values.get::<bool>(LOG_STREAM_CREATE)?.then(|| values.text(LOG_STREAM).into()),
            includes_rows: values.get(LOG_ROWS)?,
        };
        Ok(Self {
            settings,
            service_id,
            assert_schema_timeout: values.millis(ASSERT_SCHEMA_TIMEOUT)?,
            assert_topic_timeout: values.millis(ASSERT_TOPIC_TIMEOUT)?,
            hidden_topics: values.patterns(HIDDEN_TOPICS)?,
            read_only_topics: values.patterns(READ_ONLY_TOPICS)?,
            internal_min_isr: values.optional(INTERNAL_MIN_ISR)?,
            internal_replicas: values.get(INTERNAL_REPLICAS)?,
            log,
            push_queries_max: values.get(PUSH_QUERIES_MAX)?,
            postgres_connections_max: values.get(POSTGRES_CONNECTIONS_MAX)?,
            function_limits: sql_wasm::Limits {
                fuel: values.get(FUNCTION_FUEL)?,
                memory_bytes: values.get(FUNCTION_MEMORY)?,
            },
            denylist: values.list(DENYLIST).map(str::to_owned).collect(),
            encrypted_state_bytes_max: values.get(ENCRYPTED_STATE_BYTES)?,
            is_encrypted_state_on_disk: values.get(ENCRYPTED_STATE_ON_DISK)?,
            errors_max: values.get(ERRORS_MAX)?,
            persistent_queries_max: values.get(PERSISTENT_QUERIES_MAX)?,
            standby_reads: values.get(STANDBY_READS)?,
            standby_lag_max: values.get(STANDBY_LAG_MAX)?,
            pull_queries_max: values.get(PULL_QUERIES_MAX)?,
            pull_rate_max: values.rate(PULL_RATE_MAX)?,
            pull_mib_max: values.optional(PULL_BANDWIDTH_MAX)?,
            push_mib_max: values.optional(PUSH_BANDWIDTH_MAX)?,
            command_rate_max: values.rate(COMMAND_RATE_MAX)?,
            substitutes_variables: values.get(SUBSTITUTION)?,
            pull_timeout: values.millis(PULL_TIMEOUT)?,
            backoff_initial: values.millis(BACKOFF_INITIAL)?,
            backoff_max: values.millis(BACKOFF_MAX)?,
            threads: values.get(THREADS)?,
            spill_bytes_max: values.get(SPILL_BYTES)?,
            command_timeout: values.millis(COMMAND_TIMEOUT)?,
            values: values.0,
        })
    }

    /// The value of a setting of the table.
    pub(crate) fn text(&self, setting: &Setting) -> &str {
        self.values.get(setting.name).map_or(setting.default, |value| value.trim())
    }

    fn optional(&self, setting: &Setting) -> Option<&str> {
        Some(self.text(setting)).filter(|value| !value.is_empty())
    }

    pub fn advertised_listener(&self) -> Option<&str> {
        self.optional(ADVERTISED_LISTENER)
    }

    pub fn connect_url(&self) -> Option<&str> {
        self.optional(CONNECT_URL)
    }

    pub fn registry_url(&self) -> Option<&str> {
        self.optional(REGISTRY_URL)
    }

    pub fn queries_file(&self) -> Option<PathBuf> {
        self.optional(QUERIES_FILE).map(PathBuf::from)
    }

    pub fn state_dir(&self) -> Option<PathBuf> {
        self.optional(STATE_DIR).map(PathBuf::from)
    }

    pub fn command_topic(&self) -> String {
        SQL_COMMANDS.replace('*', &self.service_id)
    }

    /// The consumer group of a persistent query, which is also its Streams application ID.
    pub(crate) fn group_of(&self, query_id: &str) -> String {
        format!("{SQL_PREFIX}{}query_{query_id}", self.service_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_stay_out_of_the_settings_that_commands_store() {
        let (config, unknown) = Config::new([
            ("sasl.jaas.config", "secret"),
            ("ksql.streams.ssl.key.password", "secret"),
            ("ksql.schema.registry.basic.auth.user.info", "ann:secret"),
            ("ksql.streams.commit.interval.ms", "7"),
            ("ksql.service.id", "shop_"),
            ("service.port", "1"),
        ])
        .unwrap();
        assert_eq!(unknown, ["service.port"]);
        assert!(!format!("{config:?}").contains("secret"));
        assert_eq!(config.settings.streams_properties()["commit.interval.ms"], "7");
        assert_eq!(config.command_topic(), "_confluent-ksql-shop__command_topic");
    }

    #[test]
    fn a_setting_that_is_not_implemented_is_harmless_or_rejected_by_name() {
        let harmless = [
            ("ksql.heartbeat.enable", "true"),
            ("ksql.streams.rocksdb.config.setter", "a.B"),
            ("ksql.suppress.enabled", "TRUE"),
            ("ksql.schema.registry.ssl.truststore.location", "trust.p12"),
            ("authentication.roles", "**"),
            ("heap.opts", "-Xmx1g"),
        ];
        let (config, unknown) = Config::new(harmless).unwrap();
        assert_eq!((unknown.len(), config.settings.streams_properties().len()), (0, 0));
        for name in [
            "authentication.roles",
            "ksql.internal.listener",
            "ksql.no.such",
            "ksql.security.extension.class",
            "ksql.streams.application.id",
            "ksql.streams.producer.sasl.jaas.config",
            "ksql.streams.production.exception.handler",
            "ksql.streams.topology.update.enable",
            "producer.interceptor.classes",
            "ssl.client.auth",
        ] {
            let error = Config::new([(name, "secret")]).unwrap_err().to_string();
            assert!(error.starts_with(name) && !error.contains("secret"), "{error}");
        }
        assert_eq!(Config::new([("sql.no.such", "a")]).unwrap().1, ["sql.no.such"]);
        let error = Config::new([("ksql.readonly.topic", "a")]).unwrap_err().to_string();
        assert!(error.ends_with("did you mean ksql.readonly.topics?"), "{error}");
    }

    #[test]
    fn an_invalid_value_is_named() {
        for name in ["ksql.max.push.queries", "ksql.service.id", "ksql.streams.commit.interval.ms"]
        {
            let error = Config::new([(name, "a b")]).unwrap_err().to_string();
            assert!(error.starts_with(&format!("invalid value 'a b' for {name}: ")), "{error}");
        }
    }
}
