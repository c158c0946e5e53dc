//! `kafka-streams-groups --delete` and `--delete-offsets`.

use std::collections::BTreeMap;

use client_core::Error as ClientError;
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use super::internal_topics::{self, input_topics};
use crate::error::Error;
use crate::exception::{class_of, shown};
use crate::group_tool::Context;
use crate::java::hash_order;
use crate::table::padded;

/// Formats names with quotes, separated by commas.
fn quoted(names: &[Str]) -> String {
    names.iter().map(|name| &**name).collect::<Vec<_>>().join("', '")
}

/// Deletes the groups. Skips groups of other types and those with members.
pub(super) async fn groups(context: &mut Context<'_>) -> Result<(), Error> {
    let there = context.listed(&[], &[]).await?;
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    let mut internal: BTreeMap<Str, Vec<Str>> = BTreeMap::new();
    for group in context.groups().await? {
        let problem = match there.iter().find(|listed| listed.group_id == group) {
            None => Some(format!(
                "java.lang.IllegalArgumentException: Group '{group}' does not exist or is not a \
                 streams group."
            )),
            Some(listed) if &*listed.group_state != "Empty" => {
                let class = class_of(ErrorCode::NonEmptyGroup);
                Some(format!("{class}: Streams group '{group}' is not EMPTY."))
            }
            Some(_) => {
                if context.given.has("delete-all-internal-topics") {
                    let described = context.admin.describe_streams_group(&group).await?;
                    let topics = internal_topics::of(context, &described)?;
                    if !topics.is_empty() {
                        internal.insert(group.clone(), topics);
                    }
                }
                context.admin.delete_group(&group).await.err().map(|error| shown(&error))
            }
        };
        match problem {
            None => done.push(group),
            Some(problem) => failed.push((group, problem)),
        }
    }
    let done = hash_order(done, |group| group);
    let topics_failed = topics(context, &done, &internal).await?;
    tell(context, &done, failed)?;
    if internal.is_empty() || done.is_empty() {
        return Ok(());
    }
    if topics_failed.is_empty() {
        let with: Vec<Str> =
            done.iter().filter(|group| internal.contains_key(*group)).cloned().collect();
        let with = quoted(&with);
        context.terminal.print(format!(
            "Deletion of associated internal topics of the streams groups ('{with}') was successful."
        ))?;
        return Ok(());
    }
    context.terminal.print("Deletion of some associated internal topics failed:")?;
    for (group, problem) in topics_failed {
        context.terminal.print(format!(
            "* Internal topics of the streams group '{group}' could not be deleted due to: {problem}"
        ))?;
    }
    Ok(())
}

fn tell(context: &mut Context<'_>, done: &[Str], failed: Vec<(Str, String)>) -> Result<(), Error> {
    let names = quoted(done);
    if failed.is_empty() {
        let text = format!("Deletion of requested streams groups ('{names}') was successful.");
        return Ok(context.terminal.print(text)?);
    }
    context.tell_error("Deletion of some streams groups failed:")?;
    for (group, problem) in hash_order(failed, |failed| &failed.0) {
        let text = format!("* Group '{group}' could not be deleted due to: {problem}");
        context.terminal.print(text)?;
    }
    if !done.is_empty() {
        let text = format!("\nThese streams groups were deleted successfully: '{names}'.");
        context.terminal.print(text)?;
    }
    Ok(())
}

/// Deletes the internal topics of deleted groups. Returns the errors by group.
async fn topics(
    context: &mut Context<'_>,
    done: &[Str],
    internal: &BTreeMap<Str, Vec<Str>>,
) -> Result<Vec<(Str, String)>, Error> {
    let mut failed = Vec::new();
    for group in done {
        let Some(topics) = internal.get(group) else { continue };
        if let Err(error) = internal_topics::delete(context, topics).await {
            failed.push((group.clone(), shown(&error)));
        }
    }
    Ok(failed)
}

/// Deletes offsets of a group.
pub(super) async fn offsets(context: &mut Context<'_>) -> Result<(), Error> {
    let group = Str::copy_from(context.given.one("group")?.unwrap_or_default());
    let (partitions, missing) = if context.given.has("all-input-topics") {
        let described = context.admin.describe_streams_group(&group).await?;
        let inputs = input_topics(&described);
        let committed = context.admin.group_offsets(&group, None).await?;
        (committed.into_keys().filter(|(topic, _)| inputs.contains(&topic)).collect(), Vec::new())
    } else {
        context.partitions().await?
    };
    let unknown = ClientError::refused(ErrorCode::UnknownTopicOrPartition.code(), None);
    let mut rows: Vec<(Str, i32, Option<String>)> =
        missing.into_iter().map(|topic| (topic, -1, Some(shown(&unknown)))).collect();
    match context.admin.delete_group_offsets(&group, &partitions).await {
        Ok(results) => {
            if results.values().all(Result::is_ok) {
                let text = format!("Request succeeded for deleting offsets from group {group}.");
                context.terminal.print(text)?;
            } else {
                context.tell_error(
                    "Encountered some partition-level error, see the follow-up details.",
                )?;
            }
            let row = |((topic, at), result): ((Str, i32), Result<(), ClientError>)| {
                (topic, at, result.err().map(|error| shown(&error)))
            };
            rows.extend(results.into_iter().map(row));
        }
        Err(error) => {
            let text = match &error {
                ClientError::Refused { code, .. } => code.text().to_owned(),
                other => other.to_string(),
            };
            context.tell_error(text)?;
            let failed = partitions.into_iter();
            rows.extend(failed.map(|(topic, at)| (topic, at, Some(shown(&error)))));
        }
    }
    rows.shared_sort_by_key(|(topic, partition, _)| format!("{topic}{partition}"));
    let width = rows.iter().map(|row| row.0.chars().count()).max().unwrap_or(0).max(15);
    let header = padded([("TOPIC", width), ("PARTITION", 10), ("STATUS", 15)]);
    context.terminal.print(format!("\n{header}"))?;
    for (topic, partition, problem) in rows {
        let partition = if partition < 0 { "-".to_owned() } else { partition.to_string() };
        let status = problem.map_or_else(|| "Successful".to_owned(), |p| format!("Error: {p}"));
        context.terminal.print(padded([(&*topic, width), (&*partition, 10), (&*status, 15)]))?;
    }
    Ok(())
}
