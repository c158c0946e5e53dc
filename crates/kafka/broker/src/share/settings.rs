//! Settings of share groups, which override those of the broker.

use config::ServerConfig;
use group::Bounded;
use metadata::{Image, ResourceType, features};
use replication::Visibility;
use share::partition::Settings;
use wire::queue;

/// The current settings of a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupSettings {
    /// The settings of its share partitions.
    pub(crate) partition: Settings,
    /// `share.isolation.level`.
    pub(crate) visibility: Visibility,
    /// `share.auto.offset.reset`.
    pub(crate) reset: OffsetReset,
    /// The group has a dead letter topic or a `queue.*` setting.
    pub(crate) is_queue: bool,
    /// `queue.priority=partition`.
    pub(crate) has_partition_priority: bool,
}

/// Where a group starts in a partition (kafka-semantics 159).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetReset {
    Latest,
    Earliest,
    /// At the first record that is at most this many milliseconds old.
    ByDuration(i64),
}

/// Whether the cluster has share groups (kafka-semantics 157).
pub(crate) fn is_enabled(image: &Image) -> bool {
    image.features.level(features::SHARE_VERSION) >= 1
}

impl GroupSettings {
    /// Reads the settings of a group. The bounds may have changed since the values were checked. A
    /// value that cannot be read counts as not set.
    pub(crate) fn of(image: &Image, config: &ServerConfig, group_id: &str) -> Self {
        let share = &config.share;
        let own = image.configs.of(ResourceType::Group, group_id);
        let value = |name: &str| own.and_then(|own| own.get(name));
        let bounded = |name, value_of_all, min, max| {
            let own = value(name).and_then(|own| own.trim().parse().ok());
            Bounded { value: value_of_all, min, max }.with(own)
        };
        let max_record_locks = bounded(
            "share.partition.max.record.locks",
            share.partition_max_record_locks,
            share.min_partition_max_record_locks,
            share.max_partition_max_record_locks,
        );
        let delivery_count_limit = bounded(
            "share.delivery.count.limit",
            share.delivery_count_limit,
            share.min_delivery_count_limit,
            share.max_delivery_count_limit,
        );
        let record_lock_duration_ms = bounded(
            "share.record.lock.duration.ms",
            share.record_lock_duration_ms,
            share.min_record_lock_duration_ms,
            share.max_record_lock_duration_ms,
        );
        let is = |name, expected: &str| {
            value(name).is_some_and(|value| value.trim().eq_ignore_ascii_case(expected))
        };
        let has_own_limit = value("share.delivery.count.limit").is_some()
            || value("queue.delivery.limit").is_some_and(|limit| limit.trim() != "-1")
            || config.static_config().origin("group.share.delivery.count.limit").is_some();
        Self {
            partition: Settings {
                max_record_locks: max_record_locks.into(),
                delivery_count_limit: i16::try_from(delivery_count_limit).unwrap_or(i16::MAX),
                // An empty name asks for no dead letters.
                parks: !has_own_limit && value(queue::DEAD_LETTER_TOPIC).is_none(),
                record_lock_duration_ms: record_lock_duration_ms.into(),
                renew_enabled: !is("share.renew.acknowledge.enable", "false"),
            },
            visibility: if is("share.isolation.level", "read_uncommitted") {
                Visibility::HighWatermark
            } else {
                Visibility::LastStable
            },
            reset: value("share.auto.offset.reset")
                .and_then(|value| OffsetReset::read(value.trim()))
                .unwrap_or(OffsetReset::Latest),
            is_queue: own.is_some_and(|own| own.keys().any(|name| queue::is_setting(name))),
            has_partition_priority: is(queue::PRIORITY, "partition"),
        }
    }

    /// `share.record.lock.duration.ms`, for responses.
    pub(crate) fn lock_timeout_ms(&self) -> i32 {
        i32::try_from(self.partition.record_lock_duration_ms).unwrap_or(i32::MAX)
    }
}

impl OffsetReset {
    fn read(value: &str) -> Option<Self> {
        let value = value.to_ascii_lowercase();
        match value.as_str() {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            value => Some(Self::ByDuration(duration_ms(value.strip_prefix("by_duration:")?)?)),
        }
    }
}

/// An ISO 8601 duration as Java writes one, `pnDtnHnMn.nS`, in ms.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text.strip_prefix('p')?;
    let (days, time) = text.split_once('t').unwrap_or((text, ""));
    let mut total_ms = 0_f64;
    for (part, units) in [(days, &[('d', 86_400_000_f64)][..]), (time, &TIME_UNITS[..])] {
        let mut rest = part;
        for (unit, unit_ms) in units {
            if let Some((number, after)) = rest.split_once(*unit) {
                total_ms += number.parse::<f64>().ok()? * unit_ms;
                rest = after;
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(total_ms as i64)
}

const TIME_UNITS: [(char, f64); 3] = [('h', 3_600_000.0), ('m', 60_000.0), ('s', 1_000.0)];

#[cfg(test)]
mod tests {
    use super::*;

    /// kafka-semantics 159.
    #[test]
    fn offset_resets_are_read() {
        for (value, expected) in [
            ("latest", Some(OffsetReset::Latest)),
            ("EARLIEST", Some(OffsetReset::Earliest)),
            ("by_duration:PT1H", Some(OffsetReset::ByDuration(3_600_000))),
            ("by_duration:P1DT2H3M4.5S", Some(OffsetReset::ByDuration(93_784_500))),
            ("by_duration:P2D", Some(OffsetReset::ByDuration(172_800_000))),
            ("by_duration:1H", None),
            ("by_duration:PT1X", None),
            ("sometime", None),
        ] {
            assert_eq!(OffsetReset::read(value), expected, "{value}");
        }
    }
}
