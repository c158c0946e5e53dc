//! Membership in a share group. The heartbeats return the assigned partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Backoff;
use env::Task;
use tokio::sync::watch;
use wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use wire::{ErrorCode, Str, Uuid};

use crate::cluster::Cluster;
use crate::error::{Error, check};
use crate::retry_log::RetryLog;

/// The epochs of a member that joins, and of one that leaves.
const JOINING: i32 = 0;
const LEAVING: i32 = -1;
/// The first backoff after a heartbeat without assigned partitions. It doubles up to the group's
/// interval. A new group gets its partitions shortly after its first member.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The partitions by topic id.
pub(super) type Assigned = BTreeMap<Uuid, Vec<i32>>;

/// The state of a member, updated by its heartbeats.
#[derive(Debug, Clone, Default)]
pub(super) struct Share {
    pub(super) assigned: Assigned,
    /// The reason why the group rejects the member.
    pub(super) refused: Option<(i16, Option<Str>)>,
}

/// A member. It sends heartbeats until it is dropped.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: Str,
    pub(super) share: watch::Receiver<Share>,
    cluster: Cluster,
    group_id: Str,
    task: Task<()>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Member {
    pub(super) fn join(cluster: &Cluster, group_id: &Str, id: Str, topics: &[Str]) -> Self {
        // Heartbeats use their own connection, because they must not wait behind fetches.
        let cluster = cluster.separate();
        let (sender, share) = watch::channel(Share::default());
        let beat = HeartbeatTask {
            cluster: cluster.clone(),
            group_id: group_id.clone(),
            member_id: id.clone(),
            topics: topics.to_vec(),
            epoch: JOINING,
        };
        let task = cluster.env().spawn("share group heartbeats", Box::pin(beat.run(sender)));
        Self { id, share, cluster, group_id: group_id.clone(), task }
    }

    /// Leaves the group, so that the other members need not wait until the session expires.
    pub(super) async fn leave(self) -> Result<(), Error> {
        self.task.abort();
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id.clone(),
            member_id: self.id.clone(),
            member_epoch: LEAVING,
            ..ShareGroupHeartbeatRequest::default()
        };
        let response = self.cluster.coordinator(&self.group_id).await?.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())
    }
}

struct HeartbeatTask {
    cluster: Cluster,
    group_id: Str,
    member_id: Str,
    topics: Vec<Str>,
    epoch: i32,
}

impl HeartbeatTask {
    async fn run(mut self, sender: watch::Sender<Share>) {
        let env = self.cluster.env().clone();
        // Heartbeats since the member joined. They are frequent until it has partitions.
        let (mut attempt, mut log) = (0_u32, RetryLog::default());
        loop {
            attempt = attempt.saturating_add(1);
            let pause = match self.beat().await {
                Ok(beat) => {
                    log.succeeded();
                    let interval = u64::try_from(beat.heartbeat_interval_ms).unwrap_or_default();
                    let interval = Duration::from_millis(interval).max(PAUSE_MIN);
                    if let Some(assignment) = beat.assignment {
                        let topics = assignment.topic_partitions.into_iter();
                        let assigned = topics.map(|topic| (topic.topic_id, topic.partitions));
                        sender.send_modify(|share| share.assigned = assigned.collect());
                    }
                    let is_idle = sender.borrow().assigned.is_empty();
                    if is_idle {
                        Backoff::delay(PAUSE_MIN, interval, attempt, env.random())
                    } else {
                        attempt = u32::MAX;
                        interval
                    }
                }
                Err(Error::Refused {
                    code: ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch,
                    ..
                }) => {
                    self.epoch = JOINING;
                    sender.send_modify(|share| share.assigned.clear());
                    attempt = 0;
                    PAUSE_MIN
                }
                Err(Error::Refused { code, message }) if !code.is_retriable() => {
                    let refused = Some((code.code(), Some(Str::copy_from(&message))));
                    sender.send_modify(|share| share.refused = refused);
                    return;
                }
                Err(error) => {
                    log.failed(env.now(), format_args!("heartbeat in {}: {error}", self.group_id));
                    Backoff::delay(PAUSE_MIN, Duration::from_secs(1), attempt, env.random())
                }
            };
            env.sleep(pause).await;
        }
    }

    async fn beat(&mut self) -> Result<ShareGroupHeartbeatResponse, Error> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id.clone(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            subscribed_topic_names: (self.epoch == JOINING).then(|| self.topics.clone()),
            ..ShareGroupHeartbeatRequest::default()
        };
        let connection = self.cluster.coordinator(&self.group_id).await?;
        let response = connection.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        self.epoch = response.member_epoch;
        Ok(response)
    }
}
