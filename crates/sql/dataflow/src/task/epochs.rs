//! Ends an epoch in a task once all tasks of the stage before have ended it.
//!
//! A sender's barrier follows its changes of the epoch. Its later records wait in the store until
//! the other senders have reached the same barrier. If one has skipped that, the task skips it too.
//! The last stage also skips an epoch at whose end a row fails.

use std::collections::BTreeMap;
use std::ops::Range;

use sql_scalar::{Datum, Result};
use sql_types::{Value, binary};

use super::exchange::numbers;
use super::held::Held;
use super::{Host, Task};
use crate::state::{Bookkeeping, State, corrupt};
use crate::{Store, keys};

/// A barrier's record has this where a batch has its sender.
const BARRIER: i64 = -1;
/// The waiting records that one call applies.
const RECORDS_MAX: usize = if cfg!(test) { 3 } else { 64 };

/// The end of an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Barrier {
    /// Wall-clock milliseconds, above zero.
    pub time: i64,
    /// The time of the view's epoch before it.
    pub previous: i64,
    /// It follows all that was written to the inputs before this time, in any transaction.
    pub complete: i64,
    /// The tasks of the sender's stage.
    pub senders: i64,
}

#[derive(Default)]
struct Sender {
    last: Barrier,
    /// Whether nothing after that barrier may be applied yet.
    is_blocked: bool,
    /// The numbers of its records in the store.
    waiting: Range<i64>,
}

/// The last epoch, if its results are held back for failing rows.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    pub(super) time: i64,
    /// Whether no change of a later epoch has arrived.
    pub(super) is_current: bool,
}

/// A view without epochs uses these only to write results that were held back.
#[derive(Default)]
pub(super) struct Epochs {
    /// The last epoch that the task has ended, or zero.
    pub(super) done: i64,
    /// It has skipped no epoch after this one.
    pub(super) exact_since: i64,
    /// The epoch whose results are being written, or zero.
    pub(super) writing: i64,
    pub(super) held: Held,
    pub(super) stall: Option<Stall>,
    senders: BTreeMap<i64, Sender>,
}

/// Returns the epoch of the rows in a store of a view's last stage, unless they are between two.
/// It is zero before the first.
pub fn epoch_of(store: &mut dyn Store) -> Result<Option<i64>> {
    let epochs = Epochs::load(&mut State { store, books: &mut Bookkeeping::default() })?;
    Ok((epochs.writing == 0).then_some(epochs.done))
}

fn waiting_key(from: i64, number: i64) -> Vec<u8> {
    [keys::WAITING, &keys::number(from), &keys::number(number)].concat()
}

impl Epochs {
    pub(super) fn load(state: &mut State<'_>) -> Result<Self> {
        let Some(row) = state.get(keys::EPOCHS)? else { return Ok(Self::default()) };
        let stored: Vec<_> = row.iter().map(Datum::int).collect();
        let (&[done, exact_since, writing, spills], rest) =
            stored.split_first_chunk::<4>().ok_or_else(corrupt)?;
        let mut epochs = Self { done, exact_since, writing, ..Self::default() };
        epochs.held.spills = spills;
        let (links, stall) = rest.as_chunks::<7>();
        if let &[time, is_current] = stall {
            epochs.stall = Some(Stall { time, is_current: is_current != 0 });
        }
        for &[from, time, previous, senders, is_blocked, start, end] in links {
            let last = Barrier { time, previous, complete: 0, senders };
            epochs
                .senders
                .insert(from, Sender { last, is_blocked: is_blocked != 0, waiting: start..end });
        }
        Ok(epochs)
    }

    pub(super) fn save(&self, state: &mut State<'_>) -> Result<()> {
        let mut stored = vec![self.done, self.exact_since, self.writing, self.held.spills];
        for (from, Sender { last, is_blocked, waiting }) in &self.senders {
            stored.extend([*from, last.time, last.previous, last.senders]);
            stored.extend([i64::from(*is_blocked), waiting.start, waiting.end]);
        }
        stored.extend(self.stall.iter().flat_map(|it| [it.time, i64::from(it.is_current)]));
        let row: Vec<_> = stored.into_iter().map(Value::Bigint).collect();
        state.put(keys::EPOCHS, &[&row])
    }

    /// Whether results are held in the store, or records wait there.
    pub(super) fn has_backlog(&self) -> bool {
        self.held.spills > 0 || self.senders.values().any(|it| !it.waiting.is_empty())
    }

    /// Takes a sender's barrier. Returns true if that ends its epoch.
    fn align(&mut self, from: i64, barrier: Barrier) -> bool {
        let sender = self.senders.entry(from).or_default();
        if barrier.time <= sender.last.time.max(self.done) {
            return false;
        }
        (sender.last, sender.is_blocked) = (barrier, true);
        (0..barrier.senders).for_each(|other| _ = self.senders.entry(other).or_default());
        let latest = self.senders.values().map(|it| it.last.time).max().unwrap_or(0);
        let is_aligned = self.senders.values().all(|it| it.last.time == latest);
        for sender in self.senders.values_mut() {
            sender.is_blocked &= !is_aligned && sender.last.time == latest;
        }
        is_aligned
    }
}

impl Task {
    /// Returns the last epoch that it has ended, that after which it has skipped none, and the one
    /// whose results it holds back for failing rows. Each is zero if there is none.
    pub fn epochs(&self) -> [i64; 3] {
        [self.epochs.done, self.epochs.exact_since, self.epochs.stall.map_or(0, |it| it.time)]
    }

    /// Whether its output lacks results of the input that it has taken, which no failing row holds back.
    pub fn is_behind(&self) -> bool {
        self.is_suspended() || self.epochs.writing > 0
    }

    /// Whether [`Self::resume`] has work.
    pub fn is_busy(&self) -> bool {
        let mut senders = self.epochs.senders.values();
        self.is_behind()
            || self.plan.skips_failures && self.has_stored_failures
            || senders.any(|it| !it.is_blocked && !it.waiting.is_empty())
    }

    /// Does as much of the work that needs no input as fits a transaction.
    pub fn resume(&mut self, host: &mut dyn Host) -> Result<()> {
        self.has_changed = true;
        if self.is_suspended() {
            self.proceed(host)?;
        } else if self.epochs.writing > 0 {
            self.write_held(host)?;
        }
        self.apply_waiting(host)
    }

    /// In stage 0, the host calls this when it has pushed exactly the records up to an epoch.
    pub fn end_epoch(&mut self, barrier: Barrier, host: &mut dyn Host) -> Result<()> {
        self.finish_suspended(host)?;
        self.has_changed = true;
        self.suspension.ending = Some(barrier);
        self.proceed(host)
    }

    /// Ends an epoch for which the operators are flushed.
    pub(super) fn complete_epoch(&mut self, barrier: Barrier, host: &mut dyn Host) -> Result<()> {
        let Barrier { time, previous, complete, senders } = barrier;
        let is_last = self.stage == self.plan.depth();
        // The rows that the topic would reject are counted as they are stored.
        if is_last
            && (self.is_blocked() || self.epochs.held.spills > 0 || self.has_rejected_result(host))
        {
            self.store_held(host)?;
        }
        if is_last && self.is_blocked() {
            self.epochs.stall = Some(Stall { time, is_current: true });
            return Ok(());
        }
        if previous != self.epochs.done {
            self.epochs.exact_since = time;
        }
        if is_last {
            return self.write_epoch(time, host);
        }
        self.send_all(host)?;
        let (from, readers) = (i64::from(self.outbox.partition), self.plan.parallelism as i32);
        let senders = if self.stage == 0 { senders } else { readers.into() };
        let mut record = Vec::new();
        binary::write(
            &[BARRIER, from, time, previous, senders, complete].map(Value::Bigint),
            &mut record,
        );
        self.epochs.done = time;
        (0..readers).try_for_each(|to| host.send(to, record.clone()))
    }

    /// Takes a batch or a barrier from the stage before.
    pub(super) fn admit(&mut self, record: &[u8], host: &mut dyn Host) -> Result<()> {
        let [first, second] = numbers(&mut &*record)?;
        let from = if first == BARRIER { second } else { first };
        let sender = self.epochs.senders.entry(from).or_default();
        self.has_changed = true;
        if sender.is_blocked || !sender.waiting.is_empty() || self.epochs.writing > 0 {
            let key = waiting_key(from, sender.waiting.end);
            sender.waiting.end += 1;
            self.graph.state(host).put(&key, &[&[Value::Bytes(record.into())]])?;
        } else {
            self.apply_record(record, host)?;
        }
        self.apply_waiting(host)
    }

    fn apply_record(&mut self, record: &[u8], host: &mut dyn Host) -> Result<()> {
        let mut rest = record;
        if numbers::<1>(&mut rest)? != [BARRIER] {
            return self.apply_batch(record, host);
        }
        let [from, time, previous, senders, complete] = numbers(&mut rest)?;
        let barrier = Barrier { time, previous, complete, senders };
        if self.epochs.align(from, barrier) { self.end_epoch(barrier, host) } else { Ok(()) }
    }

    fn apply_waiting(&mut self, host: &mut dyn Host) -> Result<()> {
        for index in 0..RECORDS_MAX {
            if self.is_suspended() || index > 0 && self.has_filled_pieces(1) {
                break;
            }
            let Epochs { senders, writing: 0, .. } = &mut self.epochs else { break };
            let mut open = senders.iter_mut().filter(|it| !it.1.is_blocked);
            let next = open.find_map(|(from, it)| Some(waiting_key(*from, it.waiting.next()?)));
            let Some(key) = next else { break };
            let mut state = self.graph.state(host);
            let record = state.get(&key)?.and_then(|mut row| row.pop()).ok_or_else(corrupt)?;
            state.delete(&key)?;
            self.apply_record(record.bytes(), host)?;
        }
        Ok(())
    }
}
