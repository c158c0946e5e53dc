//! One operator of a running graph, with its input and what it has spilled.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_scalar::Result;

use super::GATHERED_BYTES_MAX;
use super::suspend::StoredQueue;
use crate::batch::{Batch, Unread};
use crate::operators::{Context, Operator};
use crate::plan::{Hold, Node};
use crate::spill::{Disk, Overflow};

/// For one side of an operator.
pub(super) enum Message {
    Changes(Batch),
    End,
}

impl Message {
    pub(super) fn bytes(&self) -> usize {
        if let Self::Changes(batch) = self { batch.bytes() } else { 0 }
    }
}

pub(super) struct Slot {
    /// `None` in other stages, and once it is complete or no longer needed.
    pub(super) operator: Option<Box<dyn Operator>>,
    hold: Hold,
    inputs: Vec<usize>,
    /// The operators that read it, each with the side.
    pub(super) readers: Vec<(usize, usize)>,
    /// Its input, in this order. Each part has its side.
    pub(super) current: Option<(usize, Unread)>,
    pub(super) stored: StoredQueue,
    pub(super) queue: VecDeque<(usize, Message)>,
    /// The sides that have not ended.
    pub(super) open: usize,
    /// Its parts of the graph's sums.
    pub(super) bytes: usize,
    pub(super) buffer_bytes: usize,
    overflow: Option<Box<Overflow>>,
}

fn flush(operator: &mut dyn Operator, overflow: Option<&mut Overflow>) {
    match overflow {
        Some(overflow) => overflow.is_flushed = true,
        None => operator.flush(),
    }
}

impl Slot {
    pub(super) fn new(node: &Node, is_open: bool) -> Self {
        Self {
            operator: is_open.then(|| (node.make)()),
            hold: node.hold,
            inputs: node.inputs.clone(),
            readers: Vec::new(),
            current: None,
            stored: StoredQueue::default(),
            queue: VecDeque::new(),
            open: node.inputs.len().max(1),
            bytes: 0,
            buffer_bytes: 0,
            overflow: None,
        }
    }

    pub(super) fn measure(&mut self) {
        self.bytes = self.operator.as_ref().map_or(0, |it| it.bytes());
        self.buffer_bytes = self.operator.as_ref().map_or(0, |it| it.buffer_bytes())
            + self.current.as_ref().map_or(0, |it| it.1.bytes())
            + self.queue.iter().map(|it| it.1.bytes()).sum::<usize>()
            + self.overflow.as_ref().map_or(0, |it| it.buffer_bytes());
    }

    pub(super) fn flush(&mut self) {
        if let Some(operator) = &mut self.operator {
            flush(&mut **operator, self.overflow.as_deref_mut());
        }
    }

    /// Frees all that it holds, and returns its inputs.
    pub(super) fn close(&mut self) -> Vec<usize> {
        self.operator = None;
        self.current = None;
        self.queue = VecDeque::new();
        self.overflow = None;
        std::mem::take(&mut self.inputs)
    }

    /// Returns the memory that [`Self::spill`] would free.
    pub(super) fn spillable_bytes(&mut self, is_once: bool) -> usize {
        let Some(operator) = &mut self.operator else { return 0 };
        if self.hold != Hold::UntilFlush {
            return operator.movable_bytes();
        }
        let is_merging = self.overflow.as_ref().is_some_and(|it| it.is_flushed);
        operator.as_spill(is_once).filter(|_| !is_merging).map_or(0, |it| it.gathered_bytes())
    }

    pub(super) fn spill(&mut self, is_once: bool, disk: &Arc<dyn Disk>) -> Result<()> {
        let Some(operator) = &mut self.operator else { return Ok(()) };
        let Some(spill) = operator.as_spill(is_once) else {
            operator.move_to_store();
            return Ok(());
        };
        self.overflow.get_or_insert_with(|| Box::new(Overflow::new(Arc::clone(disk)))).write(spill)
    }

    /// Returns true if no work is left.
    pub(super) fn run(
        &mut self,
        operator: &mut dyn Operator,
        cx: &mut Context<'_>,
    ) -> Result<bool> {
        while !cx.is_spent() {
            cx.work += 1;
            if operator.resume(cx)? {
                continue;
            }
            if let Some(overflow) = &mut self.overflow
                && let Some(spill) = operator.as_spill(cx.is_once)
            {
                if overflow.resume(spill, cx)? {
                    continue;
                }
                if overflow.is_flushed {
                    self.overflow = None;
                }
            }
            if let Some((side, rows)) = &mut self.current {
                if !rows.is_empty() {
                    operator.feed(*side, rows, cx)?;
                    continue;
                }
                self.current = None;
                let is_full = self.hold == Hold::UntilFull
                    && operator.bytes() > GATHERED_BYTES_MAX.min(cx.bytes_max / 16);
                if is_full || self.hold == Hold::OneBatch {
                    operator.flush();
                }
                continue;
            }
            let stored = self.stored.pop(cx)?.map(|(side, batch)| (side, Message::Changes(batch)));
            match stored.or_else(|| self.queue.pop_front()) {
                None => return Ok(true),
                Some((_, Message::Changes(batch))) if self.hold == Hold::Nothing => {
                    cx.out = batch;
                    return Ok(self.queue.is_empty() && self.stored.is_empty());
                }
                Some((side, Message::Changes(batch))) => {
                    self.current = Some((side, Unread::new(batch)))
                }
                Some((side, Message::End)) => {
                    self.open = self.open.saturating_sub(1);
                    operator.end(side, cx);
                    if self.open == 0 {
                        flush(operator, self.overflow.as_deref_mut());
                    }
                }
            }
        }
        Ok(false)
    }
}
