//! Plans and checks a definition of standard SQL without any effect, for a transaction that defers it.

use std::sync::Arc;

use client_core::{Cluster, check};
use sql::{CommandPlan, NewTopic, Plan};
use wire::messages::CreateTopicsRequest;
use wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wire::{ErrorCode, Str};

use super::command::{check_limit, check_ownership, check_runnable, permissions};
use super::dropped_topics::check_unprotected;
use super::sinks::check_columns;
use crate::commands::{Action, Entry, Snapshot};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::queries::written_topics;
use crate::session::Session;
use crate::standard::{Call, Severity};

const VALIDATION_TIMEOUT_MS: i32 = 30_000;

/// Returns the catalog after the definition, and its plan; `None` if it has nothing to do.
pub(crate) async fn rehearse(
    session: &Session,
    before: &Snapshot,
    call: &Call,
) -> Result<Option<(Snapshot, CommandPlan)>> {
    let Session { server, user, .. } = session;
    server.check_running()?;
    let mut plan = match session.plan_command(before, call, &mut facts::empty(user)).await? {
        Plan::Command(plan) => plan,
        Plan::Unchanged(message) => {
            session.notices.push(Severity::Notice, message);
            return Ok(None);
        }
        _ => return Err(ApiError::server("The statement is not a command")),
    };
    let action = Action::Statement(Box::new(plan.command.clone()));
    let mut entry = Entry::new(before.version, 0, &plan.id, action);
    entry.set_owner(user.owner());
    entry.properties.clone_from(session.properties());
    let (after, applied) =
        before.after(&entry, before.version, (&server.config.settings, &server.host))?;
    let started = applied.start.as_ref().map(|it| it.plan().map(Arc::as_ref)).transpose()?;
    for topic in started.into_iter().flat_map(written_topics) {
        server.check_writable("write to", topic)?;
        plan.writes.push(topic.clone());
    }
    plan.delete_topics.iter().try_for_each(|topic| server.check_writable("delete", topic))?;
    check_limit(session, &before.catalog, &after.catalog)?;
    check_ownership(user, before, &after.catalog).await?;
    // The topics of earlier definitions may not exist yet.
    for (operation, topic) in permissions(&plan) {
        user.require_by_name(operation, topic).await?;
    }
    user.require_delete(&plan.delete_topics, &plan.delete_subjects).await?;
    let written = applied.start.as_ref().and_then(|it| it.sink.as_deref());
    Box::pin(check_columns(session, &before.catalog, written)).await?;
    Box::pin(check_unprotected(session, &plan.delete_topics)).await?;
    Box::pin(session.check_new_names(&before.catalog, &after.catalog)).await?;
    if let Some(query) = &applied.start {
        after.catalog.check_reader(query)?;
    }
    session.owner_for(started).await?;
    check_runnable(session, started).await?;
    for topic in &plan.create_topics {
        Box::pin(check_creatable(&user.cluster, topic)).await?;
    }
    Ok(Some((after, plan)))
}

/// Fails if the controller would reject a topic. It checks the settings only under a free name, and the
/// topic of a relation that the transaction drops still has this one.
async fn check_creatable(cluster: &Cluster, topic: &NewTopic) -> Result<()> {
    let mut outcome = validate(cluster, topic, &topic.name).await;
    let has_code = |outcome: &Result<(), client_core::Error>, wanted: ErrorCode| matches!(outcome, Err(client_core::Error::Refused { code, .. }) if *code == wanted);
    if has_code(&outcome, ErrorCode::TopicAlreadyExists) {
        let free = format!("{}-{:08x}", topic.name, cluster.env().random().u64() as u32);
        outcome = validate(cluster, topic, &free).await;
        // These are faults of the other name.
        if has_code(&outcome, ErrorCode::TopicAuthorizationFailed)
            || has_code(&outcome, ErrorCode::InvalidTopicException)
        {
            return Ok(());
        }
    }
    let attempt = format!("Failed to create topic '{}'", topic.name);
    outcome.map_err(|error| ApiError::from(error).context(&attempt))
}

async fn validate(
    cluster: &Cluster,
    topic: &NewTopic,
    name: &str,
) -> Result<(), client_core::Error> {
    let configs = topic.configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: Str::copy_from(name),
        value: Some(Str::copy_from(value)),
        ..CreatableTopicConfig::default()
    });
    let topic = CreatableTopic {
        name: Str::copy_from(name),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas.unwrap_or(-1),
        configs: configs.collect(),
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: VALIDATION_TIMEOUT_MS,
        validate_only: true,
        ..CreateTopicsRequest::default()
    };
    let results = cluster.call(&request).await?.topics;
    results.iter().try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
}
