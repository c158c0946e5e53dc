//! Asks a cluster for its state, and changes its settings and its quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{Admin, ConfigChange, Error, ErrorCode, Str};
use operator_core::Failure;
use operator_core::kafka::calls::{
    AddVoter, CheckEvictions, CheckRestart, Configure, Describe, Description, EvictionVerdict,
    Handshake, Release, RemoveVoter, Replica, RestartVerdict,
};
use reassignment::{RestartSurvey, Voter};
use wire::Uuid;
use wire::messages::describe_quorum_response::ReplicaState;

use super::{Io, internal, kafka_error};

pub(super) const BROKER_RESOURCE: i8 = 4;
/// How long the bootstrap Service may lag behind the readiness of its pods.
const SERVICE_LAG: Duration = Duration::from_secs(3);

pub(super) async fn describe(io: &Io, call: Describe) -> Result<Description, Failure> {
    let (admin, deadline) = (io.admin(&call.cluster)?, io.env.now() + SERVICE_LAG);
    loop {
        match description(&admin).await {
            Err(_) if io.env.now() < deadline => io.env.sleep(SERVICE_LAG / 30).await,
            result => return result.map_err(kafka_error),
        }
    }
}

async fn description(admin: &Admin) -> Result<Description, Error> {
    let cluster = admin.describe_cluster(false).await?;
    let quorum = admin.cluster().retrying(|| admin.describe_quorum()).await?.state;
    let replicas = |replicas: &[ReplicaState]| {
        let replica = |replica: &ReplicaState| Replica {
            id: replica.replica_id,
            directory: replica.replica_directory_id.to_string(),
            is_caught_up: Voter::of(&quorum, replica).is_caught_up,
        };
        replicas.iter().map(replica).collect()
    };
    let (mut offline, mut widest_topic) = (Vec::new(), None);
    for topic in admin.list_topics().await? {
        let name = topic.name.unwrap_or_default();
        // A partition that is being moved has more replicas for a while.
        let factor = topic.partitions.iter().map(|it| it.replica_nodes.len()).min();
        widest_topic = widest_topic.max(factor.map(|factor| (factor, name.to_string())));
        let leaderless = topic.partitions.iter().filter(|partition| partition.leader_id < 0);
        offline.extend(leaderless.map(|partition| format!("{name}-{}", partition.partition_index)));
    }
    let features = admin.describe_features(None).await?.finalized_features;
    let version = features.iter().find(|feature| feature.name == "metadata.version");
    Ok(Description {
        cluster_id: cluster.cluster_id.to_string(),
        metadata_version: version.map_or(0, |feature| feature.max_version_level),
        brokers: cluster.brokers.iter().map(|broker| broker.broker_id).collect(),
        leader: quorum.leader_id,
        voters: replicas(&quorum.current_voters),
        observers: replicas(&quorum.observers),
        offline,
        widest_topic,
    })
}

pub(super) async fn configure(io: &Io, call: Configure) -> Result<(), Failure> {
    let change = |(name, value): (String, Option<String>)| {
        (
            Str::from(name),
            value.map_or(ConfigChange::Delete, |value| ConfigChange::Set(value.into())),
        )
    };
    let (admin, changes) =
        (io.admin(&call.cluster)?, call.changes.into_iter().map(change).collect());
    admin.alter_configs(BROKER_RESOURCE, &Str::new(), changes).await.map_err(kafka_error)
}

/// Counts it as success if the cluster says that the change has been made before.
fn unless(done: ErrorCode, result: Result<(), Error>) -> Result<(), Failure> {
    match result {
        Err(Error::Refused { code, .. }) if code == done => Ok(()),
        result => result.map_err(kafka_error),
    }
}

fn directory(id: &str) -> Result<Uuid, Failure> {
    id.parse().map_err(|_| internal(format!("{id} is not a directory id")))
}

pub(super) async fn add_voter(io: &Io, call: AddVoter) -> Result<(), Failure> {
    let (admin, directory) = (io.admin(&call.cluster)?, directory(&call.directory)?);
    unless(ErrorCode::DuplicateVoter, admin.add_voter(call.id, directory, &[call.endpoint]).await)
}

pub(super) async fn remove_voter(io: &Io, call: RemoveVoter) -> Result<(), Failure> {
    let (admin, directory) = (io.admin(&call.cluster)?, directory(&call.directory)?);
    unless(ErrorCode::VoterNotFound, admin.remove_voter(call.id, directory).await)
}

pub(super) async fn check_restart(io: &Io, call: CheckRestart) -> Result<RestartVerdict, Failure> {
    let survey = RestartSurvey::of(&io.admin(&call.cluster)?).await.map_err(kafka_error)?;
    let only_replica = survey.topics.iter().find_map(|topic| {
        let partition = topic.partitions.iter().find(|it| it.isr_nodes == [call.node])?;
        Some(format!("{}-{}", topic.name.as_ref()?, partition.partition_index))
    });
    Ok(RestartVerdict { obstacle: survey.check(call.node).obstacle(), only_replica })
}

pub(super) async fn check_evictions(
    io: &Io,
    call: CheckEvictions,
) -> Result<EvictionVerdict, Failure> {
    let survey = RestartSurvey::of(&io.admin(&call.cluster)?).await.map_err(kafka_error)?;
    let voters = survey.voters.iter().filter(|voter| !voter.is_caught_up);
    let mut lagging: BTreeSet<i32> = voters.map(|voter| voter.id).collect();
    for partition in survey.topics.iter().flat_map(|topic| &topic.partitions) {
        lagging
            .extend(partition.replica_nodes.iter().filter(|id| !partition.isr_nodes.contains(id)));
    }
    if lagging.is_empty() {
        return Ok(EvictionVerdict::default());
    }
    let obstacle = |id: &i32| Some(format!("without node {id}, {}", survey.check(*id).obstacle()?));
    Ok(EvictionVerdict {
        obstacle: call.nodes.iter().find_map(obstacle),
        lagging: call
            .nodes
            .iter()
            .copied()
            .find(|id| lagging.contains(id) && obstacle(id).is_none()),
    })
}

pub(super) async fn release(io: &Io, call: Release) -> Result<(), Failure> {
    let admin = io.admin(&call.cluster)?;
    if !call.unregister {
        return reassignment::set_cordon(&admin, call.node, false).await.map_err(kafka_error);
    }
    reassignment::uncordon_absent(&admin, call.node).await.map_err(kafka_error)?;
    unless(ErrorCode::BrokerIdNotRegistered, admin.unregister_broker(call.node).await)?;
    if call.is_retired {
        admin.unregister_controller_if_any(call.node).await.map_err(kafka_error)?;
    }
    Ok(())
}

pub(super) async fn handshake(io: &Io, call: Handshake) -> Result<(), Failure> {
    let client = io.client(call.address, call.identity, call.trusted)?;
    client.any().await.map(drop).map_err(kafka_error)
}
