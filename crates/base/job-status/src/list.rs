//! Asks all brokers for their jobs. The tagged field of a response has one JSON array per service.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{Admin, BoxFuture, Cluster, Error, check};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use sorting::SharedSort as _;
use wire::Str;
use wire::extension::tag::JOBS;
use wire::messages::DescribeClusterRequest;

use crate::{Endpoint, JobState, JobStatus};

/// Follows the arrays once all services of the broker have started.
pub const END_OF_LIST: &[u8] = b"null";
/// In place of a source connector's name, which has no control characters: asks for the plain views.
pub const PLAIN_VIEWS: &str = "\0views";
/// A broker has the status of its jobs in memory.
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub struct JobList {
    /// Sorted by kind, tenant and name.
    pub jobs: Vec<JobStatus>,
    /// The brokers that may have further jobs.
    pub unknown: Vec<(i32, NoReport)>,
}

/// Why the jobs of a broker are unknown.
#[derive(Debug, thiserror::Error)]
pub enum NoReport {
    #[error(transparent)]
    Request(#[from] Error),
    #[error("the broker did not respond in time")]
    Timeout,
    #[error("the broker does not list jobs; it is starting, is not Ottla, or needs an upgrade")]
    Unsupported,
    #[error("the broker's services are starting")]
    Starting,
    #[error("the broker's list of jobs is invalid: {0}")]
    Invalid(#[from] serde_json::Error),
}

/// One service's part of a response.
pub fn encode(jobs: &[JobStatus]) -> Vec<u8> {
    serde_json::to_vec(jobs).unwrap_or_default()
}

/// Lists the jobs that the client may describe.
///
/// # Errors
/// The brokers cannot be listed.
pub fn list(admin: &Admin) -> BoxFuture<'_, Result<JobList, Error>> {
    list_only(admin, "", true)
}

/// Lists only the source connectors of one name, at a cost that does not grow with the other jobs. It
/// leaves out fenced brokers: their tasks have moved, and a request to one may only time out.
///
/// # Errors
/// The brokers cannot be listed.
pub async fn list_source(admin: &Admin, name: &str) -> Result<JobList, Error> {
    let mut list = list_only(admin, name, false).await?;
    // A broker of an older release responds with all jobs.
    list.jobs.retain(|it| it.kind == "source" && it.name == name);
    Ok(list)
}

/// Lists the views of SQL that are not materialized. They do not run, so they are in no other list,
/// and have only their names and what they read.
///
/// # Errors
/// The brokers cannot be listed.
pub async fn list_plain_views(admin: &Admin) -> Result<JobList, Error> {
    let mut list = list_only(admin, PLAIN_VIEWS, true).await?;
    list.jobs.retain(|it| it.kind == "view");
    Ok(list)
}

/// An empty name stands for all jobs.
fn list_only<'a>(
    admin: &'a Admin,
    source: &'a str,
    with_fenced: bool,
) -> BoxFuture<'a, Result<JobList, Error>> {
    Box::pin(async move {
        let cluster = match admin.describe_cluster(with_fenced).await {
            Ok(cluster) => cluster,
            // Apache Kafka before 4.0 cannot list fenced brokers.
            Err(Error::Encode(_)) => admin.describe_cluster(false).await?,
            Err(error) => return Err(error),
        };
        let asked: Vec<_> = cluster
            .brokers
            .iter()
            .map(|it| of_broker(admin.cluster(), it.broker_id, source))
            .collect();
        let reports = join_all(asked).await;
        let mut list = JobList::default();
        for (broker, report) in cluster.brokers.iter().zip(reports) {
            match report {
                Ok(jobs) => list.jobs.extend(jobs),
                Err(reason) => list.unknown.push((broker.broker_id, reason)),
            }
        }
        // Several brokers may run parts of a job. The worst known state wins, and counts add up.
        let rank = |job: &JobStatus| {
            (job.state == JobState::Unknown, std::cmp::Reverse(job.state), job.since_ms)
        };
        list.jobs.shared_sort_by(|a, b| (key(a), rank(a)).cmp(&(key(b), rank(b))));
        list.jobs.dedup_by(|part, kept| {
            let is_same = key(part) == key(kept);
            if is_same {
                kept.add_skipped(part);
                // A broker of an older release reports none.
                kept.label = kept.label.take().or_else(|| part.label.take());
                kept.columns.append(&mut part.columns);
                kept.repeats = kept.repeats.or(part.repeats);
                kept.slot = kept.slot.take().or_else(|| part.slot.take());
                // Only the broker that runs a source's task knows at once that a load has begun.
                kept.tables.append(&mut part.tables);
                let versions = kept.tables_version.into_iter().chain(part.tables_version);
                kept.tables_version = versions.reduce(u32::wrapping_add);
                // Only the brokers that run its tasks know the lag of a source.
                if kept.kind == "source" {
                    kept.lag_ms = kept.lag_ms.max(part.lag_ms);
                }
                // Only the broker that stores the cuts knows the newest one.
                if kept.kind == "backup" {
                    kept.lag_ms = kept.lag_ms.into_iter().chain(part.lag_ms).min();
                }
            }
            is_same
        });
        Ok(list)
    })
}

/// The topics of these jobs that have a partition without a leader.
///
/// # Errors
/// The metadata of the topics cannot be read in time.
pub fn unavailable_topics<'a>(
    cluster: &'a Cluster,
    jobs: &[JobStatus],
) -> BoxFuture<'a, Result<BTreeSet<String>, Error>> {
    let mut names = BTreeSet::new();
    for job in jobs {
        names.extend(job.reads.iter().chain(&job.writes).filter_map(Endpoint::topic));
    }
    let names: Vec<_> = names.into_iter().map(Str::copy_from).collect();
    Box::pin(async move {
        let mut found = BTreeSet::new();
        if names.is_empty() {
            return Ok(found);
        }
        let snapshot = tokio::select! {
            biased;
            snapshot = cluster.snapshot(Some(&names[..])) => snapshot?,
            () = cluster.env().sleep(TIMEOUT) => {
                let timeout_ms = TIMEOUT.as_millis() as u64;
                return Err(Error::TimedOut { address: "any broker".to_owned(), timeout_ms });
            }
        };
        for (name, topic) in &snapshot.topics {
            if topic.partitions.iter().any(|it| it.leader_id < 0) {
                found.insert(name.to_string());
            }
        }
        Ok(found)
    })
}

fn key(job: &JobStatus) -> (&str, Option<&str>, &str) {
    (&job.kind, job.tenant.as_deref(), &job.name)
}

async fn of_broker(cluster: &Cluster, id: i32, source: &str) -> Result<Vec<JobStatus>, NoReport> {
    let bytes = ask(cluster, id, JOBS, source.into()).await?.ok_or(NoReport::Unsupported)?;
    decode(bytes.strip_suffix(END_OF_LIST).ok_or(NoReport::Starting)?)
}

/// Returns `None` if no service of the broker knows the tag.
pub(crate) async fn ask(
    cluster: &Cluster,
    id: i32,
    tag: u32,
    body: Vec<u8>,
) -> Result<Option<Vec<u8>>, NoReport> {
    let mut request = DescribeClusterRequest::default();
    request.unknown_tagged_fields.push(tag, body.into());
    let asking = async { cluster.broker(id).await?.call(&request).await };
    let response = tokio::select! {
        biased;
        response = asking => response?,
        () = cluster.env().sleep(TIMEOUT) => return Err(NoReport::Timeout),
    };
    check(response.error_code, response.error_message.as_deref())?;
    let mut tags = response.unknown_tagged_fields.as_slice().iter();
    Ok(tags.find(|it| it.0 == tag).map(|it| it.1.to_vec()))
}

pub(crate) fn decode<T: DeserializeOwned>(arrays: &[u8]) -> Result<Vec<T>, NoReport> {
    let mut all = Vec::new();
    for array in serde_json::Deserializer::from_slice(arrays).into_iter::<Vec<T>>() {
        all.extend(array?);
    }
    Ok(all)
}
