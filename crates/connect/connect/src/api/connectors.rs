//! Operations on connectors and their tasks.

use std::collections::BTreeMap;

use bytes::Bytes;
use change_history::HIDDEN;
use connect_client::{ConnectorInfo, ConnectorSlots, ConnectorStatus, Expanded, PartStatus};
use connector::{JsonObject, Settings};
use security::Operation;
use serde::{Deserialize, Serialize};
use web::url::encode;
use web::{Method, Response};

use super::answers::{Message, created, empty, json};
use super::call::Call;
use super::caller::{ALL, denied, owner_of};
use crate::Properties;
use crate::error::ApiError;
use crate::herder::{Herder, Restart, target_of};
use crate::json_config::{ConfigPatch, JsonConfig};
use crate::owner::{OWNER, OWNER_IMPLIED, remove_marks};
use crate::review::review;
use crate::secrets::is_secret;
use crate::store::{SEALED_CONFIG, Target, TaskId};
use crate::validate::Depth;

type Answer = Result<Response, ApiError>;

/// The caller's operations on each connector.
async fn operations(call: &Call, names: &[String]) -> Result<Vec<i32>, ApiError> {
    match &call.caller {
        Some(caller) => caller.operations(&call.herder, names).await,
        None => Ok(vec![ALL; names.len()]),
    }
}

/// An error can quote settings and records, so only who may read the config gets its text.
fn redacted(call: &Call, mut status: ConnectorStatus, operations: i32) -> ConnectorStatus {
    if !Operation::DescribeConfigs.is_in(operations) {
        status.connector.trace = None;
        status.tasks.iter_mut().for_each(|task| task.status.trace = None);
    }
    for task in &mut status.tasks {
        remove_unrequested(call, &mut task.status);
    }
    status
}

/// Makes the config of a connector, or of one of its tasks, what its user has sent. Only who may
/// change it gets its secrets.
fn as_sent(call: &Call, config: &mut Properties, stored: &Properties, operations: i32) {
    remove_marks(config, stored);
    if Operation::AlterConfigs.is_in(operations) {
        return;
    }
    let defined = call.herder.plugin(stored).map(|it| it.connector().settings());
    for (name, value) in config.iter_mut() {
        if is_secret(name, value, defined.unwrap_or_default()) {
            HIDDEN.clone_into(value);
        }
    }
}

fn shown(call: &Call, mut info: ConnectorInfo, operations: i32) -> ConnectorInfo {
    let stored = info.config.clone();
    as_sent(call, &mut info.config, &stored, operations);
    info
}

/// The operations that decide what the response to a change shows. Its sender knows the secrets,
/// unless they come from the change history.
async fn sender_operations(call: &Call, name: &str, depth: Depth) -> Result<i32, ApiError> {
    if depth != Depth::Undo {
        return Ok(ALL);
    }
    Ok(operations(call, &[name.to_owned()]).await?.pop().unwrap_or(0))
}

/// Clients that bind Kafka's status classes fail on an unknown field, so each has to be asked for.
fn remove_unrequested(call: &Call, status: &mut PartStatus) {
    let wants = |name: &str| call.query.all("expand").any(|it| it == name);
    status.skipped = status.skipped.filter(|_| wants("skipped"));
    status.exactly_once = status.exactly_once.filter(|_| wants("runtime"));
}

async fn own_operations(call: &Call) -> Result<i32, ApiError> {
    Ok(operations(call, &[call.argument(0).to_owned()]).await?.pop().unwrap_or(0))
}

pub(super) async fn list(call: Call) -> Answer {
    let names = call.herder.names();
    let operations = operations(&call, &names).await?;
    let visible = names.into_iter().zip(operations).filter(|it| Operation::Describe.is_in(it.1));
    let expand: Vec<&str> = call.query.all("expand").collect();
    if expand.is_empty() {
        return json(200, &Vec::from_iter(visible.map(|(name, _)| name)));
    }
    let mut all = BTreeMap::new();
    for (name, operations) in visible {
        // One that has just gone, or has not begun, is left out.
        let status = expand.contains(&"status").then(|| call.herder.status(&name)).transpose();
        let info = expand.contains(&"info").then(|| call.herder.info(&name)).transpose();
        if let (Ok(status), Ok(info)) = (status, info) {
            let mut info = info.map(|it| shown(&call, it, operations));
            let status = status.map(|it| redacted(&call, it, operations));
            if let Some(info) =
                info.as_mut().filter(|_| !Operation::DescribeConfigs.is_in(operations))
            {
                info.config
                    .retain(|setting, _| ["name", "connector.class"].contains(&setting.as_str()));
            }
            all.insert(name, Expanded { status, info, runtime: None });
        }
    }
    json(200, &all)
}

#[derive(Deserialize)]
struct New {
    #[serde(default)]
    name: Option<String>,
    #[serde(default)]
    config: JsonConfig,
    #[serde(default)]
    initial_state: Option<String>,
}

/// Checks the config of a user's connector, and gives it its owner.
async fn owned(call: &Call, name: &str, mut config: Properties) -> Result<Properties, ApiError> {
    if let Some(sealed) = config.shift_remove(SEALED_CONFIG) {
        // The response has the config.
        if let Some(caller) = &call.caller {
            caller.require(&call.herder, Operation::DescribeConfigs, name).await?;
        }
        config = call.herder.worker().configs().unseal(name, &sealed)?;
    } else if let Ok(existing) = call.herder.existing(name) {
        crate::copy::check_columns(&existing, &config)?;
    }
    if let Some(caller) = &call.caller {
        caller.check_settings(&call.herder, &config)?;
        let is_implied =
            config.shift_remove(OWNER_IMPLIED).is_some() || !config.contains_key(OWNER);
        caller
            .set_owner(&call.herder, &mut config, call.herder.existing(name).ok().as_deref())
            .await?;
        // A tenant's worker rejects a setting that it does not know.
        let is_known = call.herder.worker().settings().are_nodes_upgraded();
        if is_implied && is_known && config.contains_key(OWNER) {
            config.insert(OWNER_IMPLIED.to_owned(), "true".to_owned());
        }
    }
    Ok(config)
}

/// Only the change history has a sealed config.
fn depth_of(config: &Properties) -> Depth {
    if config.contains_key(SEALED_CONFIG) { Depth::Undo } else { Depth::Connect }
}

pub(super) async fn create(call: Call) -> Answer {
    let New { name, config: JsonConfig(config), initial_state } = call.json()?;
    let name = name.or_else(|| config.get("name").cloned()).unwrap_or_default();
    let target = target_of(initial_state.as_deref())?;
    if let Some(caller) = &call.caller {
        caller.require(&call.herder, Operation::Create, &name).await?;
    }
    let depth = depth_of(&config);
    let config = owned(&call, &name, config).await?;
    let (_, info) = call.herder.put(&name, config, (target, false), depth).await?;
    if depth == Depth::Undo {
        call.herder.adopt_offsets(&name).await?;
    }
    let info = shown(&call, info, sender_operations(&call, &name, depth).await?);
    created(format!("/connectors/{}", encode(&name)), &info)
}

pub(super) async fn show(call: Call) -> Answer {
    let info = call.herder.info(call.argument(0))?;
    json(200, &shown(&call, info, own_operations(&call).await?))
}

pub(super) async fn config(call: Call) -> Answer {
    let info = call.herder.info(call.argument(0))?;
    json(200, &shown(&call, info, own_operations(&call).await?).config)
}

pub(super) async fn put_config(call: Call) -> Answer {
    let name = call.argument(0);
    let JsonConfig(config) = call.json()?;
    let depth = depth_of(&config);
    let config = owned(&call, name, config).await?;
    let (is_new, info) = call.herder.put(name, config, (None, true), depth).await?;
    if is_new && depth == Depth::Undo {
        call.herder.adopt_offsets(name).await?;
    }
    let info = shown(&call, info, sender_operations(&call, name, depth).await?);
    if is_new { created(format!("/connectors/{}", encode(name)), &info) } else { json(200, &info) }
}

pub(super) async fn patch_config(call: Call) -> Answer {
    let name = call.argument(0);
    let mut config = Properties::clone(&*call.herder.existing(name)?);
    let ConfigPatch(changes) = call.json()?;
    for (setting, value) in changes {
        if setting == OWNER {
            config.shift_remove(OWNER_IMPLIED);
        }
        match value {
            Some(value) => _ = config.insert(setting, value),
            None => _ = config.shift_remove(&setting),
        }
    }
    let config = owned(&call, name, config).await?;
    let (_, info) = call.herder.put(name, config, (None, true), Depth::Connect).await?;
    json(200, &shown(&call, info, ALL))
}

pub(super) async fn delete(call: Call) -> Answer {
    call.herder.delete(call.argument(0)).await?;
    Ok(empty(204))
}

/// The slots of the connector, without those of deleted ones on which the caller lacks `operation`.
async fn permitted_slots(call: &Call, operation: Operation) -> Result<ConnectorSlots, ApiError> {
    let name = call.argument(0);
    let mut found = call.herder.slots_of(name).await?;
    let Some(caller) = &call.caller else { return Ok(found) };
    let all = std::mem::take(&mut found.slots);
    let has_slots = !all.is_empty();
    for slot in all {
        let config = call.herder.left_config(name, &slot.identity).unwrap_or_default();
        if slot.is_in_use || caller.may_on_deleted(&call.herder, operation, name, &config).await? {
            found.slots.push(slot);
        }
    }
    if has_slots && found.slots.is_empty() && call.herder.existing(name).is_err() {
        return Err(denied(operation, name));
    }
    Ok(found)
}

pub(super) async fn slots(call: Call) -> Answer {
    json(200, &Box::pin(permitted_slots(&call, Operation::DescribeConfigs)).await?)
}

pub(super) async fn drop_slots(call: Call) -> Answer {
    let keeps = call.flag("keepSlot");
    let found = Box::pin(permitted_slots(&call, Operation::Delete)).await?;
    let mut dropped = Box::pin(call.herder.drop_left_slots(call.argument(0), found, keeps)).await?;
    if !Operation::DescribeConfigs.is_in(own_operations(&call).await?) {
        dropped.slots.iter_mut().for_each(|it| it.identity.clone_from(&it.name));
    }
    json(200, &dropped)
}

#[derive(Serialize)]
struct Reviewed {
    #[serde(flatten)]
    status: ConnectorStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The cause for each table without which the tasks go on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    failed_tables: BTreeMap<String, String>,
}

pub(super) async fn status(call: Call) -> Answer {
    let operations = own_operations(&call).await?;
    let name = call.argument(0);
    let status = redacted(&call, call.herder.status(name)?, operations);
    let is_wanted = call.query.all("expand").any(|it| it == "runtime")
        && Operation::DescribeConfigs.is_in(operations);
    let warnings = if is_wanted { ignored_settings(&call.herder, name)? } else { Vec::new() };
    let failed_tables = if is_wanted { call.herder.failed_tables(name) } else { BTreeMap::new() };
    let config = call.herder.existing(name)?;
    let has_owner = is_wanted && owner_of(&call.herder, &config).is_some();
    let owner = config.get(OWNER).filter(|_| has_owner).cloned();
    json(200, &Reviewed { status, owner, warnings, failed_tables })
}

/// A warning for each setting of a connector that has no effect.
fn ignored_settings(herder: &Herder, name: &str) -> Result<Vec<String>, ApiError> {
    let config = herder.existing(name)?;
    let Some(plugin) = herder.plugin(&config) else { return Ok(Vec::new()) };
    let worker = herder.worker();
    let settings = (&worker.settings().all, &Settings::from_iter(config.iter()));
    let found = review(worker.catalogue(), plugin, settings);
    Ok(found.unknown.iter().map(ToString::to_string).collect())
}

pub(super) async fn pause(call: Call) -> Answer {
    call.herder.set_target(call.argument(0), Target::Paused).await?;
    Ok(empty(202))
}

pub(super) async fn resume(call: Call) -> Answer {
    call.herder.set_target(call.argument(0), Target::Started).await?;
    Ok(empty(202))
}

pub(super) async fn stop(call: Call) -> Answer {
    call.herder.set_target(call.argument(0), Target::Stopped).await?;
    Ok(empty(204))
}

pub(super) async fn restart(call: Call) -> Answer {
    let name = call.argument(0);
    let restart =
        Restart { include_tasks: call.flag("includeTasks"), only_failed: call.flag("onlyFailed") };
    call.herder.restart(name, restart).await?;
    if restart.include_tasks || restart.only_failed {
        let operations = own_operations(&call).await?;
        return json(202, &redacted(&call, call.herder.status(name)?, operations));
    }
    Ok(empty(204))
}

pub(super) async fn tasks(call: Call) -> Answer {
    let name = call.argument(0);
    let mut tasks = call.herder.tasks(name)?;
    let stored = call.herder.existing(name)?;
    let operations = own_operations(&call).await?;
    tasks.iter_mut().for_each(|task| as_sent(&call, &mut task.config, &stored, operations));
    json(200, &tasks)
}

pub(super) fn task_of(call: &Call) -> Result<TaskId, ApiError> {
    let task = call.argument(1).parse().map_err(|_| ApiError::new(404, "HTTP 404 Not Found"))?;
    Ok(TaskId { connector: call.argument(0).to_owned(), task })
}

pub(super) async fn task_status(call: Call) -> Answer {
    let mut task = call.herder.task_status(&task_of(&call)?)?;
    if !Operation::DescribeConfigs.is_in(own_operations(&call).await?) {
        task.status.trace = None;
    }
    remove_unrequested(&call, &mut task.status);
    json(200, &task)
}

pub(super) async fn restart_task(call: Call) -> Answer {
    let id = task_of(&call)?;
    if let Some(peer) = call.herder.owner_elsewhere(&id).await? {
        let path = format!("/connectors/{}/tasks/{}/restart", encode(&id.connector), id.task);
        let request = (Method::POST, path.as_str(), call.query.clone());
        let is_in_node = call.herder.worker().settings().nodes.is_some();
        return super::forward(
            &call.herder,
            &peer,
            request,
            (call.forwarded_headers.clone(), Bytes::new()),
        )
        .await
        // A rebalance soon follows the loss of a node, and a restart is safe to repeat.
        .map_err(|error| if is_in_node { ApiError::new(409, error.message) } else { error });
    }
    call.herder.restart_task(&id).await?;
    Ok(empty(204))
}

/// Takes the tasks that the worker with the connector has made of it.
pub(super) async fn put_tasks(call: Call) -> Answer {
    call.herder.check_signature(&call.body, call.signature.as_deref())?;
    let name = call.argument(0);
    call.herder.existing(name)?;
    call.herder.put_tasks(name, call.json()?).await?;
    Ok(empty(204))
}

/// Fences earlier tasks of a source, before another worker starts one.
pub(super) async fn fence(call: Call) -> Answer {
    call.herder.check_signature(&call.body, call.signature.as_deref())?;
    call.herder.fence(call.argument(0)).await?;
    Ok(empty(204))
}

pub(super) async fn topics(call: Call) -> Answer {
    json(200, &call.herder.topics(call.argument(0))?)
}

pub(super) async fn reset_topics(call: Call) -> Answer {
    let name = call.argument(0);
    let worker = call.herder.worker();
    if !worker.settings().tracks_topics || !worker.settings().may_reset_topics {
        return Err(ApiError::new(403, "Topic tracking reset is disabled."));
    }
    call.herder.existing(name)?;
    worker.statuses().forget_topics(name).await?;
    Ok(empty(202))
}

pub(super) async fn offsets(call: Call) -> Answer {
    json(200, &call.herder.offsets(call.argument(0)).await?)
}

#[derive(Deserialize)]
struct Offsets {
    offsets: Vec<Offset>,
}

#[derive(Deserialize)]
struct Offset {
    partition: JsonObject,
    offset: Option<JsonObject>,
}

pub(super) async fn alter_offsets(call: Call) -> Answer {
    let Offsets { offsets } = call.json()?;
    if offsets.is_empty() {
        return Err(ApiError::bad(
            "Partitions / offsets need to be provided for an alter offsets request",
        ));
    }
    let changes = offsets.into_iter().map(|Offset { partition, offset }| (partition, offset));
    let name = call.argument(0);
    let message = call.herder.alter_offsets(name, Some(changes.collect())).await?;
    json(200, &Message { message: &message })
}

pub(super) async fn reset_offsets(call: Call) -> Answer {
    let name = call.argument(0);
    if call.herder.remove_left_offsets(name).await? {
        let message = "The offsets of this deleted connector have been removed successfully";
        return json(200, &Message { message });
    }
    let message = call.herder.alter_offsets(name, None).await?;
    json(200, &Message { message: &message })
}
