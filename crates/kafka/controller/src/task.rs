//! The one task that decides and writes: every request that changes the metadata passes through it.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::{Env, Instant};
use metadata::Image;
use metadata::controller::{Bootstrap, Controller, Decision, Error, Millis, Reason, Settings};
use tokio::sync::mpsc;
use tracing::{error, info, warn};
use wire::stored::metadata::{MetadataRecord, NoOpRecord};

use crate::active::{Active, AppendFailure, Stopwatch, not_controller};
use crate::liveness::Liveness;
use crate::operation::QueuedRequest;
use crate::publisher::{LeaderChange, MetadataEvent};
use crate::statistics::Statistics;
use crate::timers::Timers;

/// A longer step of the task extends broker sessions, because it delayed their heartbeats.
const HELD_UP_MAX: Duration = Duration::from_secs(1);
/// The trash expires by the wall clock, which may jump, so it is checked at least this often.
const TRASH_CHECK_MS: i64 = 600_000;

pub(crate) struct ControllerTask {
    env: Env,
    settings: Settings,
    bootstrap: Bootstrap,
    quorum: quorum_node::Handle,
    events: mpsc::Receiver<MetadataEvent>,
    requests: mpsc::Receiver<QueuedRequest>,
    /// Requests that arrived between this node's election and its activation.
    early: VecDeque<QueuedRequest>,
    stopwatch: Stopwatch,
    /// The latest published image.
    image: Arc<Image>,
    leader: Option<i32>,
    active: Option<Active>,
    timers: Timers,
    statistics: Arc<Statistics>,
    /// Knows the other nodes' clocks.
    pub(crate) liveness: Arc<OnceLock<Liveness>>,
}

impl ControllerTask {
    pub(crate) fn new(
        env: &Env,
        settings: Settings,
        bootstrap: Bootstrap,
        quorum: quorum_node::Handle,
        events: mpsc::Receiver<MetadataEvent>,
        requests: mpsc::Receiver<QueuedRequest>,
        statistics: Arc<Statistics>,
    ) -> Self {
        Self {
            timers: Timers::new(&settings, env.now()),
            stopwatch: Stopwatch::new(env.now()),
            env: env.clone(),
            settings,
            bootstrap,
            quorum,
            events,
            requests,
            early: VecDeque::new(),
            image: Arc::new(Image::default()),
            leader: None,
            active: None,
            statistics,
            liveness: Arc::default(),
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self) {
        let mut status = self.quorum.status();
        loop {
            let is_alone = status.borrow().is_alone;
            let deadline = self.next_deadline(is_alone);
            // A full queue must not keep brokers from being fenced.
            let is_late = deadline.is_some_and(|deadline| deadline <= self.env.now());
            let early = if self.is_activating() { None } else { self.early.pop_front() };
            let takes_more = !is_late && self.early.is_empty();
            let next = match early {
                Some(request) => Some(Next::Request(request)),
                None => tokio::select! {
                    biased;
                    event = self.events.recv() => event.map(Next::Event),
                    request = self.requests.recv(), if takes_more => request.map(Next::Request),
                    () = wait_until(&self.env, deadline) => Some(Next::Time),
                    // The first follower starts the timer of no-op records.
                    Ok(_) = status.wait_for(|status| !status.is_alone), if is_alone => {
                        self.timers.wrote(self.env.now());
                        continue;
                    }
                },
            };
            let began = self.env.now();
            let done = match next {
                Some(Next::Event(event)) => self.take_event(event).await,
                Some(Next::Request(request)) => self.take_request(request).await,
                Some(Next::Time) => self.take_time().await,
                None => Err(AppendFailure::Stopped),
            };
            let took = self.env.now().saturating_duration_since(began);
            self.statistics.event_times.record_time(took);
            self.excuse_brokers(took);
            match done {
                Ok(()) => {}
                Err(AppendFailure::NotLeader) => self.step_down().await,
                Err(AppendFailure::Impossible(error)) => {
                    error!(%error, "the controller has failed");
                    self.step_down().await;
                }
                Err(AppendFailure::Stopped) => break,
            }
        }
        if let Some(active) = self.active.take() {
            active.end(None);
        }
    }

    /// Extends broker sessions after a stall, such as a slow disk: heartbeats are still queued.
    fn excuse_brokers(&mut self, took: Duration) {
        if took > HELD_UP_MAX
            && let Some(active) = &mut self.active
        {
            warn!(?took, "the controller stalled; extending broker sessions");
            active.machine.excuse_brokers(Millis::try_from(took.as_millis()).unwrap_or(0));
        }
    }

    async fn take_event(&mut self, event: MetadataEvent) -> Result<(), AppendFailure> {
        match event {
            MetadataEvent::Update(update) => {
                self.image = update.after;
                if let Some(active) = &mut self.active {
                    active.shown(&self.image);
                }
                Ok(())
            }
            MetadataEvent::LeaderChange(change) => self.change_leader(change).await,
        }
    }

    async fn change_leader(&mut self, change: LeaderChange) -> Result<(), AppendFailure> {
        self.leader = change.leader;
        let is_self = change.leader == Some(self.settings.node_id());
        if is_self && self.active.as_ref().is_some_and(|active| active.epoch == change.epoch) {
            return Ok(());
        }
        if let Some(active) = self.active.take() {
            info!(epoch = active.epoch, "no longer the active controller");
            active.end(change.leader);
        }
        if is_self { self.activate(change).await } else { Ok(()) }
    }

    /// Begins an epoch as the active controller.
    async fn activate(&mut self, change: LeaderChange) -> Result<(), AppendFailure> {
        let now = self.env.now();
        let image = Image::clone(&self.image);
        let machine = Controller::new(self.settings.clone(), image, self.stopwatch.at(now));
        self.timers.restart(now);
        // From here on a failure makes this node resign: see `step_down`.
        let active = self.active.insert(Active::new(change.epoch, machine, self.quorum.clone()));
        let decision = active.machine.activate(&self.bootstrap, change.is_in_transaction);
        let decision = decision.map_err(AppendFailure::Impossible)?;
        let count = decision.records.len();
        active.append(decision.records, decision.is_atomic).await?;
        info!(epoch = change.epoch, records = count, "became the active controller");
        Ok(())
    }

    /// Resigns as the leader, because this node can no longer write in its epoch.
    async fn step_down(&mut self) {
        if let Some(active) = self.active.take() {
            warn!(epoch = active.epoch, "resigning as the active controller");
            self.quorum.resign(active.epoch).await;
            active.end(None);
        }
    }

    async fn take_request(&mut self, request: QueuedRequest) -> Result<(), AppendFailure> {
        if self.is_activating() {
            self.early.push_back(request);
            return Ok(());
        }
        let QueuedRequest { arrived, deadline, operation } = request;
        self.statistics.queue_times.record_time(self.env.now().saturating_duration_since(arrived));
        if deadline.is_some_and(|deadline| deadline < self.env.now()) {
            operation(Err(Error::standard(Reason::RequestTimedOut)));
            return Ok(());
        }
        let Some(active) = &mut self.active else {
            let leader = self.leader.filter(|id| *id != self.settings.node_id());
            operation(Err(not_controller(leader)));
            return Ok(());
        };
        let before = active.last_offset();
        let arrived = self.stopwatch.at(arrived);
        let done = active.carry_out(operation, arrived, self.env.random()).await;
        if active.last_offset() != before {
            self.timers.wrote(self.env.now());
        }
        done
    }

    /// Whether this node leads the quorum but has yet to replay the records before its epoch. An
    /// event signals the end of the replay, or the loss of leadership.
    fn is_activating(&self) -> bool {
        self.active.is_none() && self.quorum.status().borrow().is_leader
    }

    /// The wall time by which the trash expires. It does not follow a clock that has jumped ahead.
    fn expiry_ms(&self) -> i64 {
        self.liveness.get().map_or_else(|| self.env.clock().wall_ms(), |it| it.health().expiry_ms())
    }

    fn next_deadline(&self, is_alone: bool) -> Option<Instant> {
        let active = self.active.as_ref()?;
        let stale = active.machine.next_stale_broker_at().map(|at| self.stopwatch.instant(at));
        let returning = active.machine.is_anyone_returning();
        let return_at = self.timers.next_return().filter(|_| returning);
        let trash_at = active.trash_due_ms.map(|due_ms| {
            let ms = due_ms.saturating_sub(self.expiry_ms()).clamp(0, TRASH_CHECK_MS);
            self.env.now() + Duration::from_millis(ms.unsigned_abs())
        });
        [self.timers.next(is_alone), stale, return_at, trash_at].into_iter().flatten().min()
    }

    /// Runs the periodic tasks that are due.
    async fn take_time(&mut self) -> Result<(), AppendFailure> {
        let due_ms = self.active.as_ref().and_then(|it| it.trash_due_ms);
        let expiry_ms = due_ms.and_then(|due_ms| Some(self.expiry_ms()).filter(|ms| due_ms <= *ms));
        let Some(active) = &mut self.active else { return Ok(()) };
        let now = self.env.now();
        if let Some(decision) = active.machine.fence_one_stale_broker(self.stopwatch.at(now)) {
            info!(broker = decision.response, "fencing a broker whose session has expired");
            active.append(decision.records, decision.is_atomic).await?;
        }
        if self.timers.is_balance_due(now) {
            let decision = active.machine.balance_leaders(self.stopwatch.at(now));
            let is_more = elect(active, decision).await?;
            active.machine.forget_returning(self.stopwatch.at(now));
            self.timers.balanced(now, is_more);
        }
        if active.machine.is_anyone_returning()
            && self.timers.next_return().is_some_and(|at| now >= at)
        {
            let decision = active.machine.return_leaders(self.stopwatch.at(now));
            let is_more = elect(active, decision).await?;
            self.timers.returned(now, is_more);
        }
        if self.timers.is_unclean_election_due(now) {
            let decision = active.machine.elect_unclean_leaders();
            let is_more = elect(active, decision).await?;
            self.timers.elected_unclean(now, is_more);
        }
        let wall_ms = self.env.clock().wall_ms();
        if let Some(expiry_ms) = expiry_ms {
            let decision = active.machine.expire_trash(expiry_ms);
            active.append(decision.records, decision.is_atomic).await?;
        }
        if self.timers.are_tokens_due(now) {
            let decision = active.machine.remove_expired_delegation_tokens(wall_ms);
            if decision.response > 0 {
                info!(count = decision.response, "removing expired delegation tokens");
            }
            active.append(decision.records, decision.is_atomic).await?;
            self.timers.removed_tokens(now);
        }
        if self.timers.is_no_op_due(now) {
            // No-op records let followers measure their lag. Without followers, keep the disk idle.
            if !self.quorum.status().borrow().is_alone {
                let no_op = MetadataRecord::NoOp(NoOpRecord::default());
                active.append(vec![no_op], true).await?;
            }
            self.timers.wrote(now);
        }
        Ok(())
    }
}

enum Next {
    Event(MetadataEvent),
    Request(QueuedRequest),
    Time,
}

async fn wait_until(env: &Env, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => env.sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

async fn elect(active: &mut Active, decision: Decision<bool>) -> Result<bool, AppendFailure> {
    let count = decision.records.len();
    active.append(decision.records, decision.is_atomic).await?;
    if count > 0 {
        info!(count, "elected partition leaders");
    }
    Ok(decision.response)
}
