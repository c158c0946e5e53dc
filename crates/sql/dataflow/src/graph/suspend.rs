//! Stores the unfinished work of a view's operators, so that their task can commit in the middle of it.
//!
//! Each operator either passes on what it has gathered, or returns it to its queue. One that is
//! multiplying a row also tells how far it has come. The queues go to the store, a batch to an entry,
//! and come back one batch at a time. These entries and the row of [`Graph::suspend`] are stored formats.

use std::ops::Range;

use sql_scalar::{Datum, Result};
use sql_types::Value;

use super::Graph;
use super::slot::{Message, Slot};
use crate::batch::{BATCH_ROWS, Batch, chunks};
use crate::operators::{Context, Operator, Returned};
use crate::state::{corrupt, decode_changes, encode_changes, pop_number};
use crate::{Change, Row, Store, keys};

/// The numbers of an operator's batches in the store. An entry has changes, and then their side.
#[derive(Default)]
pub(super) struct StoredQueue(Range<i64>);

fn key(number: i64, cx: &Context<'_>) -> Vec<u8> {
    [keys::QUEUED, &cx.prefix, &keys::number(number)].concat()
}

impl StoredQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn pop(&mut self, cx: &mut Context<'_>) -> Result<Option<(usize, Batch)>> {
        let Some(number) = self.0.next() else { return Ok(None) };
        let key = key(number, cx);
        let mut entry = cx.state.get(&key)?.ok_or_else(corrupt)?;
        // If this counted as the work of a piece, a piece might only return the batch to the store.
        let written_bytes = cx.state.books.written_bytes;
        cx.state.delete(&key)?;
        cx.state.books.written_bytes = written_bytes;
        let side = pop_number(&mut entry) as usize;
        Ok(Some((side, Batch::from_iter(decode_changes(&entry)))))
    }

    fn push_front(&mut self, side: usize, changes: &[Change], cx: &mut Context<'_>) -> Result<()> {
        for chunk in Vec::from_iter(chunks(changes, BATCH_ROWS)).into_iter().rev() {
            self.0.start -= 1;
            put(self.0.start, side, chunk, cx)?;
        }
        Ok(())
    }

    fn push_back(&mut self, side: usize, changes: &[Change], cx: &mut Context<'_>) -> Result<()> {
        for chunk in chunks(changes, BATCH_ROWS) {
            put(self.0.end, side, chunk, cx)?;
            self.0.end += 1;
        }
        Ok(())
    }
}

fn put(number: i64, side: usize, changes: &[Change], cx: &mut Context<'_>) -> Result<()> {
    let key = key(number, cx);
    cx.state.put(&key, &[&encode_changes(changes), &[Value::Bigint(side as i64)]])
}

/// Returns the operator's own description of its work.
fn suspend(slot: &mut Slot, operator: &mut dyn Operator, cx: &mut Context<'_>) -> Result<Row> {
    let mut returned = Returned::default();
    let position = operator.suspend(&mut returned, cx)?;
    if let Some((side, rows)) = slot.current.take() {
        slot.stored.push_front(side, &Vec::from_iter(rows.into_changes()), cx)?;
    }
    for (side, changes) in returned.iter().enumerate() {
        slot.stored.push_front(side, changes, cx)?;
    }
    for (side, message) in std::mem::take(&mut slot.queue) {
        if let Message::Changes(batch) = message {
            slot.stored.push_back(side, &Vec::from_iter(batch.into_changes()), cx)?;
        }
    }
    Ok(position)
}

impl Graph {
    /// Returns what [`Self::restore`] needs beside the store. The next steps go on with the work,
    /// and end with a flush.
    pub(crate) fn suspend(&mut self, store: &mut dyn Store) -> Result<Row> {
        // Their operators emit all rows when they are suspended.
        self.constants.clear();
        let mut all = Row::new();
        for node in 0..self.slots.len() {
            let Some(position) = self.call(node, store, suspend)? else { continue };
            let Range { start, end } = self.slots[node].stored.0;
            if start < end || !position.is_empty() {
                self.active.insert(node);
                let numbers = [node as i64, start, end].map(Value::Bigint);
                all.push(Value::Struct(numbers.into_iter().chain(position).collect()));
            }
        }
        self.flush();
        Ok(all)
    }

    /// Takes up the work of a suspended graph.
    pub(crate) fn restore(&mut self, suspended: &[Value], store: &mut dyn Store) -> Result<()> {
        for entry in suspended {
            let [node, start, end, position @ ..] = entry.items() else { return Err(corrupt()) };
            let node = usize::try_from(node.int()).ok().filter(|it| *it < self.slots.len());
            let node = node.ok_or_else(corrupt)?;
            let restored = self.call(node, store, |slot, operator, cx| {
                slot.stored = StoredQueue(start.int()..end.int());
                if position.is_empty() { Ok(()) } else { operator.restore_position(position, cx) }
            })?;
            restored.ok_or_else(corrupt)?;
            self.active.insert(node);
        }
        self.flush();
        Ok(())
    }
}
