//! The settings that only MySQL and MariaDB have, under Debezium's names.

use connector::{Importance, Setting};

use crate::settings as common;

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
    "Bootstrap servers of the cluster that has the schema history topic.",
)
.not_empty()
.importance(Importance::High)
.group("Schema history")
.display_name("Kafka");
pub(crate) const SKIP_DDL: Setting = Setting::boolean(
    "schema.history.internal.skip.unparseable.ddl",
    "Whether to skip DDL statements that cannot be parsed. Rows of the affected tables may then \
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
     decimal).",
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
