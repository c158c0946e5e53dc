//! What a view does about a row that fails.
//!
//! Stage 0 sees only rows that are never retracted, so a failure there stops the view, and its
//! transaction is aborted. A later stage stores each error with its weight and goes on, because a
//! later change may retract it. While any remains, the last stage holds its results back.
//!
//! A plan that [skips](crate::Plan::skipping) holds nothing back. It gives each error to its host.

use sql_scalar::{Datum, Error, Result, code};
use sql_types::Value;

use super::epochs::Epochs;
use super::progress::Progress;
use super::{Host, Task};
use crate::state::{Bookkeeping, Cursor, State, corrupt, pop_number};
use crate::{Change, Plan, Store, keys};

/// The entry of an error of the operators, by the digest of its message.
const EVALUATED: u8 = 0;
/// The entry of a held row that the view's topic would reject, by the row's key.
const REJECTED: u8 = 1;
/// An error can quote a whole value.
const MESSAGE_BYTES_MAX: usize = 2_048;
/// The stored errors that one transaction gives to the host.
const SKIPPED_MAX: usize = if cfg!(test) { 2 } else { 10_000 };

/// Stands for the errors of a release that only counted them.
pub const UNKNOWN_FAILURE: &str = "a row has failed, and only the processing log has its error";

/// Whether the rows in a store of a view's last stage are its result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Failing {
    /// The rows that keep the view at an earlier result. Those of all partitions add up.
    pub rows: i64,
    /// Whether results that were held back for failing rows have yet to be written.
    pub is_behind: bool,
}

impl Failing {
    pub fn read(plan: &Plan, store: &mut dyn Store) -> Result<Self> {
        let state = &mut State { store, books: &mut Bookkeeping::default() };
        let rows = Progress::load(state)?.all_failed_rows();
        let epochs = Epochs::load(state)?;
        let is_behind = if plan.has_epochs { epochs.stall.is_some() } else { epochs.has_backlog() };
        let rows = if plan.skips_failures {
            0
        } else if plan.has_epochs {
            // Within an epoch, the count is not that of any state of the input.
            if is_behind { rows.max(1) } else { 0 }
        } else {
            rows
        };
        Ok(Self { rows, is_behind })
    }
}

/// Returns the SQLSTATE and the message of one error in a store of any stage.
pub fn first_failure(store: &mut dyn Store) -> Result<Option<[Value; 2]>> {
    let state = &mut State { store, books: &mut Bookkeeping::default() };
    let found = Cursor::starting(keys::FAILURES, &[]).next(state)?;
    Ok(found.and_then(|(_, stored)| stored.first_chunk().cloned()))
}

fn stored(error: &Error) -> [Value; 2] {
    let message = &error.message[..error.message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    [Value::string(error.code), Value::string(message)]
}

impl Task {
    /// Whether a row of this task, or of one before it, keeps it from writing results.
    pub(super) fn is_blocked(&self) -> bool {
        let is_writer = !self.plan.has_epochs || self.outbox.partition == 0;
        let has_failures = self.graph.failures.rows > 0 || self.progress.has_failing_sender();
        has_failures && is_writer && !self.plan.skips_failures
    }

    /// Acts on the errors since the last call.
    pub(super) fn record_failures(&mut self, host: &mut dyn Host) -> Result<()> {
        self.progress.failed_rows = self.graph.failures.rows;
        if self.stage == 0 {
            if self.plan.skips_failures || self.graph.failures.rows <= 0 {
                return Ok(());
            }
            let unknown = || Error::new(code::DATA_EXCEPTION, UNKNOWN_FAILURE);
            let Some(mut error) = self.take_failure() else { return Err(host.stop(unknown())) };
            // Records are run in batches, so the one that fails is not known.
            let places = self.progress.last_records(&self.plan.inputs).join(" or ");
            if !places.is_empty() {
                error.message = format!("{error}, in a record at or shortly before {places}");
            }
            return Err(host.stop(error));
        }
        for (error, weight) in self.graph.failures.take_weighted() {
            let digest = keys::digest(error.message.as_bytes());
            let key = [keys::FAILURES, &[EVALUATED], &digest].concat();
            let mut state = self.graph.state(host);
            // An error that was skipped, or only counted, is retracted without an entry.
            let copies = state.get(&key)?.as_mut().map_or(0, pop_number) + weight;
            state.put_copies(&key, &stored(&error), copies.max(0))?;
            self.has_stored_failures |= copies > 0;
        }
        Ok(())
    }

    /// Notes whether the view's topic would reject a row among the held changes of a key.
    pub(super) fn check_held(
        &mut self,
        key: &[u8],
        changes: &[Change],
        host: &mut dyn Host,
    ) -> Result<()> {
        let key = [keys::FAILURES, &[REJECTED], key].concat();
        let error = rejection(changes, host);
        let has_failures = self.graph.failures.rows > 0;
        let mut state = self.graph.state(host);
        let was_rejected = has_failures && state.get(&key)?.is_some();
        match &error {
            Some(error) => state.put_copies(&key, &stored(error), 1)?,
            None if was_rejected => state.delete(&key)?,
            None => {}
        }
        self.graph.failures.rows += i64::from(error.is_some()) - i64::from(was_rejected);
        Ok(())
    }

    /// Whether the view's topic would reject one of the results in memory. Then none may be written.
    pub(super) fn has_rejected_result(&self, host: &dyn Host) -> bool {
        !self.plan.skips_failures
            && self.results.pending.values().any(|changes| rejection(changes, host).is_some())
    }

    /// In a plan that skips, gives the host as many errors as fit a transaction.
    pub(super) fn skip_failures(&mut self, host: &mut dyn Host) -> Result<()> {
        if !self.plan.skips_failures {
            return Ok(());
        }
        self.graph.failures.take().try_for_each(|error| host.skip(&error.message))?;
        let mut cursor = Cursor::all(keys::FAILURES.to_vec());
        for _ in 0..SKIPPED_MAX {
            if !self.has_stored_failures {
                break;
            }
            let mut state = self.graph.state(host);
            let Some((key, entry)) = cursor.next(&mut state)? else {
                self.has_stored_failures = false;
                break;
            };
            state.delete(&key)?;
            let [_, Value::String(message), copies] = &entry[..] else { return Err(corrupt()) };
            match copies.int() {
                // It fails again when it is written.
                _ if key[keys::FAILURES.len()] == REJECTED => self.graph.failures.rows -= 1,
                1 => host.skip(message)?,
                copies => host.skip(&format!("{message} (in {copies} rows)"))?,
            }
        }
        Ok(())
    }

    /// In stage 0, returns an error of the records that have been [run](Self::run) since the last call.
    pub fn take_failure(&mut self) -> Option<Error> {
        self.graph.failures.take().next()
    }

    /// Returns the message of an error of this task that holds the view back.
    pub fn failure(&self, store: &mut dyn Store) -> Result<Option<String>> {
        if self.plan.skips_failures || self.graph.failures.rows <= 0 {
            return Ok(None);
        }
        Ok(Some(match first_failure(store)? {
            Some([_, Value::String(message)]) => message.to_string(),
            _ => UNKNOWN_FAILURE.to_owned(),
        }))
    }
}

fn rejection(changes: &[Change], host: &dyn Host) -> Option<Error> {
    changes.iter().filter(|(_, weight)| *weight > 0).find_map(|(row, _)| host.rejection(row))
}
