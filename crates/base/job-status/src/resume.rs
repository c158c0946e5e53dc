//! Ends the hold of a job that has endangered a broker's process.

use client_core::{CallFuture, Cluster, Error, ErrorCode, check};
use serde::{Deserialize, Serialize};
use wire::extension::tag::RESUME_JOB;
use wire::messages::DescribeClusterRequest;

/// Names a job as its status does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resume {
    pub kind: String,
    /// Ignored for a tenant's user.
    pub tenant: Option<String>,
    pub name: String,
}

/// The response to [`Resume`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Resumption {
    Resumed,
    NotHeld,
    Denied,
    /// The broker keeps trying.
    NotStored,
    Invalid,
}

impl Resume {
    /// Returns whether the job was held. Apache Kafka and earlier releases hold none.
    ///
    /// # Errors
    /// The client lacks the permission, or the controller cannot be reached.
    pub fn send<'a>(&'a self, cluster: &'a Cluster) -> CallFuture<'a, bool> {
        Box::pin(async move {
            let mut request = DescribeClusterRequest::default();
            let body = serde_json::to_vec(self).unwrap_or_default();
            request.unknown_tagged_fields.push(RESUME_JOB, body.into());
            let response = cluster.any().await?.call(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let mut tags = response.unknown_tagged_fields.as_slice().iter();
            let found = tags.find(|(tag, json)| *tag == RESUME_JOB && !json.is_empty());
            let Some((_, json)) = found else { return Ok(false) };
            let (code, message) = match serde_json::from_slice(json) {
                Ok(Resumption::Resumed) => return Ok(true),
                Ok(Resumption::NotHeld) => return Ok(false),
                Ok(Resumption::Denied) => (
                    ErrorCode::ClusterAuthorizationFailed,
                    "resuming a held job requires AlterConfigs on the cluster",
                ),
                Ok(Resumption::NotStored) => (
                    ErrorCode::RequestTimedOut,
                    "the controller has not stored the end of the hold yet; the broker keeps trying",
                ),
                Ok(Resumption::Invalid) | Err(_) => {
                    (ErrorCode::InvalidRequest, "the broker cannot resume this kind of job")
                }
            };
            Err(Error::refused(code.code(), Some(message)))
        })
    }
}
