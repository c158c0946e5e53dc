//! `ottla topic`.

use std::time::Duration;

use clap::Subcommand;
use client_core::{Admin, Error as ClientError, NewTopic, Partitions};
use kafka_tools::error::Error;
use sorting::SharedSort as _;
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::{ErrorCode, Str};

use super::availability::Lookup;
use super::config::{self, Of};
use super::outcomes::Outcomes;
use super::record::{begin, read, write};
use super::show::{
    Cell, Tint, is_interactive, note_hidden, number, record_count_title, table, titled_table,
};
use super::trash::copies::{self, Erased};
use super::units::{Time, setting_value};
use super::{Context, backup, tier, topic_change, trim};

/// The commands for topics.
#[derive(Debug, Subcommand)]
pub enum TopicCommand {
    /// Lists the topics with their record counts. This is the default command.
    ///
    /// A count is an estimate from offsets: it includes transaction markers, and aborted and
    /// compacted records.
    #[command(visible_alias = "ls")]
    List {
        /// Includes internal topics, whose names begin with an underscore. Pipes and JSON always have them.
        #[arg(long, short, short_alias = 'i', alias = "internal")]
        all: bool,
    },
    /// Shows the partitions of a topic, and on a terminal its non-default settings.
    #[command(visible_alias = "describe")]
    Show {
        /// The name of the topic.
        name: String,
        /// Shows only the partitions.
        #[arg(long, short, alias = "print-partitions")]
        partitions: bool,
        /// Shows only the settings, including those with their default value.
        #[arg(long, short = 'c', alias = "print-configs", conflicts_with = "partitions")]
        settings: bool,
    },
    /// Creates topics.
    Create(NewTopics),
    /// Adds partitions to topics. Keys may map to other partitions then; `repartition` keeps their order.
    ///
    /// A compacted topic with records, and one that a queue reads in key order, need `repartition`.
    AddPartitions {
        /// The names of the topics.
        #[arg(required = true)]
        names: Vec<String>,
        /// The number of partitions to add to each topic.
        #[arg(long, short, value_parser = clap::value_parser!(i32).range(1..))]
        num: i32,
        /// Also changes internal topics, which can break their services.
        #[arg(long, short)]
        force: bool,
    },
    /// Gives a topic more or fewer partitions, and keeps each key's order and each group's place.
    ///
    /// The records are copied while clients run. Without `--execute`, it shows the plan and exits with 1.
    Repartition(topic_change::RepartitionArguments),
    /// Gives a topic another name, with its ID, records, settings and group offsets.
    ///
    /// Nothing is copied. Without `--execute`, it shows the plan and exits with 1.
    Rename(topic_change::RenameArguments),
    /// Changes the settings of topics, like `ottla config set topic`.
    AlterConfig {
        /// The names of the topics.
        #[arg(required = true)]
        names: Vec<String>,
        /// A new value. Can be repeated.
        #[arg(long, short, value_name = "KEY=VALUE", required_unless_present = "delete")]
        set: Vec<String>,
        /// A setting to reset to its default. Can be repeated.
        #[arg(long, short, value_name = "KEY")]
        delete: Vec<String>,
    },
    /// Deletes the oldest records of a topic. Without `--execute`, it shows the plan and exits with 1.
    #[command(visible_alias = "trim-prefix")]
    Trim(trim::TrimArguments),
    /// The same as `ottla record read --follow`.
    Consume(read::ReadArguments),
    /// The same as `ottla record write`.
    Produce(write::WriteArguments),
    /// Creates a writable copy of a topic that shares its closed segments.
    Branch {
        /// The topic to copy.
        parent: String,
        /// The name of the new topic.
        name: String,
        /// Leaves out later records: a UTC time (2026-01-31T12:30), or a duration before now (2h).
        #[arg(long, value_name = "TIME")]
        at: Option<Time>,
    },
    /// Deletes topics. `ottla trash restore` brings them back, by default for a day.
    ///
    /// If the trash cannot keep one of the topics, nothing is deleted without `--erase`.
    Delete {
        /// The names of the topics.
        #[arg(required = true)]
        names: Vec<String>,
        /// Bypasses the trash. This cannot be undone.
        #[arg(long)]
        erase: bool,
        /// Succeeds if a topic does not exist.
        #[arg(long)]
        if_exists: bool,
    },
}

/// The options of `ottla topic create`.
#[derive(Debug, clap::Args)]
pub struct NewTopics {
    /// The names of the topics.
    #[arg(required = true)]
    names: Vec<String>,
    /// The number of partitions. The default is `num.partitions` of the broker.
    #[arg(long, short, allow_negative_numbers = true)]
    partitions: Option<i32>,
    /// The replication factor. By default, one replica per broker, up to three.
    #[arg(long, short, visible_alias = "replication-factor", allow_negative_numbers = true)]
    replicas: Option<i16>,
    /// A topic setting. Can be repeated. `--config KEY=VALUE` is the same.
    #[arg(long = "set", short = 'c', alias = "topic-config", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Succeeds if a topic exists, and leaves it as it is.
    #[arg(long)]
    if_not_exists: bool,
}

/// The timestamps of a log's end and start in ListOffsets.
pub(super) const END: i64 = -1;
pub(super) const BEGINNING: i64 = -2;

pub(super) async fn run(command: TopicCommand, context: &mut Context<'_>) -> Result<(), Error> {
    match command {
        TopicCommand::List { all } => list(context, all).await,
        TopicCommand::Show { name, settings: true, .. } => {
            config::show(context, &Of::topic(&name), true).await
        }
        TopicCommand::Show { name, partitions, .. } => {
            show(context, &name).await?;
            if !partitions && is_interactive(context) {
                show_settings(context, &name).await?;
            }
            Ok(())
        }
        TopicCommand::Create(topics) => create(context, &topics).await,
        TopicCommand::AddPartitions { names, num, force } => {
            let mut outcomes = Outcomes::default();
            for name in &names {
                let added = add_partitions(&context.admin, name, num, force).await;
                outcomes.report(context, name, added);
            }
            outcomes.finish()
        }
        TopicCommand::AlterConfig { names, set, delete: unset } => {
            let mut outcomes = Outcomes::default();
            for name in &names {
                let changes = config::changes(&set, &unset)?;
                let altered = Box::pin(config::alter(context, &Of::topic(name), changes)).await;
                outcomes.report(context, name, altered.map(|()| format!("changed {name}")));
            }
            outcomes.finish()
        }
        TopicCommand::Repartition(arguments) => {
            Box::pin(topic_change::repartition(arguments, context)).await
        }
        TopicCommand::Rename(arguments) => Box::pin(topic_change::rename(arguments, context)).await,
        TopicCommand::Trim(arguments) => Box::pin(trim::run(arguments, context)).await,
        TopicCommand::Consume(arguments) => {
            Box::pin(read::run(arguments.following(), context)).await
        }
        TopicCommand::Produce(arguments) => Box::pin(write::run(arguments, context)).await,
        TopicCommand::Branch { parent, name, at } => {
            backup::branch(context, &parent, &name, at).await
        }
        TopicCommand::Delete { names, erase, if_exists } => {
            delete(context, &names, erase, if_exists).await
        }
    }
}

async fn list(context: &mut Context<'_>, all: bool) -> Result<(), Error> {
    let mut topics = context.admin.list_topics().await?;
    let count = topics.len();
    if !all && is_interactive(context) {
        topics.retain(|it| !it.name.as_deref().is_some_and(system_topics::is_reserved));
    }
    let keys = || topics.iter().flat_map(partitions_of);
    let begins = offsets(&context.admin, keys(), BEGINNING).await?;
    let ends = offsets(&context.admin, keys(), END).await?;
    let range = |key: (Str, i32)| Some((key.clone(), *begins.get(&key)?..*ends.get(&key)?));
    let ranges: Partitions<_> = keys().filter_map(range).collect();
    let counts = ::backup::count_offsets(context.admin.cluster(), &ranges).await;
    let rows = topics.iter().map(|topic| {
        let records = partitions_of(topic).map(|key| counts.get(&key).copied());
        let replicas = topic.partitions.first().map(|first| first.replica_nodes.len() as i64);
        let name: &str = topic.name.as_ref().map_or("", Str::as_str);
        vec![
            Cell::from(name),
            Cell::Number(topic.partitions.len() as i64),
            number(replicas),
            number(records.sum()),
        ]
    });
    let header = ["topic", "partitions", "replicas", record_count_title(context)];
    table(context, &header, rows.collect())?;
    note_hidden(context, count - topics.len(), "topic");
    Ok(())
}

async fn show(context: &mut Context<'_>, name: &str) -> Result<(), Error> {
    let topics = context.admin.list_topics().await?;
    let wanted =
        |topic: &&MetadataResponseTopic| topic.name.as_ref().is_some_and(|it| *it == *name);
    let Some(topic) = topics.iter().find(wanted) else { return Err(no_such_topic(name)) };
    let begins = offsets(&context.admin, partitions_of(topic), BEGINNING).await?;
    let ends = Lookup::of(&context.admin, partitions_of(topic), END, Duration::ZERO).await?;
    let (problem, ends) = (ends.problem(), ends.offsets);
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.shared_sort_by_key(|partition| partition.partition_index);
    let ids =
        |ids: &[i32]| Cell::Text(ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
    let rows = partitions.into_iter().map(|partition| {
        let key = (Str::copy_from(name), partition.partition_index);
        let is_behind = partition.isr_nodes.len() < partition.replica_nodes.len();
        vec![
            Cell::Number(partition.partition_index.into()),
            leader(partition.leader_id),
            ids(&partition.replica_nodes),
            ids(&partition.isr_nodes).tinted(is_behind.then_some(Tint::Bad)),
            number(begins.get(&key).copied()),
            number(ends.get(&key).copied()),
        ]
    });
    let columns = [
        ("partition", "partition"),
        ("leader", "leader"),
        ("replicas", "replicas"),
        ("in sync", "isr"),
        ("first", "start offset"),
        ("end", "end offset"),
    ];
    titled_table(context, &columns, rows.collect())?;
    if let Some(problem) = problem {
        context.terminal.print_error(format!("warning: {problem}"));
    }
    let report = Box::pin(tier::quick_check(&context.admin, &[Str::copy_from(name)])).await;
    let report = report.unwrap_or_default();
    for damage in &report.damage {
        context.terminal.print_error(format!("warning: {damage}\n  {}", damage.remedy()));
    }
    if let Some(failure) = report.failures.first() {
        context.terminal.print_error(format!("warning: {failure}"));
    }
    Ok(())
}

/// A user who may see the partitions may lack DescribeConfigs.
async fn show_settings(context: &mut Context<'_>, name: &str) -> Result<(), Error> {
    context.terminal.print("")?;
    match config::show(context, &Of::topic(name), false).await {
        Err(Error::Client(error)) => {
            context.terminal.print_error(format!("warning: cannot show the settings: {error}"));
            Ok(())
        }
        other => other,
    }
}

pub(super) fn no_such_topic(name: &str) -> Error {
    Error::Refused(format!("topic {name} does not exist; list the topics with `ottla topic`"))
}

fn leader(id: i32) -> Cell {
    match id {
        0.. => Cell::Number(id.into()),
        _ => Cell::from("none").tinted(Some(Tint::Bad)),
    }
}

async fn create(context: &mut Context<'_>, new: &NewTopics) -> Result<(), Error> {
    let mut configs = Vec::new();
    for setting in &new.settings {
        let Some((key, value)) = setting.split_once('=') else {
            return Err(Error::Refused(format!("invalid --set {setting}: expected KEY=VALUE")));
        };
        configs.push((Str::copy_from(key), Str::from(setting_value(key, value))));
    }
    let topics = new.names.iter().map(|name| NewTopic {
        name: Str::copy_from(name),
        partitions: new.partitions,
        replication_factor: new.replicas,
        assignment: Vec::new(),
        configs: configs.clone(),
    });
    let topics = Vec::from_iter(topics);
    for topic in &topics {
        reassignment::check_min_in_sync(&context.admin, topic).await?;
    }
    let results = context.admin.create_topics(topics).await?;
    let mut outcomes = Outcomes::default();
    for (name, result) in results {
        let line = match result {
            Ok(_) => Ok(format!("created {name}")),
            Err(ClientError::Refused { code: ErrorCode::TopicAlreadyExists, .. })
                if new.if_not_exists =>
            {
                Ok(format!("{name} already exists"))
            }
            Err(error) => Err(error.into()),
        };
        outcomes.report(context, &name, line);
    }
    outcomes.finish()
}

async fn add_partitions(
    admin: &Admin,
    name: &str,
    more: i32,
    force: bool,
) -> Result<String, Error> {
    if system_topics::is_reserved(name) && !force {
        return Err(Error::Refused(format!(
            "{name} is an internal topic, and more partitions can break its service; see --force"
        )));
    }
    let known = begin::partitions(admin.cluster(), name, &[]).await?;
    let count = more.saturating_add(known.len() as i32);
    admin.create_partitions(&Str::copy_from(name), count, None).await?;
    Ok(format!("{name} now has {count} partitions"))
}

async fn delete(
    context: &mut Context<'_>,
    topics: &[String],
    erase: bool,
    if_exists: bool,
) -> Result<(), Error> {
    let names: Vec<Str> = topics.iter().map(|name| Str::copy_from(name)).collect();
    let admin = context.admin.clone();
    if !erase {
        check_trash(context, &names).await?;
    }
    super::dependents::confirm(context, topics).await?;
    let mut erased = if erase { Erased::find(&admin, &names).await? } else { Vec::new() };
    let deletion = if erase { admin.erase_topics(&names) } else { admin.delete_topics(&names) };
    let mut outcomes = Outcomes::default();
    for (name, result) in deletion.await? {
        erased.retain(|it| result.is_ok() || it.name != name);
        let line = match result {
            Ok(()) => Ok(format!("deleted {name}")),
            Err(ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => {
                if if_exists {
                    Ok(format!("{name} does not exist"))
                } else {
                    Err(no_such_topic(&name))
                }
            }
            Err(error) => Err(error.into()),
        };
        outcomes.report(context, &name, line);
    }
    copies::await_topics(&admin, &erased).await?;
    copies::name(context, &erased).await?;
    outcomes.finish()
}

/// Fails if the trash cannot keep these topics, and warns if it keeps them or others for a shorter time.
async fn check_trash(context: &mut Context<'_>, names: &[Str]) -> Result<(), Error> {
    let forecast = context.admin.forecast_deletion(names).await?;
    forecast.check()?;
    let short = super::trash::short_retention_warning(&context.admin, names).await;
    for warning in forecast.warnings().into_iter().chain(short) {
        context.terminal.print_error(format!("warning: {warning}"));
    }
    Ok(())
}

fn partitions_of(topic: &MetadataResponseTopic) -> impl Iterator<Item = (Str, i32)> {
    let name = topic.name.clone().unwrap_or_default();
    topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
}

/// Returns the offsets of partitions. Leaves out those that cannot be determined.
pub(super) async fn offsets(
    admin: &Admin,
    keys: impl Iterator<Item = (Str, i32)>,
    of: i64,
) -> Result<Partitions<i64>, Error> {
    Ok(Lookup::of(admin, keys, of, Duration::ZERO).await?.offsets)
}
