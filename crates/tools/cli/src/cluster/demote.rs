//! `ottla cluster demote` and `promote`: take the leaderships off a running broker, and allow them
//! again.

use std::time::Duration;

use client_core::{Admin, ClusterHealth, check};
use kafka_tools::error::Error;
use system_topics::hidden::{DEGRADED_PREFIX, DEMOTED_PREFIX};
use wire::Str;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{IncrementalAlterConfigsRequest, MetadataRequest};

use super::super::Context;
use super::super::show::printable;
use super::{PAUSE, abridged, print};

/// How long the controller may take without moving a leader.
const MOVE_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const BROKER_RESOURCE: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(super) async fn demote(id: i32, reason: &str, context: &mut Context<'_>) -> Result<(), Error> {
    let (admin, env) = (context.admin.clone(), context.env.clone());
    let health = health(&admin, id).await?;
    // A controller that does not know the setting stores it without effect. One that does rejects
    // it for a broker that is not registered.
    let probe = vec![change(DEMOTED_PREFIX, i32::MAX, Some(reason))];
    match alter(&admin, health.reporter, probe, true).await {
        Ok(()) => return Err(unsupported("the active controller")),
        Err(client_core::Error::Refused { code, .. }) if !code.is_retriable() => {}
        Err(error) => return Err(error.into()),
    }
    alter(&admin, health.reporter, vec![change(DEMOTED_PREFIX, id, Some(reason))], false).await?;
    print(context, &format!("Demoted broker {id}. Undo this with `ottla cluster promote {id}`."))?;
    context.terminal.flush()?;
    let mut led = leaderships(&admin, &health, id).await?;
    let (mut fewest, mut deadline) = (led.movable.len(), env.now() + MOVE_TIMEOUT);
    while !led.movable.is_empty() && env.now() < deadline {
        env.sleep(PAUSE).await;
        led = leaderships(&admin, &health, id).await?;
        if led.movable.len() < fewest {
            (fewest, deadline) = (led.movable.len(), env.now() + MOVE_TIMEOUT);
        }
    }
    if !led.stuck.is_empty() {
        let names = abridged(&led.stuck);
        print(
            context,
            &format!("It still leads {names}: no healthy in-sync replica can take over."),
        )?;
    }
    if !led.movable.is_empty() {
        return Err(Error::Refused(format!(
            "broker {id} still leads {} after {MOVE_TIMEOUT:?}; check the active controller's log",
            abridged(&led.movable)
        )));
    }
    if led.stuck.is_empty() { print(context, "It leads no partitions.") } else { Ok(()) }
}

pub(super) async fn promote(id: i32, context: &mut Context<'_>) -> Result<(), Error> {
    let health = health(&context.admin, id).await?;
    let changes = vec![change(DEMOTED_PREFIX, id, None), change(DEGRADED_PREFIX, id, None)];
    alter(&context.admin, health.reporter, changes, false).await?;
    print(context, &format!("Broker {id} may lead partitions again."))?;
    let Some(fault) = health.degraded.get(&id) else { return Ok(()) };
    print(context, &format!("It is degraded again if this persists: {}.", printable(fault)))
}

/// Returns the report of another broker than `id` if possible, since that one may hang. The
/// reporter gets all further requests.
async fn health(admin: &Admin, id: i32) -> Result<ClusterHealth, Error> {
    let brokers = admin.describe_cluster(true).await?.brokers;
    if !brokers.iter().any(|it| it.broker_id == id) {
        return Err(Error::Refused(format!(
            "broker {id} does not exist; list the brokers with `ottla cluster`"
        )));
    }
    let mut running: Vec<i32> =
        brokers.iter().filter(|it| !it.is_fenced).map(|it| it.broker_id).collect();
    running.retain(|other| *other != id);
    if let Ok(Some(health)) = admin.cluster_health(running.clone()).await {
        return Ok(health);
    }
    running.push(id);
    admin.cluster_health(running).await?.ok_or_else(|| unsupported("this cluster"))
}

fn unsupported(what: &str) -> Error {
    Error::Refused(format!(
        "{what} cannot demote brokers: it runs Apache Kafka, or an older version of Ottla"
    ))
}

fn change(prefix: &str, id: i32, value: Option<&str>) -> AlterableConfig {
    AlterableConfig {
        name: Str::from(format!("{prefix}{id}")),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(Str::copy_from),
        ..AlterableConfig::default()
    }
}

async fn alter(
    admin: &Admin,
    via: i32,
    configs: Vec<AlterableConfig>,
    validate_only: bool,
) -> Result<(), client_core::Error> {
    let resources = vec![AlterConfigsResource {
        resource_type: BROKER_RESOURCE,
        configs,
        ..Default::default()
    }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
    let response = admin.cluster().broker(via).await?.call(&request).await?;
    response.responses.iter().try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
}

/// The names of the partitions that a broker leads.
#[derive(Default)]
struct Leaderships {
    movable: Vec<String>,
    stuck: Vec<String>,
}

async fn leaderships(admin: &Admin, health: &ClusterHealth, id: i32) -> Result<Leaderships, Error> {
    let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let response = admin.cluster().broker(health.reporter).await?.call(&request).await?;
    let can_lead = |other: &i32| *other != id && !health.in_effect.contains(other);
    let mut led = Leaderships::default();
    for topic in response.topics {
        let name = topic.name.unwrap_or_default();
        for partition in topic.partitions.iter().filter(|it| it.leader_id == id) {
            let is_movable = partition.isr_nodes.iter().any(can_lead);
            let list = if is_movable { &mut led.movable } else { &mut led.stuck };
            list.push(format!("{name}-{}", partition.partition_index));
        }
    }
    Ok(led)
}
