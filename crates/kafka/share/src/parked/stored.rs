//! Lists, redrives and purges the parked records in a stored state.

use std::ops::Range;

use wire::parked::{Action, Parked};

use super::{PARKED, is_marked, is_parked, len, overlapping};
use crate::batch::{StateBatch, combine};
use crate::coordinator::ReadState;
use crate::queue::{finished, is_finished, listed, with_listed};

/// A record with this mark cannot be redriven: it could not be parked again.
const LAST_MARK: i16 = i16::MAX - (PARKED + 1);

/// The ranges of a state, including those in its checkpoint.
pub(super) fn ranges(state: &ReadState) -> Vec<StateBatch> {
    let earlier = state.checkpoint.iter().flat_map(listed);
    combine(earlier.chain(state.batches.iter().copied()), state.start_offset)
}

/// Replaces all marks by delivery counts.
pub(super) fn set_counts(state: &mut ReadState, count_of: impl Fn(i16) -> i16) {
    let counted = |it: StateBatch| {
        if is_marked(&it) {
            StateBatch { delivery_count: count_of(it.delivery_count), ..it }
        } else {
            it
        }
    };
    // A count in the checkpoint from before a mark would win over the new one.
    let all = ranges(state).into_iter().map(counted).collect();
    state.checkpoint = state.checkpoint.as_ref().map(|checkpoint| with_listed(checkpoint, |_| all));
    state.batches = state.batches.drain(..).map(counted).collect();
}

/// Hands the parked records of a state to a queue that has got a dead letter topic, as records
/// that have had all their attempts.
pub fn exhaust(state: &mut ReadState, delivery_count_limit: i16) {
    if ranges(state).iter().any(is_marked) {
        set_counts(state, |_| delivery_count_limit);
    }
}

/// The end of the unbroken run of `ranges` from `offset` on that are all passed over.
fn skip(ranges: &[StateBatch], mut offset: i64, is_passed: fn(&StateBatch) -> bool) -> i64 {
    for range in ranges {
        if range.first_offset != offset || !is_passed(range) {
            break;
        }
        offset = range.last_offset.saturating_add(1);
    }
    offset
}

pub fn list(state: &ReadState) -> Parked {
    let all = ranges(state);
    let parked = all.iter().filter(|it| is_parked(it));
    Parked {
        next_offset: skip(&all, state.start_offset, |it| is_finished(it) || is_parked(it)),
        ranges: parked.map(|it| it.first_offset..it.last_offset.saturating_add(1)).collect(),
    }
}

/// What a redrive or a purge has to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unparked {
    pub start_offset: i64,
    pub batches: Vec<StateBatch>,
    /// The number of offsets in `batches`.
    pub count: i64,
}

/// Redrives or purges the parked records among some offsets.
pub fn unpark(state: &ReadState, action: Action, offsets: &[Range<i64>]) -> Unparked {
    let all = ranges(state);
    let can_change = |it: &StateBatch| action == Action::Purge || it.delivery_count < LAST_MARK;
    let parked: Vec<StateBatch> =
        all.iter().copied().filter(is_parked).filter(can_change).collect();
    // Without overlaps, the number of changes is bounded by that of the ranges on both sides.
    let wanted = combine(offsets.iter().map(|it| finished((it.start, it.end - 1))), 0);
    let mut batches = Vec::new();
    for range in wanted {
        for parked in overlapping(&parked, range.first_offset, range.last_offset) {
            let first_offset = parked.first_offset.max(range.first_offset);
            let last_offset = parked.last_offset.min(range.last_offset);
            batches.push(match action {
                Action::Purge => finished((first_offset, last_offset)),
                Action::Redrive => {
                    let delivery_count = parked.delivery_count + 1;
                    StateBatch { first_offset, last_offset, delivery_count, ..*parked }
                }
            });
        }
    }
    let after = combine(all.into_iter().chain(batches.iter().copied()), state.start_offset);
    Unparked {
        start_offset: skip(&after, state.start_offset, is_finished),
        count: batches.iter().map(len).sum(),
        batches,
    }
}
