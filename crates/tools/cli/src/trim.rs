//! `ottla topic trim`.

use client_core::{Admin, Error as ClientError, Partitions, TOPIC_RESOURCE};
use kafka_tools::error::Error;
use sorting::CollectMap as _;
use wire::{ErrorCode, Str};

use crate::Context;
use crate::outcomes::Outcomes;
use crate::record::begin::{Begin, begins, offsets, partitions};
use crate::show::{Cell, number, record_count_title, table};
use crate::topic::{BEGINNING, END};
use crate::trash::copies::{self, Erased};
use crate::units::unix_time;

/// The options of `ottla topic trim`.
#[derive(Debug, clap::Args)]
pub struct TrimArguments {
    /// The name of the topic.
    topic: String,
    /// The new start: end to empty the topic, an offset, -10 to keep ten records of each partition,
    /// 7d to keep a week, or a time such as 2026-01-31T12:30 (UTC).
    #[arg(long, short, visible_alias = "to", allow_hyphen_values = true, value_name = "WHERE")]
    offset: Begin,
    /// Only these partitions.
    #[arg(long, short, alias = "partition", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Erases the records from all disks, with the topic's earlier removals. This cannot be undone.
    #[arg(long)]
    erase: bool,
    /// Deletes the records.
    #[arg(long, visible_alias = "no-confirm")]
    execute: bool,
}

pub(super) async fn run(arguments: TrimArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let (admin, topic) = (context.admin.clone(), &arguments.topic);
    let wanted = partitions(admin.cluster(), topic, &arguments.partitions).await?;
    let starts = offsets(&admin, wanted.iter().cloned(), BEGINNING).await?;
    let ends = offsets(&admin, wanted.iter().cloned(), END).await?;
    let start = arguments.offset;
    // A mistyped offset must not empty a partition, so no bare number is taken for a time.
    if let Begin::At(offset) = start
        && let Some(((_, partition), end)) = ends.iter().find(|it| *it.1 < offset)
    {
        let mut text = format!(
            "partition {partition} of {topic} ends at offset {end}; to empty it, use --offset end"
        );
        if unix_time(offset).is_some() {
            text = format!("{text}; for a Unix time, use --offset @{offset}");
        }
        return Err(Error::Refused(text));
    }
    let after = Box::pin(begins(start, context, &wanted, &ends)).await?;
    let ranges: Partitions<_> = after
        .iter()
        .filter_map(|(at, new)| Some((at.clone(), *starts.get(at)?..*new)))
        .collect_map();
    let counts = ::backup::count_offsets(admin.cluster(), &ranges).await;
    let rows = ranges.iter().map(|(at, range)| {
        let numbers = [i64::from(at.1), range.start, range.end].map(Cell::Number);
        numbers.into_iter().chain([number(counts.get(at).copied())]).collect::<Vec<_>>()
    });
    let header = ["partition", "start", "new start", record_count_title(context)];
    table(context, &header, rows.collect())?;
    if !arguments.execute {
        reject_compacted(&admin, topic).await?;
        return Err(Error::Refused("nothing was deleted; add --execute".to_owned()));
    }
    let mut outcomes = Outcomes::default();
    let mut erased = Vec::new();
    if arguments.erase {
        erased = Erased::find(&admin, &[Str::copy_from(topic)]).await?;
    }
    let deletion =
        if arguments.erase { admin.erase_records(after) } else { admin.trim_records(after) };
    for ((_, partition), result) in deletion.await? {
        if let Err(ClientError::Refused { code: ErrorCode::PolicyViolation, .. }) = &result {
            reject_compacted(&admin, topic).await?;
            let name = Str::copy_from(topic);
            topic_admin::check_no_copy(&admin, &name)
                .await
                .map_err(crate::topic_change::failure)?;
        }
        let name = format!("{topic}-{partition}");
        let line = result.map(|start| format!("{name} starts at offset {start}"));
        outcomes.report(context, &name, line.map_err(Error::from));
    }
    outcomes.finish()?;
    copies::name(context, &erased).await
}

/// Explains why brokers do not trim a compacted topic, since their response has no message.
async fn reject_compacted(admin: &Admin, topic: &str) -> Result<(), Error> {
    // A user may trim a topic without the permission to read its settings.
    let settings = admin.describe_config_synonyms(TOPIC_RESOURCE, &Str::copy_from(topic)).await;
    let policy = settings.iter().flatten().find(|it| &*it.name == "cleanup.policy");
    if policy.and_then(|it| it.value.as_deref()).is_none_or(|it| it.trim() != "compact") {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "cannot trim {topic}: with cleanup.policy=compact it keeps the latest record of every key\n  \
         Delete a key with `ottla record write {topic} --key KEY --tombstone`. To trim it anyway, \
         run `ottla config set topic {topic} cleanup.policy=compact,delete`, after which \
         retention.ms also deletes its records."
    )))
}
