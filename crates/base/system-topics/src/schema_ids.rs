//! The gap in schema IDs that a registry leaves when it takes over from another.
//!
//! Producers cache IDs, also those that only the old registry has assigned. Without the gap, consumers
//! would decode their records with whichever schema got the ID next.

/// The key of a reservation in a schema topic. Its JSON value has the highest reserved ID in `id`, where a
/// schema's has its own. Other registries ignore a `NOOP` record.
pub const RESERVATION_KEY: &str = r#"{"keytype":"NOOP","magic":0,"ottla":"reserved-ids"}"#;
/// The old registry is assumed to have at most this many schemas that a recent copy lacks.
pub const GAP: i32 = 1_000;
/// A reservation applies to all contexts, so one imported ID above this must not use up theirs.
const ID_MAX: i32 = i32::MAX / 2;

/// Returns the ID after which the gap begins, or 0 if there is none.
pub fn highest(used: impl IntoIterator<Item = i32>) -> i32 {
    used.into_iter().filter(|id| *id <= ID_MAX).fold(0, i32::max)
}
