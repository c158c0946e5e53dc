//! `kafka-streams-groups --reset-offsets`.

use client_core::Error as ClientError;
use wire::{ErrorCode, Str};

use super::internal_topics::{self, input_topics};
use crate::error::Error;
use crate::exception::shown;
use crate::group_tool::{Context, Offsets, no_scenario, usage};
use crate::java::hash_order;

/// Sets the offsets, or shows the new ones.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let groups = hash_order(context.groups().await?, |group| group);
    let mut done: Vec<(Str, Offsets)> = Vec::new();
    for group in groups {
        let described = context.admin.describe_streams_group(&group).await.map_err(|error| {
            let error = shown(&error);
            Error::Refused(format!("java.util.concurrent.ExecutionException: {error}"))
        })?;
        let state = &described.group_state;
        if !["Empty", "Dead"].contains(&&**state) {
            context.tell_error(format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current \
                 state is {state}."
            ))?;
            done.push((group, Offsets::new()));
            continue;
        }
        let inputs: Vec<Str> = input_topics(&described).into_iter().cloned().collect();
        let partitions = Box::pin(scope(context, &group, &inputs)).await?;
        let offsets = Box::pin(context.new_offsets(&group, partitions)).await?;
        let Some(offsets) = offsets else { return no_scenario() };
        if context.given.has("execute") {
            context.set_group_offsets(&group, &offsets).await?;
            let topics = if context.given.has("delete-all-internal-topics") {
                internal_topics::of(context, &described)?
            } else {
                let named = context.given.all("delete-internal-topic");
                named.iter().map(|name| Str::copy_from(name)).collect()
            };
            delete_topics(context, &group, &topics).await?;
        }
        done.push((group, offsets));
    }
    if context.given.has("export") {
        context.export_offsets(&done)
    } else {
        context.show_offsets(&done, (30, 30))
    }
}

/// Returns the partitions to reset.
async fn scope(
    context: &mut Context<'_>,
    group: &Str,
    inputs: &[Str],
) -> Result<Vec<(Str, i32)>, Error> {
    if context.given.has("all-input-topics") {
        let committed = context.admin.group_offsets(group, None).await?;
        return Ok(committed.into_keys().filter(|(topic, _)| inputs.contains(topic)).collect());
    }
    if !context.given.has("input-topic") {
        if context.given.has("from-file") {
            return Ok(Vec::new());
        }
        return usage(
            "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
        );
    }
    let partitions = context.existing_partitions().await?;
    let committed = context.admin.group_offsets(group, None).await?;
    if partitions.iter().all(|partition| committed.contains_key(partition)) {
        return Ok(partitions);
    }
    context.tell_error(format!("One or more topics are not part of the group '{group}'."))?;
    Ok(Vec::new())
}

async fn delete_topics(
    context: &mut Context<'_>,
    group: &Str,
    topics: &[Str],
) -> Result<(), Error> {
    if topics.is_empty() {
        return Ok(());
    }
    match internal_topics::delete(context, topics).await {
        Ok(()) => Ok(()),
        Err(ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => context
            .tell_error(format!(
                "Deleting internal topics for group '{group}' failed because the topics do not \
                 exist."
            )),
        Err(error) => {
            let error = shown(&error);
            context.tell_error(format!(
                "Deleting internal topics for group '{group}' failed due to {error}"
            ))
        }
    }
}
