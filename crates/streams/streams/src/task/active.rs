//! A task that processes its inputs, in the order of their timestamps.

use std::sync::Arc;
use std::time::Duration;

use client_core::{CommittedOffset, CommittedOffsets, Consumer, PartitionRecords, TopicPartition};
use env::Instant;
use streams_core::{Error, StateStore, Task, TaskCounters, TaskId};

use super::TaskStores;
use super::input::Input;
use crate::epochs::Extent;
use crate::offsets::TaskTimes;
use crate::thread::{Output, TaskOutput};
use crate::{PartitionLag, TaskRole};

/// The least time between two warnings of a task about late records.
const LATE_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Where an active task continues.
pub(crate) struct Start {
    /// The index of the source, its partition, and the offset.
    pub(crate) inputs: Vec<(usize, TopicPartition, i64)>,
    pub(crate) times: TaskTimes,
}

/// A moment on both clocks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    pub(crate) now: Instant,
    pub(crate) wall_ms: i64,
}

impl Clock {
    pub(crate) fn read(env: &env::Env) -> Self {
        // In this order, a wall time that is derived from the monotonic clock is never ahead.
        let wall_ms = env.clock().wall_ms();
        Self { now: env.now(), wall_ms }
    }
}

pub(crate) struct ActiveTask {
    pub(crate) stores: TaskStores,
    task: Task,
    inputs: Vec<Input>,
    /// By store: whether it has written to its changelog since the last commit.
    has_logged: Vec<bool>,
    /// By store: when the leader epoch of its changelog was last asked for.
    epoch_checks: Vec<Option<Instant>>,
    needs_commit: bool,
    /// Since when records wait for another input that has none (`max.task.idle.ms`).
    waits_since: Option<Instant>,
    /// When stream time last moved or a record was processed (`stream.time.idle.ms`).
    advanced: Instant,
    /// What the instance's metrics include.
    counted: TaskCounters,
    /// When it last warned about late records, and how many there had been.
    warned_late: Option<(Instant, u64)>,
}

impl ActiveTask {
    /// Creates the task on restored stores. [`init`](Self::init) comes next.
    pub(crate) fn new(stores: TaskStores, start: Start) -> Result<Self, Error> {
        let instance = &stores.instance;
        let mut all = stores.writers()?;
        for part in &instance.topology.global {
            let id = TaskId { subtopology: part.id, partition: 0 };
            let local = instance.tasks.lock().get(&id).map(|task| task.stores.clone());
            for (store, local) in part.stores.iter().zip(local.unwrap_or_default()) {
                all.push(StateStore::open(Arc::clone(store), local.reader())?);
            }
        }
        let mut task = Task::new(&instance.topology, stores.id, instance.config.task.clone(), all)?;
        task.set_stream_time(start.times.stream_time);
        task.set_processor_metadata(&start.times.processors);
        let input = |(source, partition, offset)| Input::new(source, partition, offset);
        Ok(Self {
            task,
            inputs: start.inputs.into_iter().map(input).collect(),
            has_logged: vec![false; stores.local.len()],
            epoch_checks: vec![None; stores.local.len()],
            needs_commit: true,
            waits_since: None,
            advanced: instance.env().now(),
            counted: TaskCounters::default(),
            warned_late: None,
            stores,
        })
    }

    pub(crate) fn init(&mut self, clock: Clock, output: &mut Output) -> Result<(), Error> {
        self.task.init(clock.wall_ms, &mut TaskOutput::new(output, &mut self.has_logged))
    }

    /// Returns the input partitions, each with the offset of its next record.
    pub(crate) fn positions(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.inputs.iter().map(|input| (&input.partition, input.position()))
    }

    pub(crate) fn assign(&mut self, consumer: &mut Consumer) {
        self.inputs.iter_mut().for_each(|input| input.assign(consumer));
    }

    pub(crate) fn set_cache_bytes(&mut self, bytes: usize) {
        self.task.set_cache_max_bytes(bytes);
    }

    pub(crate) fn push(&mut self, fetched: PartitionRecords) {
        if let Some(input) = self.inputs.iter_mut().find(|own| own.partition == fetched.partition) {
            let before = input.position();
            input.push(fetched);
            self.needs_commit |= input.position() != before;
        }
    }

    /// Learns the lags, and stops fetching inputs that have enough records.
    pub(crate) fn regulate(&mut self, consumer: &mut Consumer, buffered_max: usize) {
        for input in &mut self.inputs {
            input.is_caught_up = consumer.lag(&input.partition) == Some(0);
            input.regulate(consumer, buffered_max);
        }
    }

    /// Returns the number of inputs that are fetched to their ends.
    pub(crate) fn caught_up(&self) -> usize {
        self.inputs.iter().filter(|input| input.is_caught_up).count()
    }

    /// Processes at most `limit` records, and returns how many.
    pub(crate) fn process(
        &mut self,
        limit: usize,
        clock: Clock,
        output: &mut Output,
    ) -> Result<usize, Error> {
        let idle_max = self.stores.instance.config.task_idle_max;
        let out = &mut TaskOutput::new(output, &mut self.has_logged);
        let mut count = 0;
        while count < limit {
            for input in self.inputs.iter_mut().filter(|input| input.head.is_none()) {
                let before = input.position();
                input.prepare(&mut self.task, out)?;
                self.needs_commit |= input.position() != before;
            }
            let next = choose(&mut self.inputs, (idle_max, &mut self.waits_since), clock.now);
            let Some(record) = next.and_then(|input| input.head.take()) else { break };
            self.needs_commit = true;
            self.advanced = clock.now;
            self.task.process(record, clock.wall_ms, out)?;
            count += 1;
        }
        Ok(count)
    }

    /// Runs what is due by the wall clock.
    pub(crate) fn punctuate(&mut self, clock: Clock, output: &mut Output) -> Result<(), Error> {
        let is_idle = self.idle_deadline().is_some_and(|due| due <= clock.now);
        let out = &mut TaskOutput::new(output, &mut self.has_logged);
        if self.task.next_wall_clock_punctuation().is_some_and(|due| due <= clock.wall_ms) {
            self.needs_commit |= self.task.punctuate(clock.wall_ms, out)?;
        }
        if is_idle {
            let idle = clock.now - std::mem::replace(&mut self.advanced, clock.now);
            let time = self.task.stream_time().saturating_add(idle.as_millis() as i64);
            self.needs_commit = true;
            self.task.advance_stream_time(time, clock.wall_ms, out)?;
        }
        Ok(())
    }

    /// Returns when stream time follows the wall clock, if all inputs are read to their ends.
    fn idle_deadline(&self) -> Option<Instant> {
        let idle = self.stores.instance.config.stream_time_idle?;
        let is_drained = self.inputs.iter().all(|input| input.is_caught_up && input.is_empty());
        (is_drained && self.task.stream_time() >= 0).then(|| self.advanced + idle)
    }

    /// Returns when the task has work even if no record arrives.
    pub(crate) fn deadline(&self, clock: Clock) -> Option<Instant> {
        let punctuation = self.task.next_wall_clock_punctuation().map(|due| {
            let ms = due.saturating_sub(clock.wall_ms).clamp(0, 3_600_000);
            clock.now + Duration::from_millis(ms as u64)
        });
        let idle_max = self.stores.instance.config.task_idle_max;
        let waited = self.waits_since.zip(idle_max).map(|(since, max)| since + max);
        let waited = waited.filter(|due| *due > clock.now);
        [punctuation, waited, self.idle_deadline()].into_iter().flatten().min()
    }

    pub(crate) fn needs_commit(&self) -> bool {
        self.needs_commit
    }

    pub(crate) fn take_commit_request(&mut self) -> bool {
        self.task.take_commit_request()
    }

    /// Empties the caches into the output and the stores, and adds the offsets to commit.
    pub(crate) fn flush(
        &mut self,
        clock: Clock,
        output: &mut Output,
        offsets: &mut CommittedOffsets,
    ) -> Result<(), Error> {
        self.task.flush(clock.wall_ms, &mut TaskOutput::new(output, &mut self.has_logged))?;
        let (stream_time, processors) = (self.task.stream_time(), self.task.processor_metadata());
        let mut times = TaskTimes { stream_time, processors };
        self.stores.describe_changelogs(&self.has_logged, &mut times);
        let metadata = times.encode();
        for (partition, offset) in self.positions() {
            let offset =
                CommittedOffset { metadata: metadata.clone(), ..CommittedOffset::new(offset) };
            offsets.insert(partition.clone(), offset);
        }
        Ok(())
    }

    /// Returns the changelogs with records since the last commit, each after the index of its store.
    fn logged(&self) -> impl Iterator<Item = (usize, TopicPartition)> {
        self.stores.changelogs().filter(|(store, _)| self.has_logged[*store])
    }

    /// Returns those of them whose leader epoch was not asked for within `interval`.
    pub(crate) fn take_epoch_checks(
        &mut self,
        now: Instant,
        interval: Duration,
    ) -> Vec<TopicPartition> {
        let is_due = |store: usize| self.epoch_checks[store].is_none_or(|at| now - at >= interval);
        let (stores, due): (Vec<_>, _) = self.logged().filter(|it| is_due(it.0)).unzip();
        stores.into_iter().for_each(|store| self.epoch_checks[store] = Some(now));
        due
    }

    /// Commits the stores. Their changelog records must be acknowledged, and committed if they are
    /// transactional.
    pub(crate) fn commit_stores(&mut self, output: &Output) {
        for (store, at) in self.logged() {
            let end = output.last_offset(&at).map_or(0, |last| last + 1);
            self.stores.local[store].extend(at.1, Extent { epoch: 0, end });
        }
        self.stores.local.iter().for_each(|store| store.commit(None));
        self.needs_commit = false;
    }

    /// Notes that the stores have all of their changelogs. That is known only once the group has
    /// accepted the offsets: a zombie's last record can follow records of its successor, which it
    /// must not skip when it restores again.
    pub(crate) fn advance_changelogs(&mut self, output: &Output) {
        for (store, at) in self.logged() {
            self.stores.local[store].commit(output.last_offset(&at).map(|last| (at.1, last + 1)));
        }
        self.has_logged.fill(false);
    }

    /// Updates the instance's metrics and lags, and logs the skipped records.
    pub(crate) fn publish(&mut self, consumer: &Consumer, clock: Clock) {
        let lag = |(partition, position)| PartitionLag {
            position: Some(position),
            end_offset: consumer.end_offset(partition),
            ..PartitionLag::new(partition)
        };
        self.stores.publish(TaskRole::Active, self.positions().map(lag).collect());
        self.count(clock);
    }

    fn count(&mut self, clock: Clock) {
        let instance = &self.stores.instance;
        let now = *self.task.counters();
        let before = std::mem::replace(&mut self.counted, now);
        instance.count(|metrics| {
            metrics.process_total += now.processed - before.processed;
            metrics.dropped_records_total += now.dropped - before.dropped;
            metrics.late_records_total += now.late - before.late;
            metrics.deserialization_errors_total +=
                now.deserialization_errors - before.deserialization_errors;
            metrics.processing_errors_total += now.processing_errors - before.processing_errors;
            metrics.production_errors_total += now.production_errors - before.production_errors;
            metrics.punctuate_total += now.punctuations - before.punctuations;
            if now.processed > before.processed {
                metrics.last_record_ms = Some(clock.wall_ms);
            }
        });
        for error in self.task.take_skipped() {
            tracing::warn!("application {} skipped a record: {error}", instance.id());
        }
        if self.warned_late.is_none_or(|(last, _)| clock.now - last >= LATE_WARNING_INTERVAL)
            && let Some(first) = self.task.take_first_late()
        {
            let warned = self.warned_late.replace((clock.now, now.late));
            let (id, count) = (instance.id(), now.late - warned.map_or(0, |(_, count)| count));
            tracing::warn!("application {id} dropped {count} late records; the first: {first}");
        }
    }

    /// Drops what is not committed.
    pub(crate) fn stop(mut self) -> TaskStores {
        self.count(Clock::read(self.stores.instance.env()));
        drop(self.task.close());
        self.stores.rollback();
        self.stores.publish(TaskRole::Restoring, Vec::new());
        self.stores
    }
}

/// Returns the input with the earliest head, unless an empty input may yet have an earlier one
/// (KIP-695): its records are still being fetched, or `max.task.idle.ms` has not passed.
fn choose<'a>(
    inputs: &'a mut [Input],
    (idle_max, waits_since): (Option<Duration>, &mut Option<Instant>),
    now: Instant,
) -> Option<&'a mut Input> {
    if inputs.len() == 1 {
        return inputs.first_mut();
    }
    let empty = || inputs.iter().filter(|input| input.head.is_none());
    match (idle_max, empty().count()) {
        (None, _) => {}
        (_, 0) => *waits_since = None,
        (_, count) if count == inputs.len() => {
            // The next record waits anew.
            *waits_since = None;
            return None;
        }
        _ if empty().any(|input| !input.is_caught_up) => return None,
        (Some(idle_max), _) if now < *waits_since.get_or_insert(now) + idle_max => return None,
        _ => {}
    }
    let with_head = inputs.iter_mut().filter(|input| input.head.is_some());
    with_head.min_by_key(|input| input.head.as_ref().map(|head| head.timestamp()))
}
