//! Surveys the cluster again and again while somebody looks at it, so that pages show what is known
//! already. When nobody looks, nothing is asked.

mod groups;
mod history;
pub(crate) mod lag;
pub(crate) mod mirrors;
mod offsets;
mod rate;
mod sizes;
mod snapshot;
mod topics;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::Cluster;
use client_core::lag::LagMeter;
use env::Instant;
use history::History;
use parking_lot::Mutex;
use reassignment::status::Status;
use tokio::sync::{Notify, watch};
use wire::Str;

use crate::connectors::Connector;
use crate::error::Error;
pub(crate) use groups::add_expected;
pub(crate) use health::storage;
pub(crate) use snapshot::{ClusterSnapshot, Group, Partition, Topic};

/// The pause between two surveys is this many times what the last one took, within these bounds, so
/// that an open page costs a large cluster little.
const PAUSE_FACTOR: u32 = 30;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Surveys go on this long after somebody looked.
const IDLE_AFTER: Duration = Duration::from_secs(15);
/// A snapshot of this age is shown without waiting for the next.
const AGE_MAX: Duration = Duration::from_secs(60);
/// One of this age is new enough for a background sample.
const BACKGROUND_AGE_MAX: Duration = Duration::from_secs(2);
/// A snapshot of more partitions than this is not kept for people who may look later.
const KEPT_MAX: usize = 10_000;
/// How long a request waits for a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(12);
/// How often sizes and first offsets are asked for.
const SLOW_PART_EVERY: Duration = Duration::from_secs(10);
/// How long a change may take to reach a broker. It may never show: a producer can re-create a deleted topic.
const METADATA_LAG_MAX: Duration = Duration::from_secs(3);
const METADATA_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What is known of the cluster.
#[derive(Clone, Debug, Default)]
struct Known {
    snapshot: Option<Arc<ClusterSnapshot>>,
    /// Why the last survey failed, and when it began.
    failure: Option<(Instant, Error)>,
}

#[derive(Clone)]
pub(crate) struct Survey(Arc<Inner>);

struct Inner {
    cluster: Cluster,
    known: watch::Sender<Known>,
    is_running: AtomicBool,
    /// When somebody last looked.
    looked: Mutex<Option<Instant>>,
    look: Notify,
    /// Something was changed, so the next survey begins at once.
    change: Notify,
    has_changed: AtomicBool,
    history: Mutex<History>,
    connectors: Mutex<Arc<[Connector]>>,
}

/// A snapshot, and why there is no newer one.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) snapshot: Arc<ClusterSnapshot>,
    pub(crate) failure: Option<String>,
}

impl Survey {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self(Arc::new(Inner {
            cluster: cluster.clone(),
            known: watch::Sender::new(Known::default()),
            is_running: AtomicBool::new(false),
            looked: Mutex::default(),
            look: Notify::new(),
            change: Notify::new(),
            has_changed: AtomicBool::new(false),
            history: Mutex::default(),
            connectors: Mutex::default(),
        }))
    }

    /// The latest snapshot; the first request waits for it.
    ///
    /// # Errors
    /// The cluster was never reached.
    pub(crate) async fn latest(&self) -> Result<View, Error> {
        self.recent(|_| true).await
    }

    /// The same, but not the first snapshot after a pause, which has only the names.
    pub(crate) async fn latest_complete(&self) -> Result<View, Error> {
        self.recent(ClusterSnapshot::is_complete).await
    }

    async fn recent(&self, suffices: fn(&ClusterSnapshot) -> bool) -> Result<View, Error> {
        let now = self.0.cluster.env().now();
        // The first snapshots may be older than what the clock can subtract.
        let oldest = now.checked_sub(AGE_MAX);
        self.taken_since(oldest, suffices).await
    }

    /// A snapshot that shows what was just changed.
    ///
    /// # Errors
    /// The cluster was never reached.
    pub(crate) async fn after_change(&self) -> Result<View, Error> {
        self.0.has_changed.store(true, Ordering::Release);
        self.0.change.notify_one();
        self.taken_since(Some(self.0.cluster.env().now()), ClusterSnapshot::is_complete).await
    }

    /// [`after_change`](Self::after_change) for a topic that the controller has created, grown or deleted.
    /// Brokers apply that later. `is_applied` gets the number of partitions, which is 0 without the topic.
    ///
    /// # Errors
    /// The cluster was never reached.
    pub(crate) async fn after_topic_change(
        &self,
        name: &str,
        is_applied: impl Fn(i32) -> bool,
    ) -> Result<View, Error> {
        let (cluster, names) = (&self.0.cluster, [Str::copy_from(name)]);
        let deadline = cluster.env().now() + METADATA_LAG_MAX;
        while let Ok(layout) = cluster.snapshot(Some(&names)).await
            && !is_applied(layout.topics.get(name).map_or(0, |topic| topic.count()))
            && cluster.env().now() < deadline
        {
            cluster.env().sleep(METADATA_POLL_INTERVAL).await;
        }
        self.after_change().await
    }

    /// Sets the connectors whose groups are expected to consume their topics.
    pub(crate) fn set_connectors(&self, connectors: Arc<[Connector]>) {
        *self.0.connectors.lock() = connectors;
    }

    pub(crate) fn meter(&self) -> &LagMeter {
        self.0.cluster.lag_meter()
    }

    /// The latest snapshot, whatever its age.
    pub(crate) fn known(&self) -> Option<Arc<ClusterSnapshot>> {
        self.0.known.borrow().snapshot.clone()
    }

    /// A snapshot that is new enough for what is looked at from time to time. Nothing more is asked
    /// afterwards.
    ///
    /// # Errors
    /// Why the cluster cannot be asked.
    pub(crate) async fn glance(&self) -> Result<Arc<ClusterSnapshot>, Error> {
        let now = self.0.cluster.env().now();
        let known = self.0.known.borrow().clone();
        // While a page is open, a large cluster is not surveyed a second time.
        let age_max = if self.is_looked_at() { PAUSE_MAX } else { BACKGROUND_AGE_MAX };
        let is_new = |began: Instant| now.saturating_duration_since(began) < age_max;
        match known {
            Known { failure: Some((began, error)), .. } if is_new(began) => Err(error),
            Known { snapshot: Some(snapshot), failure: None }
                if is_new(snapshot.began) && snapshot.groups.is_some() =>
            {
                Ok(snapshot)
            }
            _ => {
                let snapshot = Arc::new(self.take(now).await?);
                self.publish(Arc::clone(&snapshot));
                Ok(snapshot)
            }
        }
    }

    /// Lets go of a snapshot that takes much memory if nobody looks at it. The next one who does waits
    /// for a new one.
    pub(crate) fn forget_large(&self) {
        if self.is_looked_at() {
            return;
        }
        self.0.known.send_if_modified(|known| {
            let topics = known.snapshot.iter().flat_map(|snapshot| &snapshot.topics);
            let is_large = topics.map(|topic| topic.partitions.len()).sum::<usize>() > KEPT_MAX;
            if is_large {
                known.snapshot = None;
            }
            is_large
        });
    }

    fn is_looked_at(&self) -> bool {
        let now = self.0.cluster.env().now();
        self.0
            .looked
            .lock()
            .is_some_and(|looked| now.saturating_duration_since(looked) <= IDLE_AFTER)
    }

    async fn taken_since(
        &self,
        when: Option<Instant>,
        suffices: fn(&ClusterSnapshot) -> bool,
    ) -> Result<View, Error> {
        let env = self.0.cluster.env();
        *self.0.looked.lock() = Some(env.now());
        self.0.look.notify_one();
        if !self.0.is_running.swap(true, Ordering::AcqRel) {
            drop(env.spawn("console survey", self.clone().run()));
        }
        let mut known = self.0.known.subscribe();
        let is_new = |began: Instant| when.is_none_or(|when| began >= when);
        let news = known.wait_for(|known| {
            known
                .snapshot
                .as_ref()
                .is_some_and(|snapshot| is_new(snapshot.began) && suffices(snapshot))
                || known.failure.as_ref().is_some_and(|(began, _)| is_new(*began))
        });
        // Whatever comes of waiting, what is known is shown.
        drop(tokio::time::timeout(SNAPSHOT_TIMEOUT, news).await);
        let Known { snapshot, failure } = self.0.known.borrow().clone();
        let failure = failure.map(|(_, error)| error);
        match snapshot {
            Some(snapshot) => Ok(View { snapshot, failure: failure.map(|error| error.message) }),
            None => Err(failure.unwrap_or_else(|| {
                Error::new(
                    504,
                    "the cluster has not responded yet; it may be slow or still starting",
                )
            })),
        }
    }

    async fn run(self) {
        let env = self.0.cluster.env().clone();
        loop {
            let began = env.now();
            match self.take(began).await {
                Ok(snapshot) => self.publish(snapshot),
                Err(error) => {
                    self.0.known.send_modify(|known| known.failure = Some((began, error)));
                }
            }
            let took = env.now().saturating_duration_since(began);
            let pause = (took * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
            tokio::select! {
                () = env.sleep(pause) => {}
                () = self.0.change.notified() => {}
            }
            while !self.is_looked_at() {
                self.0.look.notified().await;
            }
        }
    }

    /// A background survey can end after one that began later, and must not undo what that one shows.
    fn publish(&self, snapshot: impl Into<Arc<ClusterSnapshot>>) {
        let snapshot = snapshot.into();
        self.0.known.send_if_modified(|known| {
            let is_newest = known.snapshot.as_ref().is_none_or(|it| it.began <= snapshot.began);
            if is_newest {
                *known = Known { snapshot: Some(snapshot), failure: None };
            }
            is_newest
        });
    }

    async fn take(&self, began: Instant) -> Result<ClusterSnapshot, Error> {
        let cluster = &self.0.cluster;
        let before = self.0.known.borrow().snapshot.clone();
        let mut snapshot = topics::survey(cluster, began).await?;
        if before.is_none() {
            // Names are shown while the rest is asked for.
            self.publish(snapshot.clone());
        }
        let since = |earlier: Instant| began.saturating_duration_since(earlier);
        let last_slow = before.as_ref().and_then(|before| before.slow_part);
        let is_slow_due = self.0.has_changed.swap(false, Ordering::AcqRel)
            || last_slow.is_none_or(|last| since(last) >= SLOW_PART_EVERY);
        snapshot.slow_part = if is_slow_due { Some(began) } else { last_slow };
        if let Some(before) = &before {
            topics::keep_slow_part(&mut snapshot, before);
        }
        let mut missing = Vec::new();
        let mut note = |what: &str, result: Result<(), Error>| {
            if let Err(error) = result {
                missing.push(format!("{what}: {error}"));
            }
        };
        note("topic offsets", offsets::survey(cluster, &mut snapshot, is_slow_due).await);
        if is_slow_due {
            note("log sizes", sizes::survey(cluster, &mut snapshot).await);
            let brokers: Vec<i32> = snapshot.brokers.iter().map(|broker| broker.id).collect();
            snapshot.storage = Arc::new(storage::survey(cluster, &brokers).await);
            // Without a response, the last known state stays.
            if let Ok(health) = client_core::Admin::new(cluster).cluster_health(brokers).await {
                snapshot.health = Arc::new(health.unwrap_or_default());
            }
        }
        if is_slow_due || before.as_ref().is_some_and(|before| before.balancer.is_some()) {
            let brokers = snapshot.brokers.iter().map(|broker| broker.id).collect();
            snapshot.balancer =
                Status::of(&client_core::Admin::new(cluster), brokers).await.map(Arc::new);
        }
        if is_slow_due || snapshot.mirrors.iter().any(mirrors::is_switching) {
            let links = mirrors::survey(cluster, &snapshot).await;
            note("mirror links", links.map(|links| snapshot.mirrors = Arc::new(links)));
        }
        let connectors = Arc::clone(&self.0.connectors.lock());
        match groups::survey(cluster, &snapshot, before.as_deref(), &connectors, self.meter()).await
        {
            Ok(groups) => snapshot.groups = Some(groups),
            Err(error) => note("groups", Err(error)),
        }
        snapshot.missing = missing;
        self.0.history.lock().add(&mut snapshot, before.as_deref());
        Ok(snapshot)
    }

    /// The lag of a group over the last minutes in which somebody looked, as time in ms and
    /// records.
    pub(crate) fn lag_history(&self, group: &str) -> Vec<(i64, i64)> {
        self.0.history.lock().lags(group)
    }

    /// Records per second that the cluster took, as time in ms and rate.
    pub(crate) fn traffic(&self) -> Vec<(i64, f64)> {
        self.0.history.lock().traffic()
    }
}

/// Topics by name, with the place in the snapshot.
fn places(snapshot: &ClusterSnapshot) -> HashMap<Str, usize> {
    snapshot.topics.iter().enumerate().map(|(at, topic)| (topic.name.clone(), at)).collect()
}

#[cfg(test)]
mod tests {
    use client_core::ClientConfig;
    use env::Sim;

    use super::*;

    #[test]
    fn a_slow_survey_does_not_bring_back_a_deleted_topic() {
        let sim = Sim::new(1);
        let env = sim.node("console").start();
        let config = ClientConfig::new("nowhere:9092", "console").unwrap();
        sim.block_on(async {
            let survey = Survey::new(&Cluster::new(&env, config));
            let begin = |topics| ClusterSnapshot {
                began: env.now(),
                ..ClusterSnapshot::of_topics(0, topics)
            };
            let slow = begin(vec![Topic::with_records("deleted", 1)]);
            env.sleep(PAUSE_MIN).await;
            survey.publish(begin(Vec::new()));
            survey.publish(slow);
            assert!(survey.known().unwrap().topics.is_empty());
        });
    }

    #[test]
    fn a_large_snapshot_is_kept_only_while_somebody_looks() {
        let sim = Sim::new(1);
        let env = sim.node("console").start();
        let config = ClientConfig::new("nowhere:9092", "console").unwrap();
        sim.block_on(async {
            let survey = Survey::new(&Cluster::new(&env, config));
            let topic = |nth| Topic::with_records(&format!("t{nth}"), 1);
            let snapshot = |count| ClusterSnapshot::of_topics(0, (0..count).map(topic).collect());
            survey.publish(snapshot(KEPT_MAX + 1));
            survey.forget_large();
            assert!(survey.known().is_none(), "nobody has ever looked");
            *survey.0.looked.lock() = Some(env.now());
            survey.publish(snapshot(KEPT_MAX + 1));
            survey.forget_large();
            assert!(survey.known().is_some(), "somebody has just looked");
            env.sleep(IDLE_AFTER * 2).await;
            survey.forget_large();
            assert!(survey.known().is_none());
            survey.publish(snapshot(2));
            survey.forget_large();
            assert!(survey.known().is_some(), "a small one costs nothing");
        });
    }
}
