//! `ottla backup`, and `ottla topic branch`.

mod fence;
mod inherit;
pub(crate) mod recover;
mod recover_link;
mod restore;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;

use backup::{
    CreateOptions, Passphrase, Progress, Retention, Selection, Summary, VerifyOptions, format_time,
};
use clap::builder::NonEmptyStringValueParser as NonEmpty;
use clap::{Args, Subcommand};
use client_core::{ClientConfig, Cluster};
use config::{EncryptionConfig, Origin, StaticConfig};
use encryption::KeyStore;
use env::Env;
use kafka_tools::error::Error;
use object_storage::{Store, process_variables};

use super::show::{Cell, Tint, bytes, counted, printable, table};
use super::units::{Time, duration};
use super::{Context, Format};

const PASSPHRASE: &str = "OTTLA_BACKUP_PASSPHRASE";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
pub(super) const DRY_RUN: &str = "Dry run: nothing was changed. Add --execute to apply this plan.";

/// The commands for backups.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Backs up the running cluster: topics, offsets, settings, ACLs, quotas, users, schemas and
    /// connectors.
    ///
    /// It uploads only what the location does not have. If interrupted, run it again to resume.
    /// If a topic cannot be read, the others are backed up and the exit code is 1.
    Create {
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        secrets: Secrets,
        /// Backs up only this topic, and the schemas. `*` matches any characters. Can be repeated.
        #[arg(long = "topic", value_name = "TOPIC", value_delimiter = ',', value_parser = NonEmpty::new())]
        topics: Vec<String>,
        /// Leaves out this topic. `*` matches any characters. Can be repeated.
        #[arg(long = "exclude", value_name = "TOPIC", value_delimiter = ',')]
        excluded: Vec<String>,
        /// Accepts a backup without a passphrase, which is not encrypted, and lacks the users,
        /// connectors and other secrets.
        #[arg(long)]
        without_secrets: bool,
        /// Another topic that holds secrets, and is left out without a passphrase. Can be repeated.
        #[arg(long = "secret-topic", value_name = "TOPIC")]
        secret_topics: Vec<String>,
        /// Uploads everything again, so that the backup shares no data with earlier ones.
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        job: Job,
    },
    /// Lists the backups in a location.
    List {
        #[command(flatten)]
        location: Location,
    },
    /// Reads the backups and checks all checksums, and the passphrase and keys if they are given.
    ///
    /// The exit code is 1 if a backup is damaged or cannot be decrypted.
    Verify {
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        secrets: Secrets,
        /// Verifies only this backup.
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// Deletes old backups, and the data that only they need. The newest of each cluster stays.
    ///
    /// Without `--execute` it only shows the plan.
    Prune {
        #[command(flatten)]
        location: Location,
        /// Keeps this many of the newest backups.
        #[arg(long, value_name = "COUNT", required_unless_present_any = ["keep_within", "backups"])]
        keep_last: Option<usize>,
        /// Keeps the backups that are younger than this, such as 12h or 30d.
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        keep_within: Option<i64>,
        /// Applies the retention only to the backups of this cluster (or OTTLA_BACKUP_CLUSTER_ID).
        #[arg(
            long,
            value_name = "ID",
            env = "OTTLA_BACKUP_CLUSTER_ID",
            hide_env = true,
            allow_hyphen_values = true
        )]
        cluster_id: Option<String>,
        #[command(flatten)]
        job: Job,
        /// Deletes only this backup, even if it is the newest. Can be repeated.
        #[arg(long = "backup", value_name = "ID", conflicts_with_all = ["keep_last", "keep_within"])]
        backups: Vec<String>,
        /// Applies the plan.
        #[arg(long)]
        execute: bool,
    },
    /// Restores a backup into a running cluster, with the same offsets. It overwrites no record.
    ///
    /// Without `--execute` it only shows the plan. If interrupted, run it again to resume. Without
    /// `--topic`, all jobs are then held until `ottla recover --activate`.
    Restore {
        #[command(flatten)]
        location: Location,
        #[command(flatten)]
        restore: restore::Restore,
    },
}

#[derive(Debug, Args)]
pub struct Location {
    /// Where the backups are: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or
    /// file:///DIRECTORY.
    url: String,
}

#[derive(Debug, Args)]
pub struct Job {
    /// For a periodic job, in both `create` and `prune`: its retention then spares the backups that
    /// were created without this. A backup that could not recover its cluster is then taken, and the
    /// exit code is 1 (or OTTLA_BACKUP_PERIODIC=true).
    #[arg(long, env = "OTTLA_BACKUP_PERIODIC", hide_env = true)]
    periodic: bool,
}

#[derive(Debug, Args)]
pub struct Secrets {
    #[command(flatten)]
    passphrase: PassphraseFile,
    /// A properties file with the encryption.* settings of the key store, such as a broker's. It is
    /// needed for topics that are encrypted at rest.
    #[arg(long, value_name = "FILE")]
    key_store: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PassphraseFile {
    /// A file with the passphrase that encrypts backups and saved records (or OTTLA_BACKUP_PASSPHRASE).
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<String>,
}

impl BackupCommand {
    /// The others work when the cluster is gone.
    pub(super) fn needs_cluster(&self) -> bool {
        matches!(self, Self::Create { .. } | Self::Restore { .. })
    }
}

impl Location {
    fn open(&self, env: &Env) -> Result<Store, Error> {
        let store = Store::from_url(env, &self.url, &process_variables(env));
        store.map(|it| it.private()).map_err(|it| Error::Refused(it.message))
    }
}

impl Secrets {
    fn key_store(&self, env: &Env) -> Result<Option<KeyStore>, Error> {
        let Some(path) = &self.key_store else { return Ok(None) };
        let wrong = |reason: String| Error::Refused(format!("{path} (--key-store): {reason}"));
        let content = env.files().read(path).map_err(|error| wrong(error.to_string()))?;
        // Only these: the secrets of a broker's other settings may not be readable here.
        let mut settings = StaticConfig::new();
        for it in config::properties::parse(&content).map_err(|error| wrong(error.to_string()))? {
            if it.name.starts_with("encryption.") || it.name.starts_with("config.providers") {
                settings.set(it.name, it.value, Origin::CommandLine);
            }
        }
        let text = |(name, value): (OsString, OsString)| {
            name.into_string().ok().zip(value.into_string().ok())
        };
        let environment: Vec<_> = std::env::vars_os().filter_map(text).collect();
        let config = config_providers::resolve(env.files(), &environment, &mut settings)
            .and_then(|()| EncryptionConfig::of(&settings))
            .map_err(|error| wrong(error.to_string()))?;
        let lacks =
            || wrong("it sets neither encryption.key.file nor encryption.vault.url".to_owned());
        KeyStore::open(env, &config).map_err(wrong)?.ok_or_else(lacks).map(Some)
    }

    fn passphrase(&self, env: &Env) -> Result<Option<Passphrase>, Error> {
        self.passphrase.read(env)
    }
}

impl PassphraseFile {
    pub(crate) fn read(&self, env: &Env) -> Result<Option<Passphrase>, Error> {
        let Some(path) = &self.passphrase_file else {
            return Ok(process_variables(env)(PASSPHRASE).map(Passphrase));
        };
        let wrong = |reason: String| {
            Error::Refused(format!("cannot read {path} (--passphrase-file): {reason}"))
        };
        let text = env.files().read(path).map_err(|error| wrong(error.to_string()))?;
        let text =
            String::from_utf8(text).map_err(|_| wrong("it is not valid UTF-8".to_owned()))?;
        match text.trim_end_matches(['\r', '\n']) {
            "" => Err(wrong("it is empty".to_owned())),
            text => Ok(Some(Passphrase(text.to_owned()))),
        }
    }
}

pub(super) async fn run(command: BackupCommand, context: &mut Context<'_>) -> Result<(), Error> {
    let env = context.env.clone();
    match command {
        BackupCommand::Create {
            location,
            secrets,
            topics,
            excluded,
            without_secrets,
            secret_topics,
            full,
            job,
        } => {
            let (passphrase, key_store) = (secrets.passphrase(&env)?, secrets.key_store(&env)?);
            let selection = Selection { topics, excluded };
            let options = CreateOptions {
                selection,
                passphrase,
                without_secrets,
                secret_topics,
                full,
                is_periodic: job.periodic,
                key_store,
                holdings: None,
            };
            create(context, &location.open(&env)?, &options).await
        }
        BackupCommand::List { location } => list(context, &location.open(&env)?).await,
        BackupCommand::Verify { location, secrets, backup } => {
            let (passphrase, key_store) = (secrets.passphrase(&env)?, secrets.key_store(&env)?);
            let options = VerifyOptions { backup, passphrase, key_store };
            verify(context, &location.open(&env)?, &options).await
        }
        BackupCommand::Prune {
            location,
            keep_last,
            keep_within,
            cluster_id,
            job,
            backups,
            execute,
        } => {
            let (keep_last, keep_within_ms) = (keep_last.unwrap_or(1), keep_within.unwrap_or(0));
            let retention = Retention {
                keep_last,
                keep_within_ms,
                only: backups,
                scheduled: None,
                cluster_id,
                is_periodic: job.periodic,
            };
            prune(context, &location.open(&env)?, &retention, execute).await
        }
        BackupCommand::Restore { location, restore } => restore.run(context, &location).await,
    }
}

async fn create(
    context: &mut Context<'_>,
    store: &Store,
    options: &CreateOptions,
) -> Result<(), Error> {
    let (cluster, progress) = (patient(context), Progress::default());
    let created =
        showing(context, &progress, backup::create(&cluster, store, options, &progress)).await?;
    for what in &created.omitted {
        warn(context, &format!("the backup lacks {what}"));
    }
    created.warnings.iter().for_each(|text| warn(context, text));
    show(context, &[created.summary])?;
    let failed = created.failed.iter().map(ToString::to_string);
    let errors = Vec::from_iter(failed.chain(created.shortcomings));
    for text in &errors {
        note(context, &format!("ottla: {text}"))?;
    }
    if errors.is_empty() { Ok(()) } else { Err(Error::Ended(1)) }
}

async fn list(context: &mut Context<'_>, store: &Store) -> Result<(), Error> {
    let mut summaries = Vec::new();
    let backups = backup::list(store).await.map_err(failed)?;
    let cuts = match context.format {
        Format::Table => backup::newest_cuts(store, &backups).await.map_err(failed)?,
        Format::Json => Vec::new(),
    };
    for listed in backups {
        match listed.summary {
            Ok(summary) => summaries.push(summary),
            Err(error) => warn(context, &error.to_string()),
        }
    }
    show(context, &summaries)?;
    for Summary { id, cluster_id, .. } in cuts.iter().flat_map(|it| &it.summary) {
        note(context, &format!("the continuous backup of cluster {cluster_id} reaches cut {id}"))?;
    }
    Ok(())
}

fn show(context: &mut Context<'_>, summaries: &[Summary]) -> Result<(), Error> {
    let rows = summaries.iter().map(|it| {
        vec![
            Cell::from(&*it.id),
            Cell::Text(format_time(it.time_ms)),
            Cell::from(&*it.cluster_id),
            Cell::Number(it.topics as i64),
            size(context, it.bytes),
            size(context, it.new_bytes),
            Cell::Number(it.failed_topics as i64),
            Cell::from(if it.history.is_empty() { "-" } else { &it.history }),
            Cell::from(if it.selection.is_empty() { "*" } else { &it.selection }),
        ]
    });
    let rows = rows.collect();
    let columns = [
        "backup",
        "time",
        "cluster",
        "topics",
        "size",
        "uploaded",
        "failed",
        "history",
        "selection",
    ];
    table(context, &columns, rows)
}

async fn verify(
    context: &mut Context<'_>,
    store: &Store,
    options: &VerifyOptions,
) -> Result<(), Error> {
    let (env, progress) = (context.env.clone(), Progress::default());
    let verified =
        showing(context, &progress, backup::verify(&env, store, options, &progress)).await?;
    let mut rows = Vec::new();
    for backup in &verified {
        for problem in backup.problems.iter().chain(&backup.undecryptable) {
            context.terminal.print_error(printable(&format!("{}: {problem}", backup.id)));
        }
        let (state, tint) = match (&*backup.problems, &*backup.undecryptable) {
            ([], []) => ("intact", Tint::Good),
            ([], _) => ("undecryptable", Tint::Bad),
            _ => ("damaged", Tint::Bad),
        };
        rows.push(vec![
            Cell::from(&*backup.id),
            size(context, backup.bytes),
            Cell::from(state).tinted(Some(tint)),
        ]);
    }
    table(context, &["backup", "size", "state"], rows)?;
    for text in verified.iter().flat_map(|backup| &backup.warnings).collect::<BTreeSet<_>>() {
        warn(context, text);
    }
    if verified.iter().any(|backup| !backup.problems.is_empty()) {
        note(context, "ottla: later backups share damaged data until one is created with --full")?;
    } else if verified.iter().all(|backup| backup.undecryptable.is_empty()) {
        return Ok(());
    }
    Err(Error::Ended(1))
}

async fn prune(
    context: &mut Context<'_>,
    store: &Store,
    retention: &Retention,
    execute: bool,
) -> Result<(), Error> {
    let pruned =
        backup::prune(&context.env.clone(), store, retention, execute).await.map_err(failed)?;
    show(context, &pruned.deleted)?;
    let (verb, count) = (
        if execute { "deleted" } else { "would delete" },
        counted(pruned.deleted.len() as u64, "backup"),
    );
    note(
        context,
        &format!(
            "{verb} {count} and {} of data; {} stay",
            bytes(pruned.freed_bytes as i64),
            pruned.kept + pruned.undeleted.len()
        ),
    )?;
    if pruned.repacked_bytes > 0 {
        let verb = if execute { "rewrote" } else { "would rewrite" };
        let size = bytes(pruned.repacked_bytes as i64);
        note(context, &format!("{verb} {size} that shared objects with the deleted data"))?;
    }
    pruned.notes.iter().chain(&pruned.warnings).for_each(|text| warn(context, text));
    if !execute {
        note(context, DRY_RUN)?;
    }
    if pruned.warnings.is_empty() { Ok(()) } else { Err(Error::Ended(1)) }
}

pub(super) async fn branch(
    context: &mut Context<'_>,
    parent: &str,
    name: &str,
    at: Option<Time>,
) -> Result<(), Error> {
    let (cluster, progress, at_ms) =
        (patient(context), Progress::default(), at.map(|at| at.ms(&context.env)));
    let branched =
        showing(context, &progress, backup::branch(&cluster, parent, name, at_ms, &progress))
            .await?;
    branched.warnings.iter().for_each(|text| warn(context, text));
    let row = vec![
        Cell::from(name),
        Cell::Number(branched.partitions as i64),
        Cell::Number(branched.records),
        size(context, branched.shared_bytes),
        size(context, branched.copied_bytes),
    ];
    table(context, &["topic", "partitions", "records", "shared", "copied"], vec![row])
}

/// A client that outlasts a failover, unlike that of the quick commands.
pub(super) fn patient(context: &Context<'_>) -> Cluster {
    let config = context.admin.cluster().config().clone();
    Cluster::new(&context.env, ClientConfig { api_timeout: Duration::from_secs(60), ..config })
}

/// Waits for long work, and shows its progress on standard error.
async fn showing<T>(
    context: &mut Context<'_>,
    progress: &Progress,
    mut work: client_core::BoxFuture<'_, Result<T, backup::Error>>,
) -> Result<T, Error> {
    let began = context.env.now();
    loop {
        tokio::select! {
            biased;
            result = &mut work => return result.map_err(failed),
            () = context.env.sleep(PROGRESS_INTERVAL) => {}
        }
        let done = progress.bytes() as i64;
        let rate = bytes((done as f64 / (context.env.now() - began).as_secs_f64()) as i64);
        context.terminal.print_error(match (progress.activity(), progress.percent()) {
            (Some(activity), _) => printable(&activity),
            (None, Some(percent)) => format!("{percent}%, {} at {rate}/s", bytes(done)),
            (None, None) => "waiting for the cluster or the store".to_owned(),
        });
    }
}

/// In JSON it is a number of bytes.
fn size(context: &Context<'_>, count: u64) -> Cell {
    match context.format {
        Format::Json => Cell::Number(count as i64),
        Format::Table => Cell::Measure(bytes(count as i64)),
    }
}

/// Writes a line to standard error, after what has gone to standard output.
pub(super) fn note(context: &mut Context<'_>, text: &str) -> Result<(), Error> {
    context.terminal.flush()?;
    context.terminal.print_error(printable(text));
    Ok(())
}

pub(super) fn warn(context: &mut Context<'_>, text: &str) {
    _ = note(context, &format!("warning: {text}"));
}

pub(crate) fn failed(error: backup::Error) -> Error {
    match error {
        // It names the topic or the permission, which the general advice would replace.
        backup::Error::Cluster(client_core::Error::Refused { message, .. }) => {
            Error::Refused(message)
        }
        backup::Error::Cluster(error) => Error::Client(error),
        other => Error::Refused(other.to_string()),
    }
}
