//! Carries out a plan one step at a time, for callers that keep no state between the steps.

use client_core::{Admin, Error, Partitions};

use crate::layout::Move;
use crate::survey::{Survey, is_unknown_topic};
use crate::throttle;

/// Partitions whose records are copied at the same time. Few, so that an interruption leaves little
/// behind.
pub const COPIES_MAX: usize = 20;
/// Changes without copies in one request.
pub const CHANGES_MAX: usize = 500;
/// Partitions up to this size are copied at once, so that many small ones do not take long.
const SMALL_BYTES: u64 = 1 << 20;

/// Starts as many of the moves as there is room for, limited to `rate` bytes per second. Returns
/// the number of partitions that are moving or waiting; with 0, the throttle has been lifted.
///
/// # Errors
/// The cluster refuses a move or does not answer.
pub async fn advance(
    admin: &Admin,
    survey: &Survey,
    moves: &[Move],
    rate: u64,
) -> Result<usize, Error> {
    advance_as(admin, survey, moves, rate, throttle::COMMAND).await
}

/// The same as [`advance`], for the topics that grow with the cluster.
///
/// # Errors
/// The cluster refuses a move or does not answer.
pub async fn advance_growth(
    admin: &Admin,
    survey: &Survey,
    moves: &[Move],
    rate: u64,
) -> Result<usize, Error> {
    advance_as(admin, survey, moves, rate, throttle::GROWTH).await
}

async fn advance_as(
    admin: &Admin,
    survey: &Survey,
    moves: &[Move],
    rate: u64,
    mark: &str,
) -> Result<usize, Error> {
    let begun = survey.begun();
    let key = |change: &Move| (change.topic.clone(), change.index);
    let waiting: Vec<&Move> = moves.iter().filter(|it| !begun.contains_key(&key(it))).collect();
    if begun.is_empty() && waiting.is_empty() {
        throttle::lift(admin).await?;
        return Ok(0);
    }
    let is_large = |change: &&Move| change.copies_records() && change.bytes > SMALL_BYTES;
    let room = COPIES_MAX.saturating_sub(begun.values().filter(is_large).count());
    let large = waiting.iter().copied().filter(is_large).take(room);
    let small = waiting.iter().copied().filter(|change| !is_large(change));
    let small: Vec<&Move> = small.take(CHANGES_MAX.saturating_sub(begun.len())).collect();
    let large: Vec<Move> = large.cloned().collect();
    if !large.is_empty() {
        // The records of partitions that have arrived would go on using up the throttle.
        throttle::lift(admin).await?;
        throttle::limit_as(admin, rate, mark).await?;
        throttle::cover_as(admin, &large, mark).await?;
    }
    let targets = large.iter().chain(small).map(|change| (key(change), Some(change.to.clone())));
    let targets: Partitions<Option<Vec<i32>>> = targets.collect();
    if !targets.is_empty() {
        for result in admin.alter_partition_reassignments(targets, true).await?.into_values() {
            result.or_else(|error| if is_unknown_topic(&error) { Ok(()) } else { Err(error) })?;
        }
    }
    Ok(begun.len() + waiting.len())
}
