//! Partitions, their replicas and offsets, and replicas that move.

use serde_json::{Value, json};
use sorting::SharedSort as _;
use web::Response;
use web::url::encode;
use wire::Str;
use wire::messages::metadata_response::MetadataResponsePartition;

use super::resource::ClusterLinks;
use super::topics::find;
use crate::answer::json as answer;
use crate::call::Call;
use crate::error::Error;

/// What stands for all topics or partitions in a path.
const ALL: &str = "-";

fn path(topic: &str, partition: i32) -> String {
    format!("/topics/{}/partitions/{partition}", encode(topic))
}

fn name(topic: &str, partition: i32) -> String {
    format!("/topic={topic}/partition={partition}")
}

fn partition(place: &ClusterLinks, topic: &str, partition: &MetadataResponsePartition) -> Value {
    let index = partition.partition_index;
    let path = path(topic, index);
    let leader = partition.leader_id;
    let fields = json!({
        "topic_name": topic,
        "partition_id": index,
        "leader": (leader >= 0).then(|| place.link(&format!("{path}/replicas/{leader}"))),
        "replicas": place.link(&format!("{path}/replicas")),
        "reassignment": place.link(&format!("{path}/reassignment")),
    });
    place.one("Partition", &path, &name(topic, index), fields)
}

pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let topic = Str::copy_from(call.argument(1));
    let mut partitions = find(&call, &topic).await?.partitions;
    partitions.shared_sort_by_key(|partition| partition.partition_index);
    let data = partitions.iter().map(|found| partition(&place, &topic, found)).collect();
    let path = format!("/topics/{}/partitions", encode(&topic));
    Ok(answer(&place.list("Partition", &path, data)))
}

/// The partition of a path.
async fn one(call: &Call) -> Result<(Str, MetadataResponsePartition), Error> {
    let (topic, index) = (Str::copy_from(call.argument(1)), call.number::<i32>(2)?);
    let mut partitions = find(call, &topic).await?.partitions.into_iter();
    let found = partitions.find(|partition| partition.partition_index == index);
    let missing = "This server does not host this topic-partition.";
    found.map(|found| (topic, found)).ok_or_else(|| Error::new(40403, missing))
}

pub(super) async fn get(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, found) = one(&call).await?;
    Ok(answer(&partition(&place, &topic, &found)))
}

pub(super) async fn offsets(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, found) = one(&call).await?;
    let index = found.partition_index;
    let (earliest, latest) = bounds(&call, &topic, index).await?;
    let path = format!("{}/offset", path(&topic, index));
    let fields = json!({
        "topic_name": &*topic,
        "partition_id": index,
        "earliest_offset": earliest,
        "latest_offset": latest,
    });
    let name = format!("{}/offset", name(&topic, index));
    Ok(answer(&place.one("PartitionWithOffsets", &path, &name, fields)))
}

/// The first offset of a partition, and the one after the last.
pub(crate) async fn bounds(call: &Call, topic: &Str, index: i32) -> Result<(i64, i64), Error> {
    let at = |timestamp: i64| {
        let asked = [((topic.clone(), index), timestamp)];
        let admin = call.proxy.admin();
        async move {
            let found = admin.list_offsets(asked.into(), false).await?;
            let found = found.into_values().next().ok_or_else(Error::no_path)?;
            Ok::<i64, Error>(found?.offset)
        }
    };
    Ok((at(-2).await?, at(-1).await?))
}

fn replica(
    place: &ClusterLinks,
    topic: &str,
    of: &MetadataResponsePartition,
    broker: i32,
) -> Value {
    let index = of.partition_index;
    let path = format!("{}/replicas/{broker}", path(topic, index));
    let fields = json!({
        "topic_name": topic,
        "partition_id": index,
        "broker_id": broker,
        "is_leader": of.leader_id == broker,
        "is_in_sync": of.isr_nodes.contains(&broker),
        "broker": place.link(&format!("/brokers/{broker}")),
    });
    place.one("Replica", &path, &format!("{}/replica={broker}", name(topic, index)), fields)
}

pub(super) async fn replicas(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, found) = one(&call).await?;
    let brokers = found.replica_nodes.iter();
    let data = brokers.map(|broker| replica(&place, &topic, &found, *broker)).collect();
    let path = format!("{}/replicas", path(&topic, found.partition_index));
    Ok(answer(&place.list("Replica", &path, data)))
}

pub(super) async fn get_replica(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, found) = one(&call).await?;
    let broker = call.number::<i32>(3)?;
    if found.replica_nodes.contains(&broker) {
        Ok(answer(&replica(&place, &topic, &found, broker)))
    } else {
        Err(Error::no_path())
    }
}

pub(super) async fn of_broker(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let broker = call.number::<i32>(1)?;
    let mut data = Vec::new();
    for topic in call.proxy.admin().list_topics().await? {
        let name = topic.name.clone().unwrap_or_default();
        let here = topic.partitions.iter().filter(|p| p.replica_nodes.contains(&broker));
        data.extend(here.map(|partition| replica(&place, &name, partition, broker)));
    }
    let path = format!("/brokers/{broker}/partition-replicas");
    Ok(answer(&place.list("Replica", &path, data)))
}

/// Replicas that move: of one partition, of a topic, or of all.
pub(super) async fn reassignments(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let (topic, index) = (call.argument(1), call.argument(2));
    let moving = call.proxy.admin().list_reassignments().await?;
    let wanted = moving.iter().filter(|((name, partition), _)| {
        (topic == ALL || **name == *topic) && (index == ALL || partition.to_string() == index)
    });
    let mut data = wanted.map(|((topic, index), moved)| {
        let path = path(topic, *index);
        let fields = json!({
            "topic_name": &**topic,
            "partition_id": index,
            "adding_replicas": moved.adding_replicas,
            "removing_replicas": moved.removing_replicas,
            "replicas": place.link(&format!("{path}/replicas")),
        });
        let name = format!("{}/reassignment", name(topic, *index));
        place.one("Reassignment", &format!("{path}/reassignment"), &name, fields)
    });
    if topic != ALL && index != ALL {
        return data.next().map(|found| answer(&found)).ok_or_else(Error::no_path);
    }
    let path = format!("/topics/{}/partitions/-/reassignment", encode(topic));
    Ok(answer(&place.list("Reassignment", &path, data.collect())))
}
