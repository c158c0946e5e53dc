//! The errors of applying a record of the metadata log.

use wire::Uuid;

use crate::features::UnsupportedFeature;

pub(crate) type Result<T, E = ReplayError> = std::result::Result<T, E>;

/// The error for a record that contradicts the records before it.
///
/// Controllers check every change before they write it. So such a record means a bug, or a newer
/// release that this one does not know. The caller stops and reports the offset; it does not
/// continue with an incomplete image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    #[error("no topic with ID {0}")]
    UnknownTopicId(Uuid),
    #[error("no topic named {0}")]
    UnknownTopicName(String),
    /// The topic exists already, with this or another id.
    #[error("topic {name} already exists with ID {id}")]
    DuplicateTopic {
        name: String,
        /// The id of the existing topic.
        id: Uuid,
    },
    #[error("the topic with ID {topic_id} has no partition {index}")]
    UnknownPartition { topic_id: Uuid, index: i32 },
    /// Partitions must be numbered from 0 without gaps.
    #[error(
        "partition {index} of the topic with ID {topic_id} would leave a gap after {count} \
         partitions"
    )]
    PartitionGap {
        topic_id: Uuid,
        index: i32,
        /// The number of partitions that the topic has.
        count: usize,
    },
    /// A partition does not have one log directory per replica.
    #[error("{directories} directories for {replicas} replicas")]
    DirectoryCount { replicas: usize, directories: usize },
    /// No broker is registered with this id and epoch.
    #[error("broker {id} is not registered with epoch {epoch}")]
    UnknownBroker {
        id: i32,
        /// The broker epoch in the record.
        epoch: i64,
    },
    #[error("no ACL with ID {0}")]
    UnknownAcl(Uuid),
    #[error(transparent)]
    UnsupportedFeature(#[from] UnsupportedFeature),
    /// A field has an undefined value.
    #[error("unknown {field} {value}")]
    UnknownValue { field: &'static str, value: i64 },
    /// A transaction record does not fit the state of the transaction.
    #[error("{0}")]
    Transaction(&'static str),
}

impl ReplayError {
    pub(crate) fn unknown(field: &'static str, value: impl Into<i64>) -> Self {
        Self::UnknownValue { field, value: value.into() }
    }
}
