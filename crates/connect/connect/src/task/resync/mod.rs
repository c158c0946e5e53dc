//! Makes the table of a `CREATE SINK` equal to its topic again, after a restore, a failover or a truncation.
//!
//! The table may have changes that the topic has lost, or those of a cluster that had replaced this
//! one until its fence was lifted. The task takes these steps:
//!
//! 1. *Waiting*: it lists the topic's offsets, which fails until a restore has finished the topic,
//!    and reads its origin. It goes on only if the topic is an earlier state of one that it has read.
//! 2. *Survey*: it reads the topic up to those ends, writes nothing, and notes which rows it has.
//!    Then it moves the table's other rows to a table beside it, unless it has skipped a record.
//! 3. *Rewrite*: it reads the topic again, and writes only the last record of each key. So no row goes
//!    through its older values. An append-only topic needs that only after a lifted fence, because
//!    the other cluster has removed the rows that it lacked, and after a truncation.
//!
//! The task's record gets the topic's new ID only at the end, so after a crash it starts over.

mod rows;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use checkpoint::Verdict as TopicVerdict;
use client_core::{Admin, Cluster, OffsetReset};
use connector::{Error, OffsetUse, RemovedRows, SinkRecord, SinkTask, TopicId, Value};
use system_topics::origin::Gaps;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use self::rows::{ENTRIES_MAX, TopicRows, Verdict};
use super::BACKOFF;
use super::inputs::Replacement;
use super::leased::Halt;
use super::sink::SinkRun;

const WARNING: &str = "resync";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Waiting,
    Survey,
    Rewrite,
}

pub(super) struct Resync {
    topic: Str,
    id: TopicId,
    replacement: Replacement,
    step: Step,
    /// The start and the last stable offset of each partition, before the survey.
    logs: BTreeMap<i32, Range<i64>>,
    gaps: Gaps,
    rows: TopicRows,
    /// How many records the task had skipped before the survey.
    skipped: u64,
}

fn key_of(record: &SinkRecord) -> &str {
    let Value::Struct(fields) = &record.record.key.value else { return "" };
    fields.first().and_then(Value::as_text).unwrap_or_default()
}

impl Resync {
    /// While this holds, what the task reads is not written, so no offset may be committed.
    pub(super) fn withholds_records(&self) -> bool {
        self.step != Step::Rewrite
    }

    /// Returns whether the name is still that of the surveyed topic, and moves the starts past the
    /// records that have expired meanwhile, which the survey may have missed.
    async fn confirm_survey(&mut self, cluster: &Cluster) -> Result<bool, client_core::Error> {
        let now = logs_of(cluster, &self.topic).await?;
        let topics = cluster.metadata(Some(std::slice::from_ref(&self.topic))).await?.topics;
        let is_same = topics.iter().any(|it| TopicId(it.topic_id.0) == self.id);
        if is_same {
            rows::advance_starts(&mut self.logs, &now);
        }
        Ok(is_same)
    }

    /// Leaves the records that are to be written.
    pub(super) fn filter(&mut self, records: &mut Vec<SinkRecord>) {
        records.retain(|it| match self.step {
            Step::Waiting => false,
            Step::Survey => {
                self.rows.add(key_of(it), it.origin.partition, it.offset);
                false
            }
            Step::Rewrite => !self.rows.is_superseded(key_of(it), it.origin.partition, it.offset),
        });
    }
}

impl SinkRun<'_> {
    /// Compares a topic that the task has opened with the one that it has read before.
    ///
    /// # Errors
    /// The topic reuses offsets that the sink depends on.
    pub(super) async fn check_input(
        &mut self,
        task: &mut dyn SinkTask,
        topic: &Str,
        id: TopicId,
    ) -> Result<(), Error> {
        let found = self.inputs.replacement(topic, id, &self.consumer, &self.cluster).await;
        // A partition that is opened meanwhile is not at the position of the current step.
        let unfinished = self.resync.take().map(|it| it.replacement);
        match found.or(unfinished) {
            Some(replacement) => {
                let handled = self.handle_replacement(task, topic, id, replacement).await;
                handled.map_err(|error| {
                    Error::Failed(format!(
                        "cannot tell whether topic {topic} gives out its offsets again; restart the \
                         task: {error}"
                    ))
                })?;
            }
            None => self.inputs.accept(topic, id),
        }
        self.inputs.check_reuse(task, topic)
    }

    /// Begins to compare the table of a `CREATE SINK` with its topic. Any other sink warns.
    ///
    /// # Errors
    /// The sink has to know whether offsets are reused, and the brokers do not tell. The topic is not
    /// accepted then, so the next task asks again.
    pub(super) async fn handle_replacement(
        &mut self,
        task: &mut dyn SinkTask,
        topic: &Str,
        id: TopicId,
        replacement: Replacement,
    ) -> Result<(), client_core::Error> {
        let Some(is_append_only) = self.inputs.is_append_only else {
            let reuses = self.inputs.report_replaced(topic, id, &replacement, &self.cluster).await;
            let must_stop = task.offset_use(topic) == OffsetUse::Identity && reuses?;
            self.inputs.accept(topic, id);
            if must_stop {
                self.inputs.note_reuse(topic, "created again");
                self.context.try_to_save_record(false).await;
            }
            return Ok(());
        };
        let text = format!(
            "topic {topic} was restored or replaced, so the table may differ from it until the sink \
             has compared them"
        );
        self.context.counts.warnings.set(WARNING, &text);
        self.resync = Some(Resync {
            topic: topic.clone(),
            id,
            replacement,
            step: Step::Waiting,
            logs: BTreeMap::new(),
            gaps: Gaps::default(),
            rows: TopicRows::new(is_append_only),
            skipped: 0,
        });
        Ok(())
    }

    /// Takes the next step if the current one is complete. Only valid between batches.
    pub(super) async fn continue_resync(&mut self, task: &mut dyn SinkTask) -> Result<(), Halt> {
        let Some(resync) = self.resync.as_ref().filter(|_| !self.opened.is_empty()) else {
            return Ok(());
        };
        if resync.step == Step::Waiting {
            self.begin_survey().await;
            return Ok(());
        }
        let position = |partition: i32| self.consumer.position(&(resync.topic.clone(), partition));
        let has_read_all = resync.logs.iter().all(|(at, log)| position(*at) >= Some(log.end));
        if self.opened.len() < resync.logs.len() {
            self.give_up("it has several tasks");
        } else if resync.rows.entries() > ENTRIES_MAX {
            self.give_up("the topic has more than a million keys or transactions");
        } else if resync.step == Step::Survey && self.errors.tolerated() > resync.skipped {
            // The row of a skipped record would look lost.
            self.give_up("it has skipped a record that it cannot read");
        } else if has_read_all && resync.step == Step::Survey {
            self.remove_lost_rows(task).await?;
        } else if has_read_all {
            self.end_resync();
        }
        Ok(())
    }

    async fn begin_survey(&mut self) {
        let Some(resync) = &mut self.resync else { return };
        match logs_of(&self.cluster, &resync.topic).await {
            Ok(logs) => resync.logs = logs,
            Err(error) => {
                tracing::debug!("task {}: cannot list offsets yet: {error}", self.context.id);
                return;
            }
        }
        let verdict = resync.replacement.verdict(&self.cluster, &resync.topic, resync.id).await;
        let (verdict, origin) = match verdict {
            Ok(found) => found,
            Err(error) => {
                tracing::debug!("task {}: cannot read the origin yet: {error}", self.context.id);
                return;
            }
        };
        match verdict {
            TopicVerdict::Rewound => self.survey(origin.map(|it| it.gaps).unwrap_or_default()),
            TopicVerdict::Restoring => {}
            TopicVerdict::OtherCopy => self.give_up("it has not read the topic that was copied"),
            TopicVerdict::Recreated => {
                // Nobody has asked for an earlier state, and the table may have the only copy of its rows.
                self.inputs.report_recreated(&resync.topic);
                self.end_resync();
            }
            verdict if verdict.continues() => self.end_resync(),
            _ => self.give_up("the cluster has no record of that event"),
        }
    }

    fn survey(&mut self, gaps: Gaps) {
        let Some(resync) = &mut self.resync else { return };
        tracing::info!("task {} compares its table with topic {}", self.context.id, resync.topic);
        resync.gaps = gaps;
        resync.step = Step::Survey;
        resync.skipped = self.errors.tolerated();
        self.read_from_start();
    }

    async fn remove_lost_rows(&mut self, task: &mut dyn SinkTask) -> Result<(), Halt> {
        let Some(resync) = &mut self.resync else { return Ok(()) };
        match resync.confirm_survey(&self.cluster).await {
            Ok(true) => {}
            // The consumer will notice the other topic too.
            Ok(false) => return Ok(()),
            Err(error) => {
                tracing::debug!("task {}: cannot list offsets again: {error}", self.context.id);
                return Ok(());
            }
        }
        let is_unsure = AtomicBool::new(false);
        let is_lost = |key: &str| {
            let verdict = resync.rows.verdict(key, &resync.logs, &resync.gaps);
            is_unsure.fetch_or(verdict == Verdict::Unknown, Ordering::Relaxed);
            verdict == Verdict::Delete
        };
        let call = task.remove_rows(&resync.topic, resync.id, &is_lost);
        match self.context.leased(self.lease.clone(), "removing lost rows", call).await? {
            Some(Ok(RemovedRows { count, kept_in })) => {
                if count > 0 {
                    let (topic, event) = (&resync.topic, resync.replacement.event());
                    let text = format!(
                        "topic {topic} was {event}, so the sink has moved the rows that it lacks \
                         to table {kept_in} (rows: {count}); copy back those that you need, and \
                         drop that table"
                    );
                    tracing::warn!("task {}: {text}", self.context.id);
                    let warnings = self.context.counts.errors.warnings();
                    warnings.set_lasting(&format!("removed:{topic}"), &text);
                }
                if is_unsure.into_inner() {
                    self.give_up(
                        "it cannot tell the rows of lost records from those of expired ones",
                    );
                } else if matches!(resync.rows, TopicRows::Appended(_))
                    && matches!(resync.replacement, Replacement::OtherId(_))
                {
                    self.end_resync();
                } else {
                    resync.step = Step::Rewrite;
                    self.read_from_start();
                }
            }
            Some(Err(Error::Retry(reason))) => {
                let mut backoff = BACKOFF;
                self.context.wait(&reason, &mut self.commands, &mut backoff).await;
            }
            Some(Err(error)) => self.give_up(&error.to_string()),
            None => {}
        }
        Ok(())
    }

    fn read_from_start(&mut self) {
        self.put.clear();
        for at in self.opened.keys() {
            self.consumer.seek_partition_to(at, OffsetReset::Earliest);
        }
    }

    /// Leaves the table to the user.
    fn give_up(&mut self, reason: &str) {
        let Some(Resync { topic, replacement, .. }) = &self.resync else { return };
        let event = replacement.event();
        let text = format!(
            "topic {topic} was {event}, so the table may have changes that it has lost; the sink \
             cannot repair that ({reason}), so drop the sink, empty the table, and create the sink \
             again"
        );
        self.inputs.report_restored(topic, &text);
        self.end_resync();
    }

    fn end_resync(&mut self) {
        let Some(resync) = self.resync.take() else { return };
        if resync.withholds_records() {
            self.put.clear();
            for at in self.opened.keys() {
                self.consumer.seek_to_committed(at);
            }
        }
        self.inputs.accept(&resync.topic, resync.id);
        self.context.counts.warnings.clear(WARNING);
    }
}

/// Returns the start and the last stable offset of each partition.
pub(super) async fn logs_of(
    cluster: &Cluster,
    topic: &Str,
) -> Result<BTreeMap<i32, Range<i64>>, client_core::Error> {
    let partitions = cluster.partitions(topic, false).await?;
    let all = Vec::from_iter(partitions.iter().map(|it| (topic.clone(), it.partition_index)));
    let admin = Admin::new(cluster);
    let starts = admin.offsets(all.clone(), EARLIEST, false).await?;
    let ends = admin.offsets(all, LATEST, true).await?;
    let mut logs = BTreeMap::new();
    for (((_, partition), start), end) in starts.into_iter().zip(ends.into_values()) {
        logs.insert(partition, start?..end?);
    }
    Ok(logs)
}
