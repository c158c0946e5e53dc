//! Reads records, either from given partitions or as a member of a group.

mod assignor;
mod commit;
mod config;
mod events;
mod fetch;
mod fetch_session;
pub(crate) mod fetched;
mod group;
mod joining;
pub(crate) mod offsets;
mod partition;
mod position;
mod rebalance;
mod reconcile;
mod record;
mod search;
mod share;
mod topics;
mod truncation;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use env::Instant;
use sorting::{CollectMap as _, SharedSort as _};
use wire::Str;

pub use commit::{commit_offsets, committed_offsets};
pub use config::{ConsumerConfig, ConsumerProtocol, Isolation, OffsetReset};
pub use events::ConsumerEvent;
pub use offsets::{CommittedOffset, CommittedOffsets, GroupMetadata, TopicPartition};
pub use record::{ConsumedRecord, PartitionRecords, RecordId};
pub use search::Search;
pub use share::{
    AcknowledgeType, Acknowledged, ShareConsumer, ShareEvent, ShareHandle, ShareStream,
};
pub use truncation::end_of_epoch;

use crate::CallFuture;
use crate::cluster::Cluster;
use crate::error::Error;
use crate::read_replicas::ReadReplicas;
use crate::retry_log::RetryLog;
use fetch::Fetches;
use partition::PartitionState;
use rebalance::GroupState;
use topics::Topics;

/// Returns whether the subscription includes a topic with this name.
type Pattern = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// A change of the partitions that a member of a group reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rebalance {
    /// The member revoked these partitions; with the classic protocol, all that it had.
    Revoked(Vec<TopicPartition>),
    /// The group took these partitions away from the member.
    Lost(Vec<TopicPartition>),
    /// The member reads these partitions from now on, beside those that it has kept.
    Assigned(Vec<TopicPartition>),
}

/// The maximum number of changes that are kept for [`Consumer::take_rebalances`]. Older ones are
/// dropped.
const REBALANCES_MAX: usize = 1_000;

/// The topics and partitions that a consumer reads.
#[derive(Default)]
enum Subscription {
    #[default]
    Nothing,
    /// Partitions that the caller chose.
    Assigned(Vec<Str>),
    /// Topics whose partitions the group assigns.
    Topics(Vec<Str>),
    /// All topics with matching names. The group assigns their partitions.
    Matching(Pattern),
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("Nothing"),
            Self::Assigned(topics) => f.debug_tuple("Assigned").field(topics).finish(),
            Self::Topics(topics) => f.debug_tuple("Topics").field(topics).finish(),
            Self::Matching(_) => f.write_str("Matching(..)"),
        }
    }
}

impl Subscription {
    /// Returns the topics for a metadata request; `None` means all.
    fn topics(&self) -> Option<Vec<Str>> {
        match self {
            Self::Nothing => Some(Vec::new()),
            Self::Assigned(topics) | Self::Topics(topics) => Some(topics.clone()),
            Self::Matching(_) => None,
        }
    }

    fn wants(&self, topic: &Str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Assigned(topics) | Self::Topics(topics) => topics.contains(topic),
            Self::Matching(matches) => matches(topic),
        }
    }

    /// Returns whether the group assigns the partitions.
    fn is_shared(&self) -> bool {
        matches!(self, Self::Topics(_) | Self::Matching(_))
    }
}

/// A consumer. It works only while it is polled; between polls it only sends heartbeats.
pub struct Consumer {
    cluster: Cluster,
    config: ConsumerConfig,
    subscription: Subscription,
    topics: Topics,
    assigned: BTreeMap<TopicPartition, PartitionState>,
    group_state: GroupState,
    rebalances: VecDeque<(Instant, Rebalance)>,
    /// The partitions whose revocation the running poll announces.
    revoking: Vec<TopicPartition>,
    /// When [`Consumer::next_record`] has to poll again.
    poll_due: Instant,
    fetches: Fetches,
    replicas: ReadReplicas<TopicPartition>,
    /// After errors, no fetches are sent before this time.
    fetch_not_before: Instant,
    retries: RetryLog,
    commit_due: Option<Instant>,
    /// While true, no records are fetched or returned.
    is_paused: bool,
    /// See [`Consumer::long_lived`].
    is_long_lived: bool,
    /// True if the lag of a partition became known, and the caller has not had a chance to look.
    has_new_lag: bool,
    /// The partition whose records the next poll returns first.
    next_to_serve: Option<TopicPartition>,
    /// See [`Consumer::take_failed_partition`].
    failed_partition: Option<TopicPartition>,
}

/// What ends a poll, beside records and the timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Until {
    Records,
    Rebalance,
    RebalanceOrLag,
    /// A rebalance or a change of any position.
    Progress,
    /// A rebalance or its announcement, which comes before any records.
    Event,
}

impl Consumer {
    /// Creates a consumer without a subscription.
    pub fn new(cluster: &Cluster, config: ConsumerConfig) -> Self {
        let now = cluster.env().now();
        let auto_commit = config.auto_commit_interval.filter(|_| config.group_id.is_some());
        let rack = config.rack.clone().unwrap_or_else(|| cluster.config().rack.clone());
        Self {
            cluster: cluster.clone(),
            commit_due: auto_commit.map(|interval| now + interval),
            config,
            subscription: Subscription::Nothing,
            topics: Topics::default(),
            assigned: BTreeMap::new(),
            group_state: GroupState::Outside,
            rebalances: VecDeque::new(),
            revoking: Vec::new(),
            poll_due: now,
            fetches: Fetches::new(cluster, false),
            replicas: ReadReplicas::new(rack),
            fetch_not_before: now,
            retries: RetryLog::default(),
            is_paused: false,
            is_long_lived: false,
            has_new_lag: false,
            next_to_serve: None,
            failed_partition: None,
        }
    }

    /// Creates a consumer for an application rather than for a short read. It fetches on its own
    /// connections, with fetch sessions and ahead of the caller, and detects log truncation.
    pub fn long_lived(cluster: &Cluster, config: ConsumerConfig) -> Self {
        let fetches = Fetches::new(cluster, true);
        Self { fetches, is_long_lived: true, ..Self::new(cluster, config) }
    }

    /// Subscribes to topics as a member of the group `group.id`.
    pub fn subscribe(&mut self, topics: &[Str]) {
        self.subscribe_to(Subscription::Topics(topics.to_vec()));
    }

    /// Subscribes to all topics with matching names, including those that are created later.
    pub fn subscribe_matching(&mut self, matches: impl Fn(&str) -> bool + Send + Sync + 'static) {
        self.subscribe_to(Subscription::Matching(Box::new(matches)));
    }

    fn subscribe_to(&mut self, subscription: Subscription) {
        self.subscription = subscription;
        self.topics = Topics::default();
        self.assigned.clear();
        self.group_state.forget_subscription();
    }

    /// Reads these partitions, without any group assignment.
    pub fn assign(&mut self, partitions: &[TopicPartition]) {
        let mut topics: Vec<Str> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
        topics.shared_sort();
        topics.dedup();
        self.subscribe_to(Subscription::Assigned(topics));
        self.assigned =
            partitions.iter().map(|at| (at.clone(), PartitionState::default())).collect_map();
    }

    /// Also reads these partitions, without any group assignment. Those that it was given before
    /// keep their positions and fetched records. A subscription ends.
    pub fn add_partitions(&mut self, partitions: &[TopicPartition]) {
        let Subscription::Assigned(topics) = &mut self.subscription else {
            return self.assign(partitions);
        };
        for at in partitions {
            self.assigned.entry(at.clone()).or_default();
            if self.topics.leader(at).is_none() {
                self.topics.stale(self.cluster.env().now());
            }
        }
        *topics = offsets::by_topic(self.assigned.keys()).into_keys().collect();
    }

    /// Returns the partitions that the consumer reads at present.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.keys().cloned().collect()
    }

    /// Returns the changes of the assignment since the last call, in order and with their times.
    pub fn take_rebalances(&mut self) -> VecDeque<(Instant, Rebalance)> {
        std::mem::take(&mut self.rebalances)
    }

    fn notify(&mut self, rebalance: Rebalance) {
        if self.rebalances.len() >= REBALANCES_MAX {
            self.rebalances.pop_front();
        }
        self.rebalances.push_back((self.cluster.env().now(), rebalance));
    }

    /// Returns the partitions of a topic.
    ///
    /// # Errors
    /// The topic is unknown or cannot be described.
    pub fn partitions_of<'a>(&'a self, topic: &'a Str) -> CallFuture<'a, Vec<i32>> {
        Box::pin(async move {
            let partitions = self.cluster.partitions(topic, self.config.may_create_topics).await?;
            Ok(partitions.iter().map(|partition| partition.partition_index).collect())
        })
    }

    /// Waits for records, for at most `timeout`. Returns at most `max.poll.records` of them.
    ///
    /// # Errors
    /// Only permanent errors: invalid records, no start offset, or the group rejects the member.
    /// The consumer keeps its positions and can be polled again.
    pub fn poll(&mut self, timeout: Duration) -> CallFuture<'_, Vec<ConsumedRecord>> {
        Box::pin(async move { self.poll_until(timeout, Until::Records, Self::take_ready).await })
    }

    /// Does the same as [`poll_once`](Self::poll_once), with less work for each record. Returns about
    /// `max.poll.records` of each partition, and also ends when a lag becomes known. Cancel safe.
    ///
    /// # Errors
    /// The same as [`poll`](Self::poll).
    pub fn poll_partitions(&mut self, timeout: Duration) -> CallFuture<'_, Vec<PartitionRecords>> {
        Box::pin(self.poll_until(timeout, Until::RebalanceOrLag, Self::take_partitions))
    }

    /// Like [`poll_once`](Self::poll_once), but also returns when a position moves without a record,
    /// as it does past a transaction marker.
    pub(crate) fn poll_progress(
        &mut self,
        timeout: Duration,
    ) -> CallFuture<'_, Vec<ConsumedRecord>> {
        Box::pin(self.poll_until(timeout, Until::Progress, Self::take_ready))
    }

    /// Returns the positions, with 0 for those that are unknown.
    fn progress(&self) -> Vec<i64> {
        self.assigned.values().map(|state| state.position.unwrap_or(0)).collect()
    }

    /// Returns when a poll has work that no response triggers.
    fn wake_time(&self, now: Instant, deadline: Instant) -> Instant {
        let expiry = self.replicas.next_expiry(now);
        let due = [self.topics.due(), self.commit_due, self.retry_at(now), expiry];
        due.into_iter().flatten().fold(deadline, Instant::min)
    }

    /// A search that has moved returns before its next fetch: the caller may be done, and that fetch
    /// would hold up a shared connection.
    async fn poll_until<T>(
        &mut self,
        timeout: Duration,
        until: Until,
        take: fn(&mut Self) -> Result<Vec<T>, Error>,
    ) -> Result<Vec<T>, Error> {
        let env = self.cluster.env().clone();
        let deadline = env.now() + timeout;
        let is_searching = self.fetches.search.is_some();
        let start = (until == Until::Progress || is_searching).then(|| self.progress());
        let has_moved = |this: &Self| start.as_ref().is_some_and(|start| *start != this.progress());
        if self.is_long_lived {
            // A caller that always finds records would never let the connections run.
            tokio::task::yield_now().await;
            while let Some(answer) = self.fetches.arrived() {
                self.store_records(answer)?;
            }
        }
        loop {
            Box::pin(self.topics.refresh(&self.cluster, &self.config, &self.subscription)).await?;
            self.reset_recreated();
            Box::pin(self.keep_membership(until == Until::Event)).await?;
            if until == Until::Event && !(self.revoking.is_empty() && self.rebalances.is_empty()) {
                return Ok(Vec::new());
            }
            Box::pin(self.commit_if_due()).await;
            let has_new_lag = std::mem::take(&mut self.has_new_lag);
            if !self.is_paused {
                if self.is_long_lived {
                    // Other partitions may never run out of records.
                    Box::pin(self.find_positions()).await?;
                    Box::pin(self.validate_positions()).await?;
                }
                let records = take(self)?;
                if !records.is_empty() {
                    if self.is_long_lived {
                        self.send_fetches();
                    }
                    return Ok(records);
                }
                if is_searching && has_moved(self) {
                    return Ok(records);
                }
                Box::pin(self.find_positions()).await?;
                self.send_fetches();
            }
            let now = env.now();
            let has_news = (until != Until::Records && !self.rebalances.is_empty())
                || (until == Until::RebalanceOrLag && has_new_lag)
                || has_moved(self);
            if now >= deadline || has_news {
                return Ok(Vec::new());
            }
            let wake = self.wake_time(now, deadline);
            tokio::select! {
                biased;
                answer = self.fetches.next() => {
                    if let Some(answer) = answer {
                        self.store_records(answer)?;
                    }
                }
                joined = self.group_state.changed() => {
                    if let Some(joined) = joined {
                        self.apply_assignment(joined)?;
                    }
                }
                () = env.sleep_until(wake) => {}
            }
        }
    }

    /// Does the same as [`poll`](Self::poll), but also returns when
    /// [`take_rebalances`](Self::take_rebalances) has a new change.
    ///
    /// # Errors
    /// The same as [`poll`](Self::poll).
    pub fn poll_once(&mut self, timeout: Duration) -> CallFuture<'_, Vec<ConsumedRecord>> {
        Box::pin(async move { self.poll_until(timeout, Until::Rebalance, Self::take_ready).await })
    }

    /// Returns the ID of a topic by the last metadata, or `None` while the topic is unknown. It is zero
    /// if the brokers have no topic IDs.
    pub fn topic_id(&self, topic: &Str) -> Option<wire::Uuid> {
        self.topics.get(topic).map(|topic| topic.id)
    }

    /// Changes [`ConsumerConfig::poll_records_max`] and [`ConsumerConfig::poll_bytes_max`].
    pub fn limit_polls(&mut self, records: usize, bytes: usize) {
        self.config.poll_records_max = records.max(1);
        self.config.poll_bytes_max = bytes.max(1);
    }

    /// Pauses or resumes consumption. A paused member stays in its group as long as it is polled.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Stops fetching and returning the records of one partition. Fetched records are kept.
    pub fn pause(&mut self, partition: &TopicPartition) {
        if let Some(state) = self.assigned.get_mut(partition) {
            state.paused_since.get_or_insert_with(|| self.cluster.env().now());
        }
    }

    /// Ends the [`pause`](Self::pause) of a partition.
    pub fn resume(&mut self, partition: &TopicPartition) {
        if let Some(state) = self.assigned.get_mut(partition) {
            state.paused_since = None;
        }
    }

    pub fn is_assigned(&self, partition: &TopicPartition) -> bool {
        self.assigned.contains_key(partition)
    }

    /// Returns the end of a partition by the last fetch response: the high watermark, or the last
    /// stable offset with `read_committed`. It comes from the leader; a follower can only raise it.
    pub fn end_offset(&self, partition: &TopicPartition) -> Option<i64> {
        self.assigned.get(partition)?.end_offset
    }

    /// Returns the distance from the position to the [`end_offset`](Self::end_offset).
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.assigned.get(partition)?.lag()
    }

    /// Returns whether the next poll revokes partitions because the group rebalances. Offsets can
    /// still be committed before.
    pub fn is_rebalancing(&self) -> bool {
        self.subscription.is_shared() && self.group_state.is_changing(&self.topics.counts())
    }

    /// Returns the next offset to read in a partition, if it is known.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.assigned.get(partition).and_then(|state| state.position)
    }

    /// Takes the jump of `auto.offset.reset` from a position that the log did not have to the next
    /// one. It runs backwards if the log ended before that position. A seek discards it.
    pub fn take_jump(&mut self, partition: &TopicPartition) -> Option<std::ops::Range<i64>> {
        self.assigned.get_mut(partition)?.jump.take()
    }

    /// Seeks to `offset` in an assigned partition.
    pub fn seek(&mut self, partition: &TopicPartition, offset: i64) {
        if let Some(state) = self.assigned.get_mut(partition) {
            state.restart(Some(offset), None);
        }
    }

    /// Seeks to the start or the end of an assigned partition.
    pub fn seek_partition_to(&mut self, partition: &TopicPartition, reset: OffsetReset) {
        if let Some(state) = self.assigned.get_mut(partition) {
            state.restart(None, Some(reset));
        }
    }

    /// Stops consuming an assigned partition.
    pub fn release(&mut self, partition: &TopicPartition) {
        self.assigned.remove(partition);
    }

    /// Seeks to the start or the end of all assigned partitions.
    pub fn seek_to(&mut self, reset: OffsetReset) {
        for state in self.assigned.values_mut() {
            state.restart(None, Some(reset));
        }
    }

    /// Commits, if automatic commits are on, and leaves the group. A static member does not leave.
    ///
    /// # Errors
    /// The coordinator cannot be reached.
    pub fn close(mut self) -> CallFuture<'static, ()> {
        Box::pin(async move {
            self.commit_or_warn().await;
            match self.group_state {
                GroupState::Reconciling(session) => session.leave().await,
                GroupState::Joining(joining) => joining.abandon().await,
                GroupState::Member { membership, .. } => {
                    membership.close("the consumer is being closed").await
                }
                GroupState::Outside => Ok(()),
            }
        })
    }
}
