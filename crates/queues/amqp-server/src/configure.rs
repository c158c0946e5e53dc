//! Brings the share group and the topic of an existing queue in line with its definition: after a
//! change of its policy, an upgrade, or the adoption of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use amqp_core::topology::Queue;
use amqp_core::{Code, names};
use client_core::{ConfigChange, Error, ErrorCode, Str, TOPIC_RESOURCE};

use crate::dead_letters;
use crate::error::{OrException, Result, is_code};
use crate::local::Local;
use crate::node::Node;
use crate::topics::{
    BOUNDED_BY_TENANT, GROUP_RESOURCE, LOCKS, alter_group, group_settings, repeating,
};

const TTL: &str = "queue.ttl.ms";
/// The group settings that an operator may change, and that are only set for a new queue.
const INITIAL: [&str; 5] = [
    LOCKS,
    "share.partition.max.record.locks",
    wire::queue::TRIM,
    "share.auto.offset.reset",
    "share.isolation.level",
];
/// The topic settings that decide when records are deleted.
const CLEANUP: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];
/// The sources of the settings that a topic or a group has itself.
const OWN_SOURCES: [i8; 2] = [1, 8];
/// A change is made again, after ever longer pauses, until the brokers report it.
const ROUNDS: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(10);

impl Node {
    /// Any number of nodes may do this at once: each goes on until the group agrees with the newest
    /// definition that it knows.
    pub(crate) async fn configure_queue(self: &Arc<Self>, queue: &Queue) -> Result<()> {
        let (Some(topic), admin) = (queue.topic(), &self.system.admin) else { return Ok(()) };
        for round in 0..ROUNDS {
            self.check_active()?;
            let Some(queue) = self.catalog.read().queue_by_id(queue.id).cloned() else {
                return Ok(());
            };
            let changes = self.group_changes(&queue, topic).await.or_exception()?;
            if changes.iter().all(|(name, _)| round > 0 && *name == LOCKS) {
                if queue.settings.drops_head()
                    && let Some(Local::Stored(stored)) = self.local(&queue)
                {
                    stored.trim().await;
                }
                return self.configure_topic(topic, false).await.or_exception();
            }
            if queue.settings.dead_letter_exchange.is_some() {
                self.open_transit(&queue.vhost).await.or_exception()?;
            }
            alter_group(admin, topic, changes).await.or_exception()?;
            self.env.sleep(FIRST_PAUSE * (1 << round)).await;
        }
        Err(Code::InternalError.because(format!("share group {topic} does not keep its settings")))
    }

    /// Creates the transit topic of a tenant. The other virtual hosts have theirs from the start.
    pub(crate) async fn open_transit(&self, vhost: &str) -> std::result::Result<(), Error> {
        if names::tenant_of(vhost).is_none() {
            return Ok(());
        }
        dead_letters::open(self, &dead_letters::transit_topic(vhost)).await
    }

    pub(crate) async fn own_settings(
        &self,
        resource: i8,
        name: &Str,
    ) -> std::result::Result<BTreeMap<Str, Str>, Error> {
        let (admin, names) = (&self.system.admin, std::slice::from_ref(name));
        let described = repeating(admin, || admin.describe_configs(resource, names)).await?.pop();
        let entries = described.map(|(_, entries)| entries).transpose()?.into_iter().flatten();
        let own = entries.filter(|it| OWN_SOURCES.contains(&it.config_source));
        Ok(own.filter_map(|it| Some((it.name, it.value?))).collect())
    }

    async fn group_changes(
        &self,
        queue: &Queue,
        topic: &Str,
    ) -> std::result::Result<Vec<(Str, ConfigChange)>, Error> {
        let (present, mut changes) = (self.own_settings(GROUP_RESOURCE, topic).await?, Vec::new());
        let ms = |text: Option<&str>| text.and_then(|it| it.parse().ok()).unwrap_or(u64::MAX);
        for (name, value) in group_settings(&self.config, topic, (&queue.vhost, &queue.settings)) {
            let old = present.get(name).map(Str::as_str);
            if old == value.as_deref()
                || (INITIAL.contains(&name) && (old.is_some() || name == wire::queue::TRIM))
            {
                continue;
            }
            // A shorter TTL would also expire the waiting messages, which RabbitMQ keeps. New
            // messages have the policy's TTL in a header.
            if name == TTL
                && ms(value.as_deref()) < ms(old)
                && queue.policy.get("x-message-ttl").is_some()
            {
                let stats =
                    self.system.admin.queue_stats(topic, std::slice::from_ref(topic)).await?;
                if stats.is_empty() || stats.values().any(|it| it.depth > 0) {
                    continue;
                }
            }
            changes.push((
                name.into(),
                value.map_or(ConfigChange::Delete, |it| ConfigChange::Set(it.into())),
            ));
        }
        Ok(changes)
    }

    /// Gives a topic the settings of a queue's topic that it lacks, or with `replaces` all of them.
    /// Otherwise retention or compaction would delete waiting messages.
    pub(crate) async fn configure_topic(
        &self,
        topic: &Str,
        replaces: bool,
    ) -> std::result::Result<(), Error> {
        let (admin, present) =
            (&self.system.admin, self.own_settings(TOPIC_RESOURCE, topic).await?);
        for (name, value) in self.config.queue_topic(topic).configs {
            if present.get(&name).is_some_and(|old| *old == value || !replaces) {
                continue;
            }
            let change = vec![(name.clone(), ConfigChange::Set(value.clone()))];
            match repeating(admin, || admin.alter_configs(TOPIC_RESOURCE, topic, change.clone()))
                .await
            {
                Err(error)
                    if is_code(&error, ErrorCode::PolicyViolation)
                        && BOUNDED_BY_TENANT.contains(&&*name) => {}
                Ok(()) if replaces && CLEANUP.contains(&&*name) => {
                    let old = present.get(&name).map_or("the default", Str::as_str);
                    tracing::warn!(
                        "an AMQP queue has adopted topic {topic}, and changed its {name} from \
                         {old} to {value}"
                    );
                }
                result => result?,
            }
        }
        Ok(())
    }
}
