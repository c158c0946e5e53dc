//! `ottla group`.

use clap::Subcommand;
use kafka_tools::error::Error;
use wire::Str;

use super::Context;
use super::lag::{GroupPosition, positions};
use super::show::{Cell, Tint, number, table};

/// The commands for groups.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// Lists all groups with their type, state and lag. This is the default command.
    List,
    /// Shows the committed offset and the lag of a group for each partition.
    Show {
        /// The group ID.
        group: String,
    },
    /// Deletes empty groups and their committed offsets.
    Delete {
        /// The group IDs.
        #[arg(required = true)]
        groups: Vec<String>,
    },
}

pub(super) async fn run(command: GroupCommand, context: &mut Context<'_>) -> Result<(), Error> {
    match command {
        GroupCommand::List => list(context).await,
        GroupCommand::Show { group } => show(context, &Str::from(group)).await,
        GroupCommand::Delete { groups } => {
            for group in groups {
                context.admin.delete_group(&Str::copy_from(&group)).await?;
                context.terminal.complain(format!("deleted {group}"));
            }
            Ok(())
        }
    }
}

fn state(state: &str) -> Cell {
    let tint = match state {
        "Stable" => Tint::Good,
        "Empty" | "Dead" => Tint::Faint,
        _ => Tint::Warning,
    };
    Cell::from(state).tinted(Some(tint))
}

/// Formats a lag, with a colour unless it is zero.
fn behind(lag: Option<i64>) -> Cell {
    let is_behind = lag.is_some_and(|lag| lag > 0);
    number(lag).tinted(is_behind.then_some(Tint::Warning))
}

async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let groups = context.admin.list_groups(&[], &[]).await?;
    let mut rows = Vec::new();
    for group in groups {
        // Share groups do not commit offsets.
        let positions = positions(&context.admin, &group.group_id).await.ok();
        let lag = positions.and_then(|positions| positions.iter().map(GroupPosition::lag).sum());
        rows.push(vec![
            Cell::from(&*group.group_id),
            Cell::Text(group.group_type.to_lowercase()),
            state(&group.group_state),
            behind(lag),
        ]);
    }
    table(context, &["group", "type", "state", "lag"], rows)
}

async fn show(context: &mut Context<'_>, group: &Str) -> Result<(), Error> {
    let known = context.admin.list_groups(&[], &[]).await?;
    if !known.iter().any(|listed| listed.group_id == *group) {
        return Err(Error::Refused(format!(
            "group {group} does not exist; list the groups with `ottla group`"
        )));
    }
    let positions = positions(&context.admin, group).await?;
    let rows = positions.iter().map(|position| {
        let (topic, partition) = &position.partition;
        vec![
            Cell::from(&**topic),
            Cell::Number((*partition).into()),
            Cell::Number(position.offset),
            number(position.end),
            behind(position.lag()),
        ]
    });
    let rows = rows.collect();
    table(context, &["topic", "partition", "offset", "end", "lag"], rows)
}
