//! `kafka-share-groups --reset-offsets`.

use client_core::Error as ClientError;
use wire::{ErrorCode, Str};

use crate::error::Error;
use crate::exception::message;
use crate::group_tool::Context;

/// Checks that the group has no members.
///
/// # Errors
/// It has members, or cannot be described.
pub(super) async fn check(context: &mut Context<'_>) -> Result<(), Error> {
    let group = group(context)?;
    let state = match context.admin.describe_share_group(&group).await {
        Ok(described) => described.group_state,
        // A group may get its start offsets before it has its first member.
        Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => return Ok(()),
        Err(error) => return Err(Error::Refused(message(&error))),
    };
    match &*state {
        "Empty" | "Dead" => Ok(()),
        _ => Err(Error::Refused(format!("Share group '{group}' is not empty."))),
    }
}

fn group(context: &Context<'_>) -> Result<Str, Error> {
    Ok(Str::copy_from(context.given.one("group")?.unwrap_or_default()))
}

/// Sets the start offsets of a group, or shows the new ones.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let group = group(context)?;
    let partitions = if context.given.has("topic") {
        Box::pin(context.existing_partitions()).await?
    } else if context.given.has("from-file") {
        Vec::new()
    } else {
        context.admin.share_group_offsets(&group).await?.into_keys().collect()
    };
    let offsets = Box::pin(context.new_offsets(&group, partitions)).await?.unwrap_or_default();
    if context.given.has("execute") {
        context.admin.alter_share_group_offsets(&group, &offsets).await?;
    }
    if context.given.has("export") {
        context.export_offsets(&[(group, offsets)])
    } else {
        context.show_offsets(&[(group, offsets)], (15, 15))
    }
}
