//! The operators, and what they see of their task.

pub(crate) mod accumulator;
pub(crate) mod aggregate;
pub(crate) mod clock;
pub(crate) mod consolidate;
pub(crate) mod copies;
pub(crate) mod flat_map;
mod frames;
mod groups;
pub(crate) mod hash_join;
pub(crate) mod join;
pub(crate) mod map;
mod neighborhood;
pub(crate) mod sessions;
pub(crate) mod sort;
pub(crate) mod temporal;
mod timers;
pub(crate) mod top;
pub(crate) mod upsert;
pub(crate) mod watermark;
pub(crate) mod window;

use std::collections::BTreeMap;

use budget::Reservation;
use sql_algebra::SortKey;
use sql_scalar::{Env, Error, Result};
use sql_types::Value;

use crate::batch::{BATCH_BYTES, Batch, Unread, take_values};
use crate::failures::Failures;
use crate::graph::SLICE_WORK;
use crate::pending::ENTRY_BYTES;
use crate::spill::Spill;
use crate::state::{State, corrupt};
use crate::{Change, Row, keys, row_bytes};

/// The longest sort key in a view. The store's own limit is twice that.
const SORT_KEY_BYTES_MAX: usize = 32 << 10;

/// By side: changes that an operator has taken, and wants again.
pub(crate) type Returned = [Vec<Change>; 2];

/// After any other call, [`Self::resume`] is called until it returns false.
pub(crate) trait Operator: Send {
    /// Takes a change, without using the store. It may take the values out of the row. An error is
    /// that of the row, which has no effect.
    fn push(
        &mut self,
        _side: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        cx.emit(take_values(row), weight);
        Ok(())
    }

    /// Pushes rows until there is other work, or the slice ends. No operator replaces it: it is here
    /// so that each has its own copy, without a virtual call for a row.
    fn feed(&mut self, side: usize, rows: &mut Unread, cx: &mut Context<'_>) -> Result<()> {
        let bytes_max = self.bytes() + BATCH_BYTES;
        while let Some((row, weight)) = rows.next_row() {
            cx.work += 1;
            if let Err(error) = self.push(side, row, weight, cx) {
                cx.failures.add(error, weight);
            }
            // What it keeps of small rows can be large, and is reserved only after the slice.
            if self.bytes() > bytes_max {
                cx.work = cx.work.max(cx.work_max);
            }
            if cx.is_spent() || self.resume(cx)? {
                break;
            }
        }
        Ok(())
    }

    /// Does a little of the work that is due, and returns false if there was none. An error stops
    /// the query.
    fn resume(&mut self, _cx: &mut Context<'_>) -> Result<bool> {
        Ok(false)
    }

    /// Makes all that it has gathered due.
    fn flush(&mut self) {}

    /// Prepares the rows that exist without input. Returns true if it has no input at all.
    fn seed(&mut self) -> bool {
        false
    }

    /// A side is complete, in a query that runs once.
    fn end(&mut self, _side: usize, _cx: &mut Context<'_>) {}

    /// Whether further input would have no effect.
    fn is_satisfied(&self) -> bool {
        false
    }

    /// Returns itself if it can keep on disk what it gathers, in this kind of query.
    fn as_spill(&mut self, _is_once: bool) -> Option<&mut dyn Spill> {
        None
    }

    /// Returns the memory that [`Self::move_to_store`] would free.
    fn movable_bytes(&self) -> usize {
        0
    }

    /// Makes it keep its rows in the store, which can spill, from now on.
    fn move_to_store(&mut self) {}

    /// Prepares a commit of a view in the middle of the work. All that it holds must then be in the
    /// store, emitted, `returned`, or described by the result. It goes on with the last.
    ///
    /// This default does all its work. That suits an operator that may be flushed at any time, and
    /// whose output is no larger than what it has gathered or loaded.
    fn suspend(&mut self, _returned: &mut Returned, cx: &mut Context<'_>) -> Result<Row> {
        for is_flushed in [false, true] {
            if is_flushed {
                self.flush();
            }
            while self.resume(cx)? {
                cx.reserve(cx.out.bytes())?;
            }
        }
        Ok(Row::new())
    }

    /// Takes up the work that a result of [`Self::suspend`] describes.
    fn restore_position(&mut self, _position: &[Value], _cx: &mut Context<'_>) -> Result<()> {
        Err(corrupt())
    }

    /// Returns the memory that it has gathered outside the store.
    fn bytes(&self) -> usize {
        0
    }

    /// Returns the memory of further rows, which it is passing on. The pool counts them, but not
    /// the limit of a query: its state spills at half of that, which leaves them room.
    fn buffer_bytes(&self) -> usize {
        0
    }
}

pub(crate) struct Context<'a> {
    pub(crate) state: State<'a>,
    pub(crate) env: &'a Env,
    pub(crate) failures: &'a mut Failures,
    pub(crate) prefix: [u8; 2],
    pub(crate) is_once: bool,
    pub(crate) bytes_max: usize,
    /// It is given back after the slice.
    pub(crate) loaded: &'a mut Reservation,
    pub(crate) out: Batch,
    pub(crate) work: usize,
    pub(crate) work_max: usize,
}

impl Context<'_> {
    #[inline]
    pub(crate) fn is_spent(&self) -> bool {
        self.work >= self.work_max || self.out.is_full()
    }

    /// Counts memory that the operator reports after the slice, which thus ends before that is much.
    fn gather(&mut self, bytes: usize) {
        self.work += bytes / (BATCH_BYTES / SLICE_WORK);
    }

    /// Reserves for memory that the operator holds in this slice and has not reported.
    fn reserve(&mut self, bytes: usize) -> Result<()> {
        if bytes > self.loaded.bytes() + BATCH_BYTES {
            self.loaded.try_resize(bytes)?;
        }
        Ok(())
    }

    /// As [`Self::reserve`], for rows that it has to have in memory together.
    fn load(&mut self, bytes: usize) -> Result<()> {
        check_memory(bytes, self.bytes_max)?;
        self.reserve(bytes)
    }

    fn is_view(&self) -> bool {
        self.state.books.value_bytes_max.is_some()
    }

    #[inline]
    fn emit(&mut self, row: impl IntoIterator<Item = Value>, weight: i64) {
        if weight != 0 {
            self.out.add(row, weight);
        }
    }

    fn emit_or_fail(&mut self, row: Result<Row>, weight: i64) {
        match row {
            Ok(row) => self.emit(row, weight),
            Err(error) => self.failures.add(error, weight),
        }
    }

    /// Emits the next of some changes. Returns false if there is none.
    fn emit_next(&mut self, changes: &mut std::vec::IntoIter<Change>) -> bool {
        changes.next().map(|(row, weight)| self.emit(row, weight)).is_some()
    }

    /// Returns the key of one of the operator's entries.
    fn key(&self, kind: u8, group: &[u8], rest: &[u8]) -> Vec<u8> {
        [&self.prefix[..], &[kind], group, rest].concat()
    }

    fn check_sort_key(&self, key: &[u8]) -> Result<()> {
        if key.len() > SORT_KEY_BYTES_MAX && self.is_view() {
            let message =
                format!("a materialized view cannot sort by more than {SORT_KEY_BYTES_MAX} bytes");
            return Err(Error::new("54000", message));
        }
        Ok(())
    }

    /// Returns a row's sort key and identity. In a query that runs once, peers keep their order.
    fn position(&mut self, order: &[SortKey], row: &[Value]) -> Result<Vec<u8>> {
        let mut key = Vec::with_capacity(48);
        keys::append_order(order, row, self.env, &mut key)?;
        self.check_sort_key(&key)?;
        if self.is_once {
            key.extend(i128::from(self.state.next_id()).to_be_bytes());
        } else {
            key.extend(self.state.identity(row));
        }
        Ok(key)
    }
}

/// Changes in the order of their entries' keys.
#[derive(Default)]
pub(crate) struct Sorted(BTreeMap<Vec<u8>, Change>);

impl Sorted {
    /// Returns the memory that this has added.
    fn add(&mut self, key: Vec<u8>, row: Row, weight: i64) -> usize {
        // Even a map with one entry allocates a whole node.
        let overhead = if self.0.is_empty() { 10 * ENTRY_BYTES } else { ENTRY_BYTES };
        let (bytes, before) = (overhead + key.len() + row_bytes(&row), self.0.len());
        self.0.entry(key).or_insert((row, 0)).1 += weight;
        bytes * (self.0.len() - before)
    }

    fn into_changes(self) -> impl Iterator<Item = (Vec<u8>, Change)> {
        self.0.into_iter().filter(|(_, (_, weight))| *weight != 0)
    }
}

pub(crate) fn check_memory(bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let message =
        format!("out of memory: the query needs more than its limit of {bytes_max} bytes");
    Err(Error::new("53200", message).with_hint("Filter the input, or use a materialized view."))
}
