//! Tells the topics that standard SQL has created from others that have taken their names.

use std::collections::BTreeMap;

use client_core::Isolation;
use sorting::CollectMap as _;
use sql::{Catalog, CommandPlan, OwnedTopic, TopicOrigin};
use wire::offset_spec::LATEST;
use wire::{Str, Uuid};

use crate::commands::{Action, Entry};
use crate::error::Result;
use crate::facts;
use crate::queries::offsets;
use crate::server::Server;
use crate::session::Session;
use crate::standard::Severity;

/// The topics that a statement has created.
pub(super) type Created = BTreeMap<String, Uuid>;

impl Server {
    /// Returns the present origins of some of the catalog's own topics.
    pub(crate) async fn origins<'a>(
        &self,
        catalog: &'a Catalog,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Vec<(OwnedTopic<'a>, TopicOrigin)>> {
        let topics: Vec<_> = catalog.owned_topics().filter(|it| is_wanted(it.name)).collect();
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let names: Vec<_> = topics.iter().map(|it| Str::copy_from(it.name)).collect();
        let command_topic = self.commands.topic_id().await?;
        let ids = facts::topic_ids(&self.own.cluster, &names).await?;
        let origins = topics.into_iter().map(|topic| {
            let found = ids.get(topic.name).map(ToString::to_string);
            let origin = topic.origin(&command_topic, found.as_deref());
            (topic, origin)
        });
        Ok(origins.collect())
    }

    /// Stores the new IDs after a restore or a failover, and which topics were replaced. If another
    /// command is first, the next call continues.
    pub(crate) async fn record_origins(&self) -> Result<()> {
        let first = self.commands.snapshot();
        let mut version = first.version;
        for (topic, origin) in self.origins(&first.catalog, &|_| true).await? {
            let latest = self.commands.snapshot();
            if let Some(command) = latest.catalog.record_origin(&topic, origin) {
                let action = Action::Statement(Box::new(command));
                let entry =
                    Entry::new(version, self.env.random().u64(), "topic/ids/record", action);
                let Some(accepted) = self.commands.append(&entry, first.generation).await? else {
                    break;
                };
                version = accepted.offset + 1;
            }
        }
        Ok(())
    }

    /// Returns those of a statement's topics that no relation uses, and that nobody has written to.
    pub(crate) async fn unused(&self, created: Created) -> Result<Vec<String>> {
        let (cluster, latest) = (&self.own.cluster, self.commands.latest().await?);
        let (used, mut unused) = (latest.catalog.topics(), Vec::new());
        for (topic, id) in created {
            let name = [Str::copy_from(&topic)];
            if used.contains(&topic)
                || facts::topic_ids(cluster, &name).await?.get(&topic) != Some(&id)
            {
                continue;
            }
            let (count, _) = facts::layout(cluster, &topic).await?.unwrap_or_default();
            let partitions = (0..count).map(|index| ((name[0].clone(), index), 0)).collect_map();
            let ends = offsets(cluster, &partitions, (LATEST, Isolation::ReadUncommitted)).await?;
            if ends.iter().all(|end| *end == 0) {
                unused.push(topic);
            } else {
                tracing::warn!(
                    "a failed statement leaves its topic {topic}, which has got records"
                );
            }
        }
        Ok(unused)
    }
}

impl Session {
    /// Removes the topics that were replaced, and their subjects, from what a DROP deletes.
    pub(super) async fn spare_namesakes(
        &self,
        before: &Catalog,
        plan: &mut CommandPlan,
    ) -> Result<()> {
        let is_deleted = |name: &str| plan.delete_topics.iter().any(|it| it == name);
        let origins = self.server.origins(before, &is_deleted).await?;
        for (topic, _) in origins.iter().filter(|(_, origin)| origin.is_replaced) {
            plan.delete_topics.retain(|it| it != topic.name);
            plan.delete_subjects.retain(|it| !topic.subjects().contains(it));
            let message = format!(
                "topic \"{}\" is kept, because it was deleted and created again",
                topic.name
            );
            self.notices.push(Severity::Warning, message);
        }
        Ok(())
    }
}
