//! Shows queues and their records.

use std::sync::OnceLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use kafka_tools::error::Error;
use queue_admin::{PartitionDepth, Peeked, Push, Queue};
use serde_json::{Value, json};

use super::{describe, failed};
use crate::backup::{note, warn};
use crate::record::schemas::{Decoding, RegistryOption};
use crate::show::{Cell, Tint, age, duration, number, printable, table};
use crate::{Context, Format};

/// A table shows this many characters of a key or value.
const TEXT_MAX: usize = 60;

pub(super) async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let mut queues = queue_admin::list(&context.admin).await.map_err(failed)?;
    queue_admin::count_amqp_consumers(&context.admin, &mut queues).await;
    match context.format {
        Format::Json => Ok(context.terminal.print(format!("{:#}", json!(queues)))?),
        Format::Table if queues.is_empty() => {
            note(context, "no queues; create one with: ottla queue create NAME")
        }
        Format::Table => {
            summary(context, &queues)?;
            if queues.iter().any(|queue| queue.is_amqp)
                && let Some(count @ 1..) = queue_admin::count_amqp_delayed(&context.admin).await
            {
                let text = format!(
                    "delayed AMQP messages and waiting dead letters, which are in no queue: {count}; \
                     see `ottla queue amqp list exchanges` and `list queues`"
                );
                note(context, &text)?;
            }
            Ok(())
        }
    }
}

fn summary(context: &mut Context<'_>, queues: &[Queue]) -> Result<(), Error> {
    let row = |queue: &Queue| {
        let has_dead_letters = queue.dead_letters.is_some_and(|count| count > 0);
        vec![
            Cell::from(&*queue.name),
            number(queue.depth),
            number(queue.in_flight),
            number(queue.delayed),
            age(queue.oldest_age_ms),
            number(queue.dead_letters).tinted(has_dead_letters.then_some(Tint::Warning)),
            number(queue.consumers.map(|count| count as i64)),
            queue.push.as_ref().map_or(Cell::Unknown, push_state),
        ]
    };
    let header =
        ["queue", "depth", "in flight", "delayed", "oldest", "dead letters", "consumers", "push"];
    table(context, &header, queues.iter().map(row).collect())?;
    queues.iter().flat_map(|queue| &queue.errors).for_each(|error| warn(context, error));
    Ok(())
}

fn push_state(push: &Push) -> Cell {
    match &push.status {
        Some(status) => Cell::from(&*status.state).tinted(status.is_problem().then_some(Tint::Bad)),
        None if push.unknown.is_some() => Cell::from("unknown").tinted(Some(Tint::Warning)),
        None => Cell::from("unassigned").tinted(Some(Tint::Warning)),
    }
}

pub(super) async fn show(context: &mut Context<'_>, name: &str) -> Result<(), Error> {
    let mut queue = describe(context, name).await?;
    queue_admin::warn_if_suspended(&context.admin, &mut queue).await;
    if context.format == Format::Json {
        return Ok(context.terminal.print(format!("{:#}", json!(queue)))?);
    }
    summary(context, std::slice::from_ref(&queue))?;
    queue.warnings.iter().for_each(|warning| warn(context, warning));
    if let Some(Push { url, status: Some(status), .. }) = &queue.push {
        context.terminal.print(format!(
            "\nBroker {} pushes to {url}: {} acknowledged, {} failed.",
            status.broker, status.acknowledged, status.failed
        ))?;
        let now_ms = context.env.clock().wall_ms();
        let line = status.error.as_ref().map(|error| match status.error_ms {
            Some(at_ms) => format!("Last failure, {} ago: {error}", duration(now_ms - at_ms)),
            None => format!("Blocked: {error}"),
        });
        line.map(|line| context.terminal.print(printable(&line))).transpose()?;
    }
    let row = |it: &PartitionDepth| {
        vec![
            Cell::from(&*it.topic),
            Cell::Number(it.partition.into()),
            Cell::Number(it.start_offset),
            Cell::Number(it.depth),
            number(it.in_flight),
            number(it.delayed),
            age(it.oldest_age_ms),
        ]
    };
    context.terminal.print("")?;
    let header = ["topic", "partition", "start offset", "depth", "in flight", "delayed", "oldest"];
    table(context, &header, queue.partitions.iter().map(row).collect())?;
    let setting = |(name, value): (&String, &Option<String>)| {
        vec![Cell::from(&**name), Cell::from(value.as_deref().unwrap_or("(hidden)"))]
    };
    context.terminal.print("")?;
    table(context, &["setting", "value"], queue.settings.0.iter().map(setting).collect())
}

pub(super) async fn peek(
    context: &mut Context<'_>,
    name: &str,
    dead_letters: bool,
    max: usize,
    registry: &RegistryOption,
) -> Result<(), Error> {
    let queue = super::offline::describe(&context.admin, name).await?;
    let peeked = if dead_letters {
        queue_admin::peek_dead_letters(&context.admin, &queue, max).await
    } else {
        queue_admin::peek(&context.admin, &queue, max).await
    };
    let mut peeked = peeked.map_err(failed)?;
    let found = OnceLock::new();
    let mut decoding = Decoding::new(registry, &found);
    for Peeked { record, .. } in &mut peeked {
        decoding.apply_rules(record, context).await?;
    }
    let now_ms = context.env.clock().wall_ms();
    if context.format == Format::Json {
        return Ok(context
            .terminal
            .print(format!("{:#}", Value::from_iter(peeked.iter().map(to_json))))?);
    }
    if peeked.is_empty() {
        let what = if dead_letters { "dead letters" } else { "unfinished records" };
        return note(context, &format!("queue {name} has no {what}"));
    }
    let row = |Peeked { record, state, attempts }: &Peeked| {
        vec![
            Cell::Number(record.partition.into()),
            Cell::Number(record.offset),
            age((record.timestamp >= 0).then(|| now_ms - record.timestamp)),
            state.as_deref().map_or(Cell::Unknown, Cell::from),
            number(attempts.map(i64::from)),
            shortened(record.key.as_deref()),
            shortened(record.value.as_deref()),
        ]
    };
    let state = if dead_letters { "cause" } else { "state" };
    let header = ["partition", "offset", "age", state, "attempts", "key", "value"];
    table(context, &header, peeked.iter().map(row).collect())
}

fn shortened(bytes: Option<&[u8]>) -> Cell {
    let Some(text) = bytes.map(String::from_utf8_lossy) else { return Cell::Unknown };
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => Cell::Text(format!("{}...", &text[..end])),
        None => Cell::Text(text.into_owned()),
    }
}

/// Bytes that are not UTF-8 become `{"base64": ...}`.
fn to_json(Peeked { record, state, attempts }: &Peeked) -> Value {
    let data = |bytes: &[u8]| {
        str::from_utf8(bytes)
            .map_or_else(|_| json!({"base64": BASE64_STANDARD.encode(bytes)}), Value::from)
    };
    let headers = record.headers.iter();
    let headers =
        headers.map(|it| json!({"key": data(&it.key), "value": it.value.as_deref().map(data)}));
    json!({
        "topic": &*record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
        "state": state,
        "attempts": attempts,
        "key": record.key.as_deref().map(data),
        "value": record.value.as_deref().map(data),
        "headers": Value::from_iter(headers),
    })
}
