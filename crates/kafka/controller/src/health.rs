//! What nodes tell each other of their health, beside their pings.
//!
//! Pings do not pass through a disk, so a node can report a stalled one. Every voter gets them, so a
//! new active controller knows them at once.

use std::collections::BTreeMap;
use std::time::Duration;

use env::{Clock, Instant};
use parking_lot::Mutex;
use sorting::{CollectMap as _, SharedSort as _};
use wire::extensions::Health;

use crate::broker_watch::BrokerWatch;

/// Clocks agree if they differ by at most this.
const CLOCK_TOLERANCE_MS: u64 = 5 * 60_000;
/// A node's report counts for this long.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);
/// A node's time counts for this long, so that an isolated node still notices a jump of its clock.
const TIME_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// How often the active controller judges the brokers.
const PERIOD: Duration = Duration::from_secs(1);

/// This node's health, and the latest of each node that it exchanges pings with.
#[derive(Debug)]
pub struct HealthReports {
    clock: Clock,
    node_id: i32,
    own: Mutex<Health>,
    heard: Mutex<BTreeMap<i32, (Instant, Health)>>,
}

impl HealthReports {
    pub(crate) fn new(clock: Clock, node_id: i32) -> Self {
        Self { clock, node_id, own: Mutex::default(), heard: Mutex::default() }
    }

    /// Changes what the next pings say.
    pub fn update(&self, change: impl FnOnce(&mut Health)) {
        change(&mut self.own.lock());
    }

    pub(crate) fn own(&self) -> Health {
        Health { wall_ms: self.clock.wall_ms(), ..self.own.lock().clone() }
    }

    pub(crate) fn heard(&self, node_id: i32, health: Health) {
        let (now, mut heard) = (self.clock.now(), self.heard.lock());
        let health = Health { problem: health.problem.detach(), ..health };
        if heard.insert(node_id, (now, health)).is_none() {
            heard.retain(|_, (at, _)| now - *at <= TIME_LIFETIME);
        }
    }

    fn current(&self) -> BTreeMap<i32, Health> {
        let (now, own, heard) = (self.clock.now(), self.own(), self.heard.lock());
        let fresh = heard.iter().filter(|(_, (at, _))| now - *at <= REPORT_LIFETIME);
        fresh.map(|(id, (_, it))| (*id, it.clone())).chain([(self.node_id, own)]).collect_map()
    }

    /// The wall time of each known node, given this node's.
    fn times(&self, own_ms: i64) -> Vec<i64> {
        let (now, heard) = (self.clock.now(), self.heard.lock());
        let fresh = heard.values().filter(|(at, _)| now - *at <= TIME_LIFETIME);
        let times = fresh.map(|(at, it)| it.wall_ms.saturating_add((now - *at).as_millis() as i64));
        times.chain([own_ms]).collect()
    }

    /// The wall time by which data may expire: this node's, unless that is far ahead of the median.
    /// Of two nodes, the earlier one counts.
    pub fn expiry_ms(&self) -> i64 {
        let own_ms = self.clock.wall_ms();
        let mut times = self.times(own_ms);
        times.shared_sort();
        let median_ms = times[(times.len() - 1) / 2];
        if own_ms.abs_diff(median_ms) > CLOCK_TOLERANCE_MS { own_ms.min(median_ms) } else { own_ms }
    }

    /// Whether the clocks of most nodes disagree with this node's.
    pub fn is_clock_wrong(&self) -> bool {
        let own_ms = self.clock.wall_ms();
        let times = self.times(own_ms);
        let disagreeing = times.iter().filter(|ms| own_ms.abs_diff(**ms) > CLOCK_TOLERANCE_MS);
        2 * disagreeing.count() > times.len()
    }
}

impl BrokerWatch {
    /// Keeps the degraded brokers up to date, and leadership off demoted ones, while this node is the
    /// active controller.
    pub async fn watch_health(self) {
        self.controller.expire_by(self.liveness.clone());
        let metadata = self.controller.metadata();
        let (mut status, mut reached) = (self.controller.quorum().status(), metadata.reached());
        let is_needed = |_: &i64| {
            let cluster = &metadata.load().cluster;
            cluster.brokers.len() > 1 || !cluster.degraded.is_empty()
        };
        while reached.wait_for(is_needed).await.is_ok()
            && status.wait_for(|status| status.is_leader).await.is_ok()
        {
            self.env.tick(PERIOD).await;
            let (reports, image) = (self.liveness.health().current(), metadata.image());
            if !image.cluster.demoted.is_empty()
                || !image.cluster.degraded.is_empty()
                || reports.values().any(|it| !it.problem.is_empty() || !it.unreached.is_empty())
            {
                self.judge(reports).await;
            }
        }
    }

    /// An error of the controller means that it is not active any more.
    async fn judge(&self, reports: BTreeMap<i32, Health>) {
        let controller = &self.controller;
        let changes =
            controller.ask(None, move |it| Ok(it.machine.judge_brokers(&reports, it.arrived)));
        for (id, reason) in changes.await.unwrap_or_default() {
            match reason {
                Some(reason) => tracing::warn!("broker {id} is degraded: {reason}"),
                None => tracing::info!("broker {id} has recovered"),
            }
        }
        let demote = || {
            controller.ask(None, |ctx| {
                let decision = ctx.machine.demote_leaders();
                if let count @ 1.. = decision.records.len() {
                    tracing::info!(count, "moving leaderships off demoted or degraded brokers");
                }
                Ok(decision)
            })
        };
        while demote().await.unwrap_or(false) {}
    }
}
