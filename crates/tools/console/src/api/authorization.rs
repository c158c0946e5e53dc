//! The user's permissions. They guard what the console keeps for everybody, and spare the audit log
//! the denials of requests that the user never made.

use std::collections::BTreeSet;

use client_core::Cluster;
use security::Operation;
use serde_json::json;
use web::Response;
use wire::Str;
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{DescribeClusterRequest, MetadataRequest};

use crate::call::{Call, json as answer};
use crate::error::Error;

/// A right on the cluster, with Kafka's number for the operation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Right {
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// Brokers, not controllers.
const BROKERS: i8 = 1;

/// Whether the user has a right on the cluster.
pub(crate) async fn has(call: &Call, right: Right) -> Result<bool, Error> {
    // This right only shows totals, and those of a tenant's console are the tenant's.
    if matches!(right, Right::Describe) && call.console.is_of_tenant() {
        return Ok(call.cluster().own_cluster_operations().await? & (1 << right as i32) != 0);
    }
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        endpoint_type: BROKERS,
        ..DescribeClusterRequest::default()
    };
    let response = call.cluster().call(&request).await?;
    client_core::check(response.error_code, response.error_message.as_deref())?;
    Ok(response.cluster_authorized_operations & (1 << right as i32) != 0)
}

/// Refuses users who lack a right on the cluster.
pub(crate) async fn need(call: &Call, right: Right) -> Result<(), Error> {
    if has(call, right).await? {
        return Ok(());
    }
    if call.console.is_of_tenant() {
        return Err(Error::closed_to_tenants("This feature"));
    }
    let name = match right {
        Right::Alter => "alter",
        Right::Describe => "describe",
        Right::ClusterAction => "cluster action",
        Right::DescribeConfigs => "describe configs",
        Right::AlterConfigs => "alter configs",
    };
    Err(Error::new(403, format!("This requires the '{name}' permission on the cluster")))
}

/// Whether the user may describe the cluster, or its tenant. An old broker that cannot tell means yes.
pub(crate) async fn may_describe(cluster: &Cluster) -> bool {
    cluster.own_cluster_operations().await.ok().is_none_or(|bits| allows(bits, Operation::Describe))
}

pub(super) fn allows(operations: i32, operation: Operation) -> bool {
    operations == i32::MIN || operation.is_in(operations)
}

/// Returns those of the user's visible topics on which the brokers say that an operation is denied.
pub(crate) async fn denied_topics(
    cluster: &Cluster,
    operation: Operation,
    topics: Vec<Str>,
) -> BTreeSet<Str> {
    let named = |name| MetadataRequestTopic { name: Some(name), ..MetadataRequestTopic::default() };
    let request = MetadataRequest {
        topics: Some(topics.into_iter().map(named).collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..MetadataRequest::default()
    };
    let topics = cluster.call(&request).await.unwrap_or_default().topics.into_iter();
    topics
        .filter(|it| !allows(it.topic_authorized_operations, operation))
        .filter_map(|it| it.name)
        .collect()
}

/// Tells the page which of its optional parts to load, or with `topic` whether the user may write to
/// that topic. `*` stands for any topic.
pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let read_only = call.console.settings().is_read_only;
    if let Some(topic) = call.query.get("topic").map(Str::copy_from) {
        let topics: Vec<Str> = if topic.as_str() == "*" {
            let all = call.cluster().metadata(None).await?.topics;
            all.into_iter().filter_map(|it| it.name).collect()
        } else {
            vec![topic]
        };
        let count = topics.len();
        let denied = denied_topics(call.cluster(), Operation::Write, topics).await;
        return answer(&json!({"write": !read_only && denied.len() < count}));
    }
    let describe = may_describe(call.cluster()).await;
    let describe_configs = has(&call, Right::DescribeConfigs).await.unwrap_or(true);
    answer(
        &json!({"describe": describe, "describe_configs": describe_configs, "read_only": read_only}),
    )
}
