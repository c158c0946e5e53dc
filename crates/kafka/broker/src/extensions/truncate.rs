//! Truncate: removes the last records of a mirror's partition that this broker leads.

use std::sync::Arc;
use std::time::Duration;

use replica::TruncationStep;
use replication::AppendError;
use requests::{Operation, Resource};
use wire::ErrorCode;
use wire::extensions::{TruncateRequest, TruncateResponse};

use super::Refused;
use crate::request::Request;
use crate::topic_name;

/// Followers are polled, because their truncation moves no offset that a request can wait for.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn handle(
    request: &Request,
    message: TruncateRequest,
) -> Result<TruncateResponse, Refused> {
    let TruncateRequest { topic, partition, end_offset, link, .. } = message;
    if !request.may(Operation::Delete, Resource::Topic(&topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed.into());
    }
    if topic_name::is_internal(&topic) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    if end_offset < 0 {
        return Err(ErrorCode::OffsetOutOfRange.into());
    }
    let env = &request.broker.env;
    let replica = request.broker.replicas.get(&topic, partition).map_err(AppendError::from)?;
    if replica.topic_id() != message.topic_id {
        return Err(ErrorCode::InconsistentTopicId.into());
    }
    if message.validate_only {
        env.blocking(move || replica.check_truncation(end_offset)).await?;
        return Ok(TruncateResponse::default());
    }
    let refused = |error| match error {
        AppendError::NotMirrored => {
            let text = format!("the topic is not a mirror with mirror.link={link}");
            Refused(ErrorCode::InvalidConfig, Some(text))
        }
        error => Refused::from(error),
    };
    let deadline = env.now() + Duration::from_millis(message.timeout_ms.try_into().unwrap_or(0));
    loop {
        match replica.truncation_step(end_offset, &link).map_err(refused)? {
            TruncationStep::Truncate => {
                let (leader, link, now_ms) =
                    (Arc::clone(&replica), link.clone(), env.clock().wall_ms());
                let truncate = move || leader.truncate(end_offset, &link, now_ms);
                env.blocking(truncate).await.map_err(refused)?;
            }
            TruncationStep::RenewEpoch(spent_leader_epoch) => {
                return Ok(TruncateResponse { spent_leader_epoch, ..TruncateResponse::default() });
            }
            TruncationStep::AwaitFollowers if env.now() < deadline => {
                env.sleep(POLL_INTERVAL).await
            }
            TruncationStep::AwaitFollowers => return Err(AppendError::TimedOut.into()),
            TruncationStep::Done => return Ok(TruncateResponse::default()),
        }
    }
}
