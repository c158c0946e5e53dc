//! The settings that only PostgreSQL has, under Debezium's names.

use connector::{Importance, Setting};

use crate::settings as common;

pub(crate) const PORT: Setting = common::PORT.default("5432");
pub(crate) const DBNAME: Setting =
    Setting::string("database.dbname", "The database whose changes are read.")
        .not_empty()
        .importance(Importance::High)
        .group("Connection")
        .display_name("Database")
        .dependents(&["table.include.list", "schema.include.list"]);
pub(crate) const SSL_MODE: Setting = Setting::string(
    "database.sslmode",
    "Whether the connection is encrypted: disable, allow, prefer, require, verify-ca (the \
     certificate is checked), or verify-full (and the host's name in it).",
)
.default("prefer")
.one_of(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"])
.group("Connection")
.display_name("Encryption");
pub(crate) const SSL_ROOT_CERT: Setting = Setting::string(
    "database.sslrootcert",
    "A PEM file with the certificates that are trusted; without it, those that this machine trusts.",
)
.or_nothing()
.group("Connection");
pub(crate) const SSL_CERT: Setting =
    Setting::string("database.sslcert", "A PEM file with the certificate of the client.")
        .or_nothing()
        .group("Connection");
pub(crate) const SSL_KEY: Setting =
    Setting::string("database.sslkey", "A PEM file with the key of the client's certificate.")
        .or_nothing()
        .group("Connection");

pub(crate) const PLUGIN: Setting = Setting::string(
    "plugin.name",
    "The output plug-in of the replication slot: pgoutput, which every server has.",
)
.default("pgoutput")
.one_of(&["pgoutput"])
.importance(Importance::Low)
.group("Replication");
pub(crate) const SLOT: Setting = Setting::string(
    "slot.name",
    "The replication slot, which is made if it is not there. The server keeps its log for it, so \
     drop the slot when the connector is gone for good.",
)
.default("debezium")
.not_empty()
.importance(Importance::High)
.group("Replication")
.display_name("Slot");
pub(crate) const DROP_SLOT: Setting = Setting::boolean(
    "slot.drop.on.stop",
    "Whether the slot is dropped when the connector stops. Changes until its next start are lost.",
)
.default("false")
.group("Replication");
pub(crate) const FAILOVER: Setting = Setting::boolean(
    "slot.failover",
    "Whether standby servers have the slot too, from PostgreSQL 17 on.",
)
.default("false")
.group("Replication");
pub(crate) const PUBLICATION: Setting =
    Setting::string("publication.name", "The publication that says which tables are followed.")
        .default("dbz_publication")
        .not_empty()
        .group("Replication")
        .display_name("Publication");
pub(crate) const PUBLICATION_MODE: Setting = Setting::string(
    "publication.autocreate.mode",
    "Who makes the publication: all_tables (for all, needs a superuser), filtered (for the chosen \
     tables, needs their owner), no_tables (an empty one), or disabled (somebody else).",
)
.default("all_tables")
.one_of(&["all_tables", "disabled", "filtered", "no_tables"])
.group("Replication");
pub(crate) const VIA_ROOT: Setting = Setting::boolean(
    "publish.via.partition.root",
    "Whether changes in partitions count as changes of the partitioned table.",
)
.default("false")
.group("Replication");
pub(crate) const IDENTITIES: Setting = Setting::string(
    "replica.identity.autoset.values",
    "Replica identities to set at the start: `schema.table:FULL,…`; also DEFAULT, NOTHING, or \
     INDEX name.",
)
.or_nothing()
.group("Replication");
pub(crate) const STATUS_INTERVAL: Setting = Setting::int(
    "status.update.interval.ms",
    "How often the server hears how far the connector is.",
)
.default("10000")
.between(100, 3_600_000)
.importance(Importance::Low)
.group("Replication");
pub(crate) const FLUSH_MODE: Setting = Setting::string(
    "lsn.flush.mode",
    "Who tells the server what it may forget: connector, or manual (somebody else).",
)
.default("connector")
.one_of(&["connector", "manual", "connector_and_driver"])
.importance(Importance::Low)
.group("Replication");

pub(crate) const HSTORE: Setting =
    Setting::string("hstore.handling.mode", "How hstore is written: json or map.")
        .default("json")
        .one_of(&["json", "map"])
        .group("Records");
pub(crate) const INTERVALS: Setting = Setting::string(
    "interval.handling.mode",
    "How intervals are written: numeric (microseconds, a month has 30.4375 days) or string.",
)
.default("numeric")
.one_of(&["numeric", "string"])
.group("Records");
pub(crate) const MONEY_DIGITS: Setting =
    Setting::short("money.fraction.digits", "Digits after the point of money.")
        .default("2")
        .between(0, 18)
        .group("Records");
pub(crate) const UNKNOWN_TYPES: Setting = Setting::boolean(
    "include.unknown.datatypes",
    "Whether columns of types without a form of their own are there, as the bytes of their text.",
)
.default("false")
.group("Records");
pub(crate) const PLACEHOLDER: Setting = Setting::string(
    "unavailable.value.placeholder",
    "Stands for a large value that did not change, since the server does not send those.",
)
.default("__debezium_unavailable_value")
.group("Records");
pub(crate) const MESSAGE_INCLUDE: Setting = Setting::list(
    "message.prefix.include.list",
    "Prefixes of the messages from pg_logical_emit_message that become records.",
)
.or_nothing()
.group("Records");
pub(crate) const MESSAGE_EXCLUDE: Setting =
    Setting::list("message.prefix.exclude.list", "Prefixes of messages that are left out.")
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
        PLUGIN,
        SLOT,
        DROP_SLOT,
        FAILOVER,
        PUBLICATION,
        PUBLICATION_MODE,
        VIA_ROOT,
        IDENTITIES,
        STATUS_INTERVAL,
        FLUSH_MODE,
        HSTORE,
        INTERVALS,
        MONEY_DIGITS,
        UNKNOWN_TYPES,
        PLACEHOLDER,
        MESSAGE_INCLUDE,
        MESSAGE_EXCLUDE,
        common::TIMES,
        common::SCHEMA_INCLUDE,
        common::SCHEMA_EXCLUDE,
    ];
    crate::settings::joined::<29, { 29 + common::COMMON.len() }>(own)
};
