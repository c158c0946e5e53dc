//! Sends the requests of a verification.

use std::collections::BTreeMap;
use std::ops::Range;

use client_core::{Cluster, Error, check};
use wire::ErrorCode;
use wire::extension::{Extension, ExtensionRequest};
use wire::extensions::{DigestRequest, DigestResponse, RefetchRequest};
use wire::messages::AlterReplicaLogDirsRequest;

/// A failed request, and its broker.
#[derive(Debug)]
pub(super) struct Failure(pub(super) i32, pub(super) Error);

/// One response for each broker.
pub(super) type Digests = BTreeMap<i32, DigestResponse>;

/// Where digests come from: a cluster, or a test's model of one.
pub(super) trait Brokers {
    /// Sends each broker its request, all at once.
    async fn digests(&self, requests: Vec<(i32, DigestRequest)>) -> Result<Digests, Failure>;
}

impl Brokers for Cluster {
    async fn digests(&self, requests: Vec<(i32, DigestRequest)>) -> Result<Digests, Failure> {
        let mut tasks = Vec::new();
        for (broker, request) in requests {
            tasks.push((broker, self.env().spawn("digest", digest(self.clone(), broker, request))));
        }
        let mut digests = Digests::new();
        for (broker, task) in tasks {
            let result = task.await.unwrap_or(Err(Error::Closed));
            digests.insert(broker, result.map_err(|error| Failure(broker, error))?);
        }
        Ok(digests)
    }
}

async fn digest(
    cluster: Cluster,
    broker: i32,
    request: DigestRequest,
) -> Result<DigestResponse, Error> {
    let response = cluster.retrying(|| digest_once(&cluster, broker, &request)).await?;
    check(response.error_code, response.error_message.as_deref())?;
    Ok(response)
}

/// Only fails for what a retry may solve, such as a new replica that is not open yet.
async fn digest_once(
    cluster: &Cluster,
    broker: i32,
    request: &DigestRequest,
) -> Result<DigestResponse, Error> {
    let response = call(cluster, broker, request).await?;
    let unopened = [ErrorCode::UnknownTopicOrPartition, ErrorCode::NotLeaderOrFollower];
    if unopened.map(ErrorCode::code).contains(&response.error_code) {
        return Err(Error::refused(response.error_code, Some("the broker has no such replica")));
    }
    Ok(response)
}

/// With `prepare_only`, returns the offsets of the segments that would be replaced.
pub(super) async fn refetch(
    cluster: &Cluster,
    broker: i32,
    request: &RefetchRequest,
) -> Result<Range<i64>, Error> {
    let response = call(cluster, broker, request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    Ok(response.start_offset..response.end_offset)
}

async fn call<R: ExtensionRequest>(
    cluster: &Cluster,
    broker: i32,
    request: &R,
) -> Result<R::Response, Error> {
    let unknown_tagged_fields = request.to_tags()?;
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let response = cluster.broker(broker).await?.call(&carrier).await?;
    let Some(response) = <R::Response as Extension>::from_tags(&response.unknown_tagged_fields)
    else {
        let text = "the broker runs Apache Kafka, or an older version of Ottla";
        return Err(Error::refused(ErrorCode::UnsupportedVersion.code(), Some(text)));
    };
    Ok(response?)
}
