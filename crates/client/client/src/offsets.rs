//! Partitions, and the offsets that groups commit for them.

use std::collections::BTreeMap;
use std::fmt;

use client_core::Str;

/// A partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: String,
    /// The index of the partition, from 0.
    pub partition: i32,
}

impl TopicPartition {
    /// Names a partition.
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }

    pub(crate) fn of((topic, partition): client_core::TopicPartition) -> Self {
        Self::new(topic.as_str(), partition)
    }

    pub(crate) fn key(&self) -> client_core::TopicPartition {
        (Str::copy_from(&self.topic), self.partition)
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// What a group stores for a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the record before it, with which the next reader detects truncation.
    pub leader_epoch: Option<i32>,
    /// A text of the application.
    pub metadata: String,
}

impl From<i64> for CommittedOffset {
    fn from(offset: i64) -> Self {
        Self { offset, leader_epoch: None, metadata: String::new() }
    }
}

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// Identifies a member of a group in a transaction, so that a replaced member cannot commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadata(pub(crate) client_core::GroupMetadata);

pub(crate) fn to_core(offsets: &Offsets) -> client_core::CommittedOffsets {
    let convert = |it: &CommittedOffset| client_core::CommittedOffset {
        offset: it.offset,
        leader_epoch: it.leader_epoch.unwrap_or(-1),
        metadata: Str::copy_from(&it.metadata),
    };
    offsets.iter().map(|(at, offset)| (at.key(), convert(offset))).collect()
}

pub(crate) fn from_core(offsets: client_core::CommittedOffsets) -> Offsets {
    let convert = |it: client_core::CommittedOffset| CommittedOffset {
        offset: it.offset,
        leader_epoch: Some(it.leader_epoch).filter(|epoch| *epoch >= 0),
        metadata: it.metadata.to_string(),
    };
    offsets.into_iter().map(|(at, offset)| (TopicPartition::of(at), convert(offset))).collect()
}
