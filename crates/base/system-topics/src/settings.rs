//! The settings that the cluster itself puts on topics and brokers.

pub const LEADER_THROTTLED_REPLICAS: &str = "leader.replication.throttled.replicas";
pub const FOLLOWER_THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";
pub const BALANCER_JOURNAL: &str = "balancer.journal";
pub const MIRROR_LINK: &str = "mirror.link";
/// A restore sets this topic setting to 0 until the topic is complete.
pub const RESTORE_MARK: &str = "max.message.bytes";
/// The owner of a topic's Iceberg table: its principal, host and identity.
pub const TABLE_OWNER: [&str; 3] =
    ["iceberg.principal", "iceberg.principal.host", "iceberg.principal.id"];

#[derive(PartialEq, Eq)]
enum Scope {
    /// The value refers to this cluster's brokers, reassignments or links.
    Local,
    /// A copy of the topic has the setting too.
    Copied,
}

const OWNED: [(&str, Scope); 10] = [
    (LEADER_THROTTLED_REPLICAS, Scope::Local),
    (FOLLOWER_THROTTLED_REPLICAS, Scope::Local),
    ("leader.replication.throttled.rate", Scope::Local),
    ("follower.replication.throttled.rate", Scope::Local),
    (BALANCER_JOURNAL, Scope::Local),
    (MIRROR_LINK, Scope::Local),
    // The controller sets it from the default key or the tenant's.
    ("encryption.key", Scope::Copied),
    (TABLE_OWNER[0], Scope::Copied),
    (TABLE_OWNER[1], Scope::Copied),
    (TABLE_OWNER[2], Scope::Copied),
];

/// Whether the cluster may have set this itself. A tool that enforces declared settings keeps it.
pub fn is_owned(name: &str) -> bool {
    OWNED.iter().any(|(known, _)| *known == name)
}

/// Whether backups, branches and mirror links leave the setting out.
pub fn is_local(name: &str) -> bool {
    OWNED.iter().any(|(known, scope)| *known == name && *scope == Scope::Local)
}
