//! Shows mirror links.

use kafka_tools::error::Error;
use mirror::{Ages, LinkReport, TopicReport};
use serde_json::{Value, json};

use crate::backup::note;
use crate::show::{Cell, Tint, bytes, counted, printable, table};
use crate::{Context, Format};

/// Topics that are neither behind nor stopped are listed only up to this many.
const TOPICS_MAX: usize = 30;
/// Brokers repeat an unchanged report every ten seconds.
const REPORT_AGE_MAX_MS: i64 = 15_000;

pub(super) fn seconds(ms: i64) -> String {
    format!("{:.1} s", ms as f64 / 1_000.0)
}

/// Says that the lag has no meaning in seconds, if that is so.
pub(super) fn unfinished(link: &LinkReport) -> Option<String> {
    let count = link.topics.iter().filter(|topic| topic.is_first_copy).count() as u64;
    (count > 0).then(|| format!("the first copy of {} is unfinished", counted(count, "topic")))
}

/// Names the parts besides records that are not up to date.
fn ages(link: &LinkReport) -> Option<String> {
    let Ages { topics_ms, offsets_ms, access_ms, .. } = link.ages;
    let parts = [("topics", topics_ms), ("group offsets", offsets_ms), ("ACLs", access_ms)];
    let old = parts.into_iter().filter(|(_, age_ms)| *age_ms != Some(0)).map(|(what, age_ms)| {
        format!("{what} {}", age_ms.map_or_else(|| "unknown".to_owned(), seconds))
    });
    Some(Vec::from_iter(old).join(", ")).filter(|it| !it.is_empty())
}

pub(super) fn list(context: &mut Context<'_>, links: &[LinkReport]) -> Result<(), Error> {
    if context.format == Format::Json {
        return print_json(context, &json!(links));
    }
    if links.is_empty() {
        return note(
            context,
            "no mirror links; create one with: ottla mirror create NAME --from HOST:PORT",
        );
    }
    let row = |link: &LinkReport| {
        vec![
            Cell::from(&*link.name),
            Cell::from(&*link.source),
            Cell::from(link.phase.name()),
            Cell::Number(link.topics.len() as i64),
            Cell::Number(link.lag_records),
            Cell::Measure(
                unfinished(link).map_or_else(|| seconds(link.lag_ms), |_| "first copy".to_owned()),
            ),
            Cell::Number(link.problems.len() as i64)
                .tinted((!link.problems.is_empty()).then_some(Tint::Bad)),
        ]
    };
    let header = ["link", "source", "state", "topics", "lag", "behind", "problems"];
    table(context, &header, links.iter().map(row).collect())
}

fn print_json(context: &mut Context<'_>, value: &Value) -> Result<(), Error> {
    Ok(context.terminal.print(format!("{value:#}"))?)
}

pub(super) fn show(context: &mut Context<'_>, link: &LinkReport) -> Result<(), Error> {
    if context.format == Format::Json {
        return print_json(context, &json!(link));
    }
    let now_ms = context.env.clock().wall_ms();
    let contact = match link.contact_ms.map(|contact_ms| (now_ms - contact_ms).max(0)) {
        None => "has not answered yet".to_owned(),
        Some(age_ms) if link.contact_ms == link.reported_ms && age_ms < REPORT_AGE_MAX_MS => {
            "reachable".to_owned()
        }
        Some(age_ms) => format!("last seen {} ago", seconds(age_ms)),
    };
    let partitions: i64 = link.topics.iter().map(|topic| i64::from(topic.partitions)).sum();
    let lag = if link.phase.has_ended() { "missing" } else { "lag    " };
    let age = unfinished(link).unwrap_or_else(|| seconds(link.lag_ms));
    let mut lines = vec![
        format!("link     {} ({})", link.name, link.phase.name()),
        format!("source   {} ({contact})", link.source),
        format!(
            "copies   {} with {}, {}",
            counted(link.topics.len() as u64, "topic"),
            counted(partitions, "partition"),
            counted(link.groups as u64, "group")
        ),
        format!("{lag}  {}, {age}", counted(link.lag_records, "record")),
    ];
    lines.extend(ages(link).map(|ages| format!("age      {ages}")));
    if !link.standby.is_empty() && !link.phase.has_ended() {
        lines.push(format!("standby  {}", link.standby.join(", ")));
    }
    let cut_age = link.cut_ms.map(|cut_ms| seconds((now_ms - cut_ms).max(0)));
    lines.extend(cut_age.map(|age| format!("cut      {age} ago")));
    lines.extend(link.options.throttle.map(|rate| format!("throttle {}/s", bytes(rate as i64))));
    lines.extend(link.waiting_for.as_ref().map(|what| format!("waiting  for {what}")));
    for line in lines {
        context.terminal.print(printable(&line))?;
    }
    topics(context, &link.topics)?;
    for (title, texts) in [
        ("Problems:", &link.problems),
        ("Not copied:", &link.not_copied),
        ("In a failover:", &link.inexact),
    ] {
        if !texts.is_empty() {
            context.terminal.print(format!("\n{title}"))?;
        }
        for text in texts {
            context.terminal.print(format!("  {}", printable(text)))?;
        }
    }
    Ok(())
}

fn topics(context: &mut Context<'_>, topics: &[TopicReport]) -> Result<(), Error> {
    let is_shown = |it: &&TopicReport| {
        topics.len() <= TOPICS_MAX || it.lag_records > 0 || !it.stopped_partitions.is_empty()
    };
    let row = |topic: &TopicReport| {
        let (state, tint) = match (topic.stopped_partitions.len(), topic.lag_records, topic.lag_ms)
        {
            _ if topic.is_promoted => ("promoted".to_owned(), Tint::Good),
            _ if topic.is_recreated => ("re-created in the source".to_owned(), Tint::Bad),
            _ if topic.lacks_old_records => ("lacks old records".to_owned(), Tint::Bad),
            (0, _, _) if topic.is_first_copy => ("first copy".to_owned(), Tint::Warning),
            (0, 0, 0) => ("in sync".to_owned(), Tint::Good),
            (0, _, _) => ("behind".to_owned(), Tint::Warning),
            (stopped, _, _) => (format!("{stopped} stopped"), Tint::Bad),
        };
        vec![
            Cell::from(&*topic.name),
            Cell::Number(topic.partitions.into()),
            Cell::Number(topic.lag_records),
            Cell::Measure(seconds(topic.lag_ms)),
            Cell::Text(state).tinted(Some(tint)),
        ]
    };
    let rows: Vec<_> = topics.iter().filter(is_shown).map(row).collect();
    if rows.is_empty() {
        return Ok(());
    }
    context.terminal.print("")?;
    table(context, &["topic", "partitions", "lag", "behind", "state"], rows)
}
