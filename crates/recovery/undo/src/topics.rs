//! Plans the undo of a topic's deletion or creation.

use change_history::{Change, Entry, Target, Topic};
use client_core::{Admin, DeletedTopic};
use system_topics::appending;
use wire::{ErrorCode, Str};

use crate::current::Current;
use crate::spans::spans;
use crate::step::Step;
use crate::{Error, Options, Plan};

/// An SQL statement is recorded within this time after it has deleted a topic.
const STATEMENT_MS: i64 = 60_000;

/// The entry's changes of topics, and the deletions of the topics of the SQL tables and streams that
/// it drops.
pub(crate) fn changes<'a>(entry: &'a Entry, earlier: &'a [Entry]) -> Vec<&'a Change> {
    let deletion_of = |name: &str| {
        let recent =
            earlier.iter().rev().take_while(|it| entry.time_ms - it.time_ms <= STATEMENT_MS);
        recent.filter(|it| it.author.user == entry.author.user).flat_map(|it| &it.changes).find(
            |it| {
                it.new.is_none() && matches!(&it.target, Target::Topic(topic) if topic.name == name)
            },
        )
    };
    let found = entry.changes.iter().filter_map(|change| match &change.target {
        Target::Topic(_) => Some(change),
        target if change.new.is_none() => deletion_of(of_sql_source(target)?),
        _ => None,
    });
    found.collect()
}

/// The topic of an SQL table or stream, whose records cannot be computed again.
pub(crate) fn of_sql_source(target: &Target) -> Option<&str> {
    let Target::Sql { name, topics } = target else { return None };
    let is_source = name.starts_with("table ") || name.starts_with("stream ");
    topics.first().filter(|_| is_source).map(String::as_str)
}

pub(crate) async fn plan(
    admin: &Admin,
    changes: &[Change],
    current: &mut Current,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Error> {
    let deletions = changes.iter().filter(|it| it.new.is_none()).count();
    if options.new_name.is_some() && (deletions != 1 || options.append) {
        let text =
            "a new name needs a change that has deleted exactly one topic, and excludes appending";
        return Err(Error::Rejected(text.to_owned()));
    }
    let trash = if deletions > 0 { admin.list_trash().await?.topics } else { Vec::new() };
    for change in changes {
        let Target::Topic(topic) = &change.target else { continue };
        match (&change.old, &change.new, current.topics.get(&topic.id).cloned()) {
            (None, None, None) if !is_worth_restoring(topic, &trash, current) => {
                plan.notes.push(format!(
                    "topic {} was created and deleted in this time, and is not restored",
                    topic.name
                ))
            }
            (_, None, None) => {
                let is_name_in_use = current.id_of(&topic.name).is_some();
                restore(topic, &trash, current, options, plan);
                if options.append {
                    let conflict = admin.append_conflict(&topic.name).await?;
                    plan.conflicts.extend(conflict);
                    if is_name_in_use {
                        plan.conflicts.extend(append_rejection(admin, topic).await);
                    }
                }
            }
            (_, None, Some(name)) => {
                let old = topic.name.as_str();
                if appending::is_temporary(&name)
                    && let Some(id) = admin.unfinished_append(old).await?
                {
                    let conflict = admin.append_conflict(old).await?;
                    plan.conflicts.extend(conflict);
                    current.add_restored(&topic.id, Str::copy_from(old));
                    let step = Step::AppendTo(id, Str::copy_from(old));
                    plan.add(format!("finish the interrupted append to topic {old}"), step);
                } else {
                    plan.notes.push(format!("topic {old} has been restored as {name}"));
                }
            }
            (Some(_), Some(_), _) => plan
                .conflicts
                .push(format!("partitions cannot be removed from topic {}", topic.name)),
            (None, Some(_), Some(name)) => {
                if spans(admin, &name).await?.values().any(|it| !it.is_empty()) {
                    plan.conflicts.push(format!("topic {name} has records"));
                }
                plan.add(format!("delete topic {name}"), Step::DeleteTopic(name));
            }
            (None, Some(_), None) => {}
        }
    }
    Ok(())
}

/// Whether a topic that did not exist before the period may have had records, and its name is not
/// going to an older topic.
fn is_worth_restoring(topic: &Topic, trash: &[DeletedTopic], current: &Current) -> bool {
    let deleted = trash.iter().find(|it| it.id.to_string() == topic.id);
    !current.is_name_being_restored(&topic.name)
        && deleted.is_some_and(|it| it.bytes > 0 || it.is_held || !it.missing_partitions.is_empty())
}

/// Why the controller would not let an append replace the newer topic, such as its protection.
async fn append_rejection(admin: &Admin, topic: &Topic) -> Option<String> {
    let id: wire::Uuid = topic.id.parse().ok()?;
    let name = Str::from([topic.name.as_str(), appending::NEW].concat());
    match admin.restore_topic(id, &name, true).await {
        Err(client_core::Error::Refused { code: ErrorCode::PolicyViolation, message }) => {
            Some(message)
        }
        _ => None,
    }
}

fn restore(
    topic: &Topic,
    trash: &[DeletedTopic],
    current: &mut Current,
    options: &Options,
    plan: &mut Plan,
) {
    let old = topic.name.as_str();
    let Some(deleted) = trash.iter().find(|it| it.id.to_string() == topic.id) else {
        plan.conflicts.push(format!("topic {old} is not in the trash"));
        return;
    };
    if let Some(partition) = deleted.missing_partitions.first() {
        plan.conflicts
            .push(format!("no reachable broker has a complete copy of {old}-{partition}"));
    }
    let name = Str::copy_from(options.new_name.as_deref().unwrap_or(old));
    if current.is_name_being_restored(&name) {
        plan.notes.push(format!("a later topic {old} stays in the trash"));
    } else if current.id_of(&name).is_none() {
        current.add_restored(&topic.id, name.clone());
        let renamed = if name.as_str() == old { String::new() } else { format!(" as {name}") };
        plan.add(
            format!("restore topic {old} from the trash{renamed}"),
            Step::RestoreTopics(vec![(deleted.id, name)]),
        );
    } else if options.append {
        let text = format!(
            "restore topic {old} from the trash, append the records of the new topic {old}, and delete the new topic"
        );
        plan.notes
            .push(format!("stop the consumers of {old} first; its producers wait during the copy"));
        current.add_restored(&topic.id, name.clone());
        plan.add(text, Step::AppendTo(deleted.id, name));
    } else {
        plan.is_name_in_use = true;
        plan.conflicts.push(format!("the name {name} is in use by another topic"));
    }
}
