//! Runs checks: periodically, and for clients, which poll because a check can take hours.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Instant, watch};
use parking_lot::Mutex;
use tier::PartitionId;
use wire::extensions::CheckRemoteLogResponse;
use wire::{ErrorCode, Uuid};

use super::{CheckOptions, Failure, Tiering, id_of, milliseconds};
use crate::partition::Partition;
use crate::replicas::Replicas;

const POLL_WAIT: Duration = Duration::from_secs(1);
/// A check that is not polled for this long is cancelled.
const ABANDONED_AFTER: Duration = Duration::from_secs(15);
const CHECKS_MAX: usize = 64;

type Outcome = Result<CheckRemoteLogResponse, (ErrorCode, String)>;
type CheckId = (Uuid, PartitionId, CheckOptions);

/// The checks of clients, each with the time of its last poll.
pub(super) type Checks = Mutex<BTreeMap<CheckId, (watch::Receiver<Option<Outcome>>, Instant)>>;

impl Tiering {
    /// Starts the check with this ID unless it is running, and waits a second for its result.
    pub async fn poll_check(
        self: &Arc<Self>,
        partition: Arc<Partition>,
        id: Uuid,
        options: CheckOptions,
    ) -> Outcome {
        let id = (id, id_of(&partition), options);
        let Some(mut receiver) = self.join_check(partition, id) else {
            return Err((
                ErrorCode::ThrottlingQuotaExceeded,
                "too many checks are running".to_owned(),
            ));
        };
        tokio::select! {
            biased;
            _ = receiver.wait_for(Option::is_some) => {}
            () = self.env.sleep(POLL_WAIT) => {}
        }
        let Some(outcome) = receiver.borrow().clone() else { return Ok(Default::default()) };
        self.checks.lock().remove(&id);
        outcome
    }

    fn join_check(
        self: &Arc<Self>,
        partition: Arc<Partition>,
        id: CheckId,
    ) -> Option<watch::Receiver<Option<Outcome>>> {
        let (mut checks, now) = (self.checks.lock(), self.env.now());
        checks.retain(|_, (_, polled)| now < *polled + ABANDONED_AFTER);
        if let Some((receiver, polled)) = checks.get_mut(&id) {
            *polled = now;
            return Some(receiver.clone());
        }
        if checks.len() >= CHECKS_MAX {
            return None;
        }
        let (tiering, sender) = (Arc::clone(self), watch::Sender::new(None));
        let receiver = sender.subscribe();
        checks.insert(id, (receiver.clone(), now));
        self.spawn("remote log check", async move {
            let result = tokio::select! {
                biased;
                result = Box::pin(tiering.check(&partition, id.2)) => result,
                () = tiering.abandoned(id) => return,
            };
            sender.send_replace(Some(result.map_err(|failure| match failure {
                Failure::Superseded => {
                    (ErrorCode::NotLeaderOrFollower, "its leader is not ready".to_owned())
                }
                other => (ErrorCode::KafkaStorageError, other.to_string()),
            })));
        });
        Some(receiver)
    }

    async fn abandoned(&self, id: CheckId) {
        let deadline = || self.checks.lock().get(&id).map(|(_, polled)| *polled + ABANDONED_AFTER);
        while let Some(deadline) = deadline().filter(|it| self.env.now() < *it) {
            self.env.sleep_until(deadline).await;
        }
    }

    /// Finds missing objects before a consumer does. The first time is random, as for the sweep.
    pub(super) async fn check_periodically(self: Arc<Self>, replicas: Arc<Replicas>) {
        let interval_ms @ 1.. = self.config.load().remote_log.sweep_interval_ms else { return };
        self.env.sleep(milliseconds(self.env.random().below(interval_ms as u64) as i64)).await;
        loop {
            for partition in super::tiered_replicas(&replicas) {
                match Box::pin(self.check(&partition, CheckOptions::default())).await {
                    Ok(_) => partition.log_remote_damage(),
                    Err(failure) => failure.report(format_args!("verify {partition:?}")),
                }
            }
            self.env.sleep(milliseconds(interval_ms)).await;
        }
    }
}
