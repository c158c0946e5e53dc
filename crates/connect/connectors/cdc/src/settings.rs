//! Settings that all databases have, under Debezium's names.

use connector::debezium::Adjustment;
use connector::{Importance, Setting};

pub(crate) const HOSTNAME: Setting =
    Setting::string("database.hostname", "Host name or IP address of the database server.")
        .not_empty()
        .importance(Importance::High)
        .group("Connection")
        .display_name("Host");
pub(crate) const PORT: Setting = Setting::int("database.port", "Port of the database server.")
    .between(1, 65_535)
    .importance(Importance::High)
    .group("Connection")
    .display_name("Port");
pub(crate) const USER: Setting = Setting::string(
    "database.user",
    "Database user. The connection test reports missing privileges.",
)
.not_empty()
.importance(Importance::High)
.group("Connection")
.display_name("User");
pub(crate) const PASSWORD: Setting =
    Setting::password("database.password", "Password of the database user.")
        .or_nothing()
        .importance(Importance::High)
        .group("Connection")
        .display_name("Password");

pub(crate) const TOPIC_PREFIX: Setting = Setting::string(
    "topic.prefix",
    "Prefix of all topic names, unique for each connector. Do not change it later: offsets are \
     stored under it.",
)
.not_empty()
.importance(Importance::High)
.group("Topics")
.display_name("Topic prefix");

pub(crate) const SCHEMA_INCLUDE: Setting = Setting::list(
    "schema.include.list",
    "Schemas to capture: comma-separated regular expressions that match the whole name.",
)
.or_nothing()
.group("Tables")
.display_name("Schemas");
pub(crate) const SCHEMA_EXCLUDE: Setting =
    Setting::list("schema.exclude.list", "Schemas not to capture, as regular expressions.")
        .or_nothing()
        .group("Tables");
pub(crate) const TABLE_INCLUDE: Setting = Setting::list(
    "table.include.list",
    "Tables to capture: comma-separated regular expressions that match `schema.table`.",
)
.or_nothing()
.importance(Importance::High)
.group("Tables")
.display_name("Tables");
pub(crate) const TABLE_EXCLUDE: Setting =
    Setting::list("table.exclude.list", "Tables not to capture, as regular expressions.")
        .or_nothing()
        .group("Tables");
pub(crate) const COLUMN_INCLUDE: Setting = Setting::list(
    "column.include.list",
    "Columns to include: regular expressions that match `schema.table.column`.",
)
.or_nothing()
.group("Tables");
pub(crate) const COLUMN_EXCLUDE: Setting =
    Setting::list("column.exclude.list", "Columns to exclude, as regular expressions.")
        .or_nothing()
        .group("Tables");
pub(crate) const KEY_COLUMNS: Setting = Setting::string(
    "message.key.columns",
    "Columns to use as the record key instead of the primary key: `schema.table:column,column;…`. \
     Tables and columns are regular expressions.",
)
.or_nothing()
.group("Records");
pub(crate) const PROPAGATE_COLUMNS: Setting = Setting::list(
    "column.propagate.source.type",
    "Columns whose schemas get the database's type name, length and scale as parameters: regular \
     expressions that match `schema.table.column`.",
)
.or_nothing()
.group("Records");
pub(crate) const PROPAGATE_TYPES: Setting = Setting::list(
    "datatype.propagate.source.type",
    "As column.propagate.source.type, with regular expressions that match `schema.table.type`.",
)
.or_nothing()
.group("Records");
pub(crate) const PLACEHOLDER: Setting = Setting::string(
    "unavailable.value.placeholder",
    "Placeholder for an unchanged value that the log does not have, such as PostgreSQL's TOAST \
     values. With the prefix `hex:`, its bytes in hexadecimal.",
)
.default(connector::debezium::UNAVAILABLE)
.group("Records");

pub(crate) const CONVERGE: Setting = Setting::boolean(
    "converge.enabled",
    "Whether a table is read again, with deletes, after changes that have no events, such as TRUNCATE. \
     By default it is, unless its rows are messages: with an outbox, without a snapshot, or with skipped \
     inserts or updates. true also reads those, and follows a failover that has lost changes. false \
     also leaves placeholders for unchanged TOAST values.",
)
.or_nothing()
.group("Records");
pub(crate) const TOMBSTONES: Setting = Setting::boolean(
    "tombstones.on.delete",
    "Whether a tombstone follows each delete event, so that log compaction removes the key.",
)
.default("true")
.group("Records");
pub(crate) const SKIPPED: Setting = Setting::list(
    "skipped.operations",
    "Operations to skip: c (insert), u (update), d (delete), t (truncate), or none.",
)
.default("t")
.group("Records");
pub(crate) const SKIP_UNCHANGED: Setting = Setting::boolean(
    "skip.messages.without.change",
    "Whether to skip updates that change no included column. Requires the complete old row in the \
     log.",
)
.default("false")
.group("Records");
pub(crate) const DECIMALS: Setting = Setting::string(
    "decimal.handling.mode",
    "Representation of DECIMAL and NUMERIC values: precise (Kafka Connect's Decimal), double or \
     string.",
)
.default("precise")
.one_of(&["precise", "double", "string"])
.group("Records");
pub(crate) const TIMES: Setting = Setting::string(
    "time.precision.mode",
    "Representation of dates and times. adaptive keeps the column's precision; connect uses Kafka \
     Connect's logical types, in milliseconds.",
)
.default("adaptive")
.one_of(&[
    "adaptive",
    "adaptive_time_microseconds",
    "connect",
    "isostring",
    "microseconds",
    "nanoseconds",
])
.group("Records");
pub(crate) const BINARY: Setting =
    Setting::string("binary.handling.mode", "Representation of binary values.")
        .default("bytes")
        .one_of(&["bytes", "base64", "base64-url-safe", "hex"])
        .group("Records");
pub(crate) const SCHEMA_NAMES: Setting = Setting::string(
    "schema.name.adjustment.mode",
    "How schema names are adjusted for Avro: avro replaces invalid characters with an underscore, \
     avro_unicode with a Unicode escape.",
)
.default("none")
.one_of(Adjustment::MODES)
.group("Records");
pub(crate) const FIELD_NAMES: Setting = Setting::string(
    "field.name.adjustment.mode",
    "How field names are adjusted for Avro; see schema.name.adjustment.mode.",
)
.default("none")
.one_of(Adjustment::MODES)
.group("Records");

pub(crate) const TRANSACTIONS: Setting = Setting::boolean(
    "provide.transaction.metadata",
    "Whether to add transaction metadata to events, and write BEGIN and END events to the \
     transaction topic. If it is left out, SQL gets that from a header and a topic of its own.",
)
.default("false")
.group("Records");
pub(crate) const TRANSACTION_TOPIC: Setting = Setting::string(
    "topic.transaction",
    "Name of the transaction metadata topic, after the topic prefix.",
)
.default("transaction")
.group("Topics");
pub(crate) const TOPIC_DELIMITER: Setting =
    Setting::string("topic.delimiter", "Delimiter between the parts of a topic name.")
        .default(".")
        .group("Topics");
pub(crate) const SCHEMA_NAMING: &str = "io.debezium.schema.SchemaTopicNamingStrategy";
pub(crate) const TOPIC_NAMING: Setting = Setting::class(
    "topic.naming.strategy",
    "SchemaTopicNamingStrategy (PostgreSQL's default) puts the schema into topic names, \
     DefaultTopicNamingStrategy (MySQL's default) the database. The other one gives `prefix.table`.",
)
.or_nothing()
.one_of(&[SCHEMA_NAMING, "io.debezium.schema.DefaultTopicNamingStrategy"])
.importance(Importance::Low)
.group("Topics");
pub(crate) const HEARTBEAT: Setting = Setting::int(
    "heartbeat.interval.ms",
    "Interval between heartbeat records, which advance the offset while nothing changes, in \
     milliseconds. 0 disables heartbeats.",
)
.default("0")
.between(0, i32::MAX as i64)
.group("Topics");
pub(crate) const HEARTBEAT_TOPIC: Setting = Setting::string(
    "topic.heartbeat.prefix",
    "Prefix of the heartbeat topic's name, which continues with topic.prefix.",
)
.default("__debezium-heartbeat")
.group("Topics");
pub(crate) const HEARTBEAT_NAME: Setting = Setting::string(
    "topic.heartbeat.name",
    "Full name of the heartbeat topic. It overrides topic.heartbeat.prefix.",
)
.or_nothing()
.group("Topics");
pub(crate) const HEARTBEAT_QUERY: Setting = Setting::string(
    "heartbeat.action.query",
    "Statement to run in the database with each heartbeat, such as an update of a small table.",
)
.or_nothing()
.group("Topics");

pub(crate) const SNAPSHOT_MODE: Setting = Setting::string(
    "snapshot.mode",
    "When to take a snapshot of existing rows: initial (once, then stream changes), initial_only \
     (once, without streaming), always (at every start), no_data or never (stream only), \
     when_needed (once, and again if the offset is no longer in the log).",
)
.default("initial")
.one_of(&["always", "initial", "initial_only", "no_data", "never", "when_needed", "recovery"])
.group("Snapshot")
.display_name("Snapshot");
pub(crate) const SNAPSHOT_THREADS: Setting = Setting::string(
    "snapshot.max.threads",
    "How many tables the initial snapshot reads at a time, each over its own connection. A \
     value above 32 means 32, and one that is not a number 1. A database copy reads that many \
     chunks at a time, and 4 if it is not set.",
)
.default("1")
.group("Snapshot");
pub(crate) const SNAPSHOT_TABLES: Setting = Setting::list(
    "snapshot.include.collection.list",
    "Captured tables to include in the snapshot. Defaults to all.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const SNAPSHOT_STATEMENTS: Setting = Setting::list(
    "snapshot.select.statement.overrides",
    "Tables (`schema.table`) whose snapshot uses a custom SELECT statement, given in \
     snapshot.select.statement.overrides.SCHEMA.TABLE.",
)
.or_nothing()
.group("Snapshot");

pub(crate) const SIGNAL_TABLE: Setting = Setting::string(
    "signal.data.collection",
    "Signaling table (`schema.table`) with the columns id, type and data. Insert a row to start \
     an incremental snapshot.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const CHUNK: Setting = Setting::int(
    "incremental.snapshot.chunk.size",
    "Number of rows in each chunk of an incremental snapshot, or of a table that is read again. A \
     database copy takes 32768 if it is not set.",
)
.default("1024")
.between(1, 1_000_000)
.group("Snapshot");

pub(crate) const NOTIFICATIONS: Setting = Setting::list(
    "notification.enabled.channels",
    "Where snapshot notifications go: log, or sink for a topic.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const NOTIFICATION_TOPIC: Setting =
    Setting::string("notification.sink.topic.name", "Topic for notifications of the sink channel.")
        .or_nothing()
        .group("Snapshot");

pub(crate) const BATCH: Setting =
    Setting::int("max.batch.size", "Maximum number of records in a batch.")
        .default("2048")
        .between(1, 1_000_000)
        .importance(Importance::Low)
        .group("Advanced");
pub(crate) const QUEUE: Setting =
    Setting::int("max.queue.size", "Maximum number of records queued for writing.")
        .default("8192")
        .between(1, 10_000_000)
        .importance(Importance::Low)
        .group("Advanced");
pub(crate) const QUEUE_BYTES: Setting = Setting::long(
    "max.queue.size.in.bytes",
    "Maximum size of the queued records, in bytes. 0 means 16 MiB.",
)
.default("0")
.between(0, 1 << 40)
.importance(Importance::Low)
.group("Advanced");
pub(crate) const CONTEXT_HEADERS: Setting = Setting::boolean(
    "extended.headers.enabled",
    "Whether to add headers that identify the connector and its run.",
)
.default("true")
.importance(Importance::Low)
.group("Records");
pub(crate) const POLL: Setting = Setting::int(
    "poll.interval.ms",
    "Accepted for compatibility, but has no effect: records are delivered as they arrive.",
)
.default("500")
.between(1, i32::MAX as i64)
.importance(Importance::Low)
.group("Advanced");
pub(crate) const MAX_RETRIES: Setting = Setting::int(
    "errors.max.retries",
    "Number of consecutive retries after connection errors before the task fails. -1 means no limit.",
)
.default("-1")
.between(-1, i32::MAX as i64)
.importance(Importance::Low)
.group("Advanced");

/// In the order in which a form shows them, after those of the connection.
pub(crate) const COMMON: &[Setting] = &[
    TOPIC_PREFIX,
    TABLE_INCLUDE,
    TABLE_EXCLUDE,
    COLUMN_INCLUDE,
    COLUMN_EXCLUDE,
    SNAPSHOT_MODE,
    SNAPSHOT_TABLES,
    SNAPSHOT_THREADS,
    SNAPSHOT_STATEMENTS,
    SIGNAL_TABLE,
    CHUNK,
    NOTIFICATIONS,
    NOTIFICATION_TOPIC,
    KEY_COLUMNS,
    PROPAGATE_COLUMNS,
    PROPAGATE_TYPES,
    PLACEHOLDER,
    CONVERGE,
    connector::verify::SINK,
    connector::verify::INTERVAL,
    TOMBSTONES,
    SKIPPED,
    SKIP_UNCHANGED,
    DECIMALS,
    BINARY,
    SCHEMA_NAMES,
    FIELD_NAMES,
    TRANSACTIONS,
    TRANSACTION_TOPIC,
    TOPIC_DELIMITER,
    TOPIC_NAMING,
    HEARTBEAT,
    HEARTBEAT_TOPIC,
    HEARTBEAT_NAME,
    HEARTBEAT_QUERY,
    BATCH,
    QUEUE,
    QUEUE_BYTES,
    CONTEXT_HEADERS,
    POLL,
    MAX_RETRIES,
];

/// Puts a database's own settings before those that all have.
pub(crate) const fn joined<const OWN: usize, const ALL: usize>(
    own: [Setting; OWN],
) -> [Setting; ALL] {
    let mut all = [TOPIC_PREFIX; ALL];
    let mut at = 0;
    while at < ALL {
        all[at] = if at < OWN { own[at] } else { COMMON[at - OWN] };
        at += 1;
    }
    all
}
