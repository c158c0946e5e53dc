//! Changes that wait in the store for their time.
//!
//! An entry's key has the time and a name, and its value a row and a weight, which may be negative.
//! The operators that use them are flushed only with all others, because a flush fires them.

use bytes::Bytes;
use sql_scalar::Result;

use super::Context;
use crate::graph::GATHERED_BYTES_MAX;
use crate::pending::Pending;
use crate::state::{Cursor, corrupt, pop_number};
use crate::{Change, keys, row_bytes};

/// Where the time and the name begin in a key.
const TIME_AT: usize = 3;
const NAME_AT: usize = TIME_AT + size_of::<i64>();

pub(super) enum Step {
    Idle,
    Busy,
    /// This timer was removed.
    Due {
        time: i64,
        name: Bytes,
        change: Change,
    },
}

pub(super) struct Timers {
    pending: Pending<Change>,
    /// No timer is earlier. A scan starts here, after the tombstones of those that have fired.
    earliest: i64,
    is_flushed: bool,
    /// With the time before which timers are due.
    firing: Option<(Cursor, i64)>,
}

impl Timers {
    pub(super) fn new() -> Self {
        Self { pending: Pending::default(), earliest: i64::MIN, is_flushed: false, firing: None }
    }

    /// The weights of one time and name add up.
    pub(super) fn add(&mut self, time: i64, name: &[u8], change: Change) {
        let (known, bytes) = self.pending.entry(&[&keys::number(time)[..], name].concat());
        if known.1 == 0 {
            *bytes += row_bytes(&change.0);
            known.0 = change.0;
        }
        known.1 += change.1;
        self.earliest = self.earliest.min(time);
    }

    pub(super) fn flush(&mut self) {
        self.pending.flush();
        self.is_flushed = true;
    }

    pub(super) fn bytes(&self) -> usize {
        self.pending.bytes
    }

    pub(super) fn earliest(&self) -> Option<i64> {
        Some(self.earliest).filter(|time| *time < i64::MAX)
    }

    /// Stores a flushed timer. Returns false if there is none.
    fn store_next(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((key, (row, weight))) = self.pending.next() else { return Ok(false) };
        if weight != 0 {
            let key = cx.key(0, &key, &[]);
            let stored = cx.state.get(&key)?.as_mut().map_or(0, pop_number);
            cx.state.put_copies(&key, &row, stored + weight)?;
        }
        Ok(true)
    }

    /// Stores all timers, and leaves those that are due to the next flush.
    pub(super) fn suspend(&mut self, cx: &mut Context<'_>) -> Result<()> {
        while self.store_next(cx)? {}
        self.pending.flush();
        while self.store_next(cx)? {}
        self.is_flushed = false;
        self.firing = None;
        Ok(())
    }

    /// Stores one timer, or after a flush removes the next one that is earlier than `before`.
    pub(super) fn step(
        &mut self,
        before: &dyn Fn(&Context<'_>) -> i64,
        cx: &mut Context<'_>,
    ) -> Result<Step> {
        if self.store_next(cx)? {
            return Ok(Step::Busy);
        }
        if self.pending.bytes > GATHERED_BYTES_MAX {
            self.pending.flush();
            return Ok(Step::Busy);
        }
        if std::mem::take(&mut self.is_flushed) {
            let (before, from) = (before(cx), keys::number(self.earliest));
            self.firing = (self.earliest < before)
                .then(|| (Cursor::starting(&cx.key(0, &[], &[]), &from), before));
        }
        let Some((cursor, before)) = &mut self.firing else { return Ok(Step::Idle) };
        self.earliest = i64::MAX;
        if let Some((key, mut row)) = cursor.next(&mut cx.state)? {
            let time = key[TIME_AT..].first_chunk::<8>().ok_or_else(corrupt)?;
            self.earliest = i64::from_be_bytes(*time) ^ i64::MIN;
            if self.earliest < *before {
                cx.state.delete(&key)?;
                let (weight, name) = (pop_number(&mut row), key.slice(NAME_AT..));
                return Ok(Step::Due { time: self.earliest, name, change: (row, weight) });
            }
        }
        self.firing = None;
        Ok(Step::Idle)
    }

    /// Does a step, and emits the change that is due. Returns false if there was no work.
    pub(super) fn emit(
        &mut self,
        before: &dyn Fn(&Context<'_>) -> i64,
        cx: &mut Context<'_>,
    ) -> Result<bool> {
        match self.step(before, cx)? {
            Step::Idle => return Ok(false),
            Step::Busy => {}
            Step::Due { change, .. } => cx.emit(change.0, change.1),
        }
        Ok(true)
    }
}
