//! Restores and erases the records that DeleteRecords or a changed retention has moved to the trash.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use system_topics::jobs::is_of_amqp;
use wire::extension::Extension as _;
use wire::extension::trashed_records::{BY_RETENTION, LIST, RESTORE, UNDONE};
use wire::extensions::trashed_records_request::TrashAction;
use wire::extensions::trashed_records_response::{TrashedRange, TrashedRemoval};
use wire::extensions::{TrashedRecordsRequest, TrashedRecordsResponse};
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Str, Uuid};

use super::{Admin, Partitions};
use crate::CallFuture;
use crate::error::{Error, check};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RESTORE_TIMEOUT: Duration = Duration::from_secs(30);
/// How far the history's time of a change may be from the trash's.
const TIME_TOLERANCE_MS: u64 = 5_000;

/// Selects the removal to undo in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undone {
    /// The DeleteRecords request that raised the log start from `start_offset`.
    Deletion { partition: i32, start_offset: i64 },
    /// The change of retention settings at about this time.
    Retention { time_ms: i64 },
    /// The topic's last removal that is in effect. A repetition goes further back.
    Last,
    /// The topic's last removal, unless it is undone already. A repetition does nothing.
    LastOnce,
    /// All removals that are in the trash.
    All,
}

/// The plan for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRestore {
    pub topic: Str,
    pub topic_id: Uuid,
    pub partition: i32,
    /// The log start offset now; `i64::MAX` if no in-sync replica runs.
    pub start_offset: i64,
    /// The log start offset that the partition would have without the removal.
    pub wanted_offset: i64,
    /// The log start offset after the restore. Above `wanted_offset` if records have left the trash.
    pub restorable_offset: i64,
    /// What one replica has in the trash, of all removals.
    pub bytes: i64,
    pub removed_ms: i64,
    /// A later DeleteRecords request has removed these records too, and must be undone first.
    pub has_later_deletion: bool,
    /// The queue that is rewound, and its new start offset.
    pub queue: Option<(Str, i64)>,
    /// The last removal that is undone.
    last_ms: i64,
    /// The broker that has the records.
    source: i32,
}

/// What the trash has, or is about to get, of a topic that exists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemovedRecords {
    pub topic: Str,
    pub topic_id: Uuid,
    /// The plans that undo all removals. Empty if a shorter retention has removed nothing yet.
    pub partitions: Vec<RecordRestore>,
    /// Of all in-sync replicas together. Each of them counts the segments in tiered storage.
    pub bytes: i64,
    /// The time of the last removal; 0 without one.
    pub removed_ms: i64,
    /// What the current retention removes still goes to the trash.
    pub is_shortened: bool,
}

impl RecordRestore {
    /// Whether any records would come back.
    pub fn is_possible(&self) -> bool {
        !self.has_later_deletion && self.restorable_offset < self.start_offset
    }

    fn action(&self) -> TrashAction {
        TrashAction {
            topic_id: self.topic_id,
            partition: self.partition,
            start_offset: self.restorable_offset,
            first_ms: self.removed_ms,
            last_ms: self.last_ms,
            ..TrashAction::default()
        }
    }

    /// `last_ms` is the time of the topic's last removal.
    fn plan(range: &TrashedRange, source: i32, undone: Undone, last_ms: i64) -> Option<Self> {
        let mut removals = effective(range);
        let first = match undone {
            Undone::Deletion { partition, start_offset } => removals
                .rfind(|it| it.end_offset != BY_RETENTION && it.start_offset == start_offset)
                .filter(|_| partition == range.partition),
            Undone::Retention { time_ms } => removals
                .filter(|it| it.end_offset == BY_RETENTION && is_near(it, time_ms))
                .min_by_key(|it| it.time_ms.abs_diff(time_ms)),
            Undone::Last => removals.next_back().filter(|it| is_near(it, last_ms)),
            Undone::LastOnce => {
                let newest_ms = made(range).next_back()?.time_ms;
                removals.next_back().filter(|it| it.time_ms == newest_ms && is_near(it, last_ms))
            }
            Undone::All => removals.next(),
        }?;
        let last_ms =
            if undone == Undone::All { range.removals.last()?.time_ms } else { first.time_ms };
        let restorable_offset =
            range.restorable_offset.clamp(first.start_offset, range.start_offset);
        // Records that would have expired anyway are not missed.
        let wanted_offset = range.expired_offset.clamp(first.start_offset, restorable_offset);
        if wanted_offset == range.start_offset {
            return None;
        }
        let undone = range.removals.iter().filter(|it| it.time_ms >= first.time_ms);
        let unfinished =
            undone.map(|it| it.queue_offset).filter(|it| (0..range.start_offset).contains(it));
        let queue_offset = unfinished.min().filter(|_| !range.queue.is_empty());
        Some(Self {
            topic: range.topic.clone(),
            topic_id: range.topic_id,
            partition: range.partition,
            start_offset: range.start_offset,
            wanted_offset,
            restorable_offset,
            bytes: range.size,
            removed_ms: first.time_ms,
            has_later_deletion: range
                .removals
                .iter()
                .any(|it| it.time_ms > last_ms && it.end_offset >= 0),
            queue: queue_offset.map(|it| (range.queue.clone(), it.max(restorable_offset))),
            last_ms,
            source,
        })
    }
}

/// The removals after which the log start has risen.
fn effective(range: &TrashedRange) -> impl DoubleEndedIterator<Item = &TrashedRemoval> {
    range.removals.iter().filter(move |it| it.start_offset < range.start_offset)
}

/// The removals that are in effect, or were until a restore.
fn made(range: &TrashedRange) -> impl DoubleEndedIterator<Item = &TrashedRemoval> {
    range
        .removals
        .iter()
        .filter(move |it| it.start_offset < range.start_offset || it.end_offset == UNDONE)
}

fn is_near(removal: &TrashedRemoval, time_ms: i64) -> bool {
    removal.time_ms.abs_diff(time_ms) <= TIME_TOLERANCE_MS
}

impl fmt::Display for RecordRestore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (wanted, first, last) =
            (self.wanted_offset, self.restorable_offset, self.start_offset - 1);
        write!(f, "{}-{}: ", self.topic, self.partition)?;
        if self.start_offset == i64::MAX {
            return write!(f, "cannot be restored while no in-sync replica responds");
        }
        if self.has_later_deletion {
            return write!(
                f,
                "a later deletion has removed records too; undo that first, or all removals with \
                 `ottla trash restore {} --records --all`",
                self.topic
            );
        }
        if !self.is_possible() {
            return write!(f, "offsets {wanted} to {last} are no longer in the trash");
        }
        write!(f, "restore offsets {first} to {last}")?;
        if wanted < first {
            write!(f, "; offsets {wanted} to {} are no longer in the trash", first - 1)?;
        }
        match &self.queue {
            Some((queue, offset)) => {
                write!(f, "; queue {queue} delivers all records from offset {offset} again")
            }
            None => Ok(()),
        }
    }
}

/// By topic and partition: the leader's log start, the best copy, and the broker that has it.
type Ranges = Partitions<(TrashedRange, i32)>;

fn plan_all(ranges: &Ranges, undone: Undone) -> Vec<RecordRestore> {
    let last = ranges.values().filter_map(|(range, _)| match undone {
        Undone::LastOnce => made(range).next_back(),
        _ => effective(range).next_back(),
    });
    let last_ms = last.map(|it| it.time_ms).max().unwrap_or(0);
    ranges.values().filter_map(|it| RecordRestore::plan(&it.0, it.1, undone, last_ms)).collect()
}

/// Undoes a retention by which the leader has removed nothing, since a former leader may have.
fn restore_of_followers(range: &TrashedRange, undone: Undone) -> Option<TrashAction> {
    let removal = range.removals.iter().find(|it| {
        let is_undone = match undone {
            Undone::Retention { time_ms } => is_near(it, time_ms),
            other => other == Undone::All,
        };
        is_undone && it.end_offset == BY_RETENTION
    })?;
    (removal.start_offset == range.start_offset).then(|| TrashAction {
        topic_id: range.topic_id,
        partition: range.partition,
        start_offset: range.start_offset,
        first_ms: removal.time_ms,
        last_ms: range.removals.last().unwrap_or(removal).time_ms,
        ..TrashAction::default()
    })
}

impl Admin {
    /// Plans to undo a removal in one topic, or in all. Partitions that it did not affect are left out.
    ///
    /// # Errors
    /// No broker responds.
    pub fn plan_record_restore<'a>(
        &'a self,
        topic: Option<&'a str>,
        undone: Undone,
    ) -> CallFuture<'a, Vec<RecordRestore>> {
        Box::pin(async move { Ok(plan_all(&self.trashed_ranges(topic).await?, undone)) })
    }

    /// Lists the topics that have removed records in the trash, or whose shorter retention is about
    /// to move records there. `topic` limits the list to that one.
    ///
    /// # Errors
    /// No broker responds.
    pub fn list_removed_records<'a>(
        &'a self,
        topic: Option<&'a str>,
    ) -> CallFuture<'a, Vec<RemovedRecords>> {
        Box::pin(async move { Ok(by_topic(self.ranges_of_brokers(topic).await?)) })
    }

    /// Carries out the plans that are possible, and waits until their leaders have.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP if a queue to rewind has consumers. POLICY_VIOLATION if a plan is outdated, or
    /// the retention that removed the records still applies. Other partitions may be restored by then.
    pub fn restore_records<'a>(&'a self, plans: &'a [RecordRestore]) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let mut topics = BTreeMap::<Uuid, Vec<&RecordRestore>>::new();
            for plan in plans {
                if !plan.is_possible() {
                    continue;
                }
                if let Some((queue, _)) = &plan.queue
                    && self.has_consumers(queue, &plan.topic).await?
                {
                    let mut text = format!("stop the consumers of queue {queue} first");
                    if is_of_amqp(queue) {
                        text.push_str(", and wait 10 seconds");
                    }
                    return Err(Error::refused(ErrorCode::NonEmptyGroup.code(), Some(&text)));
                }
                topics.entry(plan.topic_id).or_default().push(plan);
            }
            for plans in topics.values() {
                for plan in plans {
                    self.request_restore(plan.source, plan.action()).await?;
                }
                self.finish_restores(plans).await?;
            }
            Ok(())
        })
    }

    /// Plans again and restores, since a wrong retention removes records until it is corrected.
    ///
    /// # Errors
    /// As [`Self::restore_records`]. POLICY_VIOLATION, after the rest is restored, if records are lost
    /// that the plans in `shown` did not name as lost.
    pub fn replan_and_restore_records<'a>(
        &'a self,
        topic: Option<&'a str>,
        undone: Undone,
        shown: &'a [RecordRestore],
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let ranges = self.trashed_ranges(topic).await?;
            let plans = plan_all(&ranges, undone);
            self.restore_records(&plans).await?;
            // One partition's rejection must neither stop the others nor hide the losses.
            let mut of_followers = Ok(());
            for (range, source) in ranges.values() {
                if let Some(action) = restore_of_followers(range, undone) {
                    let result = self.request_restore(*source, action).await;
                    let can_continue = matches!(
                        result,
                        Ok(()) | Err(Error::Refused { code: ErrorCode::PolicyViolation, .. })
                    );
                    of_followers = of_followers.and(result);
                    if !can_continue {
                        break;
                    }
                }
            }
            // What has expired since it was shown would be gone without the removal too.
            let is_unexpired = |plan: &&RecordRestore| {
                let range = ranges.get(&(plan.topic.clone(), plan.partition));
                range.is_none_or(|it| it.0.expired_offset < plan.start_offset)
            };
            let shown = Vec::from_iter(shown.iter().filter(is_unexpired).cloned());
            let mut losses = new_losses(&shown, &plans);
            if losses.is_empty() {
                return of_followers;
            }
            losses.extend(of_followers.err().map(|error| error.to_string()));
            let text = format!("fewer records were restored than planned:\n{}", losses.join("\n"));
            Err(Error::refused(ErrorCode::PolicyViolation.code(), Some(&text)))
        })
    }

    /// Whether the rewind of a queue would be rejected. AMQP consumers are no members of its group.
    async fn has_consumers(&self, queue: &Str, topic: &Str) -> Result<bool, Error> {
        if !self.describe_share_group(queue).await?.members.is_empty() {
            return Ok(true);
        }
        if !is_of_amqp(queue) {
            return Ok(false);
        }
        let stats = self.queue_stats(queue, std::slice::from_ref(topic)).await?;
        Ok(stats.values().any(|it| it.has_amqp_consumers))
    }

    async fn request_restore(&self, source: i32, action: TrashAction) -> Result<(), Error> {
        let partitions = vec![action];
        let request = TrashedRecordsRequest { action: RESTORE, partitions, ..Default::default() };
        self.cluster.retrying(|| self.call_trash(Some(source), &request)).await.map(drop)
    }

    /// Waits for the leaders of one topic, and rewinds its queue.
    async fn finish_restores(&self, plans: &[&RecordRestore]) -> Result<(), Error> {
        let env = self.cluster.env();
        let (deadline, mut ranges, mut result) =
            (env.now() + RESTORE_TIMEOUT, Ranges::new(), Ok(()));
        for plan in plans {
            let at = (plan.topic.clone(), plan.partition);
            let start = loop {
                let range = ranges.get(&at).map(|it| &it.0).filter(|it| it.is_leader);
                let start = range.map_or(i64::MAX, |it| it.start_offset.max(it.restorable_offset));
                // A leader with only a part of the records fetches the rest.
                let is_refilling = start > plan.restorable_offset
                    && range.is_some_and(|it| it.start_offset <= plan.restorable_offset);
                if (start < plan.start_offset && !is_refilling) || env.now() >= deadline {
                    break start;
                }
                if !ranges.is_empty() {
                    env.sleep(POLL_INTERVAL).await;
                }
                ranges = self.trashed_ranges(Some(plan.topic.as_str())).await?;
                if ranges.is_empty() {
                    break i64::MAX;
                }
            };
            // The oldest records may have expired since the plan.
            let expired_offset = ranges.get(&at).map_or(0, |it| it.0.expired_offset);
            if start > plan.restorable_offset.max(expired_offset) {
                let text = format!(
                    "{}-{} does not start at offset {}: its leader is slow, or the records were removed again",
                    at.0, at.1, plan.restorable_offset
                );
                result = Err(Error::refused(ErrorCode::PolicyViolation.code(), Some(&text)));
            }
            if let Some((queue, offset)) = &plan.queue {
                let offsets = Partitions::from([(at, *offset)]);
                let rewound = self.alter_share_group_offsets(queue, &offsets).await;
                result = result.and(rewound);
            }
        }
        result
    }

    async fn trashed_ranges(&self, topic: Option<&str>) -> Result<Ranges, Error> {
        Ok(merged(self.ranges_of_brokers(topic).await?))
    }

    /// The range of each replica, with its broker.
    async fn ranges_of_brokers(
        &self,
        topic: Option<&str>,
    ) -> Result<Vec<(TrashedRange, i32)>, Error> {
        let topic = topic.map(Str::copy_from).unwrap_or_default();
        let request = TrashedRecordsRequest { action: LIST, topic, ..Default::default() };
        let (mut ranges, mut failure) = (Vec::new(), None);
        for broker in self.cluster.metadata(Some(&[])).await?.brokers {
            match self.call_trash(Some(broker.node_id), &request).await {
                Ok(found) => ranges.extend(found.into_iter().map(|it| (it, broker.node_id))),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if ranges.is_empty() => Err(error),
            _ => Ok(ranges),
        }
    }

    /// Apache Kafka returns no ranges.
    pub(super) async fn call_trash(
        &self,
        broker: Option<i32>,
        request: &TrashedRecordsRequest,
    ) -> Result<Vec<TrashedRange>, Error> {
        let unknown_tagged_fields = request.to_tags().unwrap_or_default();
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let response = match broker {
            Some(id) => self.cluster.broker(id).await?.call(&request).await?,
            None => self.cluster.call(&request).await?,
        };
        let response = TrashedRecordsResponse::from_tags(&response.unknown_tagged_fields);
        let response = response.and_then(Result::ok).unwrap_or_default();
        check(response.error_code, response.error_message.as_deref())?;
        Ok(response.partitions)
    }
}

/// A line for each partition in which `plans` restore less than was `shown`.
fn new_losses(shown: &[RecordRestore], plans: &[RecordRestore]) -> Vec<String> {
    let (mut earlier, mut losses) = (BTreeMap::<(Uuid, i32), &RecordRestore>::new(), Vec::new());
    earlier.extend(shown.iter().map(|it| ((it.topic_id, it.partition), it)));
    for plan in plans {
        let promised = match earlier.remove(&(plan.topic_id, plan.partition)) {
            Some(it) if !it.is_possible() => continue,
            Some(it) => it.restorable_offset.max(plan.wanted_offset),
            None => plan.wanted_offset,
        };
        if !plan.is_possible() || plan.restorable_offset > promised {
            losses.push(plan.to_string());
        }
    }
    for gone in earlier.into_values().filter(|it| it.is_possible()) {
        let plan = RecordRestore { restorable_offset: gone.start_offset, ..gone.clone() };
        losses.push(plan.to_string());
    }
    losses
}

fn by_topic(replicas: Vec<(TrashedRange, i32)>) -> Vec<RemovedRecords> {
    let mut topics = BTreeMap::<Uuid, RemovedRecords>::new();
    for (range, _) in &replicas {
        let topic = topics.entry(range.topic_id).or_default();
        topic.topic = range.topic.clone();
        topic.topic_id = range.topic_id;
        topic.bytes = topic.bytes.saturating_add(range.size);
        topic.removed_ms = effective(range).map(|it| it.time_ms).fold(topic.removed_ms, i64::max);
        topic.is_shortened |= range.is_shortened;
    }
    for plan in plan_all(&merged(replicas), Undone::All) {
        topics.entry(plan.topic_id).or_default().partitions.push(plan);
    }
    topics.retain(|_, it| !it.partitions.is_empty() || it.is_shortened);
    topics.into_values().collect()
}

/// Leaves out the replicas that only report a shorter retention.
fn merged(replicas: Vec<(TrashedRange, i32)>) -> Ranges {
    let mut ranges = Ranges::new();
    for (range, broker) in replicas.into_iter().filter(|it| !it.0.removals.is_empty()) {
        merge(&mut ranges, range, broker);
    }
    ranges
}

fn merge(ranges: &mut Ranges, new: TrashedRange, broker: i32) {
    let key = (new.topic.clone(), new.partition);
    let (best, source) = ranges.entry(key).or_insert_with(|| (new.clone(), broker));
    if (new.restorable_offset, !new.is_leader) < (best.restorable_offset, true) {
        (best.restorable_offset, best.size, *source) = (new.restorable_offset, new.size, broker);
    }
    best.expired_offset = best.expired_offset.max(new.expired_offset);
    if new.is_leader {
        (best.is_leader, best.start_offset, best.removals) = (true, new.start_offset, new.removals);
    } else if !best.is_leader {
        best.start_offset = best.start_offset.min(new.start_offset);
    }
}
