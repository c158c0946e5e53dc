//! What a task has read and sent, as one entry of its store.

use std::collections::BTreeMap;

use sql_scalar::{Datum, Error, Result};
use sql_types::Value;

use crate::state::{Bookkeeping, State, corrupt};
use crate::{Input, Store, Upsert, keys};

/// The last record of an input partition.
struct Position {
    offset: i64,
    time_ms: i64,
    /// Of all records up to it.
    time_ms_max: i64,
}

/// Stands for failing rows that another link counts.
const COUNTED_ELSEWHERE: i64 = -1;

/// The last batch from one task to another.
#[derive(Clone, Copy, Default)]
pub(super) struct Link {
    pub(super) stamp: i64,
    /// See [`Progress::failed_rows_for`].
    pub(super) failed_rows: i64,
    /// Whether the batch continues in the next record.
    pub(super) is_partial: bool,
}

/// By the partitions of the sender and the receiver.
type Links = BTreeMap<[i64; 2], Link>;

#[derive(Default)]
pub(super) struct Progress {
    pub(super) flushes: i64,
    /// Of this task alone.
    pub(super) failed_rows: i64,
    /// The tombstones that it has written to the view's topic.
    pub(super) deletions: i64,
    /// By input and partition.
    positions: BTreeMap<[i64; 2], Position>,
    pub(super) sent: Links,
    pub(super) received: Links,
}

pub(super) fn inconsistent(reason: &str) -> Error {
    let message = format!(
        "the view cannot continue because {reason}, as can happen after an unplanned failover or a \
         partial restore. Drop the materialized view and create it again"
    );
    Error::new("XX001", message)
}

/// Returns the rows of a view that have an error, from a store of its last stage. The
/// counts of that stage's partitions add up.
pub fn failed_rows(store: &mut dyn Store) -> Result<i64> {
    Ok(Progress::load(&mut State { store, books: &mut Bookkeeping::default() })?.all_failed_rows())
}

fn pack(records: &mut dyn Iterator<Item = [i64; 5]>) -> Value {
    Value::Array(records.flatten().map(Value::Bigint).collect())
}

fn unpack(value: &Value) -> impl Iterator<Item = [i64; 5]> {
    value.items().as_chunks::<5>().0.iter().map(|record| record.each_ref().map(Value::int))
}

impl Progress {
    pub(super) fn load(state: &mut State<'_>) -> Result<Self> {
        let Some(row) = state.get(keys::PROGRESS)? else { return Ok(Self::default()) };
        let [counts, positions, sent, received] = &row[..] else { return Err(corrupt()) };
        let [flushes, failed_rows, deletions, last_id, has_pieces] =
            unpack(counts).next().ok_or_else(corrupt)?;
        (state.books.last_id, state.books.has_pieces) = (last_id, has_pieces != 0);
        let mut progress = Self { flushes, failed_rows, deletions, ..Self::default() };
        for [input, partition, offset, time_ms, time_ms_max] in unpack(positions) {
            progress
                .positions
                .insert([input, partition], Position { offset, time_ms, time_ms_max });
        }
        for (links, stored) in [(&mut progress.sent, sent), (&mut progress.received, received)] {
            for [from, to, stamp, failed_rows, is_partial] in unpack(stored) {
                links.insert([from, to], Link { stamp, failed_rows, is_partial: is_partial != 0 });
            }
        }
        Ok(progress)
    }

    pub(super) fn save(&self, state: &mut State<'_>) -> Result<()> {
        let had_pieces = state.books.has_pieces;
        let counts = [
            self.flushes,
            self.failed_rows,
            self.deletions,
            state.books.last_id,
            had_pieces.into(),
        ];
        let mut positions = self
            .positions
            .iter()
            .map(|(at, it)| [at[0], at[1], it.offset, it.time_ms, it.time_ms_max]);
        let links = [&self.sent, &self.received].map(|links| {
            pack(
                &mut links
                    .iter()
                    .map(|(at, it)| [at[0], at[1], it.stamp, it.failed_rows, it.is_partial.into()]),
            )
        });
        state.put(
            keys::PROGRESS,
            &[&[pack(&mut [counts].into_iter()), pack(&mut positions)], &links],
        )?;
        // This entry may itself be the first in pieces.
        if state.books.has_pieces == had_pieces { Ok(()) } else { self.save(state) }
    }

    pub(super) fn all_failed_rows(&self) -> i64 {
        self.failed_rows + self.received.values().map(|link| link.failed_rows.max(0)).sum::<i64>()
    }

    pub(super) fn has_failing_sender(&self) -> bool {
        self.received.values().any(|link| link.failed_rows != 0)
    }

    /// Returns what a receiver is told of the failing rows of this task and of those before it. Only
    /// partition 0 gets their number, so that each is counted once.
    pub(super) fn failed_rows_for(&self, to: usize) -> i64 {
        match self.all_failed_rows() {
            count @ 1.. if to == 0 => count,
            ..=0 if !self.has_failing_sender() => 0,
            _ => COUNTED_ELSEWHERE,
        }
    }

    /// Describes the last record of each input partition.
    pub(super) fn last_records(&self, inputs: &[Input]) -> Vec<String> {
        let mut all = Vec::new();
        for (&[input, partition], Position { offset, .. }) in &self.positions {
            let name = inputs.get(input as usize).map_or("an input", |it| &it.scan.relation.name);
            all.push(format!("offset {offset} of partition {partition} of {name}"));
        }
        all
    }

    /// Moves to a record. Returns false if it was read before.
    pub(super) fn advance(&mut self, input: usize, record: &Upsert) -> Result<bool> {
        let &Upsert { time_ms, offset, partition, .. } = record;
        let start = Position { offset: -1, time_ms, time_ms_max: time_ms };
        let last = self.positions.entry([input as i64, partition.into()]).or_insert(start);
        if offset > last.offset {
            *last = Position { offset, time_ms, time_ms_max: time_ms.max(last.time_ms_max) };
            return Ok(true);
        }
        if time_ms > last.time_ms_max || offset == last.offset && time_ms != last.time_ms {
            return Err(inconsistent(&format!(
                "an input has lost records that were already processed (partition {partition} now has \
                 another record at offset {offset})"
            )));
        }
        Ok(false)
    }
}
