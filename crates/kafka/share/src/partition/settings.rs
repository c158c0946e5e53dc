//! Settings of a share partition.

/// Settings of a share group, in Kafka's names (kafka-configs, `share.*`). They can change at any
/// time, so each call gets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `share.partition.max.record.locks`.
    pub max_record_locks: i64,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// A record at that limit is [parked](crate::parked) instead of dropped.
    pub parks: bool,
    /// `share.record.lock.duration.ms`.
    pub record_lock_duration_ms: i64,
    /// `share.renew.acknowledge.enable`.
    pub renew_enabled: bool,
}

impl Default for Settings {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            max_record_locks: 2_000,
            delivery_count_limit: 5,
            parks: false,
            record_lock_duration_ms: 30_000,
            renew_enabled: true,
        }
    }
}

impl Settings {
    /// From this number of deliveries on, fewer records are delivered together, so that a record
    /// that breaks its consumers is found (kafka-semantics 166).
    pub(super) fn throttle_from(&self) -> i16 {
        (self.delivery_count_limit.max(0) / 2 + self.delivery_count_limit.max(0) % 2).max(2)
    }

    /// Whether the next delivery is the last one, which has one record.
    pub(super) fn is_last(&self, delivery_count: i16) -> bool {
        self.delivery_count_limit > 2 && delivery_count == self.delivery_count_limit
    }
}
