//! Heartbeats keep a member's session alive, and notify the member of rebalances.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use env::{Instant, Task};
use tokio::sync::watch;
use wire::ErrorCode;
use wire::messages::HeartbeatRequest;

use super::{AssignmentLease, Membership, remove_member};
use crate::cluster::Cluster;
use crate::connection::within;
use crate::error::Error;

/// What a member learns from its heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupChange {
    /// The member stays as it is.
    Steady,
    /// The group rebalances, so the member must rejoin.
    Rejoin,
    /// No heartbeat got a response for a session timeout, so the group may have removed this
    /// member. The next response decides.
    Unconfirmed,
    /// The coordinator has removed the member, or the member has not polled for too long.
    Lost,
    /// Another member uses the same instance id.
    Fenced,
}

/// Sends heartbeats until it is dropped.
#[derive(Debug)]
pub(super) struct Heartbeats {
    change: watch::Receiver<GroupChange>,
    /// The time of the member's last poll, in ms since the heartbeats began.
    polled: Arc<AtomicI64>,
    began: Instant,
    pub(super) lease: AssignmentLease,
    task: Task<()>,
}

impl Drop for Heartbeats {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Heartbeats {
    pub(super) fn start(member: &Membership) -> Self {
        let (sender, change) = watch::channel(GroupChange::Steady);
        let polled = Arc::new(AtomicI64::new(0));
        let request = HeartbeatRequest {
            group_id: member.config.group_id.clone(),
            generation_id: member.generation_id,
            member_id: member.member_id.clone(),
            group_instance_id: member.config.instance_id.clone(),
            ..HeartbeatRequest::default()
        };
        let env = member.cluster.env();
        let began = env.now();
        let beat = HeartbeatTask {
            cluster: member.cluster.clone(),
            request,
            interval: member.config.heartbeat_interval,
            retry_backoff: member.config.retry_backoff,
            session_timeout: member.config.session_timeout,
            poll_interval_max: member.config.poll_interval_max,
            polled: Arc::clone(&polled),
            began,
        };
        let (renewals, lease) = AssignmentLease::new(env, &member.config);
        let task = env.spawn("heartbeats", Box::pin(beat.run(sender, renewals)));
        Self { change, polled, began, lease, task }
    }

    pub(super) fn state(&self) -> GroupChange {
        *self.change.borrow()
    }

    pub(super) async fn changed(&mut self) -> GroupChange {
        match self.change.changed().await {
            Ok(()) => *self.change.borrow_and_update(),
            // If the heartbeats have ended, they have already reported the reason.
            Err(_) => std::future::pending().await,
        }
    }

    pub(super) fn polled(&self, now: Instant) {
        let since = now.duration_since(self.began).as_millis();
        self.polled.store(i64::try_from(since).unwrap_or(i64::MAX), Ordering::Relaxed);
    }
}

struct HeartbeatTask {
    cluster: Cluster,
    request: HeartbeatRequest,
    interval: Duration,
    retry_backoff: Duration,
    session_timeout: Duration,
    poll_interval_max: Option<Duration>,
    polled: Arc<AtomicI64>,
    began: Instant,
}

impl HeartbeatTask {
    async fn run(self, sender: watch::Sender<GroupChange>, renewals: watch::Sender<Instant>) {
        let env = self.cluster.env().clone();
        let mut confirmed = env.now();
        let mut pause = self.interval;
        loop {
            env.sleep(std::mem::replace(&mut pause, self.interval)).await;
            if self.is_idle(env.now()) {
                drop(renewals);
                let HeartbeatRequest { group_id, member_id, .. } = self.request.clone();
                let reason = "the member did not poll for max.poll.interval.ms";
                let _ = remove_member(&self.cluster, &group_id, member_id, reason).await;
                let _ = sender.send(GroupChange::Lost);
                return;
            }
            let sent = env.now();
            let silence = sent.saturating_duration_since(confirmed);
            let limit = self.session_timeout.saturating_sub(silence).max(self.interval);
            let change = match within(&env, limit, Box::pin(self.beat())).await {
                Some(Ok(ErrorCode::None)) => GroupChange::Steady,
                Some(Ok(ErrorCode::RebalanceInProgress)) => GroupChange::Rejoin,
                Some(Ok(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration)) => {
                    GroupChange::Lost
                }
                Some(Ok(ErrorCode::FencedInstanceId)) => GroupChange::Fenced,
                other => {
                    tracing::debug!("heartbeat: {other:?}");
                    if env.now().saturating_duration_since(confirmed) < self.session_timeout {
                        // The coordinator has probably moved, and the session runs out meanwhile.
                        pause = self.retry_backoff.min(self.interval);
                        continue;
                    }
                    if *sender.borrow() == GroupChange::Steady {
                        let group = &self.request.group_id;
                        tracing::warn!(
                            "no heartbeat in group {group} has succeeded for session.timeout.ms"
                        );
                    }
                    GroupChange::Unconfirmed
                }
            };
            if change != GroupChange::Unconfirmed {
                confirmed = env.now();
            }
            if matches!(change, GroupChange::Steady | GroupChange::Rejoin) {
                renewals.send_replace(sent);
            }
            sender.send_if_modified(|now| {
                // Only a new join ends a rebalance.
                let is_old = *now == GroupChange::Rejoin
                    && matches!(change, GroupChange::Steady | GroupChange::Unconfirmed);
                let news = *now != change && !is_old;
                if news {
                    *now = change;
                }
                news
            });
            if matches!(change, GroupChange::Lost | GroupChange::Fenced) {
                return;
            }
        }
    }

    /// Returns whether the member has not polled for too long.
    fn is_idle(&self, now: Instant) -> bool {
        let Some(limit) = self.poll_interval_max else { return false };
        let away =
            now.duration_since(self.began).as_millis() as i64 - self.polled.load(Ordering::Relaxed);
        let is_idle = away > limit.as_millis() as i64;
        if is_idle {
            tracing::warn!("no poll for {away} ms (max.poll.interval.ms): leaving the group");
        }
        is_idle
    }

    async fn beat(&self) -> Result<ErrorCode, Error> {
        let connection = self.cluster.coordinator(&self.request.group_id).await?;
        let code = connection.call(&self.request).await?.error_code;
        Ok(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
    }
}
