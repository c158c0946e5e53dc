//! `kafka-share-groups --delete` and `--delete-offsets`.

use client_core::Error as ClientError;
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use crate::error::Error;
use crate::exception::{class_of, message, shown};
use crate::group_tool::Context;
use crate::java::hash_order;
use crate::table::padded;

/// Deletes the groups. Skips groups of other types and those with members.
pub(super) async fn groups(context: &mut Context<'_>) -> Result<(), Error> {
    let there = context.listed(&[], &[]).await?;
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    for group in context.groups().await? {
        let problem = match there.iter().find(|listed| listed.group_id == group) {
            None => {
                let class = class_of(ErrorCode::GroupIdNotFound);
                Some(format!("{class}: Group '{group}' is not a share group."))
            }
            Some(listed) if &*listed.group_state != "Empty" => {
                let class = class_of(ErrorCode::NonEmptyGroup);
                Some(format!("{class}: Share group '{group}' is not EMPTY."))
            }
            Some(_) => context.admin.delete_group(&group).await.err().map(|error| shown(&error)),
        };
        match problem {
            None => done.push(group),
            Some(problem) => failed.push((group, problem)),
        }
    }
    let done = hash_order(done, |group| group);
    let done = done.iter().map(|name| format!("'{name}'")).collect::<Vec<_>>().join(", ");
    if failed.is_empty() {
        let text = format!("Deletion of requested share groups ({done}) was successful.");
        return Ok(context.terminal.print(text)?);
    }
    context.tell_error("Deletion of some share groups failed:")?;
    for (group, problem) in hash_order(failed, |failed| &failed.0) {
        let text = format!("* Group '{group}' could not be deleted due to: {problem}");
        context.terminal.print(text)?;
    }
    if !done.is_empty() {
        let text = format!("\nThese share groups were deleted successfully: {done}");
        context.terminal.print(text)?;
    }
    Ok(())
}

/// Deletes a group's offsets for topics.
pub(super) async fn offsets(context: &mut Context<'_>) -> Result<(), Error> {
    let group = Str::copy_from(context.given.one("group")?.unwrap_or_default());
    let mut topics: Vec<Str> =
        context.given.all("topic").iter().map(|topic| Str::copy_from(topic)).collect();
    topics.shared_sort();
    topics.dedup();
    let rows: Vec<(Str, Option<String>)> =
        match context.admin.delete_share_group_offsets(&group, &topics).await {
            Ok(results) => {
                let text = |error: ClientError| message(&error);
                results.into_iter().map(|(topic, result)| (topic, result.err().map(text))).collect()
            }
            Err(error) => {
                let is_known = matches!(
                    &error,
                    ClientError::Refused {
                        code: ErrorCode::InvalidGroupId
                            | ErrorCode::GroupIdNotFound
                            | ErrorCode::GroupAuthorizationFailed
                            | ErrorCode::NonEmptyGroup,
                        ..
                    }
                );
                context.tell_error(if is_known {
                    message(&error)
                } else {
                    format!("Encounter some unknown error: {}", shown(&error))
                })?;
                topics.into_iter().map(|topic| (topic, Some(message(&error)))).collect()
            }
        };
    let width = rows.iter().map(|(topic, _)| topic.chars().count()).max().unwrap_or(0).max(15);
    context.terminal.print(format!("\n{}", padded([("TOPIC", width), ("STATUS", 0)])))?;
    for (topic, problem) in rows {
        let status = problem.map_or_else(|| "Successful".to_owned(), |p| format!("Error: {p}"));
        context.terminal.print(padded([(&*topic, width), (&*status, 0)]))?;
    }
    Ok(())
}
