//! Samples the cluster in the background, for the charts. The last day's metrics,
//! the alerts, and whether assistants may change things outlive the process if it has a folder for
//! them.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::Env;
use health::Thresholds;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell};

use crate::alerts::{Alerts, Shared};
use crate::console::Console;
use crate::metrics::{Metrics, Reading};
use crate::survey::ClusterSnapshot;

/// The pause between two looks is this many times what the last one took, within these bounds, so
/// that they cost a large cluster next to nothing.
const PAUSE_FACTOR: u32 = 1_000;
const PAUSE_MIN: Duration = Duration::from_mins(1);
/// The pause while a cluster of up to so many partitions has traffic.
const PAUSE_BUSY: Duration = Duration::from_secs(10);
const BUSY_PARTITIONS_MAX: usize = 5_000;
/// The pause while a chart is open, and its factor.
const PAUSE_WATCHED: Duration = Duration::from_secs(5);
const PAUSE_FACTOR_WATCHED: u32 = 30;
/// The pause until there are enough samples for a line.
const PAUSE_STARTING: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_mins(5);
const PAUSE_FIRST: Duration = Duration::from_secs(10);
const DAY_FILE: &str = "ottla-day.json";
/// It holds addresses that are secrets.
const ALERTS_FILE: &str = "ottla-alerts.json";
/// It is there if assistants may change things. Once the cluster has a value, that counts instead.
const ASSISTANTS_FILE: &str = "ottla-assistants-may-change";
/// A day that is longer on disk is written only every few steps.
const OFTEN_BYTES_MAX: usize = 256 << 10;
const SELDOM: i64 = 5;

pub(crate) struct Keeper {
    env: Env,
    folder: Option<PathBuf>,
    kept: OnceCell<Kept>,
    /// What the consoles of other nodes know, if this one is beside a broker.
    shared: Option<Arc<Shared>>,
    /// Notified when a chart asks for metrics.
    watched: Notify,
}

/// What is read from the folder when it is first needed.
struct Kept {
    metrics: Mutex<Metrics>,
    alerts: Alerts,
    assistants_may_change: AtomicBool,
}

impl Keeper {
    pub(crate) fn new(env: &Env, folder: Option<PathBuf>, shared: Option<Shared>) -> Self {
        let (env, kept, shared) = (env.clone(), OnceCell::new(), shared.map(Arc::new));
        Self { env, folder, kept, shared, watched: Notify::new() }
    }

    /// Whether settings are there after a restart.
    pub(crate) fn is_lasting(&self) -> bool {
        self.folder.is_some() || self.shared.is_some()
    }

    async fn kept(&self) -> &Kept {
        let open = || async {
            let day = self.read(DAY_FILE).await;
            let alerts = self.read(ALERTS_FILE).await;
            let path = self.folder.as_ref().map(|it| it.join(ALERTS_FILE));
            let may_change = self.read(ASSISTANTS_FILE).await.is_some();
            Kept {
                metrics: Mutex::new(Metrics::open(day.as_deref())),
                alerts: Alerts::new(&self.env, path, alerts.as_deref(), self.shared.clone()),
                assistants_may_change: AtomicBool::new(may_change),
            }
        };
        self.kept.get_or_init(open).await
    }

    async fn read(&self, name: &'static str) -> Option<Vec<u8>> {
        let (path, files) = (self.folder.as_ref()?.join(name), self.env.files().clone());
        let read = self.env.blocking(move || files.read(path)).await;
        match read {
            Ok(bytes) => Some(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!("cannot read {name}: {error}");
                None
            }
        }
    }

    /// The alerts as all nodes know them, or as this one knew them last.
    pub(crate) async fn alerts(&self) -> &Alerts {
        let alerts = self.last_alerts().await;
        alerts.refresh().await;
        alerts
    }

    /// The alerts without a request to the cluster.
    pub(crate) async fn last_alerts(&self) -> &Alerts {
        &self.kept().await.alerts
    }

    /// As this node last knew them.
    pub(crate) async fn thresholds(&self) -> Thresholds {
        self.kept().await.alerts.settings().thresholds()
    }

    pub(crate) async fn with_metrics<T>(&self, work: impl FnOnce(&mut Metrics) -> T) -> T {
        let kept = self.kept().await;
        work(&mut kept.metrics.lock())
    }

    /// Brings the next sample forward, because a chart is open.
    pub(crate) fn watch(&self) {
        self.watched.notify_one();
    }

    /// The node's own client, if the console is beside a broker.
    pub(crate) fn node_client(&self) -> Option<&client_core::Cluster> {
        self.shared.as_deref().map(Shared::cluster)
    }

    /// Whether the operator lets assistants change what their users may change.
    pub(crate) async fn may_assistants_change(&self) -> bool {
        if let Some(shared) = &self.shared
            && let Some(may) = shared.may_agents_change().await
        {
            return may;
        }
        self.kept().await.assistants_may_change.load(Ordering::Relaxed)
    }

    /// Lets assistants change things, or not any more.
    ///
    /// # Errors
    /// Why it is unchanged, or will be as before after a restart.
    pub(crate) async fn let_assistants_change(&self, may: bool) -> Result<(), String> {
        if let Some(shared) = &self.shared {
            let stored = shared.let_agents_change(may).await;
            stored.map_err(|error| format!("cannot store this setting in the cluster: {error}"))?;
        }
        self.kept().await.assistants_may_change.store(may, Ordering::Relaxed);
        let Some(folder) = &self.folder else { return Ok(()) };
        let (path, files) = (folder.join(ASSISTANTS_FILE), self.env.files().clone());
        let saved = self.env.blocking(move || {
            if may {
                files.write_atomically(path, b"yes\n")
            } else {
                match files.remove_file(path) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                    _ => Ok(()),
                }
            }
        });
        saved.await.map_err(|error| {
            format!("cannot store this setting, so it lasts only until a restart: {error}")
        })
    }

    /// Looks again and again.
    pub(crate) async fn run(&self, console: &Console) {
        // Nodes that have just started have other things to do.
        self.pause(Duration::ZERO, PAUSE_FIRST).await;
        loop {
            let began = self.env.now();
            let looked = console.survey().glance().await;
            let (mut watched, mut unwatched) = (PAUSE_WATCHED, PAUSE_MIN);
            if let Ok(snapshot) = &looked {
                let took = self.env.now().saturating_duration_since(began);
                let connectors = console.connectors_in_use(snapshot).await;
                self.sample(Reading::take(console, snapshot, &connectors).await).await;
                let state = |metrics: &mut Metrics| (metrics.is_starting(), metrics.has_traffic());
                let (is_starting, has_traffic) = self.with_metrics(state).await;
                let min = if is_starting { PAUSE_STARTING } else { PAUSE_WATCHED };
                watched = (took * PAUSE_FACTOR_WATCHED).clamp(min, PAUSE_MIN);
                let partitions: usize = snapshot.topics.iter().map(|it| it.partitions.len()).sum();
                unwatched = if has_traffic && partitions <= BUSY_PARTITIONS_MAX {
                    PAUSE_BUSY
                } else {
                    (took * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)
                };
            }
            drop(looked);
            console.survey().forget_large();
            self.pause(watched, unwatched).await;
        }
    }

    /// Takes a sample if the last one is old, for a console that has no background task.
    pub(crate) async fn sample_if_due(&self, console: &Console, snapshot: &ClusterSnapshot) {
        let now_ms = self.env.clock().wall_ms();
        let last_ms = self.with_metrics(|metrics| metrics.recent().times().last().copied()).await;
        if last_ms
            .is_none_or(|last_ms| now_ms.abs_diff(last_ms) >= PAUSE_STARTING.as_secs() * 1_000)
        {
            self.sample(Reading::take(console, snapshot, &[]).await).await;
        }
    }

    /// Waits for `unwatched`, or only for `watched` if a chart is open.
    async fn pause(&self, watched: Duration, unwatched: Duration) {
        let chart = async {
            self.env.sleep(watched).await;
            self.watched.notified().await;
        };
        tokio::select! {
            () = chart => {}
            () = self.env.sleep(unwatched) => {}
        }
    }

    async fn sample(&self, reading: Reading) {
        let add = |metrics: &mut Metrics| {
            let step = metrics.add(reading)?;
            let written = metrics.write_day();
            (written.len() <= OFTEN_BYTES_MAX || step % SELDOM == 0).then_some(written)
        };
        let (Some(written), Some(folder)) = (self.with_metrics(add).await, &self.folder) else {
            return;
        };
        let (path, files) = (folder.join(DAY_FILE), self.env.files().clone());
        let saved = self.env.blocking(move || files.write_atomically(path, &written)).await;
        // The next step writes it again.
        saved
            .unwrap_or_else(|error| tracing::warn!("cannot store the last day's metrics: {error}"));
    }
}
