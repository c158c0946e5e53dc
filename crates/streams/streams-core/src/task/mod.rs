//! The task: one partition of one sub-topology, driven by a runtime or by the test driver.

mod blocking;
mod config;
mod context;
mod cut;
mod emission;
mod handlers;
mod origin;
mod pieces;
mod punctuation;
mod source_time;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::CollectMap as _;

pub use config::{
    Collector, DeferredPartitioner, ErrorHandler, ErrorResponse, LateRecord, LateRecordListener,
    OutputRecord, Partitioning, TaskConfig, TaskCounters, TaskId,
};
pub use context::Context;
pub use cut::CutEnd;
pub(crate) use emission::Calls;
pub(crate) use pieces::Unfinished;
pub use punctuation::{PunctuationType, Schedule};
use state::{Owned, Slot, State};

use crate::error::{Result, catch_panic};
use crate::object::{AnySerde, Object};
use crate::record::{Message, RecordContext};
use crate::topology::{NodeId, NodeKind, Source};
use crate::{
    Error, ErrorKind, RawRecord, RecordMetadata, SourceTopic, StateStore, TopologyMetadata,
};

/// Processes the records of one partition of each source topic of a sub-topology.
///
/// It does no I/O and reads no clock: every call gets the time as `now` (milliseconds since the
/// epoch) and a [`Collector`] for its output. The caller restores the stores, calls [`init`], then
/// [`prepare`] and [`process`] for each record, and [`flush`] before each commit. After an error,
/// the task only repeats it and must be closed without a commit.
///
/// [`init`]: Self::init
/// [`prepare`]: Self::prepare
/// [`process`]: Self::process
/// [`flush`]: Self::flush
pub struct Task {
    state: State,
    /// The task's nodes, upstream first.
    order: Vec<NodeId>,
    sources: Vec<(SourceTopic, Source)>,
    /// By source.
    followers: Vec<source_time::Followers>,
}

/// An input record that is deserialized and has its timestamp.
pub struct Prepared {
    source: usize,
    key: Option<Object>,
    value: Option<Object>,
    timestamp: i64,
    metadata: RecordMetadata,
    raw: RawRecord,
}

impl Prepared {
    /// The record's timestamp, in ms since the Unix epoch.
    pub fn timestamp(&self) -> i64 {
        self.timestamp
    }

    /// The record's offset in its partition.
    pub fn offset(&self) -> i64 {
        self.raw.offset
    }
}

impl Task {
    /// `stores` are the task's own and, unless it is a global task, all global ones, in any order.
    pub fn new(
        metadata: &Arc<TopologyMetadata>,
        id: TaskId,
        config: TaskConfig,
        stores: Vec<StateStore>,
    ) -> Result<Self> {
        let Some(part) = metadata.all().find(|part| part.id == id.subtopology) else {
            return Err(Error::topology(format_args!("the topology has no task {id}")));
        };
        let order = metadata.plan.groups[id.subtopology as usize].clone();
        let task = Self::assemble(metadata, id, config, stores, order, &part.sources)?;
        if !part.stores.iter().any(|store| store.global) {
            task.require_stores(metadata.global.iter().flat_map(|part| &part.stores))?;
        }
        task.require_stores(part.stores.iter())?;
        Ok(task)
    }

    /// One task for all sub-topologies, as the test driver has.
    pub fn whole(
        metadata: &Arc<TopologyMetadata>,
        config: TaskConfig,
        stores: Vec<StateStore>,
    ) -> Result<Self> {
        let id = TaskId { subtopology: 0, partition: 0 };
        let sources: Vec<_> = metadata.all().flat_map(|part| part.sources.clone()).collect();
        Self::assemble(metadata, id, config, stores, metadata.plan.order.clone(), &sources)
    }

    fn assemble(
        metadata: &Arc<TopologyMetadata>,
        id: TaskId,
        config: TaskConfig,
        given: Vec<StateStore>,
        order: Vec<NodeId>,
        sources: &[SourceTopic],
    ) -> Result<Self> {
        let plan = &metadata.plan;
        let mut nodes: Vec<Slot> = plan.children.iter().cloned().map(Slot::new).collect();
        for &node in &order {
            if let NodeKind::Processor(make) | NodeKind::Sink(_, make) = &plan.nodes[node].kind {
                let wiring = plan.wiring(node, &metadata.application_id);
                nodes[node].operator =
                    Some(catch_panic(ErrorKind::Processing, || Ok(make(&wiring)))?);
            }
        }
        let mut stores: Vec<_> = plan.stores.iter().map(|_| None).collect();
        let used = plan.stores_of(&plan.order);
        for store in given {
            let name = &*store.descriptor.name;
            if let Some(&id) = used.iter().find(|&&id| plan.stores[id].name == name) {
                stores[id] = Some(store);
            }
        }
        let own = |id| {
            let uses = |node: &NodeId| plan.nodes[*node].stores.contains(&id);
            let table = order.iter().rfind(|&&node| plan.nodes[node].store == Some(id));
            let table = table.filter(|_| !plan.stores[id].emits_on_close);
            Owned {
                id,
                table: table.map(|&node| (node, plan.nodes[node].send_old)),
                user: order.iter().copied().find(uses).unwrap_or_default(),
            }
        };
        let state = State {
            id,
            config,
            metadata: metadata.clone(),
            nodes,
            stores,
            owned: plan.stores_of(&order).into_iter().map(own).collect(),
            record: RecordContext::default(),
            joined: Vec::new(),
            last_source: 0,
            raw: None,
            stream_time: -1,
            now: 0,
            schedules: Default::default(),
            commit_requested: false,
            commit_entries: BTreeMap::new(),
            current_cut: None,
            counters: TaskCounters::default(),
            skipped: Vec::new(),
            first_late: None,
            failure: None,
            emit_timer: Default::default(),
            calls: Calls::default(),
            pieces: Default::default(),
            sends_late_letters: false,
            has_late_letter: false,
            origin_topics: Vec::new(),
            origin_bytes: 0,
            memory_limit: None,
        };
        let source = |t: &SourceTopic| Some((t.clone(), plan.nodes[t.node].source()?.clone()));
        let sources = sources.iter().filter_map(source).collect();
        Ok(Self { state, order, sources, followers: Vec::new() }.with_followers())
    }

    fn require_stores<'a>(
        &self,
        mut needed: impl Iterator<Item = &'a Arc<crate::StoreDescriptor>>,
    ) -> Result<()> {
        let has = |name| self.state.stores.iter().flatten().any(|s| s.descriptor.name == name);
        match needed.find(|store| !has(store.name.clone())) {
            Some(store) => Err(Error::topology(format!("task {} lacks {store:?}", self.id()))),
            None => Ok(()),
        }
    }

    /// The task's sub-topology and partition.
    pub fn id(&self) -> TaskId {
        self.state.id
    }

    /// Starts a call that is not about an input record.
    fn enter<'a>(&'a mut self, now: i64, out: &'a mut dyn Collector) -> Result<Context<'a>> {
        if let Some(failure) = &self.state.failure {
            return Err(failure.clone());
        }
        let timestamp = self.state.stream_time.max(0);
        self.state.record = RecordContext { timestamp, ..RecordContext::default() };
        (self.state.raw, self.state.has_late_letter) = (None, false);
        self.state.origin_bytes = 0;
        self.state.pieces.begin_call();
        self.state.set_now(now, out);
        Ok(Context { task: &mut self.state, out, node: 0 })
    }

    /// Initializes the processors. No handler sees an error of this.
    pub fn init(&mut self, now: i64, out: &mut dyn Collector) -> Result<()> {
        self.state.configure_caches();
        self.state.joined = self.state.joined_tables();
        let order = self.order.clone();
        let mut cx = self.enter(now, out)?;
        for node in order {
            cx.run(node, |operator, cx| {
                let result = catch_panic(ErrorKind::Processing, || operator.init(cx));
                result.or_else(|error| cx.fail(cx.locate(error)))
            })?;
        }
        cx.finish()
    }

    /// Deserializes a record of the topic at `source` in [`Subtopology::sources`], and extracts its
    /// timestamp. Returns `None` if the record is skipped.
    ///
    /// After an error of the kind [`ErrorKind::Unavailable`], the call can be repeated.
    ///
    /// [`Subtopology::sources`]: crate::Subtopology::sources
    pub fn prepare(
        &mut self,
        source: usize,
        partition: i32,
        mut raw: RawRecord,
        out: &mut dyn Collector,
    ) -> Result<Option<Prepared>> {
        let Some((topic, definition)) = self.sources.get(source) else {
            return Err(Error::topology(format_args!("task {} has no source {source}", self.id())));
        };
        let metadata = RecordMetadata { topic: topic.topic.clone(), partition, offset: raw.offset };
        let mut cx = Context { task: &mut self.state, out, node: topic.node };
        let decoded = decode(definition, &raw, &metadata);
        let origin = topic.repartition.as_ref().and_then(|_| origin::restore(&mut raw));
        let metadata = origin.unwrap_or(metadata);
        match decoded {
            Ok((_, _, ..0)) => cx.drop_record().map(|()| None),
            Ok((key, value, timestamp)) => {
                Ok(Some(Prepared { source, key, value, timestamp, metadata, raw }))
            }
            Err(error) => {
                let (timestamp, headers) = (raw.timestamp, raw.headers.clone());
                cx.task.record = RecordContext { timestamp, headers, metadata: Some(metadata) };
                cx.task.raw = Some(raw);
                if error.kind() == ErrorKind::Unavailable {
                    return Err(cx.locate(error));
                }
                cx.handle(Some(error)).map(|()| None)
            }
        }
    }

    /// Passes a record through the topology, then runs the stream-time punctuators that are due.
    pub fn process(&mut self, record: Prepared, now: i64, out: &mut dyn Collector) -> Result<()> {
        let Prepared { source, key, value, timestamp, metadata, raw } = record;
        let (node, global) = (self.sources[source].0.node, self.sources[source].1.global);
        let mut cx = self.enter(now, out)?;
        cx.switch_source(source)?;
        if !global && timestamp > cx.task.stream_time {
            cx.task.stream_time = timestamp;
            cx.expire()?;
        }
        let message = Message::new(key, value, timestamp, raw.headers.clone());
        cx.task.record.metadata = Some(metadata);
        cx.task.raw = Some(raw);
        cx.task.counters.processed += 1;
        cx.node = node;
        cx.forward(message)?;
        cx.task.raw = None;
        punctuate(&mut cx, PunctuationType::StreamTime)?;
        cx.finish()
    }

    /// Runs the wall-clock punctuators that are due, and returns whether there was one.
    pub fn punctuate(&mut self, now: i64, out: &mut dyn Collector) -> Result<bool> {
        let mut cx = self.enter(now, out)?;
        let punctuated = cx.run_emit_timer()? | punctuate(&mut cx, PunctuationType::WallClockTime)?;
        cx.finish().map(|()| punctuated)
    }

    /// The wall-clock time in ms at which the next timer is due, if there is one.
    pub fn next_wall_clock_punctuation(&self) -> Option<i64> {
        let punctuation = self.state.schedules.next(PunctuationType::WallClockTime);
        punctuation.into_iter().chain(self.state.emit_timer.due).min()
    }

    /// Moves stream time forward without a record, for a task whose input is idle. Windows close,
    /// buffers emit, TTLs pass and punctuators run; records from before `time` may then be late.
    pub fn advance_stream_time(
        &mut self,
        time: i64,
        now: i64,
        out: &mut dyn Collector,
    ) -> Result<()> {
        self.state.stream_time = self.state.stream_time.max(time);
        let (order, time) = (self.order.clone(), self.state.stream_time);
        let mut cx = self.enter(now, out)?;
        cx.expire()?;
        for node in order {
            // An operator must get the cached updates before it closes their windows.
            cx.flush_caches()?;
            cx.run(node, |operator, cx| operator.advance(time, cx))?;
        }
        punctuate(&mut cx, PunctuationType::StreamTime)?;
        cx.finish()
    }

    /// Forwards and logs all cached updates and writes them to the storages, ready for a commit.
    pub fn flush(&mut self, now: i64, out: &mut dyn Collector) -> Result<()> {
        let operator = |node: NodeId| self.state.nodes[node].operator.as_ref();
        let may_batch = |node: &NodeId| operator(*node).is_some_and(|it| it.may_batch());
        let batching: Vec<_> = self.order.iter().copied().filter(may_batch).collect();
        let mut cx = self.enter(now, out)?;
        cx.flush_caches()?;
        for node in batching {
            // No handler may skip this failure: the commit would cover the whole batch.
            cx.run(node, |operator, cx| {
                let result = catch_panic(ErrorKind::Processing, || operator.flush(cx));
                result.or_else(|error| cx.fail(cx.locate(error)))
            })?;
            cx.flush_caches()?;
        }
        cx.finish()?;
        cx.task.configure_caches();
        self.state.stores.iter_mut().flatten().try_for_each(StateStore::checkpoint)
    }

    /// Whether a processor has asked for a commit since the last call.
    pub fn take_commit_request(&mut self) -> bool {
        std::mem::take(&mut self.state.commit_requested)
    }

    /// The largest timestamp processed so far, or -1.
    pub fn stream_time(&self) -> i64 {
        self.state.stream_time
    }

    /// Restores what [`stream_time`](Self::stream_time) was at the last commit.
    pub fn set_stream_time(&mut self, time: i64) {
        self.state.stream_time = time.max(-1);
    }

    /// How far the operators have come in time, to be committed with the offsets. As in Kafka
    /// Streams, the progress of final results is under the name of their store.
    pub fn processor_metadata(&self) -> BTreeMap<String, i64> {
        let mut metadata = BTreeMap::new();
        for (name, value) in &self.state.commit_entries {
            metadata.insert((*name).to_owned(), *value);
        }
        for &node in &self.order {
            let slot = &self.state.nodes[node];
            let times = [slot.observed, slot.emitted, slot.unmatched.estimate];
            let known = self.metadata_keys(node).into_iter().zip(times);
            metadata.extend(known.filter(|(_, time)| (0..i64::MAX).contains(time)));
        }
        metadata
    }

    /// Restores [`processor_metadata`](Self::processor_metadata), before [`init`](Self::init).
    pub fn set_processor_metadata(&mut self, metadata: &BTreeMap<String, i64>) {
        for &node in &self.order {
            let [observed, emitted, unmatched] =
                self.metadata_keys(node).map(|key| metadata.get(&key).copied().filter(|t| *t >= 0));
            let slot = &mut self.state.nodes[node];
            (slot.observed, slot.emitted) = (observed.unwrap_or(-1), emitted.unwrap_or(-1));
            slot.unmatched.estimate = unmatched.unwrap_or(i64::MAX);
        }
    }

    /// For a node's stream time, its final results and its unmatched records.
    fn metadata_keys(&self, node: NodeId) -> [String; 3] {
        let plan = &self.state.metadata.plan;
        let (name, store) = (&plan.nodes[node].name, plan.nodes[node].store);
        let store = store.map(|store| plan.stores[store].name.clone()).unwrap_or_default();
        [format!("@{name}"), store, format!("?{name}")]
    }

    /// Takes effect with the next record or flush.
    pub fn set_cache_max_bytes(&mut self, bytes: usize) {
        self.state.config.cache_max_bytes = bytes;
    }

    /// The memory that the caches of the task's stores use.
    pub fn cache_bytes(&self) -> usize {
        self.state.cache_bytes()
    }

    /// The counts of processed, dropped and failed records.
    pub fn counters(&self) -> &TaskCounters {
        &self.state.counters
    }

    /// The first 16 errors that handlers have skipped since the last call, for the log.
    pub fn take_skipped(&mut self) -> Vec<Error> {
        std::mem::take(&mut self.state.skipped)
    }

    /// Describes the first late record since the last call, for the log.
    pub fn take_first_late(&mut self) -> Option<String> {
        self.state.first_late.take()
    }

    /// A store, including its uncommitted updates.
    pub fn store(&mut self, name: &str) -> Option<&mut StateStore> {
        self.state.stores.iter_mut().flatten().find(|store| *store.descriptor.name == *name)
    }

    pub(crate) fn config(&self) -> &TaskConfig {
        &self.state.config
    }

    /// The memory of the stores, their caches and their unsent changelog records, roughly.
    pub fn memory_bytes(&self) -> usize {
        self.state.memory_bytes()
    }

    /// Makes the task fail with [`ErrorKind::Store`] once its state is larger, even within a record.
    pub fn set_memory_limit(&mut self, bytes: usize) {
        self.state.memory_limit = Some(bytes);
    }

    /// Sets whether late records go to the dead letter topic.
    pub fn set_late_dead_letters(&mut self, is_enabled: bool) {
        self.state.sends_late_letters = is_enabled;
    }

    /// Describes the windows of each windowed aggregation, by the name of its store.
    pub fn window_definitions(&self) -> BTreeMap<String, String> {
        let plan = &self.state.metadata.plan;
        let describe = |&node: &NodeId| {
            let parts = self.state.nodes[node].operator.as_ref()?.window_definition();
            let parts = parts.iter().map(|(name, ms)| format!("{name} {ms} ms"));
            let text = parts.reduce(|all, part| format!("{all}, {part}"))?;
            Some((plan.stores[plan.nodes[node].store?].name.clone(), text))
        };
        self.order.iter().filter_map(describe).collect_map()
    }

    /// Closes the processors and returns the stores. Updates that were not flushed are lost.
    pub fn close(mut self) -> Vec<StateStore> {
        for operator in self.state.nodes.iter_mut().filter_map(|slot| slot.operator.as_mut()) {
            // The other processors and the stores must be released even if one panics.
            _ = catch_panic(ErrorKind::Processing, || {
                operator.close();
                Ok(())
            });
        }
        let mut stores: Vec<_> = self.state.stores.into_iter().flatten().collect();
        stores.iter_mut().for_each(StateStore::release);
        stores
    }
}

fn punctuate(cx: &mut Context<'_>, kind: PunctuationType) -> Result<bool> {
    let timestamp = match kind {
        PunctuationType::StreamTime => cx.task.stream_time,
        PunctuationType::WallClockTime => cx.task.now,
    };
    let before = cx.task.counters.punctuations;
    while let Some((schedule, node)) = cx.task.schedules.due(kind, timestamp) {
        cx.task.record = RecordContext { timestamp, ..RecordContext::default() };
        cx.task.counters.punctuations += 1;
        cx.run(node, |operator, cx| operator.punctuate(schedule, timestamp, cx))?;
    }
    Ok(cx.task.counters.punctuations > before)
}

/// The key, value and timestamp of an input record.
fn decode(
    source: &Source,
    raw: &RawRecord,
    metadata: &RecordMetadata,
) -> Result<(Option<Object>, Option<Object>, i64)> {
    if let Some(decode) = &source.decoder {
        let value = catch_panic(ErrorKind::Deserialization, || decode(raw, metadata))?;
        return Ok((None, value, raw.timestamp.max(0)));
    }
    let read = |serde: &AnySerde, bytes: Option<&[u8]>, what: &str| {
        let Some(bytes) = bytes else { return Ok(None) };
        let result = serde.deserialize_with_headers(&metadata.topic, bytes, &raw.headers);
        result.map_err(|cause| Error::wrap(ErrorKind::Deserialization, &what, cause))
    };
    let (key, value) = catch_panic(ErrorKind::Deserialization, || {
        let key = read(&source.key, raw.key.as_deref(), "cannot deserialize the key")?;
        Ok((key, read(&source.value, raw.value.as_deref(), "cannot deserialize the value")?))
    })?;
    let timestamp = match &source.extractor {
        Some(extract) => catch_panic(ErrorKind::Timestamp, || {
            extract(key.as_ref(), value.as_ref(), raw.timestamp, &raw.headers, metadata).map_err(
                |cause| Error::wrap(ErrorKind::Timestamp, &"the timestamp extractor failed", cause),
            )
        })?,
        None if raw.timestamp < 0 => {
            let message = format!(
                "the record has the negative timestamp {}; a timestamp extractor can replace it, \
                 or skip the record",
                raw.timestamp
            );
            return Err(Error::new(ErrorKind::Timestamp, message));
        }
        None => raw.timestamp,
    };
    Ok((key, value, timestamp))
}
