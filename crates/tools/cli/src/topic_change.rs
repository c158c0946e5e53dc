//! `ottla topic rename` and `ottla topic repartition`.

use std::time::Duration;

use client_core::{Admin, Cluster};
use kafka_tools::error::Error;
use schema_client::Part;
use topic_admin::{KeyHash, Options, Outcome, Plan, Report, Stage};
use wire::Str;

use crate::record::schemas::RegistryOption;
use crate::show::{counted, printable};
use crate::topic::no_such_topic;
use crate::{Context, Format, units};

const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// A long copy outlasts the failover of a broker.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The options of `ottla topic rename`.
#[derive(Debug, clap::Args)]
pub struct RenameArguments {
    /// The name of the topic.
    old: String,
    /// Its new name.
    new: String,
    /// Renames the topic.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    registry: RegistryOption,
}

/// The options of `ottla topic repartition`.
#[derive(Debug, clap::Args)]
pub struct RepartitionArguments {
    /// The name of the topic.
    name: String,
    /// The new number of partitions.
    #[arg(long, short, value_parser = clap::value_parser!(i32).range(1..))]
    #[arg(required_unless_present = "cancel")]
    partitions: Option<i32>,
    /// The producers' partitioner: murmur2 (Java, Ottla), crc32 (librdkafka) or fnv1a (Sarama). By
    /// default it is detected from the keys.
    #[arg(long, value_parser = partitioner)]
    partitioner: Option<KeyHash>,
    /// Accepts keys that are in several partitions, and orders their records by timestamp.
    #[arg(long)]
    order_by_timestamp: bool,
    /// Accepts that the trash cannot keep the old topic.
    #[arg(long)]
    without_undo: bool,
    /// Switches although producers are running. Some of the records that they send around the switch
    /// fail, and have to be sent again.
    #[arg(long)]
    accept_failed_deliveries: bool,
    /// The most bytes to copy per second, before compression.
    #[arg(long, value_name = "BYTES", default_value = "50MB", value_parser = rate)]
    throttle: u64,
    /// Stops after this time, such as 10m, and exits with 1. The same command continues.
    #[arg(long, value_name = "DURATION", value_parser = units::duration)]
    max_time: Option<i64>,
    /// Repartitions the topic, or continues to.
    #[arg(long)]
    execute: bool,
    /// Deletes the copy of an unfinished repartition. The topic stays as it is.
    #[arg(long, conflicts_with = "partitions")]
    cancel: bool,
}

fn partitioner(text: &str) -> Result<KeyHash, &'static str> {
    KeyHash::from_name(text).ok_or("expected murmur2, crc32 or fnv1a")
}

fn rate(text: &str) -> Result<u64, &'static str> {
    Some(units::size(text)?).filter(|it| *it > 0).ok_or("expected more than 0 bytes")
}

pub(crate) fn failure(error: topic_admin::Error) -> Error {
    match error {
        topic_admin::Error::Client(error) => error.into(),
        topic_admin::Error::UnknownTopic(name) => no_such_topic(&name),
        other => Error::Refused(other.to_string()),
    }
}

/// Fails unless the plan is to be executed.
fn show(context: &mut Context<'_>, plan: &Plan, execute: bool) -> Result<(), Error> {
    if matches!(context.format, Format::Json) {
        context.terminal.print(serde_json::json!(plan).to_string())?;
    } else {
        for (number, step) in (1..).zip(&plan.steps) {
            context.terminal.print(format!("{number}. {}", printable(step)))?;
        }
        context.terminal.flush()?;
        for warning in &plan.warnings {
            context.terminal.print_error(format!("warning: {}", printable(warning)));
        }
    }
    if !plan.obstacles.is_empty() {
        let obstacles = Vec::from_iter(plan.obstacles.iter().map(|it| printable(it)));
        return Err(Error::Refused(obstacles.join("\n")));
    }
    if execute || plan.steps.is_empty() {
        return Ok(());
    }
    Err(Error::Refused("nothing was changed; add --execute".to_owned()))
}

/// With JSON, the output is only the plan.
fn announce(context: &mut Context<'_>, line: String) -> Result<(), Error> {
    if matches!(context.format, Format::Json) {
        context.terminal.print_error(line);
        return Ok(());
    }
    Ok(context.terminal.print(line)?)
}

pub(super) async fn rename(
    arguments: RenameArguments,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let admin = context.admin.clone();
    let old = Str::from(arguments.old);
    let new = Str::from(arguments.new);
    let mut plan = topic_admin::plan_rename(&admin, &old, &new).await.map_err(failure)?;
    for part in [Part::Key, Part::Value] {
        let registry = &arguments.registry;
        let found = Box::pin(async {
            let has_old = registry.has_subject(context, &old, part).await?;
            Ok::<_, Error>([has_old, has_old && registry.has_subject(context, &new, part).await?])
        });
        plan.add_subject(&part.subject(&old), &part.subject(&new), found.await);
    }
    show(context, &plan, arguments.execute)?;
    topic_admin::rename(&admin, &old, &new).await.map_err(failure)?;
    announce(context, format!("renamed {old} to {new}"))
}

pub(super) async fn repartition(
    arguments: RepartitionArguments,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let name = Str::from(arguments.name);
    let Some(partitions) = arguments.partitions else {
        let had_copy = topic_admin::cancel(&context.admin, &name).await.map_err(failure)?;
        let verb = if had_copy { "cancelled the" } else { "there is no unfinished" };
        return announce(context, format!("{verb} repartition of {name}"));
    };
    let options = Options {
        topic: name.clone(),
        partitions,
        partitioner: arguments.partitioner,
        order_by_timestamp: arguments.order_by_timestamp,
        without_undo: arguments.without_undo,
        accepts_failed_deliveries: arguments.accept_failed_deliveries,
        copies_only: false,
        throttle: Some(arguments.throttle),
        time_limit: arguments.max_time.map(|ms| Duration::from_millis(ms.unsigned_abs())),
    };
    let plan = topic_admin::plan_repartition(&context.admin, &options).await.map_err(failure)?;
    show(context, &plan, arguments.execute)?;
    let outcome =
        if arguments.execute { execute(context, &options).await? } else { Outcome::Unchanged };
    let partitions = counted(partitions, "partition");
    match outcome {
        Outcome::Unchanged => announce(context, format!("{name} already has {partitions}")),
        Outcome::Switched { records, pause_ms } => {
            let records = counted(records, "record");
            announce(context, format!("{name} now has {partitions}"))?;
            announce(context, format!("copied {records}; writes paused for {pause_ms} ms"))
        }
        Outcome::Unfinished(report) => Err(Error::Refused(format!(
            "--max-time has passed while {}; {RESUME}",
            describe(&report)
        ))),
    }
}

const RESUME: &str = "run the command again to continue, or with --cancel to delete the copy";

async fn execute(context: &mut Context<'_>, options: &Options) -> Result<Outcome, Error> {
    let env = context.env.clone();
    let mut config = context.admin.cluster().config().clone();
    config.api_timeout = config.api_timeout.max(CALL_TIMEOUT);
    let admin = Admin::new(&Cluster::new(&env, config));
    let terminal = &mut *context.terminal;
    let mut shown = (Stage::Copying, env.now());
    let mut observer = |report: &Report| {
        let is_due = report.stage == Stage::Copying && env.now() >= shown.1 + REPORT_INTERVAL;
        if is_due || report.stage != shown.0 {
            terminal.print_error(describe(report));
            shown = (report.stage.clone(), env.now());
        }
    };
    let outcome = topic_admin::repartition(&admin, options, &mut observer).await;
    outcome.map_err(|error| {
        // A producer chooses the ID by which the error names it.
        let text = error.to_string();
        let lines = Vec::from_iter(text.lines().map(printable));
        Error::Refused(format!("{}\nThen {RESUME}.", lines.join("\n")))
    })
}

fn describe(report: &Report) -> String {
    match &report.stage {
        Stage::Copying => {
            format!(
                "copying: {} done, about {} left",
                counted(report.copied, "record"),
                report.remaining
            )
        }
        Stage::Waiting { groups } => {
            format!("waiting for these groups to stop: {}", printable(groups))
        }
        Stage::Ready => "ready to switch".to_owned(),
        Stage::MovingOffsets => "moving the offsets of groups".to_owned(),
        Stage::Switching => "switching".to_owned(),
    }
}
