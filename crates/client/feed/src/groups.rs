//! Follows groups and their committed offsets.
//!
//! The copy is kept by *source*: a shard, which is a partition of `__consumer_offsets`, or a polled
//! broker. While a coordinator moves, two sources can have a group, and the current one counts.
//!
//! A polled broker no longer lists a group that has moved away, and its new coordinator may not list it
//! yet. So such a group is *unlisted*, and stays until a coordinator confirms its deletion (law 13).
//!
//! The start offsets of share groups are not committed offsets, and are not in the feed.
//!
//! An expired group counts as deleted, unless the reader is [`GroupFeed::with_expired`].

use std::collections::{BTreeMap, BTreeSet};

use client_core::{
    BoxFuture, Cluster, ClusterSnapshot, CommittedOffset, Error, ErrorCode, Partitions,
    TopicPartition,
};
use env::Instant;
use futures_util::future::join_all;
use system_topics::CONSUMER_OFFSETS;
use wire::extensions::group_feed_request::ShardVersion;
use wire::extensions::group_feed_response::{GroupFeedGroup, GroupFeedShard};
use wire::extensions::{GroupFeedRequest, GroupFeedResponse};
use wire::{SkippedRecords, Str};

use crate::{before, call, poll};

const EXPIRED: &str = "Expired";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: Str,
    /// What the members have in common, such as `consumer` or `connect`.
    pub protocol: Str,
    pub state: Str,
    pub coordinator: i32,
    /// The client may list the group, but not describe it. So it has no offsets here.
    pub is_denied: bool,
    /// Of the topics that the client may describe.
    pub offsets: Partitions<CommittedOffset>,
    /// What it has lost in some of those partitions. A poll does not tell it.
    pub skipped: Partitions<SkippedRecords>,
}

impl Group {
    pub fn has_members(&self) -> bool {
        !matches!(self.state.as_str(), "Empty" | "Dead" | EXPIRED)
    }

    fn is_listed_as(&self, other: &Self) -> bool {
        self.kind == other.kind
            && self.protocol == other.protocol
            && self.state == other.state
            && self.coordinator == other.coordinator
            && self.is_denied == other.is_denied
    }
}

/// What has changed since the previous [`GroupFeed::take_changes`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupChanges {
    /// The groups that were created or deleted, have become or ceased to be current, or may have
    /// another state, coordinator or members.
    pub groups: BTreeSet<Str>,
    /// The offsets that were committed or deleted, by group.
    pub offsets: BTreeMap<Str, BTreeSet<TopicPartition>>,
}

pub(crate) type Groups = BTreeMap<Str, Group>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SourceId {
    Shard(i32),
    Polled { broker: i32 },
    Unlisted,
}

#[derive(Debug, Default)]
struct Source {
    broker: i32,
    leader_epoch: i32,
    next: ShardVersion,
    groups: Groups,
    is_current: bool,
}

enum Update {
    Feed(GroupFeedResponse),
    Poll(Groups),
}

#[derive(Debug)]
pub struct GroupFeed {
    cluster: Cluster,
    has_expired: bool,
    sources: BTreeMap<SourceId, Source>,
    /// Why groups may be missing or outdated.
    failure: Option<Error>,
    changes: GroupChanges,
}

impl GroupFeed {
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            has_expired: false,
            sources: BTreeMap::new(),
            failure: Some(unavailable()),
            changes: GroupChanges::default(),
        }
    }

    /// Also follows the expired groups, which get their offsets again if they return.
    #[must_use]
    pub fn with_expired(self) -> Self {
        Self { has_expired: true, ..self }
    }

    /// A group as its coordinator has last told it, which need not be [current](Self::is_current).
    pub fn group(&self, id: &str) -> Option<&Group> {
        self.source_of(id)?.groups.get(id)
    }

    /// Whether the group's coordinator has confirmed it in the latest refresh.
    pub fn is_current(&self, id: &str) -> bool {
        self.source_of(id).is_some_and(|it| it.is_current)
    }

    fn source_of(&self, id: &str) -> Option<&Source> {
        let sources = self.sources.values().filter(|it| it.groups.contains_key(id));
        sources.max_by_key(|it| it.is_current)
    }

    /// All groups, by ID.
    pub fn groups(&self) -> BTreeMap<&Str, &Group> {
        let mut all = BTreeMap::new();
        for is_current in [false, true] {
            let sources = self.sources.values().filter(|it| it.is_current == is_current);
            all.extend(sources.flat_map(|it| &it.groups));
        }
        all
    }

    /// Why the latest refresh may have missed groups or commits. `None` if it had all coordinators.
    pub fn failure(&self) -> Option<&Error> {
        self.failure.as_ref()
    }

    pub fn is_polled(&self) -> bool {
        self.sources.keys().any(|it| matches!(it, SourceId::Polled { .. }))
    }

    pub fn take_changes(&mut self) -> GroupChanges {
        std::mem::take(&mut self.changes)
    }

    /// Asks each broker of `snapshot`. A poll leaves out the groups that `is_wanted` rejects.
    pub fn refresh<'a>(
        &'a mut self,
        snapshot: &'a ClusterSnapshot,
        is_wanted: &'a (dyn Fn(&str) -> bool + Sync),
        deadline: Instant,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let ids = snapshot.broker_ids();
            let mut calls = Vec::new();
            for id in &ids {
                calls.push(before(&self.cluster, deadline, self.ask(*id, is_wanted)));
            }
            let updates = join_all(calls).await;
            self.apply(snapshot, ids.into_iter().zip(updates).collect());
            self.settle_unlisted(is_wanted, deadline).await;
        })
    }

    async fn ask(
        &self,
        broker: i32,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Update, Error> {
        let mut request = GroupFeedRequest::default();
        for (id, source) in &self.sources {
            if matches!(id, SourceId::Shard(_)) && source.broker == broker {
                request.shards.push(source.next.clone());
            }
        }
        match call(&self.cluster, broker, &request).await? {
            Some(response) if self.has_expired => Ok(Update::Feed(response)),
            Some(response) => Ok(Update::Feed(without_expired(response))),
            None => Ok(Update::Poll(poll::groups(&self.cluster, broker, is_wanted).await?)),
        }
    }

    fn apply(&mut self, snapshot: &ClusterSnapshot, updates: Vec<(i32, Result<Update, Error>)>) {
        let mut confirmed = BTreeSet::new();
        let mut claims = BTreeMap::<i32, (i32, GroupFeedShard)>::new();
        let (mut shard_count, mut is_partial, mut error) = (0, updates.is_empty(), None);
        for (broker, update) in updates {
            match update {
                Ok(Update::Feed(response)) => {
                    shard_count = shard_count.max(response.shard_count);
                    is_partial |= response.is_partial;
                    for shard in response.shards {
                        let rival = claims.get(&shard.shard);
                        if rival.is_none_or(|(_, it)| it.leader_epoch < shard.leader_epoch) {
                            claims.insert(shard.shard, (broker, shard));
                        }
                    }
                }
                Ok(Update::Poll(groups)) => {
                    let id = SourceId::Polled { broker };
                    self.replace(id, groups);
                    confirmed.insert(id);
                }
                Err(failed) => error = Some(failed),
            }
        }
        let has_polls = !confirmed.is_empty();
        for (index, (broker, shard)) in claims {
            let source = self.sources.entry(SourceId::Shard(index)).or_default();
            // A broker that is cut off still claims its shards, while their new leader may be silent.
            let mut known_epoch = snapshot.leader(CONSUMER_OFFSETS, index).map_or(0, |it| it.1);
            if error.is_some() || is_partial {
                known_epoch = known_epoch.max(source.leader_epoch);
            }
            if shard.leader_epoch >= known_epoch {
                source.apply(broker, shard, &mut self.changes);
                confirmed.insert(SourceId::Shard(index));
            }
        }
        self.failure = if has_polls {
            // A polled broker does not tell which shards it has.
            let mut shards = snapshot.topics.get(CONSUMER_OFFSETS).into_iter();
            is_partial |= shards.any(|topic| topic.partitions.iter().any(|it| it.leader_id < 0));
            error.or_else(|| is_partial.then(unavailable))
        } else if (0..shard_count).all(|it| confirmed.contains(&SourceId::Shard(it))) {
            // With all shards, a broker that has failed has no groups.
            error.or_else(|| is_partial.then(unavailable)).filter(|_| shard_count == 0)
        } else {
            error.or_else(|| Some(unavailable()))
        };
        self.mark_current(&confirmed);
    }

    fn mark_current(&mut self, confirmed: &BTreeSet<SourceId>) {
        let mut ended = Vec::new();
        for (id, source) in &mut self.sources {
            let is_current = confirmed.contains(id);
            if source.is_current != is_current {
                source.is_current = is_current;
                self.changes.groups.extend(source.groups.keys().cloned());
            }
            // Only a complete refresh proves that a source has no groups any more.
            if !is_current && self.failure.is_none() && *id != SourceId::Unlisted {
                ended.push(*id);
            }
        }
        for id in ended {
            self.replace(id, Groups::new());
            self.sources.remove(&id);
        }
    }

    /// Replaces the groups of a source. Those with offsets that it no longer has become unlisted.
    fn replace(&mut self, id: SourceId, groups: Groups) {
        let source = self.sources.entry(id).or_default();
        let mut former = source.replace_all(groups, &mut self.changes);
        former.retain(|id, group| !source.groups.contains_key(id) && !group.offsets.is_empty());
        if !former.is_empty() {
            self.sources.entry(SourceId::Unlisted).or_default().groups.append(&mut former);
        }
    }

    /// Drops the unlisted groups that another source has now, or that are deleted.
    async fn settle_unlisted(
        &mut self,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
        deadline: Instant,
    ) {
        let Some(unlisted) = self.sources.get(&SourceId::Unlisted) else { return };
        let mut settled = Vec::new();
        let mut by_coordinator = BTreeMap::<i32, Vec<Str>>::new();
        for (id, group) in &unlisted.groups {
            if self.is_current(id) || !is_wanted(id) {
                settled.push(id.clone());
            } else {
                by_coordinator.entry(group.coordinator).or_default().push(id.clone());
            }
        }
        // It stands while the requests run, since the refresh can be cancelled there.
        let failure = self.failure.replace(unavailable());
        let confirming = async {
            for (broker, ids) in &by_coordinator {
                poll::add_deleted(&self.cluster, *broker, ids, &mut settled).await?;
            }
            Ok(())
        };
        let confirmed = before(&self.cluster, deadline, confirming).await;
        let Some(unlisted) = self.sources.get_mut(&SourceId::Unlisted) else { return };
        for id in settled {
            let offsets = unlisted.groups.remove(&id).map(|it| it.offsets).unwrap_or_default();
            offsets.into_keys().for_each(|at| self.changes.note_offset(&id, at));
            self.changes.groups.insert(id);
        }
        if unlisted.groups.is_empty() {
            self.sources.remove(&SourceId::Unlisted);
            self.failure = failure;
        } else {
            self.failure = failure.or_else(|| confirmed.err()).or_else(|| Some(unavailable()));
        }
    }
}

/// A group without a state is deleted.
fn without_expired(mut response: GroupFeedResponse) -> GroupFeedResponse {
    let groups = response.shards.iter_mut().flat_map(|shard| &mut shard.groups);
    groups.filter(|it| it.state.as_str() == EXPIRED).for_each(|it| it.state = Str::new());
    response
}

fn unavailable() -> Error {
    Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None)
}

impl Source {
    fn apply(&mut self, broker: i32, shard: GroupFeedShard, changes: &mut GroupChanges) {
        self.broker = broker;
        self.leader_epoch = shard.leader_epoch;
        self.next.shard = shard.shard;
        self.next.index = shard.index;
        self.next.version = shard.version;
        if shard.is_full {
            let mut all = Groups::new();
            for changed in shard.groups {
                update(&mut all, broker, changed, &mut GroupChanges::default());
            }
            self.replace_all(all, changes);
            return;
        }
        for changed in shard.groups {
            update(&mut self.groups, broker, changed, changes);
        }
    }

    /// Returns the former groups.
    fn replace_all(&mut self, groups: Groups, changes: &mut GroupChanges) -> Groups {
        let none = Partitions::new();
        let deleted = self.groups.keys().filter(|id| !groups.contains_key(*id));
        for id in groups.keys().chain(deleted) {
            let [old, new] = [&self.groups, &groups].map(|it| it.get(id));
            // Nothing tells whether the members are the same.
            let is_same = |old: &Group, new: &Group| {
                old.is_listed_as(new) && !new.has_members() && old.skipped == new.skipped
            };
            if !old.zip(new).is_some_and(|(old, new)| is_same(old, new)) {
                changes.groups.insert(id.clone());
            }
            let [old, new] = [old, new].map(|group| group.map_or(&none, |it| &it.offsets));
            for at in old.keys().chain(new.keys()).filter(|at| old.get(*at) != new.get(*at)) {
                changes.note_offset(id, at.clone());
            }
        }
        std::mem::replace(&mut self.groups, groups)
    }
}

/// Applies one group of a response. Names are copied, since each would keep the whole response in
/// memory.
fn update(groups: &mut Groups, broker: i32, changed: GroupFeedGroup, changes: &mut GroupChanges) {
    let id = changed.group_id.detach();
    let known = groups.remove(&id);
    if changed.state.is_empty() {
        let Some(deleted) = known else { return };
        deleted.offsets.into_keys().for_each(|at| changes.note_offset(&id, at));
        changes.groups.insert(id);
        return;
    }
    let mut group = Group {
        kind: changed.group_type.detach(),
        protocol: changed.protocol_type.detach(),
        state: changed.state.detach(),
        coordinator: broker,
        is_denied: changed.is_denied,
        ..Group::default()
    };
    if changed.has_new_members || !known.as_ref().is_some_and(|it| it.is_listed_as(&group)) {
        changes.groups.insert(id.clone());
    }
    if let Some(known) = known {
        group.offsets = known.offsets;
        group.skipped = known.skipped;
    }
    for topic in changed.topics {
        let name = topic.name.detach();
        for it in topic.offsets {
            let at = (name.clone(), it.partition);
            let committed = (it.offset >= 0).then(|| CommittedOffset {
                offset: it.offset,
                leader_epoch: it.leader_epoch,
                metadata: it.metadata.detach(),
            });
            let skipped = SkippedRecords::from_tags(&it.unknown_tagged_fields);
            let was_skipped = match skipped {
                Some(skipped) => group.skipped.insert(at.clone(), skipped),
                None => group.skipped.remove(&at),
            };
            if group.offsets.get(&at) != committed.as_ref() || was_skipped != skipped {
                changes.note_offset(&id, at.clone());
                match committed {
                    Some(committed) => group.offsets.insert(at, committed),
                    None => group.offsets.remove(&at),
                };
            }
        }
    }
    groups.insert(id, group);
}

impl GroupChanges {
    fn note_offset(&mut self, group: &Str, at: TopicPartition) {
        self.offsets.entry(group.clone()).or_default().insert(at);
    }
}
