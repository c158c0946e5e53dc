//! Whether a copy of a cluster would serve records to clients that its source keeps out.

use client_core::{Admin, BoxFuture, Cluster};
use wire::acl::ANY;
use wire::messages::{DescribeAclsRequest, DescribeAclsResponse};
use wire::{ErrorCode, Str};

use crate::metadata::BROKER_RESOURCE;
use crate::{Error, brokers};

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// Who may read a cluster's topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Openness {
    /// There is no authorizer.
    Everything,
    /// Anybody reads a topic that has no ACL.
    TopicsWithoutAcls,
    /// It has an authorizer, and does not say what that does with a topic that has no ACL.
    Unknown,
    /// Each access needs an ACL.
    Nothing,
}

impl Openness {
    /// Needs no permission: a cluster that denies a request has an authorizer.
    pub fn read(cluster: &Cluster) -> BoxFuture<'_, Result<Self, Error>> {
        Box::pin(async move {
            if !has_authorizer(cluster.call(&acl_probe()).await)? {
                return Ok(Self::Everything);
            }
            let brokers = brokers::snapshot(cluster, Some(&[])).await?.broker_ids();
            let Some(broker) = brokers.first() else { return Ok(Self::Unknown) };
            Self::with_authorizer(cluster, *broker).await
        })
    }

    /// As one broker enforces it. That changes only when the broker restarts.
    pub fn of_broker(cluster: &Cluster, broker: i32) -> BoxFuture<'_, Result<Self, Error>> {
        Box::pin(async move {
            if !has_authorizer(cluster.broker(broker).await?.call(&acl_probe()).await)? {
                return Ok(Self::Everything);
            }
            Self::with_authorizer(cluster, broker).await
        })
    }

    async fn with_authorizer(cluster: &Cluster, broker: i32) -> Result<Self, Error> {
        let name = Str::from(broker.to_string());
        let admin = Admin::new(cluster);
        let entries = match admin.describe_config_synonyms(BROKER_RESOURCE, &name).await {
            Err(error) if !error.may_pass() => return Ok(Self::Unknown),
            entries => entries?,
        };
        let entry = entries.iter().find(|it| *it.name == *ALLOW_EVERYONE);
        // A broker describes it only if it is set, and Apache Kafka then hides its value.
        Ok(match entry.map(|it| it.value.as_deref()) {
            Some(None) => Self::Unknown,
            Some(Some(value)) if value.trim().eq_ignore_ascii_case("true") => {
                Self::TopicsWithoutAcls
            }
            _ => Self::Nothing,
        })
    }

    /// # Errors
    /// This cluster is more open than `source`.
    pub fn check_copy_of(self, source: Self) -> Result<(), Error> {
        let text = match (source, self) {
            (Self::TopicsWithoutAcls | Self::Unknown | Self::Nothing, Self::Everything) => {
                "the source has an authorizer and the copy has none, so every client could read its \
                 records and passwords; start the copy with --secure"
            }
            (Self::Nothing, Self::TopicsWithoutAcls) => {
                "the copy has allow.everyone.if.no.acl.found=true and the source has not, so every \
                 client could read the topics that have no ACL; start the copy without that setting"
            }
            _ => return Ok(()),
        };
        Err(Error::Rejected(text.to_owned()))
    }
}

/// It matches no ACL of a cluster that has some.
fn acl_probe() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        principal_filter: Some(Str::new()),
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    }
}

fn has_authorizer(
    response: Result<DescribeAclsResponse, client_core::Error>,
) -> Result<bool, Error> {
    match response {
        Ok(response) => Ok(response.error_code != ErrorCode::SecurityDisabled.code()),
        // A hosted service may lack the request, since it authorizes by other means.
        Err(error) if !error.may_pass() => Ok(true),
        Err(error) => Err(error.into()),
    }
}
