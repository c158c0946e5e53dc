//! Notices when topics are deleted, even if they have been created again since.

use client_core::Cluster;
use wire::{ErrorCode, Str, Uuid};

/// What became of a topic since it was first seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicState {
    Present {
        partitions: i32,
    },
    Missing,
    Recreated,
    /// The brokers cannot tell.
    Unknown,
}

pub(crate) struct TopicWatch {
    cluster: Cluster,
    names: Vec<Str>,
    /// The first ID that each was seen with.
    ids: Vec<Option<Uuid>>,
}

impl TopicWatch {
    pub(crate) fn new<'a>(cluster: &Cluster, names: impl IntoIterator<Item = &'a str>) -> Self {
        let names: Vec<_> = names.into_iter().map(Str::copy_from).collect();
        Self { cluster: cluster.clone(), ids: vec![None; names.len()], names }
    }

    /// Whether one of the topics was first seen with this ID.
    pub(crate) fn has_id(&self, id: Uuid) -> bool {
        self.ids.contains(&Some(id))
    }

    /// Asks the brokers once, and returns the topics in their order.
    pub(crate) async fn check(&mut self) -> Vec<(Str, TopicState)> {
        let response = self.cluster.metadata(Some(&self.names)).await;
        let found = response.map(|response| response.topics).unwrap_or_default();
        let states = self.names.iter().zip(&mut self.ids).map(|(name, id)| {
            let state = match found.iter().find(|topic| topic.name.as_ref() == Some(name)) {
                Some(topic) if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() => {
                    TopicState::Missing
                }
                Some(topic) if topic.error_code != 0 => TopicState::Unknown,
                Some(topic) if *id.get_or_insert(topic.topic_id) != topic.topic_id => {
                    TopicState::Recreated
                }
                Some(topic) => TopicState::Present {
                    partitions: topic.partitions.len().try_into().unwrap_or(i32::MAX),
                },
                None => TopicState::Unknown,
            };
            (name.clone(), state)
        });
        states.collect()
    }
}
