//! A consumer's join with the classic protocol, which continues between polls.

use env::{Env, Task};
use tokio::sync::oneshot;
use wire::Str;

use super::group::{self, Joined};
use super::topics::PartitionCounts;
use crate::cluster::Cluster;
use crate::error::Error;
use crate::membership::Membership;

const REASON: &str = "the consumer has abandoned its join";

/// Dropping this makes a dynamic member leave. Otherwise the group would wait for it until its
/// session expires.
pub(super) struct Joining {
    env: Env,
    result: oneshot::Receiver<Result<Joined, Error>>,
    /// Ends once it has sent the result, or the member has left.
    task: Task<Result<(), Error>>,
}

impl Joining {
    pub(super) fn start(
        cluster: &Cluster,
        mut membership: Membership,
        topics: Vec<Str>,
        counts: PartitionCounts,
    ) -> Self {
        let (mut sender, result) = oneshot::channel();
        let join = |cluster: Cluster| async move {
            let joined = tokio::select! {
                biased;
                () = sender.closed() => return membership.close(REASON).await,
                joined = group::join(cluster, &mut membership, topics, counts) => joined,
            };
            let (partitions, counts) = match joined {
                Ok(joined) => joined,
                Err(error) => {
                    drop(sender.send(Err(error)));
                    return membership.close(REASON).await;
                }
            };
            match sender.send(Ok(Joined { membership, partitions, counts })) {
                Err(Ok(unwanted)) => unwanted.membership.close(REASON).await,
                _ => Ok(()),
            }
        };
        let task = cluster.env().spawn("join group", Box::pin(join(cluster.clone())));
        Self { env: cluster.env().clone(), result, task }
    }

    pub(super) async fn result(&mut self) -> Result<Joined, Error> {
        (&mut self.result).await.unwrap_or(Err(Error::Closed))
    }

    /// Ends the join, and waits until the member has left.
    pub(super) async fn abandon(mut self) -> Result<(), Error> {
        match self.cancel() {
            Some(membership) => membership.close(REASON).await,
            None => (&mut self.task).await.unwrap_or(Ok(())),
        }
    }

    /// Signals the task to leave. If it has already joined, the caller gets the member instead.
    fn cancel(&mut self) -> Option<Membership> {
        self.result.close();
        Some(self.result.try_recv().ok()?.ok()?.membership)
    }
}

impl Drop for Joining {
    fn drop(&mut self) {
        if let Some(membership) = self.cancel() {
            drop(self.env.spawn("leave group", Box::pin(membership.close(REASON))));
        }
    }
}
