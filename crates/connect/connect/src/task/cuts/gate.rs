//! Lets the sink of a copy or of `CREATE SINK` read up to a cut, and flushes it only there.
//!
//! All records below a cut exist, so the target's transaction never waits for the source. They are put
//! poll by poll, so its size takes no memory here.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use client_core::{
    ConsumedRecord, Consumer, ConsumerConfig, OffsetReset, StateTopic, TopicPartition,
};
use connector::{Error, Settings, SinkTask};
use env::Instant;
use wire::Str;

use super::overdue::Overdue;
use super::relation::RelationCut;
use super::{Cut, commits_topic, exists, list_ends};
use crate::task::BACKOFF;
use crate::task::leased::Halt;
use crate::task::sink::{POLL_TIMEOUT, SinkRun};

/// A transaction takes further cuts as long as it has no more records than this.
const RECORDS_PER_TRANSACTION: i64 = 100_000;
/// How long the group's consumer is polled between two waits for a cut.
const MEMBERSHIP_POLL: Duration = Duration::from_millis(1);
/// After this time without a record, the cut is compared with the topics' ends.
const STALL_MAX: Duration = Duration::from_secs(5);
const EPOCH_WARNING: &str = "commits";
const EPOCH_OVERDUE: &str = "the target waits in an open transaction for the rest of a large change \
    of the view; it commits with the view's next records, so check that the view runs";

pub(in crate::task) struct Gate {
    cuts: Cuts,
    /// Whether the sink has records that it has not committed.
    is_midway: bool,
}

enum Cuts {
    Copy(Box<CopyCuts>),
    Relation(RelationCut),
}

impl Gate {
    fn copy(&self) -> Option<&CopyCuts> {
        if let Cuts::Copy(cuts) = &self.cuts { Some(cuts) } else { None }
    }

    fn copy_mut(&mut self) -> Option<&mut CopyCuts> {
        if let Cuts::Copy(cuts) = &mut self.cuts { Some(cuts) } else { None }
    }

    fn relation(&mut self) -> Option<&mut RelationCut> {
        if let Cuts::Relation(cut) = &mut self.cuts { Some(cut) } else { None }
    }

    /// Whether the limit may be behind what the target has.
    fn is_outdated(&self) -> bool {
        self.copy().is_some_and(|it| it.needs_newest && it.reader.is_some())
    }
}

/// Follows the cuts that a copy's source writes.
struct CopyCuts {
    /// The topics of the copy's tables.
    tables: BTreeSet<String>,
    topic: StateTopic,
    /// `None` while the topic is missing or abandoned, as with a source of an earlier release. Each batch
    /// is then a transaction.
    reader: Option<Consumer>,
    /// Whether the topic was looked for.
    has_looked: bool,
    /// The offset after the last cut that was read.
    next_offset: i64,
    /// Whether the source has stopped writing cuts at that offset.
    is_abandoned: bool,
    overdue: Overdue,
    limit: Cut,
    later: VecDeque<Cut>,
    /// The target may be ahead of the consumer's positions, but not of the newest cut.
    needs_newest: bool,
    read_at: Instant,
}

impl CopyCuts {
    /// A topic of the copy that the cut lacks is newer than the cut. Other topics have no limit.
    fn end(&self, at: &TopicPartition) -> Option<i64> {
        let (topic, partition) = at;
        let ends = self.limit.ends.get(topic.as_str());
        let end = ends.and_then(|it| it.get(*partition as usize)).copied();
        end.or_else(|| self.tables.contains(topic.as_str()).then_some(0))
    }

    async fn go_to_newest(&mut self) -> Result<(), client_core::Error> {
        if self.reader.is_none() && !exists(&self.topic).await? {
            self.has_looked = true;
            self.is_abandoned = false;
            return Ok(());
        }
        let (newest, offset) = Cut::newest(&self.topic).await?;
        if self.is_abandoned && offset == self.next_offset {
            return Ok(());
        }
        if self.reader.is_none() {
            self.overdue.reset();
        }
        self.has_looked = true;
        self.is_abandoned = false;
        self.next_offset = offset;
        let partition = (self.topic.name().clone(), 0);
        let reader = self.reader.get_or_insert_with(|| {
            let config = ConsumerConfig {
                offset_reset: OffsetReset::Earliest,
                auto_commit_interval: None,
                may_create_topics: false,
                ..ConsumerConfig::default()
            };
            let mut reader = Consumer::long_lived(self.topic.cluster(), config);
            reader.assign(std::slice::from_ref(&partition));
            reader
        });
        reader.seek(&partition, offset);
        self.limit = newest.unwrap_or_default();
        self.later.clear();
        self.needs_newest = false;
        Ok(())
    }

    /// Moves the limit to a later cut, if there is one within the timeout.
    async fn advance(&mut self, timeout: Duration) -> Result<(), client_core::Error> {
        if let Some(reader) = self.reader.as_mut().filter(|_| self.later.is_empty()) {
            let records = reader.poll(timeout).await?;
            self.next_offset = records.last().map_or(self.next_offset, |it| it.offset + 1);
            self.later.extend(records.iter().filter_map(Cut::read));
        }
        let enough = self.limit.records().saturating_add(RECORDS_PER_TRANSACTION);
        let count = self.later.iter().take_while(|it| it.records() <= enough).count();
        let count = count.max(1).min(self.later.len());
        if let Some(cut) = self.later.drain(..count).next_back() {
            // A long replay repeats the ends with new horizons.
            if cut.ends != self.limit.ends {
                self.overdue.reset();
            }
            self.limit = cut;
        }
        Ok(())
    }

    /// A topic that was restored or created again may never reach its cut.
    async fn clamp(&mut self) -> Result<(), client_core::Error> {
        let names = Vec::from_iter(self.limit.ends.keys().map(|it| Str::copy_from(it)));
        let now = list_ends(self.topic.cluster(), &names).await?;
        for (topic, ends) in &mut self.limit.ends {
            for (partition, end) in ends.iter_mut().enumerate() {
                let current = now.get(topic).and_then(|it| it.get(partition));
                *end = current.map_or(0, |it| (*end).min(*it));
            }
        }
        Ok(())
    }
}

impl SinkRun<'_> {
    /// Precedes the work of each instance of the sink.
    pub(in crate::task) fn open_gate(&mut self, task: &mut dyn SinkTask, settings: &Settings) {
        let relation = crate::copy::is_append_only(settings).zip(settings.given("topics"));
        let relation =
            relation.map(|(is_append_only, topic)| RelationCut::new(topic, is_append_only));
        let copy = settings.given(crate::copy::COPY).map(|copy| {
            Box::new(CopyCuts {
                tables: crate::copy::current_topics(&self.context.worker, copy),
                topic: StateTopic::new(&self.cluster, Str::from(commits_topic(copy))),
                reader: None,
                has_looked: false,
                next_offset: 0,
                is_abandoned: false,
                overdue: Overdue::new(copy, &self.context.worker, self.errors.counts.warnings()),
                limit: Cut::default(),
                later: VecDeque::new(),
                needs_newest: true,
                read_at: self.context.env.now(),
            })
        });
        let cuts = copy.map(Cuts::Copy).or_else(|| relation.map(Cuts::Relation));
        let cuts = cuts.filter(|_| task.hold_transactions());
        self.gate = cuts.map(|cuts| Box::new(Gate { cuts, is_midway: false }));
    }

    /// Whether the target has an open transaction, which only a cut may end.
    pub(in crate::task) fn is_midway(&self) -> bool {
        self.gate.as_ref().is_some_and(|it| it.is_midway)
    }

    /// The offset up to which a partition may be written, if there is a limit.
    pub(in crate::task) fn cut_end(&self, at: &TopicPartition) -> Option<i64> {
        self.gate.as_ref()?.copy().filter(|it| it.reader.is_some())?.end(at)
    }

    /// Whether all tables that the task writes have the same state of the source, as far as it can tell.
    pub(in crate::task) fn is_at_cut(&mut self) -> bool {
        let is_unsettled = self.gate.as_deref().is_some_and(|it| it.is_midway || it.is_outdated());
        !is_unsettled && !self.select_partitions()
    }

    /// Another task may have written a new partition up to a later cut.
    pub(in crate::task) fn note_new_partitions(&mut self) {
        if let Some(gate) = self.gate.as_deref_mut().and_then(Gate::copy_mut) {
            gate.needs_newest = true;
        }
    }

    /// Lets only the partitions be read that are before the cut. Returns whether there are any.
    fn select_partitions(&mut self) -> bool {
        let Some(gate) = &self.gate else { return false };
        let mut is_behind = false;
        for at in self.opened.keys() {
            let end = match &gate.cuts {
                Cuts::Copy(cuts) => cuts.reader.as_ref().and_then(|_| cuts.end(at)),
                Cuts::Relation(cut) => cut.end(at.1),
            };
            let Some(end) = end else { continue };
            if self.consumer.position(at).unwrap_or(0) < end {
                self.consumer.resume(at);
                is_behind = true;
            } else {
                self.consumer.pause(at);
            }
        }
        is_behind
    }

    /// Reads records, and with a gate only those before the cut.
    pub(in crate::task) async fn poll_to_cut(
        &mut self,
        task: &mut dyn SinkTask,
    ) -> Result<Vec<ConsumedRecord>, Halt> {
        if self.gate.is_none() {
            return self.poll(task).await;
        }
        let mut records = Vec::new();
        let mut outcome = Box::pin(self.find_cut()).await;
        if outcome.is_ok() {
            let polled = self.poll(task).await;
            self.poll_timeout = POLL_TIMEOUT;
            records = polled?;
            outcome = Box::pin(self.limit_to_cut(&mut records)).await;
        }
        let Err(error) = outcome else { return Ok(records) };
        self.rewind(&records);
        let reason = format!("cannot read the commits of the source: {error}");
        if !error.may_pass() {
            return Err(Error::Failed(reason).into());
        }
        let mut backoff = BACKOFF;
        self.context.wait(&reason, &mut self.commands, &mut backoff).await;
        Ok(Vec::new())
    }

    /// Waits for the next cut once the last one is reached.
    async fn find_cut(&mut self) -> Result<(), client_core::Error> {
        let is_behind = self.select_partitions();
        // The group's protocol only advances while its consumer is polled.
        let is_settled = !self.opened.is_empty() && !self.consumer.is_rebalancing();
        let env = &self.context.env;
        let gate = self.gate.as_deref_mut().and_then(Gate::copy_mut);
        let Some(gate) = gate.filter(|it| it.reader.is_some()) else { return Ok(()) };
        if is_behind {
            if env.now() >= gate.read_at + STALL_MAX {
                gate.read_at = env.now();
                gate.clamp().await?;
            }
            return Ok(());
        }
        gate.advance(if is_settled {
            self.parking.limit_wait(POLL_TIMEOUT)
        } else {
            Duration::ZERO
        })
        .await?;
        gate.read_at = env.now();
        if !self.select_partitions() && is_settled {
            self.poll_timeout = MEMBERSHIP_POLL;
            self.check_overdue().await?;
        }
        Ok(())
    }

    /// Lets the sink read without a limit if no further cut will come.
    async fn check_overdue(&mut self) -> Result<(), client_core::Error> {
        let Some(gate) = self.gate.as_deref_mut().and_then(Gate::copy_mut) else { return Ok(()) };
        if !gate.later.is_empty() || !gate.overdue.is_due() {
            return Ok(());
        }
        let limited = self.opened.keys().filter(|at| gate.end(at).is_some());
        let mut topics: Vec<Str> = limited.map(|(topic, _)| topic.clone()).collect();
        topics.dedup();
        if gate.overdue.is_abandoned(&gate.topic, &gate.limit, &topics).await? {
            gate.reader = None;
            gate.is_abandoned = true;
            gate.needs_newest = true;
            self.opened.keys().for_each(|at| self.consumer.resume(at));
        }
        Ok(())
    }

    /// Gives the records beyond the cut back to the consumer.
    async fn limit_to_cut(
        &mut self,
        records: &mut Vec<ConsumedRecord>,
    ) -> Result<(), client_core::Error> {
        let gate = match self.gate.as_deref_mut().map(|it| &mut it.cuts) {
            Some(Cuts::Copy(cuts)) => cuts,
            // A repair moves the consumer, and needs the table's locks on another connection.
            Some(Cuts::Relation(cut)) if self.resync.is_some() => {
                cut.reset();
                return Ok(());
            }
            Some(Cuts::Relation(cut)) => {
                let beyond = cut.limit(&self.cluster, records).await?;
                let warnings = self.errors.counts.warnings();
                if cut.is_stalled(self.context.env.now()) {
                    warnings.set(EPOCH_WARNING, EPOCH_OVERDUE);
                } else {
                    warnings.clear(EPOCH_WARNING);
                }
                self.rewind(&beyond);
                return Ok(());
            }
            None => return Ok(()),
        };
        // The source creates the topic before it writes a row, so the rows are polled first.
        if gate.needs_newest && (gate.reader.is_some() || !gate.has_looked || !records.is_empty()) {
            gate.go_to_newest().await?;
        }
        if gate.reader.is_none() || records.is_empty() {
            return Ok(());
        }
        gate.read_at = self.context.env.now();
        let is_beyond = |it: &mut ConsumedRecord| {
            gate.end(&(it.topic.clone(), it.partition)).is_some_and(|end| it.offset >= end)
        };
        let beyond: Vec<ConsumedRecord> = records.extract_if(.., is_beyond).collect();
        self.rewind(&beyond);
        Ok(())
    }

    /// Returns whether the target may commit what it has.
    fn has_reached_cut(&mut self) -> bool {
        while !self.select_partitions() {
            let Some(cut) = self.gate.as_deref_mut().and_then(Gate::relation) else { return true };
            if !cut.complete() {
                // The next record, in any partition, makes the next cut.
                self.opened.keys().for_each(|at| self.consumer.resume(at));
                return cut.finish();
            }
        }
        false
    }

    /// Follows each batch, and commits the target's transaction if the batch has reached the cut.
    pub(in crate::task) async fn flush_at_cut(
        &mut self,
        task: &mut dyn SinkTask,
        has_put: bool,
    ) -> Result<(), Halt> {
        let Some(gate) = &mut self.gate else { return Ok(()) };
        gate.is_midway |= has_put;
        let is_midway = gate.is_midway;
        if gate.is_outdated() || !self.has_reached_cut() || !is_midway {
            return Ok(());
        }
        let (lease, call) = (self.lease.clone(), task.flush(&self.put));
        match self.context.leased(lease, "committing a transaction", call).await? {
            Some(Ok(_)) => {}
            Some(Err(Error::Retry(reason))) => {
                let mut backoff = BACKOFF;
                self.context.wait(&reason, &mut self.commands, &mut backoff).await;
                return Err(Halt::Cancelled);
            }
            Some(Err(error)) => return Err(error.into()),
            // Its locks would hold up the task that gets the partitions.
            None => return Err(Halt::Cancelled),
        }
        if let Some(gate) = &mut self.gate {
            gate.is_midway = false;
        }
        Ok(())
    }
}
