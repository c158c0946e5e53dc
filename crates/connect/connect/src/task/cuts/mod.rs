//! Lets the sink of a database copy commit only states that the source's database had.
//!
//! A *cut* has the end offsets of all the copy's topics at a moment between two source transactions.
//!
//! 1. The source's task waits until its records are acknowledged, lists the ends, and writes them to the
//!    topic `NAME.commits` (`writer`). `boundaries` decides when it may.
//! 2. The sink's task puts the records below a cut, and then flushes, which commits (`gate`).
//!    If no cut comes, `overdue` decides whether it waits.
//!
//! After a crash, both repeat records. The source writes no cut until it has passed all that it may have
//! written before, and the sink's first transaction goes up to the newest cut. So the repeated records
//! are in one transaction with those that supersede them.
//!
//! The sink of `CREATE SINK` commits at cuts too, which it finds in its topic (`relation`).

mod boundaries;
mod gate;
mod overdue;
mod relation;
mod writer;

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, ConsumedRecord, Error, StateTopic, TopicPartition};
use serde::{Deserialize, Serialize};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

pub(super) use gate::Gate;
pub(super) use writer::CutWriter;

/// The topics that a copy has beside those of its tables.
pub(crate) fn own_topics(copy: &str) -> [String; 2] {
    [commits_topic(copy), format!("{copy}.transaction")]
}

fn commits_topic(copy: &str) -> String {
    format!("{copy}.commits")
}

/// A record of `NAME.commits`, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Cut {
    /// The source has begun no transaction with a later commit time, in ms since 1970.
    horizon_ms: i64,
    /// For each topic, the end of each partition.
    ends: BTreeMap<String, Vec<i64>>,
}

impl Cut {
    fn read(record: &ConsumedRecord) -> Option<Self> {
        serde_json::from_slice(record.value.as_deref()?).ok()
    }

    fn records(&self) -> i64 {
        self.ends.values().flatten().fold(0, |sum, end| sum.saturating_add(*end))
    }

    /// Returns the newest cut, and the offset after it.
    async fn newest(topic: &StateTopic) -> Result<(Option<Self>, i64), Error> {
        let end = topic.end_offsets(vec![0], false).await?.get(&0).copied().unwrap_or(0);
        let mut replay = topic.replay();
        replay.seek((end - 1).max(0));
        let mut newest = None;
        while let Some(records) = replay.next(end).await? {
            newest = records.iter().rev().find_map(Cut::read).or(newest);
        }
        Ok((newest, replay.position()))
    }
}

/// A topic that is only unavailable is an error, since the sink would take its absence for permission to
/// write without cuts.
async fn exists(topic: &StateTopic) -> Result<bool, Error> {
    Ok(!list_ends(topic.cluster(), std::slice::from_ref(topic.name())).await?.is_empty())
}

/// Returns the high watermarks of those of the topics that exist.
async fn list_ends(cluster: &Cluster, names: &[Str]) -> Result<BTreeMap<String, Vec<i64>>, Error> {
    let mut partitions: Vec<TopicPartition> = Vec::new();
    for topic in cluster.metadata(Some(names)).await?.topics {
        let name = topic.name.unwrap_or_default();
        // A topic that is only unavailable has its partition, whose request then fails.
        let is_gone = [ErrorCode::UnknownTopicOrPartition, ErrorCode::TopicAuthorizationFailed]
            .iter()
            .any(|it| it.code() == topic.error_code);
        let count = if is_gone { 0 } else { topic.partitions.len().max(1) };
        partitions.extend((0..count as i32).map(|index| (name.clone(), index)));
    }
    let mut ends = BTreeMap::<String, Vec<i64>>::new();
    // The partitions of a topic come in their order.
    for ((topic, _), end) in Admin::new(cluster).offsets(partitions, LATEST, false).await? {
        ends.entry(topic.to_string()).or_default().push(end?);
    }
    Ok(ends)
}
