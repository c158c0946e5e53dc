//! `ottla trash records`, the older spelling of the commands for removed records. It keeps its output
//! and its exit codes, and never reaches a deleted topic.

use client_core::{RecordRestore, Undone};
use kafka_tools::error::Error;

use super::copies::{self, Erased};
use super::erase::erase_records;
use super::restore::restore_records;
use crate::show::{Cell, age, bytes, titled_table};
use crate::{Context, Format};

/// The options of `ottla trash records`.
#[derive(Debug, clap::Args)]
pub struct TrashedRecordsOptions {
    /// The topic. The default is all topics.
    topic: Option<String>,
    /// Undoes the topic's last removal. Correct a wrong retention first.
    #[arg(long, requires = "topic")]
    restore: bool,
    /// Undoes all removals that are in the trash.
    #[arg(long, requires = "restore")]
    all: bool,
    /// Erases the topic's removed records now. This cannot be undone.
    #[arg(long, requires = "topic", conflicts_with = "restore")]
    erase: bool,
}

pub(super) async fn run(
    options: TrashedRecordsOptions,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let line = match options.topic.as_deref() {
        Some("") => return Err(Error::Refused("the topic name is empty".to_owned())),
        Some(topic) if options.erase => return erase(context, topic).await,
        Some(topic) if options.restore => restore(context, topic, options.all).await?,
        topic => {
            let plans = context.admin.plan_record_restore(topic, Undone::All).await?;
            return list(context, &plans);
        }
    };
    context.terminal.print_error(line);
    Ok(())
}

fn no_records(topic: &str) -> Error {
    Error::Refused(format!("the trash has no records of {topic}"))
}

async fn erase(context: &mut Context<'_>, topic: &str) -> Result<(), Error> {
    let listed = context.admin.list_removed_records(Some(topic)).await?;
    let records = listed.first().ok_or_else(|| no_records(topic))?;
    let line = erase_records(&context.admin, records).await?;
    context.terminal.print_error(line);
    copies::name(context, &[Erased { name: records.topic.clone(), id: records.topic_id }]).await
}

async fn restore(context: &mut Context<'_>, topic: &str, all: bool) -> Result<String, Error> {
    let undone = if all { Undone::All } else { Undone::LastOnce };
    let plans = context.admin.plan_record_restore(Some(topic), undone).await?;
    plans.iter().for_each(|it| context.terminal.print_error(it.to_string()));
    let line = restore_records(&context.admin, topic, undone, &plans).await?;
    if !plans.is_empty() {
        return Ok(line);
    }
    if all && context.admin.list_topics().await?.iter().any(|it| it.name.as_deref() == Some(topic))
    {
        return Ok(format!(
            "the leaders of {topic} have no records in the trash; other replicas restore any that a \
             retention removed only there"
        ));
    }
    Err(no_records(topic))
}

fn list(context: &mut Context<'_>, plans: &[RecordRestore]) -> Result<(), Error> {
    let (now_ms, is_json) = (context.env.clock().wall_ms(), context.format == Format::Json);
    let either = |number: i64, shown: Cell| if is_json { Cell::Number(number) } else { shown };
    let offset = |offset: i64| crate::show::number((offset < i64::MAX).then_some(offset));
    let rows = plans.iter().map(|it| {
        vec![
            Cell::from(it.topic.as_str()),
            Cell::Number(it.partition.into()),
            offset(it.wanted_offset),
            offset(it.restorable_offset),
            offset(it.start_offset),
            either(it.bytes, Cell::Measure(bytes(it.bytes))),
            either(it.removed_ms, age(Some(now_ms.saturating_sub(it.removed_ms)))),
        ]
    });
    let columns = [
        ("topic", "topic"),
        ("partition", "partition"),
        ("removed from", "removed from"),
        ("restorable from", "restorable from"),
        ("log start", "log start"),
        ("bytes", "size"),
        ("removed ms", "age"),
    ];
    titled_table(context, &columns, rows.collect())
}
