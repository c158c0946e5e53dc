//! Checks a new topic's `min.insync.replicas`, which brokers silently cap at the replication factor.

use client_core::{Admin, Error, NewTopic};
use wire::ErrorCode;
use wire::messages::CreateTopicsRequest;
use wire::messages::create_topics_request::CreatableTopic;

use crate::survey::MIN_IN_SYNC;

const VALIDATION_TIMEOUT_MS: i32 = 30_000;

/// Rejects a topic whose own `min.insync.replicas` is above the replication factor that it would get.
///
/// # Errors
/// `InvalidConfig` for such a topic, or the cluster does not answer.
pub async fn check_min_in_sync(admin: &Admin, topic: &NewTopic) -> Result<(), Error> {
    let given = topic.configs.iter().rev().find(|(name, _)| name.as_str() == MIN_IN_SYNC);
    let minimum = given.and_then(|(_, value)| value.trim().parse::<i32>().ok());
    let Some(minimum) = minimum.filter(|count| *count > 1) else { return Ok(()) };
    let factor = match topic.replication_factor {
        Some(factor) if factor != -1 => factor,
        _ => default_factor(admin, topic).await?,
    };
    // Without a valid factor the creation itself fails, and says why.
    if factor < 1 || minimum <= i32::from(factor) {
        return Ok(());
    }
    let message = format!(
        "{MIN_IN_SYNC}={minimum} is above the replication factor of {factor}, so records would be \
         acknowledged by fewer replicas than it asks for; create the topic with at least {minimum} \
         replicas, or leave {MIN_IN_SYNC} out"
    );
    Err(Error::Refused { code: ErrorCode::InvalidConfig, message })
}

/// Only the controller knows the default. It responds with -1 if it would not create the topic.
async fn default_factor(admin: &Admin, topic: &NewTopic) -> Result<i16, Error> {
    let topic = CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: -1,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: VALIDATION_TIMEOUT_MS,
        validate_only: true,
        ..CreateTopicsRequest::default()
    };
    let response = admin.cluster().call(&request).await?;
    Ok(response.topics.first().map_or(-1, |it| it.replication_factor))
}
