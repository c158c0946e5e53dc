//! Gives a queue a TTL that ends before its tenant's `max.retention.ms` does, so that the records which
//! wait that long become dead letters. Retention would delete them without a trace.

use std::sync::Arc;

use metadata::{ConfigMap, Image, ResourceType, Update};
use wire::queue;

use super::settings::{QueueSettings, is_on, topics};
use crate::state::Broker;

/// The TTL of a queue with these settings. `None` for one that does not trim, since its user has chosen
/// the retention.
pub(super) fn ttl_ms(image: &Image, own: &ConfigMap) -> Option<i64> {
    let has_dead_letters =
        own.get(queue::DEAD_LETTER_TOPIC).is_some_and(|it| !it.trim().is_empty());
    if !has_dead_letters || !is_on(own, queue::TRIM) {
        return None;
    }
    let retention_ms = topics(own).iter().filter_map(|it| limited_retention_ms(image, it)).min()?;
    // The last tenth is the time for writing the dead letters.
    Some(retention_ms - retention_ms / 10)
}

fn limited_retention_ms(image: &Image, topic: &str) -> Option<i64> {
    image.tenants.owner(topic)?.limits.retention_ms?;
    let setting = |name| Some(image.configs.value(ResourceType::Topic, topic, name)?.trim());
    // A TTL counts from a record's timestamp, which a producer may have set to any time.
    if setting("message.timestamp.type")? != "LogAppendTime" {
        return None;
    }
    setting("retention.ms")?.parse().ok().filter(|ms| *ms >= 0)
}

impl Broker {
    /// Configures the queues again whose TTL changes with their topic's retention or their tenant.
    pub(in crate::share) fn follow_tenant_retention(
        &self,
        Update { before, after, changes, .. }: &Update,
    ) {
        let mut topics =
            changes.configs.iter().filter(|it| it.resource_type == ResourceType::Topic);
        if Arc::ptr_eq(&before.tenants, &after.tenants)
            && topics.all(|topic| after.tenants.owner(&topic.name).is_none())
        {
            return;
        }
        for shared in self.shares.queues(None) {
            let group_id = &shared.key.group_id;
            let Some(own) = after.configs.of(ResourceType::Group, group_id) else { continue };
            if ttl_ms(before, own) != ttl_ms(after, own) {
                let settings = QueueSettings::of(after, &self.config(), group_id);
                shared.with_queue(self, |served| served.configure(settings));
                shared.work.notify_one();
            }
        }
    }
}
