//! Creates the topics of a worker group ahead of its workers, for `connect-internal-topics`.

use client_core::{Cluster, StateTopic};
use env::Env;
use wire::Str;

use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::settings::{Mode, WorkerSettings};
use crate::store::create_topic;

/// Creates the offset, config and status topics. Returns their names, and whether each was missing.
/// A standalone worker has none.
///
/// # Errors
/// The client settings are invalid, or the cluster is unavailable or rejects a topic.
pub async fn create_internal_topics(
    env: &Env,
    settings: &WorkerSettings,
) -> Result<Vec<(String, bool)>, ApiError> {
    let Mode::Distributed(group) = &settings.mode else { return Ok(Vec::new()) };
    let client = ClientSettings { worker: settings, connector: None, purpose: Purpose::Produce };
    let config =
        client.cluster("connect").map_err(|error| ApiError::internal(error.to_string()))?;
    let cluster = Cluster::new(env, config);
    let mut topics = Vec::new();
    for spec in [&group.offsets, &group.configs, &group.statuses] {
        let topic = StateTopic::new(&cluster, Str::copy_from(&spec.name));
        topics.push((spec.name.clone(), create_topic(&topic, spec).await?));
    }
    Ok(topics)
}
