//! Fences a failed broker before its session expires.
//!
//! Every controller keeps a connection to each active broker. When a process exits, the kernel
//! closes its connections and refuses new ones. The active controller then fences the broker at
//! once, and lets it register again as soon as it restarts. Standby controllers watch too, so that
//! they know of the exit after a failover.
//!
//! Apache Kafka's controllers do not watch brokers. If one of them is active, this node sends it a
//! heartbeat with `want_fence` on behalf of the exited broker.
//!
//! A host without power or network closes nothing, and neither does a process that hangs. The
//! active controller fences such a broker once the failure detector has confirmed its silence. The
//! detector needs pings, and a majority of at least two voters. Without them, the active controller
//! connects to a broker that has sent no heartbeat for a third of `broker.session.timeout.ms`, and
//! fences it if that fails. A broker that this node has never reached or heard from is left to its
//! session timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Env};
use metadata::Image;
use metadata::controller::{Decision, Error, Reason};
use peers::{Address, Peers};
use quorum_node::failure_detector::{PING_INTERVAL, Suspect};
use requests::{RequestContext, ToController};
use sorting::CollectMap as _;
use tokio::sync::Notify;
use tracing::info;
use wire::messages::BrokerHeartbeatRequest;

use crate::abort_on_drop::AbortOnDrop;
use crate::handle::Handle;
use crate::liveness::Liveness;

/// The interval between checks of a broker whose process has exited.
const ENDED_PAUSE: Duration = Duration::from_millis(50);
/// The reconnect backoff, doubling up to [`BACKOFF_MAX`].
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// An active controller that watches brokers itself fences an exited one within this time.
const FENCED_AFTER: Duration = Duration::from_millis(300);
/// The delay before the active controller is notified again.
const TOLD_PAUSE: Duration = Duration::from_secs(2);
const HEARTBEAT_VERSION: i16 = 0;
/// The timeout for probing a silent broker with a new connection.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// The interval between probes of a silent broker.
const ASK_PAUSE: Duration = Duration::from_secs(1);
/// A closed connection is reported for this long, in case this node becomes the active controller.
const REPORT_MAX: Duration = Duration::from_secs(10);

/// Marks a heartbeat that another node sends on behalf of an exited broker; never a real offset. An
/// unmarked heartbeat would renew the session, and the restarted broker could not register until
/// that expires.
pub const OFFSET_OF_ENDED_BROKER: i64 = -2;

/// One registration of a broker: its id and epoch.
type Registration = (i32, i64);

/// Watches the processes of brokers for the active controller.
#[derive(Clone, Debug)]
pub struct BrokerWatch {
    pub env: Env,
    /// Connections to the brokers.
    pub peers: Peers,
    /// The controller of this node.
    pub controller: Handle,
    /// Sends requests to the active controller, which may be on another node.
    pub active: Arc<dyn ToController>,
    pub liveness: Liveness,
}

impl BrokerWatch {
    /// Watches all active brokers but this node's own, until the node stops.
    pub async fn run(self) {
        let controller = &self.controller;
        let mut reached = controller.metadata().reached();
        let mut watches: BTreeMap<Registration, AbortOnDrop> = BTreeMap::new();
        loop {
            let active = active_brokers(controller, &controller.metadata().image());
            watches.retain(|registration, _| active.contains_key(registration));
            for (registration, address) in active {
                watches.entry(registration).or_insert_with(|| {
                    let watching = self.clone().watch(registration, address);
                    AbortOnDrop(self.env.spawn("watch broker", watching))
                });
            }
            if reached.changed().await.is_err() {
                return;
            }
        }
    }

    async fn watch(self, registration: Registration, address: Address) {
        let is_reached = Notify::new();
        tokio::join!(
            self.watch_process(registration, &address, &is_reached),
            self.watch_silence(registration, &address, &is_reached),
            self.watch_pings(registration),
        );
    }

    /// Fences the broker when a majority of the voters misses its pings.
    async fn watch_pings(&self, registration: Registration) {
        let (mut suspects, mut status) =
            (self.liveness.suspects(), self.controller.quorum().status());
        while status.wait_for(|status| status.is_leader).await.is_ok() {
            let is_failed = |it: &Suspect| it.node == registration.0 && it.is_confirmed;
            let failed = suspects.borrow_and_update().iter().copied().find(is_failed);
            if let Some(suspect) = failed {
                self.controller.fence_silent(registration, suspect).await;
            }
            // A suspect changes with every check, so a failed attempt is repeated.
            if suspects.changed().await.is_err() {
                return;
            }
        }
    }

    /// Fences the broker when its process exits.
    async fn watch_process(
        &self,
        registration: Registration,
        address: &Address,
        is_reached: &Notify,
    ) {
        let (mut was_connected, mut backoff) = (false, Backoff::new(BACKOFF, BACKOFF_MAX));
        loop {
            match self.peers.dial(address).await {
                Ok(connection) => {
                    is_reached.notify_one();
                    let report = async {
                        if was_connected {
                            self.report_disconnect(registration).await;
                        }
                        std::future::pending::<()>().await;
                    };
                    tokio::select! {
                        biased;
                        () = connection.closed() => {}
                        () = report => {}
                    }
                    was_connected = true;
                    backoff.reset();
                }
                Err(error) if was_connected && error.nothing_listens() => {
                    self.fence(registration).await;
                    self.env.sleep(ENDED_PAUSE).await;
                }
                Err(_) => self.env.sleep(backoff.next(self.env.random())).await,
            }
        }
    }

    /// Fences the broker when it sends no heartbeats and cannot be reached.
    async fn watch_silence(
        &self,
        registration: Registration,
        address: &Address,
        is_reached: &Notify,
    ) {
        is_reached.notified().await;
        let mut status = self.controller.quorum().status();
        loop {
            if status.wait_for(|status| status.is_leader).await.is_err() {
                return;
            }
            let pause = match self.controller.silence_left(registration).await {
                Some(left) if !left.is_zero() => left,
                Some(_) if !self.answers(address).await => {
                    self.controller.fence_unreachable(registration).await;
                    ASK_PAUSE
                }
                _ => ASK_PAUSE,
            };
            self.env.sleep(pause).await;
        }
    }

    async fn answers(&self, address: &Address) -> bool {
        tokio::select! {
            biased;
            dialed = self.peers.dial(address) => dialed.is_ok(),
            () = self.env.sleep(ANSWER_MAX) => false,
        }
    }

    /// Fences an exited broker. The task is aborted once the metadata shows the broker as fenced.
    async fn fence(&self, registration: Registration) {
        if self.controller.fence_ended_broker(registration).await {
            return;
        }
        let mut status = self.controller.quorum().status();
        tokio::select! {
            biased;
            // This node became the leader, and fences the broker itself on the next attempt.
            _ = status.wait_for(|status| status.is_leader) => {}
            () = self.tell_active_controller(registration) => {}
        }
    }

    async fn tell_active_controller(&self, (id, epoch): Registration) {
        self.env.sleep(FENCED_AFTER).await;
        let request = BrokerHeartbeatRequest {
            broker_id: id,
            broker_epoch: epoch,
            current_metadata_offset: OFFSET_OF_ENDED_BROKER,
            want_fence: true,
            ..BrokerHeartbeatRequest::default()
        };
        let context = RequestContext::of_this_node(HEARTBEAT_VERSION);
        if self.active.send(request.into(), context).await.is_ok() {
            info!(broker = id, "notified the active controller that a broker's process has exited");
            // At an Apache Kafka controller, each such heartbeat delays the next registration.
            self.env.sleep(TOLD_PAUSE).await;
        }
    }

    /// Reports a disconnect after reconnecting, whether to the same process or a restarted one.
    async fn report_disconnect(&self, (id, epoch): Registration) {
        let until = self.env.now() + REPORT_MAX;
        while !self.controller.note_disconnect(id, epoch).await && self.env.now() < until {
            self.env.sleep(ENDED_PAUSE).await;
        }
    }
}

fn active_brokers(controller: &Handle, image: &Image) -> BTreeMap<Registration, Address> {
    let settings = controller.settings();
    let listener = &settings.server.listeners.inter_broker;
    let others = image.cluster.brokers.values();
    let others = others.filter(|broker| !broker.fenced && broker.id != settings.node_id());
    let addresses = others.filter_map(|broker| {
        let endpoint = broker.endpoint(listener).or_else(|| broker.endpoints.first())?;
        let address = Address { host: endpoint.host.to_string(), port: endpoint.port };
        Some(((broker.id, broker.epoch), address))
    });
    addresses.collect_map()
}

impl Handle {
    /// Fences an exited broker. Returns false if this node is not the active controller.
    async fn fence_ended_broker(&self, registration: Registration) -> bool {
        // Any other error means that the broker has registered again.
        !self
            .fence_ended(registration)
            .await
            .is_err_and(|error| error.reason == Reason::NotController)
    }

    /// Fences an exited broker, and lets its next process register at once.
    pub(crate) async fn fence_ended(&self, (id, epoch): Registration) -> Result<(), Error> {
        let fenced = self.ask(None, move |ctx| {
            let decision = ctx.machine.fence_ended_broker(id, epoch)?;
            if !decision.records.is_empty() {
                info!(broker = id, "fencing a broker whose process has exited");
            }
            Ok(decision)
        });
        fenced.await
    }

    /// Fences a broker if the suspect is its process and has sent no heartbeat since its last ping.
    async fn fence_silent(&self, (id, epoch): Registration, suspect: Suspect) {
        let fenced = self.ask(None, move |ctx| {
            let registered = ctx.machine.image().cluster.broker(id);
            if registered.is_none_or(|broker| broker.incarnation_id != suspect.incarnation) {
                return Ok(Decision::read_only(()));
            }
            // The process may have run until just before its next ping.
            let silent_ms = suspect.silent_ms.saturating_sub(2 * PING_INTERVAL);
            let decision = ctx.machine.fence_silent_broker(id, epoch, silent_ms, ctx.arrived)?;
            if !decision.records.is_empty() {
                info!(broker = id, "fencing a broker whose pings a majority of the voters misses");
            }
            Ok(decision)
        });
        // An error means that this controller is not active, or the broker has registered again.
        let _ = fenced.await;
    }

    /// How much longer a broker may stay silent before it is probed; `None` if unknown.
    async fn silence_left(&self, (id, epoch): Registration) -> Option<Duration> {
        let asked = self.ask(None, move |ctx| {
            let left = ctx.machine.unreachable_broker_has_left(id, epoch, ctx.arrived);
            Ok(Decision::read_only(left))
        });
        asked.await.ok().flatten().map(Duration::from_millis)
    }

    /// Fences a broker that failed its probe, unless a heartbeat has arrived meanwhile.
    async fn fence_unreachable(&self, (id, epoch): Registration) {
        let fenced = self.ask(None, move |ctx| {
            let decision = ctx.machine.fence_unreachable_broker(id, epoch, ctx.arrived)?;
            if !decision.records.is_empty() {
                info!(
                    broker = id,
                    "fencing a broker that is unreachable and has stopped sending heartbeats"
                );
            }
            Ok(decision)
        });
        // An error means that this controller is not active, or the broker has registered again.
        let _ = fenced.await;
    }

    /// Reports that a broker has closed a connection. Returns false if this node is not the active
    /// controller.
    async fn note_disconnect(&self, id: i32, epoch: i64) -> bool {
        let noted = self.ask(None, move |ctx| {
            ctx.machine.note_disconnect(id, epoch);
            Ok(Decision::read_only(()))
        });
        noted.await.is_ok()
    }
}
