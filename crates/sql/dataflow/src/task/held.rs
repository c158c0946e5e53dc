//! Holds the results of a view back until their epoch ends, and while a row fails.
//!
//! They stay in memory unless a commit comes first or they are many. Then they go to the store,
//! beside the rows that readers see, so a long epoch needs neither memory nor a long transaction.

use sql_scalar::Result;

use super::results::merge;
use super::{Host, Task};
use crate::batch::chunks;
use crate::graph::GATHERED_BYTES_MAX;
use crate::state::{Cursor, add_copies, decode_changes, encode_changes, pop_number};
use crate::{Change, keys, row_bytes};

/// An epoch with more stored results takes several transactions, since one could time out.
const WRITTEN_ROWS_MAX: usize = if cfg!(test) { 5 } else { 50_000 };
/// The appended rows in one entry of the store.
const CHUNK_ROWS: usize = 64;

/// The suffixes of keys of the store, with their results.
type Part = Vec<(Vec<u8>, Vec<Change>)>;

#[derive(Default)]
pub(super) struct Held {
    /// Of a view without a key.
    appended: Vec<Change>,
    bytes: usize,
    /// The writes to the store in this epoch.
    pub(super) spills: i64,
    /// No entry is left before this key, so a scan need not pass their tombstones.
    written_to: Vec<u8>,
}

/// Returns the size of all records of a row without a key.
fn appended_bytes((row, copies): &Change) -> usize {
    row_bytes(row).saturating_mul(copies.unsigned_abs() as usize)
}

/// Keeps the copies of appended rows that begin within `room`, and returns the others.
fn split_off(changes: &mut Vec<Change>, room: &mut usize) -> Vec<Change> {
    for index in 0..changes.len() {
        if *room == 0 {
            return changes.split_off(index);
        }
        let fitting = room.div_ceil(row_bytes(&changes[index].0)) as i64;
        *room = room.saturating_sub(appended_bytes(&changes[index]));
        if fitting < changes[index].1 {
            let mut rest = changes[index..].to_vec();
            rest[0].1 -= fitting;
            changes[index].1 = fitting;
            changes.truncate(index + 1);
            return rest;
        }
    }
    Vec::new()
}

impl Task {
    pub(super) fn holds_results(&self) -> bool {
        let Held { appended, spills, .. } = &self.epochs.held;
        self.epochs.writing == 0
            && (self.plan.has_epochs || *spills > 0 || !appended.is_empty() || self.is_blocked())
    }

    fn held_key(&self, suffix: &[u8]) -> Vec<u8> {
        [keys::HELD, &keys::number(self.epochs.done), suffix].concat()
    }

    /// Publishes or holds rows of a view without a key.
    pub(super) fn append(&mut self, changes: Vec<Change>, host: &mut dyn Host) -> Result<()> {
        let bytes = changes.iter().map(appended_bytes).fold(0, usize::saturating_add);
        // The copies of one row can be more than a transaction takes.
        let copies = changes.iter().filter(|it| it.1 > 1).map(appended_bytes);
        let copied_bytes = copies.fold(0, usize::saturating_add);
        let is_large = copied_bytes > self.piece.bytes_max() && host.are_nodes_upgraded();
        if !self.holds_results() && !(is_large && self.epochs.writing == 0) {
            let written_bytes = &mut self.graph.books.written_bytes;
            *written_bytes += copied_bytes.min(usize::MAX / 4);
            self.charge()?;
            return self.write_appended(changes, host);
        }
        let held = &mut self.epochs.held;
        held.bytes = held.bytes.saturating_add(bytes);
        held.appended.extend(changes);
        if held.bytes > 2 * GATHERED_BYTES_MAX { self.store_held(host) } else { Ok(()) }
    }

    /// Moves the results from memory to the store.
    pub(super) fn store_held(&mut self, host: &mut dyn Host) -> Result<()> {
        let mut pending = std::mem::take(&mut self.results.pending);
        pending.flush();
        while let Some((key, changes)) = pending.next() {
            let entry = self.held_key(&key);
            let mut all = self.take_unpublished(&key, host)?;
            let held = decode_changes(&self.graph.state(host).get(&entry)?.unwrap_or_default());
            held.into_iter().chain(changes).for_each(|change| merge(&mut all, change));
            if !self.plan.skips_failures {
                self.check_held(&key, &all, host)?;
            }
            let mut state = self.graph.state(host);
            if all.is_empty() {
                state.delete(&entry)?
            } else {
                state.put(&entry, &[&encode_changes(&all)])?
            }
            self.epochs.held.spills += 1;
        }
        self.epochs.held.bytes = 0;
        for chunk in chunks(&std::mem::take(&mut self.epochs.held.appended), CHUNK_ROWS) {
            let key = self.held_key(&keys::number(self.epochs.held.spills));
            self.graph.state(host).put(&key, &[&encode_changes(chunk)])?;
            self.epochs.held.spills += 1;
        }
        Ok(())
    }

    /// Begins to write what was held back for failing rows, unless the end of an epoch will do that.
    /// The operators must be flushed.
    pub(super) fn release(&mut self, host: &mut dyn Host) -> Result<()> {
        if self.epochs.writing > 0 || self.is_blocked() {
            return Ok(());
        }
        if !self.plan.has_epochs && self.epochs.held.spills > 0 {
            return self.write_epoch(self.epochs.done + 1, host);
        }
        // A view that has begun to skip rows gets no further epoch without input.
        let Some(stall) = self.epochs.stall.filter(|_| self.plan.skips_failures) else {
            return Ok(());
        };
        if stall.time == self.epochs.done {
            self.epochs.stall = None;
        } else if stall.is_current && self.graph.books.time.clock_ms <= stall.time {
            self.epochs.exact_since = stall.time;
            self.write_epoch(stall.time, host)?;
        }
        Ok(())
    }

    /// Begins to write the results of an epoch. They must be all in memory, or all in the store.
    pub(super) fn write_epoch(&mut self, time: i64, host: &mut dyn Host) -> Result<()> {
        self.epochs.stall = None;
        self.epochs.writing = time;
        self.write_held(host)
    }

    /// Writes as many as fit a transaction. The epoch is done after the last.
    pub(super) fn write_held(&mut self, host: &mut dyn Host) -> Result<()> {
        if self.plan.has_epochs {
            host.set_epoch(self.epochs.writing);
        }
        self.write_results(true, host)?;
        let appended = std::mem::take(&mut self.epochs.held.appended);
        self.write_appended(appended, host)?;
        let mut part = Part::new();
        let mut next = None;
        if self.epochs.held.spills > 0 {
            let mut room = self.piece.reserve_results();
            next = self.take_part(&mut part, &mut room, host)?;
            self.piece.release_results(room);
        }
        if next.is_some() && self.plan.has_epochs {
            host.continue_epoch();
        }
        for (suffix, changes) in part {
            if self.plan.is_keyed() {
                self.write_result(&[keys::RESULTS, &suffix].concat(), changes, host)?;
            } else {
                self.write_appended(changes, host)?;
            }
        }
        if let Some(next) = next {
            self.epochs.held.written_to = next;
            return Ok(());
        }
        self.epochs.done = std::mem::take(&mut self.epochs.writing);
        self.epochs.held = Held::default();
        Ok(())
    }

    /// Moves the results of the next transaction out of the store. Returns the suffix of the first key
    /// that has further ones.
    fn take_part(
        &mut self,
        part: &mut Part,
        room: &mut usize,
        host: &mut dyn Host,
    ) -> Result<Option<Vec<u8>>> {
        let (prefix, is_keyed, mut rows) = (self.held_key(&[]), self.plan.is_keyed(), 0);
        let mut cursor = Cursor::starting(&prefix, &self.epochs.held.written_to);
        let state = &mut self.graph.state(host);
        while let Some((key, stored)) = cursor.next(state)? {
            let suffix = key[prefix.len()..].to_vec();
            if rows >= WRITTEN_ROWS_MAX || *room == 0 {
                return Ok(Some(suffix));
            }
            let mut changes = decode_changes(&stored);
            if is_keyed {
                *room = room.saturating_sub(row_bytes(&stored));
                rows += 1;
            } else {
                let rest = split_off(&mut changes, room);
                rows += changes.len();
                if !rest.is_empty() {
                    state.put(&key, &[&encode_changes(&rest)])?;
                    part.push((suffix.clone(), changes));
                    return Ok(Some(suffix));
                }
            }
            state.delete(&key)?;
            part.push((suffix, changes));
        }
        Ok(None)
    }

    /// Publishes rows of a view without a key.
    fn write_appended(&mut self, changes: Vec<Change>, host: &mut dyn Host) -> Result<()> {
        for (mut row, weight) in changes {
            if self.plan.sends_timestamps {
                host.set_timestamp(pop_number(&mut row));
            }
            for _ in 0..add_copies(0, weight)? {
                match host.publish(&row, false)? {
                    None => {}
                    Some(error) if self.plan.skips_failures => self.graph.failures.add(error, 1),
                    // Such a row is never retracted.
                    Some(error) => return Err(host.stop(error)),
                }
            }
        }
        Ok(())
    }
}
