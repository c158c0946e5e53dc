//! AlterReplicaLogDirs: moves replicas to other log directories of this broker (kafka-semantics
//! 206).

use std::collections::BTreeMap;
use std::sync::Arc;

use replication::Replicas;
use requests::{Operation, Resource};
use wire::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    alter_replica_log_dirs_response::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
    },
};
use wire::{ApiKey, ErrorCode, Str};

use crate::error_map;
use crate::extensions;
use crate::request::Request;

/// The requested directory, by topic and partition.
type Wanted = BTreeMap<(Str, i32), Str>;

/// Responds once the moves have started. Directories are created off the request path.
pub(crate) async fn handle(
    request: Request,
    message: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    if message.dirs.is_empty() && !message.unknown_tagged_fields.is_empty() {
        let mut response = AlterReplicaLogDirsResponse::default();
        let replies = &mut response.unknown_tagged_fields;
        let tags = &message.unknown_tagged_fields;
        Box::pin(extensions::answer(&request, ApiKey::AlterReplicaLogDirs, tags, replies)).await;
        return response;
    }
    let wanted = from_wire(message);
    if !request.may(Operation::Alter, Resource::Cluster) {
        let denied = ErrorCode::ClusterAuthorizationFailed;
        return to_wire(wanted.into_keys().map(|partition| (partition, denied)).collect());
    }
    let replicas = Arc::clone(&request.broker.replicas);
    let altered = move || {
        let alter = |((topic, index), path)| {
            let error = alter(&replicas, &topic, index, &path);
            ((topic, index), error)
        };
        wanted.into_iter().map(alter).collect()
    };
    to_wire(request.broker.env.blocking(altered).await)
}

/// If a partition is named several times, the last directory counts, as in Apache Kafka.
fn from_wire(message: AlterReplicaLogDirsRequest) -> Wanted {
    let mut wanted = Wanted::new();
    for dir in message.dirs {
        for topic in dir.topics {
            for index in topic.partitions {
                wanted.insert((topic.name.clone(), index), dir.path.clone());
            }
        }
    }
    wanted
}

fn alter(replicas: &Replicas, topic: &Str, index: i32, path: &Str) -> ErrorCode {
    match replicas.alter_log_dir(topic, index, path) {
        Ok(()) => ErrorCode::None,
        Err(error) => {
            tracing::warn!("cannot move {topic}-{index} to {path}: {error}");
            error_map::alter_log_dir(&error)
        }
    }
}

fn to_wire(altered: Vec<((Str, i32), ErrorCode)>) -> AlterReplicaLogDirsResponse {
    let mut results: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
    for ((topic_name, partition_index), error) in altered {
        if results.last().is_none_or(|last| last.topic_name != topic_name) {
            results.push(AlterReplicaLogDirTopicResult {
                topic_name,
                ..AlterReplicaLogDirTopicResult::default()
            });
        }
        if let Some(topic) = results.last_mut() {
            topic.partitions.push(AlterReplicaLogDirPartitionResult {
                partition_index,
                error_code: error.code(),
                ..AlterReplicaLogDirPartitionResult::default()
            });
        }
    }
    AlterReplicaLogDirsResponse { results, ..AlterReplicaLogDirsResponse::default() }
}
