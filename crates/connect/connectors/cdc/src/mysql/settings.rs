//! The settings that only MySQL and MariaDB have, under Debezium's names.

use connector::{Compat, Importance, Setting};

use crate::{compat, settings as common};

pub(crate) const PORT: Setting = common::PORT.default("3306");
pub(crate) const SERVER_ID: Setting = Setting::long(
    "database.server.id",
    "Server ID with which the connector reads the binlog. It must be unique among the server and \
     its replicas.",
)
.between(1, u32::MAX as i64)
.importance(Importance::High)
.group("Connection")
.display_name("Server ID");
pub(crate) const SSL_MODE: Setting = Setting::string(
    "database.ssl.mode",
    "TLS mode. verify_ca verifies the server's certificate; verify_identity also verifies its \
     host name.",
)
.default("preferred")
.one_of(&[
    "disable",
    "disabled",
    "preferred",
    "required",
    "trust",
    "verify_ca",
    "verify_identity",
    "verify-ca",
    "verify-full",
])
.group("Connection")
.display_name("Encryption");
pub(crate) const SSL_ROOT_CERT: Setting = Setting::string(
    "database.ssl.truststore",
    "PEM file with the trusted CA certificates. Defaults to the public certificate authorities.",
)
.or_nothing()
.group("Connection");

pub(crate) const DATABASE_INCLUDE: Setting = Setting::list(
    "database.include.list",
    "Databases to capture: comma-separated regular expressions that match the whole name.",
)
.or_nothing()
.importance(Importance::High)
.group("Tables")
.display_name("Databases")
.dependents(&["table.include.list"]);
pub(crate) const DATABASE_EXCLUDE: Setting =
    Setting::list("database.exclude.list", "Databases not to capture, as regular expressions.")
        .or_nothing()
        .group("Tables");

pub(crate) const HISTORY_TOPIC: Setting = Setting::string(
    "schema.history.internal.kafka.topic",
    "Topic that stores the schema history. It needs one partition and unlimited retention.",
)
.not_empty()
.importance(Importance::High)
.group("Schema history")
.display_name("Topic");
pub(crate) const HISTORY_SERVERS: Setting = Setting::string(
    "schema.history.internal.kafka.bootstrap.servers",
    "Bootstrap servers of the cluster that has the schema history topic. Defaults to the cluster \
     and the login of the connector's producer.",
)
.or_nothing()
.not_empty()
.importance(Importance::High)
.group("Schema history")
.display_name("Kafka");
pub(crate) const SKIP_DDL: Setting = Setting::boolean(
    "schema.history.internal.skip.unparseable.ddl",
    "Whether to skip statements whose tables cannot be determined. Rows of those tables may then \
     be decoded incorrectly.",
)
.default("false")
.group("Schema history");
pub(crate) const SCHEMA_CHANGES: Setting = Setting::boolean(
    "include.schema.changes",
    "Whether to write schema change events to the topic named by topic.prefix.",
)
.default("true")
.group("Records");
pub(crate) const UNSIGNED: Setting = Setting::string(
    "bigint.unsigned.handling.mode",
    "Representation of BIGINT UNSIGNED: long (values from 2^63 become negative) or precise (a \
     decimal). Unless it is set, such a value fails the task.",
)
.default("long")
.one_of(&["long", "precise"])
.group("Records");
pub(crate) const LOCKING: Setting = Setting::string(
    "snapshot.locking.mode",
    "How long a snapshot locks tables: minimal (only while it starts), extended (until all rows \
     are read) or none (safe only if no table is altered meanwhile).",
)
.default("minimal")
.one_of(&["minimal", "minimal_percona", "minimal_percona_no_table_locks", "extended", "none"])
.group("Snapshot");

pub(crate) const LOCK_TIMEOUT: Setting = Setting::long(
    "snapshot.lock.timeout.ms",
    "How long a snapshot waits for a lock before it starts again, in milliseconds.",
)
.default("10000")
.between(0, 31_536_000_000)
.importance(Importance::Low)
.group("Snapshot");
pub(crate) const INITIAL_STATEMENTS: Setting = Setting::string(
    "database.initial.statements",
    "SQL statements to run on each new connection, separated by semicolons. Write a semicolon \
     inside a statement twice.",
)
.or_nothing()
.importance(Importance::Low)
.group("Connection");
pub(crate) const ONLY_CAPTURED_TABLES: Setting = Setting::boolean(
    "schema.history.internal.store.only.captured.tables.ddl",
    "Whether the schema history leaves out tables that are not captured.",
)
.default("false")
.importance(Importance::Low)
.group("Schema history");
pub(crate) const ONLY_CAPTURED_DATABASES: Setting = Setting::boolean(
    "schema.history.internal.store.only.captured.databases.ddl",
    "Whether the schema history leaves out DDL statements of databases that are not captured.",
)
.default("false")
.importance(Importance::Low)
.group("Schema history");
pub(crate) const INCLUDE_QUERY: Setting = Setting::boolean(
    "include.query",
    "Whether source.query has the statement that caused a change. It is rejected beside a \
     setting that hides columns. MySQL only; requires binlog_rows_query_log_events=ON.",
)
.default("false")
.importance(Importance::Low)
.group("Records");
pub(crate) const INCONSISTENT_SCHEMA: Setting = Setting::string(
    "inconsistent.schema.handling.mode",
    "What happens to rows of a table whose definition cannot be established: fail stops the task; \
     warn and skip log a warning and lose the rows.",
)
.default("fail")
.one_of(&["fail", "warn", "skip", "ignore"])
.importance(Importance::Low)
.group("Advanced");
pub(crate) const UNREADABLE_EVENTS: Setting = Setting::string(
    "event.deserialization.failure.handling.mode",
    "What happens to changes whose rows the binlog lacks, such as writes logged as statements: \
     fail stops the task; warn and skip log a warning and lose the changes.",
)
.default("fail")
.one_of(&["fail", "warn", "skip", "ignore"])
.importance(Importance::Low)
.group("Advanced");
pub(crate) const IGNORE_GTIDS: Setting = Setting::boolean(
    "gtid.ignore.on.recovery",
    "Whether to resume from the offset's binlog file and position instead of its GTIDs.",
)
.default("false")
.importance(Importance::Low)
.group("Advanced");

const OWN: [Setting; 24] = [
    common::HOSTNAME,
    PORT,
    common::USER,
    common::PASSWORD,
    SERVER_ID,
    SSL_MODE,
    SSL_ROOT_CERT,
    DATABASE_INCLUDE,
    DATABASE_EXCLUDE,
    HISTORY_TOPIC,
    HISTORY_SERVERS,
    SKIP_DDL,
    SCHEMA_CHANGES,
    UNSIGNED,
    LOCKING,
    TIMES,
    LOCK_TIMEOUT,
    INITIAL_STATEMENTS,
    ONLY_CAPTURED_TABLES,
    ONLY_CAPTURED_DATABASES,
    INCLUDE_QUERY,
    INCONSISTENT_SCHEMA,
    UNREADABLE_EVENTS,
    IGNORE_GTIDS,
];
/// Times of day may be negative or longer than a day, so their form does not follow the column.
pub(crate) const TIMES: Setting = common::TIMES.default("adaptive_time_microseconds");

/// All settings in the order of a form.
pub(crate) const ALL: &[Setting] =
    &common::joined::<{ OWN.len() }, { OWN.len() + common::COMMON.len() }>(OWN);

const TLS: &str = "use database.ssl.mode, and a PEM file as database.ssl.truststore";
const GTID_FILTER: &str = "transactions cannot be filtered by their source";

/// The other settings of Debezium 3.6's MySQL and MariaDB connectors.
const OWN_COMPAT: [Compat; 39] = [
    Compat::family("schema.history.internal.consumer.*"),
    Compat::family("schema.history.internal.producer.*"),
    Compat::rejected("schema.history.internal", "the schema history is always a Kafka topic")
        .unless(&["io.debezium.storage.kafka.history.KafkaSchemaHistory"]),
    Compat::rejected("schema.history.internal.ddl.filter", "every DDL statement is applied"),
    Compat::rejected(
        "internal.schema.history.internal.ddl.filter",
        "every DDL statement is applied",
    ),
    Compat::rejected("database.history*", "Debezium 2.0 renamed it to schema.history.internal"),
    Compat::rejected("include.schema.comments", "comments are not published").unless(&["false"]),
    Compat::rejected("enable.time.adjuster", "years before 100 are published as they are stored")
        .unless(&["false"]),
    Compat::rejected("gtid.source.includes", GTID_FILTER),
    Compat::rejected("gtid.source.excludes", GTID_FILTER),
    Compat::rejected("database.ssl.keystore", "the connector sends no client certificate"),
    Compat::rejected("database.protocol", "there is one driver")
        .unless(&["jdbc:mysql", "jdbc:mariadb"]),
    Compat::rejected("database.jdbc.driver", "there is one driver")
        .unless(&["com.mysql.cj.jdbc.Driver", "org.mariadb.jdbc.Driver"]),
    // Properties that Debezium passes to the JDBC driver.
    Compat::rejected("d*.sslMode", TLS),
    Compat::rejected("d*.useSSL", TLS).unless(&["false"]),
    Compat::rejected("d*.requireSSL", TLS).unless(&["false"]),
    Compat::rejected("d*.verifyServerCertificate", TLS).unless(&["false"]),
    Compat::rejected("d*CertificateKeyStore*", TLS),
    Compat::harmless("d*.allowPublicKeyRetrieval"),
    // TIMESTAMP values are read in UTC, whatever the server's time zone.
    Compat::harmless("d*.connectionTimeZone"),
    Compat::harmless("d*.serverTimezone"),
    // Options of features that are rejected.
    Compat::harmless("database.ssl.keystore.password"),
    Compat::harmless("database.ssl.truststore.password"),
    Compat::harmless("gtid.source.filter.dml.events"),
    // Buffers, timing and internals of the Java implementation.
    Compat::harmless("binlog.buffer.size"),
    Compat::harmless("binlog.net.*.timeout"),
    Compat::harmless("connect.timeout.ms"),
    Compat::harmless("connect.keep.alive*"),
    Compat::harmless("use.nongraceful.disconnect"),
    Compat::harmless("min.row.count.to.stream.results"),
    Compat::harmless("database.server.id.offset"),
    Compat::harmless("database.dbname"),
    Compat::harmless("ddl.parser.type"),
    Compat::harmless("unavailable.value.placeholder"),
    Compat::harmless("schema.history.internal.name"),
    Compat::harmless("schema.history.internal.prefer.ddl"),
    Compat::harmless("schema.history.internal.kafka.recovery.*"),
    Compat::harmless("schema.history.internal.kafka.*.timeout.ms"),
    Compat::harmless("schema.history.internal.kafka.buffer.batch.size"),
];

pub(crate) const COMPAT: &[Compat] = &compat::joined::<
    { OWN_COMPAT.len() },
    { OWN_COMPAT.len() + compat::COMMON.len() },
>(OWN_COMPAT);
