//! The topic itself: it must have one partition, and be compacted, or schemas are lost.

use client_core::{Admin, Error, StateTopic, TOPIC_RESOURCE};
use wire::{ErrorCode, Str};

const CLEANUP: &str = "cleanup.policy";

/// Creates the topic, or checks the one that exists.
pub(crate) async fn prepare(topic: &StateTopic, replication_factor: i16) -> Result<(), Error> {
    if topic.ensure_compacted(replication_factor).await? {
        tracing::info!(topic = %topic.name(), "created a Schema Registry topic");
    }
    check(&Admin::new(topic.cluster()), topic.name()).await
}

async fn check(admin: &Admin, name: &Str) -> Result<(), Error> {
    let count = admin.cluster().partitions(name, false).await?.len();
    let refuse = |message: String| Err(Error::Refused { code: ErrorCode::InvalidConfig, message });
    if count != 1 {
        return refuse(format!("the topic {name} must have 1 partition, but has {count}"));
    }
    let described = admin.describe_configs(TOPIC_RESOURCE, std::slice::from_ref(name)).await?;
    for (_, entries) in described {
        // Whoever may not see settings may still use the topic.
        let Ok(entries) = entries else { continue };
        let policy = entries.into_iter().find(|entry| entry.name == *CLEANUP);
        let policy = policy.and_then(|entry| entry.value).unwrap_or_default();
        if policy != *"compact" {
            return refuse(format!(
                "the topic {name} has {CLEANUP}={policy}, which deletes what is stored there; set it to compact"
            ));
        }
    }
    Ok(())
}
