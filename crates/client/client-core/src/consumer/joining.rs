//! A consumer's join with the classic protocol, which goes on between polls.

use env::Task;
use tokio::sync::oneshot;
use wire::Str;

use super::group::{self, Joined};
use crate::cluster::Cluster;
use crate::error::Error;
use crate::membership::{Membership, remove_member};

const REASON: &str = "the consumer has abandoned its join";

/// Dropping this makes a dynamic member leave. Otherwise the group would wait for it until its
/// session expires.
pub(super) struct Joining {
    cluster: Cluster,
    result: oneshot::Receiver<Result<Joined, Error>>,
    /// Ends once it has sent the result, or the member has left.
    task: Task<Result<(), Error>>,
}

impl Joining {
    pub(super) fn start(cluster: &Cluster, mut membership: Membership, topics: Vec<Str>) -> Self {
        let (mut sender, result) = oneshot::channel();
        let join = |cluster: Cluster| async move {
            let partitions = tokio::select! {
                biased;
                () = sender.closed() => return leave(&cluster, &membership).await,
                partitions = group::join(cluster.clone(), &mut membership, topics) => partitions,
            };
            let partitions = match partitions {
                Ok(partitions) => partitions,
                Err(error) => {
                    drop(sender.send(Err(error)));
                    return leave(&cluster, &membership).await;
                }
            };
            match sender.send(Ok(Joined { membership, partitions })) {
                Err(Ok(unwanted)) => leave(&cluster, &unwanted.membership).await,
                _ => Ok(()),
            }
        };
        let task = cluster.env().spawn("join group", Box::pin(join(cluster.clone())));
        Self { cluster: cluster.clone(), result, task }
    }

    pub(super) async fn result(&mut self) -> Result<Joined, Error> {
        (&mut self.result).await.unwrap_or(Err(Error::Closed))
    }

    /// Ends the join, and waits until the member has left.
    pub(super) async fn abandon(mut self) -> Result<(), Error> {
        match self.cancel() {
            Some(membership) => leave(&self.cluster, &membership).await,
            None => (&mut self.task).await.unwrap_or(Ok(())),
        }
    }

    /// Tells the task to leave. If it has already joined, the caller gets the member instead.
    fn cancel(&mut self) -> Option<Membership> {
        self.result.close();
        Some(self.result.try_recv().ok()?.ok()?.membership)
    }
}

impl Drop for Joining {
    fn drop(&mut self) {
        if let Some(membership) = self.cancel() {
            let cluster = self.cluster.clone();
            let leaving = async move { leave(&cluster, &membership).await };
            drop(self.cluster.env().spawn("leave group", Box::pin(leaving)));
        }
    }
}

/// Uses a new connection, because the coordinator may hold a JoinGroup request on the member's own.
async fn leave(cluster: &Cluster, membership: &Membership) -> Result<(), Error> {
    let member_id = membership.member_id().clone();
    if member_id.is_empty() || membership.instance_id().is_some() {
        return Ok(());
    }
    remove_member(&cluster.separate(), membership.group_id(), member_id, REASON).await
}
