//! Backups that a cluster takes by itself, and their retention.
//!
//! Every broker with the setting watches the location, which is the only shared state. The one with
//! the lowest ID takes a backup when one is due, and each other one a while later, if there still
//! is none. Between backups, [`continuous`] stores cuts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use client_core::{BoxFuture, Cluster, ClusterSnapshot, Placement};
use env::Env;
use feed::MetadataFeed;
use futures_util::future::join;
use job_status::{Endpoint, JobState, JobStatus};
use object_storage::Store;
use parking_lot::{Mutex, MutexGuard};

use crate::create::{CreateOptions, Created, create_as};
use crate::history::{self, History};
use crate::lock::Purpose;
use crate::manifest::Summary;
use crate::prune::{prune_cuts, prune_until};
use crate::repository::{self, BACKUPS, Listed};
use crate::status::Status;
use crate::{Drill, Error, Progress, Retention, continuous};

/// The longest time between two looks at the location, and between the turns of two brokers.
const POLL_MAX: Duration = Duration::from_secs(60);
/// How long a store that does not respond may delay a broker's shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    pub node_id: i32,
    pub interval: Duration,
    /// `None` keeps all backups.
    pub retention: Option<Duration>,
    pub create: CreateOptions,
}

#[derive(Debug)]
pub struct Schedule {
    pub(crate) store: Store,
    pub(crate) options: ScheduleOptions,
    cut_interval: Option<Duration>,
    status: Mutex<Status>,
    /// The topics that the next backup reads.
    selected: Mutex<Vec<Endpoint>>,
    /// The ID and the risks of the last backup that this broker has taken.
    risks: Mutex<(String, BTreeMap<String, String>)>,
    /// A backup is due if the newest one is older.
    wanted_ms: Mutex<Option<i64>>,
    /// Whether the cluster or the location has changed since the last listing.
    pub(crate) is_active: AtomicBool,
    /// Ends the pause between two turns.
    is_woken: AtomicBool,
    is_stopped: Arc<AtomicBool>,
    /// Held while a prune has its lock in the location.
    pruning: tokio::sync::Mutex<()>,
}

/// What a schedule remembers of the location.
#[derive(Default)]
struct Known {
    listed: Vec<Listed>,
    history: Option<History>,
    /// How many backups in a row have had failed topics.
    incomplete: u32,
    /// Those of the last turn, in a schedule without cuts.
    holdings: Option<crate::NodeHoldings>,
}

impl Known {
    /// Whether the CA or a cluster setting has changed since the last call.
    fn has_new_holdings(&mut self, options: &CreateOptions) -> bool {
        let now = options.holdings.as_ref().map(|source| (source.0)());
        std::mem::replace(&mut self.holdings, now).is_some_and(|it| self.holdings != Some(it))
    }
}

impl Schedule {
    /// Its name in the cluster's job list.
    pub const JOB_NAME: &str = "scheduled";

    pub fn new(store: Store, options: ScheduleOptions) -> Self {
        let status = Status {
            location: store.to_string(),
            interval: options.interval,
            selection: options.create.selection.label(),
            is_without_secrets: options.create.without_secrets,
            ..Status::default()
        };
        Schedule {
            store,
            options,
            status: Mutex::new(status),
            selected: Mutex::default(),
            risks: Mutex::default(),
            cut_interval: None,
            wanted_ms: Mutex::default(),
            is_active: AtomicBool::new(false),
            is_woken: AtomicBool::new(false),
            is_stopped: Arc::default(),
            pruning: tokio::sync::Mutex::default(),
        }
    }

    /// Also stores the cluster's changes at this interval, unless it is zero.
    #[must_use]
    pub fn continuous(self, interval: Duration) -> Self {
        Schedule { cut_interval: Some(interval).filter(|it| !it.is_zero()), ..self }
    }

    /// The change may be the first topic, whose backup should not wait for the next turn.
    pub fn note_metadata_change(&self) {
        if self.lock().unprotected_since_ms.is_none() {
            self.is_woken.store(true, Relaxed);
        }
    }

    pub(crate) fn wake(&self) {
        self.is_active.store(true, Relaxed);
        self.is_woken.store(true, Relaxed);
    }

    pub(crate) fn make_due(&self, now_ms: i64) {
        *self.wanted_ms.lock() = Some(now_ms);
        self.wake();
    }

    /// Makes a backup due, because the earlier ones lack what a restore has just brought back.
    pub fn note_restore(&self, now_ms: i64) {
        *self.wanted_ms.lock() = Some(now_ms);
    }

    pub fn status(&self) -> Status {
        self.lock().clone()
    }

    /// The schedule in the cluster's job list.
    pub fn job(&self, now_ms: i64) -> JobStatus {
        let Status {
            location,
            backups,
            error,
            waiting,
            failed_topics,
            unprotected_since_ms,
            cuts,
            ..
        } = self.status();
        let stored_ms = cuts.map_or(i64::MIN, |it| it.stored_ms);
        // A backup may take as long as the interval.
        let period = self.options.interval.saturating_mul(2);
        let error = error.or_else(|| self.lock().cut_error(now_ms));
        let problem = error.or_else(|| failed_topics.first().map(ToString::to_string));
        let state = match &problem {
            Some(_) => JobState::Retrying,
            None if backups.is_empty() => JobState::Starting,
            None => JobState::Running,
        };
        let (id, mut warnings) = self.risks.lock().clone();
        warnings.retain(|_, _| backups.last().is_some_and(|newest| newest.id == id));
        JobStatus {
            kind: "backup".to_owned(),
            name: Self::JOB_NAME.to_owned(),
            state,
            reason: problem.or(waiting).or_else(|| warnings.values().next().cloned()),
            warnings,
            lag_ms: unprotected_since_ms.map(|since_ms| (now_ms - since_ms.max(stored_ms)).max(0)),
            commit_interval_ms: Some(period.as_millis().try_into().unwrap_or(i64::MAX)),
            reads: self.selected.lock().clone(),
            writes: vec![Endpoint::External(location)],
            ..JobStatus::default()
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Status> {
        self.status.lock()
    }

    /// Runs until it is dropped.
    pub fn run<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, ()> {
        let backups = self.run_backups(cluster);
        let Some(interval) = self.cut_interval else { return backups };
        let cuts: BoxFuture<'a, ()> = Box::pin(continuous::run(self, cluster, interval));
        Box::pin(async move {
            join(backups, cuts).await;
        })
    }

    /// Precedes the drop of [`run`](Self::run). It ends a prune, whose lock would otherwise hold up
    /// all backups and restores until it expires.
    pub async fn stop_pruning(&self, env: &Env) {
        self.is_stopped.store(true, Relaxed);
        tokio::select! {
            biased;
            _released = self.pruning.lock() => {}
            () = env.sleep(STOP_TIMEOUT) => {}
        }
    }

    fn run_backups<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (mut known, poll) = (Known::default(), (self.options.interval / 2).min(POLL_MAX));
            let mut metadata = MetadataFeed::new(cluster).preferring(self.options.node_id);
            loop {
                let turn = self.turn(cluster, &mut metadata, &mut known, poll);
                let pause = turn.await.unwrap_or_else(|error| {
                    tracing::error!("the scheduled backup to {} failed: {error}", self.store);
                    let mut status = self.lock();
                    (status.error, status.is_running) = (Some(error.to_string()), false);
                    status.failures += 1;
                    poll
                });
                let mut left = pause.min(poll);
                loop {
                    let step = self.cut_interval.map_or(left, |it| it.min(left));
                    cluster.env().sleep(step).await;
                    left -= step;
                    if self.is_woken.swap(false, Relaxed) || left.is_zero() {
                        break;
                    }
                }
            }
        })
    }

    /// Whether the cluster is idle and no backup can be due, so the last listing will do.
    fn is_quiet(&self, known: &Known, now_ms: i64) -> bool {
        let (is_active, wanted_ms) = (self.is_active.swap(false, Relaxed), *self.wanted_ms.lock());
        let status = self.lock();
        let is_recent = |since_ms: i64| {
            let age = Duration::from_millis((now_ms - since_ms).try_into().unwrap_or(0));
            !status.backups.is_empty() && age < self.options.interval && wanted_ms <= Some(since_ms)
        };
        self.cut_interval.is_some()
            && !is_active
            && known.history.is_some()
            && known.incomplete == 0
            && status.error.is_none()
            && status.unprotected_since_ms.is_none_or(is_recent)
    }

    /// Takes a backup if it is this broker's turn, and returns how long there is nothing to do.
    async fn turn(
        &self,
        cluster: &Cluster,
        metadata: &mut MetadataFeed,
        known: &mut Known,
        poll: Duration,
    ) -> Result<Duration, Error> {
        let env = cluster.env();
        metadata.refresh(env.now() + cluster.config().api_timeout).await?;
        if !metadata.take_changes().topics.is_empty() {
            self.note_topics(metadata.snapshot(), env.clock().wall_ms());
        }
        // A recovery must not bring back a CA that clients no longer trust.
        if self.cut_interval.is_none() && known.has_new_holdings(&self.options.create) {
            self.make_due(env.clock().wall_ms());
        }
        let layout = metadata.snapshot();
        if !self.is_quiet(known, env.clock().wall_ms()) {
            self.refresh(cluster, known).await?;
            self.read_drill(env.clock().wall_ms()).await;
        }
        let has_backups = !self.lock().backups.is_empty();
        let Some(since_ms) = self.lock().unprotected_since_ms else { return Ok(poll) };
        let wanted_ms = self.wanted_ms.lock().filter(|ms| *ms > since_ms);
        let (has_backups, since_ms) = wanted_ms.map_or((has_backups, since_ms), |ms| (false, ms));
        let rank = Placement::lowest_id(layout.broker_ids()).ahead_of(self.options.node_id).len();
        let due = (poll * 2 * rank as u32).saturating_add(if has_backups {
            // Failed topics are tried again soon, with a backoff.
            let retry = known.incomplete.checked_sub(1).map(|it| poll * 4_u32.pow(it.min(10)));
            retry.unwrap_or(Duration::MAX).min(self.options.interval)
        } else {
            Duration::ZERO
        });
        let age = Duration::from_millis(
            env.clock().wall_ms().saturating_sub(since_ms).try_into().unwrap_or(0),
        );
        if age < due {
            // The location responds again, and no backup is missing.
            if has_backups && age < self.options.interval {
                self.lock().error = None;
            }
            return Ok(due - age);
        }
        let Some(summary) = self.create(cluster, layout).await? else { return Ok(poll) };
        known.history = Some(History::from(&summary));
        self.refresh(cluster, known).await?;
        Box::pin(self.prune(env, summary)).await;
        Ok(Duration::ZERO)
    }

    /// Follows the backup `newest`. After a failure, the next backup tries again.
    async fn prune(&self, env: &Env, newest: Summary) {
        let _pruning = self.pruning.lock().await;
        let is_stopped = Arc::clone(&self.is_stopped);
        if is_stopped.load(Relaxed) {
            return;
        }
        let result = match self.options.retention {
            Some(retention) => {
                let keep_within_ms = retention.as_millis().try_into().unwrap_or(i64::MAX);
                let retention =
                    Retention { keep_within_ms, scheduled: Some(newest), ..Retention::default() };
                let pruned = prune_until(env, &self.store, &retention, is_stopped).await;
                pruned.inspect_err(|error| tracing::warn!("cannot delete old backups: {error}"))
            }
            None if self.cut_interval.is_some() => {
                let pruned = prune_cuts(env, &self.store, is_stopped).await;
                pruned.inspect_err(|error| tracing::warn!("cannot delete old cuts: {error}"))
            }
            None => return,
        };
        let Ok(pruned) = result else { return };
        pruned.notes.iter().for_each(|text| tracing::info!("{text}"));
        pruned.warnings.iter().for_each(|text| tracing::warn!("{text}"));
        self.lock().unerased_bytes = Some(pruned.unerased_bytes);
        if let Some(text) = pruned.warnings.into_iter().next() {
            self.risks.lock().1.insert("prune".to_owned(), text);
        }
    }

    fn note_topics(&self, layout: &ClusterSnapshot, now_ms: i64) {
        *self.selected.lock() = (layout.topics.keys())
            .filter(|name| self.options.create.selection.includes(name))
            .map(|name| Endpoint::Topic(name.to_string()))
            .collect();
        // The backup of a cluster that waits to be restored must not be taken for the newest.
        if layout
            .topics
            .keys()
            .any(|name| system_topics::find(name).is_none() && !system_topics::is_reserved(name))
        {
            self.lock().unprotected_since_ms.get_or_insert(now_ms);
        }
    }

    async fn read_drill(&self, now_ms: i64) {
        let drill = Drill::read(&self.store).await.unwrap_or_else(|error| {
            tracing::warn!("cannot read the result of the last drill: {error}");
            // The previous result stays, and becomes overdue.
            self.lock().drill.clone()
        });
        self.lock().drill = drill.map(|it| it.at(now_ms));
    }

    /// Returns `None` if the location is locked.
    async fn create(
        &self,
        cluster: &Cluster,
        layout: &ClusterSnapshot,
    ) -> Result<Option<Summary>, Error> {
        let ScheduleOptions { node_id, create, .. } = &self.options;
        let name = |id: &i32| format!("{:08x}-{id}", records::crc32c(layout.cluster_id.as_bytes()));
        let peers = layout.brokers.keys().filter(|id| *id != node_id).map(name).collect();
        let purpose = Purpose::Scheduled { broker: name(node_id), peers };
        self.lock().is_running = true;
        let created =
            create_as(cluster, &self.store, create, &Progress::default(), purpose).await?;
        let mut status = self.lock();
        status.is_running = false;
        match &created {
            Ok(created) => {
                self.log(created);
                *self.risks.lock() = (created.summary.id.clone(), created.risks.clone());
            }
            Err(rival) if status.waiting.is_none() => {
                tracing::info!("the scheduled backup waits: {rival}")
            }
            Err(_) => {}
        }
        status.waiting = created.as_ref().err().cloned();
        Ok(created.ok().map(|created| created.summary))
    }

    fn log(&self, Created { summary, omitted, failed, warnings, .. }: &Created) {
        let Summary { id, bytes, new_bytes, .. } = summary;
        tracing::info!(bytes, new_bytes, "created backup {id} in {}", self.store);
        failed.iter().for_each(|topic| tracing::error!("backup {id}: {topic}"));
        warnings.iter().for_each(|text| tracing::warn!("backup {id}: {text}"));
        if summary.lacks_secrets && !self.options.create.without_secrets {
            tracing::warn!("backup {id} lacks {}; set backup.passphrase", omitted.join(", and "));
        } else if summary.has_losses {
            tracing::warn!("backup {id} lacks {}", omitted.join(", and "));
        }
    }

    /// Lists the location, and finds the backups of what the schedule selects.
    async fn refresh(&self, cluster: &Cluster, known: &mut Known) -> Result<(), Error> {
        let listed = repository::list_in(&self.store, BACKUPS, &known.listed).await?;
        let history = match known.history.take() {
            Some(history) if listed.iter().any(|it| it.is_of(&history)) => history,
            _ => history::of(cluster, &self.store, &listed).await?,
        };
        let selection = self.options.create.selection.label();
        let (mut backups, mut newest, mut foreign) = (Vec::new(), None, 0);
        for entry in &listed {
            let Ok(summary) = &entry.summary else { continue };
            if !entry.is_of(&history) {
                foreign += usize::from(summary.cluster_id == history.cluster_id);
            } else if (summary.is_scheduled && summary.selection == selection)
                || (summary.covers(&selection) && summary.failed_topics == 0)
            {
                backups.push(summary.clone());
                newest = Some(entry);
            }
        }
        let is_new = backups.last() != self.lock().backups.last();
        let incomplete = match newest.zip(backups.last()) {
            Some((entry, it)) if is_new && it.failed_topics > 0 => {
                entry.load_if_intact(&self.store).await?
            }
            _ => None,
        };
        (known.listed, known.history) = (listed, Some(history));
        let is_own = backups.last().is_some_and(|newest| newest.id == self.risks.lock().0);
        let mut status = self.lock();
        // Another broker has taken over the backups, and the prunes with them.
        if !is_own && backups.last().is_some_and(|newest| newest.is_scheduled) {
            status.unerased_bytes = None;
        }
        if is_new {
            known.incomplete = if incomplete.is_some() { known.incomplete + 1 } else { 0 };
            (status.error, status.waiting) = (None, None);
            status.failed_topics = incomplete.map(|it| it.contents.failed).unwrap_or_default();
        }
        if status.foreign == 0 && foreign > 0 {
            tracing::warn!(
                "{} has backups of another cluster with this cluster ID; they stay until you delete \
                 them with `ottla backup prune --backup ID`",
                self.store
            );
        }
        status.unprotected_since_ms =
            backups.last().map(|newest| newest.time_ms).or(status.unprotected_since_ms);
        (status.backups, status.foreign) = (backups, foreign);
        Ok(())
    }
}
