//! Consumer group lag in offsets. Time lag is measured by `client_core::lag`.
//!
//! Lag is measured on demand, for `/metrics`. Shards return their offsets in pages, so that other
//! requests can run in between.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use coordination::Status;
use group::{Survey, SurveyPage, SurveyedGroup};
use replication::Replicas;
use wire::Str;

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
}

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
        let look = Look { replicas: &self.replicas, remote_ends };
        groups.into_iter().map(|group| look.group(group)).collect()
    }
}

struct Look<'a> {
    replicas: &'a Replicas,
    remote_ends: &'a EndOffsets,
}

impl Look<'_> {
    fn group(&self, group: SurveyedGroup) -> GroupLag {
        let SurveyedGroup { group_id, members, topics } = group;
        let topics = topics.into_iter().map(|(topic, offsets)| {
            let lags = offsets.into_iter().map(|(index, offset)| self.one(&topic, index, offset));
            let lags = lags.collect();
            (topic, lags)
        });
        GroupLag { group_id, members, topics: topics.collect() }
    }

    fn one(&self, topic: &Str, index: i32, committed_offset: i64) -> PartitionLag {
        let local = self.replicas.get(topic, index).ok();
        let lag_to = |end: i64| {
            let jumps = local.iter().flat_map(|replica| replica.jumps(committed_offset..end));
            (end - committed_offset - jumps.map(|jump| jump.end - jump.start).sum::<i64>()).max(0)
        };
        let end = match local.as_ref().filter(|replica| replica.is_leader()) {
            Some(replica) => Some(replica.high_watermark()),
            None => self.remote_ends.get(&(topic.clone(), index)).copied(),
        };
        PartitionLag { index, committed_offset, records: end.map(lag_to) }
    }
}
