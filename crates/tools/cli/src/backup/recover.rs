//! `ottla recover`: restore or fail over with all jobs held, verify, and activate.

use backup::{
    Drill, Fencing, Intent, Plan, Progress, Recovery, RecoveryStatus, RestoreOptions, format_time,
};
use clap::{ArgGroup, Args};
use client_core::Cluster;
use job_status::Outline;
use kafka_tools::error::Error;
use mirror::Links;
use object_storage::Store;
use table_admin::OnGap;

use super::fence::{self, Consent};
use super::inherit::{self, Takeover};
use super::restore::{self, Restore};
use super::{DRY_RUN, Location, failed, note, patient, recover_link, showing, warn};
use crate::fence_flags::FenceFlags;
use crate::show::{Cell, duration, table};
use crate::{Context, Format, take_over};

/// An interrupted activation can be repeated for this long.
const REPEAT_WITHIN_MS: i64 = 3_600_000;
const ON_ACTIVATION: &str = "Activation records that this cluster replaces the source, which is \
    fenced when it reads that. It starts the jobs, alerts and scheduled backups, and takes \
    over Iceberg tables and replication slots. Tables go back to their topics, and built-in CDC takes \
    a new snapshot if changes are missing. MongoDB's snapshot writes no deletes, so its topics keep \
    the documents that were deleted meanwhile. Java sources are not checked: reset the offsets of \
    Debezium's PostgreSQL jar, unless its slot has kept the changes.";
const ON_COPY_ACTIVATION: &str = "Activation starts the jobs of this copy, with the source's configs. \
    It fences the source and takes over its tables and replication slots only with --fence.";
const OMITTED: &str = "that needs its service's topic, from a backup with a passphrase";
const LACKS_SECRETS: &str = "the backup was taken without a passphrase, so it lacks the users, \
    connectors and other secrets of its cluster; set backup.passphrase there, or accept that with \
    --without-secrets";
const HELD: &str = "All jobs are held. To replace the source, run `ottla recover --activate`.";
const COPY_RUNS: &str = "Activated as a copy, which takes nothing over. Iceberg tables wait for \
    `ottla table resume --all --take-over`, and a CDC task whose slot is ahead of it names its repair.";
const TARGETS: &str = "SQL sinks repair their tables, and keep the rows that they remove. The targets \
    of other sinks keep what the source wrote after the recovered time. `ottla copy verify NAME \
    --repair` repairs the copy of a database.";
const OF_BACKUP: [&str; 12] = [
    "at",
    "backup",
    "drill_interval",
    "excluded",
    "excluded_groups",
    "replicas",
    "reuse_offsets",
    "same_users",
    "settings",
    "source",
    "without_schemas",
    "without_secrets",
];

#[derive(Debug, Args)]
// The variant of `ClusterCommand` has a group of the same name.
#[group(skip)]
#[command(group(
    ArgGroup::new("of_backup").args(OF_BACKUP).multiple(true).requires("url").conflicts_with("link")
))]
#[command(group(ArgGroup::new("fenced_by").args(["link", "activate"]).multiple(true)))]
#[command(group(ArgGroup::new("fencing").args(["fence", "no_fence"]).requires("fenced_by")))]
pub struct Recover {
    /// The location of the backups. Without it or `--link`, the command shows the hold.
    url: Option<String>,
    /// Fails over this mirror link of a standby. `--cut-all-topics` applies to it too.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["url", "at"])]
    link: Option<String>,
    #[command(flatten)]
    fence: FenceFlags,
    /// Starts the jobs, and takes over Iceberg tables and replication slots.
    #[arg(long)]
    activate: bool,
    /// Activates even if the recovery is not verified, or the source cannot be fenced. Without
    /// `--fence`, it implies `--no-fence`.
    #[arg(long, requires = "activate")]
    force: bool,
    /// Keeps the rows of lost records in Iceberg tables, instead of rolling the tables back.
    #[arg(long, requires = "activate")]
    keep_table_rows: bool,
    /// How often this drill runs, such as 24h. Production reports a problem after twice that time
    /// without one. 0s turns that off.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::duration, conflicts_with = "activate")]
    drill_interval: Option<i64>,
    /// Keeps this cluster's own CA, admin and cluster settings, instead of taking over the source's.
    #[arg(long, requires = "activate")]
    keep_identity: bool,
    /// Takes over only the CA, admin and cluster settings of `--backup`, after an activation that
    /// has left them out.
    #[arg(long, requires = "backup", conflicts_with_all = ["activate", "at", "drill_interval"])]
    only_identity: bool,
    #[command(flatten)]
    restore: Restore,
}

impl Recover {
    pub(crate) async fn run(&self, context: &mut Context<'_>) -> Result<(), Error> {
        crate::reject_tenant(context, "`ottla recover`").await?;
        let (cluster, options) = (patient(context), self.restore.options(context)?);
        if !options.topics.is_empty() {
            return Err(Error::Refused("restore single topics with `ottla backup restore`".into()));
        }
        let status = RecoveryStatus::read(&cluster).await.map_err(failed)?;
        match (&self.url, &self.link) {
            (Some(_), _) if self.only_identity && status.held.is_some() => {
                return Err(Error::Refused(
                    "a held cluster keeps its identity; activate it".into(),
                ));
            }
            (Some(url), _) if self.only_identity => {
                let execute = self.restore.execute;
                return Box::pin(inherit::alone(context, &cluster, url, &options, execute)).await;
            }
            (Some(url), _) => Box::pin(self.with_backup(context, &cluster, url, &options)).await?,
            (_, Some(name)) => {
                let fencing = Consent::new(self.fence.fencing(), self.force).fencing;
                let restore = &self.restore;
                let failover = recover_link::fail_over(
                    context, &cluster, name, &status, restore, &options, fencing,
                );
                Box::pin(failover).await?
            }
            _ if self.activate => {
                return Box::pin(self.start_jobs(context, &cluster, &options)).await;
            }
            _ if self.restore.execute => {
                return Err(Error::Refused("give a backup URL, --link or --activate".into()));
            }
            _ => return Box::pin(show_hold(context, &cluster, status)).await,
        }
        match (self.restore.execute, self.activate) {
            (false, _) => note(context, DRY_RUN),
            (true, false) => note(context, HELD),
            (true, true) => Box::pin(self.start_jobs(context, &cluster, &options)).await,
        }
    }

    async fn with_backup(
        &self,
        context: &mut Context<'_>,
        cluster: &Cluster,
        url: &str,
        options: &RestoreOptions,
    ) -> Result<(), Error> {
        let (store, began_ms) = (open(context, url)?, context.env.clock().wall_ms());
        let planning = Plan::new(cluster, &store, options);
        let planned = showing(context, &Progress::default(), planning).await;
        let mut lacks_secrets = false;
        let result = match planned {
            Ok(mut plan) => {
                show_plan(context, &plan)?;
                if !self.keep_identity {
                    Box::pin(inherit::show_plan(context, cluster, &store, &plan)).await?;
                }
                // A cluster that is not empty says nothing about the backup, and keeps its jobs.
                plan.check().map_err(failed)?;
                if !self.restore.execute {
                    return plan.check_topics().map_err(failed);
                }
                lacks_secrets = plan.backup.lacks_secrets && !options.without_secrets;
                self.restore.apply(context, &mut plan, url, Intent::Replacement).await
            }
            Err(error) => Err(error),
        };
        if self.restore.execute && !self.activate {
            let time_ms = context.env.clock().wall_ms();
            let failure = result.as_ref().err().map(ToString::to_string);
            let drill = Drill {
                time_ms,
                duration_ms: time_ms - began_ms,
                interval_ms: self.drill_interval,
                failure: failure.or_else(|| lacks_secrets.then(|| LACKS_SECRETS.to_owned())),
            };
            if let Err(error) = drill.write(&store).await {
                warn(context, &format!("the result is not stored for the source to show: {error}"));
            }
            // Without an interval it may be a real recovery, whose script must get to the activation.
            if result.is_ok() && lacks_secrets && self.drill_interval.is_some() {
                note(context, HELD)?;
                return Err(Error::Refused(LACKS_SECRETS.into()));
            } else if result.is_ok() && lacks_secrets {
                warn(context, &format!("as a drill, this has failed: {LACKS_SECRETS}"));
            }
        }
        result
    }

    fn on_gap(&self) -> OnGap {
        if self.keep_table_rows { OnGap::KeepRows } else { OnGap::RollBack }
    }

    async fn start_jobs(
        &self,
        context: &mut Context<'_>,
        cluster: &Cluster,
        options: &RestoreOptions,
    ) -> Result<(), Error> {
        let status = RecoveryStatus::read(cluster).await.map_err(failed)?;
        let now_ms = context.env.clock().wall_ms();
        let fencing = match self.fence.fencing() {
            Fencing::Unspecified => {
                Fencing::from_choice(status.held.as_ref().and_then(|it| it.fence))
            }
            given => given,
        };
        let consent = Consent::new(fencing, self.force);
        if status.held.as_ref().is_some_and(|it| it.is_copy) && consent.fencing != Fencing::Fence {
            fence::replace_source(context, cluster, &status, consent, None).await?;
            Recovery::release(cluster).await.map_err(failed)?;
            return note(context, COPY_RUNS);
        }
        if let Some(held) = &status.held {
            Box::pin(warn_of_later_backups(context, held)).await;
        }
        let takeover = match status.held.as_ref().filter(|_| !self.keep_identity) {
            Some(held) => {
                let passphrase = options.passphrase.as_ref();
                Box::pin(Takeover::of_recovery(context, cluster, held, passphrase)).await?
            }
            None => Takeover::default(),
        };
        if fence::is_replaced(&status) {
            fence::lift(context, cluster, &status, consent).await?;
            if status.held.is_none() {
                return Ok(());
            }
        } else {
            let passphrase = options.passphrase.as_ref();
            fence::replace_source(context, cluster, &status, consent, passphrase).await?;
        }
        if status.held.is_some() {
            Box::pin(takeover.store_settings(context, cluster)).await?;
            Recovery::activate(cluster).await.map_err(failed)?;
        } else if status.activated_ms.is_none_or(|ms| now_ms.saturating_sub(ms) > REPEAT_WITHIN_MS)
        {
            return Err(Error::Refused("this cluster is not held for a recovery".into()));
        }
        let are_running = take_over::tables(context, cluster, self.on_gap()).await;
        // Clients must not wait for a table.
        let adopted = Box::pin(takeover.adopt_identity(context, cluster)).await;
        if let (Err(_), Err(error)) = (&are_running, &adopted) {
            warn(context, &error.to_string());
        }
        let are_running = are_running?;
        adopted?;
        note(context, "Activated. `ottla job list` shows the jobs as they catch up.")?;
        note(context, TARGETS)?;
        if are_running { Ok(()) } else { Err(Error::Ended(1)) }
    }
}

pub(super) fn lost_after(end_ms: i64, now_ms: i64) -> String {
    let age = duration(now_ms.saturating_sub(end_ms).max(0));
    format!("Lost: what the source got after {}, {age} ago.", format_time(end_ms))
}

/// The source may have gone on since the restore, so more is lost than the plan has said.
/// A location that cannot be read must not keep a cluster from its activation.
async fn warn_of_later_backups(context: &mut Context<'_>, recovery: &Recovery) {
    let (Some(url), Some(restored)) = (&recovery.url, &recovery.backup) else { return };
    let Ok(store) = open(context, url) else { return };
    let Ok(last_ms) = backup::last_written(&store, restored).await else { return };
    if last_ms > restored.time_ms {
        let text = format!(
            "this cluster lacks what the source got after {}, but the location has it up to {}. To \
             keep it, recover again into an empty cluster, or restore single topics beside these: \
             `ottla backup restore {url} --source {} --topic TOPIC=NAME`",
            format_time(restored.time_ms),
            format_time(last_ms),
            restored.cluster_id
        );
        warn(context, &text);
    }
}

fn show_plan(context: &mut Context<'_>, plan: &Plan) -> Result<(), Error> {
    if context.format == Format::Table {
        restore::show(context, plan)?;
    } else {
        plan.warnings.iter().for_each(|text| warn(context, text));
    }
    for job in plan.omitted_jobs() {
        let kind = &job.kind;
        let name = job.display_name();
        let tenant = job.tenant.as_ref().map(|it| format!(" of tenant {it}")).unwrap_or_default();
        warn(context, &format!("{kind} {name}{tenant} is not restored: {OMITTED}"));
    }
    show_jobs(context, &plan.jobs(), Intent::Replacement)?;
    note(context, &lost_after(plan.end_ms(), context.env.clock().wall_ms()))
}

pub(super) fn show_jobs(
    context: &mut Context<'_>,
    jobs: &[Outline],
    intent: Intent,
) -> Result<(), Error> {
    let row = |job: &Outline| {
        vec![
            Cell::from(&*job.kind),
            job.tenant.as_deref().map_or(Cell::Unknown, Cell::from),
            Cell::from(job.display_name()),
            if job.outside.is_empty() { Cell::Unknown } else { Cell::Text(job.outside.join(", ")) },
        ]
    };
    if context.format == Format::Json {
        context.terminal.print(format!("{:#}", serde_json::json!(jobs)))?;
    } else if jobs.is_empty() {
        note(
            context,
            "No jobs are listed: the cluster had none, or the backup is from 0.2.0 or before.",
        )?;
    } else {
        table(context, &["kind", "tenant", "name", "outside"], jobs.iter().map(row).collect())?;
    }
    note(context, if intent == Intent::Copy { ON_COPY_ACTIVATION } else { ON_ACTIVATION })
}

async fn show_hold(
    context: &mut Context<'_>,
    cluster: &Cluster,
    status: RecoveryStatus,
) -> Result<(), Error> {
    let is_replaced = fence::is_replaced(&status);
    let Some(recovery) = status.held.filter(|_| !is_replaced) else {
        if context.format == Format::Json {
            context.terminal.print("[]")?;
        }
        if is_replaced {
            status.replaced.iter().try_for_each(|notice| note(context, &format!("{notice}.")))?;
            return note(context, fence::HOW_TO_LIFT);
        }
        return note(context, "This cluster is not held for a recovery.");
    };
    note(context, if recovery.is_copy { restore::HELD } else { HELD })?;
    if recovery.needs_verification {
        warn(context, "the recovery has not passed its verification");
    }
    if !recovery.is_copy {
        Box::pin(warn_of_later_backups(context, &recovery)).await;
    }
    let jobs = match (&recovery.url, &recovery.link) {
        (Some(url), _) => {
            let store = open(context, url)?;
            recovery.jobs(&store).await.map_err(failed)?
        }
        (_, Some(name)) => {
            Links::open(cluster).await.and_then(|it| it.report(name)).map_err(refused)?.jobs
        }
        _ => return Ok(()),
    };
    show_jobs(context, &jobs, if recovery.is_copy { Intent::Copy } else { Intent::Replacement })
}

fn open(context: &Context<'_>, url: &str) -> Result<Store, Error> {
    Location { url: url.to_owned() }.open(&context.env)
}

pub(super) fn refused(error: mirror::Error) -> Error {
    Error::Refused(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_with_lost_rows_is_rolled_back_unless_they_are_to_be_kept() {
        let table = table_admin::TableStatus {
            state: table_admin::TableState::Stopped,
            cause: Some(table_admin::Cause::Gap),
            ..Default::default()
        };
        for (words, keeps) in
            [("recover --activate", false), ("recover --activate --keep-table-rows", true)]
        {
            let command = Recover::augment_args(clap::Command::new("recover"));
            let matches = command.try_get_matches_from(words.split(' ')).unwrap();
            let recover = <Recover as clap::FromArgMatches>::from_arg_matches(&matches).unwrap();
            let request = table_admin::next_request(&table, 1, recover.on_gap()).unwrap();
            assert_eq!((request.skip, request.roll_back), (keeps, !keeps));
        }
    }

    #[test]
    fn an_option_is_rejected_unless_it_applies_to_the_source() {
        for (words, is_valid) in [
            ("recover file:///b --at 1h --execute --activate", true),
            ("recover --link dr --cut-all-topics rest", true),
            ("recover --activate --force", true),
            ("recover --link dr --exclude t", false),
            ("recover --activate --at 1h", false),
            ("recover file:///b --fence", false),
            ("recover --activate --fence", true),
            ("recover --activate --no-fence", true),
            ("recover --activate --fence --no-fence", false),
            ("recover file:///b --no-fence", false),
            ("recover file:///b --source -c", true),
            ("recover --link dr --fence --execute", true),
        ] {
            let command = Recover::augment_args(clap::Command::new("recover"));
            assert_eq!(command.try_get_matches_from(words.split(' ')).is_ok(), is_valid, "{words}");
        }
    }
}
