//! The features of a cluster, and the levels that this release supports.

use std::collections::BTreeMap;
use std::fmt;

use sorting::CollectMap as _;

use crate::MetadataVersion;

/// The feature for the version of the quorum. The quorum stores its level, so the image does not
/// contain it.
pub const KRAFT_VERSION: &str = "kraft.version";
/// Transactions (KIP-890).
pub const TRANSACTION_VERSION: &str = "transaction.version";
/// Consumer groups of KIP-848.
pub const GROUP_VERSION: &str = "group.version";
/// Eligible leader replicas (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS_VERSION: &str = "eligible.leader.replicas.version";
/// Share groups (KIP-932). Apache Kafka needs level 2 for dead letter topics (KIP-1191); here they
/// work from level 1.
pub const SHARE_VERSION: &str = "share.version";
/// Only in the registration of a broker, where it says that the broker obeys `encryption.key`. It is
/// never finalized, and clients are not told of it.
pub const ENCRYPTION: &str = "ottla.encryption";
/// Streams groups (KIP-1071).
pub const STREAMS_VERSION: &str = "streams.version";

/// Only in the registration of a broker, where it says that the broker isolates tenants. It is never
/// finalized, and clients are not told of it.
pub const TENANTS: &str = "ottla.tenants";

/// Like [`TENANTS`]: the broker keeps the files of deleted topics for a restore.
pub const TRASH: &str = "ottla.trash";

/// Like [`TENANTS`]: the broker honors seals, and finds the logs of a renamed topic. A controller
/// registers with it too.
pub const TOPIC_CHANGES: &str = "ottla.topic.changes";

/// Like [`TENANTS`]: the broker lets jobs use their reserved transactional IDs, and its Kafka Connect
/// worker runs sources exactly-once by default.
pub const JOB_TRANSACTIONS: &str = "ottla.job.transactions";

/// Like [`TENANTS`]: the broker keeps the DENY ACLs of disabled users apart from the others.
pub const LOCKOUTS: &str = "ottla.lockouts";

/// Like [`TENANTS`]: the node knows `key.remapping.enable` and the former names of topics. A controller
/// registers with it too.
pub const KEY_GUARDS: &str = "ottla.key.guards";

/// Like [`TENANTS`]: the node knows the default replication factor and minimum ISR, which follow the
/// number of brokers. A controller registers with it too.
pub const REPLICATION_DEFAULTS: &str = "ottla.replication.defaults";

/// Like [`TENANTS`], for brokers and controllers: the node's file has `min.insync.replicas=1`. All nodes
/// must agree on the minimum ISR, so the others keep 1 too.
pub const MIN_ISR_OF_ONE: &str = "ottla.min.isr.one";

/// A range of feature levels. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LevelRange {
    pub min: i16,
    /// 0 means that the feature is not supported.
    pub max: i16,
}

impl LevelRange {
    /// The range of a node that does not know the feature.
    pub const DISABLED: Self = Self { min: 0, max: 0 };

    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

/// One level of a feature other than `metadata.version`.
struct Level {
    level: i16,
    /// A new cluster gets this level if its metadata version is at least this one.
    since: i16,
    /// The metadata version that this level needs. Every level above 0 needs at least the minimum.
    requires: i16,
}

struct Feature {
    name: &'static str,
    levels: &'static [Level],
}

const fn level(level: i16, since: i16, requires: i16) -> Level {
    Level { level, since, requires }
}

const MINIMUM: i16 = 7;

/// The features in Kafka's order, with their levels. kafka-semantics 224 has the levels of a
/// cluster formatted by 4.3.
const FEATURES: [Feature; 6] = [
    Feature { name: KRAFT_VERSION, levels: &[level(0, 7, 7), level(1, 21, 7)] },
    Feature {
        name: TRANSACTION_VERSION,
        levels: &[level(0, 7, 7), level(1, 24, 7), level(2, 24, 7)],
    },
    Feature { name: GROUP_VERSION, levels: &[level(0, 7, 7), level(1, 22, 7)] },
    Feature { name: ELIGIBLE_LEADER_REPLICAS_VERSION, levels: &[level(0, 7, 7), level(1, 26, 23)] },
    Feature { name: SHARE_VERSION, levels: &[level(0, 7, 7), level(1, 28, 7), level(2, 31, 7)] },
    Feature { name: STREAMS_VERSION, levels: &[level(0, 7, 7), level(1, 29, 7)] },
];

/// Returns the features and levels that this release supports, `metadata.version` first.
pub fn supported() -> impl Iterator<Item = (&'static str, LevelRange)> {
    let metadata_version =
        LevelRange { min: MetadataVersion::MINIMUM.level(), max: MetadataVersion::LATEST.level() };
    let others = FEATURES.iter().map(|feature| {
        let max = feature.levels.iter().map(|level| level.level).max().unwrap_or(0);
        (feature.name, LevelRange { min: 0, max })
    });
    std::iter::once((MetadataVersion::FEATURE_NAME, metadata_version)).chain(others)
}

/// A finalized feature level that this release cannot run with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct UnsupportedFeature {
    pub name: String,
    pub level: i16,
}

impl fmt::Display for UnsupportedFeature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, level } = self;
        let LevelRange { min, max } = supported_range(name);
        let show = |level: i16| match MetadataVersion::from_level(level) {
            Some(version) if name == MetadataVersion::FEATURE_NAME => {
                format!("{level} ({version})")
            }
            _ => level.to_string(),
        };
        write!(f, "the cluster is at {name} {}, but ", show(*level))?;
        if *level < min {
            let min = show(min);
            write!(f, "this release needs at least {min}; raise it with `kafka-features upgrade`")
        } else if max == 0 {
            f.write_str("this release does not know that feature; run a newer release of Ottla")
        } else {
            write!(f, "this release supports up to {}; run a newer release of Ottla", show(max))
        }
    }
}

fn supported_range(name: &str) -> LevelRange {
    supported().find(|(known, _)| *known == name).map_or(LevelRange::DISABLED, |(_, range)| range)
}

/// Checks that this release can run with a finalized feature level.
pub fn check_supported(name: &str, level: i16) -> Result<(), UnsupportedFeature> {
    if supported_range(name).contains(level) {
        return Ok(());
    }
    Err(UnsupportedFeature { name: name.to_owned(), level })
}

/// Returns the features with which a broker registers.
pub fn of_broker() -> impl Iterator<Item = (&'static str, LevelRange)> {
    supported().chain(
        [
            ENCRYPTION,
            JOB_TRANSACTIONS,
            KEY_GUARDS,
            LOCKOUTS,
            REPLICATION_DEFAULTS,
            TENANTS,
            TOPIC_CHANGES,
            TRASH,
        ]
        .map(|name| (name, LevelRange { min: 0, max: 1 })),
    )
}

/// Returns the features with which a controller registers.
pub fn of_controller() -> impl Iterator<Item = (&'static str, LevelRange)> {
    let own = [KEY_GUARDS, REPLICATION_DEFAULTS, TOPIC_CHANGES];
    supported().chain(own.map(|name| (name, LevelRange { min: 0, max: 1 })))
}

/// Returns the features with which a node tells the others about its settings.
pub fn of_settings(config: &config::ServerConfig) -> Vec<(&'static str, LevelRange)> {
    let has_one = config.given_replicas("min.insync.replicas") == Some(1);
    Vec::from_iter(has_one.then_some((MIN_ISR_OF_ONE, LevelRange { min: 0, max: 1 })))
}

/// Returns the feature levels of a new cluster at `version`, sorted by name as Kafka writes them.
/// Leaves out `metadata.version`, `kraft.version` and features at level 0.
pub fn bootstrap_levels(version: MetadataVersion) -> BTreeMap<&'static str, i16> {
    let starting = |feature: &Feature| {
        let started = feature.levels.iter().take_while(|level| level.since <= version.level());
        started.last().map(|level| (feature.name, level.level)).filter(|(_, level)| *level > 0)
    };
    let others = FEATURES.iter().filter(|feature| feature.name != KRAFT_VERSION);
    others.filter_map(starting).collect_map()
}

/// Returns the level that each feature except `metadata.version` has in a new cluster at `version`,
/// in Kafka's order.
pub fn default_levels(version: MetadataVersion) -> impl Iterator<Item = (&'static str, i16)> {
    FEATURES.iter().map(move |feature| {
        let started = feature.levels.iter().take_while(|level| level.since <= version.level());
        (feature.name, started.last().map_or(0, |level| level.level))
    })
}

/// Returns the metadata version that a feature level needs. `None` means that the feature is
/// unknown; `Some(None)` means that the minimum is enough.
pub fn required_metadata_version(
    feature: &str,
    level: i16,
) -> Option<Option<Option<MetadataVersion>>> {
    let known = FEATURES.iter().find(|known| known.name == feature)?;
    let level = known.levels.iter().find(|known| known.level == level);
    Some(level.map(|level| {
        (level.requires > MINIMUM).then(|| MetadataVersion::from_level(level.requires)).flatten()
    }))
}

/// Returns Kafka's text for the reason why `feature` cannot have `level` in a cluster at
/// `metadata_version`.
pub fn reason_not_allowed(
    feature: &str,
    level: i16,
    metadata_version: MetadataVersion,
) -> Option<String> {
    let Some(known) = FEATURES.iter().find(|known| known.name == feature) else {
        return Some(format!("Feature {feature} not found."));
    };
    let Some(wanted) = known.levels.iter().find(|known| known.level == level) else {
        return Some(format!("No feature:{feature} with feature level {level}"));
    };
    (wanted.requires > MINIMUM && metadata_version.level() < wanted.requires).then(|| {
        format!(
            "{feature} could not be set to {level} because it depends on {} level {}",
            MetadataVersion::FEATURE_NAME,
            wanted.requires
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_semantics_224_levels_of_a_new_cluster() {
        let levels = bootstrap_levels(MetadataVersion::INITIAL).into_iter();
        let expected = [
            (ELIGIBLE_LEADER_REPLICAS_VERSION, 1),
            (GROUP_VERSION, 1),
            (SHARE_VERSION, 1),
            (STREAMS_VERSION, 1),
            (TRANSACTION_VERSION, 2),
        ];
        assert!(levels.eq(expected));
        assert_eq!(bootstrap_levels(MetadataVersion::LATEST)[SHARE_VERSION], 2);
        assert!(bootstrap_levels(MetadataVersion::MINIMUM).is_empty());
    }

    #[test]
    fn levels_depend_on_the_metadata_version() {
        let old = MetadataVersion::from_level(22).unwrap();
        assert_eq!(
            reason_not_allowed(ELIGIBLE_LEADER_REPLICAS_VERSION, 1, old).unwrap(),
            "eligible.leader.replicas.version could not be set to 1 because it depends on \
             metadata.version level 23"
        );
        assert_eq!(reason_not_allowed(GROUP_VERSION, 1, old), None);
        assert!(reason_not_allowed("no.such.feature", 1, old).is_some());
    }
}
