//! The local stores of a task, which stay open while the task changes its role or recovers.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use client_core::{Str, TopicPartition};
use sorting::CollectMap as _;
use streams_core::{StateStore, StoreDescriptor, Subtopology, TaskId};
use system_topics::commit_metadata::{CHANGELOGS, COPIED_CHANGELOGS};

use crate::epochs::{self, Extent};
use crate::error::Fault;
use crate::instance::{Instance, OpenTask};
use crate::offsets::{FILLED_CHANGELOGS, Offsets, TaskTimes};
use crate::state::LocalStore;
use crate::supervisor::Session;
use crate::topics::Layout;
use crate::{PartitionLag, StreamsError, TaskMetadata, TaskRole};

/// The default of `delete.retention.ms`. An older checkpoint may have missed tombstones.
const CHECKPOINT_AGE_MAX_MS: i64 = 24 * 3_600_000;

/// While this exists, no other thread can open the task.
pub(crate) struct TaskStores {
    pub(crate) id: TaskId,
    pub(crate) instance: Arc<Instance>,
    descriptors: Vec<Arc<StoreDescriptor>>,
    origins: Vec<Bytes>,
    /// In the order of the sub-topology's stores.
    pub(crate) local: Vec<Arc<LocalStore>>,
}

/// Returns what the entries of a store depend on: its kind, and the topic that they come from.
fn origins(part: &Subtopology, layout: &Layout) -> Vec<Bytes> {
    let origin = |store: &Arc<StoreDescriptor>| {
        let source = part.sources.first().filter(|_| store.global).map(|source| &source.topic);
        let topic = source.or_else(|| store.changelog.as_ref().map(|topic| &topic.name));
        let id = topic.map(|topic| layout.topic_id(topic)).unwrap_or_default();
        Bytes::from([&id[..], format!("{:?}", store.kind).as_bytes()].concat())
    };
    part.stores.iter().map(origin).collect()
}

impl TaskStores {
    /// Returns `None` if another thread has not closed the task yet.
    pub(crate) async fn open(
        session: &Session,
        (id, thread): (TaskId, usize),
        layout: &Layout,
    ) -> Result<Option<Self>, StreamsError> {
        let instance = &session.instance;
        let part = instance.subtopology(id.subtopology).ok_or_else(|| {
            StreamsError::TopologyChanged(format!("the topology has no task {id}"))
        })?;
        let (role, inputs, changelogs) = (TaskRole::Restoring, Vec::new(), Vec::new());
        let metadata = TaskMetadata { id, thread, role, inputs, changelogs };
        match instance.tasks.lock().entry(id) {
            Entry::Occupied(_) => return Ok(None),
            Entry::Vacant(entry) => {
                _ = entry.insert(OpenTask { metadata, stores: Vec::new(), watermark: None })
            }
        }
        let (descriptors, origins) = (part.stores.clone(), origins(part, layout));
        let stores: Vec<_> = descriptors.iter().cloned().zip(origins.clone()).collect();
        let instance = Arc::clone(instance);
        let mut this = Self { id, instance, descriptors, origins, local: Vec::new() };
        if !stores.is_empty() {
            let state = Arc::clone(&session.state);
            let open = move |(store, origin): (Arc<StoreDescriptor>, _)| {
                state.open_store(id, (&store.name, store.in_memory), origin)
            };
            let open_all = || stores.into_iter().map(open).collect::<Result<Vec<_>, _>>();
            this.local = this.instance.env().blocking(open_all).await?;
        }
        if let Some(task) = this.instance.tasks.lock().get_mut(&id) {
            task.stores.clone_from(&this.local);
        }
        Ok(Some(this))
    }

    /// Fails if a changelog was deleted and created again while the stores were open.
    pub(crate) fn check_origins(&self, layout: &Layout) -> Result<(), StreamsError> {
        let now = self.instance.subtopology(self.id.subtopology).map(|part| origins(part, layout));
        if now.as_ref() == Some(&self.origins) {
            return Ok(());
        }
        let message = format!("a changelog of task {} was deleted while the task ran", self.id);
        Err(StreamsError::MissingTopic(message))
    }

    /// Returns the partitions of the changelogs, each after the index of its store.
    pub(crate) fn changelogs(&self) -> impl Iterator<Item = (usize, TopicPartition)> {
        let stores = self.descriptors.iter().enumerate().filter(|_| self.instance.has_group());
        stores.filter_map(|(index, store)| {
            Some((index, (Str::copy_from(&store.changelog.as_ref()?.name), self.id.partition)))
        })
    }

    /// Returns a number that changes when a changelog is added, removed or created again.
    pub(super) fn changelogs_id(&self) -> Option<i64> {
        let ids = self.changelogs().filter_map(|(store, _)| self.origins[store].first_chunk());
        ids.map(|id| i64::from_be_bytes(*id)).reduce(|all, id| all ^ id)
    }

    /// Adds what [`check_changelogs`](Self::check_changelogs) needs to the metadata of a commit.
    /// `has_logged` tells for each store whether it has written since the last commit.
    pub(crate) fn describe_changelogs(&self, has_logged: &[bool], times: &mut TaskTimes) {
        let Some(id) = self.changelogs_id() else { return };
        let filled = self.changelogs().filter(|(store, at)| {
            has_logged[*store] || self.local[*store].offset(at.1).is_some_and(|it| it > 0)
        });
        times.processors.insert(CHANGELOGS.to_owned(), id);
        times.processors.insert(FILLED_CHANGELOGS.to_owned(), filled.count() as i64);
    }

    /// Fails if the task has processed records whose state its changelogs cannot have.
    pub(crate) fn check_changelogs(
        &self,
        committed: &TaskTimes,
        ends: &Offsets,
    ) -> Result<(), StreamsError> {
        let Some(id) = self.changelogs_id() else { return Ok(()) };
        let entry = |name: &str| committed.processors.get(name).copied();
        let is_replaced = entry(CHANGELOGS).is_some_and(|then| then != id);
        // Restored and mirrored changelogs have other IDs. One that was not copied is empty.
        let filled = self.changelogs().filter(|(_, at)| ends[at] > 0).count() as i64;
        // Older releases committed no count. Records in any partition then show that it is a copy.
        let has_records = |topic: &Str| ends.iter().any(|(at, end)| at.0 == *topic && *end > 0);
        let is_left_out = entry(COPIED_CHANGELOGS).is_some()
            && match entry(FILLED_CHANGELOGS) {
                Some(then) => then > filled,
                None => !self.changelogs().any(|(_, at)| has_records(&at.0)),
            };
        let is_lost = committed.stream_time >= 0 && (is_replaced || is_left_out);
        if !is_lost || self.instance.config.may_update_topology {
            return Ok(());
        }
        let topics: Vec<_> = self.changelogs().map(|(_, (topic, _))| topic.to_string()).collect();
        let cause = if is_replaced {
            "was deleted or renamed after the last commit"
        } else {
            "was deleted, or was not restored or mirrored with the group's offsets"
        };
        Err(StreamsError::MissingTopic(format!(
            "a changelog of task {} ({}) {cause}, so state \
             is missing. Reset the application with kafka-streams-application-reset to process \
             the input again, or set topology.update.enable=true to continue without that state",
            self.id,
            topics.join(", ")
        )))
    }

    /// Returns where a store continues to read its partitions, given their start and end offsets.
    /// A store that cannot continue is emptied, and reads them from the start.
    pub(crate) async fn resume(
        &self,
        store: usize,
        partitions: &[TopicPartition],
        (starts, ends): (&Offsets, &Offsets),
    ) -> Result<Offsets, Fault> {
        let (local, env) = (&self.local[store], self.instance.env());
        let age_ms = local.checkpoint_ms().map_or(0, |written| env.clock().wall_ms() - written);
        let can_continue = |at: &TopicPartition| {
            local.offset(at.1).is_none_or(|offset| {
                // A transaction marker follows the last record.
                let has_missed = age_ms > CHECKPOINT_AGE_MAX_MS && offset + 1 < ends[at];
                (starts[at]..=ends[at]).contains(&offset) && !has_missed
            })
        };
        if !partitions.iter().all(can_continue) || self.is_ahead(local, partitions, ends).await? {
            let (application, name) = (self.instance.id(), &self.descriptors[store].name);
            tracing::warn!(
                "application {application} restores store {name} of task {} from the start: its \
                 topic was truncated, or no longer has all records after the local checkpoint",
                self.id
            );
            local.wipe(env).await?;
        }
        let position = |at: &TopicPartition| local.offset(at.1).unwrap_or_else(|| starts[at]);
        Ok(partitions.iter().map(|at| (at.clone(), position(at))).collect_map())
    }

    /// Whether a store has records that were since truncated from its topic.
    async fn is_ahead(
        &self,
        local: &LocalStore,
        partitions: &[TopicPartition],
        ends: &Offsets,
    ) -> Result<bool, client_core::Error> {
        for at in partitions {
            let Some(extent) = local.extent(at.1) else { continue };
            let has_diverged = epochs::has_diverged(&self.instance.cluster, at, extent);
            if extent.end > ends[at] || Box::pin(has_diverged).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Records the leader epochs of changelogs that have just accepted the stores' records.
    pub(crate) fn note_epochs(&self, epochs: &BTreeMap<TopicPartition, i32>) {
        for (store, at) in self.changelogs() {
            if let Some(&epoch) = epochs.get(&at) {
                self.local[store].extend(at.1, Extent { epoch, end: 0 });
            }
        }
    }

    pub(crate) fn writers(&self) -> Result<Vec<StateStore>, streams_core::Error> {
        let stores = self.descriptors.iter().zip(&self.local);
        stores.map(|(store, local)| StateStore::open(Arc::clone(store), local.writer())).collect()
    }

    pub(crate) fn rollback(&self) {
        self.local.iter().for_each(|store| store.rollback());
    }

    /// Writes the committed state to disk, unless it is about to be deleted.
    pub(crate) async fn checkpoint(&self) -> Result<(), StreamsError> {
        if !self.instance.skips_small_checkpoints.load(Ordering::Relaxed) {
            return self.checkpoint_if(|_, _| true).await;
        }
        self.checkpoint_if(|store, local| store.changelog.is_none() || !local.is_small()).await
    }

    /// A store without a changelog has only its checkpoints, so each commit writes one.
    pub(crate) async fn checkpoint_unlogged(&self) -> Result<(), StreamsError> {
        self.checkpoint_if(|store, _| store.changelog.is_none()).await
    }

    async fn checkpoint_if(
        &self,
        which: fn(&StoreDescriptor, &LocalStore) -> bool,
    ) -> Result<(), StreamsError> {
        let instance = &self.instance;
        if instance.has_group() && !instance.discards_state.load(Ordering::Relaxed) {
            for (store, local) in self.descriptors.iter().zip(&self.local) {
                if which(store, local) {
                    local.checkpoint(instance.env()).await?;
                }
            }
        }
        Ok(())
    }

    /// Tells queries and metrics the task's role, and how far it has read its inputs or changelogs.
    pub(crate) fn publish(&self, role: TaskRole, lags: Vec<PartitionLag>) {
        if let Some(OpenTask { metadata, .. }) = self.instance.tasks.lock().get_mut(&self.id) {
            metadata.role = role;
            (metadata.inputs, metadata.changelogs) = match role {
                TaskRole::Active | TaskRole::Global => (lags, Vec::new()),
                TaskRole::Restoring | TaskRole::Standby => (Vec::new(), lags),
            };
        }
    }
}

impl Drop for TaskStores {
    fn drop(&mut self) {
        self.local.iter().for_each(|store| store.close());
        self.instance.tasks.lock().remove(&self.id);
    }
}
