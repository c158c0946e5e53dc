//! Warns when a subscription delivers fields that a rule of their schema is to mask.
//!
//! A subscription decodes nothing, so the latest versions of its topic's subjects decide.

use std::convert::Infallible;
use std::time::Duration;

use env::Env;
use schema_client::{Client, Part, ReadRule, RequestError};

use crate::status::SharedStatus;

const INTERVAL: Duration = Duration::from_secs(20);

async fn fetch(registry: &Client, topic: &str) -> Result<Option<ReadRule>, RequestError> {
    match registry.read_rule(topic, Part::Value).await? {
        None => registry.read_rule(topic, Part::Key).await,
        found => Ok(found),
    }
}

/// Keeps the warning up to date. If the registry cannot tell, what was known before stands.
pub(crate) async fn watch(
    env: &Env,
    registry: Option<&Client>,
    topic: &str,
    status: &SharedStatus,
) -> Infallible {
    let Some(registry) = registry else { std::future::pending().await };
    loop {
        match Box::pin(fetch(registry, topic)).await {
            Ok(rule) => status.lock().read_rule = rule.map(|it| format!("topic {topic}: {it}")),
            Err(error) => {
                tracing::debug!("cannot look up the schema rules of topic {topic}: {error}");
            }
        }
        env.sleep(INTERVAL).await;
    }
}
