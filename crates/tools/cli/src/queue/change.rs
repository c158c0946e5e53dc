//! `ottla queue redrive`, `purge` and `delete`, which show a plan unless they get `--execute`.

use kafka_tools::error::Error;
use queue_admin::{Deletion, Purge, Redrive};
use serde_json::{Value, json};
use wire::Str;

use super::{describe, failed};
use crate::backup::{DRY_RUN, note};
use crate::show::{counted, printable};
use crate::trash::copies::{self, Erased};
use crate::{Context, Format};

pub(super) fn parse_position(text: &str) -> Result<(i32, i64), &'static str> {
    let (partition, offset) = text.split_once(':').unwrap_or_default();
    partition.parse().ok().zip(offset.parse().ok()).ok_or("expected PARTITION:OFFSET, such as 0:42")
}

pub(super) async fn redrive(
    context: &mut Context<'_>,
    name: &str,
    max: Option<u32>,
    only: &[(i32, i64)],
    execute: bool,
) -> Result<(), Error> {
    let queue = super::offline::describe(&context.admin, name).await?;
    let plan = if only.is_empty() {
        Redrive::plan(&context.admin, &queue, max)
    } else {
        Redrive::plan_selected(&context.admin, &queue, only)
    };
    let plan = plan.await.map_err(failed)?;
    let (verb, records) = if execute {
        ("Moved", plan.execute(&context.admin).await.map_err(failed)?)
    } else {
        ("Plan: move", plan.records.unsigned_abs())
    };
    let mut text = format!("{verb} {} back into queue {name}.", counted(records, "dead letter"));
    if plan.renumbered > 0 {
        text += &format!(" Earlier dead letters ({}) stay, at new offsets.", plan.renumbered);
    }
    if plan.has_shared_topics {
        text += " Other readers of its topic also get them again.";
    }
    report(context, execute, &text, json!({"records": records}))
}

pub(super) async fn purge(
    context: &mut Context<'_>,
    name: &str,
    dead_letters: bool,
    erase: bool,
    execute: bool,
) -> Result<(), Error> {
    let queue = describe(context, name).await?;
    let (plan, what) = if dead_letters {
        (Purge::plan_dead_letters(&context.admin, &queue).await, "dead letter")
    } else {
        (Purge::plan(&context.admin, &queue).await, "unfinished record")
    };
    let mut plan = plan.map_err(failed)?;
    plan.erases = erase;
    plan.check().map_err(failed)?;
    let mut erased = Vec::new();
    if erase && execute {
        erased = Erased::find(&context.admin, &plan.topics()).await?;
    }
    if queue.is_amqp && !dead_letters {
        super::warn(
            context,
            "this includes unacknowledged messages, which a purge over AMQP keeps",
        );
    }
    if execute {
        plan.execute(&context.admin).await.map_err(failed)?;
    }
    let verb = match (plan.deletes_records, execute) {
        (true, true) => "Deleted",
        (true, false) => "Plan: delete",
        (false, true) => "Skipped",
        (false, false) => "Plan: skip",
    };
    let kept = if plan.deletes_records { "" } else { " The topic keeps them for other readers." };
    let text = format!("{verb} {} of queue {name}.{kept}", counted(plan.records, what));
    let fields = json!({"records": plan.records, "deletes_records": plan.deletes_records});
    report(context, execute, &text, fields)?;
    copies::name(context, &erased).await
}

pub(super) async fn delete(
    context: &mut Context<'_>,
    name: &str,
    erase: bool,
    execute: bool,
) -> Result<(), Error> {
    let queue = describe(context, name).await?;
    let mut plan = Deletion::plan(&context.admin, &queue).await.map_err(failed)?;
    plan.erases = erase;
    let mut erased = Vec::new();
    if execute && !plan.topics.is_empty() {
        let topics = Vec::from_iter(plan.topics.iter().map(|name| Str::copy_from(name)));
        if erase {
            erased = Erased::find(&context.admin, &topics).await?;
        } else {
            context.admin.forecast_deletion(&topics).await?.check()?;
        }
    }
    if execute {
        plan.execute(&context.admin).await.map_err(failed)?;
        copies::await_topics(&context.admin, &erased).await?;
    }
    let names =
        |topics: &[String]| if topics.is_empty() { "none".into() } else { topics.join(", ") };
    let (verb, deleted, kept) = if execute {
        ("Deleted", "Deleted topics", "Kept topics")
    } else {
        ("Plan: delete", "Topics to delete", "Topics to keep")
    };
    let text = format!(
        "{verb} queue {name} with {} and {}.\n{deleted}: {}. {kept}: {}.",
        counted(queue.depth.unwrap_or_default(), "unfinished record"),
        counted(queue.dead_letters.unwrap_or_default(), "dead letter"),
        names(&plan.topics),
        names(&plan.kept_topics),
    );
    let fields = json!({"topics": plan.topics, "kept_topics": plan.kept_topics});
    report(context, execute, &text, fields)?;
    copies::name(context, &erased).await
}

pub(super) fn report(
    context: &mut Context<'_>,
    execute: bool,
    text: &str,
    mut fields: Value,
) -> Result<(), Error> {
    fields["executed"] = execute.into();
    match context.format {
        Format::Json => context.terminal.print(format!("{fields:#}"))?,
        Format::Table => {
            text.lines().try_for_each(|line| context.terminal.print(printable(line)))?
        }
    }
    if execute { Ok(()) } else { note(context, DRY_RUN) }
}
