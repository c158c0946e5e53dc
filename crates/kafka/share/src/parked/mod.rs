//! Parked records: those that reached a delivery limit which nobody has set, in a group without a
//! dead letter topic.
//!
//! A parked record stays in its topic, so only those who may read the topic can read it. The
//! machines treat it as finished, and move on. [`Parking`] stands between a machine and the share
//! coordinator, and keeps the record unfinished in the stored state:
//!
//! ```text
//!  stored start offset                   the machine's start offset
//!         v                                        v
//!     ... | parked | finished | parked | finished  | in flight ...
//! ```
//!
//! A broker that knows nothing of this delivers a parked record again, and so does a cluster that was
//! restored with only the start offset.
//!
//! **Marks.** Of two stored ranges, the one with the higher delivery count wins, so a stored count
//! cannot go back to 0. A parked record is therefore stored as available, with a *mark* in place of
//! its count. The lowest four bits of a mark are all set while the record is parked. A redrive adds
//! one, and from then on those bits count the record's attempts, until it is parked again.
//!
//! `stored` reads and changes a stored state without a machine.

mod stored;

use std::ops::Range;

pub use self::stored::{Unparked, exhaust, list, unpark};
use crate::batch::{StateBatch, combine};
use crate::coordinator::{ReadState, Write};
use crate::partition::RecordState;
use crate::queue::{finished, is_finished, with_listed};

/// The lowest mark. Delivery counts stay below it, unless the group has no limit or a higher one.
pub const MARK_MIN: i16 = 1 << 14;
/// The bits of a mark that count the attempts since a redrive. With all of them, it means parked.
const PARKED: i16 = 0b1111;
/// With this many ranges of parked records, a share partition delivers no more records. Each
/// snapshot of its state has them all, and has to fit into one record.
const RANGES_MAX: usize = 5_000;

fn is_marked(batch: &StateBatch) -> bool {
    batch.delivery_state == RecordState::Available.id()
        && (MARK_MIN..i16::MAX).contains(&batch.delivery_count)
}

fn is_parked(batch: &StateBatch) -> bool {
    is_marked(batch) && batch.delivery_count & PARKED == PARKED
}

fn len(batch: &StateBatch) -> i64 {
    batch.last_offset - batch.first_offset + 1
}

/// The ranges of `sorted` that have offsets from `first` to `last`.
fn overlapping(sorted: &[StateBatch], first: i64, last: i64) -> impl Iterator<Item = &StateBatch> {
    let from = sorted.partition_point(|it| it.last_offset < first);
    sorted[from..].iter().take_while(move |it| it.first_offset <= last)
}

/// The parked and redriven records of a loaded share partition.
#[derive(Debug, Default)]
pub struct Parking {
    /// In order, with their marks.
    parked: Vec<StateBatch>,
    /// The number of offsets in `parked`.
    count: i64,
    /// In order, with their marks, until the machine's start offset has passed them.
    redriven: Vec<StateBatch>,
    /// The offsets below that are not parked are stored as finished, or are in `unwritten`.
    covered_offset: i64,
    /// Marks and finished ranges whose write has not succeeded yet.
    unwritten: Vec<StateBatch>,
}

impl Parking {
    /// Takes the marks out of a stored state. In what remains, parked records are finished, and
    /// redriven ones have the attempts since their redrive.
    pub fn load(state: &mut ReadState) -> Self {
        let marked = stored::ranges(state).into_iter().filter(is_marked);
        let (parked, redriven) = marked.partition::<Vec<_>, _>(is_parked);
        if !parked.is_empty() || !redriven.is_empty() {
            stored::set_counts(state, |mark| mark & PARKED);
            let hidden = parked.iter().map(|it| finished((it.first_offset, it.last_offset)));
            let batches = state.batches.iter().copied().chain(hidden);
            state.batches = combine(batches, state.start_offset);
        }
        Self {
            count: parked.iter().map(len).sum(),
            parked,
            redriven,
            covered_offset: state.start_offset,
            unwritten: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.parked.is_empty()
    }

    /// The first parked offset from `offset` on.
    pub fn first_from(&self, offset: i64) -> Option<i64> {
        overlapping(&self.parked, offset, i64::MAX).next().map(|it| it.first_offset.max(offset))
    }

    /// Whether deliveries have to wait for a redrive or a purge.
    pub fn is_full(&self) -> bool {
        self.parked.len() >= RANGES_MAX
    }

    /// Parks the `exhausted` offsets, and makes a write of the machine keep all parked records. The
    /// machine's writes must come here in order, each followed by [`written`](Self::written).
    pub fn apply(&mut self, write: &mut Write, exhausted: &[Range<i64>]) {
        self.park(exhausted);
        let machine_start = write.start_offset;
        let passed = self.redriven.partition_point(|it| it.last_offset < machine_start);
        self.redriven.drain(..passed);
        let covered_offset = self.covered_offset;
        self.covered_offset = covered_offset.max(machine_start);
        if self.parked.is_empty() && self.redriven.is_empty() {
            return;
        }
        let first_parked = self.parked.first().map_or(i64::MAX, |it| it.first_offset);
        let start = machine_start.min(first_parked);
        // A machine does not store what its start offset has passed, such as aborted records.
        let passed = self.around_parked([finished((covered_offset.max(start), machine_start - 1))]);
        self.unwritten = combine(self.unwritten.drain(..).chain(passed), start);
        let mut batches = self.around_parked(write.batches.drain(..));
        batches.append(&mut self.marked_attempts(&batches));
        write.batches = combine(batches.into_iter().chain(self.unwritten.iter().copied()), start);
        if let Some(checkpoint) = &mut write.checkpoint {
            *checkpoint = with_listed(checkpoint, |mut listed| {
                listed.push(finished((start, machine_start - 1)));
                let others = self.around_parked(listed);
                combine(others.into_iter().chain(self.parked.iter().copied()), start)
            });
        }
        // Parked records are not complete. The stored number could not fall after a redrive.
        let complete =
            i64::from(write.delivery_complete_count) + machine_start - start - self.count;
        write.delivery_complete_count = i32::try_from(complete.max(0)).unwrap_or(i32::MAX);
        write.start_offset = start;
    }

    /// Ends a write. After a failure, the next write has the marks again.
    pub fn written(&mut self, is_written: bool) {
        if is_written {
            self.unwritten.clear();
        }
    }

    fn park(&mut self, exhausted: &[Range<i64>]) {
        if exhausted.is_empty() {
            return;
        }
        let mark = |range: &Range<i64>| {
            let (first_offset, last_offset) = (range.start, range.end - 1);
            let earlier = overlapping(&self.redriven, first_offset, last_offset);
            let earlier = earlier.map(|it| it.delivery_count).max().unwrap_or(MARK_MIN);
            let delivery_state = RecordState::Available.id();
            let delivery_count = earlier | PARKED;
            StateBatch { first_offset, last_offset, delivery_state, delivery_count }
        };
        let marks: Vec<StateBatch> = exhausted.iter().map(mark).collect();
        self.unwritten.extend(&marks);
        self.parked = combine(self.parked.drain(..).chain(marks), 0);
        self.count = self.parked.iter().map(len).sum();
    }

    /// The attempts of the redriven records among ranges, as marks. A plain count would lose to the
    /// stored mark, and a record that crashes its only consumer would never be parked again.
    fn marked_attempts(&self, batches: &[StateBatch]) -> Vec<StateBatch> {
        let mut marks = Vec::new();
        for batch in batches.iter().filter(|it| it.delivery_state == RecordState::Available.id()) {
            let attempts = batch.delivery_count.clamp(0, PARKED - 1);
            for redriven in overlapping(&self.redriven, batch.first_offset, batch.last_offset) {
                marks.push(StateBatch {
                    first_offset: batch.first_offset.max(redriven.first_offset),
                    last_offset: batch.last_offset.min(redriven.last_offset),
                    delivery_count: (redriven.delivery_count & !PARKED) + attempts,
                    ..*batch
                });
            }
        }
        marks
    }

    /// Cuts the parked offsets out of ranges. Finished ranges get a count that wins over the marks of
    /// redriven records.
    fn around_parked(&self, batches: impl IntoIterator<Item = StateBatch>) -> Vec<StateBatch> {
        let mut parts = Vec::new();
        for batch in batches {
            let StateBatch { first_offset: first, last_offset: last, .. } = batch;
            let mut rest = if is_finished(&batch) { finished((first, last)) } else { batch };
            for parked in overlapping(&self.parked, first, last) {
                parts.push(StateBatch { last_offset: parked.first_offset - 1, ..rest });
                rest.first_offset = parked.last_offset + 1;
            }
            parts.push(rest);
        }
        parts.retain(|it| it.first_offset <= it.last_offset);
        parts
    }
}

#[cfg(test)]
mod tests {
    use wire::Uuid;
    use wire::parked::Action;

    use super::*;
    use crate::ShareKey;

    fn empty() -> ReadState {
        ReadState { state_epoch: 0, start_offset: 0, batches: Vec::new(), checkpoint: None }
    }

    /// The write of a machine that has finished all below `start_offset`.
    fn write(parking: &mut Parking, start_offset: i64, exhausted: Option<i64>) -> Write {
        let mut write = Write {
            key: ShareKey { group_id: "g".into(), topic_id: Uuid::ZERO, partition: 0 },
            state_epoch: 0,
            leader_epoch: 0,
            start_offset,
            delivery_complete_count: 0,
            batches: Vec::new(),
            checkpoint: None,
            exists: true,
        };
        parking.apply(&mut write, exhausted.map(|at| at..at + 1).as_slice());
        write
    }

    fn store(state: &mut ReadState, start_offset: i64, batches: Vec<StateBatch>) {
        state.start_offset = start_offset;
        state.batches = combine(state.batches.drain(..).chain(batches), start_offset);
    }

    #[test]
    fn the_write_after_a_failed_one_has_its_marks() {
        let mut state = empty();
        let mut parking = Parking::load(&mut state);
        write(&mut parking, 5, Some(3));
        parking.written(false);
        let next = write(&mut parking, 9, Some(7));
        assert_eq!(next.delivery_complete_count, 4);
        store(&mut state, next.start_offset, next.batches);
        let parked = list(&state);
        assert_eq!((state.start_offset, parked.next_offset), (3, 9));
        assert_eq!(parked.ranges, [3..4, 7..8]);
    }

    #[test]
    fn a_record_can_be_redriven_until_its_marks_run_out_and_then_stays_parked() {
        let mut state = empty();
        let mut redrives = 0;
        loop {
            let parks = write(&mut Parking::load(&mut state.clone()), 1, Some(0));
            store(&mut state, parks.start_offset, parks.batches);
            assert_eq!(list(&state).count(), 1);
            let redrive = unpark(&state, Action::Redrive, std::slice::from_ref(&(0..9)));
            if redrive.count == 0 {
                break;
            }
            store(&mut state, redrive.start_offset, redrive.batches);
            assert_eq!(list(&state).count(), 0);
            redrives += 1;
        }
        assert_eq!(redrives, 1_022);
    }

    #[test]
    fn neighbors_count_as_one_range_towards_the_bound() {
        for (step, is_full) in [(1, false), (2, true)] {
            let mut parking = Parking::default();
            let offsets = (0..RANGES_MAX as i64).map(|nth| nth * step);
            parking.park(&Vec::from_iter(offsets.map(|at| at..at + 1)));
            assert_eq!(parking.is_full(), is_full);
        }
    }
}
