//! Looks for the symptoms of a degraded broker, for its pings: a stalled or full disk, a wrong clock,
//! and other brokers whose data port does not respond.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use client_core::Security;
use controller::{Liveness, Metadata};
use env::{Env, Instant};
use log::LogDirs;
use peers::{Address, Error, Peers, Purpose};
use tokio::sync::oneshot;
use wire::messages::ApiVersionsRequest;
use wire::{Request, Str};

const SAMPLE_PERIOD: Duration = Duration::from_millis(250);
/// A stall or a wrong clock is a symptom once half of so many samples show it.
const SAMPLES: u32 = 40;
const PROBE_PERIOD: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A broker is unreachable once probes have failed for this long. A leader waits longer before it
/// removes the followers that cannot reach it from the ISR, so they can still succeed it.
const UNREACHABLE_AFTER: Duration = Duration::from_millis(3_500);

/// The last [`SAMPLES`] samples of one symptom, a bit each.
#[derive(Clone, Copy, Default)]
struct Window(u64);

impl Window {
    /// Adds a sample, and returns whether the symptom persists.
    fn push(&mut self, is_seen: bool) -> bool {
        self.0 = (self.0 << 1 | u64::from(is_seen)) & ((1 << SAMPLES) - 1);
        2 * self.0.count_ones() >= SAMPLES
    }
}

pub(crate) struct Symptoms {
    pub(crate) node_id: i32,
    pub(crate) dirs: Arc<LogDirs>,
    pub(crate) metadata: Metadata,
    pub(crate) liveness: Liveness,
    /// `inter.broker.listener.name`, and how to log in there.
    pub(crate) listener: String,
    pub(crate) security: Security,
}

impl Symptoms {
    /// Watches until the task is dropped, once the cluster has a second broker. This takes a thread of
    /// its own, since a stalled disk may block all others.
    pub(crate) async fn watch(self, env: Env) {
        let has_peers = |_: &i64| self.metadata.load().cluster.brokers.len() > 1;
        if self.metadata.reached().wait_for(has_peers).await.is_err() {
            return;
        }
        let thread = match env.separate_equal("health") {
            Ok(thread) => thread,
            Err(error) => {
                return tracing::warn!("cannot start the thread for health checks: {error}");
            }
        };
        let peers = Peers::new(&thread, self.node_id, self.security.clone(), None, PROBE_TIMEOUT);
        let (_running, stopped) = oneshot::channel::<()>();
        let watching = thread.spawn("health", async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = self.sample(peers.env()) => {}
                () = self.probe(&peers, 0) => {}
                () = self.probe(&peers, 1) => {}
            }
        });
        if let Err(error) = watching.await {
            tracing::error!("the health checks have stopped: {error}");
        }
    }

    async fn sample(&self, env: &Env) {
        let (health, dirs) = (self.liveness.health(), self.dirs.dirs());
        let (mut clock, mut stalls) = (Window::default(), vec![Window::default(); dirs.len()]);
        let mut reported = None;
        loop {
            env.sleep(SAMPLE_PERIOD).await;
            let mut problem = clock
                .push(health.is_clock_wrong())
                .then(|| "its clock differs from the other nodes' by over 5 minutes".to_owned());
            for (dir, stalls) in dirs.iter().zip(&mut stalls).filter(|it| !it.0.is_offline()) {
                if stalls.push(dir.sample_stall()) {
                    problem = Some(format!("disk stalls in {}", dir.path().display()));
                } else if dir.is_low() {
                    problem = Some(format!("low disk space in {}", dir.path().display()));
                }
            }
            if problem != reported {
                health
                    .update(|own| own.problem = problem.clone().map(Str::from).unwrap_or_default());
                // The process may log to the stalled disk, and the ping must not wait for that.
                match &problem {
                    Some(problem) => tracing::warn!("this broker is degraded: {problem}"),
                    None => tracing::info!("this broker shows no more signs of being degraded"),
                }
                reported = problem;
            }
        }
    }

    /// Probes the `nth` active broker after this one, by ID. So each broker has two witnesses, however
    /// large the cluster is.
    async fn probe(&self, peers: &Peers, nth: usize) {
        let (env, request) = (peers.env(), Request::from(ApiVersionsRequest::default()));
        let (mut target, mut failing_since) = (None::<(i32, Address)>, None::<Instant>);
        loop {
            env.tick(PROBE_PERIOD).await;
            let (next, began) = (self.successor(nth), env.now());
            if next != target {
                target.iter().for_each(|(id, _)| self.report(*id, None));
                (target, failing_since) = (next, None);
            }
            let Some((id, address)) = &target else { continue };
            let response =
                Box::pin(peers.call(address, Purpose::Liveness, &request, 0, PROBE_TIMEOUT)).await;
            let has_failed = response.is_err_and(|error| is_unreachable(&error));
            failing_since = has_failed.then(|| failing_since.unwrap_or(began));
            self.report(
                *id,
                Some(failing_since.is_none_or(|at| env.now() - at < UNREACHABLE_AFTER)),
            );
        }
    }

    /// A broker that is fenced may be the one that is cut off, so it probes nobody.
    fn successor(&self, nth: usize) -> Option<(i32, Address)> {
        let image = self.metadata.load();
        let brokers = &image.cluster.brokers;
        brokers.get(&self.node_id).filter(|own| own.is_active())?;
        let ring = brokers.range(self.node_id..).skip(1).chain(brokers.range(..self.node_id));
        let (id, broker) = ring.filter(|(_, broker)| broker.is_active()).nth(nth)?;
        let endpoint = broker.endpoint(&self.listener)?;
        Some((*id, Address { host: endpoint.host.to_string(), port: endpoint.port }))
    }

    fn report(&self, id: i32, is_reached: Option<bool>) {
        self.liveness.health().update(|own| {
            own.reached.retain(|it| *it != id);
            own.unreached.retain(|it| *it != id);
            match is_reached {
                Some(true) => own.reached.push(id),
                Some(false) => own.unreached.push(id),
                None => {}
            }
        });
    }
}

/// A broker that rejects the login, or closes the connection at a limit, can be reached.
fn is_unreachable(error: &Error) -> bool {
    use ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
    match error {
        Error::TimedOut { .. } => true,
        Error::Connection { source, .. } => {
            matches!(
                source.kind(),
                TimedOut | ConnectionRefused | HostUnreachable | NetworkUnreachable
            )
        }
        _ => false,
    }
}
