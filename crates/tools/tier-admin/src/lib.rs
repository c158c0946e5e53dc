//! Verifies and repairs tiered storage, for `ottla tier` and the console.
//!
//! The leader of each partition does the work, so a client needs no access to the store.

mod damage;

use client_core::{Admin, Cluster, Error, TOPIC_RESOURCE};
use futures_util::future::join_all;
use serde::Serialize;
use sorting::SharedSort as _;
use wire::extension::Extension;
use wire::extensions::{CheckRemoteLogRequest, CheckRemoteLogResponse};
use wire::messages::AlterReplicaLogDirsRequest;
use wire::{ErrorCode, Str, Uuid};

pub use damage::Damage;

/// The partitions that are checked at the same time.
const PARALLEL_CHECKS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Compares the metadata with a listing of the store. This is also the plan of a rebuild.
    Verify,
    /// Also downloads all records, and verifies their checksums.
    ReadData,
    /// Records the segments that the store has and the metadata has lost.
    Rebuild,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct Report {
    /// The partitions that were checked, and their segments that are only in the store.
    pub partitions: usize,
    pub segments: i64,
    pub damage: Vec<Damage>,
    /// Why other partitions could not be checked.
    pub failures: Vec<String>,
}

/// The topics with `remote.storage.enable=true`.
pub async fn tiered_topics(cluster: &Cluster) -> Result<Vec<Str>, Error> {
    let topics = Admin::new(cluster).list_topics().await?;
    let names: Vec<Str> = topics.into_iter().filter_map(|topic| topic.name).collect();
    tiered_among(cluster, &names).await
}

/// Those of `topics` that have `remote.storage.enable=true`.
pub async fn tiered_among(cluster: &Cluster, topics: &[Str]) -> Result<Vec<Str>, Error> {
    let (admin, mut tiered) = (Admin::new(cluster), Vec::new());
    for some in topics.chunks(1_000) {
        for (name, configs) in admin.describe_configs(TOPIC_RESOURCE, some).await? {
            let configs = match configs {
                Err(Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => continue,
                other => other?,
            };
            let setting = configs.iter().find(|it| &*it.name == "remote.storage.enable");
            if setting.and_then(|it| it.value.as_deref()) == Some("true") {
                tiered.push(name);
            }
        }
    }
    tiered.shared_sort();
    Ok(tiered)
}

/// Checks all partitions of the topics. If the future is dropped, the brokers stop too.
///
/// # Errors
/// A topic does not exist, or the user lacks a permission on the cluster.
pub async fn check(cluster: &Cluster, topics: &[Str], mode: Mode) -> Result<Report, Error> {
    let (mut requests, mut report) = (Vec::new(), Report::default());
    for topic in topics {
        for partition in cluster.partitions(topic, false).await?.iter() {
            requests.push(CheckRemoteLogRequest {
                check_id: Uuid(cluster.env().random().uuid()),
                topic: topic.clone(),
                partition: partition.partition_index,
                read_data: mode == Mode::ReadData,
                rebuild: mode == Mode::Rebuild,
                ..CheckRemoteLogRequest::default()
            });
        }
    }
    for some in requests.chunks(PARALLEL_CHECKS) {
        let checks: Vec<_> = some.iter().map(|request| finish(cluster, request)).collect();
        for (result, request) in join_all(checks).await.into_iter().zip(some) {
            let CheckRemoteLogRequest { topic, partition, .. } = request;
            match result {
                Ok(response) => report.add(request, response),
                Err(error @ Error::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => {
                    return Err(error);
                }
                Err(error) => {
                    report.failures.push(format!("cannot check {topic}-{partition}: {error}"))
                }
            }
        }
    }
    report.damage.shared_sort();
    Ok(report)
}

impl Report {
    fn add(&mut self, request: &CheckRemoteLogRequest, response: CheckRemoteLogResponse) {
        self.partitions += 1;
        self.segments = self.segments.saturating_add(response.segments);
        self.damage.extend(response.damage.into_iter().map(|range| Damage {
            topic: request.topic.to_string(),
            partition: request.partition,
            first_offset: range.start_offset,
            last_offset: range.end_offset.saturating_sub(1),
            rebuildable: range.is_rebuildable,
            reason: range.reason.to_string(),
        }));
    }
}

async fn finish(
    cluster: &Cluster,
    request: &CheckRemoteLogRequest,
) -> Result<CheckRemoteLogResponse, Error> {
    loop {
        let response = cluster.retrying(|| poll(cluster, request)).await?;
        client_core::check(response.error_code, response.error_message.as_deref())?;
        if response.is_done {
            return Ok(response);
        }
    }
}

/// An error of the store stays in the response, since a retry would start the whole check again.
async fn poll(
    cluster: &Cluster,
    request: &CheckRemoteLogRequest,
) -> Result<CheckRemoteLogResponse, Error> {
    let partitions = cluster.partitions(&request.topic, false).await?;
    let found = partitions.iter().find(|it| it.partition_index == request.partition);
    let Some(leader @ 0..) = found.map(|it| it.leader_id) else {
        return Err(Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
    };
    let carrier = AlterReplicaLogDirsRequest {
        unknown_tagged_fields: request.to_tags()?,
        ..Default::default()
    };
    let tags = cluster.broker(leader).await?.call(&carrier).await?.unknown_tagged_fields;
    let response = CheckRemoteLogResponse::from_tags(&tags).ok_or_else(|| {
        let text = format!("its leader, broker {leader}, is Apache Kafka or an older Ottla");
        Error::refused(ErrorCode::UnsupportedVersion.code(), Some(&text))
    })??;
    if response.error_code != ErrorCode::KafkaStorageError.code() {
        client_core::check(response.error_code, response.error_message.as_deref())?;
    }
    Ok(response)
}
