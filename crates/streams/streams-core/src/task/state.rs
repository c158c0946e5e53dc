//! A task's operators and stores, and the upkeep of the stores: TTL, caches and changelogs.

use std::sync::Arc;

use super::emission::{Calls, EmitTimer};
use super::pieces::Pieces;
use super::punctuation::Schedules;
use crate::error::{Result, catch_panic};
use crate::operators::sink::unsent;
use crate::operators::stream_join::Unmatched;
use crate::operators::{Lookups, Operator, table};
use crate::record::RecordContext;
use crate::store::Limits;
use crate::topology::{NodeId, StoreId};
use crate::{
    Context, Error, ErrorKind, OutputRecord, Partitioning, RawRecord, StateStore, TaskConfig,
    TaskCounters, TaskId, TopologyMetadata,
};

pub(crate) struct Slot {
    /// Taken out while it runs.
    pub operator: Option<Box<dyn Operator>>,
    pub children: Vec<NodeId>,
    /// The largest timestamp that the operator has seen, if it keeps track.
    pub observed: i64,
    /// The window close time up to which the operator has emitted final results.
    pub emitted: i64,
    /// What the two sides of a stream join share.
    pub unmatched: Unmatched,
}

impl Slot {
    pub(super) fn new(children: Vec<NodeId>) -> Self {
        Self {
            operator: None,
            children,
            observed: -1,
            emitted: -1,
            unmatched: Unmatched::default(),
        }
    }
}

/// A store that the task writes.
#[derive(Clone, Copy)]
pub(super) struct Owned {
    pub id: StoreId,
    /// The node that forwards the store's updates, and whether it sends old values.
    pub table: Option<(NodeId, bool)>,
    /// The first node that uses the store.
    pub user: NodeId,
}

/// `nodes` and `stores` are indexed as in the whole topology.
pub(crate) struct State {
    pub id: TaskId,
    pub config: TaskConfig,
    pub metadata: Arc<TopologyMetadata>,
    pub nodes: Vec<Slot>,
    pub stores: Vec<Option<StateStore>>,
    /// Upstream stores first.
    pub(super) owned: Vec<Owned>,
    /// The stores that are flushed before a record of another source, for the sake of joins.
    pub(super) joined: Vec<Owned>,
    pub(super) last_source: usize,
    pub record: RecordContext,
    /// The current input record, for the dead letter topic.
    pub raw: Option<RawRecord>,
    pub stream_time: i64,
    pub now: i64,
    pub schedules: Schedules,
    pub commit_requested: bool,
    pub commit_entries: std::collections::BTreeMap<&'static str, i64>,
    pub current_cut: Option<crate::CutEnd>,
    pub counters: TaskCounters,
    pub skipped: Vec<Error>,
    pub first_late: Option<String>,
    pub failure: Option<Error>,
    pub emit_timer: EmitTimer,
    pub calls: Calls,
    pub pieces: Pieces,
    pub sends_late_letters: bool,
    /// Whether the current input record is in the dead letter topic for being late.
    pub has_late_letter: bool,
    /// The topics whose records carry their source record.
    pub origin_topics: Vec<Arc<str>>,
    /// The size of the copies of the current input record that they need.
    pub origin_bytes: usize,
    pub memory_limit: Option<usize>,
}

impl State {
    pub(crate) fn store(&mut self, id: StoreId) -> (&mut StateStore, &RecordContext) {
        (self.stores[id].as_mut().expect("a task has the stores of its nodes"), &self.record)
    }

    pub(super) fn cache_bytes(&self) -> usize {
        self.stores.iter().flatten().map(StateStore::cache_bytes).sum()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.stores.iter().flatten().map(StateStore::memory_bytes).sum()
    }

    #[inline]
    pub(crate) fn check_memory(&self) -> Result<()> {
        match self.memory_limit {
            Some(limit) if self.memory_bytes() > limit => Err(Error::new(
                ErrorKind::Store,
                format_args!("the state exceeds the memory limit of {limit} bytes"),
            )),
            _ => Ok(()),
        }
    }

    /// Moves the wall clock, and with it the latest timestamp that the changelogs accept.
    pub(super) fn set_now(&mut self, now: i64, out: &dyn crate::Collector) {
        if std::mem::replace(&mut self.now, now) == now {
            return;
        }
        for store in self.stores.iter_mut().flatten() {
            let changelog = store.descriptor.changelog.as_ref();
            if let Some((bytes, ahead)) = changelog.and_then(|topic| out.limits(&topic.name)) {
                store.limits = Limits { bytes, timestamp: now.saturating_add(ahead) };
            }
        }
    }

    /// Returns the tables that come before a join's lookups, and forward their updates.
    pub(super) fn joined_tables(&self) -> Vec<Owned> {
        let ends = self.nodes.iter().zip(&self.metadata.plan.nodes).filter_map(|(slot, node)| {
            let lookups = slot.operator.as_ref()?.lookups()?;
            let last = self.owned.iter().rposition(|owned| node.stores.contains(&owned.id))?;
            Some(last + usize::from(lookups == Lookups::Forwarded))
        });
        let before = self.owned.iter().take(ends.max().unwrap_or(0));
        before.filter(|owned| self.forwards(owned)).copied().collect()
    }

    pub(super) fn forwards(&self, store: &Owned) -> bool {
        store.table.is_some_and(|(node, _)| !self.nodes[node].children.is_empty())
    }

    /// Turns the caches on or off, as the settings say. They must be flushed.
    pub(super) fn configure_caches(&mut self) {
        let enabled = self.config.cache_max_bytes > 0;
        for index in 0..self.owned.len() {
            let store = self.store(self.owned[index].id).0;
            let definition = &store.descriptor.definition;
            // The suppression buffer logs only at a flush, whatever the size.
            let enable = definition.suppression || definition.caching && enabled;
            if enable != store.is_cached() {
                store.enable_cache(enable);
            }
        }
    }
}

impl Context<'_> {
    /// Runs the upkeep of a store on behalf of its node.
    fn upkeep(&mut self, store: Owned, call: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.node = store.table.map_or(store.user, |(node, _)| node);
        let result = catch_panic(ErrorKind::Store, || call(self));
        result.or_else(|error| self.fail(self.locate(error)))
    }

    /// Deletes the entries whose TTL has passed. Tables forward the deletions.
    pub(super) fn expire(&mut self) -> Result<()> {
        let timestamp = self.task.stream_time;
        for index in 0..self.task.owned.len() {
            let owned = self.task.owned[index];
            if self.store(owned.id).descriptor.definition.ttl.is_none() {
                continue;
            }
            self.task.record = RecordContext { timestamp, ..RecordContext::default() };
            self.upkeep(owned, |cx| {
                while let Some((key, old)) = cx.store(owned.id).next_expired(timestamp)? {
                    match owned.table {
                        Some((_, send_old)) => table::expire(cx, owned.id, &key, &old, send_old)?,
                        None => cx.put(owned.id, &key, None)?,
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Logs and forwards all cached updates.
    pub(super) fn flush_caches(&mut self) -> Result<()> {
        // A store that several nodes share can be updated again by a later one.
        while self.task.stores.iter().flatten().any(StateStore::has_pending) {
            for index in 0..self.task.owned.len() {
                let owned = self.task.owned[index];
                self.upkeep(owned, |cx| cx.flush_cache(owned))?;
                self.send_changelogs()?;
            }
        }
        Ok(())
    }

    /// Keeps the result of a join from depending on when the other side's cache is flushed.
    pub(super) fn switch_source(&mut self, source: usize) -> Result<()> {
        if std::mem::replace(&mut self.task.last_source, source) != source {
            for index in 0..self.task.joined.len() {
                let owned = self.task.joined[index];
                self.upkeep(owned, |cx| cx.flush_cache(owned))?;
            }
        }
        Ok(())
    }

    fn flush_cache(&mut self, Owned { id, table, .. }: Owned) -> Result<()> {
        for slot in self.store(id).take_pending()? {
            let store = self.store(id);
            let Some(update) = store.flush_slot(slot) else { continue };
            if table.is_some() && update.value.is_none() && update.old.is_none() {
                continue;
            }
            store.log(&update.key, update.value.as_ref(), &update.context);
            if let Some((_, send_old)) = table {
                table::forward_flushed(self, id, update, send_old)?;
            }
        }
        Ok(())
    }

    /// Empties the caches if they are over their limit, and sends the changelog records.
    pub(super) fn finish(&mut self) -> Result<()> {
        if self.task.owned.is_empty() {
            return Ok(());
        }
        if self.task.cache_bytes() > self.task.config.cache_max_bytes {
            self.flush_caches()?;
            self.task.stores.iter_mut().flatten().try_for_each(StateStore::clear_cache)?;
            self.task.configure_caches();
        }
        self.send_changelogs()
    }

    fn send_changelogs(&mut self) -> Result<()> {
        for (index, owned) in self.task.owned.iter().enumerate() {
            let store = self.task.stores[owned.id].as_mut();
            let Some(store) = store.filter(|store| !store.changes.records.is_empty()) else {
                continue;
            };

            let mut rest = store.changes.bytes.as_slice();
            for (key_length, value_length, timestamp, headers) in store.changes.records.drain(..) {
                let (key, value);
                (key, rest) = rest.split_at(key_length);
                (value, rest) = rest.split_at(value_length.unwrap_or(0));
                self.out
                    .send(OutputRecord {
                        topic: &store.descriptor.topic,
                        partition: Partitioning::Exact(self.task.id.partition),
                        key: Some(key),
                        value: value_length.map(|_| value),
                        timestamp,
                        headers: &headers,
                        changelog_of: Some(index),
                    })
                    .map_err(|cause| {
                        let error = unsent(ErrorKind::Storage, &store.descriptor.topic, cause);
                        self.task.failure.insert(error).clone()
                    })?;
            }
            store.changes.bytes.clear();
        }
        Ok(())
    }
}
