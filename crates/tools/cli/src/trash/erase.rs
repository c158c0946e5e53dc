//! `ottla trash erase`.

use std::collections::BTreeSet;

use client_core::{Admin, DeletedTopic, RemovedRecords};
use kafka_tools::error::Error;
use wire::{Str, Uuid};

use super::copies::{self, Erased};
use super::list::{Entries, show};
use super::{
    Kinds, is_pattern, no_deleted_topic, not_in_trash, reject_unknown_option, removed_records,
    selects,
};
use crate::Context;
use crate::outcomes::Outcomes;

/// The options of `ottla trash erase`.
#[derive(Debug, clap::Args)]
pub struct EraseOptions {
    /// A topic name, a pattern in which `*` matches any characters, or the ID of a deleted topic.
    // Not one list with `more`: a list that allows hyphens would take the options after it too.
    #[arg(allow_hyphen_values = true, required_unless_present = "all")]
    topic: Option<String>,
    /// Further names, patterns or IDs.
    more: Vec<String>,
    #[command(flatten)]
    kinds: Kinds,
    /// Erases all deleted topics and removed records.
    #[arg(long, conflicts_with = "topic")]
    all: bool,
    /// Erases what a pattern matches. Without it, the command only shows that.
    #[arg(long)]
    execute: bool,
}

pub(super) async fn run(options: EraseOptions, context: &mut Context<'_>) -> Result<(), Error> {
    let EraseOptions { topic, more, kinds, all, execute } = options;
    reject_unknown_option(topic.as_deref().unwrap_or_default(), &more)?;
    let trash = context.admin.list_trash().await?;
    let mut wanted = Vec::from_iter(topic.into_iter().chain(more));
    let has_plan = wanted.iter().any(|it| is_pattern(it));
    wanted.extend(all.then(|| "*".to_owned()));
    let (entries, unknown) = select(context, &trash.topics, &wanted, kinds).await?;
    let is_named = |id: Uuid| wanted.iter().any(|it| it.parse().ok() == Some(id));
    if let Some(held) = entries.topics.iter().find(|it| it.is_held && !is_named(it.id)) {
        return Err(Error::Refused(format!(
            "{} is part of an unfinished append; finish that, or erase it by its ID {}",
            held.name, held.id
        )));
    }
    let is_shown = has_plan && !(entries.topics.is_empty() && entries.records.is_empty());
    if is_shown {
        show(context, &entries, trash.retention_ms)?;
    }
    let (mut outcomes, is_confirmed) = (Outcomes::default(), execute || !has_plan);
    let mut erased = Vec::new();
    for name in unknown.into_iter().filter(|_| !all) {
        let result = if !is_confirmed || is_pattern(name) {
            Err(not_in_trash(name))
        } else if kinds.records {
            erase_unlisted(&context.admin, name, &mut erased).await
        } else {
            Err(no_deleted_topic(context, name, "erase").await)
        };
        outcomes.report(context, name, result);
    }
    if is_confirmed {
        erased.extend(erase(context, &entries, &mut outcomes).await);
        copies::name(context, &erased).await?;
        if !kinds.topics {
            name_namesakes(context, &wanted, &entries).await;
        }
    } else if is_shown {
        return Err(Error::Refused("nothing was erased; add --execute".to_owned()));
    }
    outcomes.finish()
}

/// The entries to erase, and the words that select nothing.
async fn select<'a>(
    context: &Context<'_>,
    deleted: &[DeletedTopic],
    wanted: &'a [String],
    kinds: Kinds,
) -> Result<(Entries, Vec<&'a str>), Error> {
    let (mut entries, mut unknown) = (Entries::default(), Vec::new());
    let mut seen = BTreeSet::new();
    for word in wanted {
        let topics =
            Vec::from_iter(deleted.iter().filter(|it| !kinds.records && selects(word, it)));
        let mut records = Vec::new();
        if kinds.records || (!kinds.topics && is_pattern(word)) {
            records = removed_records(context, word).await?;
        }
        if topics.is_empty() && records.is_empty() {
            unknown.push(word.as_str());
        }
        entries.topics.extend(topics.into_iter().filter(|it| seen.insert(it.id)).cloned());
        entries.records.extend(records.into_iter().filter(|it| seen.insert(it.topic_id)));
    }
    Ok((entries, unknown))
}

/// Returns the entries that are erased.
async fn erase(
    context: &mut Context<'_>,
    entries: &Entries,
    outcomes: &mut Outcomes,
) -> Vec<Erased> {
    let admin = context.admin.clone();
    let mut erased = Vec::new();
    for records in &entries.records {
        let result = erase_records(&admin, records).await;
        if result.is_ok() {
            erased.push(Erased { name: records.topic.clone(), id: records.topic_id });
        }
        outcomes.report(context, &records.topic, result);
    }
    // All requests come first, so that the brokers remove the topics together.
    let mut requested = Vec::new();
    for topic in &entries.topics {
        requested.push(admin.erase_trash(topic.id).await);
    }
    for (topic, mut result) in entries.topics.iter().zip(requested) {
        if result.is_ok() {
            erased.push(Erased { name: topic.name.clone(), id: topic.id });
            result = admin.await_erased_topic(topic.id).await;
        }
        let name = format!("{} ({})", topic.name, topic.id);
        let line = result.map(|()| format!("erased {name}")).map_err(Error::from);
        outcomes.report(context, &name, line);
    }
    erased
}

/// Returns the line that reports the erasure.
pub(super) async fn erase_records(
    admin: &Admin,
    records: &RemovedRecords,
) -> Result<String, Error> {
    admin.erase_trashed_records(records.topic_id).await?;
    let pending = if records.is_shortened {
        ", and those that its shorter retention will remove"
    } else {
        ""
    };
    Ok(format!("erased the removed records of {}{pending}", records.topic))
}

/// Erases the records of a topic for which the trash lists none, and adds it to `erased`. Its first
/// segment may still have records that have left the trash, or never were in it.
async fn erase_unlisted(
    admin: &Admin,
    name: &str,
    erased: &mut Vec<Erased>,
) -> Result<String, Error> {
    let found = Erased::find(admin, &[Str::copy_from(name)]).await?.pop();
    let topic = found.ok_or_else(|| not_in_trash(name))?;
    admin.erase_trashed_records(topic.id).await?;
    erased.push(topic);
    Ok(format!("no broker lists removed records of {name}; erased any that are not listed"))
}

/// Says where a name has left the removed records of a deleted topic's namesake in the trash.
async fn name_namesakes(context: &mut Context<'_>, wanted: &[String], erased: &Entries) {
    let names = BTreeSet::from_iter(erased.topics.iter().map(|it| it.name.as_str()));
    for name in wanted.iter().filter(|it| names.contains(it.as_str())) {
        let is_erased = erased.records.iter().any(|it| it.topic.as_str() == name);
        if !is_erased && removed_records(context, name).await.is_ok_and(|it| !it.is_empty()) {
            context.terminal.print_error(format!(
                "the trash keeps the removed records of the current topic {name}; to erase them \
                 too, run `ottla trash erase {name} --records`"
            ));
        }
    }
}
