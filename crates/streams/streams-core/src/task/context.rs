//! What operators and processors see of their task: forwarding, stores, time and schedules.

use std::time::Duration;

use super::State;
use super::punctuation::next_after;
use crate::error::{Result, catch_panic};
use crate::operators::Operator;
use crate::record::{Message, RecordContext};
use crate::store::{StateStore, Stored};
use crate::topology::{NodeId, StoreId};
use crate::windows::millis;
use crate::{
    Collector, Data, Error, ErrorKind, Headers, KeyValueStore, LateRecord, PunctuationType,
    RecordMetadata, Schedule, SessionStore, TaskId, VersionedStore, Window, WindowStore,
};

/// The task, as a processor sees it.
pub struct Context<'a> {
    pub(crate) task: &'a mut State,
    pub(crate) out: &'a mut dyn Collector,
    pub(crate) node: NodeId,
}

impl Context<'_> {
    /// The value of `application.id`.
    pub fn application_id(&self) -> &str {
        &self.task.metadata.application_id
    }

    /// The task in which the processor runs.
    pub fn task_id(&self) -> TaskId {
        self.task.id
    }

    /// The timestamp of the current record or punctuation.
    pub fn timestamp(&self) -> i64 {
        self.task.record.timestamp
    }

    /// The headers of the current record.
    pub fn headers(&self) -> &Headers {
        &self.task.record.headers
    }

    /// The input record that led to this call; `None` in `init` and in punctuations.
    pub fn record_metadata(&self) -> Option<&RecordMetadata> {
        self.task.record.metadata.as_ref()
    }

    /// The largest timestamp that the task has processed; -1 before its first record.
    pub fn stream_time(&self) -> i64 {
        self.task.stream_time
    }

    /// The wall clock in milliseconds since the epoch, as of the start of this call.
    pub fn system_time(&self) -> i64 {
        self.task.now
    }

    /// Raises a number that is committed with the offsets, and returns it. It starts at -1. A
    /// processor that also stores the number notices when its store and its offsets disagree.
    #[doc(hidden)]
    pub fn raise_mark(&mut self, mark: i64) -> i64 {
        self.observe(self.node, mark)
    }

    /// Asks for a commit soon.
    pub fn commit(&mut self) {
        self.task.commit_requested = true;
    }

    /// Calls the processor's `punctuate` every `interval` (at least 1 ms), skipping missed ones.
    ///
    /// Stream time punctuates with the first record and then at multiples of the interval; the wall
    /// clock first punctuates one interval from now.
    pub fn schedule(&mut self, interval: Duration, kind: PunctuationType) -> Schedule {
        let interval = millis(interval).max(1);
        let first = match kind {
            PunctuationType::StreamTime => 0,
            PunctuationType::WallClockTime => self.task.now.saturating_add(interval),
        };
        self.task.schedules.add(self.node, kind, first, interval)
    }

    /// As [`schedule`](Self::schedule), at `start_ms` and whole intervals after it.
    pub fn schedule_from(
        &mut self,
        start_ms: i64,
        interval: Duration,
        kind: PunctuationType,
    ) -> Schedule {
        let interval = millis(interval).max(1);
        let now = match kind {
            PunctuationType::StreamTime => self.task.stream_time,
            PunctuationType::WallClockTime => self.task.now,
        };
        let first = if start_ms < now { next_after(start_ms, interval, now) } else { start_ms };
        self.task.schedules.add(self.node, kind, first, interval)
    }

    /// Ends a schedule from [`schedule`](Self::schedule).
    pub fn cancel(&mut self, schedule: Schedule) {
        self.task.schedules.cancel(schedule);
    }

    /// A store that is connected to this processor, or a global one.
    pub fn key_value_store<K: Data, V: Data>(
        &mut self,
        name: &str,
    ) -> Result<KeyValueStore<'_, K, V>> {
        self.named_store(name).and_then(|(store, context)| KeyValueStore::new(store, context))
    }

    /// A store that is connected to this processor, or a global one.
    pub fn window_store<K: Data, V: Data>(&mut self, name: &str) -> Result<WindowStore<'_, K, V>> {
        self.named_store(name).and_then(|(store, context)| WindowStore::new(store, context))
    }

    /// A store that is connected to this processor, or a global one.
    pub fn session_store<K: Data, V: Data>(
        &mut self,
        name: &str,
    ) -> Result<SessionStore<'_, K, V>> {
        self.named_store(name).and_then(|(store, context)| SessionStore::new(store, context))
    }

    /// A store that is connected to this processor, or a global one.
    pub fn versioned_store<K: Data, V: Data>(
        &mut self,
        name: &str,
    ) -> Result<VersionedStore<'_, K, V>> {
        self.named_store(name).and_then(|(store, context)| VersionedStore::new(store, context))
    }

    /// The store, and the context for writes if this node may write it.
    fn named_store(&mut self, name: &str) -> Result<(&mut StateStore, Option<&RecordContext>)> {
        let State { metadata, stores, record, .. } = &mut *self.task;
        let node = &metadata.plan.nodes[self.node];
        let found = stores.iter_mut().enumerate().find_map(|(id, store)| {
            let store = store.as_mut().filter(|store| *store.descriptor.name == *name)?;
            let connected = node.stores.contains(&id);
            (connected || store.descriptor.global).then_some((store, connected.then_some(&*record)))
        });
        let user = &node.name;
        found.ok_or_else(|| Error::topology(format!("store {name} is not connected to {user}")))
    }

    pub(crate) fn reborrow(&mut self) -> Context<'_> {
        Context { task: self.task, out: self.out, node: self.node }
    }

    pub(crate) fn store(&mut self, id: StoreId) -> &mut StateStore {
        self.task.store(id).0
    }

    pub(crate) fn put(&mut self, id: StoreId, key: &[u8], value: Option<Stored>) -> Result<()> {
        let (store, context) = self.task.store(id);
        store.put(key, value, context)
    }

    /// Counts a record that an operator cannot use.
    pub(crate) fn drop_record(&mut self) -> Result<()> {
        self.task.counters.dropped += 1;
        Ok(())
    }

    /// Counts and reports a record that is too late, for this window if there is one.
    #[cold]
    pub(crate) fn drop_late(&mut self, window: Option<Window>) -> Result<()> {
        let stream_time = self.task.stream_time.max(self.task.nodes[self.node].observed);
        let (sends_letters, has_letter) = (self.task.sends_late_letters, self.task.has_late_letter);
        let State { id, metadata, record, counters, first_late, config, raw, .. } = &mut *self.task;
        counters.dropped += 1;
        counters.late += 1;
        let late = LateRecord {
            task: *id,
            node: &metadata.plan.nodes[self.node].name,
            record: record.metadata.as_ref(),
            timestamp: record.timestamp,
            stream_time,
            window,
            key: raw.as_ref().and_then(|raw| raw.key.as_deref()),
            value: raw.as_ref().and_then(|raw| raw.value.as_deref()),
        };
        first_late.get_or_insert_with(|| late.to_string());
        config.late_record_listener.iter().for_each(|listener| listener(&late));
        if !sends_letters || has_letter && raw.is_some() {
            return Ok(());
        }
        let (message, origin) = (late.to_string(), record.metadata.clone());
        self.task.has_late_letter = true;
        self.send_dead_letter(["Late".to_owned(), message.clone(), message], origin.as_ref())
    }

    /// Advances the stream time as `node` sees it, which survives restarts, and returns it.
    pub(crate) fn observe(&mut self, node: NodeId, timestamp: i64) -> i64 {
        let observed = &mut self.task.nodes[node].observed;
        *observed = timestamp.max(*observed);
        *observed
    }

    /// Passes `message` to every child, depth first.
    pub(crate) fn forward(&mut self, message: Message) -> Result<()> {
        let Some(last) = self.task.nodes[self.node].children.len().checked_sub(1) else {
            return Ok(());
        };
        for child in 0..last {
            self.forward_to(child, message.clone())?;
        }
        self.forward_to(last, message)
    }

    /// Passes `message` to the child at `index`.
    pub(crate) fn forward_to(&mut self, index: usize, message: Message) -> Result<()> {
        self.task.check_memory()?;
        let child = self.task.nodes[self.node].children[index];
        let record = &mut self.task.record;
        let timestamp = std::mem::replace(&mut record.timestamp, message.timestamp);
        let headers = std::mem::replace(&mut record.headers, message.headers.clone());
        let result = self.run(child, |operator, cx| operator.process(message, cx));
        (self.task.record.timestamp, self.task.record.headers) = (timestamp, headers);
        result
    }

    /// Runs `call` as if the record that a cache or buffer kept were being processed.
    pub(crate) fn with_record<T>(
        &mut self,
        record: RecordContext,
        call: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let current = std::mem::replace(&mut self.task.record, record);
        let raw = self.task.raw.take();
        let result = call(self);
        (self.task.record, self.task.raw) = (current, raw);
        result
    }

    /// Calls the operator of `node`, and handles its error or panic there.
    #[inline]
    pub(crate) fn run(
        &mut self,
        node: NodeId,
        call: impl FnOnce(&mut dyn Operator, &mut Context<'_>) -> Result<()>,
    ) -> Result<()> {
        // Sources have no operator. No other is missing, since the graph has no cycle.
        let Some(mut operator) = self.task.nodes[node].operator.take() else { return Ok(()) };
        let mut cx = Context { node, ..self.reborrow() };
        let result = catch_panic(ErrorKind::Processing, || call(&mut *operator, &mut cx));
        cx.task.nodes[node].operator = Some(operator);
        if result.is_ok() && cx.task.failure.is_none() { Ok(()) } else { cx.handle(result.err()) }
    }
}
