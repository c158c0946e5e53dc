//! The settings that only PostgreSQL has, under Debezium's names.

use connector::{Importance, Setting};

use crate::settings as common;

pub(crate) const PORT: Setting = common::PORT.default("5432");
pub(crate) const DBNAME: Setting =
    Setting::string("database.dbname", "Database to capture changes from.")
        .not_empty()
        .importance(Importance::High)
        .group("Connection")
        .display_name("Database")
        .dependents(&["table.include.list", "schema.include.list"]);
pub(crate) const SSL_MODE: Setting = Setting::string(
    "database.sslmode",
    "TLS mode. verify-ca verifies the server's certificate; verify-full also verifies its host \
     name.",
)
.default("prefer")
.one_of(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"])
.group("Connection")
.display_name("Encryption");
pub(crate) const SSL_ROOT_CERT: Setting = Setting::string(
    "database.sslrootcert",
    "PEM file with the trusted CA certificates. Defaults to the system's CA certificates. The \
     value system selects those too, and implies database.sslmode=verify-full.",
)
.or_nothing()
.group("Connection");
pub(crate) const SSL_CERT: Setting =
    Setting::string("database.sslcert", "PEM file with the client certificate, for mTLS.")
        .or_nothing()
        .group("Connection");
pub(crate) const SSL_KEY: Setting = Setting::string(
    "database.sslkey",
    "Private key of the client certificate, as PEM or PKCS #8 DER.",
)
.or_nothing()
.group("Connection");
pub(crate) const SSL_PASSWORD: Setting =
    Setting::password("database.sslpassword", "Password of the private key, if it is encrypted.")
        .or_nothing()
        .group("Connection");
pub(crate) const CHANNEL_BINDING: Setting = Setting::string(
    "database.channelBinding",
    "With require, the SCRAM login is bound to the server's TLS certificate, so that a server which \
     does not know the password cannot relay it. The other values use no binding.",
)
.or_nothing()
.one_of(&["disable", "prefer", "require"])
.group("Connection");
pub(crate) const DRIVER_CHANNEL_BINDING: Setting =
    Setting { name: "driver.channelBinding", ..CHANNEL_BINDING };
pub(crate) const INITIAL_STATEMENTS: Setting = Setting::string(
    "database.initial.statements",
    "Statements to run on each connection except that for replication, separated by semicolons. \
     `;;` is a semicolon inside a statement.",
)
.or_nothing()
.importance(Importance::Low)
.group("Connection");

pub(crate) const PLUGIN: Setting = Setting::string(
    "plugin.name",
    "Logical decoding output plugin. Only pgoutput, which is built into PostgreSQL, is supported.",
)
.default("pgoutput")
.one_of(&["pgoutput"])
.importance(Importance::Low)
.group("Replication");
pub(crate) const SLOT: Setting = Setting::string(
    "slot.name",
    "Replication slot, created if it does not exist. The server retains WAL for the slot until \
     `ottla connector delete` or the console drops it with the connector.",
)
.default("debezium")
.not_empty()
.importance(Importance::High)
.group("Replication")
.display_name("Slot");
pub(crate) const DROP_SLOT: Setting = Setting::boolean(
    "slot.drop.on.stop",
    "Whether to drop the slot when the connector stops. Changes made before the next start are \
     then lost.",
)
.default("false")
.group("Replication");
pub(crate) const FAILOVER: Setting = Setting::boolean(
    "slot.failover",
    "Whether to use a failover slot, which is synchronized to standby servers. Requires \
     PostgreSQL 17 or later.",
)
.default("false")
.group("Replication");
pub(crate) const PUBLICATION: Setting =
    Setting::string("publication.name", "Publication that defines which tables are streamed.")
        .default("dbz_publication")
        .not_empty()
        .group("Replication")
        .display_name("Publication");
pub(crate) const PUBLICATION_MODE: Setting = Setting::string(
    "publication.autocreate.mode",
    "How the connector creates the publication: filtered (only captured tables; requires owning \
     them), all_tables (requires a superuser), no_tables (empty) or disabled (it must already \
     exist). Unless filtered is set explicitly, a publication that somebody else has created stays \
     unchanged.",
)
.default("filtered")
.one_of(&["all_tables", "disabled", "filtered", "no_tables"])
.group("Replication");
pub(crate) const VIA_ROOT: Setting = Setting::boolean(
    "publish.via.partition.root",
    "Whether changes to partitions are published as changes to the partitioned table.",
)
.default("false")
.group("Replication");
pub(crate) const IDENTITIES: Setting = Setting::string(
    "replica.identity.autoset.values",
    "Replica identities to set at startup, as `schema.table:FULL,…`. DEFAULT, NOTHING and INDEX \
     name are also valid.",
)
.or_nothing()
.group("Replication");
pub(crate) const STATUS_INTERVAL: Setting = Setting::int(
    "status.update.interval.ms",
    "Interval between replication status updates to the server, in milliseconds.",
)
.default("10000")
.between(100, 3_600_000)
.importance(Importance::Low)
.group("Replication");
pub(crate) const FLUSH_DELAY: Setting = Setting::int(
    "lsn.flush.delay.ms",
    "How long the replication slot stays behind the stored offset, so that a standby cluster with \
     this much lag can resume. Defaults to status.update.interval.ms.",
)
.or_nothing()
.between(0, 86_400_000)
.importance(Importance::Low)
.group("Replication");
pub(crate) const FLUSH_MODE: Setting = Setting::string(
    "lsn.flush.mode",
    "Who confirms the flushed LSN, which lets the server remove WAL: the connector, or an \
     external process (manual).",
)
.default("connector")
.one_of(&["connector", "manual", "connector_and_driver"])
.importance(Importance::Low)
.group("Replication");
pub(crate) const FLUSH_SOURCE: Setting =
    Setting::boolean("flush.lsn.source", "Deprecated: false means lsn.flush.mode=manual.")
        .default("true")
        .importance(Importance::Low)
        .group("Replication");
pub(crate) const OFFSET_MISMATCH: Setting = Setting::string(
    "offset.mismatch.strategy",
    "What happens if the slot is ahead of the stored offset, so that changes are missing: \
     trust_offset fails the task, the other values resume from the slot. By default the task \
     fails, unless Debezium or an earlier release stored the offset.",
)
.or_nothing()
.one_of(&["no_validation", "trust_offset", "trust_slot", "trust_greater_lsn"])
.importance(Importance::Low)
.group("Replication");
pub(crate) const STREAM_PARAMS: Setting = Setting::string(
    "slot.stream.params",
    "Options of pgoutput. Only origin is supported: `origin=none` skips changes that were \
     replicated from another server (PostgreSQL 16 or later).",
)
.or_nothing()
.one_of(&["", "origin=none", "origin=any"])
.importance(Importance::Low)
.group("Replication");
pub(crate) const LOCKING: Setting = Setting::string(
    "snapshot.locking.mode",
    "With shared, a snapshot locks all its tables against schema changes until it ends.",
)
.default("none")
.one_of(&["none", "shared"])
.importance(Importance::Low)
.group("Snapshot");
pub(crate) const LOCK_TIMEOUT: Setting = Setting::long(
    "snapshot.lock.timeout.ms",
    "How long a snapshot waits for its locks before it starts again, in milliseconds.",
)
.default("10000")
.between(0, i32::MAX as i64)
.importance(Importance::Low)
.group("Snapshot");

pub(crate) const HSTORE: Setting =
    Setting::string("hstore.handling.mode", "Representation of hstore values.")
        .default("json")
        .one_of(&["json", "map"])
        .group("Records");
pub(crate) const INTERVALS: Setting = Setting::string(
    "interval.handling.mode",
    "Representation of intervals: numeric (microseconds, with 30.4375 days per month) or string. \
     Unless it is set, an interval with months fails the task.",
)
.default("numeric")
.one_of(&["numeric", "string"])
.group("Records");
pub(crate) const MONEY_DIGITS: Setting =
    Setting::short("money.fraction.digits", "Number of fractional digits of the money type.")
        .default("2")
        .between(0, 18)
        .group("Records");
pub(crate) const UNKNOWN_TYPES: Setting = Setting::boolean(
    "include.unknown.datatypes",
    "Whether to include columns of unsupported types, as the bytes of their text representation. \
     Unless it is set, they are included as optional strings.",
)
.default("false")
.group("Records");
pub(crate) const MESSAGE_INCLUDE: Setting = Setting::list(
    "message.prefix.include.list",
    "Prefixes of the logical decoding messages (pg_logical_emit_message) to capture.",
)
.or_nothing()
.group("Records");
pub(crate) const MESSAGE_EXCLUDE: Setting = Setting::list(
    "message.prefix.exclude.list",
    "Prefixes of the logical decoding messages not to capture.",
)
.or_nothing()
.group("Records");

/// All settings in the order of a form.
pub(crate) const ALL: &[Setting] = &{
    let own = [
        common::HOSTNAME,
        PORT,
        common::USER,
        common::PASSWORD,
        DBNAME,
        SSL_MODE,
        SSL_ROOT_CERT,
        SSL_CERT,
        SSL_KEY,
        SSL_PASSWORD,
        CHANNEL_BINDING,
        DRIVER_CHANNEL_BINDING,
        INITIAL_STATEMENTS,
        PLUGIN,
        SLOT,
        DROP_SLOT,
        FAILOVER,
        PUBLICATION,
        PUBLICATION_MODE,
        VIA_ROOT,
        IDENTITIES,
        STATUS_INTERVAL,
        FLUSH_DELAY,
        FLUSH_MODE,
        FLUSH_SOURCE,
        OFFSET_MISMATCH,
        STREAM_PARAMS,
        LOCKING,
        LOCK_TIMEOUT,
        HSTORE,
        INTERVALS,
        MONEY_DIGITS,
        UNKNOWN_TYPES,
        MESSAGE_INCLUDE,
        MESSAGE_EXCLUDE,
        common::TIMES,
        common::SCHEMA_INCLUDE,
        common::SCHEMA_EXCLUDE,
    ];
    crate::settings::joined::<38, { 38 + common::COMMON.len() }>(own)
};
