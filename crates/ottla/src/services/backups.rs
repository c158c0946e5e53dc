//! Scheduled backups beside a broker.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use backup::{
    CreateOptions, HoldingsSource, NodeHoldings, Passphrase, Schedule, ScheduleOptions, Selection,
};
use budget::JobId;
use client_core::Cluster;
use config::{Origin, ServerConfig};
use encryption::KeyStore;
use env::Env;
use job_status::{JobState, JobStatus};
use node::{BrokerView, StartError};
use object_storage::{Store, process_variables};
use parking_lot::Mutex;
use requests::{Operation, RequestContext, Resource};
use service::{Host, RecoveryHold, Running, Service, own_client, start_error, track_jobs};
use service_config::BackupConfig;
use wire::extension::report::STORAGE;

const CLIENT_ID: &str = "ottla-backup";

/// Opens the location of scheduled backups, if the node has one. It sends no request.
///
/// # Errors
/// The URL is not valid, or there are no credentials.
pub(crate) fn open_store(env: &Env, config: &ServerConfig) -> Result<Option<Store>, StartError> {
    let url = &BackupConfig::parse(config.static_config())?.url;
    if url.is_empty() || !config.node.process_roles.broker {
        return Ok(None);
    }
    let store = Store::from_url(env, url, &process_variables(env));
    let store = store.map_err(|error| StartError::Unsupported(format!("backup.url: {error}")))?;
    Ok(Some(store.private()))
}

/// Returns the options of the node's backups.
///
/// # Errors
/// The key store cannot be opened.
pub(crate) fn create_options(
    env: &Env,
    config: &ServerConfig,
) -> Result<CreateOptions, StartError> {
    let backup = BackupConfig::parse(config.static_config())?;
    Ok(CreateOptions {
        selection: Selection { topics: backup.topics, excluded: backup.exclude_topics },
        passphrase: (backup.passphrase.as_ref().map(config::Password::reveal))
            .filter(|text| !text.is_empty())
            .map(|text| Passphrase(text.to_owned())),
        without_secrets: backup.without_secrets,
        secret_topics: backup.secret_topics,
        full: false,
        is_periodic: false,
        holdings: None,
        key_store: KeyStore::open(env, &config.encryption).map_err(StartError::Unsupported)?,
    })
}

/// Lets a backup read what no API returns: the generated CA, and the secret cluster settings.
pub(crate) fn holdings(view: &BrokerView, config: &ServerConfig) -> HoldingsSource {
    let (view, keys) = (view.clone(), config.static_config().node_keys().cloned());
    HoldingsSource(Arc::new(move || {
        let all = view.cluster_settings().into_iter();
        let (secret_settings, settings) = all.partition(|it| config::cluster::is_secret(&it.0));
        let authorities = keys.as_ref().map(|keys| keys.current().for_backups.clone());
        NodeHoldings { authorities, settings, secret_settings }
    }))
}

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::BACKUP,
    needs: &[],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

/// The schedule of the settings in force; `None` while they name no location.
type Current = Arc<Mutex<Option<Arc<Schedule>>>>;

/// Publishes the status of whichever schedule runs, and starts the task that runs it.
async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, view, .. } = host;
    let current = Current::default();
    let (measured, clock) = (Arc::clone(&current), env.clock().clone());
    view.add_metrics(move |text| {
        if let Some(schedule) = schedule_of(&measured) {
            schedule.status().write_metrics(text, clock.wall_ms());
        }
    });
    let (reported, clock) = (Arc::clone(&current), env.clock().clone());
    view.add_report(STORAGE, move |_| {
        schedule_of(&reported).map(|it| it.status().report(clock.wall_ms())).unwrap_or_default()
    });
    let hold = RecoveryHold::new(host);
    let (listed, clock) = (Arc::clone(&current), env.clock().clone());
    let jobs = move |sender: &RequestContext| {
        // As for the report.
        let may_list = sender.may_unlogged(Operation::DescribeConfigs, Resource::Cluster);
        let schedule = schedule_of(&listed).filter(|_| may_list);
        let mut job = schedule.map(|schedule| job(&schedule, &hold, clock.wall_ms()));
        // Cuts list the jobs to find queries and connectors, and must not pay for all topics' names.
        if let Some(job) = job.as_mut().filter(|_| sender.client_id == CLIENT_ID) {
            job.reads.clear();
        }
        Vec::from_iter(job)
    };
    track_jobs(host, running, Box::new(jobs));
    let mut backups = Backups {
        env: env.clone(),
        addresses: addresses.to_vec(),
        view: view.clone(),
        hold: RecoveryHold::new(host),
        current,
        thread: None,
        tasks: Running::default(),
    };
    match backups.run_schedule(config).await {
        // The other nodes take the cluster's backups.
        Err(error) if config.static_config().origin("backup.url") == Some(&Origin::Cluster) => {
            tracing::error!("this node takes no scheduled backups: {error}");
        }
        started => started?,
    }
    let applied = settings_of(config);
    running.until_stop(env, "backup settings", |stopped| async move {
        tokio::select! {
            biased;
            _ = stopped => {}
            () = backups.follow_settings(applied) => {}
        }
        backups.stop_schedule().await;
    });
    Ok(())
}

fn schedule_of(current: &Current) -> Option<Arc<Schedule>> {
    current.lock().clone()
}

/// The values of `backup.*`, to tell whether one has changed.
fn settings_of(config: &ServerConfig) -> Vec<(String, String)> {
    let all = config.static_config().iter().filter(|(name, _)| name.starts_with("backup."));
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Runs the schedule that the settings describe. Dropping this stops it.
struct Backups {
    env: Env,
    addresses: Vec<(String, SocketAddr)>,
    view: BrokerView,
    hold: RecoveryHold,
    current: Current,
    /// Started for the first schedule, and kept for the next ones.
    thread: Option<Env>,
    /// Those of the current schedule.
    tasks: Running,
}

impl Backups {
    /// Replaces the schedule whenever a cluster setting changes one of its settings.
    async fn follow_settings(&mut self, mut applied: Vec<(String, String)>) {
        let mut changes = self.view.changes_where(|it| it.changes.cluster_settings);
        while let Some(config) = self.view.config() {
            let wanted = settings_of(&config);
            if wanted != applied {
                applied = wanted;
                if let Err(error) = self.run_schedule(&config).await {
                    tracing::error!("this node takes no scheduled backups: {error}");
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    async fn stop_schedule(&mut self) {
        if let Some(schedule) = schedule_of(&self.current) {
            schedule.stop_pruning(&self.env).await;
        }
        self.tasks = Running::default();
        *self.current.lock() = None;
    }

    /// Stops the current schedule, and starts that of `config` on a thread of its own, as a client
    /// with the node's principal.
    async fn run_schedule(&mut self, config: &ServerConfig) -> Result<(), StartError> {
        self.stop_schedule().await;
        if open_store(&self.env, config)?.is_none() {
            return Ok(());
        }
        let client = own_client(&self.env, config, &self.addresses, CLIENT_ID).await;
        let client = client.map_err(start_error)?;
        let own = match &self.thread {
            Some(thread) => thread.clone(),
            None => self.thread.insert(self.env.separate("backup").map_err(start_error)?).clone(),
        };
        let Some(store) = open_store(&own, config)? else { return Ok(()) };
        let backup = BackupConfig::parse(config.static_config())?;
        let duration = |ms: i64| ms.try_into().ok().map(Duration::from_millis);
        let options = ScheduleOptions {
            node_id: config.node.node_id,
            interval: duration(backup.interval_ms).unwrap_or_default(),
            retention: duration(backup.retention_ms),
            create: CreateOptions {
                holdings: Some(holdings(&self.view, config)),
                ..create_options(&own, config)?
            },
        };
        let cut_interval = duration(backup.continuous_interval_ms).unwrap_or_default();
        let schedule = Arc::new(Schedule::new(store, options).continuous(cut_interval));
        *self.current.lock() = Some(Arc::clone(&schedule));
        let watching = watch_restores(own.clone(), self.view.clone(), Arc::clone(&schedule));
        self.tasks.also(own.spawn("restores", watching));
        let cluster = Cluster::new(&own, client);
        let hold = self.hold.clone();
        let scheduled = async move {
            let job = JobId::new(budget::Service::Backup, None, Schedule::JOB_NAME);
            let run = || schedule.run(&cluster);
            cluster.env().run_job(&job, || hold.clone().run(&run)).await;
        };
        self.tasks.also(own.spawn("backups", scheduled));
        Ok(())
    }
}

fn job(schedule: &Schedule, hold: &RecoveryHold, now_ms: i64) -> JobStatus {
    let mut job = schedule.job(now_ms);
    if let Some(hold) = hold.current() {
        (job.state, job.reason) = (JobState::Standby, Some(hold.to_string()));
    }
    job
}

/// Tells the schedule when the metadata has changed, and when a restore has finished a topic.
async fn watch_restores(env: Env, mut view: BrokerView, schedule: Arc<Schedule>) {
    let mut before = 0;
    loop {
        let unfinished = view.image().map_or(before, |it| it.configs.with_restore_mark().count());
        if unfinished < before {
            schedule.note_restore(env.clock().wall_ms());
        }
        before = unfinished;
        schedule.note_metadata_change();
        if view.changes.changed().await.is_err() {
            return;
        }
    }
}
