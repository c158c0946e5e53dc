//! `ottla trash restore`.

use std::collections::BTreeSet;

use client_core::{Admin, DeletedTopic, RecordRestore, Undone};
use futures_util::future::join_all;
use kafka_tools::error::Error;
use wire::{ErrorCode, Str, Uuid};

use super::{
    Kinds, is_pattern, no_deleted_topic, not_in_trash, reject_unknown_option, removed_records,
    selects,
};
use crate::Context;
use crate::outcomes::Outcomes;
use crate::show::{counted, printable};

/// The most topics that are restored at a time.
const PARALLEL_RESTORES: usize = 100;

/// The options of `ottla trash restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreOptions {
    /// A topic name, a pattern in which `*` matches any characters, or the ID of a deleted topic.
    // Not one list with `more`: a list that allows hyphens would take the options after it too.
    #[arg(allow_hyphen_values = true)]
    topic: String,
    /// Further names, patterns or IDs. All are restored together.
    more: Vec<String>,
    #[command(flatten)]
    kinds: Kinds,
    /// Undoes all removals of a topic's records, not only the last. It implies `--records`.
    #[arg(long, conflicts_with = "topics")]
    all: bool,
    /// Restores a deleted topic under another name.
    #[arg(long = "as", value_name = "NAME", conflicts_with_all = ["more", "records", "all"])]
    new_name: Option<String>,
    /// If the name is in use, appends that topic's records to the restored ones, and replaces it.
    #[arg(long, conflicts_with_all = ["new_name", "more", "records", "all"])]
    append: bool,
    /// Appends although consumer groups are reading the topic. They may skip records.
    #[arg(long, requires = "append")]
    force: bool,
}

pub(super) async fn run(options: RestoreOptions, context: &mut Context<'_>) -> Result<(), Error> {
    let RestoreOptions { topic, more, kinds, all, new_name, append, force } = options;
    reject_unknown_option(&topic, &more)?;
    let kinds = Kinds { records: kinds.records || all, ..kinds };
    let mut deleted = context.admin.list_trash().await?.topics;
    deleted.retain(|_| !kinds.records);
    if append || new_name.is_some() {
        return restore_one(context, &deleted, &topic, new_name, force).await;
    }
    let mut outcomes = Outcomes::default();
    let mut names = BTreeSet::new();
    for wanted in std::iter::once(topic).chain(more) {
        let found = expand(context, &deleted, &wanted, kinds).await;
        outcomes.check(context, &wanted, found.map(|it| names.extend(it)));
    }
    let (mut topics, mut of_records) = (Vec::new(), Vec::new());
    for name in names {
        match find_one(&deleted, &name) {
            Ok(Some(topic)) if topics.contains(&topic) => {}
            Ok(Some(topic)) => topics.push(topic),
            Ok(None) if kinds.records && !name.is_empty() => of_records.push(name),
            Ok(None) => {
                let error = no_deleted_topic(context, &name, "restore").await;
                outcomes.check(context, &name, Err(error));
            }
            Err(error) => outcomes.check(context, &name, Err(error)),
        }
    }
    for some in topics.chunks(PARALLEL_RESTORES) {
        let restores = some.iter().map(|it| restore_topic(&context.admin, it.id, &it.name));
        let results = join_all(restores).await;
        for (topic, result) in some.iter().zip(results) {
            outcomes.report(context, &topic.name, result);
        }
    }
    let undone = if all { Undone::All } else { Undone::LastOnce };
    for some in of_records.chunks(PARALLEL_RESTORES) {
        restore_records_of(context, some, undone, &mut outcomes).await;
    }
    outcomes.finish()
}

/// The names that a pattern matches in the trash. Any other word stands for itself.
async fn expand(
    context: &mut Context<'_>,
    deleted: &[DeletedTopic],
    wanted: &str,
    kinds: Kinds,
) -> Result<Vec<String>, Error> {
    if !is_pattern(wanted) {
        return Ok(vec![wanted.to_owned()]);
    }
    let topics = deleted.iter().filter(|it| !it.is_held && selects(wanted, it));
    let mut names = Vec::from_iter(topics.map(|it| it.name.to_string()));
    if !kinds.topics {
        let records = removed_records(context, wanted).await?.into_iter();
        let records = records.filter(|it| !it.partitions.is_empty());
        let of_records = Vec::from_iter(records.map(|it| it.topic.to_string()));
        if kinds.records {
            names = of_records;
        } else if !of_records.is_empty() {
            let hint = format!(
                "the removed records of {}; to restore those, add `--records`",
                counted(of_records.len() as i64, "topic")
            );
            let pattern = printable(wanted);
            if names.is_empty() {
                return Err(Error::Refused(format!(
                    "{pattern} matches no deleted topic, only {hint}"
                )));
            }
            context.terminal.print_error(format!("{pattern} also matches {hint}"));
        }
    }
    if names.is_empty() { Err(not_in_trash(wanted)) } else { Ok(names) }
}

fn find_one<'a>(
    deleted: &'a [DeletedTopic],
    wanted: &str,
) -> Result<Option<&'a DeletedTopic>, Error> {
    let found = Vec::from_iter(deleted.iter().filter(|it| selects(wanted, it)));
    if found.len() > 1 {
        return Err(Error::Refused(format!(
            "{} deleted topics had the name {wanted}; use an ID from `ottla trash list`",
            found.len()
        )));
    }
    Ok(found.first().copied())
}

/// Restores a topic as `new_name`. Without one, it appends the topic that has its name now.
async fn restore_one(
    context: &mut Context<'_>,
    deleted: &[DeletedTopic],
    wanted: &str,
    new_name: Option<String>,
    force: bool,
) -> Result<(), Error> {
    if is_pattern(wanted) {
        return Err(Error::Refused("--as and --append take one topic, not a pattern".to_owned()));
    }
    if new_name.is_none()
        && let Some(id) = context.admin.unfinished_append(wanted).await?
    {
        return restore_appending(context, id, &Str::copy_from(wanted), force).await;
    }
    let topic = find_one(deleted, wanted)?.ok_or_else(|| not_in_trash(wanted))?;
    let Some(new_name) = new_name else {
        let name = topic.name.strip_suffix(system_topics::appending::OLD);
        let name = name.map_or_else(|| topic.name.clone(), Str::copy_from);
        return restore_appending(context, topic.id, &name, force).await;
    };
    let line = restore_topic(&context.admin, topic.id, &Str::from(new_name)).await?;
    context.terminal.print_error(line);
    Ok(())
}

async fn restore_appending(
    context: &mut Context<'_>,
    id: Uuid,
    name: &Str,
    force: bool,
) -> Result<(), Error> {
    if !force && let Some(text) = context.admin.append_conflict(name).await? {
        return Err(Error::Refused(format!("{text}; or add --force")));
    }
    let appended = counted(context.admin.restore_topic_appending(id, name, false).await?, "record");
    context.terminal.print_error(format!("restored {name}, and appended {appended}"));
    Ok(())
}

async fn restore_topic(admin: &Admin, id: Uuid, name: &Str) -> Result<String, Error> {
    match admin.restore_topic(id, name, false).await {
        Ok(()) => Ok(format!("restored {name}")),
        Err(client_core::Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {
            let records = admin.plan_record_restore(Some(name.as_str()), Undone::Last).await;
            let hint = if records.is_ok_and(|it| !it.is_empty()) {
                "; for the removed records of that topic, add `--records`"
            } else {
                ""
            };
            Err(Error::Refused(format!(
                "another topic has the name {name}; add `--append` or `--as NAME`, or delete it{hint}"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

async fn restore_records_of(
    context: &mut Context<'_>,
    names: &[String],
    undone: Undone,
    outcomes: &mut Outcomes,
) {
    let admin = context.admin.clone();
    let plans =
        join_all(names.iter().map(|it| admin.plan_record_restore(Some(it.as_str()), undone)));
    let mut planned = Vec::new();
    for (name, plans) in names.iter().zip(plans.await) {
        match plans {
            Ok(plans) => {
                plans.iter().for_each(|it| context.terminal.print_error(it.to_string()));
                planned.push((name, plans));
            }
            Err(error) => outcomes.check(context, name, Err(error.into())),
        }
    }
    let restores = planned.iter().map(|(name, plans)| restore_records(&admin, name, undone, plans));
    for ((name, plans), result) in planned.iter().zip(join_all(restores).await) {
        let result = result.and_then(|line| match plans.as_slice() {
            [] if undone == Undone::All => Err(Error::Refused(format!(
                "{}; a former leader restores any records that a retention removed only there",
                not_in_trash(name)
            ))),
            [] => Err(Error::Refused(format!(
                "the last removal of {} is undone, or not in the trash; for earlier ones, add `--all`",
                printable(name)
            ))),
            _ => Ok(line),
        });
        outcomes.report(context, name, result);
    }
}

/// Carries out the plans of one topic, and returns the line that says so. Without any, [`Undone::All`]
/// still reaches a former leader, which may have removed records that the leader has.
pub(super) async fn restore_records(
    admin: &Admin,
    topic: &str,
    undone: Undone,
    plans: &[RecordRestore],
) -> Result<String, Error> {
    if !plans.is_empty() || undone == Undone::All {
        admin.replan_and_restore_records(Some(topic), undone, plans).await?;
    }
    if plans.iter().any(|it| !it.is_possible() || it.restorable_offset > it.wanted_offset) {
        return Err(Error::Refused(format!("not all records of {topic} were restored")));
    }
    Ok(format!("restored the records of {topic}"))
}
