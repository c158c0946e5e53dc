//! `ottla backup restore`.

use backup::{Intent, Plan, Progress, RestoreOptions, TargetState, format_time};
use clap::Args;
use kafka_tools::error::Error;

use super::{DRY_RUN, Location, Secrets, failed, note, patient, showing, size, warn};
use crate::Context;
use crate::show::{Cell, Tint, counted, table};
use crate::units::{Time, setting_value};

pub(super) const HELD: &str = "All jobs are held. To start them, run `ottla recover --activate`.";

#[derive(Debug, Args)]
// The subcommand has a group of the same name.
#[group(skip)]
pub struct Restore {
    /// The backup. The default is the newest that has the topics, or with `--at` the first after
    /// that time.
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// The cluster to restore, if the location has the backups of several: its ID or its history, as
    /// `ottla backup list` shows them.
    #[arg(long, value_name = "CLUSTER", conflicts_with = "backup", allow_hyphen_values = true)]
    source: Option<String>,
    /// Restores the state at a UTC time (2026-01-31T12:30), or a duration before now (2h).
    #[arg(long, value_name = "TIME")]
    at: Option<Time>,
    /// With `--at`, goes on even if a transaction may be restored in only some of its partitions.
    #[arg(long, requires = "at")]
    allow_torn_transactions: bool,
    /// With `--at`, ends all topics at the last consistent cut before that time, and saves the records
    /// in between to this new file, for `ottla mirror replay`.
    #[arg(long, requires = "at", conflicts_with = "append", value_name = "FILE")]
    pub(super) cut_all_topics: Option<String>,
    /// Restores only this topic, optionally under a new name. Can be repeated.
    #[arg(long = "topic", value_name = "TOPIC[=NAME]", conflicts_with = "excluded")]
    topics: Vec<String>,
    /// If the topic was deleted and created again, keeps its new records after the restored ones.
    #[arg(long, requires = "topics")]
    append: bool,
    /// Leaves out this topic. Can be repeated.
    #[arg(long = "exclude", value_name = "TOPIC")]
    excluded: Vec<String>,
    /// Leaves out the offsets of this group. Can be repeated.
    #[arg(long = "exclude-group", value_name = "GROUP")]
    excluded_groups: Vec<String>,
    /// The replication factor of the topics. The default is that of the backup, adapted to the
    /// number of brokers.
    #[arg(long, value_parser = clap::value_parser!(i16).range(1..))]
    replicas: Option<i16>,
    /// A setting for all restored topics, in place of the backup's. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    #[command(flatten)]
    secrets: Secrets,
    /// Leaves out the users, connectors and other secrets.
    #[arg(long)]
    without_secrets: bool,
    /// Restores topics although this cluster's registry lacks their schemas, or has other schemas with
    /// their IDs. Consumers may then misread the records.
    #[arg(long)]
    without_schemas: bool,
    /// Confirms that this user of the cluster is the backup's user of the same name, and may have its
    /// ACLs and jobs. `*` matches any characters. Can be repeated.
    #[arg(long = "same-user", value_name = "USER")]
    same_users: Vec<String>,
    /// Restores topics of a cluster with an authorizer into one where every client can read them.
    #[arg(long, requires = "topics")]
    allow_everyone: bool,
    /// Leaves no gap in offsets or schema IDs. New records and schemas may then get those of lost ones.
    #[arg(long)]
    reuse_offsets: bool,
    /// Applies the plan.
    #[arg(long)]
    pub(super) execute: bool,
}

impl Restore {
    pub(super) fn options(&self, context: &Context<'_>) -> Result<RestoreOptions, Error> {
        let pair = |text: &str| text.split_once('=').map(|(a, b)| (a.to_owned(), b.to_owned()));
        let settings = self.settings.iter().map(|text| {
            let invalid = || Error::Refused(format!("invalid --set {text}: expected KEY=VALUE"));
            let given = text.split_once('=').ok_or_else(invalid);
            given.map(|(name, value)| (name.to_owned(), setting_value(name, value)))
        });
        Ok(RestoreOptions {
            backup: self.backup.clone(),
            source: self.source.clone(),
            at_ms: self.at.map(|at| at.ms(&context.env)),
            ago_ms: match self.at {
                Some(Time::Ago(ms)) => Some(ms),
                _ => None,
            },
            reuse_offsets: self.reuse_offsets,
            allow_torn_transactions: self.allow_torn_transactions,
            cut_all_topics: self.cut_all_topics.clone(),
            topics: self
                .topics
                .iter()
                .map(|it| pair(it).unwrap_or_else(|| (it.clone(), it.clone())))
                .collect(),
            append: self.append,
            excluded: self.excluded.clone(),
            excluded_groups: self.excluded_groups.clone(),
            replication_factor: self.replicas,
            settings: settings.collect::<Result<_, _>>()?,
            passphrase: self.secrets.passphrase(&context.env)?,
            key_store: self.secrets.key_store(&context.env)?,
            without_secrets: self.without_secrets,
            without_schemas: self.without_schemas,
            allow_everyone: self.allow_everyone,
            same_users: self.same_users.clone(),
        })
    }

    pub(super) async fn run(
        self,
        context: &mut Context<'_>,
        location: &Location,
    ) -> Result<(), Error> {
        let (store, options) = (location.open(&context.env)?, self.options(context)?);
        let (cluster, progress) = (patient(context), Progress::default());
        let mut plan = showing(context, &progress, Plan::new(&cluster, &store, &options)).await?;
        show(context, &plan)?;
        if self.append {
            note(context, "It then gets the records of the newer topic, and replaces it.")?;
        }
        plan.check().map_err(failed)?;
        if !self.execute {
            note(context, DRY_RUN)?;
            return plan.check_topics().map_err(failed);
        }
        self.apply(context, &mut plan, &location.url, Intent::Copy).await?;
        if plan.is_whole() { note(context, HELD) } else { Ok(()) }
    }

    pub(super) async fn apply(
        &self,
        context: &mut Context<'_>,
        plan: &mut Plan,
        url: &str,
        intent: Intent,
    ) -> Result<(), Error> {
        let progress = Progress::default();
        note(context, "If this is interrupted, run the same command again.")?;
        let shown = plan.warnings.len();
        let result =
            showing(context, &progress, plan.execute_held(Some(url), intent, &progress)).await;
        for warning in plan.warnings.iter().skip(shown).chain(result.iter().flatten()) {
            warn(context, warning);
        }
        result?;
        if let Some(path) = &self.cut_all_topics {
            note(
                context,
                &format!("to write the later records again: ottla mirror replay {path}"),
            )?;
        }
        note(context, &format!("restored {}", counted(plan.topics.len() as u64, "topic")))?;
        if plan.is_whole() {
            note(context, "Verified the checksums, and the offsets of partitions and groups.")?;
        }
        Ok(())
    }
}

pub(super) fn show(context: &mut Context<'_>, plan: &Plan) -> Result<(), Error> {
    let (backup, [groups, users, acls, quotas]) = (&plan.backup, plan.counts());
    note(
        context,
        &format!(
            "Backup {} of cluster {}, taken at {}",
            backup.id,
            backup.cluster_id,
            format_time(backup.time_ms)
        ),
    )?;
    if let Some(at_ms) = plan.at_ms {
        let with = plan.earlier.as_ref().map(|it| format!(", with backup {}", it.id));
        note(context, &format!("As of {}{}", format_time(at_ms), with.unwrap_or_default()))?;
    }
    show_topics(context, plan)?;
    let counts = [(groups, "group"), (users, "user"), (acls, "ACL"), (quotas, "quota")];
    note(
        context,
        &format!("With {}.", counts.map(|(count, thing)| counted(count as u64, thing)).join(", ")),
    )?;
    if plan.topics.iter().any(backup::TopicPlan::has_gap) {
        note(
            context,
            "The gap keeps new records from getting the offsets of lost ones; --reuse-offsets omits it.",
        )?;
    }
    if plan.topics.iter().any(backup::TopicPlan::reserves_ids) {
        note(context, "Restored schema IDs are followed by a gap; --reuse-offsets omits it.")?;
    }
    if plan.adds_schemas {
        note(context, "This cluster's registry gets the topics' schemas, with their IDs.")?;
    }
    for warning in &plan.warnings {
        warn(context, warning);
    }
    Ok(())
}

/// The table for people omits what needs no attention. Other formats have every row and column.
fn show_topics(context: &mut Context<'_>, plan: &Plan) -> Result<(), Error> {
    let is_brief = context.format == crate::Format::Table
        && plan.topics.iter().all(|it| *it.name == *it.source)
        && !plan.topics.iter().all(backup::TopicPlan::is_internal);
    let (hidden, shown) = plan.topics.iter().partition::<Vec<_>, _>(|it| {
        let is_fine = it.failure.is_none() && !matches!(it.state, TargetState::Conflict(_));
        is_brief && is_fine && it.is_internal()
    });
    let rows = shown.iter().map(|topic| {
        let action = match topic.state {
            _ if topic.failure.is_some() => Cell::from("cannot restore").tinted(Some(Tint::Bad)),
            TargetState::Missing => Cell::from("create"),
            TargetState::Empty(_) => Cell::from("fill"),
            TargetState::Begun => Cell::from("resume"),
            TargetState::Restored => Cell::from("done"),
            TargetState::Conflict(reason) => {
                Cell::Text(format!("conflict: {reason}")).tinted(Some(Tint::Bad))
            }
        };
        vec![
            Cell::from(&*topic.name),
            Cell::from(&*topic.source),
            Cell::Number(topic.partitions() as i64),
            Cell::Number(topic.replication_factor.into()),
            size(context, topic.bytes),
            Cell::from(if topic.has_gap() { "after a gap" } else { "contiguous" }),
            action,
        ]
    });
    let mut rows: Vec<Vec<Cell>> = rows.collect();
    let mut header =
        vec!["topic", "from", "partitions", "replicas", "size", "new offsets", "action"];
    if is_brief {
        header.remove(1);
        rows.iter_mut().for_each(|row| _ = row.remove(1));
    }
    table(context, &header, rows)?;
    if !hidden.is_empty() {
        note(context, &format!("And {}.", counted(hidden.len() as u64, "internal topic")))?;
    }
    Ok(())
}
