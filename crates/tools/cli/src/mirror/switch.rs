//! `ottla mirror promote` and `failover`.

use std::time::Duration;

use kafka_tools::error::Error;
use mirror::{Command, LinkReport, Links, Phase};

use super::status::{seconds, show, unfinished};
use super::{POLL_INTERVAL, failed};
use crate::backup::{DRY_RUN, note, warn};
use crate::show::{Cell, counted, printable, table};
use crate::{Context, Format};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn run(
    context: &mut Context<'_>,
    links: &Links,
    name: &str,
    command: Command,
    execute: bool,
) -> Result<(), Error> {
    let link = links.report(name).map_err(failed)?;
    if link.phase.has_ended() {
        return outcome(context, &link);
    }
    if !execute {
        return plan(context, &link, command);
    }
    links.command(name, command).await.map_err(failed)?;
    let mut progress_at = context.env.now() + PROGRESS_INTERVAL;
    loop {
        let link = links.report(name).map_err(failed)?;
        let progress = match link.phase {
            phase if phase.has_ended() => return outcome(context, &link),
            Phase::Promoting => {
                format!("waiting for {}", link.waiting_for.as_deref().unwrap_or("the brokers"))
            }
            Phase::Stopping => {
                format!("opening the topics {}", link.problems.first().map_or("", String::as_str))
            }
            other => {
                return Err(Error::Refused(format!(
                    "the promotion was cancelled; the link is {}",
                    other.name()
                )));
            }
        };
        if context.env.now() >= progress_at {
            progress_at = context.env.now() + PROGRESS_INTERVAL;
            context.terminal.complain(printable(progress.trim_end()));
        }
        context.env.sleep(POLL_INTERVAL).await;
    }
}

fn plan(context: &mut Context<'_>, link: &LinkReport, command: Command) -> Result<(), Error> {
    show(context, link)?;
    let topics = counted(link.topics.len() as u64, "topic");
    let steps = match command {
        Command::Promote => format!(
            "Plan: wait until nothing is written or committed on the source for 2 s, no transaction is \
             open and all is copied; then open {topics} to producers. Stop the source's producers, and \
             then its consumers: what they write later is not copied."
        ),
        _ => format!(
            "Plan: stop copying, abort open transactions, and open {topics} to producers. What the \
             mirror lacks now stays missing."
        ),
    };
    note(context, "")?;
    note(context, &steps)?;
    if command == Command::Promote && !link.active_groups.is_empty() {
        warn(
            context,
            &format!("these groups have members on the source: {}", link.active_groups.join(", ")),
        );
    }
    note(context, DRY_RUN)
}

fn outcome(context: &mut Context<'_>, link: &LinkReport) -> Result<(), Error> {
    if context.format == Format::Json {
        return show(context, link);
    }
    let topics = counted(link.topics.len() as u64, "topic");
    if link.phase == Phase::FailedOver {
        let mut rows = Vec::new();
        for topic in &link.topics {
            for (index, end) in (0..).zip(topic.ends.iter().flatten()) {
                let aborted =
                    if topic.aborted_partitions.contains(&index) { "aborted" } else { "none" };
                rows.push(vec![
                    Cell::from(&*topic.name),
                    Cell::Number(index.into()),
                    Cell::Number(*end),
                    Cell::from(aborted),
                ]);
            }
        }
        table(context, &["topic", "partition", "copied up to", "open transactions"], rows)?;
        let (age, known) = (seconds(link.lag_ms), counted(link.lag_records, "record"));
        let missing = match unfinished(link) {
            Some(why) => format!("{why}, so records of any age are missing"),
            None => format!("records of the last {age} may be missing"),
        };
        warn(context, &format!("{missing}; the last known lag was {known}"));
        if link.lag_ms > 0 && link.topics.iter().any(|topic| !topic.aborted_partitions.is_empty()) {
            warn(
                context,
                "a transaction that was aborted here may be committed in other partitions",
            );
        }
    } else if link.lag_records > 0 {
        warn(
            context,
            &format!(
                "the source has got {} since, which are not copied",
                counted(link.lag_records, "record")
            ),
        );
    }
    for text in &link.not_copied {
        warn(context, &format!("not copied: {text}"));
    }
    note(
        context,
        &format!(
            "mirror link {} has ended ({}): producers can write to {topics}",
            link.name,
            link.phase.name()
        ),
    )
}
