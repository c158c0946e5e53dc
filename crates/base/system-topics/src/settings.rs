//! The settings that the cluster itself puts on topics, groups and brokers.
//!
//! DescribeConfigs lists these. [`hidden`](crate::hidden) has those that it does not.

pub const LEADER_THROTTLED_REPLICAS: &str = "leader.replication.throttled.replicas";
pub const FOLLOWER_THROTTLED_REPLICAS: &str = "follower.replication.throttled.replicas";
pub const BALANCER_JOURNAL: &str = "balancer.journal";
pub const WAREHOUSE_BROKER: &str = "iceberg.warehouse.broker";
pub const MIRROR_LINK: &str = "mirror.link";
/// While this cluster-wide setting has a value, no job runs.
pub const RECOVERY_HOLD: &str = "recovery.hold";
/// The start of the value of [`RECOVERY_HOLD`] in a cluster that another one has replaced.
pub const REPLACED_HOLD: &str = r#"{"replaced":"#;
pub const RECOVERY_ACTIVATED: &str = "recovery.activated.ms";
pub const RECOVERY_FENCE: &str = "recovery.fence";
/// The topic setting that protects a topic, or lifts its protection.
pub const PROTECTION: &str = "deletion.protection";
/// The broker setting that protects the topics of services.
pub const PROTECT_SERVICES: &str = "deletion.protection.services.enable";
/// A restore sets this topic setting to 0 until the topic is complete.
pub const RESTORE_MARK: &str = "max.message.bytes";
/// Meanwhile `retention.bytes` is this plus a number that identifies the restore.
pub const RESTORE_MARK_BASE: i64 = 1 << 62;

/// Ends a stored value that a topic got from its cluster or tenant. Older releases and Apache Kafka
/// trim white space, whereas their controllers would reject a topic with an unknown setting.
const INHERITED: &str = "\t\t";

enum Kind {
    /// Refers to this cluster's brokers. Kafka's tools set it too, so it counts as the user's.
    Throttle,
    /// State that refers to this cluster's brokers, reassignments, links or recovery.
    LocalState,
    /// State that a copy has too.
    CopiedState,
    /// The user's or inherited, and fixed when the topic is created.
    Fixed,
    /// The user's, but a new cluster starts with a value.
    Initial,
    /// The user's, and only removed by a request that names it.
    Guard,
}

fn kind(name: &str) -> Option<Kind> {
    match name {
        LEADER_THROTTLED_REPLICAS
        | FOLLOWER_THROTTLED_REPLICAS
        | "leader.replication.throttled.rate"
        | "follower.replication.throttled.rate" => Some(Kind::Throttle),
        BALANCER_JOURNAL | MIRROR_LINK | WAREHOUSE_BROKER => Some(Kind::LocalState),
        RECOVERY_HOLD | RECOVERY_ACTIVATED | RECOVERY_FENCE => Some(Kind::LocalState),
        "mirror.secret.key" => Some(Kind::CopiedState),
        crate::SECRET_READERS | crate::PROTECT_SECRETS => Some(Kind::Initial),
        PROTECTION => Some(Kind::Guard),
        "encryption.key" => Some(Kind::Fixed),
        _ if crate::jobs::kinds().any(|it| it.owner.contains(&name)) => Some(Kind::CopiedState),
        _ => None,
    }
}

/// Whether the cluster may have set this itself. A tool that enforces declared settings keeps it.
pub fn is_owned(name: &str) -> bool {
    kind(name).is_some()
}

/// Whether backups, branches and mirror links leave the setting out.
pub fn is_local(name: &str) -> bool {
    matches!(kind(name), Some(Kind::Throttle | Kind::LocalState))
}

/// Whether the setting is the cluster's state, which other tools must not take for the user's.
pub fn is_state(name: &str) -> bool {
    matches!(kind(name), Some(Kind::LocalState | Kind::CopiedState))
}

/// The settings that keep producers and retention away from a topic; none unless it is being restored.
pub fn restore_gate<'a>(stored: impl Fn(&str) -> Option<&'a str>) -> &'static [&'static str] {
    let number = |name: &str| stored(name)?.trim().parse::<i64>().ok();
    if number(RESTORE_MARK) == Some(0) && number("retention.bytes") >= Some(RESTORE_MARK_BASE) {
        &[RESTORE_MARK, "retention.bytes", "retention.ms"]
    } else {
        &[]
    }
}

/// The stored form of a value that the controller chose for a topic.
pub fn inherited(value: &str) -> String {
    format!("{}{INHERITED}", value.trim())
}

pub fn is_inherited(stored: &str) -> bool {
    stored.ends_with(INHERITED)
}

/// What remains of a setting when a request that replaces all settings leaves it out.
pub fn when_omitted(name: &str, stored: &str) -> Option<String> {
    match kind(name) {
        Some(Kind::Initial) => Some(stored.to_owned()),
        Some(Kind::Fixed) => Some(inherited(stored)),
        _ => (is_state(name) || is_inherited(stored)).then(|| stored.to_owned()),
    }
}
