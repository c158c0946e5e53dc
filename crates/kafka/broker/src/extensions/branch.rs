//! StageBranch: prepares a replica of a new topic from this broker's replica of its parent.

use std::sync::Arc;

use replication::{AppendError, Replicas};
use requests::{Operation, Resource};
use wire::ErrorCode;
use wire::extensions::{StageBranchRequest, StageBranchResponse};

use super::Refused;
use crate::request::Request;
use crate::topic_name;

pub(super) async fn handle(
    request: &Request,
    message: StageBranchRequest,
) -> Result<StageBranchResponse, Refused> {
    let StageBranchRequest { parent, partition, end_offset, branch, leader_epoch, .. } = message;
    if !request.may(Operation::Read, Resource::Topic(&parent))
        || !request.may(Operation::Write, Resource::Topic(&branch))
    {
        return Err(ErrorCode::TopicAuthorizationFailed.into());
    }
    // The branch name becomes a directory name.
    if !topic_name::is_valid(&branch) || topic_name::is_internal(&branch) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    if request.image.topics.id(&branch).is_some() {
        return Err(ErrorCode::TopicAlreadyExists.into());
    }
    let (env, replicas) = (request.broker.env.clone(), Arc::clone(&request.broker.replicas));
    let parent = replicas.get(&parent, partition).map_err(AppendError::from)?;
    if parent.topic_id() != message.parent_id {
        return Err(ErrorCode::InconsistentTopicId.into());
    }
    let (name, weak) = (branch.detach(), Arc::downgrade(&replicas));
    let stage = move || replicas.stage_branch(&parent, end_offset, &branch, leader_epoch);
    // Spawned, so that the staged branch expires even if this connection closes.
    let (done, result) = tokio::sync::oneshot::channel();
    drop(request.broker.env.spawn("stage branch", async move {
        _ = done.send(env.blocking(stage).await);
        env.sleep(Replicas::STAGED_LIFETIME).await;
        if let Some(replicas) = weak.upgrade() {
            replicas.discard_branch(&name, partition, leader_epoch);
        }
    }));
    let staged = result.await.map_err(|_| ErrorCode::BrokerNotAvailable)??;
    Ok(StageBranchResponse {
        log_end_offset: staged.log_end_offset,
        linked_bytes: staged.linked_bytes as i64,
        copied_bytes: staged.copied_bytes as i64,
        ..StageBranchResponse::default()
    })
}
