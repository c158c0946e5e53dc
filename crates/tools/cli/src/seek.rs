//! `ottla group seek` and `ottla group offset-delete`.

use client_core::{Admin, GroupOffset, Partitions};
use kafka_tools::error::Error;
use sorting::CollectMap as _;
use wire::Str;

use crate::Context;
use crate::group::{EXPIRED, find_listed, no_such_group, progress};
use crate::outcomes::Outcomes;
use crate::record::begin::{Begin, begins, offsets, partitions};
use crate::show::{Cell, number, table};
use crate::topic::{BEGINNING, END};
use crate::units::{Time, unix_time};

/// The options of `ottla group seek`.
#[derive(Debug, clap::Args)]
pub struct SeekArguments {
    /// The group ID.
    group: String,
    #[command(flatten)]
    target: SeekTarget,
    /// Only these topics, which may be new to the group. The default is those with an offset.
    /// `orders:0,1` names partitions.
    #[arg(long, visible_alias = "topic")]
    topics: Vec<String>,
    /// Only these partitions of the topics.
    #[arg(long, short, alias = "partition", value_delimiter = ',', requires = "topics")]
    partitions: Vec<i32>,
    /// Only shows the new offsets.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Needed for a share group, whose acknowledgements cannot be restored.
    #[arg(long)]
    execute: bool,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct SeekTarget {
    /// Where to continue: start, end, -10 for the last ten records of each partition, 10m for ten
    /// minutes ago, a time such as 2026-01-31T12:30 (UTC), or a Unix time.
    #[arg(long, alias = "to-datetime", allow_hyphen_values = true, value_name = "WHERE")]
    to: Option<Begin>,
    /// The same as `--to start`.
    #[arg(long)]
    to_earliest: bool,
    /// The same as `--to end`.
    #[arg(long)]
    to_latest: bool,
    /// Continues at this offset, or at the nearest one that exists.
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Copies the offsets of another group.
    #[arg(long, value_name = "GROUP")]
    to_group: Option<String>,
    /// Moves forward by this many offsets, or back if it is negative.
    #[arg(long, allow_negative_numbers = true, value_name = "COUNT")]
    shift_by: Option<i64>,
}

impl SeekTarget {
    /// `None` if the target is relative to a group's offsets.
    fn absolute(&self) -> Result<Option<Begin>, Error> {
        Ok(match self.to {
            // As for `rpk`, a number is a time.
            Some(Begin::At(time)) => {
                let text = format!("{time} is not a Unix time; for an offset, use --to-offset");
                Some(Begin::Time(Time::At(unix_time(time).ok_or(Error::Refused(text))?)))
            }
            Some(other) => Some(other),
            None if self.to_earliest => Some(Begin::Beginning),
            None if self.to_latest => Some(Begin::End),
            None => self.to_offset.map(Begin::At),
        })
    }
}

#[derive(Default)]
struct Group {
    is_share: bool,
    has_members: bool,
    offsets: Partitions<i64>,
}

async fn find(admin: &Admin, id: &str) -> Result<Option<Group>, Error> {
    let Some(listed) = find_listed(admin, id).await? else { return Ok(None) };
    let found = Box::pin(progress(admin, &listed.group_id, &listed.group_type)).await?;
    Ok(Some(Group {
        is_share: listed.group_type.eq_ignore_ascii_case("share"),
        has_members: !matches!(listed.group_state.as_str(), "Empty" | "Dead" | EXPIRED | ""),
        offsets: found.into_iter().filter_map(|it| Some((it.partition, it.offset?))).collect_map(),
    }))
}

pub(super) async fn run(arguments: SeekArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let (admin, id) = (context.admin.clone(), Str::copy_from(&arguments.group));
    let group = match find(&admin, &id).await? {
        Some(group) => group,
        None if arguments.topics.is_empty() && arguments.target.to_group.is_none() => {
            return Err(no_such_group(&id));
        }
        None => Group::default(),
    };
    if group.has_members && !arguments.dry_run {
        return Err(Error::Refused(format!(
            "cannot seek group {id}: it has active members; stop its consumers first"
        )));
    }
    let after = plan(&arguments, &group.offsets, context).await?;
    let rows = after.iter().map(|(at, offset)| {
        let before = number(group.offsets.get(at).copied());
        vec![Cell::from(at.0.as_str()), Cell::Number(at.1.into()), before, Cell::Number(*offset)]
    });
    // The old offsets come first, since a cluster without a history keeps no record of them.
    table(context, &["topic", "partition", "before", "after"], rows.collect())?;
    if arguments.dry_run {
        return Ok(());
    }
    if !group.is_share {
        let committed: Partitions<GroupOffset> =
            after.into_iter().map(|(at, offset)| (at, GroupOffset::new(offset))).collect_map();
        admin.alter_group_offsets(&id, &committed).await?;
    } else if arguments.execute {
        admin.alter_share_group_offsets(&id, &after).await?;
    } else {
        return Err(Error::Refused(format!(
            "nothing was changed: share group {id} would lose its acknowledgements; add --execute"
        )));
    }
    context.terminal.print_error(format!("reset the offsets of {id}"));
    Ok(())
}

/// Returns the new offsets. It fails if a partition is unavailable, so that none is left behind.
async fn plan(
    arguments: &SeekArguments,
    own: &Partitions<i64>,
    context: &Context<'_>,
) -> Result<Partitions<i64>, Error> {
    let (admin, target) = (&context.admin, &arguments.target);
    let absolute = target.absolute()?;
    let mut base = match &target.to_group {
        Some(other) => find(admin, other).await?.ok_or_else(|| no_such_group(other))?.offsets,
        None => own.clone(),
    };
    let mut wanted = Vec::new();
    for (topic, own) in arguments.topics.iter().map(String::as_str).flat_map(selections) {
        let only = if own.is_empty() { &arguments.partitions } else { &own };
        wanted.extend(partitions(admin.cluster(), topic, only).await?);
    }
    if arguments.topics.is_empty() {
        // A partition without an offset would otherwise follow `auto.offset.reset`.
        let mut topics: Vec<Str> = base.keys().map(|at| at.0.clone()).collect();
        topics.dedup();
        for topic in &topics {
            wanted.extend(partitions(admin.cluster(), topic, &[]).await?);
        }
    }
    wanted.retain(|at| absolute.is_some() || base.contains_key(at));
    if wanted.is_empty() {
        let text = "there are no offsets to start from; use --to with --topics";
        return Err(Error::Refused(text.to_owned()));
    }
    let ends = offsets(admin, wanted.iter().cloned(), END).await?;
    if let Some(to) = absolute {
        return Box::pin(begins(to, context, &wanted, &ends)).await;
    }
    let starts = offsets(admin, wanted.iter().cloned(), BEGINNING).await?;
    base.retain(|at, offset| {
        let (Some(&start), Some(&end)) = (starts.get(at), ends.get(at)) else { return false };
        let shifted = (*offset).max(start).saturating_add(target.shift_by.unwrap_or(0));
        *offset = shifted.clamp(start, end.max(start));
        true
    });
    Ok(base)
}

/// Splits `a,b:0,1` into topics and their partitions. What is malformed stays in the topic's name.
fn selections(list: &str) -> Vec<(&str, Vec<i32>)> {
    let mut all: Vec<(&str, Vec<i32>)> = Vec::new();
    for word in list.split(',') {
        if let Some((_, indexes)) = all.last_mut()
            && !indexes.is_empty()
            && let Ok(index) = word.parse::<i32>()
        {
            indexes.push(index);
        } else if let Some((topic, first)) = word.split_once(':')
            && let Ok(index) = first.parse::<i32>()
        {
            all.push((topic, vec![index]));
        } else {
            all.push((word, Vec::new()));
        }
    }
    all
}

/// Deletes nothing if one of `topics` has no offset, since that is probably a typing error.
pub(super) async fn delete_offsets(
    id: &Str,
    topics: &[String],
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let admin = context.admin.clone();
    let group = find(&admin, id).await?.ok_or_else(|| no_such_group(id))?;
    if group.is_share {
        return Err(Error::Refused(format!(
            "{id} is a share group; use `ottla kafka-share-groups --delete-offsets`"
        )));
    }
    let covers = |given: &str, at: &(Str, i32)| match given.split_once(':') {
        Some((topic, index)) => at.0.as_str() == topic && index.parse::<i32>() == Ok(at.1),
        None => at.0.as_str() == given,
    };
    let mut wanted = Vec::new();
    for given in topics {
        match given.split_once(':') {
            Some((topic, all)) => wanted.extend(all.split(',').map(|it| format!("{topic}:{it}"))),
            None => wanted.push(given.clone()),
        }
    }
    if let Some(given) = wanted.iter().find(|it| !group.offsets.keys().any(|at| covers(it, at))) {
        return Err(Error::Refused(format!(
            "nothing was deleted: group {id} has no offset in {given}"
        )));
    }
    let doomed: Vec<(Str, i32)> =
        group.offsets.keys().filter(|at| wanted.iter().any(|it| covers(it, at))).cloned().collect();
    let mut outcomes = Outcomes::default();
    let results = admin.delete_group_offsets(id, &doomed).await?;
    for (at, result) in results {
        let name = format!("{}-{}", at.0, at.1);
        let offset = group.offsets.get(&at).copied().unwrap_or(-1);
        let line = result.map(|()| format!("deleted offset {offset} of {name}"));
        outcomes.report(context, &name, line.map_err(Error::from));
    }
    outcomes.finish()
}
