//! Consumer group lag, in records and in time.
//!
//! Lag is measured on demand, for a client or `/metrics`. Shards return their offsets in pages, so
//! that other requests can run in between. A record's timestamp is looked up once per new offset.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use coordination::Status;
use group::{Survey, SurveyPage, SurveyedGroup};
use replication::{Partition, Replicas};
use wire::{Str, Uuid};

use crate::state::Broker;

/// The lag of a group that this broker coordinates.
#[derive(Clone, Debug)]
pub struct GroupLag {
    pub group_id: Str,
    /// The number of members.
    pub members: usize,
    /// The lag by topic and partition.
    pub topics: Vec<(Str, Vec<PartitionLag>)>,
}

/// The lag of a group in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionLag {
    pub index: i32,
    pub committed_offset: i64,
    /// Records up to the high watermark; `None` if the partition's leader did not report it.
    pub records: Option<i64>,
    /// Milliseconds between the timestamp of the record at the committed offset and that of the
    /// last one; 0 at the end, else `None` where this broker does not lead the partition.
    pub time_ms: Option<i64>,
}

/// Timestamps by topic, partition and offset. Only those that the last measurement used are kept,
/// so at most two for each committed offset.
pub(crate) type KnownTimes = HashMap<(Uuid, i32, i64), Option<i64>>;

/// High watermarks by topic and partition.
type EndOffsets = BTreeMap<(Str, i32), i64>;

/// The number of offsets in a page.
const PAGE: usize = 500;
/// The timeout for fetching high watermarks from remote leaders.
const END_OFFSETS_MAX: Duration = Duration::from_secs(2);

impl Broker {
    /// Measures the lag of the groups that this broker coordinates, ordered by shard and id.
    pub async fn group_lags(self: &Arc<Self>) -> Vec<GroupLag> {
        let mut groups = Vec::new();
        for (partition, status) in self.groups.shards() {
            if status == Status::Active {
                self.survey(partition, &mut groups).await;
            }
        }
        let remote_ends = self.remote_ends(&groups).await;
        let broker = Arc::clone(self);
        self.env.blocking(move || broker.measure(groups, &remote_ends)).await
    }

    /// The high watermarks of the groups' remotely led partitions, omitting those that time out.
    async fn remote_ends(self: &Arc<Self>, groups: &[SurveyedGroup]) -> EndOffsets {
        let image = self.image();
        let mut asked = BTreeMap::new();
        for (name, offsets) in groups.iter().flat_map(|group| &group.topics) {
            let Some(topic) = image.topics.by_name(name) else { continue };
            for (index, _) in offsets {
                let is_remote = topic
                    .partition(*index)
                    .is_some_and(|it| it.has_leader() && it.leader != self.node_id);
                if is_remote {
                    let ask = || self.end_offset(name, *index);
                    asked.entry((name.clone(), *index)).or_insert_with(ask);
                }
            }
        }
        let deadline = self.env.now() + END_OFFSETS_MAX;
        let mut ends = EndOffsets::new();
        for (partition, end) in asked {
            let end = tokio::select! {
                biased;
                end = end => end.ok(),
                () = self.env.sleep_until(deadline) => None,
            };
            ends.extend(end.map(|end| (partition, end)));
        }
        ends
    }

    /// Adds a shard's groups and offsets, in pages so that the shard can serve other requests in
    /// between. Stops if the shard moves to another broker.
    async fn survey(&self, partition: i32, groups: &mut Vec<SurveyedGroup>) {
        let mut after = None;
        loop {
            let page = self.groups.call_shard(partition, Survey { after, full_at: PAGE }).await;
            let Ok(SurveyPage { groups: some, is_last }) = page else { return };
            groups.extend(some);
            after = groups.last().map(|group| group.group_id.clone());
            if is_last {
                return;
            }
        }
    }

    fn measure(&self, groups: Vec<SurveyedGroup>, remote_ends: &EndOffsets) -> Vec<GroupLag> {
        let mut known = self.known_times.lock();
        let (replicas, now) = (&*self.replicas, KnownTimes::new());
        let mut look = Look { replicas, remote_ends, before: &known, now };
        let lags = groups.into_iter().map(|group| look.group(group)).collect();
        let now = look.now;
        *known = now;
        lags
    }
}

struct Look<'a> {
    replicas: &'a Replicas,
    remote_ends: &'a EndOffsets,
    before: &'a KnownTimes,
    now: KnownTimes,
}

impl Look<'_> {
    fn group(&mut self, group: SurveyedGroup) -> GroupLag {
        let SurveyedGroup { group_id, members, topics } = group;
        let topics = topics.into_iter().map(|(topic, offsets)| {
            let lags = offsets.into_iter().map(|(index, offset)| self.one(&topic, index, offset));
            let lags = lags.collect();
            (topic, lags)
        });
        GroupLag { group_id, members, topics: topics.collect() }
    }

    fn one(&mut self, topic: &Str, index: i32, committed_offset: i64) -> PartitionLag {
        let local = self.replicas.get(topic, index).ok();
        let lag_to = |end: i64| {
            let jumps = local.iter().flat_map(|replica| replica.jumps(committed_offset..end));
            (end - committed_offset - jumps.map(|jump| jump.end - jump.start).sum::<i64>()).max(0)
        };
        let led = local.clone().filter(|replica| replica.is_leader());
        let Some(replica) = led else {
            let records = self.remote_ends.get(&(topic.clone(), index)).map(|end| lag_to(*end));
            let time_ms = records.filter(|records| *records == 0);
            return PartitionLag { index, committed_offset, records, time_ms };
        };
        let high_watermark = replica.high_watermark();
        let records = lag_to(high_watermark);
        let time_ms = match records {
            0 => Some(0),
            _ => self.time_between(&replica, committed_offset, high_watermark - 1),
        };
        PartitionLag { index, committed_offset, records: Some(records), time_ms }
    }

    fn time_between(&mut self, replica: &Partition, from: i64, to: i64) -> Option<i64> {
        let (from, to) = (self.time_at(replica, from)?, self.time_at(replica, to)?);
        // Clients choose timestamps, so a later record may have an earlier one.
        Some((to - from).max(0))
    }

    fn time_at(&mut self, replica: &Partition, offset: i64) -> Option<i64> {
        let key = (replica.topic_id(), replica.index(), offset);
        let known = self.now.get(&key).or_else(|| self.before.get(&key)).copied();
        let time = known.unwrap_or_else(|| replica.time_at(offset));
        self.now.insert(key, time);
        time
    }
}
