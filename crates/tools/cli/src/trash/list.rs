//! `ottla trash list`.

use std::cmp::Reverse;

use client_core::{DeletedTopic, RecordRestore, RemovedRecords};
use kafka_tools::error::Error;
use sorting::SharedSort as _;

use super::{Kinds, is_pattern, selects};
use crate::show::{Cell, Tint, age, bytes, counted, printable, titled_table};
use crate::{Context, Format, advice};

/// The options of `ottla trash list`.
#[derive(Debug, Default, clap::Args)]
pub struct ListOptions {
    /// Topic names, or patterns in which `*` matches any characters. The default is all.
    #[arg(value_name = "TOPIC")]
    names: Vec<String>,
    #[command(flatten)]
    kinds: Kinds,
}

/// Some or all of what the trash has.
#[derive(Default)]
pub(super) struct Entries {
    pub(super) topics: Vec<DeletedTopic>,
    pub(super) records: Vec<RemovedRecords>,
}

impl Entries {
    fn bytes(&self) -> i64 {
        let sizes = self.topics.iter().map(|it| it.bytes);
        sizes.chain(self.records.iter().map(|it| it.bytes)).fold(0, i64::saturating_add)
    }
}

pub(super) async fn run(options: ListOptions, context: &mut Context<'_>) -> Result<(), Error> {
    let ListOptions { names, kinds } = options;
    let trash = context.admin.list_trash().await?;
    if trash.retention_ms == 0 {
        context.terminal.print_error(
            "deleted topics are not kept: trash.retention.ms is 0, or a broker runs Apache Kafka \
             or an older Ottla",
        );
    }
    let mut entries = Entries { topics: trash.topics, records: Vec::new() };
    // Programs take each entry of the plain JSON list for a deleted topic.
    let is_plain_json = context.format == Format::Json && names.is_empty() && !kinds.records;
    if !kinds.topics && !is_plain_json {
        match context.admin.list_removed_records(None).await.map_err(Error::from) {
            Ok(records) => entries.records = records,
            Err(error) if kinds.records => return Err(error),
            Err(error) => {
                let reason = advice::shown(&error);
                context.terminal.print_error(format!("removed records are not listed: {reason}"));
            }
        }
    }
    entries.topics.retain(|_| !kinds.records);
    entries.records.retain(|it| !it.partitions.is_empty());
    if !names.is_empty() {
        entries.topics.retain(|topic| names.iter().any(|it| selects(it, topic)));
        entries
            .records
            .retain(|it| names.iter().any(|name| backup::matches_pattern(name, &it.topic)));
    }
    show(context, &entries, trash.retention_ms)?;
    if context.format == Format::Table
        && !names.is_empty()
        && !names.iter().any(|it| is_pattern(it))
    {
        for plan in entries.records.iter().flat_map(|it| &it.partitions) {
            context.terminal.print_error(plan.to_string());
        }
    }
    Ok(())
}

/// Prints the table of the entries, and their size in all.
pub(super) fn show(
    context: &mut Context<'_>,
    entries: &Entries,
    retention_ms: i64,
) -> Result<(), Error> {
    let topics = entries.topics.iter().map(Row::of_topic);
    let mut rows: Vec<Row> = topics.chain(entries.records.iter().map(Row::of_records)).collect();
    rows.shared_sort_by_key(|it| Reverse(it.deleted_ms));
    let (now_ms, format) = (context.env.clock().wall_ms(), context.format);
    let has_total = format == Format::Table && !rows.is_empty();
    let columns = [
        ("topic", "topic"),
        ("id", "id"),
        ("bytes", "size"),
        ("deleted ms", "age"),
        ("deleted by", "deleted by"),
        ("expires ms", "expires in"),
        ("kind", "kind"),
        ("status", "status"),
    ];
    let cells = rows.into_iter().map(|it| it.cells(format, now_ms, retention_ms));
    titled_table(context, &columns, cells.collect())?;
    if has_total {
        context.terminal.flush()?;
        context.terminal.print_error(format!(
            "{} in all, with replicas. Records leave earlier when their topic's retention ends, \
             and after an hour if a disk is over 80% full.",
            bytes(entries.bytes())
        ));
    }
    Ok(())
}

struct Row {
    name: Cell,
    id: Cell,
    bytes: i64,
    /// `None` if nothing was removed yet.
    deleted_ms: Option<i64>,
    deleted_by: Cell,
    expires: bool,
    kind: &'static str,
    status: Cell,
}

impl Row {
    fn of_topic(topic: &DeletedTopic) -> Self {
        let status = match topic.missing_partitions.len() as i64 {
            0 if topic.is_held => Cell::from("held by an unfinished append"),
            0 => Cell::from("restorable"),
            count => Cell::Text(format!("no copy of {}", counted(count, "partition")))
                .tinted(Some(Tint::Bad)),
        };
        Self {
            name: Cell::from(topic.name.as_str()),
            id: Cell::Text(topic.id.to_string()),
            bytes: topic.bytes,
            deleted_ms: Some(topic.deleted_ms),
            deleted_by: Cell::Text(printable(&topic.deleted_by)),
            expires: !topic.is_held,
            kind: "topic",
            status,
        }
    }

    fn of_records(records: &RemovedRecords) -> Self {
        let plans = &records.partitions;
        let is_whole = |it: &RecordRestore| it.restorable_offset <= it.wanted_offset;
        let status = if plans.is_empty() {
            Cell::from("its shorter retention has removed nothing yet")
        } else if plans.iter().any(|it| it.start_offset == i64::MAX) {
            Cell::from("no in-sync replica responds").tinted(Some(Tint::Bad))
        } else if plans.iter().all(is_whole) {
            Cell::from("restorable")
        } else if plans.iter().any(RecordRestore::is_possible) {
            Cell::from("partly restorable").tinted(Some(Tint::Warning))
        } else {
            Cell::from("not restorable").tinted(Some(Tint::Bad))
        };
        Self {
            name: Cell::from(records.topic.as_str()),
            id: Cell::Unknown,
            bytes: records.bytes,
            deleted_ms: Some(records.removed_ms).filter(|it| *it > 0),
            deleted_by: Cell::Unknown,
            expires: true,
            kind: "records",
            status,
        }
    }

    fn cells(self, format: Format, now_ms: i64, retention_ms: i64) -> Vec<Cell> {
        let expires_ms = self.deleted_ms.map(|it| it.saturating_add(retention_ms));
        let [size, deleted, expires] = match format {
            Format::Json => {
                [Some(self.bytes), self.deleted_ms, expires_ms].map(crate::show::number)
            }
            Format::Table => [
                Cell::Measure(bytes(self.bytes)),
                age(self.deleted_ms.map(|it| now_ms.saturating_sub(it))),
                age(expires_ms.filter(|_| self.expires).map(|it| it.saturating_sub(now_ms))),
            ],
        };
        let kind = Cell::from(self.kind);
        vec![self.name, self.id, size, deleted, self.deleted_by, expires, kind, self.status]
    }
}
