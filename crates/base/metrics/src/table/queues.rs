//! Queues: share groups with a dead letter topic or a `queue.*` setting.

use crate::metric::metrics;

metrics! {
    /// Unfinished records, in the partitions that this broker leads and has loaded.
    DEPTH: Gauge "ottla_queue_depth" in "records" ["group", "topic"];
    /// Records that consumers have acquired.
    IN_FLIGHT: Gauge "ottla_queue_in_flight" in "records" ["group", "topic"];
    /// Records that wait for a delay or a back-off.
    DELAYED: Gauge "ottla_queue_delayed" in "records" ["group", "topic"];
    /// Delayed records in the timer index.
    TIMERS: Gauge "ottla_queue_timers" in "records" ["group", "topic"];
    /// Partitions in which records wait because of a limit: `locks`, `window`, `memory`, `timers`,
    /// `rebuild`.
    LIMITED: Gauge "ottla_queue_limited_partitions" in "partitions" ["group", "topic", "limit"];
    /// Records that wait to be written to the dead letter topic.
    DEAD_LETTERS_PENDING: Gauge "ottla_queue_dead_letters_pending" in "records" ["group", "topic"];
    /// Age of the oldest unfinished record; 0 without one.
    OLDEST_AGE: Gauge "ottla_queue_oldest_age_seconds" in "seconds" ["group", "topic"];
    /// Records that were given up, with or without a dead letter, by cause: `rejected`,
    /// `delivery_limit`, `expired`, `invalid_header`, `deleted_while_delayed`.
    DISCARDED: Counter "ottla_queue_discarded_total" in "records" ["group", "cause"];
    /// Dead letters written.
    DEAD_LETTERS: Counter "ottla_queue_dead_letters_total" in "records" ["group"];
    /// Attempts to write dead letters that failed. They are repeated.
    DEAD_LETTER_FAILURES: Counter "ottla_queue_dead_letter_failures_total" in "attempts" ["group"];
    /// Dead letters that were not written because they would have continued a cycle.
    DEAD_LETTER_CYCLES: Counter "ottla_queue_dead_letter_cycles_total" in "records" ["group"];
}
