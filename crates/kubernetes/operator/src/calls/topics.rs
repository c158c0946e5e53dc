//! The requests about topics, one for a whole batch.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, NewTopic, TOPIC_RESOURCE};
use operator_core::Failure;
use operator_core::cluster::ClusterRef;
use operator_core::topic::adoption::RETENTION_SETTINGS;
use operator_core::topic::calls::{
    AddPartitions, ChangeReplicas, Configure, Create, Delete, Describe, Topic,
};
use reassignment::{Survey, is_unknown_topic};
use wire::Str;
use wire::messages::create_partitions_request::CreatePartitionsTopic;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{CreatePartitionsRequest, IncrementalAlterConfigsRequest};

use super::rebalance::THROTTLE;
use super::{Io, Replies, internal, kafka_error};

/// The source of a setting that was set for the topic.
const TOPIC_CONFIG: i8 = 1;
/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;
const TIMEOUT_MS: i32 = 30_000;
/// A description has every setting of a topic, so its size is bounded separately.
const DESCRIBED_MAX: usize = 100;

/// Returns the client for a batch, and the names of its topics.
fn open<'a>(
    io: &Io,
    calls: impl Iterator<Item = (&'a ClusterRef, &'a String)>,
) -> Result<(Admin, Vec<Str>), Failure> {
    let (clusters, names): (BTreeSet<_>, Vec<_>) =
        calls.map(|(cluster, name)| (cluster, Str::copy_from(name))).unzip();
    match Vec::from_iter(clusters)[..] {
        [cluster] => Ok((io.admin(cluster)?, names)),
        _ => Err(internal("the topics of a batch must have one cluster")),
    }
}

/// Puts results into the order of the calls.
fn ordered<T: Clone>(
    names: &[Str],
    results: impl IntoIterator<Item = (Str, Result<T, client_core::Error>)>,
) -> Vec<Result<T, Failure>> {
    let results: BTreeMap<Str, _> = results.into_iter().collect();
    let result = |name| match results.get(name) {
        Some(result) => result.clone().map_err(kafka_error),
        None => Err(kafka_error("the response lacks the topic")),
    };
    names.iter().map(result).collect()
}

pub(super) async fn describe(io: &Io, calls: Vec<Describe>) -> Replies<Option<Topic>> {
    let (admin, names) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    let mut topics = BTreeMap::new();
    for topic in admin.cluster().metadata(Some(&names)).await.map_err(kafka_error)?.topics {
        let replicas = topic.partitions.iter().map(|it| it.replica_nodes.len() as i32);
        let found = client_core::check(topic.error_code, None).map(|()| Topic {
            id: topic.topic_id.to_string(),
            partitions: topic.partitions.len() as i32,
            replicas: replicas.collect::<BTreeSet<_>>().into_iter().collect(),
            config: BTreeMap::new(),
            retention: BTreeMap::new(),
        });
        topics.insert(topic.name.unwrap_or_default(), found);
    }
    let existing: Vec<Str> =
        topics.iter().filter(|(_, found)| found.is_ok()).map(|(name, _)| name.clone()).collect();
    for names in existing.chunks(DESCRIBED_MAX) {
        for (name, entries) in
            admin.describe_configs(TOPIC_RESOURCE, names).await.map_err(kafka_error)?
        {
            let Some(found) = topics.get_mut(&name) else { continue };
            match (entries, &mut *found) {
                (Ok(entries), Ok(topic)) => {
                    let entry = |it: &client_core::ConfigEntry| {
                        (it.name.to_string(), it.value.as_deref().unwrap_or_default().to_owned())
                    };
                    let own = entries.iter().filter(|it| it.config_source == TOPIC_CONFIG);
                    topic.config = own.map(entry).collect();
                    let retention =
                        entries.iter().filter(|it| RETENTION_SETTINGS.contains(&it.name.as_str()));
                    topic.retention = retention.map(entry).collect();
                }
                (Err(error), _) => *found = Err(error),
                (_, Err(_)) => {}
            }
        }
    }
    let found = topics.into_iter().map(|(name, found)| match found {
        Err(error) if is_unknown_topic(&error) => (name, Ok(None)),
        found => (name, found.map(Some)),
    });
    Ok(ordered(&names, found))
}

pub(super) async fn create(io: &Io, calls: Vec<Create>) -> Replies<String> {
    let (admin, names) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    let topic = |call: Create| NewTopic {
        name: call.name.into(),
        partitions: call.partitions,
        replication_factor: call.replicas.and_then(|count| count.try_into().ok()),
        assignment: Vec::new(),
        configs: call.config.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
    };
    let topics: Vec<NewTopic> = calls.into_iter().map(topic).collect();
    let mut results = Vec::new();
    for topics in within_limit(&topics, |topic| topic.partitions.unwrap_or(DEFAULT_PARTITIONS)) {
        results.extend(admin.create_topics(topics.to_vec()).await.map_err(kafka_error)?);
    }
    Ok(ordered(&names, results.into_iter().map(|(name, id)| (name, id.map(|id| id.to_string())))))
}

/// A controller rejects a whole request that would write more than 10,000 records.
const PARTITIONS_MAX: i32 = 2_000;
/// A guess at the brokers' `num.partitions`.
const DEFAULT_PARTITIONS: i32 = 10;

/// Splits topics into requests, so that one with too many partitions fails alone.
fn within_limit<T>(topics: &[T], partitions: impl Fn(&T) -> i32) -> Vec<&[T]> {
    let mut sum = topics.first().map_or(0, &partitions);
    let fits = |_: &T, next: &T| {
        sum = sum.saturating_add(partitions(next));
        let fits = sum <= PARTITIONS_MAX;
        if !fits {
            sum = partitions(next);
        }
        fits
    };
    topics.chunk_by(fits).collect()
}

pub(super) async fn configure(io: &Io, calls: Vec<Configure>) -> Replies<()> {
    let (admin, names) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    let change = |name: String, value: Option<String>| AlterableConfig {
        name: name.into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(Str::from),
        ..AlterableConfig::default()
    };
    let resource = |call: Configure| {
        let set = call.set.into_iter().map(|(name, value)| change(name, Some(value)));
        AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: call.name.into(),
            configs: set.chain(call.remove.into_iter().map(|name| change(name, None))).collect(),
            ..AlterConfigsResource::default()
        }
    };
    let request = IncrementalAlterConfigsRequest {
        resources: calls.into_iter().map(resource).collect(),
        ..IncrementalAlterConfigsRequest::default()
    };
    let results = admin.cluster().call(&request).await.map_err(kafka_error)?.responses.into_iter();
    let results = results.map(|it| {
        (it.resource_name, client_core::check(it.error_code, it.error_message.as_deref()))
    });
    Ok(ordered(&names, results))
}

pub(super) async fn add_partitions(io: &Io, calls: Vec<AddPartitions>) -> Replies<()> {
    let (admin, names) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    let topic = |call: &AddPartitions| CreatePartitionsTopic {
        name: Str::copy_from(&call.name),
        count: call.partitions,
        assignments: None,
        ..CreatePartitionsTopic::default()
    };
    let mut results = Vec::new();
    for calls in within_limit(&calls, |call| call.partitions) {
        let request = CreatePartitionsRequest {
            topics: calls.iter().map(topic).collect(),
            timeout_ms: TIMEOUT_MS,
            ..CreatePartitionsRequest::default()
        };
        results.extend(admin.cluster().call(&request).await.map_err(kafka_error)?.results);
    }
    let results = results.into_iter();
    Ok(ordered(
        &names,
        results.map(|it| (it.name, client_core::check(it.error_code, it.error_message.as_deref()))),
    ))
}

pub(super) async fn change_replicas(io: &Io, calls: Vec<ChangeReplicas>) -> Replies<usize> {
    let (admin, _) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    let survey = Survey::of(&admin).await.map_err(kafka_error)?;
    let brokers = survey.layout.brokers().filter(|it| it.is_up && !it.is_cordoned).count();
    let count = |call: &ChangeReplicas| usize::try_from(call.replicas).unwrap_or(usize::MAX);
    let mut by_count: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for call in calls.iter().filter(|call| count(call) <= brokers) {
        by_count.entry(count(call)).or_default().insert(&call.name);
    }
    let mut moves = Vec::new();
    for (count, topics) in by_count {
        let layout = survey.layout.after(&moves);
        moves.extend(reassignment::resize(&layout, count, |it| topics.contains(it.topic.as_str())));
    }
    let begun = survey.begun();
    reassignment::advance(&admin, &survey, &moves, THROTTLE).await.map_err(kafka_error)?;
    let left = |call: &ChangeReplicas| {
        if count(call) > brokers {
            let message =
                format!("spec.replicas is {}, but {brokers} brokers are up", call.replicas);
            return Err(Failure::new("NotEnoughBrokers", message));
        }
        let lacking = survey.leaderless.iter().filter(|it| it.replicas.len() != count(call));
        let topics = moves.iter().chain(begun.values()).map(|it| &it.topic);
        Ok(topics.chain(lacking.map(|it| &it.topic)).filter(|it| it.as_str() == call.name).count())
    };
    Ok(calls.iter().map(left).collect())
}

pub(super) async fn delete(io: &Io, calls: Vec<Delete>) -> Replies<()> {
    let (admin, names) = open(io, calls.iter().map(|it| (&it.cluster, &it.name)))?;
    // Two resources may name one topic, and Kafka rejects a duplicate.
    let distinct: Vec<Str> = names.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
    let results = admin.delete_topics(&distinct).await.map_err(kafka_error)?.into_iter();
    let results = results.map(|(name, result)| match result {
        Err(error) if is_unknown_topic(&error) => (name, Ok(())),
        result => (name, result),
    });
    Ok(ordered(&names, results))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_topic_with_too_many_partitions_gets_a_request_of_its_own() {
        let topics = [1, 1_999, 1, i32::MAX, 5, 1_995, 1];
        let expected: [&[i32]; 5] = [&[1, 1_999], &[1], &[i32::MAX], &[5, 1_995], &[1]];
        assert_eq!(super::within_limit(&topics, |count| *count), expected);
    }
}
