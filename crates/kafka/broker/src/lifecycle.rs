//! The registration of a broker with the controller: registered, fenced, unfenced, shutting down
//! (kafka-semantics 207–210).

use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Env, Instant};
use log::{LogDir, LogDirs};
use metadata::{LogReport, features};
use requests::{NoController, RequestContext, ToController};
use tokio::sync::{mpsc, oneshot};
use wire::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    BrokerRegistrationResponse,
    broker_registration_request::{Feature, Listener},
};
use wire::{ErrorCode, Response, Str, Uuid};

use crate::state::Broker;

/// The versions that this broker sends.
const REGISTRATION_VERSION: i16 = 4;
const HEARTBEAT_VERSION: i16 = 2;
/// The initial retry backoff, which grows up to [`BACKOFF_MAX`].
const BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(1_000);

/// The maximum heartbeat interval while heartbeats fail.
const UNANSWERED_PAUSE: Duration = Duration::from_millis(500);
/// How often the broker checks for isolation while it awaits a heartbeat response.
const ISOLATION_PAUSE: Duration = Duration::from_millis(500);
/// The fraction of the session timeout after which an unresponsive broker's partitions have new
/// leaders. The controller probes and then fences the broker after a third of the timeout.
const SUCCEEDED_AFTER: f64 = 2.0 / 3.0;

/// The interval of warnings while partitions wait for an unclean recovery.
const RECOVERY_WARNING: Duration = Duration::from_secs(15);

/// Explanations for a slow startup.
const NO_CONTROLLER: &str = "No active controller responds.";
const DUPLICATE: &str = "The session of an earlier process with this node ID has not expired. If that \
                         process still runs, stop it or choose another node.id.";
const BEHIND: &str = "The broker has not applied its own registration yet.";

/// The details that a broker sends to the controller when it registers.
#[derive(Debug, Clone)]
pub struct Introduction {
    /// A random ID, new for each process start.
    pub incarnation_id: Uuid,
    /// The listeners and their advertised addresses.
    pub listeners: Vec<Listener>,
    pub rack: Option<Str>,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
}

/// The controller rejected the broker's registration.
#[derive(Debug, thiserror::Error)]
#[error("the controller rejected the registration of broker {broker_id}: {}", error.text())]
pub struct Refused {
    broker_id: i32,
    error: ErrorCode,
}

/// A registered broker's heartbeats.
#[derive(Debug)]
pub struct Lifecycle {
    broker: Arc<Broker>,
    dirs: Arc<LogDirs>,
    interval: Duration,
    broker_epoch: i64,
    orders: mpsc::Receiver<oneshot::Sender<()>>,
    /// When to warn that partitions still wait for an unclean recovery.
    warn_at: Option<Instant>,
}

/// A handle for requesting a controlled shutdown from a running [`Lifecycle`].
#[derive(Debug, Clone)]
pub struct ShutdownOrder(mpsc::Sender<oneshot::Sender<()>>);

impl ShutdownOrder {
    /// Requests a controlled shutdown; returns once leadership has moved and the broker may stop.
    pub async fn give_away_leaderships(&self) {
        let (done, is_done) = oneshot::channel();
        if self.0.send(done).await.is_ok() {
            // Without a lifecycle there is nothing to wait for.
            let _ = is_done.await;
        }
    }
}

impl Lifecycle {
    /// Registers the broker, retrying until the controller accepts. `explain` receives the reason
    /// for each retry.
    ///
    /// # Errors
    /// The controller returns a non-retriable error.
    pub async fn register(
        broker: Arc<Broker>,
        dirs: Arc<LogDirs>,
        introduction: Introduction,
        explain: impl Fn(&str),
    ) -> Result<(Self, ShutdownOrder), Refused> {
        let interval = introduction.heartbeat_interval;
        let request = registration(&broker, &dirs, introduction);
        let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
        let broker_epoch = loop {
            match register_once(&*broker.controller, &request).await {
                Ok(response) => match ErrorCode::from_code(response.error_code) {
                    Some(ErrorCode::None) => break response.broker_epoch,
                    Some(ErrorCode::DuplicateBrokerRegistration) => explain(DUPLICATE),
                    Some(error) if error.is_retriable() => explain(error.text()),
                    error => {
                        let error = error.unwrap_or(ErrorCode::UnknownServerError);
                        return Err(Refused { broker_id: broker.node_id, error });
                    }
                },
                Err(NoController) => explain(NO_CONTROLLER),
            }
            broker.env.sleep(backoff.next(broker.env.random())).await;
        };
        broker.replicas.registered(broker_epoch);
        let marked = Arc::clone(&dirs);
        let marking = move || {
            for dir in marked.dirs().iter().filter(|dir| !dir.is_offline()) {
                if let Err(error) = dir.mark_running(broker_epoch) {
                    tracing::warn!(
                        "cannot mark the log directory as in use, so a crash will count as an unclean shutdown: {error}"
                    );
                }
            }
        };
        // Startup does not need to wait for the directories to be marked.
        let env = broker.env.clone();
        drop(broker.env.spawn("mark directories", async move { env.blocking(marking).await }));
        let (order, orders) = mpsc::channel(1);
        let lifecycle = Self { broker, dirs, interval, broker_epoch, orders, warn_at: None };
        Ok((lifecycle, ShutdownOrder(order)))
    }

    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch
    }

    /// Sends heartbeats until the broker is unfenced; then it serves. `explain` gets the reason for
    /// each further heartbeat.
    ///
    /// # Errors
    /// The registration was removed or replaced meanwhile, so no heartbeat can succeed.
    pub async fn until_unfenced(&mut self, explain: impl Fn(&str)) -> Result<(), Refused> {
        let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
        loop {
            let response = self.beat(false).await;
            match response.map(|it| (ErrorCode::from(it.error_code), it.is_fenced)) {
                Ok((ErrorCode::None, false)) => return Ok(()),
                Ok((ErrorCode::None, true)) => explain(BEHIND),
                Ok((
                    error @ (ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered),
                    _,
                )) => {
                    return Err(Refused { broker_id: self.broker.node_id, error });
                }
                Ok((error, _)) => explain(error.text()),
                Err(NoController) => explain(NO_CONTROLLER),
            }
            let env = &self.broker.env;
            env.sleep(backoff.next(env.random()).min(self.interval)).await;
        }
    }

    /// Sends heartbeats until a controlled shutdown is requested and the controller approves it.
    pub async fn run(mut self) {
        let env: Env = self.broker.env.clone();
        let mut leaving: Option<oneshot::Sender<()>> = None;
        let mut is_answered = true;
        loop {
            let due = match is_answered {
                _ if leaving.is_some() => env.now() + BACKOFF,
                true => env.next_tick(self.interval),
                false => env.now() + self.interval.min(UNANSWERED_PAUSE),
            };
            tokio::select! {
                biased;
                order = self.orders.recv(), if leaving.is_none() => match order {
                    Some(done) => leaving = Some(done),
                    None => return,
                },
                () = self.broker.heartbeat_due.notified() => {}
                () = env.sleep_until(due) => {}
            }
            let answer = self.beat(leaving.is_some()).await;
            let was_answered = is_answered;
            is_answered = answer.as_ref().is_ok_and(|response| response.error_code == 0);
            match answer {
                // Log only the first of consecutive failures.
                _ if !is_answered && !was_answered => {}
                Ok(response) if response.should_shut_down && leaving.is_some() => {
                    // The caller may have given up waiting.
                    let _ = leaving.take().map(|done| done.send(()));
                    return;
                }
                Ok(response) => self.report(&response),
                Err(error) => tracing::warn!("the heartbeat to the controller failed: {error}"),
            }
        }
    }

    fn report(&self, response: &BrokerHeartbeatResponse) {
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) if response.is_fenced => {
                tracing::warn!("the controller has fenced this broker");
            }
            Some(ErrorCode::None) => {}
            error => tracing::warn!(?error, "the controller rejected a heartbeat"),
        }
    }

    /// Directories that get no new replicas (KIP-1066).
    fn cordoned(&self) -> Vec<Uuid> {
        let cordoned = self.broker.replicas.directory_settings().cordoned;
        ids(self.dirs.dirs().iter().filter(|dir| cordoned.contains(dir)))
    }

    fn log_reports(&mut self) -> Vec<LogReport> {
        let (reports, now) = (self.broker.replicas.log_reports(), self.broker.env.now());
        let due = self.warn_at.unwrap_or(now + RECOVERY_WARNING);
        self.warn_at = (!reports.is_empty() && now < due).then_some(due);
        if !reports.is_empty() && now >= due {
            tracing::warn!(
                "{} partitions have no leader: all their replicas had an unclean shutdown, and the \
                 controller waits for the missing ones to elect the longest log. To elect the \
                 longest one that is online now, which may lose acknowledged records, run \
                 kafka-leader-election --election-type unclean --all-topic-partitions",
                reports.len()
            );
        }
        reports
    }

    async fn beat(
        &mut self,
        want_shut_down: bool,
    ) -> Result<BrokerHeartbeatResponse, NoController> {
        let reports = [self.broker.replicas.copy_reports(), self.log_reports()].concat();
        let unknown_tagged_fields = LogReport::to_tagged(&reports);
        let offline = self.dirs.dirs().iter().filter(|dir| dir.is_offline());
        let request = BrokerHeartbeatRequest {
            broker_id: self.broker.node_id,
            broker_epoch: self.broker_epoch,
            current_metadata_offset: self.broker.image().provenance.last_contained_offset,
            want_shut_down,
            offline_log_dirs: ids(offline),
            cordoned_log_dirs: Some(self.cordoned()),
            unknown_tagged_fields,
            ..BrokerHeartbeatRequest::default()
        };
        let context = RequestContext::of_this_node(HEARTBEAT_VERSION);
        let mut answer = self.broker.controller.send(request.into(), context);
        let answer = loop {
            tokio::select! {
                biased;
                answer = &mut answer => break answer,
                () = self.broker.env.sleep(ISOLATION_PAUSE) => self.look_for_isolation(),
            }
        };
        match answer {
            Ok(Response::BrokerHeartbeat(response)) if response.error_code == 0 => {
                self.broker.replicas.heard_controller();
                Ok(response)
            }
            answer => {
                self.look_for_isolation();
                match answer? {
                    Response::BrokerHeartbeat(response) => Ok(response),
                    _ => Err(NoController),
                }
            }
        }
    }

    fn look_for_isolation(&self) {
        let session_ms = self.broker.config().node.broker_session_timeout_ms;
        let session = Duration::from_millis(u64::try_from(session_ms).unwrap_or(0));
        self.broker.replicas.look_for_isolation(session.mul_f64(SUCCEEDED_AFTER));
    }
}

async fn register_once(
    controller: &dyn ToController,
    request: &BrokerRegistrationRequest,
) -> Result<BrokerRegistrationResponse, NoController> {
    let context = RequestContext::of_this_node(REGISTRATION_VERSION);
    match controller.send(request.clone().into(), context).await? {
        Response::BrokerRegistration(response) => Ok(response),
        _ => Err(NoController),
    }
}

fn registration(
    broker: &Broker,
    dirs: &LogDirs,
    introduction: Introduction,
) -> BrokerRegistrationRequest {
    let of_settings = features::of_settings(&broker.config());
    let supported = features::of_broker().chain(of_settings).map(|(name, range)| Feature {
        name: Str::copy_from(name),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Feature::default()
    });
    BrokerRegistrationRequest {
        broker_id: broker.node_id,
        cluster_id: broker.cluster_id.clone(),
        incarnation_id: introduction.incarnation_id,
        listeners: introduction.listeners,
        features: supported.collect(),
        rack: introduction.rack,
        log_dirs: ids(dirs.dirs().iter().filter(|dir| !dir.is_offline())),
        previous_broker_epoch: dirs.previous_broker_epoch().unwrap_or(-1),
        ..BrokerRegistrationRequest::default()
    }
}

/// The ids by which the controller knows directories. A directory that was offline when the node
/// started has no id here, and is not in the registration.
fn ids<'a>(dirs: impl Iterator<Item = &'a LogDir>) -> Vec<Uuid> {
    dirs.map(LogDir::id).filter(|id| *id != Uuid::ZERO).collect()
}
