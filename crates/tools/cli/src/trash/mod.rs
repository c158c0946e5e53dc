//! `ottla trash`.
//!
//! The trash has two kinds of entries: deleted topics, and the removed records of topics that exist. A
//! name means the deleted topic, and only with `--records` the records. If it meant whatever the trash
//! has, a repeated command would go on to the other kind.

pub(crate) mod copies;
mod erase;
mod list;
mod records;
mod restore;
mod retention;

pub(super) use retention::short_retention_warning;

use clap::{Args, Subcommand};
use client_core::{DeletedTopic, RemovedRecords};
use kafka_tools::error::Error;

use crate::Context;
use crate::show::printable;

/// The commands for deleted topics and records.
#[derive(Debug, Subcommand)]
pub enum TrashCommand {
    /// Lists the deleted topics and removed records, the newest first. This is the default command.
    ///
    /// In JSON, removed records are listed only with a name, a pattern such as '*', or `--records`.
    #[command(visible_alias = "ls")]
    List(list::ListOptions),
    /// Restores deleted topics, or the records that a deletion, a purge or a shorter retention removed.
    ///
    /// A topic returns with its ID, records, settings and group offsets. With `--records`, this undoes
    /// the topic's last removal; correct a wrong retention first.
    Restore(restore::RestoreOptions),
    /// Lists, restores or erases removed records. It is the older spelling of the other commands.
    #[command(hide = true)]
    Records(records::TrashedRecordsOptions),
    /// Erases deleted topics or removed records now. This cannot be undone.
    ///
    /// With `--records`, it also covers the records that a shorter retention is about to remove.
    Erase(erase::EraseOptions),
}

/// Limits a command to one kind of entries.
#[derive(Clone, Copy, Debug, Default, Args)]
struct Kinds {
    /// Only deleted topics.
    #[arg(long, conflicts_with = "records")]
    topics: bool,
    /// Only the removed records of topics that exist.
    #[arg(long)]
    records: bool,
}

pub(super) async fn run(
    command: Option<TrashCommand>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    match command.unwrap_or_else(|| TrashCommand::List(list::ListOptions::default())) {
        TrashCommand::List(options) => list::run(options, context).await,
        TrashCommand::Restore(options) => restore::run(options, context).await,
        TrashCommand::Records(options) => records::run(options, context).await,
        TrashCommand::Erase(options) => erase::run(options, context).await,
    }
}

/// No topic name has a `*`.
fn is_pattern(wanted: &str) -> bool {
    wanted.contains('*')
}

/// Whether a name, a pattern or an ID selects the topic.
fn selects(wanted: &str, topic: &DeletedTopic) -> bool {
    backup::matches_pattern(wanted, &topic.name) || wanted.parse().ok() == Some(topic.id)
}

/// The topics with removed records that a name or a pattern selects.
async fn removed_records(
    context: &Context<'_>,
    wanted: &str,
) -> Result<Vec<RemovedRecords>, Error> {
    let name = Some(wanted).filter(|it| !is_pattern(it));
    let mut found = context.admin.list_removed_records(name).await?;
    found.retain(|it| backup::matches_pattern(wanted, &it.topic));
    Ok(found)
}

/// A topic name may begin with a hyphen, so the parser takes an unknown option for the first name. The
/// command must not go on with the others.
fn reject_unknown_option(first: &str, more: &[String]) -> Result<(), Error> {
    if first.starts_with('-') && !more.is_empty() {
        return Err(Error::Refused(format!(
            "unknown option {}; a topic whose name begins with a hyphen needs a command of its own",
            printable(first)
        )));
    }
    Ok(())
}

/// The error for a name that no deleted topic has. `verb` is what `--records` would do.
async fn no_deleted_topic(context: &Context<'_>, name: &str, verb: &str) -> Error {
    match removed_records(context, name).await {
        Err(error) => error,
        Ok(records) if records.is_empty() => not_in_trash(name),
        Ok(_) => Error::Refused(format!(
            "no deleted topic is named {name}; to {verb} the removed records of the current one, \
             add `--records`"
        )),
    }
}

fn not_in_trash(wanted: &str) -> Error {
    let verb = if is_pattern(wanted) { "matches nothing" } else { "is not" };
    Error::Refused(format!("{} {verb} in the trash; see `ottla trash list`", printable(wanted)))
}
