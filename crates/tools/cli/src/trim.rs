//! `ottla topic trim`.

use client_core::Partitions;
use kafka_tools::error::Error;
use sorting::CollectMap as _;

use crate::Context;
use crate::outcomes::Outcomes;
use crate::record::begin::{Begin, begins, offsets, partitions};
use crate::show::{Cell, number, table};
use crate::topic::{BEGINNING, END};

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
    /// Deletes the records.
    #[arg(long, visible_alias = "no-confirm")]
    execute: bool,
}

pub(super) async fn run(arguments: TrimArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let (admin, topic) = (context.admin.clone(), &arguments.topic);
    let wanted = partitions(admin.cluster(), topic, &arguments.partitions).await?;
    let starts = offsets(&admin, wanted.iter().cloned(), BEGINNING).await?;
    let ends = offsets(&admin, wanted.iter().cloned(), END).await?;
    // A mistyped offset must not empty a partition.
    if let Begin::At(offset) = arguments.offset
        && let Some(((_, partition), end)) = ends.iter().find(|it| *it.1 < offset)
    {
        return Err(Error::Refused(format!(
            "partition {partition} of {topic} ends at offset {end}; to empty it, use --offset end"
        )));
    }
    let after = Box::pin(begins(arguments.offset, context, &wanted, &ends)).await?;
    let ranges: Partitions<_> = after
        .iter()
        .filter_map(|(at, new)| Some((at.clone(), *starts.get(at)?..*new)))
        .collect_map();
    let counts = ::backup::count_offsets(admin.cluster(), &ranges).await;
    let rows = ranges.iter().map(|(at, range)| {
        let numbers = [i64::from(at.1), range.start, range.end].map(Cell::Number);
        numbers.into_iter().chain([number(counts.get(at).copied())]).collect::<Vec<_>>()
    });
    table(context, &["partition", "start", "new start", "records"], rows.collect())?;
    if !arguments.execute {
        return Err(Error::Refused("nothing was deleted; add --execute".to_owned()));
    }
    let mut outcomes = Outcomes::default();
    for ((_, partition), result) in admin.trim_records(after).await? {
        let name = format!("{topic}-{partition}");
        let line = result.map(|start| format!("{name} starts at offset {start}"));
        outcomes.report(context, &name, line.map_err(Error::from));
    }
    outcomes.finish()
}
