//! Looks up offsets of partitions, and deletes records.

use std::collections::BTreeMap;

use wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::{DeleteRecordsRequest, ListOffsetsRequest};
use wire::{ErrorCode, Str, TaggedFields};

use super::{Admin, CHANGE_TIMEOUT_MS, Partitions, by_topic};
use crate::CallFuture;
use crate::cluster::RETRY_BACKOFF;
use crate::error::{Error, check};

/// The result of a look-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetResult {
    /// -1 if there is no such offset.
    pub offset: i64,
    /// The timestamp of the record at this offset; -1 if the request had no timestamp.
    pub timestamp: i64,
    /// The leader epoch of the record at this offset, -1 if unknown.
    pub leader_epoch: i32,
}

/// The backoff between attempts to delete records that a backup holds.
const HELD_BACKOFF: std::time::Duration = std::time::Duration::from_secs(1);

impl Admin {
    /// Returns the leader of each partition, or the reason why it has none.
    pub(super) async fn leaders<T>(
        &self,
        partitions: Partitions<T>,
    ) -> Result<(BTreeMap<i32, Partitions<T>>, Partitions<Error>), Error> {
        let mut names: Vec<Str> = partitions.keys().map(|(topic, _)| topic.clone()).collect();
        names.dedup();
        let response = self.cluster.metadata(Some(&names)).await?;
        let mut found = BTreeMap::new();
        for topic in response.topics {
            let name = topic.name.unwrap_or_default();
            for partition in topic.partitions {
                found.insert((name.clone(), partition.partition_index), partition.leader_id);
            }
        }
        let (mut led, mut without) = (BTreeMap::<i32, Partitions<T>>::new(), BTreeMap::new());
        for (key, value) in partitions {
            match found.get(&key) {
                Some(leader @ 0..) => {
                    led.entry(*leader).or_default().insert(key, value);
                }
                Some(_) => {
                    let error = Error::refused(ErrorCode::LeaderNotAvailable.code(), None);
                    without.insert(key, error);
                }
                None => {
                    let error = Error::refused(ErrorCode::UnknownTopicOrPartition.code(), None);
                    without.insert(key, error);
                }
            }
        }
        Ok((led, without))
    }

    /// Looks up offsets. A timestamp returns the first record at or after it. Special values: -1
    /// the end, -2 the start, -3 the record with the highest timestamp, -4 the start of the local
    /// log, -5 the end of the tiered part, -6 the first record that is not tiered yet.
    ///
    /// # Errors
    /// No broker can be reached. An error of a single partition is in its result.
    pub fn list_offsets(
        &self,
        timestamps: Partitions<i64>,
        read_committed: bool,
    ) -> CallFuture<'_, Partitions<Result<OffsetResult, Error>>> {
        Box::pin(async move {
            let env = self.cluster.env();
            let deadline = env.now() + self.cluster.config().api_timeout;
            let (mut results, mut wanted) = (Partitions::new(), timestamps.clone());
            let mut has_failed_over = false;
            loop {
                let (led, without) = self.leaders(std::mem::take(&mut wanted)).await?;
                results.extend(without.into_iter().map(|(key, error)| (key, Err(error))));
                for (leader, asked) in led {
                    let keys: Vec<(Str, i32)> = asked.keys().cloned().collect();
                    let found = self.list_offsets_at(leader, asked, read_committed).await;
                    let failed =
                        |error: Error| keys.iter().map(move |at| (at.clone(), Err(error.clone())));
                    for (at, result) in found.unwrap_or_else(|error| failed(error).collect()) {
                        has_failed_over |= matches!(result, Err(Error::Abandoned { .. }));
                        // A new leader needs a moment before it knows its high watermark.
                        if has_failed_over && result.as_ref().is_err_and(Error::may_pass) {
                            wanted.extend(timestamps.get(&at).map(|time| (at.clone(), *time)));
                        }
                        results.insert(at, result);
                    }
                }
                if wanted.is_empty() || env.now() >= deadline {
                    return Ok(results);
                }
                env.sleep(RETRY_BACKOFF).await;
            }
        })
    }

    /// Looks up one timestamp, or a value of `wire::offset_spec`, in all these partitions. Each
    /// partition has a result.
    ///
    /// # Errors
    /// As [`Admin::list_offsets`].
    pub fn offsets(
        &self,
        partitions: Vec<(Str, i32)>,
        timestamp: i64,
        read_committed: bool,
    ) -> CallFuture<'_, Partitions<Result<i64, Error>>> {
        Box::pin(async move {
            if partitions.is_empty() {
                return Ok(Partitions::new());
            }
            let requested = partitions.iter().map(|key| (key.clone(), timestamp)).collect();
            let mut found = self.list_offsets(requested, read_committed).await?;
            let missing = || Err(Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
            partitions.into_iter().for_each(|key| _ = found.entry(key).or_insert_with(missing));
            Ok(found.into_iter().map(|(key, it)| (key, it.map(|it| it.offset))).collect())
        })
    }

    /// Sends one ListOffsets request to the leader of these partitions, without retries.
    ///
    /// # Errors
    /// The broker cannot be reached, or the partitions have failed over.
    pub async fn list_offsets_at(
        &self,
        leader: i32,
        timestamps: Partitions<i64>,
        read_committed: bool,
    ) -> Result<Partitions<Result<OffsetResult, Error>>, Error> {
        let connection = self.cluster.leader(leader, timestamps.keys().cloned().collect()).await?;
        let partition = |(partition_index, timestamp)| ListOffsetsPartition {
            partition_index,
            current_leader_epoch: -1,
            timestamp,
            ..ListOffsetsPartition::default()
        };
        let topic = |(name, partitions): (Str, Vec<(i32, i64)>)| ListOffsetsTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..ListOffsetsTopic::default()
        };
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: i8::from(read_committed),
            topics: by_topic(timestamps).into_iter().map(topic).collect(),
            timeout_ms: CHANGE_TIMEOUT_MS,
            ..ListOffsetsRequest::default()
        };
        let response = connection.call(&request).await?;
        let mut results = BTreeMap::new();
        for topic in response.topics {
            for partition in topic.partitions {
                let result = check(partition.error_code, None).map(|()| OffsetResult {
                    offset: partition.offset,
                    timestamp: partition.timestamp,
                    leader_epoch: partition.leader_epoch,
                });
                results.insert((topic.name.clone(), partition.partition_index), result);
            }
        }
        Ok(results)
    }

    /// Deletes the records before these offsets; -1 stands for the high watermark. Returns the new
    /// start of each partition.
    ///
    /// # Errors
    /// No broker can be reached. An error of a single partition is in its result.
    pub fn delete_records(
        &self,
        before: Partitions<i64>,
    ) -> CallFuture<'_, Partitions<Result<i64, Error>>> {
        self.delete_records_tagged(before, TaggedFields::new())
    }

    pub(super) fn delete_records_tagged(
        &self,
        before: Partitions<i64>,
        tags: TaggedFields,
    ) -> CallFuture<'_, Partitions<Result<i64, Error>>> {
        Box::pin(async move {
            let env = self.cluster.env();
            let deadline = env.now() + self.cluster.config().api_timeout;
            let (mut results, mut wanted) = (Partitions::new(), before);
            loop {
                let (led, without) = self.leaders(wanted.clone()).await?;
                results.extend(without.into_iter().map(|(key, error)| (key, Err(error))));
                for (leader, asked) in led {
                    let keys: Vec<(Str, i32)> = asked.keys().cloned().collect();
                    match self.delete_records_at(leader, asked, tags.clone()).await {
                        Ok(found) => results.extend(found),
                        Err(error) => {
                            results.extend(keys.into_iter().map(|key| (key, Err(error.clone()))))
                        }
                    }
                }
                // A backup delays the deletion. Repeating the end of the log would delete newer records.
                wanted.retain(|key, offset| {
                    let error = results.get(key).and_then(|it| it.as_ref().err());
                    *offset >= 0
                        && matches!(
                            error,
                            Some(Error::Refused { code: ErrorCode::RequestTimedOut, .. })
                        )
                });
                if wanted.is_empty() || env.now() >= deadline {
                    return Ok(results);
                }
                env.sleep(HELD_BACKOFF).await;
            }
        })
    }

    async fn delete_records_at(
        &self,
        leader: i32,
        before: Partitions<i64>,
        unknown_tagged_fields: TaggedFields,
    ) -> Result<Partitions<Result<i64, Error>>, Error> {
        let partition = |(partition_index, offset)| DeleteRecordsPartition {
            partition_index,
            offset,
            ..DeleteRecordsPartition::default()
        };
        let topic = |(name, partitions): (Str, Vec<(i32, i64)>)| DeleteRecordsTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..DeleteRecordsTopic::default()
        };
        let request = DeleteRecordsRequest {
            topics: by_topic(before).into_iter().map(topic).collect(),
            timeout_ms: CHANGE_TIMEOUT_MS,
            unknown_tagged_fields,
        };
        let response = self.cluster.broker(leader).await?.call(&request).await?;
        let mut results = BTreeMap::new();
        for topic in response.topics {
            for partition in topic.partitions {
                let result = check(partition.error_code, None).map(|()| partition.low_watermark);
                results.insert((topic.name.clone(), partition.partition_index), result);
            }
        }
        Ok(results)
    }
}
