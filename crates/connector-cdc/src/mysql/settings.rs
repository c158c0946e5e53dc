//! The settings that only MySQL and MariaDB have, under Debezium's names.

use connector::{Importance, Setting};

use crate::settings as common;

pub(crate) const PORT: Setting = common::PORT.default("3306");
pub(crate) const SERVER_ID: Setting = Setting::long(
    "database.server.id",
    "The number by which the server knows this reader of its log; no other replica may have it.",
)
.between(1, u32::MAX as i64)
.importance(Importance::High)
.group("Connection")
.display_name("Server id");
pub(crate) const SSL_MODE: Setting = Setting::string(
    "database.ssl.mode",
    "Whether the connection is encrypted: disabled, preferred, required, verify_ca (the \
     certificate is checked), or verify_identity (and the host's name in it).",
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
    "A PEM file with the certificates that are trusted; without it, those of public authorities.",
)
.or_nothing()
.group("Connection");

pub(crate) const DATABASE_INCLUDE: Setting = Setting::list(
    "database.include.list",
    "Only these databases: regular expressions for whole names, separated by commas.",
)
.or_nothing()
.importance(Importance::High)
.group("Tables")
.display_name("Databases")
.dependents(&["table.include.list"]);
pub(crate) const DATABASE_EXCLUDE: Setting =
    Setting::list("database.exclude.list", "All databases but these.").or_nothing().group("Tables");

pub(crate) const HISTORY_TOPIC: Setting = Setting::string(
    "schema.history.internal.kafka.topic",
    "The topic that keeps how tables looked at each time. It needs one partition, and keeps its \
     records for ever.",
)
.not_empty()
.importance(Importance::High)
.group("Schema history")
.display_name("Topic");
pub(crate) const HISTORY_SERVERS: Setting =
    Setting::string("schema.history.internal.kafka.bootstrap.servers", "Where that topic is.")
        .not_empty()
        .importance(Importance::High)
        .group("Schema history")
        .display_name("Kafka");
pub(crate) const SKIP_DDL: Setting = Setting::boolean(
    "schema.history.internal.skip.unparseable.ddl",
    "Whether statements that cannot be understood are passed over. Rows of their tables may then \
     be read wrongly.",
)
.default("false")
.group("Schema history");
pub(crate) const SCHEMA_CHANGES: Setting = Setting::boolean(
    "include.schema.changes",
    "Whether statements that change tables are records too, in the topic named as the prefix.",
)
.default("true")
.group("Records");
pub(crate) const UNSIGNED: Setting = Setting::string(
    "bigint.unsigned.handling.mode",
    "How BIGINT UNSIGNED is written: long (large numbers turn negative) or precise.",
)
.default("long")
.one_of(&["long", "precise"])
.group("Records");
pub(crate) const LOCKING: Setting = Setting::string(
    "snapshot.locking.mode",
    "Whether tables are locked for the moment in which the snapshot begins: minimal, extended \
     (until all rows are read) or none (for tables that nobody alters meanwhile).",
)
.default("minimal")
.one_of(&["minimal", "minimal_percona", "extended", "none"])
.group("Snapshot");

const OWN: [Setting; 16] = [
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
];
/// Times of day may be negative or longer than a day, so their form does not follow the column.
pub(crate) const TIMES: Setting = common::TIMES.default("adaptive_time_microseconds");

/// All settings in the order of a form.
pub(crate) const ALL: &[Setting] = &common::joined::<16, { 16 + common::COMMON.len() }>(OWN);
