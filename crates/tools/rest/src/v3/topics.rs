//! Topics.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;
use web::url::encode;
use wire::Str;
use wire::messages::CreateTopicsRequest;
use wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wire::messages::metadata_response::MetadataResponseTopic;

use super::resource::ClusterLinks;
use crate::answer::{created, json as answer};
use crate::call::Call;
use crate::error::Error;

/// How long brokers may take to create a topic.
const TIMEOUT_MS: i32 = 30_000;

fn topic(place: &ClusterLinks, name: &str, counts: (usize, usize), is_internal: bool) -> Value {
    let path = format!("/topics/{}", encode(name));
    let (partitions, replicas) = counts;
    let fields = json!({
        "topic_name": name,
        "is_internal": is_internal,
        "replication_factor": replicas,
        "partitions_count": partitions,
        "partitions": place.link(&format!("{path}/partitions")),
        "configs": place.link(&format!("{path}/configs")),
        "partition_reassignments": place.link(&format!("{path}/partitions/-/reassignment")),
    });
    place.one("Topic", &path, &format!("/topic={name}"), fields)
}

fn shown(place: &ClusterLinks, found: &MetadataResponseTopic) -> Value {
    let replicas = found.partitions.first().map_or(0, |first| first.replica_nodes.len());
    let name = found.name.as_deref().unwrap_or_default();
    topic(place, name, (found.partitions.len(), replicas), found.is_internal)
}

pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let topics = call.proxy.admin().list_topics().await?;
    let data = topics.iter().map(|found| shown(&place, found)).collect();
    Ok(answer(&place.list("Topic", "/topics", data)))
}

/// The topic of a path, by name.
pub(super) async fn find(call: &Call, name: &Str) -> Result<MetadataResponseTopic, Error> {
    let metadata = call.proxy.cluster().metadata(Some(std::slice::from_ref(name))).await?;
    let found = metadata.topics.into_iter().next().ok_or_else(Error::no_path)?;
    client_core::check(found.error_code, None)?;
    Ok(found)
}

pub(super) async fn get(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    Ok(answer(&shown(&place, &find(&call, &Str::copy_from(call.argument(1))).await?)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTopic {
    topic_name: String,
    #[serde(default)]
    partitions_count: Option<i32>,
    #[serde(default)]
    replication_factor: Option<i16>,
    #[serde(default)]
    replicas_assignments: BTreeMap<i32, Vec<i32>>,
    #[serde(default)]
    configs: Vec<NewConfig>,
    #[serde(default)]
    validate_only: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewConfig {
    name: String,
    #[serde(default)]
    value: Option<String>,
}

pub(super) async fn create(mut call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let new: NewTopic = call.json().await?;
    let assigned = new.replicas_assignments.into_iter();
    let assignments: Vec<_> = assigned
        .map(|(partition_index, broker_ids)| CreatableReplicaAssignment {
            partition_index,
            broker_ids,
            ..CreatableReplicaAssignment::default()
        })
        .collect();
    let config = |config: NewConfig| CreatableTopicConfig {
        name: config.name.into(),
        value: config.value.map(Str::from),
        ..CreatableTopicConfig::default()
    };
    let creatable = CreatableTopic {
        name: Str::copy_from(&new.topic_name),
        num_partitions: new.partitions_count.filter(|_| assignments.is_empty()).unwrap_or(-1),
        replication_factor: new.replication_factor.filter(|_| assignments.is_empty()).unwrap_or(-1),
        assignments,
        configs: new.configs.into_iter().map(config).collect(),
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![creatable],
        timeout_ms: TIMEOUT_MS,
        validate_only: new.validate_only,
        ..CreateTopicsRequest::default()
    };
    let response = call.proxy.cluster().call_control(&request).await?;
    let made = response.topics.into_iter().next().ok_or_else(Error::no_path)?;
    client_core::check(made.error_code, made.error_message.as_deref())?;
    let count = |count: i64| usize::try_from(count).unwrap_or_default();
    let counts = (count(made.num_partitions.into()), count(made.replication_factor.into()));
    let shown = topic(&place, &new.topic_name, counts, false);
    Ok(if new.validate_only { answer(&shown) } else { created(&shown) })
}

pub(super) async fn delete(call: Call) -> Result<Response, Error> {
    ClusterLinks::of(&call).await?;
    for (_, result) in call.proxy.admin().delete_topics(&[Str::copy_from(call.argument(1))]).await?
    {
        result?;
    }
    Ok(Response::empty())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Growth {
    partitions_count: i32,
}

pub(super) async fn grow(mut call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let Growth { partitions_count } = call.json().await?;
    let name = Str::copy_from(call.argument(1));
    call.proxy.admin().create_partitions(&name, partitions_count, None).await?;
    Ok(answer(&shown(&place, &find(&call, &name).await?)))
}
