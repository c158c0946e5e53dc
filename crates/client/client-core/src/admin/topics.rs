//! Lists, describes, creates and deletes topics, and adds partitions.

use std::collections::BTreeMap;

use sorting::SharedSort as _;
use wire::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wire::messages::delete_topics_request::DeleteTopicState;
use wire::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use wire::messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition;
use wire::messages::list_partition_reassignments_response::OngoingPartitionReassignment;
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeTopicPartitionsRequest, ListPartitionReassignmentsRequest,
};
use wire::{ApiKey, ErrorCode, Str, TaggedFields, Uuid};

use super::{Admin, CHANGE_TIMEOUT_MS};
use crate::CallFuture;
use crate::error::{Error, check};

/// A topic to create.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub name: Str,
    /// `None` uses the broker's `num.partitions`.
    pub partitions: Option<i32>,
    /// `None` uses the broker's `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition. If there are any, they replace the two numbers.
    pub assignment: Vec<Vec<i32>>,
    /// The configurations that differ from the defaults.
    pub configs: Vec<(Str, Str)>,
}

#[derive(Debug, Clone, Default)]
pub struct TopicDescription {
    pub name: Str,
    /// Zero if the server does not support ids.
    pub id: Uuid,
    /// True for a topic that Kafka itself uses.
    pub is_internal: bool,
    /// The partitions, ordered by index.
    pub partitions: Vec<DescribeTopicPartitionsResponsePartition>,
}

/// The partitions with a running reassignment, by topic and index.
pub type Reassignments = BTreeMap<(Str, i32), OngoingPartitionReassignment>;

impl Admin {
    /// Returns all topics, sorted by name.
    ///
    /// # Errors
    /// The same as [`Connection::call`](crate::Connection::call).
    pub fn list_topics(&self) -> CallFuture<'_, Vec<MetadataResponseTopic>> {
        Box::pin(async move {
            let mut topics = self.cluster.metadata(None).await?.topics;
            topics.retain(|topic| topic.name.is_some());
            topics.shared_sort_by(|a, b| a.name.cmp(&b.name));
            Ok(topics)
        })
    }

    /// Creates topics. Each has its own result.
    ///
    /// # Errors
    /// The whole request failed.
    pub fn create_topics(
        &self,
        topics: Vec<NewTopic>,
    ) -> CallFuture<'_, Vec<(Str, Result<Uuid, Error>)>> {
        self.send_new_topics(topics.into_iter().map(creatable).collect())
    }

    /// Creates a copy of another cluster's topic. If it `grows`, Ottla adds replicas as brokers join, as
    /// for a topic without a replication factor.
    ///
    /// # Errors
    /// The request failed, or the topic is rejected.
    pub fn create_copy(&self, topic: NewTopic, grows: bool) -> CallFuture<'_, Uuid> {
        let mut topic = creatable(topic);
        if grows {
            topic.unknown_tagged_fields.push(wire::extension::tag::GROWS, wire::Bytes::new());
        }
        Box::pin(async move {
            let mut results = self.send_new_topics(vec![topic]).await?;
            results.pop().map_or(Ok(Uuid::ZERO), |(_, id)| id)
        })
    }

    fn send_new_topics(
        &self,
        topics: Vec<CreatableTopic>,
    ) -> CallFuture<'_, Vec<(Str, Result<Uuid, Error>)>> {
        Box::pin(async move {
            let request = CreateTopicsRequest {
                topics,
                timeout_ms: CHANGE_TIMEOUT_MS,
                ..CreateTopicsRequest::default()
            };
            let response = self.cluster.call(&request).await?;
            let results = response.topics.into_iter().map(|topic| {
                let result = check(topic.error_code, topic.error_message.as_deref());
                (topic.name, result.map(|()| topic.topic_id))
            });
            Ok(results.collect())
        })
    }

    /// Deletes topics. Each has its own result.
    ///
    /// # Errors
    /// The whole request failed.
    pub fn delete_topics<'a>(
        &'a self,
        names: &'a [Str],
    ) -> CallFuture<'a, Vec<(Str, Result<(), Error>)>> {
        self.delete_topics_tagged(names, TaggedFields::new())
    }

    pub(super) fn delete_topics_tagged<'a>(
        &'a self,
        names: &'a [Str],
        tags: TaggedFields,
    ) -> CallFuture<'a, Vec<(Str, Result<(), Error>)>> {
        Box::pin(async move {
            let connection = self.cluster.any().await?;
            let by_name = connection.version(ApiKey::DeleteTopics, i16::MAX)? < 6;
            let state = |name: &Str| DeleteTopicState {
                name: Some(name.clone()),
                ..DeleteTopicState::default()
            };
            let request = DeleteTopicsRequest {
                topics: if by_name { Vec::new() } else { names.iter().map(state).collect() },
                topic_names: if by_name { names.to_vec() } else { Vec::new() },
                timeout_ms: CHANGE_TIMEOUT_MS,
                // Older versions may have no tagged fields, and their brokers have no trash.
                unknown_tagged_fields: if by_name { TaggedFields::new() } else { tags },
            };
            let response = connection.call(&request).await?;
            let results = response.responses.into_iter().map(|topic| {
                let result = check(topic.error_code, topic.error_message.as_deref());
                (topic.name.unwrap_or_default(), result)
            });
            Ok(results.collect())
        })
    }

    /// Raises the number of partitions to `count`. `assignment` has the replicas of the new ones.
    ///
    /// # Errors
    /// The broker rejects the request.
    pub fn create_partitions<'a>(
        &'a self,
        topic: &'a Str,
        count: i32,
        assignment: Option<Vec<Vec<i32>>>,
    ) -> CallFuture<'a, ()> {
        self.create_partitions_tagged(topic, count, assignment, TaggedFields::new())
    }

    /// Raises the number of partitions of a copy to the `count` of its source. Its records keep the
    /// partitions that they have there, so this is allowed where keys must not move.
    ///
    /// # Errors
    /// The broker rejects the request.
    pub fn follow_partitions<'a>(&'a self, topic: &'a Str, count: i32) -> CallFuture<'a, ()> {
        Box::pin(async move {
            // The request has no tagged fields before Apache Kafka 2.5.
            match self.create_partitions(topic, count, None).await {
                Err(Error::Refused { code: ErrorCode::PolicyViolation, .. }) => {}
                result => return result,
            }
            let mut tags = TaggedFields::new();
            tags.push(wire::topic_change::tag::FOLLOWS_SOURCE, wire::Bytes::new());
            self.create_partitions_tagged(topic, count, None, tags).await
        })
    }

    fn create_partitions_tagged<'a>(
        &'a self,
        topic: &'a Str,
        count: i32,
        assignment: Option<Vec<Vec<i32>>>,
        unknown_tagged_fields: TaggedFields,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let place = |broker_ids| CreatePartitionsAssignment {
                broker_ids,
                ..CreatePartitionsAssignment::default()
            };
            let request = CreatePartitionsRequest {
                topics: vec![CreatePartitionsTopic {
                    name: topic.clone(),
                    count,
                    assignments: assignment.map(|all| all.into_iter().map(place).collect()),
                    ..CreatePartitionsTopic::default()
                }],
                timeout_ms: CHANGE_TIMEOUT_MS,
                validate_only: false,
                unknown_tagged_fields,
            };
            let response = self.cluster.call(&request).await?;
            for result in response.results {
                check(result.error_code, result.error_message.as_deref())?;
            }
            Ok(())
        })
    }

    /// Describes topics by name, with at most `limit` partitions per request. Omits topics that do
    /// not exist any more.
    ///
    /// # Errors
    /// The broker rejects one of them.
    pub fn describe_topics<'a>(
        &'a self,
        names: &'a [Str],
        limit: i32,
    ) -> CallFuture<'a, Vec<TopicDescription>> {
        Box::pin(async move {
            let connection = self.cluster.any().await?;
            if names.is_empty() {
                return Ok(Vec::new());
            }
            if connection.version(ApiKey::DescribeTopicPartitions, i16::MAX).is_err() {
                return self.describe_by_metadata(names).await;
            }
            let mut found: BTreeMap<Str, TopicDescription> = BTreeMap::new();
            let mut cursor: Option<Cursor> = None;
            loop {
                let begun = cursor.as_ref().map(|cursor| cursor.topic_name.clone());
                let rest = names.iter().filter(|name| begun.as_ref().is_none_or(|at| *name >= at));
                let asked =
                    rest.map(|name| TopicRequest { name: name.clone(), ..TopicRequest::default() });
                let request = DescribeTopicPartitionsRequest {
                    topics: asked.collect(),
                    response_partition_limit: limit,
                    cursor: cursor.take(),
                    ..DescribeTopicPartitionsRequest::default()
                };
                let response = self.cluster.call(&request).await?;
                let came = response.topics.len();
                for topic in response.topics {
                    if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                        continue;
                    }
                    check(topic.error_code, None)?;
                    let Some(name) = topic.name else { continue };
                    let description = found.entry(name.clone()).or_default();
                    description.name = name;
                    description.id = topic.topic_id;
                    description.is_internal = topic.is_internal;
                    description.partitions.extend(topic.partitions);
                }
                // If a server returned a cursor but no topic, this loop would never end.
                match response.next_cursor {
                    Some(next) if came > 0 => {
                        cursor = Some(Cursor {
                            topic_name: next.topic_name,
                            partition_index: next.partition_index,
                            ..Cursor::default()
                        });
                    }
                    _ => return Ok(found.into_values().collect()),
                }
            }
        })
    }

    /// Describes topics like older brokers do, without eligible leader replicas.
    async fn describe_by_metadata(&self, names: &[Str]) -> Result<Vec<TopicDescription>, Error> {
        let response = self.cluster.metadata(Some(names)).await?;
        let mut found = Vec::new();
        for topic in response.topics {
            if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                continue;
            }
            check(topic.error_code, None)?;
            let partition = |from: wire::messages::metadata_response::MetadataResponsePartition| {
                DescribeTopicPartitionsResponsePartition {
                    partition_index: from.partition_index,
                    leader_id: from.leader_id,
                    leader_epoch: from.leader_epoch,
                    replica_nodes: from.replica_nodes,
                    isr_nodes: from.isr_nodes,
                    offline_replicas: from.offline_replicas,
                    ..DescribeTopicPartitionsResponsePartition::default()
                }
            };
            let mut partitions: Vec<_> = topic.partitions.into_iter().map(partition).collect();
            partitions.shared_sort_by_key(|partition| partition.partition_index);
            found.push(TopicDescription {
                name: topic.name.unwrap_or_default(),
                id: topic.topic_id,
                is_internal: topic.is_internal,
                partitions,
            });
        }
        found.shared_sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    /// Returns the running reassignments.
    ///
    /// # Errors
    /// The broker rejects the request.
    pub fn list_reassignments(&self) -> CallFuture<'_, Reassignments> {
        Box::pin(async move {
            let request = ListPartitionReassignmentsRequest {
                timeout_ms: CHANGE_TIMEOUT_MS,
                topics: None,
                ..ListPartitionReassignmentsRequest::default()
            };
            let response = self.cluster.call(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let all = response.topics.into_iter().flat_map(|topic| {
                let name = topic.name;
                let key = move |index| (name.clone(), index);
                topic.partitions.into_iter().map(move |moved| (key(moved.partition_index), moved))
            });
            Ok(all.collect())
        })
    }
}

pub(super) fn creatable(topic: NewTopic) -> CreatableTopic {
    let assigned = topic.assignment.into_iter().zip(0..);
    let assigned = assigned.map(|(broker_ids, partition_index)| CreatableReplicaAssignment {
        partition_index,
        broker_ids,
        ..CreatableReplicaAssignment::default()
    });
    let assignments: Vec<_> = assigned.collect();
    let config = |(name, value): (Str, Str)| CreatableTopicConfig {
        name,
        value: Some(value),
        ..CreatableTopicConfig::default()
    };
    CreatableTopic {
        name: topic.name,
        num_partitions: topic.partitions.filter(|_| assignments.is_empty()).unwrap_or(-1),
        replication_factor: topic
            .replication_factor
            .filter(|_| assignments.is_empty())
            .unwrap_or(-1),
        assignments,
        configs: topic.configs.into_iter().map(config).collect(),
        ..CreatableTopic::default()
    }
}
