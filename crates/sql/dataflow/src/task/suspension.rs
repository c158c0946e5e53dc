//! Lets a task commit in the middle of its work, so that one change can have any number of results.
//!
//! 1. Once the operators have filled two [pieces](super::piece), the task stops them. It then needs a
//!    commit, and takes no input.
//! 2. Its flush stores what is left of their work. Time does not move, no watermark and no barrier
//!    follows the changes that were sent, and results with a key are held back.
//! 3. [`Task::resume`] goes on, also after a restart. The first flush after the end of the work deletes
//!    the entry.
//!
//! A node of an earlier release would lose that work. So while one could take the task over, the work
//! is done at once, or fails if the memory pool has no room for it.

use sql_scalar::{Datum, Result};
use sql_types::Value;

use super::{Barrier, Host, Task};
use crate::keys;
use crate::state::corrupt;

#[derive(Default)]
pub(super) struct Suspension {
    is_suspended: bool,
    is_forbidden: bool,
    /// Whether the store has the entry: the barrier if there is one, and the work of the operators.
    is_stored: bool,
    /// The epoch that ends after the work.
    pub(super) ending: Option<Barrier>,
    /// Whether the work is the flush at the end of that epoch.
    is_time_advanced: bool,
}

impl Task {
    /// Whether it is in the middle of its work. Input that comes now makes it do the rest at once.
    pub fn is_suspended(&self) -> bool {
        self.suspension.is_suspended
    }

    /// Runs the operators on the queued records, unless the task is or becomes suspended.
    pub fn run(&mut self, host: &mut dyn Host) -> Result<()> {
        self.queued = 0;
        while !self.is_suspended() && self.graph.step(host)? {
            self.pass_on(host)?;
            self.suspension.is_suspended = self.has_filled_pieces(2)
                && self.graph.is_active()
                && !self.suspension.is_forbidden
                && self.epochs.writing == 0
                && host.are_nodes_upgraded();
        }
        Ok(())
    }

    /// Does all work that is queued or suspended, whatever its size.
    pub fn run_all(&mut self, host: &mut dyn Host) -> Result<()> {
        self.suspension.is_forbidden = true;
        let result = self.proceed(host);
        self.suspension.is_forbidden = false;
        result
    }

    /// Comes before any input.
    pub(super) fn finish_suspended(&mut self, host: &mut dyn Host) -> Result<()> {
        if !self.is_suspended() {
            return Ok(());
        }
        self.has_changed = true;
        self.run_all(host)
    }

    /// Goes on with the work, and then with the end of the epoch.
    pub(super) fn proceed(&mut self, host: &mut dyn Host) -> Result<()> {
        self.suspension.is_suspended = false;
        self.run(host)?;
        let Some(barrier) = self.suspension.ending.filter(|_| !self.is_suspended()) else {
            return Ok(());
        };
        self.expect_epoch(barrier.time, if self.stage > 1 { 0 } else { barrier.senders });
        if !std::mem::replace(&mut self.suspension.is_time_advanced, true) {
            self.advance_time(Some(barrier.complete), host);
            self.graph.flush();
            self.run(host)?;
            if self.is_suspended() {
                return Ok(());
            }
        }
        self.suspension.ending = None;
        self.suspension.is_time_advanced = false;
        self.complete_epoch(barrier, host)
    }

    /// Makes the store tell whether the task is suspended, and what is left to do.
    pub(super) fn save_suspension(&mut self, host: &mut dyn Host) -> Result<()> {
        let is_suspended = self.is_suspended();
        let was_stored = std::mem::replace(&mut self.suspension.is_stored, is_suspended);
        if !is_suspended {
            self.piece.is_retry = false;
            return if was_stored {
                self.graph.state(host).delete(keys::SUSPENDED)
            } else {
                Ok(())
            };
        }
        let work = self.graph.suspend(host)?;
        self.pass_on(host)?;
        // A deletion among the results may be half of an update.
        self.store_held(host)?;
        let ending = self.suspension.ending.iter();
        let ending = ending.flat_map(|it| [it.time, it.previous, it.complete, it.senders]);
        let ending = Value::Array(ending.map(Value::Bigint).collect());
        let head = [ending, Value::Boolean(self.suspension.is_time_advanced)];
        self.graph.state(host).put(keys::SUSPENDED, &[&head, &work])
    }

    pub(super) fn load_suspension(&mut self, host: &mut dyn Host) -> Result<()> {
        let Some(stored) = self.graph.state(host).get(keys::SUSPENDED)? else { return Ok(()) };
        let [ending, is_time_advanced, work @ ..] = &stored[..] else { return Err(corrupt()) };
        let ending = ending.items().first_chunk::<4>().map(|numbers| {
            let [time, previous, complete, senders] = numbers.each_ref().map(Value::int);
            Barrier { time, previous, complete, senders }
        });
        self.suspension = Suspension {
            is_suspended: true,
            is_forbidden: false,
            is_stored: true,
            ending,
            is_time_advanced: is_time_advanced.bool(),
        };
        self.piece.is_retry = true;
        self.graph.restore(work, host)
    }
}
