//! The heartbeat loop of groups whose coordinator assigns: consumer groups (KIP-848) and streams
//! groups (KIP-1071).
//!
//! Every heartbeat carries the member's whole state, so a lost request or response needs no special
//! handling. A member that was fenced keeps its old epoch until its owner calls
//! [`GroupSession::rejoin`], so it cannot commit offsets for work that another member has now.

use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Instant, Task};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use wire::{ApiRequest, ErrorCode, Str, Uuid};

use crate::cluster::Cluster;
use crate::connection::{Connection, within};
use crate::consumer::GroupMetadata;
use crate::error::Error;
use crate::lease::{Grantor, Lease};

/// The epoch of a member that joins.
pub(crate) const JOINING: i32 = 0;
pub(crate) const LEAVING: i32 = -1;
/// The epoch of a static member that leaves and keeps its assignment.
const LEAVING_STATIC: i32 = -2;
const PAUSE_MIN: Duration = Duration::from_millis(4);
/// The longest pause of a member in a broker, which takes over the work of a fenced broker's members.
const TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_RETRY_PAUSE: Duration = Duration::from_millis(20);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The messages of one type of group.
pub(crate) trait Protocol: Send + 'static {
    type Request: ApiRequest<Response: Send> + Send + Sync;

    /// Returns the next heartbeat. The member leaves if its epoch is negative.
    fn request(&self, member: &GroupMetadata) -> Self::Request;

    /// Applies a heartbeat response.
    fn apply(&mut self, response: <Self::Request as ApiRequest>::Response) -> Result<Beat, Error>;

    /// Forgets the target assignment and what the member owns.
    fn forget(&mut self);
}

/// The fields that all heartbeat responses have.
pub(crate) struct Beat {
    pub(crate) epoch: i32,
    pub(crate) interval_ms: i32,
    /// True if the owner has something new to see.
    pub(crate) has_news: bool,
}

/// What a member and its heartbeats share.
pub(crate) struct State<P> {
    pub(crate) protocol: P,
    pub(crate) is_lost: bool,
    /// True until the owner has seen the last change.
    pub(crate) has_news: bool,
    member: GroupMetadata,
    failure: Option<Error>,
    polled: Instant,
    /// The last change on either side. Others tend to follow, so heartbeats are frequent after it.
    changed: Instant,
    coordinator: Option<Connection>,
}

struct Shared<P> {
    cluster: Cluster,
    is_in_broker: bool,
    poll_interval_max: Duration,
    state: Mutex<State<P>>,
    /// Triggers an immediate heartbeat.
    wake: Notify,
    news: Notify,
    grantor: Grantor,
}

/// A member. It sends heartbeats until it is dropped.
pub(crate) struct GroupSession<P> {
    shared: Arc<Shared<P>>,
    task: Task<()>,
}

impl<P> Drop for GroupSession<P> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<P: Protocol> GroupSession<P> {
    /// Starts the heartbeats. A member without an id gets a random one.
    pub(crate) fn join(
        cluster: &Cluster,
        mut member: GroupMetadata,
        poll_interval_max: Duration,
        protocol: P,
    ) -> Self {
        let env = cluster.env();
        member.epoch = JOINING;
        if member.member_id.is_empty() {
            member.member_id = Str::from(Uuid(env.random().uuid()).to_string());
        }
        let state = State {
            protocol,
            is_lost: false,
            has_news: false,
            member,
            failure: None,
            polled: env.now(),
            changed: env.now(),
            coordinator: None,
        };
        let shared = Arc::new(Shared {
            cluster: cluster.naming_node().unwrap_or_else(|| cluster.separate()),
            is_in_broker: cluster.config().node_id.is_some(),
            poll_interval_max,
            state: Mutex::new(state),
            wake: Notify::new(),
            news: Notify::new(),
            grantor: Grantor::new(),
        });
        let task = env.spawn("group heartbeats", Box::pin(Arc::clone(&shared).run()));
        Self { shared, task }
    }

    /// The member's own connections, on which no fetch waits.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.shared.cluster
    }

    /// Returns a lease on the present membership, if the member is in a broker.
    pub(crate) fn lease(&self) -> Option<Lease> {
        self.shared.is_in_broker.then(|| self.shared.grantor.lease(self.cluster().env()))
    }

    pub(crate) fn member(&self) -> GroupMetadata {
        self.state().member.clone()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State<P>> {
        self.shared.state()
    }

    /// Records that the owner is alive, and returns the state unless the group rejects the member.
    pub(crate) fn poll(&self) -> Result<MutexGuard<'_, State<P>>, Error> {
        let mut state = self.state();
        state.polled = self.cluster().env().now();
        match &state.failure {
            Some(error) => Err(error.clone()),
            None => Ok(state),
        }
    }

    /// Waits until there is a change or a failure. An owner that waits here counts as alive.
    pub(crate) async fn changed(&self) {
        let pause = (self.shared.poll_interval_max / 2).max(PAUSE_MIN);
        while self.poll().is_ok_and(|state| !state.has_news) {
            within(self.cluster().env(), pause, self.shared.news.notified()).await;
        }
    }

    /// Changes what the member reports. If `change` returns true, a heartbeat is sent immediately.
    pub(crate) fn report(&self, change: impl FnOnce(&mut P) -> bool) {
        let mut state = self.state();
        if change(&mut state.protocol) {
            state.changed = self.cluster().env().now();
            self.shared.wake.notify_one();
        }
    }

    /// Rejoins after the member was lost. The owner has dropped its assignment.
    pub(crate) fn rejoin(&self) {
        let mut state = self.state();
        if std::mem::take(&mut state.is_lost) {
            let now = self.cluster().env().now();
            (state.polled, state.changed, state.member.epoch) = (now, now, JOINING);
            state.protocol.forget();
            self.shared.wake.notify_one();
        }
    }

    /// Runs a commit as this member, and repeats it if only the member's epoch has moved meanwhile.
    pub(crate) async fn as_member<F>(
        &self,
        commit: impl Fn(GroupMetadata) -> F,
    ) -> Result<(), Error>
    where
        F: Future<Output = Result<(), Error>>,
    {
        let env = self.cluster().env();
        let deadline = env.now() + self.cluster().config().request_timeout;
        loop {
            if self.state().is_lost {
                return Err(Error::refused(ErrorCode::FencedMemberEpoch.code(), None));
            }
            match commit(self.member()).await {
                Err(Error::Refused {
                    code: ErrorCode::StaleMemberEpoch | ErrorCode::IllegalGeneration,
                    ..
                }) if env.now() < deadline => {
                    self.shared.wake.notify_one();
                    env.sleep(COMMIT_RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Leaves the group, so that the other members need not wait until the session expires.
    pub(crate) async fn leave(self) -> Result<(), Error> {
        self.task.abort();
        self.shared.leave().await
    }
}

impl<P: Protocol> Shared<P> {
    fn state(&self) -> MutexGuard<'_, State<P>> {
        self.state.lock()
    }

    async fn run(self: Arc<Self>) {
        let env = self.cluster.env();
        let mut failures = 0;
        loop {
            while self.state().is_lost {
                self.wake.notified().await;
            }
            let idle = env.now().saturating_duration_since(self.state().polled);
            if idle > self.poll_interval_max {
                self.lose(&format!("no poll for {} ms (max.poll.interval.ms)", idle.as_millis()));
                // Without a response, the session expires.
                let _ = self.leave().await;
                continue;
            }
            let pause = match self.beat().await {
                Ok(pause) => {
                    failures = 0;
                    pause
                }
                Err(error) if is_loss(&error) && self.state().member.epoch != JOINING => {
                    self.lose(&error.to_string());
                    continue;
                }
                Err(error) if error.may_pass() => {
                    if failures == 0 {
                        tracing::warn!("group heartbeat failed; retrying: {error}");
                    }
                    self.state().coordinator = None;
                    failures += 1;
                    Backoff::delay(PAUSE_MIN, RETRY_PAUSE_MAX, failures, env.random())
                }
                Err(error) => {
                    self.state().failure = Some(error);
                    self.grantor.revoke();
                    self.news.notify_one();
                    return;
                }
            };
            within(env, pause, self.wake.notified()).await;
        }
    }

    fn lose(&self, reason: &str) {
        let mut state = self.state();
        tracing::warn!("lost the membership in group {}: {reason}", state.member.group_id);
        (state.is_lost, state.has_news) = (true, true);
        self.grantor.revoke();
        state.protocol.forget();
        self.news.notify_one();
    }

    /// Sends a heartbeat, and returns the pause before the next one.
    async fn beat(&self) -> Result<Duration, Error> {
        let coordinator = self.coordinator().await?;
        let request = {
            let state = self.state();
            state.protocol.request(&state.member)
        };
        let sent = self.cluster.env().now();
        let response = coordinator.call(&request).await?;
        let (mut state, now) = (self.state(), self.cluster.env().now());
        let mut beat = state.protocol.apply(response)?;
        beat.has_news |= state.member.epoch == JOINING;
        if beat.has_news || beat.epoch != state.member.epoch {
            state.changed = now;
        }
        state.member.epoch = beat.epoch;
        if beat.has_news {
            state.has_news = true;
            self.news.notify_one();
        }
        let interval = Duration::from_millis(u64::try_from(beat.interval_ms).unwrap_or_default());
        let interval = if self.is_in_broker && self.cluster.has_several_brokers() {
            interval.min(TAKEOVER_INTERVAL)
        } else {
            interval
        };
        self.grantor.renew(sent, interval);
        Ok((now.duration_since(state.changed) / 4).min(interval).max(PAUSE_MIN))
    }

    async fn leave(&self) -> Result<(), Error> {
        let request = {
            let state = self.state();
            let epoch = if state.member.instance_id.is_some() { LEAVING_STATIC } else { LEAVING };
            state.protocol.request(&GroupMetadata { epoch, ..state.member.clone() })
        };
        let response = self.coordinator().await?.call(&request).await?;
        match self.state().protocol.apply(response) {
            Err(error) if !is_loss(&error) => Err(error),
            _ => Ok(()),
        }
    }

    async fn coordinator(&self) -> Result<Connection, Error> {
        let known = self.state().coordinator.clone().filter(Connection::is_open);
        if let Some(coordinator) = known {
            return Ok(coordinator);
        }
        let group_id = self.state().member.group_id.clone();
        let coordinator = self.cluster.coordinator(&group_id).await?;
        self.state().coordinator = Some(coordinator.clone());
        Ok(coordinator)
    }
}

/// Returns whether the group has removed the member.
pub(crate) fn is_loss(error: &Error) -> bool {
    let codes =
        [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch, ErrorCode::GroupIdNotFound];
    matches!(error, Error::Refused { code, .. } if codes.contains(code))
}
