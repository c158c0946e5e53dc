//! The declarations of all services. `cargo xtask tidy` rejects their topics' names as literals
//! elsewhere.

use crate::{Backup, CutOrder, Declaration, Mirror, SystemTopic, Tenants};
use crate::{Listener, on_localhost};

pub const DECLARATIONS: &[&Declaration] = &[
    &BROKER,
    &REGISTRY,
    &REST,
    &CONSOLE,
    &CONNECT,
    &SQL,
    &AMQP,
    &PUSH,
    &METRICS,
    &MIRROR,
    &BACKUP,
    &EVICTION,
    &FENCE,
    &BALANCER,
    &HEALTH,
    &ICEBERG,
    &ICEBERG_WRITER,
];

/// The start of the names of the topics that only Ottla has.
pub const OTTLA_PREFIX: &str = "_ottla";

pub const CLUSTER_METADATA: &str = "__cluster_metadata";
pub const CONSUMER_OFFSETS: &str = "__consumer_offsets";
pub const TRANSACTION_STATE: &str = "__transaction_state";
pub const SHARE_GROUP_STATE: &str = "__share_group_state";
pub const REMOTE_LOG_METADATA: &str = "__remote_log_metadata";
/// The audit topic of `--secure`.
pub const AUDIT: &str = "_ottla_audit";

/// Backups and mirror links read metadata and group offsets by request, not from these topics.
pub const BROKER: Declaration = Declaration {
    topics: &[
        SystemTopic::local(CLUSTER_METADATA, "Brokers, topics, settings, users and ACLs"),
        SystemTopic::local(CONSUMER_OFFSETS, "Groups and committed offsets")
            .protected("groups lose their offsets"),
        SystemTopic::local(TRANSACTION_STATE, "Transactions")
            .protected("open transactions never end"),
        SystemTopic {
            needs_history: true,
            loss: Some("share groups lose their delivery state"),
            ..SystemTopic::local(SHARE_GROUP_STATE, "Delivery state of share groups")
        },
        // The controller protects it while a topic is tiered, and that cannot be lifted.
        SystemTopic::local(REMOTE_LOG_METADATA, "The segments in tiered storage"),
        SystemTopic::local(AUDIT, "The audit log of a secure cluster"),
    ],
    group_settings: &["queue.*", "errors.deadletterqueue.*"],
    effects: Some("Expires the records of queues, and writes to tiered storage"),
    // A copy has other topic IDs, and no metadata of the source's remote segments.
    has_own_targets: true,
    tenants: Tenants::Shared,
    ..Declaration::stateless("broker", "Broker")
};

pub const SCHEMAS: &str = "_schemas";
pub const DEK_REGISTRY_KEYS: &str = "_dek_registry_keys";
pub const SCHEMA_EXPORTERS: &str = "_ottla_schema_exporters";
pub const SCHEMA_REQUESTS: &str = "_ottla_schema_requests";

pub const REGISTRY: Declaration = Declaration {
    listeners: &[on_localhost!("schema-registry", "schema.registry.listeners", 8081)],
    topics: &[
        SystemTopic {
            per_tenant: Some(SCHEMAS),
            backup: Backup::AppendIds,
            cut_order: CutOrder::AfterRecords,
            mirror: Mirror::Merge,
            ..SystemTopic::new(SCHEMAS, "Schemas")
                .protected("records with schema IDs cannot be decoded")
        },
        // The keys are wrapped, and a backup without a passphrase needs them too.
        SystemTopic {
            takes_suffix: true,
            per_tenant: Some(DEK_REGISTRY_KEYS),
            cut_order: CutOrder::AfterRecords,
            mirror: Mirror::Copy,
            ..SystemTopic::new(DEK_REGISTRY_KEYS, "Wrapped keys of field-level encryption")
                .protected("encrypted fields cannot be decrypted")
        },
        SystemTopic::jobs(SCHEMA_EXPORTERS, "Schema exporters")
            .protected("the Schema Registry loses its exporters"),
        SystemTopic::local(SCHEMA_REQUESTS, "Writes forwarded to the leading Schema Registry"),
    ],
    effects: Some("Exports schemas to other registries"),
    tenants: Tenants::Instances,
    ..Declaration::stateless("schemas", "Schema Registry")
};

pub const REST: Declaration = Declaration {
    listeners: &[on_localhost!("rest-proxy", "rest.proxy.listeners", 8082)],
    tenants: Tenants::Shared,
    ..Declaration::stateless("rest", "REST Proxy")
};

pub const ALERTS: &str = "_ottla_alerts";

pub const CONSOLE: Declaration = Declaration {
    listeners: &[on_localhost!("console", "console.listeners", 8080)],
    topics: &[SystemTopic {
        backup: Backup::Append,
        ..SystemTopic::jobs(ALERTS, "Alert receivers")
            .protected("the console loses its alert receivers")
    }],
    effects: Some("Sends alerts"),
    tenants: Tenants::Shared,
    ..Declaration::stateless("console", "Console")
};

pub const CONNECT_CONFIGS: &str = "connect-configs";
pub const CONNECT_OFFSETS: &str = "connect-offsets";
pub const CONNECT_STATUS: &str = "connect-status";
pub const TENANT_CONNECT_CONFIGS: &str = "_connect-configs";
pub const TENANT_CONNECT_OFFSETS: &str = "_connect-offsets";
pub const TENANT_CONNECT_STATUS: &str = "_connect-status";
/// The group of the nodes' Java workers, and the start of the names of its topics.
pub const JAVA_GROUP: &str = "_ottla_java";
pub const JAVA_CONFIGS: &str = "_ottla_java_configs";
pub const JAVA_OFFSETS: &str = "_ottla_java_offsets";
pub const JAVA_STATUS: &str = "_ottla_java_status";
pub const JAVA_REST: Listener = Listener::http("connect-java", "connect.java.rest.port", 8084);
const JAVA_WORKERS: Option<&str> = Some("Kafka Connect for Java plugins");
const CONNECT_BOOKKEEPING: &[&str] =
    &["session-key", "logger-", "task", "commit-", "target-", "restart-"];

pub const CONNECT: Declaration = Declaration {
    listeners: &[on_localhost!("connect", "connect.listeners", 8083)],
    peer_listeners: &[JAVA_REST],
    topics: &[
        SystemTopic {
            setting: Some("connect.config.storage.topic"),
            per_tenant: Some(TENANT_CONNECT_CONFIGS),
            bookkeeping: CONNECT_BOOKKEEPING,
            mirror: Mirror::WithService,
            ..SystemTopic::jobs(CONNECT_CONFIGS, "Connectors")
                .protected("Kafka Connect loses its connectors")
        },
        SystemTopic {
            setting: Some("connect.offset.storage.topic"),
            per_tenant: Some(TENANT_CONNECT_OFFSETS),
            cut_order: CutOrder::BeforeRecords,
            mirror: Mirror::WithService,
            ..SystemTopic::new(CONNECT_OFFSETS, "Offsets of source connectors")
                .protected("source connectors lose their offsets")
        },
        SystemTopic {
            setting: Some("connect.status.storage.topic"),
            per_tenant: Some(TENANT_CONNECT_STATUS),
            mirror: Mirror::WithService,
            ..SystemTopic::new(CONNECT_STATUS, "Status of connectors and tasks")
                .protected("Kafka Connect loses the status of its tasks")
        },
        SystemTopic {
            part: JAVA_WORKERS,
            bookkeeping: CONNECT_BOOKKEEPING,
            mirror: Mirror::WithService,
            ..SystemTopic::jobs(JAVA_CONFIGS, "Java connectors")
                .protected("Kafka Connect loses its Java connectors")
        },
        SystemTopic {
            part: JAVA_WORKERS,
            cut_order: CutOrder::BeforeRecords,
            mirror: Mirror::WithService,
            ..SystemTopic::new(JAVA_OFFSETS, "Offsets of Java source connectors")
                .protected("Java source connectors lose their offsets")
        },
        SystemTopic {
            part: JAVA_WORKERS,
            mirror: Mirror::WithService,
            ..SystemTopic::new(JAVA_STATUS, "Status of Java connectors and tasks")
                .protected("Kafka Connect loses the status of its Java tasks")
        },
    ],
    effects: Some("Reads from and writes to other systems"),
    tenants: Tenants::Instances,
    ..Declaration::stateless("connect", "Kafka Connect")
};

/// The start of the names of SQL's topics and groups. `ksql.service.id` follows.
pub const SQL_PREFIX: &str = "_confluent-ksql-";
/// `*` is `ksql.service.id`.
pub const SQL_COMMANDS: &str = "_confluent-ksql-*_command_topic";
pub const TENANT_SQL_COMMANDS: &str = "_sql-commands";
/// `*` is `ksql.service.id`.
pub const SQL_PROCESSING_LOG: &str = "*ksql_processing_log";

pub const POSTGRES: Listener = Listener {
    automatic: Some(5433),
    ..Listener::postgres("postgres", "sql.postgres.listener", 5432)
};

pub const SQL: Declaration = Declaration {
    listeners: &[on_localhost!("sql", "ksql.listeners", 8088), POSTGRES],
    topics: &[
        SystemTopic {
            per_tenant: Some(TENANT_SQL_COMMANDS),
            bookkeeping: &["server:"],
            needs_history: true,
            mirror: Mirror::WithService,
            ..SystemTopic::jobs(SQL_COMMANDS, "SQL statements")
                .protected("SQL loses its tables, views and queries")
        },
        SystemTopic {
            mirror: Mirror::WithService,
            ..SystemTopic::new(
                "_confluent-ksql-*",
                "Changelog and repartition topics of SQL queries",
            )
        },
        SystemTopic {
            setting: Some("ksql.logging.processing.topic.name"),
            mirror: Mirror::Copy,
            ..SystemTopic::new(SQL_PROCESSING_LOG, "SQL's processing log")
        },
    ],
    effects: Some("Writes the results of queries to topics"),
    tenants: Tenants::Instances,
    ..Declaration::stateless("sql", "SQL")
};

pub const AMQP_CATALOG: &str = "_ottla_amqp";
/// `*` is a node ID.
pub const AMQP_INBOX: &str = "_ottla_amqp_inbox_*";
/// Also the share group that reads this topic.
pub const AMQP_TRANSIT: &str = "dlq.amqp";
/// Also the share group that reads this topic.
pub const AMQP_DELAYED: &str = "_ottla_amqp_delayed";

pub const AMQP: Declaration = Declaration {
    listeners: &[
        Listener {
            name: "amqp",
            setting: "amqp.listeners",
            default: "",
            automatic: None,
            takes_urls: true,
            plain: ("amqp", 5672),
            tls: ("amqps", 5671),
        },
        Listener {
            default: "auto",
            tls: ("https", 15_671),
            ..Listener::http("amqp-management", "amqp.management.listeners", 15_672)
        },
    ],
    topics: &[
        SystemTopic {
            defines_jobs: true,
            mirror: Mirror::WithService,
            loss: Some("AMQP loses its exchanges, queues and bindings"),
            ..SystemTopic::new(AMQP_CATALOG, "AMQP's exchanges, queues and bindings")
        },
        SystemTopic::local(AMQP_INBOX, "AMQP messages for the temporary queues of a node"),
        SystemTopic {
            mirror: Mirror::WithService,
            loss: Some("AMQP queues lose their dead letters"),
            needs_history: true,
            ..SystemTopic::new(AMQP_TRANSIT, "AMQP dead letters on their way to an exchange")
        },
        SystemTopic {
            mirror: Mirror::WithService,
            loss: Some("AMQP loses its delayed messages"),
            needs_history: true,
            ..SystemTopic::new(AMQP_DELAYED, "AMQP messages that are not due yet")
        },
    ],
    effects: Some("Routes dead letters, and deletes expired queues"),
    tenants: Tenants::Shared,
    ..Declaration::stateless("amqp", "AMQP")
};

pub const BALANCER: Declaration = Declaration::stateless("balancer", "Self-balancing");
pub const HEALTH: Declaration =
    Declaration { tenants: Tenants::Shared, ..Declaration::stateless("health", "Health checks") };
pub const METRICS: Declaration = Declaration {
    listeners: &[on_localhost!("metrics", "metrics.listeners", 9404)],
    ..Declaration::stateless("metrics", "Metrics authentication")
};

pub const PUSH: Declaration = Declaration {
    group_settings: &["push.*"],
    jobs: Some(&crate::jobs::PUSH_SUBSCRIPTION),
    effects: Some("Sends records to URLs"),
    ..Declaration::stateless("push", "Push subscriptions")
};

pub const ICEBERG_CATALOG: &str = "_ottla_iceberg";
pub const ICEBERG_TOKEN_KEY: &str = "_ottla_iceberg_key";
/// The start of the groups that show the lag of tables. The topic's name follows.
pub const ICEBERG_GROUP_PREFIX: &str = "_ottla_iceberg.";

pub const ICEBERG: Declaration = Declaration {
    listeners: &[on_localhost!("iceberg", "iceberg.listeners", 8181)],
    topics: &[SystemTopic {
        holds_secrets: true,
        ..SystemTopic::local(ICEBERG_TOKEN_KEY, "The key of the Iceberg catalog's tokens")
    }],
    tenants: Tenants::Shared,
    ..Declaration::stateless("iceberg", "Iceberg catalog")
};

pub const ICEBERG_WRITER: Declaration = Declaration {
    topics: &[SystemTopic {
        // No table is written while this topic is held.
        defines_jobs: true,
        cut_order: CutOrder::BeforeRecords,
        mirror: Mirror::WithService,
        loss: Some("the Iceberg catalog loses its tables"),
        ..SystemTopic::new(ICEBERG_CATALOG, "The entries of the Iceberg catalog")
    }],
    jobs: Some(&crate::jobs::ICEBERG_TABLE),
    effects: Some("Writes and deletes the files of tables, and commits to their catalog"),
    tenants: Tenants::Shared,
    ..Declaration::stateless("tables", "Iceberg tables")
};

pub const MIRROR_LINKS: &str = "_ottla_mirrors";
pub const MIRROR_REMOVED: &str = "_ottla_removed.*";

pub const MIRROR: Declaration = Declaration {
    topics: &[
        SystemTopic::local(MIRROR_LINKS, "Mirror links and their progress")
            .protected("the cluster loses its mirror links"),
        SystemTopic {
            // They are of any topic, whatever its ACLs.
            holds_secrets: true,
            ..SystemTopic::local(MIRROR_REMOVED, "The records that a failover has removed")
        },
    ],
    effects: Some("Copies another cluster"),
    // Links are not copied, and a held standby needs its own for the failover.
    has_own_targets: true,
    ..Declaration::stateless("mirror", "Mirror links")
};

pub const BACKUP: Declaration = Declaration {
    effects: Some("Writes and deletes backups in an object store"),
    ..Declaration::stateless("backup", "Scheduled backups")
};

pub const EVICTION: Declaration = Declaration::stateless("eviction", "Member eviction");
pub const FENCE: Declaration = Declaration::stateless("fence", "Fencing by the backup location");
