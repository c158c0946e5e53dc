//! Settings of a queue, and its clocks.

use super::entry::Record;
use crate::partition;

const WINDOW_DEFAULT: usize = 10_000;

/// The two clocks, in ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For locks and back-off. Changes of the wall clock do not affect it.
    pub monotonic_ms: i64,
    /// Since the Unix epoch, for delays and expiry, which count from timestamps.
    pub wall_ms: i64,
}

/// The settings of a queue. The default has Kafka's limits, and every feature off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// A `delivery_count_limit` of 0 means no limit. Only acquired records count as locks.
    pub share: partition::Settings,
    /// `queue.window.records`; `None` for the default.
    pub window: Option<usize>,
    /// The group has a dead letter topic.
    pub has_dead_letters: bool,
    /// `queue.backoff.ms`.
    pub backoff_ms: i64,
    /// `queue.backoff.max.ms`.
    pub backoff_max_ms: i64,
    /// `queue.delay.ms`.
    pub delay_ms: i64,
    /// `queue.ttl.ms`.
    pub ttl_ms: Option<i64>,
    /// `queue.headers.enable`.
    pub has_header_times: bool,
    /// `queue.order=key`.
    pub has_key_order: bool,
    /// The header `ottla.priority` counts.
    pub has_header_priority: bool,
}

impl Settings {
    pub(super) fn window(&self) -> usize {
        self.window.unwrap_or(WINDOW_DEFAULT).max(1)
    }

    /// Whether a record can expire.
    pub fn can_expire(&self) -> bool {
        self.ttl_ms.is_some() || self.has_header_times
    }

    /// The pause after a failed attempt. A maximum below the first pause does not shorten it.
    pub(super) fn backoff_after(&self, delivery_count: i16) -> i64 {
        let doublings = u32::from(delivery_count.saturating_sub(1).clamp(0, 62).unsigned_abs());
        self.backoff_ms.saturating_mul(1 << doublings).min(self.backoff_max_ms.max(self.backoff_ms))
    }

    pub(super) fn is_exhausted(&self, delivery_count: i16) -> bool {
        (1..=delivery_count).contains(&self.share.delivery_count_limit)
    }

    /// Whether the next attempt is the last. It has one record, so that a record that breaks its
    /// consumers does not take others with it (kafka-semantics 166).
    pub(super) fn is_last_attempt(&self, delivery_count: i16) -> bool {
        let limit = self.share.delivery_count_limit;
        limit > 2 && delivery_count == limit - 1
    }

    /// A record's own time replaces the queue's delay.
    pub(super) fn due_ms(&self, record: &Record) -> Option<i64> {
        let of_queue = (self.delay_ms > 0).then(|| record.timestamp.saturating_add(self.delay_ms));
        record.due_ms.filter(|_| self.has_header_times).or(of_queue)
    }

    /// The earlier of the record's and the queue's time counts. The queue's starts after the delay.
    pub(super) fn expires_ms(&self, record: &Record) -> Option<i64> {
        let enqueued_ms = record.timestamp.max(self.due_ms(record).unwrap_or(i64::MIN));
        let of_queue = self.ttl_ms.map(|ttl_ms| enqueued_ms.saturating_add(ttl_ms));
        record.expires_ms.filter(|_| self.has_header_times).into_iter().chain(of_queue).min()
    }

    pub(super) fn key(&self, record: &Record) -> Option<u64> {
        record.key_hash.filter(|_| self.has_key_order)
    }

    /// Lower ranks are delivered first.
    pub(super) fn rank(&self, record: &Record) -> u8 {
        if self.has_header_priority { u8::MAX - record.priority } else { 0 }
    }

    /// Whether a header that counts cannot be read.
    pub(super) fn is_invalid(&self, record: &Record) -> bool {
        (record.has_invalid_time && self.has_header_times)
            || (record.has_invalid_priority && self.has_header_priority)
    }
}
