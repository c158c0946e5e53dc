//! Topics, partitions, brokers.

use client_core::TOPIC_RESOURCE;
use serde_json::{Value, json};
use sorting::SharedSort as _;
use web::Response;
use wire::Str;
use wire::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};

use super::json as answer;
use crate::call::Call;
use crate::error::Error;

pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let topics = call.proxy.admin().list_topics().await?;
    let names = topics.iter().filter(|topic| !topic.is_internal);
    let names = names.map(|topic| Value::from(topic.name.as_deref().unwrap_or_default()));
    Ok(answer(&names.collect()))
}

async fn find(call: &Call) -> Result<MetadataResponseTopic, Error> {
    let name = Str::copy_from(call.argument(0));
    let metadata = call.proxy.cluster().metadata(Some(std::slice::from_ref(&name))).await?;
    let found = metadata.topics.into_iter().next().filter(|topic| topic.error_code == 0);
    let mut found = found.ok_or_else(|| Error::new(40401, "Topic not found."))?;
    found.partitions.shared_sort_by_key(|partition| partition.partition_index);
    Ok(found)
}

fn show(partition: &MetadataResponsePartition) -> Value {
    let replicas = partition.replica_nodes.iter().map(|broker| {
        let (leader, in_sync) =
            (*broker == partition.leader_id, partition.isr_nodes.contains(broker));
        json!({"broker": broker, "leader": leader, "in_sync": in_sync})
    });
    json!({
        "partition": partition.partition_index,
        "leader": partition.leader_id,
        "replicas": replicas.collect::<Value>(),
    })
}

pub(super) async fn get(call: Call) -> Result<Response, Error> {
    let topic = find(&call).await?;
    let name = Str::copy_from(call.argument(0));
    let described = call.proxy.admin().describe_configs(TOPIC_RESOURCE, &[name]).await?;
    let entries = described.into_iter().filter_map(|(_, entries)| entries.ok()).flatten();
    let configs = entries.map(|entry| {
        let value = entry.value.as_deref().map(str::to_owned);
        (entry.name.to_string(), json!(value))
    });
    let configs: serde_json::Map<String, Value> = configs.collect();
    let partitions: Value = topic.partitions.iter().map(show).collect();
    let name = topic.name.as_deref();
    Ok(answer(&json!({"name": name, "configs": configs, "partitions": partitions})))
}

pub(super) async fn partitions(call: Call) -> Result<Response, Error> {
    Ok(answer(&find(&call).await?.partitions.iter().map(show).collect()))
}

async fn partition(call: &Call) -> Result<MetadataResponsePartition, Error> {
    let index = call.number::<i32>(1)?;
    let mut partitions = find(call).await?.partitions.into_iter();
    let found = partitions.find(|partition| partition.partition_index == index);
    found.ok_or_else(|| Error::new(40402, "Partition not found."))
}

pub(super) async fn get_partition(call: Call) -> Result<Response, Error> {
    Ok(answer(&show(&partition(&call).await?)))
}

pub(super) async fn offsets(call: Call) -> Result<Response, Error> {
    let at: (Str, i32) =
        (Str::copy_from(call.argument(0)), partition(&call).await?.partition_index);
    let mut found = [0, 0];
    for (offset, timestamp) in found.iter_mut().zip([-2, -1]) {
        let asked = [(at.clone(), timestamp)].into();
        let listed = call.proxy.admin().list_offsets(asked, false).await?;
        *offset = listed.into_values().next().ok_or_else(Error::no_path)??.offset;
    }
    Ok(answer(&json!({"beginning_offset": found[0], "end_offset": found[1]})))
}

pub(super) async fn brokers(call: Call) -> Result<Response, Error> {
    let brokers = call.proxy.cluster().metadata(Some(&[])).await?.brokers;
    let mut ids: Vec<i32> = brokers.iter().map(|broker| broker.node_id).collect();
    ids.sort_unstable();
    Ok(answer(&json!({"brokers": ids})))
}

pub(super) async fn root(_: Call) -> Result<Response, Error> {
    Ok(answer(&json!({})))
}
