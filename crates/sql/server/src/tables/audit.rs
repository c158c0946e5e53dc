//! Checks a materialized view before it runs on copies of its topics, which a failover or a partial
//! restore may have ended at different transactions.
//!
//! Its inputs must have all records that its state reflects, and its topic the rows of that state.
//! A compacted topic is repaired. Anything else fails the view, which then commits no offset, so
//! every later start finds the same.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use checkpoint::{Fingerprint, Found, Position, Verdict};
use client_core::Isolation::{ReadCommitted, ReadUncommitted};
use client_core::{Admin, GroupOffset, ProducerRecord, TopicPartition};
use ottla_streams::offset_at_commit;
use sql::{Comparison, InputRecord, Ledger, PersistentQuery, Source};
use system_topics::commit_metadata::for_copy;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::log::{Log, Offsets, READ_BYTES_MAX};
use super::send::Records;
use super::writer::{Outcome, Writer};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::server::Server;

/// The keys of a view are compared in shares that fit this memory.
const SHARE_BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { READ_BYTES_MAX };
/// A share that does not fit is split into this many, up to [`SHARES_MAX`] in all.
const SPLIT: i64 = 4;
const SHARES_MAX: i64 = 1 << 12;
/// How far from the end of a changelog its last ledger is sought, past aborted transactions.
const TAIL_OFFSETS: i64 = 1_000;

/// A topic, up to the ends that it had when no transaction was open.
pub(super) struct Extent {
    log: Log,
    ends: Offsets,
}

impl Extent {
    pub(super) async fn new(server: &Server, topic: &str) -> Result<Self> {
        let log = Log::new(server, topic).await?;
        let mut extent = Self { log, ends: Offsets::new() };
        // The marker of a transaction that was open comes after the first ends.
        for _ in 0..2 {
            extent.ends = extent.offsets(LATEST).await?;
            extent.log.await_stable(extent.ends.clone()).await?;
        }
        Ok(extent)
    }

    /// A missing topic has no partitions.
    async fn offsets(&self, spec: i64) -> Result<Offsets> {
        match facts::layout(&self.log.cluster, &self.log.topic).await? {
            Some((count, _)) => self.log.offsets((0..count).collect(), spec, ReadUncommitted).await,
            None => Ok(Offsets::new()),
        }
    }

    pub(super) fn is_missing(&self) -> bool {
        self.ends.is_empty()
    }

    pub(super) async fn has_grown(&self) -> Result<bool> {
        Ok(self.offsets(LATEST).await? != self.ends)
    }

    /// Visits the committed records while `visit` returns true.
    async fn read(&self, visit: &mut (dyn FnMut(&InputRecord) -> bool + Send)) -> Result<()> {
        // Below the log start, the consumer would warn of lost records.
        let starts = self.offsets(EARLIEST).await?;
        let start = |at: &i32| starts.get(at).copied().unwrap_or(0);
        let ranges = self.ends.iter().map(|(at, end)| (*at, start(at)..*end)).collect();
        let mut visit = |records: Vec<InputRecord>| {
            Ok(if records.iter().all(&mut *visit) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        };
        self.log.read(ranges, &mut visit).await
    }
}

/// The shares of a view's keys that are still to be compared.
pub(super) struct Shares(Vec<(i64, i64)>);

impl Shares {
    pub(super) fn all() -> Self {
        Self(vec![(0, 1)])
    }

    pub(super) async fn compare_next(
        &mut self,
        query: &PersistentQuery,
        changelog: &Extent,
        topic: &Extent,
    ) -> Result<Option<Comparison>> {
        while let Some((share, count)) = self.0.pop()
            && let Some(mut comparison) = Comparison::new(query, (share, count))
        {
            let mut fits = true;
            for (extent, is_topic) in [(changelog, false), (topic, true)] {
                let mut visit = |record: &InputRecord| {
                    if is_topic {
                        comparison.add_written(record)
                    } else {
                        comparison.add_stored(record)
                    }
                    fits &= comparison.bytes <= SHARE_BYTES_MAX || count >= SHARES_MAX;
                    fits
                };
                extent.read(&mut visit).await?;
            }
            if fits {
                return Ok(Some(comparison));
            }
            self.0.extend((0..SPLIT).map(|part| (share + part * count, count * SPLIT)));
        }
        Ok(None)
    }
}

fn inconsistent(reason: &str) -> ApiError {
    ApiError::server(format!(
        "the view cannot continue because {reason}, as can happen after an unplanned failover, a \
         partial restore or a topic's deletion. Drop the materialized view and create it again, \
         or replace it"
    ))
}

struct Audit<'a> {
    server: &'a Server,
    query: &'a PersistentQuery,
    view: &'a Arc<Source>,
    committed: BTreeMap<TopicPartition, GroupOffset>,
    /// The view's topic is not the one that it created, nor a copy of that.
    is_replaced: bool,
    topic: Extent,
    /// Of the last stage.
    changelog: Extent,
}

pub(super) async fn run(server: &Server, query: &PersistentQuery) -> Result<()> {
    let Some(view) = &query.sink else { return Ok(()) };
    let (cluster, group) =
        (&server.own.cluster, Str::copy_from(&server.config.group_of(&query.id)));
    let admin = Admin::new(cluster);
    loop {
        let committed = cluster.retrying(|| admin.group_offsets(&group, None)).await?;
        // Only metadata that a task has committed in this cluster would be changed by a copy.
        let has_run_here = committed.values().any(|it| for_copy(&it.metadata) != *it.metadata);
        let snapshot = server.commands.snapshot();
        let origins = server.origins(&snapshot.catalog, &|name| name == view.topic).await?;
        let is_replaced = origins.iter().any(|(_, origin)| origin.is_replaced);
        // The topic has the rows of another query during a replacement.
        let writes = snapshot.catalog.sources().any(|it| it.query_id == view.query_id);
        if (has_run_here && !is_replaced) || !writes {
            return Box::pin(check_recreated(server, query, &group)).await;
        }
        let changelog = Extent::new(server, &super::view_changelog(&group)).await?;
        let topic = Extent::new(server, &view.topic).await?;
        // As for a new view.
        let is_empty = |it: &Extent| it.ends.values().all(|end| *end == 0);
        if is_empty(&changelog) && is_empty(&topic) {
            return Ok(());
        }
        tracing::info!("query {} compares its topic and its inputs with its state", query.id);
        let mut audit = Audit { server, query, view, committed, is_replaced, topic, changelog };
        match Box::pin(audit.check(&group)).await {
            // Another server has passed the audit, and runs the view.
            _ if audit.changelog.has_grown().await? => return Ok(()),
            // Another server is repairing it.
            Ok(false) => {}
            result => return result.map(drop),
        }
    }
}

/// Fails if the view has rows of an input topic that was deleted since. Its offsets are then
/// missing, or a task has committed the start of the new topic.
async fn check_recreated(server: &Server, query: &PersistentQuery, group: &Str) -> Result<()> {
    let Some(changelog) = query.input_changelog(group) else { return Ok(()) };
    let log = Log::new(server, &changelog).await?;
    let (count, _) = facts::layout(&log.cluster, &changelog).await?.unwrap_or_default();
    let ends = log.offsets((0..count).collect(), LATEST, ReadCommitted).await?;
    let tails = ends.into_iter().map(|(at, end)| (at, (end - TAIL_OFFSETS).max(0)..end)).collect();
    let mut read = Ledger::default();
    let mut visit = |records: Vec<InputRecord>| {
        for record in records.iter().filter(|it| it.key.as_deref() == Some(Ledger::KEY)) {
            read.merge(&Ledger::decode(record.value.as_deref().unwrap_or_default()));
        }
        Ok(ControlFlow::Continue(()))
    };
    log.read(tails, &mut visit).await?;
    // Only now, since other servers may be running the view.
    let admin = Admin::new(&log.cluster);
    let committed = log.cluster.retrying(|| admin.group_offsets(group, None)).await?;
    read.positions.retain(|&(input, partition), last| {
        let at = query.sources.get(input).map(|it| (Str::copy_from(&it.topic), partition));
        at.and_then(|at| committed.get(&at)).is_none_or(|it| read_until(it) <= last.offset)
    });
    check_inputs(server, query, &committed, &read).await
}

/// The offset below which the topic is known to have what the view has read. A restore moves an offset
/// from the end of its records across a gap, in which the view may have read the lost ones.
fn read_until(committed: &GroupOffset) -> i64 {
    offset_at_commit(&committed.metadata).map_or(committed.offset, |it| it.min(committed.offset))
}

/// No topic ends before the committed offsets, but the state can be ahead of those.
async fn check_inputs(
    server: &Server,
    query: &PersistentQuery,
    committed: &BTreeMap<TopicPartition, GroupOffset>,
    read: &Ledger,
) -> Result<()> {
    for (&(input, partition), last) in &read.positions {
        let Some(source) = query.sources.get(input) else { continue };
        let log = Log::new(server, &source.topic).await?;
        let committed = committed.get(&(log.topic.clone(), partition));
        let asked: Vec<_> = log.describe().await?.1.filter(|it| *it == partition).collect();
        let first = log.offsets(asked.clone(), EARLIEST, ReadUncommitted).await?;
        let end = log.offsets(asked, LATEST, ReadUncommitted).await?;
        let (Some(&start), Some(&high_watermark)) = (first.get(&partition), end.get(&partition))
        else {
            return Err(has_lost_records(&source.topic, partition));
        };
        // The offset was committed in this topic, or copied together with the records before it.
        if last.offset < high_watermark && committed.is_some_and(|it| last.offset < read_until(it))
        {
            continue;
        }
        let gaps = Admin::new(&log.cluster).restore_gaps(&log.topic).await?;
        let now =
            checkpoint::Log { partition, start, high_watermark, is_same_topic: false, gaps: &gaps };
        // A ledger has only the timestamp of a record.
        let fingerprint = |timestamp| Fingerprint::new(last.offset, timestamp, None, None);
        let position = Position::after(fingerprint(last.timestamp));
        let mut found = None;
        if let Some(offset) = position.offset_to_read(&now) {
            let record = log.read_at(vec![(partition, offset)]).await?.pop();
            found =
                Some(record.map_or(Found::Nothing, |it| Found::Record(fingerprint(it.timestamp))));
        }
        // A task that finds its own offset expired fails with that cause.
        let verdict = position.verdict(&now, found);
        if !verdict.continues() && verdict != Verdict::Expired {
            return Err(has_lost_records(&source.topic, partition));
        }
    }
    Ok(())
}

fn has_lost_records(topic: &str, partition: i32) -> ApiError {
    inconsistent(&format!(
        "partition {partition} of topic {topic} has lost records that were already processed"
    ))
}

impl Audit<'_> {
    /// Returns false if it has to start over.
    async fn check(&mut self, group: &str) -> Result<bool> {
        let (mut read, mut digests) = (Ledger::default(), BTreeMap::new());
        for name in self.query.internal_topics(group) {
            let (is_exchange, is_last) =
                (name.ends_with("-repartition"), name == *self.changelog.log.topic);
            let mut visit = |record: &InputRecord| {
                let ledger = match (record.key.as_deref(), &record.value) {
                    (Some(key), _) if is_exchange => Some(Ledger::of_batch(key)),
                    (Some(Ledger::KEY), Some(value)) => Some(Ledger::decode(value)),
                    _ => None,
                };
                ledger.iter().for_each(|it| read.merge(it));
                if is_last {
                    digests.insert(
                        record.partition,
                        ledger.filter(|it| !it.has_gap).map(|it| it.digest),
                    );
                }
                true
            };
            Extent::new(self.server, &name).await?.read(&mut visit).await?;
        }
        check_inputs(self.server, self.query, &self.committed, &read).await?;
        if self.query.store().is_none() {
            let digest = digests.values().try_fold(0_i64, |sum, it| Some(sum.wrapping_add((*it)?)));
            return self.check_appended(digest).await.map(|()| true);
        }
        if !self.committed.is_empty() && self.changelog.is_missing() {
            return Err(inconsistent("its changelog is missing"));
        }
        self.compare().await
    }

    async fn check_appended(&self, expected: Option<i64>) -> Result<()> {
        let mut digest = 0_i64;
        let mut visit = |record: &InputRecord| {
            digest = digest.wrapping_add(record.value.as_deref().map_or(0, Ledger::hash));
            true
        };
        self.topic.read(&mut visit).await?;
        if expected.is_none() || self.topic.offsets(EARLIEST).await?.values().any(|it| *it > 0) {
            let message = "The view's topic cannot be compared with its state, because records have \
                expired or an older release wrote them. After an unplanned failover, it may lack or \
                repeat the last rows before that";
            if let Some(running) = self.server.queries.get(&self.query.id) {
                running.log.failed(message);
                sql::ProcessingLog::warn(&*running.log, "not-compared", message);
            }
        } else if expected != Some(digest) {
            return Err(inconsistent("its topic has other rows than its state has written"));
        }
        Ok(())
    }

    async fn compare(&mut self) -> Result<bool> {
        let mut shares = Shares::all();
        while let Some(comparison) =
            shares.compare_next(self.query, &self.changelog, &self.topic).await?
        {
            if !self.repair(comparison).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes under the topic's transactional ID, so that a slower server cannot write old rows later.
    async fn repair(&mut self, comparison: Comparison) -> Result<bool> {
        let repairs = comparison.repairs().map_err(ApiError::server)?;
        if repairs.is_empty() {
            return Ok(true);
        }
        if self.is_replaced && repairs.iter().any(|(_, value)| value.is_none()) {
            return Err(inconsistent("its topic was replaced by one with other keys"));
        }
        let records: Vec<_> = (repairs.into_iter())
            .map(|(key, value)| ProducerRecord {
                topic: self.topic.log.topic.clone(),
                key: Some(key.into()),
                value: value.map(Into::into),
                ..ProducerRecord::default()
            })
            .collect();
        let mut writer = Writer::lock(self.server, &self.topic.log, self.view).await;
        writer.reset();
        writer.acquire().await?;
        if self.topic.has_grown().await? || self.changelog.has_grown().await? {
            return Ok(false);
        }
        tracing::warn!("query {} repairs {} keys of its topic", self.query.id, records.len());
        let outcome = writer.commit(Records::Few(records), None).await?;
        let is_committed = matches!(outcome, Outcome::Committed);
        self.topic = Extent::new(self.server, &self.view.topic).await?;
        Ok(is_committed)
    }
}
