//! Holds back the changes of a table, and emits only the last one of each key.
//!
//! The entries are in a store; only their order by time is kept in memory.

use std::collections::BTreeSet;

use super::buffer_value::BufferValue;
use super::view::{Found, Lookup};
use super::{Operator, Timing};
use crate::error::Result;
use crate::object::{AnySerde, Object};
use crate::record::Message;
use crate::store::{Cursor, DATA, Key, StateStore, Stored};
use crate::topology::StoreId;
use crate::{Context, Error, ErrorKind};

#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub max_records: usize,
    pub max_bytes: usize,
    /// When full, emit the oldest changes instead of failing.
    pub emit_early: bool,
}

#[derive(Clone)]
pub(crate) struct Buffer {
    pub store: StoreId,
    pub key: AnySerde,
    pub value: AnySerde,
}

impl Buffer {
    fn storage_key(&self, store: &StateStore, key: &Object) -> Result<Key> {
        let mut bytes = vec![DATA];
        store.descriptor.write(&self.key, key.any(), &mut bytes)?;
        Ok(Key::from(bytes.as_slice()))
    }

    fn encode(&self, store: &StateStore, value: Option<&Object>) -> Result<Option<Vec<u8>>> {
        let value = value.filter(|value| !self.value.is_null(value.any()));
        value
            .map(|value| super::serialize_for(&self.value, &store.descriptor.topic, value))
            .transpose()
    }

    fn decode(&self, store: &StateStore, bytes: Option<&[u8]>) -> Result<Option<Object>> {
        bytes.map_or(Ok(None), |bytes| store.descriptor.read(&self.value, bytes))
    }
}

fn entry<'a>(store: &StateStore, stored: &'a Stored) -> Result<BufferValue<'a>> {
    BufferValue::decode(stored.value()).ok_or_else(|| store.descriptor.corrupt())
}

/// The size of an entry under a storage key.
fn size(key: &[u8], entry: &BufferValue<'_>) -> usize {
    7 + key.len() + entry.size()
}

pub(crate) struct Suppress {
    pub buffer: Buffer,
    pub limits: Limits,
    /// How long after its time an entry is emitted.
    pub wait: i64,
    /// For final results: an entry's time is its window's end, and tombstones are not emitted.
    pub window_end: Option<fn(&Object) -> i64>,
    pub order: BTreeSet<(i64, Key)>,
    pub bytes: usize,
}

impl Suppress {
    fn is_full(&self) -> bool {
        self.order.len() > self.limits.max_records || self.bytes > self.limits.max_bytes
    }

    fn emit_first(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let Some((_, key)) = self.order.pop_first() else { return Ok(()) };
        let store = cx.store(self.buffer.store);
        let stored = store.get(&key)?.ok_or_else(|| store.descriptor.corrupt())?;
        let entry = entry(store, &stored)?;
        self.bytes -= size(&key, &entry);
        if entry.new.is_some() || self.window_end.is_none() {
            let typed = store.descriptor.read_key(&self.buffer.key, &key[1..])?;
            let new = self.buffer.decode(store, entry.new)?;
            let (timestamp, headers) = (entry.context.timestamp, entry.context.headers.clone());
            let mut change = Message::new(Some(typed), new, timestamp, headers);
            change.old = self.buffer.decode(store, entry.old)?;
            cx.with_record(entry.context, |cx| cx.forward(change))?;
        }
        cx.put(self.buffer.store, &key, None)
    }
}

impl Operator for Suppress {
    fn process(&mut self, change: Message, cx: &mut Context<'_>) -> Result<()> {
        let Some(typed) = &change.key else { return cx.drop_record() };
        let (store, context) = cx.task.store(self.buffer.store);
        let key = self.buffer.storage_key(store, typed)?;
        let old = self.buffer.encode(store, change.old.as_ref())?;
        let new = self.buffer.encode(store, change.value.as_ref())?;
        let (old, new, buffered) = (old.as_deref(), new.as_deref(), store.get(&key)?);
        let buffered = buffered.as_ref().map(|stored| entry(store, stored)).transpose()?;
        let (prior, time) = match &buffered {
            Some(buffered) => (buffered.prior, buffered.time),
            None => (old, self.window_end.map_or(change.timestamp, |end| end(typed))),
        };
        let entry = BufferValue { context: context.clone(), prior, old, new, time };
        store.put(&key, Some(Stored::new(change.timestamp, &entry.encode())), context)?;
        self.bytes += size(&key, &entry);
        match &buffered {
            Some(buffered) => self.bytes -= size(&key, buffered),
            None => _ = self.order.insert((time, key)),
        }
        self.advance(change.timestamp, cx)?;
        while self.is_full() {
            if !self.limits.emit_early {
                let (records, bytes) = (self.order.len(), self.bytes);
                let full =
                    format!("the suppression buffer is full: {records} records, {bytes} bytes");
                return Err(Error::new(ErrorKind::Store, full));
            }
            self.emit_first(cx)?;
        }
        Ok(())
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let (store, mut all) = (cx.store(self.buffer.store), Cursor::prefix(&[]));
        while let Some((key, stored)) = all.next(store)? {
            let entry = entry(store, &stored)?;
            self.bytes += size(&key, &entry);
            self.order.insert((entry.time, Key::from(&key[..])));
        }
        Ok(())
    }

    fn timing(&self) -> Timing {
        Timing::Suppression
    }

    fn follow(&mut self, time: i64, cx: &mut Context<'_>) {
        let timer = &mut cx.task.emit_timer;
        let known = timer.suppressions.entry(cx.node).or_insert(time);
        *known = time.max(*known);
        timer.set(cx.task.now.saturating_add(cx.task.config.window_emit_interval_ms));
    }

    fn advance(&mut self, time: i64, cx: &mut Context<'_>) -> Result<()> {
        let due = cx.observe(cx.node, time).saturating_sub(self.wait);
        while self.order.first().is_some_and(|(time, _)| *time <= due) {
            self.emit_first(cx)?;
        }
        Ok(())
    }
}

/// Looks up a suppressed table: a key with buffered changes still has its prior value.
pub(crate) struct Prior(pub Buffer, pub Box<dyn Lookup>);

impl Lookup for Prior {
    fn get(&mut self, key: &Object, _: Option<i64>, cx: &mut Context<'_>) -> Result<Found> {
        let store = cx.store(self.0.store);
        let storage_key = self.0.storage_key(store, key)?;
        match store.get(&storage_key)? {
            Some(stored) => Ok(self.0.decode(store, entry(store, &stored)?.prior)?.zip(Some(-1))),
            None => self.1.get(key, None, cx),
        }
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.1.init(cx)
    }
}
