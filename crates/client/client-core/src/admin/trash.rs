//! Lists, restores and erases the deleted topics in the trash of Ottla's brokers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use sorting::SharedSort as _;
use wire::extension::{Extension as _, RESTORE_TOPIC_ID, tag};
use wire::extensions::{ListTrashRequest, ListTrashResponse};
use wire::messages::delete_topics_request::DeleteTopicState;
use wire::messages::{CreateTopicsRequest, DeleteTopicsRequest, DescribeClusterRequest};
use wire::{Bytes, ErrorCode, Str, TaggedFields, Uuid};

use super::deletion_forecast::not_kept;
use super::topics::creatable;
use super::{Admin, CHANGE_TIMEOUT_MS, NewTopic, Partitions};
use crate::CallFuture;
use crate::error::{Error, check};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than the controller waits for the brokers' reports.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(80);
/// More than a topic in the trash can have.
const PARTITIONS_MAX: i32 = 100_000;

#[derive(Clone, Debug, Default)]
pub struct Trash {
    /// Zero if deleted topics are not kept.
    pub retention_ms: i64,
    /// The newest first.
    pub topics: Vec<DeletedTopic>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedTopic {
    pub id: Uuid,
    pub name: Str,
    pub deleted_ms: i64,
    /// The principal; empty if a tenant may not know it.
    pub deleted_by: Str,
    pub partitions: i32,
    /// Of all replicas together.
    pub bytes: i64,
    /// The partitions of which no reachable broker has an in-sync copy. They prevent a restore.
    pub missing_partitions: Vec<i32>,
    /// An unfinished append is renaming it. It does not expire, and its size is not known.
    pub is_held: bool,
}

impl Admin {
    /// Returns the deleted topics that the client may describe. Apache Kafka has none.
    ///
    /// # Errors
    /// No broker responds.
    pub fn list_trash(&self) -> CallFuture<'_, Trash> {
        Box::pin(async move {
            let responses = self.trash_of_brokers(Vec::new()).await?;
            let retention_ms = responses.iter().map(|it| it.retention_ms).min().unwrap_or(0).max(0);
            let mut topics = BTreeMap::new();
            for mut entry in responses.into_iter().flat_map(|it| it.entries) {
                let topic = topics.entry(entry.topic_id).or_insert_with(|| DeletedTopic {
                    id: entry.topic_id,
                    name: entry.name.clone(),
                    deleted_ms: entry.deleted_ms,
                    deleted_by: entry.deleted_by.clone(),
                    partitions: entry.partitions,
                    bytes: 0,
                    is_held: false,
                    missing_partitions: (0..entry.partitions.min(PARTITIONS_MAX)).collect(),
                });
                topic.bytes = topic.bytes.saturating_add(entry.size);
                topic.is_held |= entry.is_held;
                entry.copies.shared_sort();
                let is_pinned = entry.is_restoring || entry.is_held;
                let lacks = |it: &i32| !is_pinned && entry.copies.binary_search(it).is_err();
                topic.missing_partitions.retain(lacks);
            }
            let mut topics: Vec<DeletedTopic> = topics.into_values().collect();
            topics.shared_sort_by_key(|it| Reverse(it.deleted_ms));
            Ok(Trash { retention_ms, topics })
        })
    }

    /// Returns those of these topics for which some broker's trash has no room. `None` if the cluster
    /// keeps no deleted topics.
    ///
    /// # Errors
    /// No broker responds.
    pub fn too_large_for_trash<'a>(&'a self, names: &'a [Str]) -> CallFuture<'a, Option<Vec<Str>>> {
        Box::pin(async move {
            let responses = self.trash_of_brokers(names.to_vec()).await?;
            let mut names = names.to_vec();
            names.retain(|name| responses.iter().any(|it| it.too_large.contains(name)));
            Ok(responses.iter().all(|it| it.retention_ms > 0).then_some(names))
        })
    }

    /// A negative retention means that some broker has no trash.
    pub(super) async fn trash_of_brokers(
        &self,
        topics: Vec<Str>,
    ) -> Result<Vec<ListTrashResponse>, Error> {
        let list = ListTrashRequest { topics, ..ListTrashRequest::default() };
        let unknown_tagged_fields = list.to_tags().unwrap_or_default();
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let (mut responses, mut failure) = (Vec::new(), None);
        for broker in self.cluster.metadata(Some(&[])).await?.brokers {
            let response = match self.cluster.broker(broker.node_id).await {
                Ok(connection) => connection.call(&request).await,
                Err(error) => Err(error),
            };
            match response.map(|it| ListTrashResponse::from_tags(&it.unknown_tagged_fields)) {
                Ok(list) => {
                    responses.push(list.and_then(Result::ok).unwrap_or(ListTrashResponse {
                        retention_ms: -1,
                        ..ListTrashResponse::default()
                    }))
                }
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) if responses.is_empty() => Err(error),
            _ => Ok(responses),
        }
    }

    /// Restores a deleted topic as `name`. `validate_only` checks all but the brokers' copies.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID if it is not in the trash, TOPIC_ALREADY_EXISTS if the name is in use, and
    /// POLICY_VIOLATION if a partition has no complete copy.
    pub fn restore_topic<'a>(
        &'a self,
        id: Uuid,
        name: &'a Str,
        validate_only: bool,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let configs = vec![(Str::from_static(RESTORE_TOPIC_ID), Str::from(id.to_string()))];
            let topic = NewTopic { name: name.clone(), configs, ..NewTopic::default() };
            let mut request = CreateTopicsRequest {
                topics: vec![creatable(topic)],
                timeout_ms: CHANGE_TIMEOUT_MS,
                validate_only,
                ..CreateTopicsRequest::default()
            };
            let env = self.cluster.env();
            let deadline = env.now() + RESTORE_TIMEOUT;
            loop {
                let topics = self.cluster.call(&request).await?.topics;
                let is_pending =
                    topics.iter().any(|it| it.error_code == ErrorCode::RequestTimedOut.code());
                if is_pending && env.now() < deadline {
                    // A validation is not logged as a change.
                    request.validate_only = true;
                    env.sleep(POLL_INTERVAL).await;
                    continue;
                }
                topics
                    .iter()
                    .try_for_each(|it| check(it.error_code, it.error_message.as_deref()))?;
                if request.validate_only == validate_only {
                    return Ok(());
                }
                request.validate_only = false;
            }
        })
    }

    /// Erases a topic in the trash.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID if it is not in the trash.
    pub fn erase_trash(&self, topic_id: Uuid) -> CallFuture<'_, ()> {
        self.delete_by_id(topic_id, None, empty_tag(tag::ERASE))
    }

    /// Deletes a topic in order to restore it under another name. Until then it neither expires nor
    /// is evicted, whatever its size.
    ///
    /// # Errors
    /// The cluster cannot promise that, and has not deleted the topic.
    pub fn hold_in_trash(&self, topic_id: Uuid, name: Str) -> CallFuture<'_, ()> {
        self.delete_by_id(topic_id, Some(name), empty_tag(tag::HOLD_IN_TRASH))
    }

    pub(super) fn delete_by_id(
        &self,
        topic_id: Uuid,
        name: Option<Str>,
        unknown_tagged_fields: TaggedFields,
    ) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let request = DeleteTopicsRequest {
                topics: vec![DeleteTopicState { name, topic_id, ..Default::default() }],
                timeout_ms: CHANGE_TIMEOUT_MS,
                unknown_tagged_fields,
                ..DeleteTopicsRequest::default()
            };
            let results = self.cluster.call(&request).await?.responses;
            results.iter().try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
        })
    }

    /// As [`delete_topics`](Self::delete_topics), but the topics bypass the trash.
    ///
    /// # Errors
    /// The whole request failed.
    pub fn erase_topics<'a>(
        &'a self,
        names: &'a [Str],
    ) -> CallFuture<'a, Vec<(Str, Result<(), Error>)>> {
        self.delete_topics_tagged(names, empty_tag(tag::ERASE))
    }

    /// As [`delete_records`](Self::delete_records), but only if the trash keeps the records, or a setting
    /// says that it should not.
    ///
    /// # Errors
    /// No broker can be reached, or POLICY_VIOLATION if the trash has no room. An error of a single
    /// partition is in its result.
    pub fn trim_records(
        &self,
        before: Partitions<i64>,
    ) -> CallFuture<'_, Partitions<Result<i64, Error>>> {
        Box::pin(async move {
            self.forecast_deletion(&topics_of(before.keys())).await?.check_records()?;
            let mut results = self.delete_records_tagged(before, empty_tag(tag::MUST_KEEP)).await?;
            for result in results.values_mut() {
                if let Err(Error::Refused { code: ErrorCode::NotController, .. }) = result {
                    let reason = "the controller did not confirm that the trash keeps the records; try again";
                    *result = Err(not_kept(reason));
                }
            }
            Ok(results)
        })
    }

    /// As [`delete_records`](Self::delete_records), and then [erases](Self::erase_trashed_records) all
    /// removed records of these topics.
    ///
    /// # Errors
    /// No broker can be reached, or the erasure has failed. An error of a single partition is in its result.
    pub fn erase_records(
        &self,
        before: Partitions<i64>,
    ) -> CallFuture<'_, Partitions<Result<i64, Error>>> {
        Box::pin(async move {
            let results = self.delete_records(before).await?;
            let names = topics_of(results.iter().filter(|(_, it)| it.is_ok()).map(|(at, _)| at));
            for topic in self.cluster.metadata(Some(&names)).await?.topics {
                check(topic.error_code, None)?;
                match self.erase_trashed_records(topic.topic_id).await {
                    // The controller has no trash.
                    Err(Error::Refused { code: ErrorCode::UnsupportedVersion, .. }) => {}
                    erased => erased?,
                }
            }
            Ok(results)
        })
    }
}

/// `partitions` must be sorted.
fn topics_of<'a>(partitions: impl Iterator<Item = &'a (Str, i32)>) -> Vec<Str> {
    let mut names: Vec<Str> = partitions.map(|(topic, _)| topic.clone()).collect();
    names.dedup();
    names
}

fn empty_tag(tag: u32) -> TaggedFields {
    let mut tags = TaggedFields::new();
    tags.push(tag, Bytes::new());
    tags
}
