//! A task that processes its inputs, in the order of their timestamps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use client_core::{
    Claim, CommittedOffset, CommittedOffsets, Consumer, PartitionRecords, Producer, TopicPartition,
};
use env::Instant;
use sorting::SharedSort as _;
use streams_core::{Error, StateStore, Task, TaskId};
use system_topics::commit_metadata::{FIRST_OFFSET, PRODUCER};

use super::claim;
use super::gate::Gate;
use super::input::{Input, InputStart};
use super::merge::Merge;
use super::pace::{Pace, Slowest};
use super::report::Report;
use super::{TaskStores, windows};
use crate::epochs::Extent;
use crate::error::Fault;
use crate::offsets::{InputProgress, TaskTimes};
use crate::thread::{Output, TaskOutput};
use crate::watermark::probe::{Commit, Commits, Demand, Request, Snapshot};
use crate::watermark::stamp::Stamper;
use crate::{PartitionLag, TaskRole, placement};

/// A task that has processed nothing for this long holds no other task of its thread back.
const STALLED_AFTER: Duration = Duration::from_secs(1);
/// A turn ends once it has sent this much, since the producer cannot make a task wait.
const TURN_BYTES_MAX: u64 = 4 << 20;

/// Where an active task continues.
pub(crate) struct Start {
    pub(crate) inputs: Vec<InputStart>,
    pub(crate) times: TaskTimes,
    pub(crate) claim: Option<Claim>,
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

    fn instant_of(self, wall_ms: i64) -> Instant {
        self.now
            + Duration::from_millis(wall_ms.saturating_sub(self.wall_ms).clamp(0, 3_600_000) as u64)
    }
}

pub(crate) struct ActiveTask {
    pub(crate) stores: TaskStores,
    task: Task,
    /// The inputs that close a cycle, if there are any, and then the others.
    merges: Vec<Merge>,
    /// If set, it chooses the records in place of the only merge.
    gate: Option<Gate>,
    /// The latest time of the input that it has processed.
    watermark: i64,
    stamper: Stamper,
    pub(crate) pace: Pace,
    waker: Waker,
    /// The source of the last record.
    last_source: usize,
    claim: Option<Claim>,
    /// The entries that identify the windows in each commit.
    windows: BTreeMap<String, i64>,
    /// By store: whether it has written to its changelog since the last commit.
    has_logged: Vec<bool>,
    /// By store: when the leader epoch of its changelog was last asked for.
    epoch_checks: Vec<Option<Instant>>,
    needs_commit: bool,
    /// When stream time last moved or a record was processed (`stream.time.idle.ms`).
    advanced: Instant,
    report: Report,
}

impl ActiveTask {
    /// Creates the task on restored stores. [`init`](Self::init) comes next.
    pub(crate) fn new(stores: TaskStores, mut start: Start, waker: Waker) -> Result<Self, Fault> {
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
        task.set_late_dead_letters(instance.config.sends_late_letters);
        if instance.config.sends_origins && instance.config.task.dead_letter_topic.is_some() {
            task.enable_origins();
        }
        task.enable_emit_timer();
        task.enable_pieces();
        let least = start.inputs.iter().map(|input| &input.progress).min_by_key(|it| it.watermark);
        let (watermark, written) =
            least.map_or((-1, Vec::new()), |it| (it.watermark, it.written.clone()));
        let ordered = instance
            .subtopology(stores.id.subtopology)
            .filter(|_| instance.config.has_watermarks());
        start
            .inputs
            .shared_sort_by_key(|input| ordered.map(|part| !part.sources[input.source].is_table()));
        let (feedback, others): (Vec<_>, _) = (start.inputs.into_iter())
            .map(|input| Input::new(instance, input))
            .partition(|input| ordered.is_some() && instance.flow.is_feedback(&input.partition.0));
        let mut merges =
            vec![Merge::new(instance, &task, feedback), Merge::new(instance, &task, others)];
        merges.retain(|merge| !merge.inputs.is_empty());
        let stamped = ordered.map_or(&[][..], |part| &part.repartition_sink_topics);
        let is_first = instance
            .subtopology(stores.id.subtopology)
            .is_some_and(|part| part.sources.iter().all(|it| it.repartition.is_none()));
        let cuts = instance.config.cuts.as_ref().filter(|_| is_first);
        let gate = cuts.map(|cuts| {
            Gate::new(
                cuts,
                &start.times,
                &waker,
                &mut merges.iter_mut().flat_map(|it| &mut it.inputs),
            )
        });
        Ok(Self {
            gate,
            claim: start.claim,
            windows: windows::check(instance, &task, &start.times)?,
            task,
            merges,
            watermark,
            stamper: Stamper::new(stamped, stores.id.partition, &written),
            pace: Pace::new(ordered.and_then(|part| instance.flow.destination(part.id))),
            waker,
            last_source: 0,
            has_logged: vec![false; stores.local.len()],
            epoch_checks: vec![None; stores.local.len()],
            needs_commit: true,
            advanced: instance.env().now(),
            report: Report::default(),
            stores,
        })
    }

    pub(crate) fn init(&mut self, clock: Clock, output: &mut Output) -> Result<(), Error> {
        self.task.init(
            clock.wall_ms,
            &mut TaskOutput::new(output, &mut self.has_logged, &mut self.stamper),
        )
    }

    fn inputs(&self) -> impl Iterator<Item = &Input> {
        self.merges.iter().flat_map(|merge| &merge.inputs)
    }

    fn inputs_mut(&mut self) -> impl Iterator<Item = &mut Input> {
        self.merges.iter_mut().flat_map(|merge| &mut merge.inputs)
    }

    /// Returns the memory limits of the inputs that are merged by watermark.
    pub(crate) fn buffer_limits(&mut self) -> impl Iterator<Item = &mut usize> {
        self.inputs_mut().filter(|it| it.lanes.is_merged()).map(|it| &mut it.lanes.bytes_max)
    }

    /// Returns the input partitions, each with the offset of its next record.
    pub(crate) fn positions(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.inputs().map(|input| (&input.partition, input.position()))
    }

    pub(crate) fn assign(&mut self, consumer: &mut Consumer) {
        self.inputs_mut().for_each(|input| input.assign(consumer));
    }

    pub(crate) fn cache_bytes(&self) -> usize {
        self.task.cache_bytes()
    }

    pub(crate) fn set_cache_bytes(&mut self, bytes: usize) {
        self.task.set_cache_max_bytes(bytes);
    }

    pub(crate) fn push(&mut self, fetched: PartitionRecords) {
        let instance = &self.stores.instance;
        if let Some(part) = instance.subtopology(self.stores.id.subtopology) {
            placement::check(instance, part, &fetched);
        }
        let Some(input) = self.inputs_mut().find(|own| own.partition == fetched.partition) else {
            return;
        };
        let before = input.position();
        input.has_holes |= fetched.has_holes;
        input.lanes.push(fetched.records, fetched.next_offset);
        self.needs_commit |= input.position() != before;
    }

    /// Learns the lags, and stops fetching inputs that have enough records.
    pub(crate) fn regulate(&mut self, consumer: &mut Consumer, buffered_max: usize) {
        for Merge { inputs, blocked_since, .. } in &mut self.merges {
            inputs
                .iter_mut()
                .for_each(|it| it.regulate(consumer, blocked_since.is_some(), buffered_max));
        }
    }

    /// Returns the number of inputs that are fetched to their ends.
    pub(crate) fn caught_up(&self) -> usize {
        self.inputs().filter(|input| input.is_caught_up).count()
    }

    /// Processes at most `limit` records. Returns how many, or `limit` if their results were large.
    pub(crate) fn process(
        &mut self,
        limit: usize,
        clock: Clock,
        output: &mut Output,
    ) -> Result<usize, Error> {
        self.stamper.set_wall_clock(clock.wall_ms);
        let out = &mut TaskOutput::new(output, &mut self.has_logged, &mut self.stamper);
        let (task, mut count) = (&mut self.task, 0);
        task.poll_calls(&self.waker, clock.wall_ms, out)?;
        if let (Some(gate), [merge]) = (&mut self.gate, &mut self.merges[..]) {
            count = gate.process(&mut merge.inputs, task, limit, clock.wall_ms, out)?;
            self.needs_commit |= count > 0;
            return Ok(count);
        }
        let sent_max = task.sent_bytes() + TURN_BYTES_MAX;
        for merge in &mut self.merges {
            while count < limit && task.sent_bytes() < sent_max {
                for input in &mut merge.inputs {
                    self.needs_commit |= input.prepare(task, out)?;
                }
                let Some(next) = merge.choose(clock.now) else { break };
                let input = &mut merge.inputs[next.input];
                // Another input must not change the stores before earlier records have read them.
                let overtakes = input.source != self.last_source && !self.stores.local.is_empty();
                if task.is_saturated() || overtakes && task.has_calls() {
                    break;
                }
                (self.needs_commit, self.advanced, self.last_source) =
                    (true, clock.now, input.source);
                self.watermark = self.watermark.max(next.time);
                if let Some(record) = input.take(next.lane, task, clock.wall_ms, out)? {
                    task.process(record, clock.wall_ms, out)?;
                }
                count += 1;
            }
            if !task.is_within_record() {
                merge.follow_writers(task, clock, out)?;
            }
        }
        self.pace.count(count, self.watermark);
        Ok(if task.sent_bytes() < sent_max { count } else { limit })
    }

    /// Runs what is due by the wall clock.
    pub(crate) fn punctuate(&mut self, clock: Clock, output: &mut Output) -> Result<(), Error> {
        if self.task.is_within_record() {
            return Ok(());
        }
        let proven = |due| self.merges.iter().map(Merge::idle_at).min()?.filter(|at| *at >= due);
        let idle_at = self.idle_deadline().and_then(proven);
        let out = &mut TaskOutput::new(output, &mut self.has_logged, &mut self.stamper);
        if self.task.next_wall_clock_punctuation().is_some_and(|due| due <= clock.wall_ms) {
            self.needs_commit |= self.task.punctuate(clock.wall_ms, out)?;
        }
        if let Some(idle_at) = idle_at {
            let idle = idle_at - std::mem::replace(&mut self.advanced, idle_at);
            let time = self.task.stream_time().saturating_add(idle.as_millis() as i64);
            self.needs_commit = true;
            self.task.advance_stream_time(time, clock.wall_ms, out)?;
        }
        Ok(())
    }

    fn is_drained(&self) -> bool {
        self.inputs().all(|input| input.is_caught_up && input.is_empty()) && !self.task.has_calls()
    }

    /// Returns when stream time follows the wall clock, if a probe after that finds no input.
    fn idle_deadline(&self) -> Option<Instant> {
        let idle = self.stores.instance.config.stream_time_idle?;
        (self.is_drained() && self.task.stream_time() >= 0).then(|| self.advanced + idle)
    }

    /// Returns when the task has work even if no record arrives.
    pub(crate) fn deadline(&self, clock: Clock) -> Option<Instant> {
        let punctuation = self.task.next_wall_clock_punctuation().map(|due| clock.instant_of(due));
        let waits = self.merges.iter().filter_map(Merge::deadline).chain(self.idle_deadline());
        waits
            .filter(|due| *due > clock.now)
            .chain(punctuation)
            .chain(self.call_deadline(clock))
            .min()
    }

    /// Returns when the asynchronous calls are polled at the latest, if there are any.
    pub(crate) fn call_deadline(&self, clock: Clock) -> Option<Instant> {
        self.task.has_calls().then(|| clock.instant_of(self.task.next_call_deadline().unwrap_or(0)))
    }

    pub(crate) fn demand(&self, now: Instant) -> Option<Demand> {
        let idle_due = self.idle_deadline().filter(|due| *due <= now);
        self.merges.iter().filter_map(|merge| merge.demand(idle_due)).max()
    }

    pub(crate) fn join_probe(&mut self, consumer: &Consumer, now: Instant, request: &mut Request) {
        let idle_due = self.idle_deadline().filter(|due| *due <= now);
        for merge in &mut self.merges {
            merge.join_probe(&self.stores.instance, consumer, idle_due, request);
        }
    }

    pub(crate) fn accept_probe(&mut self, snapshot: &Snapshot) {
        let rounds = self.merges.iter_mut().flat_map(|merge| &mut merge.round);
        rounds.for_each(|round| round.update(&self.stores.instance, snapshot));
    }

    pub(crate) fn compare_pace(&self, now: Instant, slowest: &mut Slowest) {
        if !self.is_drained() && now < self.advanced + STALLED_AFTER {
            self.pace.compare(self.watermark, slowest);
        }
    }

    /// Whether downstream tasks may wait for its commit, and an early one is cheap and changes no
    /// output.
    pub(crate) fn commits_early(&self) -> bool {
        self.needs_commit
            && self.stamper.has_readers()
            && !self.task.has_deferred_output()
            && (self.stores.local.is_empty() || self.is_drained())
    }

    /// Tells the downstream tasks of this instance what it has just committed. Returns true if
    /// that is new.
    pub(crate) fn share_commit(&self, commits: &mut Commits) -> bool {
        let part = self.stores.instance.subtopology(self.stores.id.subtopology);
        let mut is_new = false;
        if part.is_some_and(|part| !part.repartition_sink_topics.is_empty()) {
            for (partition, offset) in self.positions() {
                let commit =
                    Commit { offset, watermark: self.watermark, written: self.stamper.written() };
                is_new |= commits.insert(partition.clone(), commit.clone()) != Some(commit);
            }
        }
        is_new
    }

    pub(crate) fn needs_commit(&self) -> bool {
        self.needs_commit
    }

    pub(crate) fn take_commit_request(&mut self) -> bool {
        self.task.take_commit_request()
    }

    /// Polls the asynchronous calls. Once none is left, it empties the caches into the output and
    /// the stores.
    pub(crate) fn flush(&mut self, clock: Clock, output: &mut Output) -> Result<(), Error> {
        let out = &mut TaskOutput::new(output, &mut self.has_logged, &mut self.stamper);
        let has_waited = self.task.has_calls() || self.task.is_saturated();
        self.task.poll_calls(&self.waker, clock.wall_ms, out)?;
        if self.task.has_calls() {
            return Ok(());
        }
        self.task.flush(clock.wall_ms, out)?;
        // Records may wait for the room that this has made.
        if has_waited && !self.task.is_saturated() {
            self.waker.wake_by_ref();
        }
        Ok(())
    }

    /// Has the producer write with the task's claim. Called once, after the first commit.
    pub(crate) fn claim_partitions(&self, producer: &Producer) {
        self.set_claims(producer, self.claim);
    }

    /// The thread's other tasks may write to the same output partitions, and must not be fenced there
    /// by this task's next owner.
    pub(crate) fn release_partitions(&self, producer: &Producer) {
        self.set_claims(producer, None);
    }

    fn set_claims(&self, producer: &Producer, claim: Option<Claim>) {
        if self.claim.is_some() {
            claim::partitions(&self.stores).iter().for_each(|at| producer.set_claim(at, claim));
        }
    }

    /// Adds the offsets to commit. The task must be flushed.
    pub(crate) fn add_offsets(&self, producer_id: Option<i64>, offsets: &mut CommittedOffsets) {
        let (stream_time, processors) = (self.task.stream_time(), self.task.processor_metadata());
        let mut times = TaskTimes { stream_time, processors };
        times.processors.extend(self.windows.clone());
        if let Some(gate) = &self.gate {
            gate.describe(&mut times, self.inputs().all(Input::is_exact));
        }
        self.stores.describe_changelogs(&self.has_logged, &mut times);
        times.processors.extend(producer_id.map(|id| (PRODUCER.to_owned(), id)));
        if let Some(own) = self.claim {
            claim::describe(own, &mut times);
        }
        for input in self.inputs() {
            times.processors.insert(FIRST_OFFSET.to_owned(), input.first_offset.unwrap_or(-1));
            let (offset, processed) = (input.position(), input.lanes.processed().to_vec());
            let progress = InputProgress {
                watermark: self.watermark,
                written: self.stamper.written(),
                processed,
            };
            let metadata = times.encode(&progress.encode(offset));
            offsets.insert(
                input.partition.clone(),
                CommittedOffset { metadata, ..CommittedOffset::new(offset) },
            );
        }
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
        let (instance, obstacle) =
            (&self.stores.instance, self.merges.iter().find_map(Merge::obstacle));
        self.report.watermark(instance, &self.task, self.watermark, obstacle);
        self.report.count(instance, &mut self.task, clock);
    }

    /// Drops what is not committed.
    pub(crate) fn stop(mut self) -> TaskStores {
        let instance = &self.stores.instance;
        self.report.count(instance, &mut self.task, Clock::read(instance.env()));
        instance.commits.send_if_modified(|commits| {
            self.inputs().filter_map(|input| commits.remove(&input.partition)).count() > 0
        });
        drop(self.task.close());
        self.stores.rollback();
        self.stores.publish(TaskRole::Restoring, Vec::new());
        self.stores
    }
}
