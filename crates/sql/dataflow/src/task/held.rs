//! Holds the results of a view back until their epoch ends, and while a row fails.
//!
//! They stay in memory unless a commit comes first or they are many. Then they go to the store,
//! beside the rows that readers see, so a long epoch needs neither memory nor a long transaction.

use sql_scalar::{Datum, Result};
use sql_types::Value;

use super::results::merge;
use super::{Host, Task};
use crate::graph::GATHERED_BYTES_MAX;
use crate::state::{Cursor, add_copies, pop_number};
use crate::{Change, Row, keys, row_bytes};

/// An epoch with more stored results takes several transactions, since one could time out.
const WRITTEN_ROWS_MAX: usize = if cfg!(test) { 5 } else { 50_000 };
const WRITTEN_BYTES_MAX: usize = 64 << 20;
/// The appended rows in one entry of the store.
const CHUNK_ROWS: usize = 64;

/// Keys of the store, with their results.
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

fn encode(changes: &[Change]) -> Row {
    changes.iter().flat_map(|it| [Value::Struct(it.0[..].into()), Value::Bigint(it.1)]).collect()
}

fn decode(stored: &[Value]) -> Vec<Change> {
    stored.as_chunks().0.iter().map(|[row, count]| (row.items().to_vec(), count.int())).collect()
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

    pub(super) fn hold_appended(
        &mut self,
        changes: Vec<Change>,
        host: &mut dyn Host,
    ) -> Result<()> {
        let held = &mut self.epochs.held;
        held.bytes += changes.iter().map(|it| row_bytes(&it.0)).sum::<usize>();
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
            let held = decode(&self.graph.state(host).get(&entry)?.unwrap_or_default());
            held.into_iter().chain(changes).for_each(|change| merge(&mut all, change));
            if !self.plan.skips_failures {
                self.check_held(&key, &all, host)?;
            }
            let mut state = self.graph.state(host);
            if all.is_empty() {
                state.delete(&entry)?
            } else {
                state.put(&entry, &[&encode(&all)])?
            }
            self.epochs.held.spills += 1;
        }
        self.epochs.held.bytes = 0;
        for chunk in std::mem::take(&mut self.epochs.held.appended).chunks(CHUNK_ROWS) {
            let key = self.held_key(&keys::number(self.epochs.held.spills));
            self.graph.state(host).put(&key, &[&encode(chunk)])?;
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
        let prefix = self.held_key(&[]);
        let (part, next) = self.read_part(&prefix, host)?;
        if next.is_some() && self.plan.has_epochs {
            host.continue_epoch();
        }
        for (key, changes) in part {
            self.graph.state(host).delete(&key)?;
            if self.plan.is_keyed() {
                self.write_result(&[keys::RESULTS, &key[prefix.len()..]].concat(), changes, host)?;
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

    /// Returns the stored results of the next transaction, and the suffix of the first key after them.
    fn read_part(&mut self, prefix: &[u8], host: &mut dyn Host) -> Result<(Part, Option<Vec<u8>>)> {
        let (mut part, mut rows, mut bytes) = (Part::new(), 0, 0);
        let mut cursor = Cursor::starting(prefix, &self.epochs.held.written_to);
        while self.epochs.held.spills > 0
            && let Some((key, stored)) = cursor.next(&mut self.graph.state(host))?
        {
            if rows >= WRITTEN_ROWS_MAX || bytes >= WRITTEN_BYTES_MAX {
                return Ok((part, Some(key[prefix.len()..].to_vec())));
            }
            let changes = decode(&stored);
            bytes += row_bytes(&stored);
            rows += if self.plan.is_keyed() { 1 } else { changes.len() };
            part.push((key[..].into(), changes));
        }
        Ok((part, None))
    }

    /// Publishes rows of a view without a key.
    pub(super) fn write_appended(
        &mut self,
        changes: Vec<Change>,
        host: &mut dyn Host,
    ) -> Result<()> {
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
