//! The settings of the three connectors.

use connector::{Compat, Importance, Setting};

const fn flag(name: &'static str, default: &'static str, text: &'static str) -> Setting {
    Setting::boolean(name, text).default(default)
}

/// A negative interval turns the activity off, as in Apache Kafka.
const fn seconds(name: &'static str, default: &'static str, text: &'static str) -> Setting {
    Setting::long(name, text).default(default).between(-1, i32::MAX as i64)
}

const fn factor(name: &'static str, default: &'static str, text: &'static str) -> Setting {
    Setting::short(name, text).default(default).between(-1, i16::MAX as i64)
}

const fn secret(name: &'static str) -> Setting {
    Setting::password(name, "As in Kafka's clients.").or_nothing().group("Security")
}

pub(crate) const ENABLED: Setting = flag("enabled", "true", "Whether the connector has any task.");
pub(crate) const SOURCE_ALIAS: Setting =
    Setting::string("source.cluster.alias", "Name of the source cluster in topic names.")
        .not_empty()
        .importance(Importance::High)
        .group("Clusters");
pub(crate) const TARGET_ALIAS: Setting =
    Setting::string("target.cluster.alias", "Name of the target cluster in topic names.")
        .default("target")
        .not_empty()
        .importance(Importance::High)
        .group("Clusters");
const SOURCE_SERVERS: Setting = Setting::list(
    "source.cluster.bootstrap.servers",
    "Brokers of the source cluster. Other client settings take the same prefix.",
)
.or_nothing()
.importance(Importance::High)
.group("Clusters");
const TARGET_SERVERS: Setting = Setting::list(
    "target.cluster.bootstrap.servers",
    "Brokers of the target cluster, which is the worker's own. Other client settings take the same \
     prefix.",
)
.or_nothing()
.importance(Importance::High)
.group("Clusters");
pub(crate) const DEFAULT_POLICY: &str = "org.apache.kafka.connect.mirror.DefaultReplicationPolicy";
pub(crate) const IDENTITY_POLICY: &str =
    "org.apache.kafka.connect.mirror.IdentityReplicationPolicy";
pub(crate) const POLICY: Setting = Setting::class(
    "replication.policy.class",
    "The default policy prefixes topics with the source's alias; the identity policy keeps names.",
)
.default(DEFAULT_POLICY)
.one_of(&[DEFAULT_POLICY, IDENTITY_POLICY])
.group("Topics");
pub(crate) const SEPARATOR: Setting =
    Setting::string("replication.policy.separator", "Separator between alias and topic name.")
        .default(".")
        .not_empty()
        .group("Topics");
pub(crate) const INTERNAL_SEPARATOR: Setting = flag(
    "replication.policy.internal.topic.separator.enabled",
    "true",
    "Whether the names of the internal topics use that separator too.",
);
pub(crate) const TOPICS: Setting =
    Setting::list("topics", "Names or regular expressions of the topics to replicate.")
        .default(".*")
        .importance(Importance::High)
        .group("Topics");
pub(crate) const TOPICS_EXCLUDE: Setting =
    Setting::list("topics.exclude", "Topics that are left out although `topics` matches them.")
        .default("mm2.*\\.internal, .*\\.replica, __.*")
        .group("Topics");
pub(crate) const SYNCS_LOCATION: Setting =
    Setting::string("offset-syncs.topic.location", "The cluster that has the offset-syncs topic.")
        .default("source")
        .one_of(&["source", "target"]);
pub(crate) const EMIT_SYNCS: Setting = flag(
    "emit.offset-syncs.enabled",
    "true",
    "Whether to record the offset pairs from which group offsets are translated.",
);

pub(crate) const REPLICATION_FACTOR: Setting = factor(
    "replication.factor",
    "2",
    "Replication factor of new topics; -1 is the target's default.",
)
.importance(Importance::High)
.group("Topics");
pub(crate) const SYNCS_FACTOR: Setting = factor(
    "offset-syncs.topic.replication.factor",
    "3",
    "Replication factor of the offset-syncs topic.",
);
pub(crate) const REFRESH_TOPICS: [Setting; 2] = [
    flag("refresh.topics.enabled", "true", "Whether to look for new topics and partitions."),
    seconds("refresh.topics.interval.seconds", "600", "How often to look for them."),
];
pub(crate) const SYNC_CONFIGS: [Setting; 2] = [
    flag("sync.topic.configs.enabled", "true", "Whether to copy changes of topic settings."),
    seconds("sync.topic.configs.interval.seconds", "600", "How often to copy them."),
];
pub(crate) const SYNC_ACLS: [Setting; 2] = [
    flag("sync.topic.acls.enabled", "true", "Whether to copy topic ACLs, without write access."),
    seconds("sync.topic.acls.interval.seconds", "600", "How often to copy them."),
];
pub(crate) const CONFIGS_EXCLUDE: Setting = Setting::list(
    "config.properties.exclude",
    "Names or regular expressions of the topic settings that are not copied.",
)
.default(
    "follower.replication.throttled.replicas, leader.replication.throttled.replicas, \
     message.timestamp.difference.max.ms, log.message.timestamp.before.max.ms, \
     log.message.timestamp.after.max.ms, message.timestamp.type, unclean.leader.election.enable, \
     min.insync.replicas",
);
pub(crate) const DEFAULTS_FROM: Setting = Setting::string(
    "use.defaults.from",
    "The cluster whose defaults apply to unset topic settings.",
)
.default("target")
.one_of(&["source", "target"]);
pub(crate) const LAG_MAX: Setting =
    Setting::long("offset.lag.max", "The most records between two offset syncs of a partition.")
        .default("100");
pub(crate) const REPLICATE_HEARTBEATS: Setting = flag(
    "heartbeats.replication.enabled",
    "true",
    "Whether heartbeat topics are replicated even if `topics` leaves them out.",
);

pub(crate) const GROUPS: Setting =
    Setting::list("groups", "Names or regular expressions of the consumer groups to translate.")
        .default(".*")
        .importance(Importance::High)
        .group("Groups");
pub(crate) const GROUPS_EXCLUDE: Setting =
    Setting::list("groups.exclude", "Groups that are left out although `groups` matches them.")
        .default("console-consumer-.*, connect-.*, __.*")
        .group("Groups");
pub(crate) const REFRESH_GROUPS: [Setting; 2] = [
    flag("refresh.groups.enabled", "true", "Whether to look for new consumer groups."),
    seconds("refresh.groups.interval.seconds", "600", "How often to look for them."),
];
pub(crate) const EMIT_CHECKPOINTS: [Setting; 2] = [
    flag("emit.checkpoints.enabled", "true", "Whether to write checkpoints."),
    seconds("emit.checkpoints.interval.seconds", "60", "How often to write them."),
];
pub(crate) const SYNC_GROUPS: [Setting; 2] = [
    flag(
        "sync.group.offsets.enabled",
        "false",
        "Whether to commit translated offsets for groups without members on the target.",
    )
    .importance(Importance::High)
    .group("Groups"),
    seconds("sync.group.offsets.interval.seconds", "60", "How often to commit them."),
];
pub(crate) const CHECKPOINTS_FACTOR: Setting = factor(
    "checkpoints.topic.replication.factor",
    "3",
    "Replication factor of the checkpoints topic.",
);

pub(crate) const EMIT_HEARTBEATS: [Setting; 2] = [
    flag("emit.heartbeats.enabled", "true", "Whether to write heartbeats."),
    seconds("emit.heartbeats.interval.seconds", "1", "How often to write them."),
];
pub(crate) const HEARTBEATS_FACTOR: Setting = factor(
    "heartbeats.topic.replication.factor",
    "3",
    "Replication factor of the heartbeats topic.",
);

macro_rules! with_common {
    ($($own:expr),* $(,)?) => {
        &[
            SOURCE_ALIAS,
            SOURCE_SERVERS,
            TARGET_ALIAS,
            TARGET_SERVERS,
            $($own,)*
            POLICY,
            SEPARATOR,
            INTERNAL_SEPARATOR,
            ENABLED,
            secret("source.cluster.sasl.jaas.config"),
            secret("source.cluster.ssl.key.password"),
            secret("source.cluster.ssl.keystore.key"),
            secret("source.cluster.ssl.keystore.password"),
            secret("source.cluster.ssl.truststore.password"),
            secret("target.cluster.sasl.jaas.config"),
            secret("target.cluster.ssl.key.password"),
            secret("target.cluster.ssl.keystore.key"),
            secret("target.cluster.ssl.keystore.password"),
            secret("target.cluster.ssl.truststore.password"),
        ]
    };
}

pub(crate) const OF_SOURCE: &[Setting] = with_common![
    TOPICS,
    TOPICS_EXCLUDE,
    REPLICATION_FACTOR,
    REFRESH_TOPICS[0],
    REFRESH_TOPICS[1],
    SYNC_CONFIGS[0],
    SYNC_CONFIGS[1],
    CONFIGS_EXCLUDE,
    DEFAULTS_FROM,
    SYNC_ACLS[0],
    SYNC_ACLS[1],
    EMIT_SYNCS,
    SYNCS_LOCATION,
    SYNCS_FACTOR,
    LAG_MAX,
    REPLICATE_HEARTBEATS,
];

pub(crate) const OF_CHECKPOINT: &[Setting] = with_common![
    TOPICS,
    TOPICS_EXCLUDE,
    GROUPS,
    GROUPS_EXCLUDE,
    SYNC_GROUPS[0],
    SYNC_GROUPS[1],
    REFRESH_GROUPS[0],
    REFRESH_GROUPS[1],
    EMIT_CHECKPOINTS[0],
    EMIT_CHECKPOINTS[1],
    CHECKPOINTS_FACTOR,
    EMIT_SYNCS,
    SYNCS_LOCATION,
];

pub(crate) const OF_HEARTBEAT: &[Setting] =
    with_common![EMIT_HEARTBEATS[0], EMIT_HEARTBEATS[1], HEARTBEATS_FACTOR];

const JAVA_CLASS: &str = "Java classes cannot be loaded";

/// One list for all three: a flow's settings are given to each of its connectors.
pub(crate) const COMPAT: &[Compat] = &[
    Compat::rejected("*interceptor.classes", JAVA_CLASS),
    Compat::rejected("topic.filter.class", JAVA_CLASS)
        .unless(&["org.apache.kafka.connect.mirror.DefaultTopicFilter"]),
    Compat::rejected("group.filter.class", JAVA_CLASS)
        .unless(&["org.apache.kafka.connect.mirror.DefaultGroupFilter"]),
    Compat::rejected("config.property.filter.class", JAVA_CLASS)
        .unless(&["org.apache.kafka.connect.mirror.DefaultConfigPropertyFilter"]),
    Compat::rejected("forwarding.admin.class", JAVA_CLASS)
        .unless(&["org.apache.kafka.clients.admin.ForwardingAdmin"]),
    Compat::rejected("*.blacklist", "Kafka 4.0 removed it; write `exclude` for `blacklist`"),
    Compat::family("source.cluster.*"),
    Compat::family("target.cluster.*"),
    Compat::family("*consumer.*"),
    Compat::family("*producer.*"),
    Compat::family("*admin.*"),
    Compat::family("task.index"),
    Compat::family("task.count"),
    Compat::family("task.assigned.*"),
    // Those of the flow's other connectors.
    Compat::harmless("*replication.factor"),
    Compat::harmless("config.properties.exclude"),
    Compat::harmless("emit.*.enabled"),
    Compat::harmless("emit.*.interval.seconds"),
    Compat::harmless("groups"),
    Compat::harmless("groups.exclude"),
    Compat::harmless("heartbeats.replication.enabled"),
    Compat::harmless("offset-syncs.topic.location"),
    Compat::harmless("offset.lag.max"),
    Compat::harmless("refresh.*.enabled"),
    Compat::harmless("refresh.*.interval.seconds"),
    Compat::harmless("sync.*.enabled"),
    Compat::harmless("sync.*.interval.seconds"),
    Compat::harmless("topics"),
    Compat::harmless("topics.exclude"),
    Compat::harmless("use.defaults.from"),
    // Apache Kafka defines these for the connectors, and reads them only with a cluster's prefix.
    Compat::harmless("sasl.*"),
    Compat::harmless("security.protocol"),
    Compat::harmless("ssl.*"),
    Compat::harmless("add.source.alias.to.metrics"),
    Compat::harmless("config.providers*"),
    Compat::harmless("metric*"),
    Compat::harmless("use.incremental.alter.configs"),
];
