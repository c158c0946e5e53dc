//! The layout, offsets and groups of a cluster, which the change feed advances from cut to cut.
//!
//! 1. [`Cut::catch_up`] reads what has changed since the previous cut, or everything at first. Nothing
//!    is held meanwhile.
//! 2. [`Cut::advance`] runs while commits are held, and reads only what has changed since step 1.
//!
//! The values are a consistent cut from a successful [`Hold::cut`](crate::hold::Hold::cut) until the
//! next catch-up.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use client_core::{Cluster, ClusterSnapshot, TopicPartition, TopicSnapshot};
use env::Instant;
use feed::{GroupFeed, MetadataChanges, MetadataFeed, PolledDetails, Replica, ReplicaFeed};
use futures_util::future::join;
use system_topics::{CutOrder, Names};
use wire::{ErrorCode, Str, Uuid};

use crate::Error;
use crate::manifest::{Group, GroupOffset};

const SHARE: &str = "share";

pub(crate) type HasTopic<'a> = &'a (dyn Fn(&str) -> bool + Sync);

pub(crate) struct Cut {
    pub(crate) time_ms: i64,
    cluster: Cluster,
    metadata: MetadataFeed,
    replicas: ReplicaFeed,
    /// A cut refreshes it only once, so its copy is the cut's.
    groups: GroupFeed,
    /// A cut refreshes the replicas several times, and takes each offset from one of these refreshes.
    logs: BTreeMap<Str, Logs>,
    /// The partitions whose leaders have not confirmed their offsets in `logs`.
    unknown: BTreeSet<TopicPartition>,
    /// The partitions whose offsets in `logs` may be older than the feed's.
    outdated: BTreeSet<TopicPartition>,
    /// The partitions that have records at a leader, but that the layout lacks or has in another topic.
    unlisted: BTreeSet<TopicPartition>,
    /// The groups that the user may list but not describe.
    denied: BTreeSet<Str>,
    settled: BTreeSet<Str>,
    changes: Changes,
}

/// The partitions of a topic.
struct Logs {
    topic_id: Uuid,
    replication_factor: usize,
    /// The log start offset and the high watermark, by index.
    offsets: Vec<(i64, i64)>,
}

/// What may have changed since the previous [`Cut::take_changes`].
#[derive(Default)]
pub(crate) struct Changes {
    /// Its topics were created, deleted, enlarged or given another replication factor. A new leader
    /// is no change.
    pub(crate) metadata: MetadataChanges,
    /// The indexes of the partitions with a new start or end, by topic.
    pub(crate) partitions: BTreeMap<Str, BTreeSet<usize>>,
    /// The groups with other offsets, or with another `is_settled`.
    pub(crate) groups: BTreeSet<Str>,
    /// The share groups that have changed, and all deleted groups.
    pub(crate) share_groups: BTreeSet<Str>,
}

impl Cut {
    /// It has nothing before the first catch-up. `own_broker` is the first choice for metadata.
    pub(crate) fn new(cluster: &Cluster, own_broker: Option<i32>) -> Self {
        let mut metadata = MetadataFeed::new(cluster);
        if let Some(broker) = own_broker {
            metadata = metadata.preferring(broker);
        }
        Cut {
            time_ms: 0,
            cluster: cluster.clone(),
            metadata,
            replicas: ReplicaFeed::new(cluster, PolledDetails::default()),
            groups: GroupFeed::new(cluster).with_expired(),
            logs: BTreeMap::new(),
            unknown: BTreeSet::new(),
            outdated: BTreeSet::new(),
            unlisted: BTreeSet::new(),
            denied: BTreeSet::new(),
            settled: BTreeSet::new(),
            changes: Changes::default(),
        }
    }

    pub(crate) fn layout(&self) -> &ClusterSnapshot {
        self.metadata.snapshot()
    }

    /// The broker at which settings must be read, since another one may not have their changes yet.
    pub(crate) fn source(&self) -> Result<i32, Error> {
        let source = self.metadata.source();
        source.ok_or_else(|| Error::Interrupted("no broker is available".to_owned()))
    }

    /// The offsets of a partition. It is empty if the layout lacks the partition.
    pub(crate) fn range(&self, topic: &str, index: usize) -> Range<i64> {
        let found = self.logs.get(topic).and_then(|it| it.offsets.get(index));
        found.map_or(0..0, |&(start, end)| start.min(end)..end)
    }

    /// A group that has committed offsets.
    pub(crate) fn group(&self, id: &str) -> Option<Group> {
        self.to_stored(id, self.groups.group(id)?)
    }

    /// All groups that have committed offsets, by ID.
    pub(crate) fn groups(&self) -> impl Iterator<Item = Group> {
        self.groups.groups().into_iter().filter_map(|(id, group)| self.to_stored(id, group))
    }

    pub(crate) fn group_feed(&self) -> &GroupFeed {
        &self.groups
    }

    pub(crate) fn settled_groups(&self) -> &BTreeSet<Str> {
        &self.settled
    }

    pub(crate) fn group_ids(&self) -> impl Iterator<Item = Str> {
        self.groups.groups().into_keys().cloned()
    }

    /// `None` if there is no such group.
    pub(crate) fn count_offsets(&self, group: &str) -> Option<usize> {
        Some(self.groups.group(group)?.offsets.len())
    }

    fn to_stored(&self, id: &str, group: &feed::Group) -> Option<Group> {
        let offsets = group.offsets.iter().map(|((topic, partition), committed)| GroupOffset {
            topic: topic.to_string(),
            partition: *partition,
            offset: committed.offset,
            metadata: committed.metadata.to_string(),
            ..GroupOffset::default()
        });
        (!group.offsets.is_empty()).then(|| Group {
            id: id.to_owned(),
            is_share_group: false,
            offsets: offsets.collect(),
            is_settled: self.settled.contains(id),
        })
    }

    pub(crate) fn take_changes(&mut self) -> Changes {
        std::mem::take(&mut self.changes)
    }

    /// The topics that may be offline.
    pub(crate) fn doubtful_topics(&self) -> BTreeSet<Str> {
        let unknown = self.unknown.iter().map(|(topic, _)| topic);
        unknown.chain(self.layout().errors.keys()).cloned().collect()
    }

    /// Brings everything up to date. A broker without the feed is asked only for `has_topic`.
    ///
    /// It fails only without metadata: see [`Cut::check_topics`] and [`Cut::check_groups`].
    pub(crate) async fn catch_up(&mut self, has_topic: HasTopic<'_>) -> Result<(), Error> {
        let deadline = self.deadline();
        self.metadata.refresh(deadline).await?;
        self.note_metadata();
        let deadline = self.deadline();
        let layout = self.metadata.snapshot();
        let replicas = self.replicas.refresh(layout, has_topic, deadline);
        join(replicas, self.groups.refresh(layout, &|_| true, deadline)).await;
        self.take_starts_and_ends();
        self.note_groups();
        Ok(())
    }

    /// Reads the cut while commits are held. Returns false if the layout is too old for it, or if the
    /// feeds would start again and `may_start_again` is false.
    pub(crate) async fn advance(
        &mut self,
        has_topic: HasTopic<'_>,
        names: &Names,
        may_start_again: bool,
    ) -> Result<bool, Error> {
        self.time_ms = self.cluster.env().clock().wall_ms();
        let deadline = self.deadline();
        // A change of the user's permissions starts all feeds again, and only this one can tell that
        // without reading everything.
        if !may_start_again
            && !self.metadata.is_polled()
            && !self.metadata.refresh_changes(deadline).await?
        {
            return Ok(false);
        }
        // Groups come before the ends: an offset is committed after the work that it stands for.
        self.groups.refresh(self.metadata.snapshot(), &|_| true, deadline).await;
        self.check_coordinators()?;
        if may_start_again {
            self.metadata.refresh(deadline).await?;
        } else if !self.metadata.refresh_changes(deadline).await? {
            return Ok(false);
        }
        self.note_metadata();
        // With the starts before the ends, a backup notices each deletion whose result it lacks.
        self.replicas.refresh(self.metadata.snapshot(), has_topic, deadline).await;
        self.check_brokers()?;
        self.take_starts_and_ends();
        self.check_topics(has_topic)?;
        let mut open =
            &[CutOrder::BeforeRecords, CutOrder::WithRecords, CutOrder::AfterRecords][..];
        while let [order, later @ ..] = open {
            let is_due = |name: &str| names.cut_order(name) == *order && has_topic(name);
            self.replicas.refresh_ends(self.metadata.snapshot(), &is_due, deadline).await;
            self.check_brokers()?;
            for at in self.replicas.take_changes() {
                // The ends of an earlier order are final. A later one is not reported again unless
                // it changes again, so it is taken now too.
                if open.contains(&names.cut_order(&at.0)) {
                    self.take_offsets(&at, false);
                }
                self.outdated.insert(at);
            }
            self.check_topics(&is_due)?;
            open = later;
        }
        Ok(self.is_layout_complete(has_topic, deadline).await)
    }

    /// A source that lags does not know a new partition, and a cut without it could tear a transaction.
    /// But if the source is as far as the partition's leader, that has yet to remove a deleted topic.
    async fn is_layout_complete(&self, has_topic: HasTopic<'_>, deadline: Instant) -> bool {
        let mut leaders = BTreeSet::new();
        for at in &self.unlisted {
            if has_topic(&at.0) {
                leaders.extend(self.unlisted_leaders(at));
            }
        }
        for leader in leaders {
            if !self.metadata.has_reached(leader, deadline).await {
                return false;
            }
        }
        true
    }

    /// The brokers that lead this partition with records, in a topic for which the layout lacks it.
    fn unlisted_leaders(&self, at: &TopicPartition) -> Vec<i32> {
        let layout = self.layout();
        let listed_id = layout.topics.get(&at.0).filter(|it| at.1 < it.count()).map(|it| it.id);
        let is_unlisted = |replica: &Replica| {
            Some(replica.topic_id) != listed_id
                && replica.offsets.is_some_and(|it| it.high_watermark > 0)
        };
        let current = layout.brokers.keys().copied().filter(|id| self.replicas.is_current(*id));
        current.filter(|id| self.replicas.replica(*id, at).is_some_and(is_unlisted)).collect()
    }

    /// Completes the groups once commits go on. `settled` names the queries that waited at the barrier.
    pub(crate) fn finish_groups(&mut self, settled: BTreeSet<Str>) {
        self.note_groups();
        self.changes.groups.extend(self.settled.symmetric_difference(&settled).cloned());
        self.settled = settled;
    }

    /// Fails unless the leaders have confirmed the offsets of all these topics.
    pub(crate) fn check_topics(&self, has_topic: HasTopic<'_>) -> Result<(), Error> {
        let layout = self.layout();
        if let Some((name, error)) = layout.errors.iter().find(|(name, _)| has_topic(name)) {
            return Err(Error::about(format!("topic {name}"), error.clone()));
        }
        let Some((name, index)) = self.unknown.iter().find(|(name, _)| has_topic(name)) else {
            return Ok(());
        };
        let Some((leader, _)) = layout.leader(name, *index) else {
            return Err(Error::Interrupted(format!("{name}-{index} has no leader")));
        };
        Err(match self.replicas.failures().find(|(broker, _)| *broker == leader) {
            Some((_, error)) => Error::about(format!("{name}-{index}"), error.clone()),
            None => Error::Interrupted(format!("broker {leader} does not serve {name}-{index}")),
        })
    }

    /// Fails unless the coordinators have confirmed the offsets of all groups.
    pub(crate) fn check_groups(&self) -> Result<(), Error> {
        self.check_coordinators()?;
        let Some(id) = self.denied.first() else { return Ok(()) };
        let error = client_core::Error::refused(ErrorCode::GroupAuthorizationFailed.code(), None);
        Err(Error::about(format!("group {id}"), error))
    }

    fn check_coordinators(&self) -> Result<(), Error> {
        self.groups.failure().map_or(Ok(()), |error| Err(Error::about("groups", error.clone())))
    }

    fn deadline(&self) -> Instant {
        self.cluster.env().now() + self.cluster.config().api_timeout
    }

    /// A failure is returned at once, since it makes a change of each partition of that broker.
    fn check_brokers(&self) -> Result<(), Error> {
        match self.replicas.failures().next() {
            Some((broker, error)) => Err(Error::about(format!("broker {broker}"), error.clone())),
            None => Ok(()),
        }
    }

    fn note_metadata(&mut self) {
        let mut changes = self.metadata.take_changes();
        changes.topics.retain(|name| self.reshape(name));
        self.changes.add_metadata(changes);
    }

    /// Gives `logs` the partitions that a topic has now. Returns whether a manifest would differ.
    fn reshape(&mut self, name: &Str) -> bool {
        let before = self.logs.remove(name);
        let topic = self.metadata.snapshot().topics.get(name);
        let count_before = before.as_ref().map_or(0, |it| it.offsets.len() as i32);
        let count = topic.map_or(0, TopicSnapshot::count).max(count_before);
        self.outdated.extend((0..count).map(|index| (name.clone(), index)));
        let Some(topic) = topic else { return before.is_some() };
        let replication_factor = replication_factor(topic);
        let is_same = before.as_ref().is_some_and(|it| {
            it.topic_id == topic.id
                && it.replication_factor == replication_factor
                && it.offsets.len() == topic.partitions.len()
        });
        let mut offsets = before.map(|it| it.offsets).unwrap_or_default();
        offsets.resize(topic.partitions.len(), (0, 0));
        self.logs.insert(name.clone(), Logs { topic_id: topic.id, replication_factor, offsets });
        !is_same
    }

    fn take_starts_and_ends(&mut self) {
        let outdated = std::mem::take(&mut self.outdated);
        for at in outdated.union(&self.replicas.take_changes()) {
            self.take_offsets(at, true);
        }
    }

    /// Takes the end of a partition from the feed, and with `has_start` also its start.
    fn take_offsets(&mut self, at: &TopicPartition, has_start: bool) {
        if self.unlisted_leaders(at).is_empty() {
            self.unlisted.remove(at);
        } else {
            self.unlisted.insert(at.clone());
        }
        let index = at.1 as usize;
        let Some(known) = self.logs.get_mut(&at.0).and_then(|it| it.offsets.get_mut(index)) else {
            self.unknown.remove(at);
            return;
        };
        let Some(found) = self.replicas.offsets(self.metadata.snapshot(), at) else {
            self.unknown.insert(at.clone());
            return;
        };
        self.unknown.remove(at);
        let start = if has_start { found.log_start_offset } else { known.0 };
        if *known != (start, found.high_watermark) {
            *known = (start, found.high_watermark);
            self.changes.partitions.entry(at.0.clone()).or_default().insert(index);
        }
    }

    fn note_groups(&mut self) {
        let changes = self.groups.take_changes();
        self.changes.groups.extend(changes.offsets.into_keys());
        for id in changes.groups {
            let group = self.groups.group(&id);
            self.denied.remove(&id);
            if group.is_none_or(|it| it.kind == SHARE) {
                self.changes.share_groups.insert(id);
            } else if group.is_some_and(|it| it.is_denied) {
                self.denied.insert(id);
            }
        }
    }
}

impl Changes {
    pub(crate) fn add_metadata(&mut self, later: MetadataChanges) {
        let MetadataChanges { has_brokers, topics, is_unlisted, configs, acls, quotas, users } =
            later;
        self.metadata.has_brokers |= has_brokers;
        self.metadata.is_unlisted |= is_unlisted;
        self.metadata.topics.extend(topics);
        self.metadata.configs.extend(configs);
        self.metadata.acls.extend(acls);
        self.metadata.quotas.extend(quotas);
        self.metadata.users.extend(users);
    }

    pub(crate) fn has_metadata(&self) -> bool {
        self.metadata != MetadataChanges::default()
    }
}

/// A reassignment adds replicas for a while, so the least number counts.
pub(crate) fn replication_factor(topic: &TopicSnapshot) -> usize {
    topic.partitions.iter().map(|it| it.replica_nodes.len()).min().unwrap_or(1)
}
