//! Import: appends batches with their offsets to a partition that this broker leads.

use std::sync::Arc;
use std::time::Duration;

use replication::AppendError;
use requests::{Operation, Resource};
use wire::ErrorCode;
use wire::extensions::{ImportRequest, ImportResponse};

use super::Refused;
use crate::request::Request;
use crate::topic_name;

pub(super) async fn handle(
    request: &Request,
    message: ImportRequest,
) -> Result<ImportResponse, Refused> {
    let ImportRequest { topic, records, end_producers, log_start_offset, link, .. } = message;
    if topic.is_empty() && !link.is_empty() {
        return Ok(ImportResponse::default());
    }
    if !request.may(Operation::Write, Resource::Topic(&topic))
        || (log_start_offset > 0 && !request.may(Operation::Delete, Resource::Topic(&topic)))
    {
        return Err(ErrorCode::TopicAuthorizationFailed.into());
    }
    if topic_name::is_internal(&topic) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    let expected_end = Some(message.expected_end_offset).filter(|offset| *offset >= 0);
    if expected_end.is_none() && !records.is_empty() {
        let text = "an import of batches needs the expected log end offset".to_owned();
        return Err(Refused(ErrorCode::InvalidRequest, Some(text)));
    }
    let env = &request.broker.env;
    let replica =
        request.broker.replicas.get(&topic, message.partition).map_err(AppendError::from)?;
    if replica.topic_id() != message.topic_id {
        return Err(ErrorCode::InconsistentTopicId.into());
    }
    let deadline = env.now() + Duration::from_millis(message.timeout_ms.try_into().unwrap_or(0));
    let (leader, now_ms) = (Arc::clone(&replica), env.clock().wall_ms());
    // Validating and copying megabytes would stall this thread's other connections.
    let append = move || match leader.append_imported(&records, expected_end, &link, now_ms)? {
        appended if end_producers => leader.end_producers(&link, now_ms).map(|ended| {
            if ended.base_offset < ended.awaits.end_offset { ended } else { appended }
        }),
        appended => Ok(appended),
    };
    let awaits = env.blocking(append).await?.awaits;
    if awaits.any() {
        replica.acknowledged(env, awaits, deadline).await?;
    }
    if log_start_offset > replica.log_start_offset() {
        for result in replication::delete_records(env, vec![(replica, log_start_offset)]).await {
            result?;
        }
    }
    Ok(ImportResponse { log_end_offset: awaits.end_offset, ..ImportResponse::default() })
}
