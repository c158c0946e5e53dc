//! The new range of schema IDs that a registry begins when it takes over from another.
//!
//! Producers cache IDs, also those that only the old registry has assigned. A range begins at the
//! number of seconds since 2020, so it needs no knowledge of what was lost.

/// The key of the record that begins a range, after the `id` of its JSON value. Other registries ignore
/// a `NOOP` record.
pub const RESERVATION_KEY: &str = r#"{"keytype":"NOOP","magic":0,"ottla":"reserved-ids"}"#;
/// The distance from known IDs that are ahead of the clock.
pub const MARGIN: i32 = 1_000;
const EPOCH_MS: i64 = 1_577_836_800_000;
/// A range applies to all contexts, so a wrong clock or one imported ID must not use up their IDs.
const START_MAX: i32 = i32::MAX / 2;

/// The ID after which a range begins that is opened at this time.
pub fn range_start(wall_ms: i64) -> i32 {
    (wall_ms.saturating_sub(EPOCH_MS) / 1_000).clamp(MARGIN.into(), START_MAX.into()) as i32
}

/// Returns the highest ID that a range may begin after, or 0.
pub fn highest(used: impl IntoIterator<Item = i32>) -> i32 {
    used.into_iter().filter(|id| *id <= START_MAX).fold(0, i32::max)
}
