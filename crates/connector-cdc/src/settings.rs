//! Settings that all databases have, under Debezium's names.

use connector::{Importance, Setting};

pub(crate) const HOSTNAME: Setting =
    Setting::string("database.hostname", "Name or address of the database server.")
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
    "Who logs in. The connection test says which rights the user lacks.",
)
.not_empty()
.importance(Importance::High)
.group("Connection")
.display_name("User");
pub(crate) const PASSWORD: Setting =
    Setting::password("database.password", "The password of the user.")
        .or_nothing()
        .importance(Importance::High)
        .group("Connection")
        .display_name("Password");

pub(crate) const TOPIC_PREFIX: Setting = Setting::string(
    "topic.prefix",
    "Begins the name of every topic, and tells connectors apart. It must not change later: offsets \
     belong to it.",
)
.not_empty()
.importance(Importance::High)
.group("Topics")
.display_name("Topic prefix");

pub(crate) const SCHEMA_INCLUDE: Setting = Setting::list(
    "schema.include.list",
    "Only these schemas: regular expressions for whole names, separated by commas.",
)
.or_nothing()
.group("Tables")
.display_name("Schemas");
pub(crate) const SCHEMA_EXCLUDE: Setting =
    Setting::list("schema.exclude.list", "All schemas but these.").or_nothing().group("Tables");
pub(crate) const TABLE_INCLUDE: Setting = Setting::list(
    "table.include.list",
    "Only these tables: regular expressions for `schema.table`, separated by commas.",
)
.or_nothing()
.importance(Importance::High)
.group("Tables")
.display_name("Tables");
pub(crate) const TABLE_EXCLUDE: Setting =
    Setting::list("table.exclude.list", "All tables but these.").or_nothing().group("Tables");
pub(crate) const COLUMN_INCLUDE: Setting = Setting::list(
    "column.include.list",
    "Only these columns: regular expressions for `schema.table.column`.",
)
.or_nothing()
.group("Tables");
pub(crate) const COLUMN_EXCLUDE: Setting =
    Setting::list("column.exclude.list", "All columns but these.").or_nothing().group("Tables");
pub(crate) const KEY_COLUMNS: Setting = Setting::string(
    "message.key.columns",
    "Columns that make the key of records, where it is not the primary key: \
     `schema.table:column,column;…`. The table may be a regular expression.",
)
.or_nothing()
.group("Records");

pub(crate) const TOMBSTONES: Setting = Setting::boolean(
    "tombstones.on.delete",
    "Whether a record without a value follows each deletion, so that compaction forgets the row.",
)
.default("true")
.group("Records");
pub(crate) const SKIPPED: Setting = Setting::list(
    "skipped.operations",
    "Changes that are left out: c (insert), u (update), d (delete), t (truncate), or none.",
)
.default("t")
.group("Records");
pub(crate) const SKIP_UNCHANGED: Setting = Setting::boolean(
    "skip.messages.without.change",
    "Whether an update that changed no column of the record is left out. Works where the old row \
     is known.",
)
.default("false")
.group("Records");
pub(crate) const DECIMALS: Setting = Setting::string(
    "decimal.handling.mode",
    "How numbers with a fixed point are written: precise (exact, as bytes), double, or string.",
)
.default("precise")
.one_of(&["precise", "double", "string"])
.group("Records");
pub(crate) const TIMES: Setting = Setting::string(
    "time.precision.mode",
    "How dates and times are written: adaptive (as precise as the column), \
     adaptive_time_microseconds, connect (milliseconds, Kafka Connect's own types), isostring, \
     microseconds, or nanoseconds.",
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
pub(crate) const BINARY: Setting = Setting::string(
    "binary.handling.mode",
    "How bytes are written: bytes, base64, base64-url-safe, or hex.",
)
.default("bytes")
.one_of(&["bytes", "base64", "base64-url-safe", "hex"])
.group("Records");
pub(crate) const SCHEMA_NAMES: Setting = Setting::string(
    "schema.name.adjustment.mode",
    "Whether names of schemas are made to fit Avro: none, avro (other characters become _), or \
     avro_unicode.",
)
.default("none")
.one_of(&["none", "avro", "avro_unicode"])
.group("Records");
pub(crate) const FIELD_NAMES: Setting =
    Setting::string("field.name.adjustment.mode", "The same for the names of columns.")
        .default("none")
        .one_of(&["none", "avro", "avro_unicode"])
        .group("Records");

pub(crate) const TRANSACTIONS: Setting = Setting::boolean(
    "provide.transaction.metadata",
    "Whether records tell their place in the transaction, and a topic has its begin and end.",
)
.default("false")
.group("Records");
pub(crate) const TRANSACTION_TOPIC: Setting =
    Setting::string("topic.transaction", "The topic of transactions, after the prefix.")
        .default("transaction")
        .group("Topics");
pub(crate) const TOPIC_DELIMITER: Setting =
    Setting::string("topic.delimiter", "Stands between the parts of a topic's name.")
        .default(".")
        .group("Topics");
pub(crate) const HEARTBEAT: Setting = Setting::int(
    "heartbeat.interval.ms",
    "How often a record tells where the connector stands while nothing changes; 0 for never.",
)
.default("0")
.between(0, i32::MAX as i64)
.group("Topics");
pub(crate) const HEARTBEAT_TOPIC: Setting = Setting::string(
    "topic.heartbeat.prefix",
    "Begins the name of the topic of heartbeats; the prefix of the other topics follows.",
)
.default("__debezium-heartbeat")
.group("Topics");
pub(crate) const HEARTBEAT_QUERY: Setting = Setting::string(
    "heartbeat.action.query",
    "A statement that each heartbeat runs in the database, such as the update of a small table.",
)
.or_nothing()
.group("Topics");

pub(crate) const SNAPSHOT_MODE: Setting = Setting::string(
    "snapshot.mode",
    "When existing rows are read: initial (once, before changes follow), initial_only (then the \
     connector rests), always (at each start), no_data or never (only changes), when_needed (once, \
     and again if the log has lost the place).",
)
.default("initial")
.one_of(&["always", "initial", "initial_only", "no_data", "never", "when_needed", "recovery"])
.group("Snapshot")
.display_name("Snapshot");
pub(crate) const SNAPSHOT_TABLES: Setting = Setting::list(
    "snapshot.include.collection.list",
    "Only these of the tables have their existing rows read.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const SNAPSHOT_STATEMENTS: Setting = Setting::list(
    "snapshot.select.statement.overrides",
    "Tables, as `schema.table`, whose rows are read by a statement of their own: the setting \
     snapshot.select.statement.overrides.SCHEMA.TABLE has it.",
)
.or_nothing()
.group("Snapshot");

pub(crate) const SIGNAL_TABLE: Setting = Setting::string(
    "signal.data.collection",
    "A table, as `schema.table`, whose rows tell the connector to read existing rows again while \
     changes go on. Its columns are id, type and data.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const CHUNK: Setting = Setting::int(
    "incremental.snapshot.chunk.size",
    "How many rows are read at a time when a signal asks for a snapshot.",
)
.default("1024")
.between(1, 1_000_000)
.group("Snapshot");

pub(crate) const NOTIFICATIONS: Setting = Setting::list(
    "notification.enabled.channels",
    "Where the connector tells what becomes of snapshots: log, or sink for a topic.",
)
.or_nothing()
.group("Snapshot");
pub(crate) const NOTIFICATION_TOPIC: Setting =
    Setting::string("notification.sink.topic.name", "The topic of those notifications.")
        .or_nothing()
        .group("Snapshot");

pub(crate) const BATCH: Setting = Setting::int(
    "max.batch.size",
    "The greatest number of records that are handed over at a time.",
)
.default("2048")
.between(1, 1_000_000)
.importance(Importance::Low)
.group("Advanced");
pub(crate) const QUEUE: Setting =
    Setting::int("max.queue.size", "The greatest number of records that wait to be written.")
        .default("8192")
        .between(1, 10_000_000)
        .importance(Importance::Low)
        .group("Advanced");
pub(crate) const QUEUE_BYTES: Setting = Setting::long(
    "max.queue.size.in.bytes",
    "The greatest size of the records that wait; 0 stands for 16 MiB.",
)
.default("0")
.between(0, 1 << 40)
.importance(Importance::Low)
.group("Advanced");
pub(crate) const CONTEXT_HEADERS: Setting = Setting::boolean(
    "extended.headers.enabled",
    "Whether headers tell which run of which connector a record is from.",
)
.default("true")
.importance(Importance::Low)
.group("Records");
pub(crate) const POLL: Setting =
    Setting::int("poll.interval.ms", "Has no effect: records are handed over as they come.")
        .default("500")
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
    SNAPSHOT_STATEMENTS,
    SIGNAL_TABLE,
    CHUNK,
    NOTIFICATIONS,
    NOTIFICATION_TOPIC,
    KEY_COLUMNS,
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
    HEARTBEAT,
    HEARTBEAT_TOPIC,
    HEARTBEAT_QUERY,
    BATCH,
    QUEUE,
    QUEUE_BYTES,
    CONTEXT_HEADERS,
    POLL,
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
