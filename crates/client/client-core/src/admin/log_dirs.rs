//! The log directories of brokers.

use std::collections::BTreeMap;

use wire::extension::tag::TRASH_BYTES;
use wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use wire::messages::describe_log_dirs_request::DescribableLogDirTopic;
use wire::messages::describe_log_dirs_response::DescribeLogDirsResult;
use wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use wire::{ApiKey, Bytes, Str};

use super::{Admin, Partitions, by_topic};
use crate::CallFuture;
use crate::error::{Error, check};

pub type LogDirs = Vec<DescribeLogDirsResult>;

/// The first version of DescribeLogDirs with tagged fields.
const FLEXIBLE: i16 = 2;

/// The bytes in a log directory's trash, which count neither as usable nor as those of a replica.
/// Zero from Apache Kafka, and from a release that does not report them.
pub fn trash_bytes(dir: &DescribeLogDirsResult) -> u64 {
    let field = dir.unknown_tagged_fields.as_slice().iter().find(|it| it.0 == TRASH_BYTES);
    field.and_then(|it| it.1.first_chunk()).map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

impl Admin {
    /// Returns a broker's log directories with its replicas of these partitions; with all replicas
    /// if there are none in the request.
    ///
    /// # Errors
    /// The broker rejects the request or cannot be reached.
    pub fn describe_log_dirs(
        &self,
        broker: i32,
        partitions: Option<Vec<(Str, i32)>>,
    ) -> CallFuture<'_, LogDirs> {
        Box::pin(async move {
            let topic = |(topic, partitions): (Str, Vec<(i32, ())>)| DescribableLogDirTopic {
                topic,
                partitions: partitions.into_iter().map(|(partition, ())| partition).collect(),
                ..DescribableLogDirTopic::default()
            };
            let topics = partitions.map(|all| {
                let topics = by_topic(all.into_iter().map(|partition| (partition, ())));
                topics.into_iter().map(topic).collect()
            });
            let mut request =
                DescribeLogDirsRequest { topics, ..DescribeLogDirsRequest::default() };
            let connection = self.cluster.broker(broker).await?;
            if connection.version(ApiKey::DescribeLogDirs, i16::MAX)? >= FLEXIBLE {
                request.unknown_tagged_fields.push(TRASH_BYTES, Bytes::new());
            }
            let response = connection.call(&request).await?;
            check(response.error_code, None)?;
            Ok(response.results)
        })
    }

    /// Requests that a broker move its replicas to other log directories.
    ///
    /// # Errors
    /// The broker cannot be reached. An error of a single replica is in its result.
    pub fn alter_replica_log_dirs(
        &self,
        broker: i32,
        dirs: Partitions<Str>,
    ) -> CallFuture<'_, Partitions<Result<(), Error>>> {
        Box::pin(async move {
            let mut by_dir: BTreeMap<Str, Vec<(Str, i32)>> = BTreeMap::new();
            for (key, dir) in dirs {
                by_dir.entry(dir).or_default().push(key);
            }
            let topic = |(name, partitions): (Str, Vec<(i32, ())>)| AlterReplicaLogDirTopic {
                name,
                partitions: partitions.into_iter().map(|(partition, ())| partition).collect(),
                ..AlterReplicaLogDirTopic::default()
            };
            let dir = |(path, partitions): (Str, Vec<(Str, i32)>)| {
                let partitions = by_topic(partitions.into_iter().map(|partition| (partition, ())));
                AlterReplicaLogDir {
                    path,
                    topics: partitions.into_iter().map(topic).collect(),
                    ..AlterReplicaLogDir::default()
                }
            };
            let request = AlterReplicaLogDirsRequest {
                dirs: by_dir.into_iter().map(dir).collect(),
                ..AlterReplicaLogDirsRequest::default()
            };
            let response = self.cluster.broker(broker).await?.call(&request).await?;
            let mut results = Partitions::new();
            for topic in response.results {
                for partition in topic.partitions {
                    let result = check(partition.error_code, None);
                    results.insert((topic.topic_name.clone(), partition.partition_index), result);
                }
            }
            Ok(results)
        })
    }
}
