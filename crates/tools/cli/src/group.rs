//! `ottla group`.

use clap::Subcommand;
use client_core::lag::{GroupLag, Member, TimeLag};
use client_core::{Admin, Error as ClientError};
use kafka_tools::error::Error;
use wire::messages::list_groups_response::ListedGroup;
use wire::{ErrorCode, Str};

use super::lag::{positions, span};
use super::outcomes::Outcomes;
use super::show::{Cell, Tint, is_interactive, note_hidden, number, table};
use super::topic::{END, offsets};
use super::{Context, Format, seek};

/// The state of the groups that only this filter lists.
pub(super) const EXPIRED: &str = "Expired";

/// The commands for groups.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// Lists the groups with their type, state, lag and time lag. This is the default command.
    #[command(visible_alias = "ls")]
    List {
        /// Includes the groups of Connect workers and Schema Registry. Pipes and JSON always have them.
        #[arg(long, short, short_alias = 'i', alias = "internal")]
        all: bool,
    },
    /// Shows the committed offset (for a share group, the start offset) and lag of each partition,
    /// and on a terminal the members.
    #[command(visible_alias = "describe")]
    Show {
        /// The group ID.
        group: String,
        /// Shows only the members.
        #[arg(long)]
        members: bool,
    },
    /// Resets the offsets of a group without members. `ottla undo` takes that back.
    Seek(seek::SeekArguments),
    /// Deletes a group's offsets in topics that it no longer reads. `ottla undo` takes that back.
    #[command(alias = "delete-offsets")]
    OffsetDelete {
        /// The group ID.
        group: String,
        /// A topic, or some of its partitions, such as orders:0,2. Can be repeated.
        #[arg(long = "topic", short, required = true, value_name = "TOPIC[:PARTITIONS]")]
        topics: Vec<String>,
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
        GroupCommand::List { all } => list(context, all).await,
        GroupCommand::Show { group, members } => show(context, &Str::from(group), members).await,
        GroupCommand::Seek(arguments) => Box::pin(seek::run(arguments, context)).await,
        GroupCommand::OffsetDelete { group, topics } => {
            Box::pin(seek::delete_offsets(&Str::from(group), &topics, context)).await
        }
        GroupCommand::Delete { groups } => {
            let mut outcomes = Outcomes::default();
            for group in groups {
                let deleted = delete(context, &group).await;
                outcomes.check(context, &group, deleted);
            }
            outcomes.finish()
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

fn time_header(context: &Context<'_>) -> &'static str {
    if context.format == Format::Json { "lag_ms" } else { "time lag" }
}

fn time_cell(context: &Context<'_>, time: Option<TimeLag>) -> Cell {
    let time = time.unwrap_or(TimeLag::UNKNOWN);
    match time.ms(context.admin.cluster().env().clock().wall_ms()) {
        None => Cell::Unknown,
        Some(ms) if context.format == Format::Json => Cell::Number(ms),
        Some(ms) if time.is_unknown => Cell::Measure(format!("at least {}", span(ms))),
        Some(ms) => Cell::Measure(span(ms)),
    }
}

/// Measures the time lag of these groups, or of all. They are ordered by id.
async fn time_lags(admin: &Admin, only: Option<&[Str]>) -> Result<Vec<GroupLag>, Error> {
    let cluster = admin.cluster();
    Ok(cluster.lag_meter().groups(cluster, only).await?.groups)
}

/// The progress of a group in a partition.
pub(super) struct Progress {
    pub(super) partition: (Str, i32),
    /// The committed offset, or the start offset of a share group.
    pub(super) offset: Option<i64>,
    end: Option<i64>,
    lag: Option<i64>,
}

pub(super) async fn progress(
    admin: &Admin,
    group: &Str,
    group_type: &str,
) -> Result<Vec<Progress>, Error> {
    if !group_type.eq_ignore_ascii_case("share") {
        let committed = positions(admin, group).await?.into_iter().map(|position| Progress {
            offset: Some(position.offset),
            end: position.end,
            lag: position.lag(),
            partition: position.partition,
        });
        return Ok(committed.collect());
    }
    // Records after the start offset may be acknowledged already, so only the broker knows the lag.
    let starts = admin.share_group_offsets(group).await?;
    let ends = offsets(admin, starts.keys().cloned(), END).await?;
    let shared = starts.into_iter().map(|(partition, start)| Progress {
        offset: start.map(|start| start.start_offset),
        end: ends.get(&partition).copied(),
        lag: start.and_then(|start| start.lag),
        partition,
    });
    Ok(shared.collect())
}

async fn list(context: &mut Context<'_>, all: bool) -> Result<(), Error> {
    let mut groups = context.admin.list_groups(&[], &[]).await?;
    let count = groups.len();
    if !all && is_interactive(context) {
        groups.retain(|it| !matches!(it.protocol_type.as_str(), "connect" | "sr"));
    }
    let hidden = count - groups.len();
    let times = time_lags(&context.admin, None).await?;
    let mut rows = Vec::new();
    for group in groups {
        let partitions = progress(&context.admin, &group.group_id, &group.group_type).await.ok();
        let lag = partitions.and_then(|partitions| {
            partitions.iter().filter(|it| it.offset.is_some()).map(|it| it.lag).sum()
        });
        let place = times.binary_search_by(|it| it.id.cmp(&group.group_id)).ok();
        rows.push(vec![
            Cell::from(&*group.group_id),
            Cell::Text(group.group_type.to_lowercase()),
            state(&group.group_state),
            behind(lag),
            time_cell(context, place.map(|place| times[place].time())),
        ]);
    }
    let header = ["group", "type", "state", "lag", time_header(context)];
    table(context, &header, rows)?;
    note_hidden(context, hidden, "group");
    Ok(())
}

/// Finds a group, even if it has expired.
pub(super) async fn find_listed(admin: &Admin, id: &str) -> Result<Option<ListedGroup>, Error> {
    for states in [Vec::new(), vec![Str::from_static(EXPIRED)]] {
        let known = match admin.list_groups(&states, &[]).await {
            // Apache Kafka before 2.6 has no filter.
            Err(ClientError::Encode(_)) if !states.is_empty() => break,
            known => known?,
        };
        if let Some(listed) = known.into_iter().find(|it| it.group_id == *id) {
            return Ok(Some(listed));
        }
    }
    Ok(None)
}

async fn show(context: &mut Context<'_>, group: &Str, only_members: bool) -> Result<(), Error> {
    let listed = find_listed(&context.admin, group).await?.ok_or_else(|| no_such_group(group))?;
    let partitions = progress(&context.admin, group, &listed.group_type).await?;
    let times = time_lags(&context.admin, Some(std::slice::from_ref(group))).await?.pop();
    let GroupLag { partitions: times, members, .. } = times.unwrap_or_default();
    let members = members.or_else(|| (listed.group_state.as_str() == EXPIRED).then(Vec::new));
    let unknown = format!("cannot describe the members of group {group}");
    if only_members {
        return show_members(context, &members.ok_or(Error::Refused(unknown))?);
    }
    let rows = partitions.iter().map(|progress| {
        let (topic, partition) = &progress.partition;
        vec![
            Cell::from(&**topic),
            Cell::Number((*partition).into()),
            number(progress.offset),
            number(progress.end),
            behind(progress.lag),
            time_cell(context, times.get(&progress.partition).map(|it| it.time)),
        ]
    });
    let rows = rows.collect();
    let header = ["topic", "partition", "offset", "end", "lag", time_header(context)];
    table(context, &header, rows)?;
    match members {
        _ if !is_interactive(context) => {}
        None => context.terminal.print_error(format!("warning: {unknown}")),
        Some(members) if members.is_empty() => {}
        Some(members) => {
            context.terminal.print("")?;
            show_members(context, &members)?;
        }
    }
    Ok(())
}

fn show_members(context: &mut Context<'_>, members: &[Member]) -> Result<(), Error> {
    let rows = members.iter().map(|member| {
        let topics = member.partitions.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
            let indexes: Vec<String> = of_topic.iter().map(|it| it.1.to_string()).collect();
            format!("{}:{}", of_topic[0].0, indexes.join(","))
        });
        vec![
            Cell::from(member.id.as_str()),
            Cell::from(member.client.as_str()),
            Cell::from(member.host.as_str()),
            Cell::Text(topics.collect::<Vec<_>>().join(" ")),
        ]
    });
    table(context, &["member", "client", "host", "partitions"], rows.collect())
}

async fn delete(context: &mut Context<'_>, group: &str) -> Result<(), Error> {
    let deleted = context.admin.delete_group(&Str::copy_from(group)).await;
    deleted.map_err(|error| match error {
        ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. } => no_such_group(group),
        ClientError::Refused { code: ErrorCode::NonEmptyGroup, .. } => Error::Refused(format!(
            "cannot delete group {group}: it has active members; stop its consumers first"
        )),
        other => other.into(),
    })?;
    context.terminal.print_error(format!("deleted {group}"));
    Ok(())
}

pub(super) fn no_such_group(group: &str) -> Error {
    Error::Refused(format!("group {group} does not exist; list the groups with `ottla group`"))
}
