//! Topics as Apache Iceberg tables.

use super::products::listeners;
use crate::setting::{Setting, boolean, int, long, password, string};
use crate::valid::Valid;

const FORMATS: &[&str] = &["auto", "registry", "json", "string", "bytes"];

/// The rows of a broker, by name.
pub(super) const BROKER_ROWS: &[Setting] = &[
    password("iceberg.catalog.credential").own().works().doc(
        "`CLIENT_ID:SECRET` with which the broker gets OAuth 2 tokens for `iceberg.catalog.uri`.",
    ),
    string("iceberg.catalog.oauth2.server.uri", "")
        .own()
        .works()
        .doc("Token endpoint for `iceberg.catalog.credential`. If empty, that of the catalog."),
    string("iceberg.catalog.scope", "catalog")
        .own()
        .works()
        .doc("OAuth 2 scope for `iceberg.catalog.credential`."),
    string("iceberg.catalog.signing.name", "").own().works().doc(
        "AWS service, such as `glue`, for which catalog requests are signed with SigV4. If empty, \
         they are not signed.",
    ),
    string("iceberg.catalog.signing.region", "")
        .own()
        .works()
        .doc("AWS region for `iceberg.catalog.signing.name`."),
    string("iceberg.catalog.ssl.truststore.location", "")
        .own()
        .works()
        .doc("PEM file with the certificate authorities of the catalog. If empty, the system's."),
    password("iceberg.catalog.token").own().works().doc("Bearer token for `iceberg.catalog.uri`."),
    string("iceberg.catalog.uri", "").own().works().doc(
        "URL of the Iceberg REST catalog that has the tables. If empty, the built-in catalog.",
    ),
    string("iceberg.catalog.warehouse", "")
        .own()
        .works()
        .doc("Name of the warehouse at `iceberg.catalog.uri`."),
    listeners(&system_topics::ICEBERG.listeners[0]).doc(
        "Listeners of the built-in Iceberg REST catalog, in the format of \
         `schema.registry.listeners`. Tables are also written without one.",
    ),
    int("iceberg.max.tables", 1_000)
        .at_least(0)
        .cluster_wide()
        .own()
        .works()
        .doc("Maximum number of tables that one broker writes."),
    long("iceberg.memory.bytes", 268_435_456).at_least(1_048_576).own().works().doc(
        "Memory for all tables that a broker writes. They take it from `services.memory.bytes`, and \
         at most half of that.",
    ),
    string("iceberg.state.dir", "").own().works().doc(
        "Directory for the key indexes of upsert tables, which are rebuilt if they are lost. If \
         empty, one in the data directory.",
    ),
    string("iceberg.warehouse.broker", "")
        .cluster_wide()
        .own()
        .internal()
        .works()
        .doc("The broker whose data directory has the tables. It sets this when others join it."),
    string("iceberg.warehouse.url", "").own().works().doc(
        "Where tables are stored: `s3://bucket/prefix`, `gs://`, `az://` or `file:///directory`; \
         the same on all brokers. If empty, a single broker uses its data directory.",
    ),
];

/// The rows of a topic, by name.
pub(super) const TOPIC_ROWS: &[Setting] = &[
    string("iceberg.columns", "").valid(Valid::IcebergColumns).own().works().doc(
        "Types for JSON without a schema, such as `price decimal(9,2), at timestamptz`. \
         `CREATE TABLE` over the topic sets its default.",
    ),
    long("iceberg.commit.interval.ms", 60_000)
        .between(1_000, 43_200_000)
        .own()
        .works()
        .doc("Time between two commits to the table. Without new records there is no commit."),
    boolean("iceberg.enable", false).own().works().doc(
        "Whether the topic is written to an Iceberg table. It requires Read on the topic. Turning \
         it off or deleting the topic keeps the table.",
    ),
    long("iceberg.erasure.delay.ms", 172_800_000).at_least(-1).own().works().doc(
        "A deleted or overwritten row leaves all files within this time plus the snapshot \
         retention. It counts as at least 16 commit intervals. With -1, there is no deadline.",
    ),
    string("iceberg.errors", "auto").one_of(&["auto", "table", "stop"]).own().works().doc(
        "What a bad record does: `table` writes it to `TABLE_errors`, and `stop` stops the table. \
         `auto` stops only an upsert table, at a record with a key, whose row would be outdated.",
    ),
    long("iceberg.errors.retention.ms", -2).at_least(-2).own().works().doc(
        "Like `iceberg.retention.ms`, for `TABLE_errors`. With -2, it is the time for which the \
         topic keeps its records.",
    ),
    long("iceberg.hold.bytes", 10_737_418_240).at_least(0).own().works().doc(
        "Bytes per replica, local or remote, that retention and compaction leave to records \
         that the topic's table does not have yet. Retention leaves as much to sinks, views and \
         queries. With 0, neither waits.",
    ),
    string("iceberg.key.format", "auto")
        .one_of(FORMATS)
        .own()
        .works()
        .doc("Like `iceberg.value.format`, for record keys."),
    boolean("iceberg.maintenance.enable", true).own().works().doc(
        "Whether the broker compacts the table, expires its snapshots and deletes unused files.",
    ),
    string("iceberg.mode", "auto").one_of(&["auto", "append", "upsert"]).own().works().doc(
        "`append` has a row for each record, `upsert` one for each key. `auto` is `upsert` for \
         compacted topics and Debezium's events. It is fixed when the table is created.",
    ),
    string("iceberg.partition.by", "auto").valid(Valid::IcebergPartitioning).own().works().doc(
        "Partitioning of the table, such as `region, day(created), bucket(16, id)`, or `none`. \
         `auto` is the day of the record's timestamp, and `none` for upserts.",
    ),
    boolean("iceberg.plaintext.allow", false)
        .own()
        .works()
        .doc("Allows a table for an encrypted topic. The topic's key does not encrypt the table."),
    string("iceberg.principal", "").own().works().doc(
        "The table is written while this principal may read the topic. The cluster sets it to \
         whoever sets `iceberg.enable`; naming another one requires Alter on the cluster.",
    ),
    string("iceberg.principal.host", "")
        .own()
        .works()
        .doc("Client address for the ACLs of `iceberg.principal`, and set with it."),
    string("iceberg.principal.id", "").own().works().doc(
        "Distinguishes `iceberg.principal` from other users of that name, and is set with it.",
    ),
    long("iceberg.retention.ms", -1).at_least(-1).own().works().doc(
        "Age of a record's timestamp at which an append table deletes its row. -1 is unlimited.",
    ),
    long("iceberg.snapshot.retention.ms", 86_400_000).at_least(0).own().works().doc(
        "How long a snapshot stays after the next one is committed. Tagged ones and the last 10 \
         stay longer, but the erasure of deleted rows expires all but the newest of those 10.",
    ),
    string("iceberg.start", "earliest")
        .one_of(&["earliest", "latest"])
        .own()
        .works()
        .doc("Whether a new table gets the topic's existing records."),
    string("iceberg.table", "").valid(Valid::IcebergTable).own().works().doc(
        "`NAMESPACE.TABLE` or `TABLE`. The default namespace is `kafka`, or a tenant's name. The \
         default table is the topic's name, with `_` for dots and dashes.",
    ),
    string("iceberg.value.format", "auto").one_of(FORMATS).own().works().doc(
        "How record values become columns. `auto` goes by the topic's subject and by most of its \
         first records.",
    ),
    string("ottla.owner", "")
        .own()
        .works()
        .doc("The service account that becomes `iceberg.principal`."),
];
