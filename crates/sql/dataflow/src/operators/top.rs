//! Maintains the rows of each partition up to a rank.
//!
//! Rows are stored in order. A *level* is what enters or leaves the result together: a distinct row
//! for `row_number`, and otherwise a group of peers, which has an entry that counts its rows. Each
//! partition stores where its result ends. A change moves that boundary to a neighboring level, so
//! its cost depends neither on the partition's size nor on the limit.

use sql_algebra::{Ranking, TopN};
use sql_scalar::{Datum, Result};
use sql_types::Value;

use super::{Context, Operator, Sorted, sort};
use crate::batch::take_row;
use crate::pending::{Bag, Pending};
use crate::state::{Cursor, corrupt, pop_number};
use crate::{Change, Row, keys};

const BOUNDARIES: u8 = 0;
const ROWS: u8 = 1;
const PEERS: u8 = 2;

pub(crate) struct Top {
    top: TopN,
    is_append_only: bool,
    pending: Pending<Sorted>,
    due: std::vec::IntoIter<Change>,
    key: Vec<u8>,
}

/// One partition while it is changed.
struct Partition<'a, 'b> {
    cx: &'a mut Context<'b>,
    ranking: Ranking,
    limit: i64,
    /// Rows beyond the boundary cannot return, and are not kept.
    is_append_only: bool,
    /// The prefixes of the entries.
    rows: Vec<u8>,
    levels: Vec<u8>,
    /// The levels with lesser keys are in the result.
    end: Vec<u8>,
    /// The ranks that they take.
    taken: i64,
    out: Bag,
}

impl Partition<'_, '_> {
    /// Returns the ranks that a level with so many rows takes.
    fn size(&self, rows: i64) -> i64 {
        if self.ranking == Ranking::DenseRank { rows.signum() } else { rows }
    }

    fn change(&mut self, key: &[u8], (row, weight): Change) -> Result<()> {
        let has_peers = self.ranking != Ranking::RowNumber;
        let level = if has_peers { keys::without_identity(key) } else { key };
        if self.is_append_only && level >= &self.end[..] {
            if self.taken >= self.limit {
                return Ok(());
            }
            self.end = keys::successor(level);
        }
        let (mut old, mut new) = self.cx.state.add(&[&self.rows, key].concat(), &row, weight)?;
        if has_peers {
            (old, new) = self.cx.state.add(&[&self.levels, level].concat(), &[], weight)?;
        }
        if level < &self.end[..] {
            self.taken += self.size(new) - self.size(old);
            self.out.add(row, weight);
        }
        if self.is_append_only { self.shrink() } else { Ok(()) }
    }

    fn grow(&mut self) -> Result<()> {
        let mut later = Cursor::starting(&self.levels, &self.end);
        while self.taken < self.limit
            && let Some((key, entry)) = later.next(&mut self.cx.state)?
        {
            self.end = keys::successor(&key[self.levels.len()..]);
            self.cross(&key, entry, 1)?;
        }
        Ok(())
    }

    fn shrink(&mut self) -> Result<()> {
        let mut earlier = Cursor::before(&self.levels, &self.end);
        while self.taken > self.limit {
            let (key, entry) = earlier.next(&mut self.cx.state)?.ok_or_else(corrupt)?;
            if self.taken - self.size(entry.last().map_or(0, Datum::int)) < self.limit {
                break;
            }
            self.end = key[self.levels.len()..].to_vec();
            self.cross(&key, entry, -1)?;
        }
        Ok(())
    }

    /// Moves a level into the result, or out of it.
    fn cross(&mut self, key: &[u8], mut entry: Row, sign: i64) -> Result<()> {
        let rows = pop_number(&mut entry);
        self.taken += sign * self.size(rows);
        if self.is_append_only {
            self.cx.state.delete(key)?;
        }
        if self.ranking == Ranking::RowNumber {
            self.out.add(entry, sign * rows);
            return self.cx.reserve(self.out.bytes);
        }
        let mut peers = Cursor::all([&self.rows, &key[self.levels.len()..]].concat());
        while let Some((key, mut row)) = peers.next(&mut self.cx.state)? {
            let copies = pop_number(&mut row);
            self.out.add(row, sign * copies);
            if self.is_append_only {
                self.cx.state.delete(&key)?;
            }
            self.cx.reserve(self.out.bytes)?;
        }
        Ok(())
    }

    /// Adds or removes the copies of the last row that `row_number` puts beyond the limit.
    fn count_excess(&mut self, sign: i64) -> Result<()> {
        if self.ranking == Ranking::RowNumber && self.taken > self.limit {
            let last = Cursor::before(&self.rows, &self.end).next(&mut self.cx.state)?;
            let (_, mut row) = last.ok_or_else(corrupt)?;
            row.pop();
            self.out.add(row, sign * (self.taken - self.limit));
        }
        Ok(())
    }
}

impl Top {
    /// `top` has a limit, but neither an offset nor a rank column.
    pub(crate) fn new(top: TopN, is_append_only: bool) -> Self {
        Self {
            top,
            is_append_only,
            pending: Pending::default(),
            due: Vec::new().into_iter(),
            key: Vec::new(),
        }
    }

    fn apply(&self, group: &[u8], changes: Sorted, cx: &mut Context<'_>) -> Result<Vec<Change>> {
        let (key, ranking) = (cx.key(BOUNDARIES, group, &[]), self.top.ranking);
        let mut boundary = cx.state.get(&key)?.unwrap_or_default();
        let (taken, end) = (pop_number(&mut boundary), boundary.pop().unwrap_or_default());
        cx.work += changes.0.len();
        let mut partition = Partition {
            ranking,
            limit: sort::ranks(&self.top).1,
            is_append_only: self.is_append_only,
            rows: cx.key(ROWS, group, &[]),
            levels: cx.key(if ranking == Ranking::RowNumber { ROWS } else { PEERS }, group, &[]),
            end: end.bytes().to_vec(),
            taken,
            out: Bag::default(),
            cx,
        };
        partition.count_excess(1)?;
        changes.into_changes().try_for_each(|(key, change)| partition.change(&key, change))?;
        if !self.is_append_only {
            partition.grow()?;
            partition.shrink()?;
        }
        partition.count_excess(-1)?;
        if partition.taken != taken || partition.end != end.bytes() {
            partition.cx.state.put_copies(
                &key,
                &[Value::Bytes(partition.end.into())],
                partition.taken,
            )?;
        }
        Ok(partition.out.take())
    }
}

impl Operator for Top {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        keys::group(&self.top.partition, row, cx.env, &mut self.key)?;
        let position = cx.position(&self.top.order, row)?;
        let (changes, bytes) = self.pending.entry(&self.key);
        *bytes += changes.add(position, take_row(row), weight);
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if !cx.emit_next(&mut self.due) {
            let Some((group, changes)) = self.pending.next() else { return Ok(false) };
            self.due = self.apply(&group, changes, cx)?.into_iter();
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes
    }
}
