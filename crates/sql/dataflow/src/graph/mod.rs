//! Runs the operators of one stage, a slice of work at a time.

mod slot;
mod suspend;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use budget::{Account, Reservation};
use sql_scalar::{Env, Result};

use self::slot::{Message, Slot};
use crate::failures::Failures;
use crate::operators::{Context, Operator};
use crate::spill::Disk;
use crate::state::{Bookkeeping, State};
use crate::{Batch, Change, Plan, Store};

/// An operator that has gathered this much is flushed early.
pub(crate) const GATHERED_BYTES_MAX: usize = 4 << 20;
/// The units of work in a slice, such as calls and comparisons. A full batch ends it too.
pub(crate) const SLICE_WORK: usize = 2_048;

pub(crate) struct Graph {
    /// As the nodes of the plan, so each comes after its inputs.
    slots: Vec<Slot>,
    /// The operators with work.
    active: BTreeSet<usize>,
    /// The operators of constant rows that have yet to run. They take turns to keep their order.
    constants: VecDeque<usize>,
    /// The operators that the current flush has not reached.
    unflushed: std::ops::Range<usize>,
    root: usize,
    is_once: bool,
    /// The memory of what all operators have gathered.
    pub(crate) bytes: usize,
    /// The memory of what is on its way: queues, merges, and what is being emitted.
    pub(crate) buffer_bytes: usize,
    /// The most that one operator may load at once.
    pub(crate) bytes_max: usize,
    /// What the current slice has loaded.
    loaded: Reservation,
    pub(crate) slice_work: usize,
    /// Of all slices, until its owner resets it.
    pub(crate) work: usize,
    pub(crate) env: Env,
    pub(crate) books: Bookkeeping,
    pub(crate) failures: Failures,
    /// What has left the stage: for an operator of the next stage, or for the result.
    pub(crate) outputs: Vec<(Option<usize>, Batch)>,
    /// By operator: those of the next stage that read it.
    exits: Vec<Vec<usize>>,
}

impl Graph {
    pub(crate) fn new(
        plan: &Plan,
        stage: usize,
        env: Env,
        account: &Account,
        bytes_max: usize,
    ) -> Self {
        let (mut slots, mut exits) = (Vec::<Slot>::new(), vec![Vec::new(); plan.nodes.len()]);
        for (index, node) in plan.nodes.iter().enumerate() {
            for (side, &input) in node.inputs.iter().enumerate() {
                if node.stage == stage {
                    slots[input].readers.push((index, side));
                } else {
                    exits[input].push(index);
                }
            }
            slots.push(Slot::new(node, node.stage == stage));
        }
        Self {
            slots,
            active: BTreeSet::new(),
            constants: VecDeque::new(),
            unflushed: 0..0,
            root: plan.root,
            is_once: plan.is_once,
            bytes: 0,
            buffer_bytes: 0,
            bytes_max,
            loaded: account.reservation(),
            slice_work: SLICE_WORK,
            work: 0,
            env: env.with_account(account.clone()),
            books: Bookkeeping::default(),
            failures: Failures::default(),
            outputs: Vec::new(),
            exits,
        }
    }

    /// Makes the rows that exist without any input. One task of a stage does this, once.
    pub(crate) fn seed(&mut self) {
        for (index, slot) in self.slots.iter_mut().enumerate() {
            if slot.operator.as_mut().is_some_and(|operator| operator.seed()) {
                self.constants.push_back(index);
            }
        }
    }

    pub(crate) fn state<'a>(&'a mut self, store: &'a mut dyn Store) -> State<'a> {
        State { store, books: &mut self.books }
    }

    /// Queues a change for an operator without an input in this stage.
    pub(crate) fn push(&mut self, node: usize, change: Change) {
        match self.slots[node].queue.back_mut() {
            Some((_, Message::Changes(batch))) if !batch.is_full() => {
                let before = batch.bytes();
                batch.add(change.0, change.1);
                let added = batch.bytes() - before;
                self.add_queued(node, added);
            }
            _ => self.push_batch(node, Batch::from_iter([change])),
        }
    }

    pub(crate) fn push_batch(&mut self, node: usize, batch: Batch) {
        self.send((node, 0), Message::Changes(batch));
    }

    pub(crate) fn end(&mut self, node: usize) {
        self.send((node, 0), Message::End);
    }

    fn send(&mut self, (node, side): (usize, usize), message: Message) {
        if self.is_open(node) {
            self.add_queued(node, message.bytes());
            self.slots[node].queue.push_back((side, message));
            self.active.insert(node);
        }
    }

    fn add_queued(&mut self, node: usize, bytes: usize) {
        self.slots[node].buffer_bytes += bytes;
        self.buffer_bytes += bytes;
    }

    /// Updates the sums of memory after an operator or its queue has changed.
    fn measure(&mut self, node: usize) {
        let slot = &mut self.slots[node];
        self.bytes -= slot.bytes;
        self.buffer_bytes -= slot.buffer_bytes;
        slot.measure();
        self.bytes += slot.bytes;
        self.buffer_bytes += slot.buffer_bytes;
    }

    pub(crate) fn is_open(&self, node: usize) -> bool {
        self.slots[node].operator.is_some()
    }

    pub(crate) fn is_complete(&self) -> bool {
        !self.is_open(self.root)
    }

    /// Whether an operator has work, apart from a flush that has not reached it.
    pub(crate) fn is_active(&self) -> bool {
        !self.active.is_empty()
    }

    /// Makes the next steps pass on all that the operators have gathered.
    pub(crate) fn flush(&mut self) {
        self.unflushed = 0..self.slots.len();
    }

    fn next_node(&mut self) -> Option<usize> {
        if let Some(node) = self.active.pop_last() {
            return Some(node);
        }
        if let Some(node) = self.constants.pop_front() {
            if self.is_once {
                self.slots[node].queue.push_back((0, Message::End));
            }
            return Some(node);
        }
        let node = self.unflushed.next()?;
        self.slots[node].flush();
        Some(node)
    }

    /// Calls an operator, and delivers what it emits. Returns `None` if it is not open.
    fn call<T>(
        &mut self,
        node: usize,
        store: &mut dyn Store,
        call: impl FnOnce(&mut Slot, &mut dyn Operator, &mut Context<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        let slot = &mut self.slots[node];
        let Some(mut operator) = slot.operator.take() else { return Ok(None) };
        let mut cx = Context {
            state: State { store, books: &mut self.books },
            env: &self.env,
            failures: &mut self.failures,
            prefix: (node as u16 + 1).to_be_bytes(),
            is_once: self.is_once,
            bytes_max: self.bytes_max,
            loaded: &mut self.loaded,
            out: Batch::default(),
            work: 0,
            work_max: self.slice_work,
        };
        let result = call(slot, &mut *operator, &mut cx);
        let Context { out, work, .. } = cx;
        slot.operator = Some(operator);
        self.loaded.shrink(usize::MAX);
        self.env.check_memory()?;
        let result = result?;
        self.work += work;
        self.measure(node);
        if !out.is_empty() {
            self.deliver(node, out);
        }
        Ok(Some(result))
    }

    /// Does a slice of one operator's work. Returns false if there is none.
    pub(crate) fn step(&mut self, store: &mut dyn Store) -> Result<bool> {
        let Some(node) = self.next_node() else { return Ok(false) };
        let outcome = self.call(node, store, |slot, operator, cx| {
            let is_idle = slot.run(operator, cx)?;
            Ok((is_idle, is_idle && slot.open == 0 || operator.is_satisfied()))
        })?;
        match outcome {
            Some((_, true)) => self.close(node),
            Some((false, _)) => _ = self.active.insert(node),
            _ => {}
        }
        Ok(true)
    }

    /// Spills the operator that has gathered the most. Returns false unless that exceeds `least`.
    pub(crate) fn spill(&mut self, least: usize, disk: &Arc<dyn Disk>) -> Result<bool> {
        let is_once = self.is_once;
        let sizes = self.slots.iter_mut().map(|slot| slot.spillable_bytes(is_once)).enumerate();
        let Some((node, _)) = sizes.filter(|it| it.1 > least).max_by_key(|it| it.1) else {
            return Ok(false);
        };
        self.slots[node].spill(is_once, disk)?;
        self.active.insert(node);
        self.measure(node);
        Ok(true)
    }

    fn deliver(&mut self, node: usize, batch: Batch) {
        let (readers, is_root) = (self.slots[node].readers.len(), node == self.root);
        let count = readers + self.exits[node].len() + usize::from(is_root);
        let mut copies = std::iter::repeat_n(batch, count);
        for (index, batch) in (0..readers).zip(&mut copies) {
            self.send(self.slots[node].readers[index], Message::Changes(batch));
        }
        self.outputs.extend(self.exits[node].iter().copied().map(Some).chain([None]).zip(copies));
    }

    /// Ends an operator's output, and drops the operators that worked only for it.
    fn close(&mut self, node: usize) {
        for reader in self.slots[node].readers.clone() {
            self.send(reader, Message::End);
        }
        let mut unneeded = vec![node];
        while let Some(node) = unneeded.pop() {
            let inputs = self.slots[node].close();
            self.measure(node);
            let is_read =
                |input: usize| self.slots[input].readers.iter().any(|it| self.is_open(it.0));
            unneeded.extend(inputs.into_iter().filter(|input| !is_read(*input)));
        }
    }
}
