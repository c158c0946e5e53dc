//! What the cluster has under the names of the topics to restore. No record is ever overwritten.

use std::collections::BTreeMap;

use client_core::{Admin, ClusterSnapshot};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::{Plan, TopicPlan};
use crate::brokers;
use crate::fetch::{Cursor, Event, Reader};
use crate::metadata::{BROKER_RESOURCE, TopicSettings};
use crate::{Error, gate, topics};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetState {
    Missing,
    /// It exists with this many partitions, and has nothing that a restore would harm.
    Empty(usize),
    /// An earlier run of this restore has begun it.
    Begun,
    /// An earlier run has finished it.
    Restored,
    /// Why it cannot be restored.
    Conflict(&'static str),
}

impl Plan {
    /// Returns the state of each topic.
    pub(super) async fn inspect(&self) -> Result<Vec<TargetState>, Error> {
        let mut layout = brokers::snapshot(&self.cluster, None).await?;
        let planned: BTreeMap<&Str, &TopicPlan> =
            self.topics.iter().map(|it| (&it.name, it)).collect();
        layout.topics.retain(|name, _| planned.contains_key(name));
        let names: Vec<Str> = layout.topics.keys().cloned().collect();
        let settings = TopicSettings::of(&self.cluster, &names).await?;
        let mark = |topic: &TopicPlan| settings.get(&topic.name).and_then(gate::mark_of);
        let ends = brokers::offsets(&self.cluster, layout.partitions(&|_| true), LATEST).await?;
        // Gates open only when all topics exist, and one stays closed until the end.
        let has_opened = self.topics.iter().any(|topic| mark(topic) == Some(topic.mark))
            && self.topics.iter().all(|topic| layout.topics.contains_key(&topic.name));
        let mut states = Vec::new();
        for topic in &self.topics {
            let Some(count) = layout.topics.get(&topic.name).map(|it| it.partitions.len()) else {
                states.push(TargetState::Missing);
                continue;
            };
            let ends: Vec<i64> =
                (0..count as i32).map(|index| ends[&(topic.name.clone(), index)]).collect();
            let is_complete = count >= topic.ends.len()
                && ends.iter().zip(&topic.ends).all(|(now, wanted)| now >= wanted);
            states.push(match mark(topic) {
                Some(mark) if mark == topic.mark => TargetState::Begun,
                Some(_) => TargetState::Conflict("another restore or branch has begun it"),
                None if count > topic.ends.len() => TargetState::Conflict("it has more partitions"),
                None if ends.iter().all(|end| *end == 0) => TargetState::Empty(count),
                None if topics::is_appendable(&topic.name)
                    && !self.has_schemas(&layout, topic, &ends).await? =>
                {
                    TargetState::Empty(count)
                }
                None if has_opened && is_complete => TargetState::Restored,
                None => TargetState::Conflict("it has records"),
            });
        }
        Ok(states)
    }

    /// A Schema Registry writes tombstones when it starts. Anything else would clash with schema IDs.
    async fn has_schemas(
        &self,
        layout: &ClusterSnapshot,
        topic: &TopicPlan,
        ends: &[i64],
    ) -> Result<bool, Error> {
        if !topics::allocates_ids(&topic.name) {
            return Ok(false);
        }
        let starts =
            brokers::offsets(&self.cluster, vec![(topic.name.clone(), 0)], EARLIEST).await?;
        let cursor = Cursor {
            topic: topic.name.clone(),
            topic_id: layout.topics[&topic.name].id,
            index: 0,
            offset: starts.into_values().next().unwrap_or_default(),
            end: ends.first().copied().unwrap_or_default(),
            last_epoch: None,
        };
        let mut reader = Reader::new(&self.cluster, BTreeMap::from([((), cursor)]));
        loop {
            let events = reader.next().await?;
            let has_value = |(_, event): &((), Event)| {
                let Event::Batches(run) = event else { return false };
                records::batches(&run.bytes).flatten().any(|batch| {
                    let records = batch.records(1 << 20);
                    !records.is_ok_and(|it| {
                        it.iter().all(|record| record.is_ok_and(|it| it.value.is_none()))
                    })
                })
            };
            if events.is_empty() || events.iter().any(has_value) {
                return Ok(!events.is_empty());
            }
        }
    }

    /// Removes the settings of tiered storage if the cluster has none.
    pub(super) async fn drop_tiering(&mut self, broker: Option<i32>) -> Result<(), Error> {
        let is_of_tiering =
            |name: &str| name.starts_with("remote.") || name.starts_with("local.retention.");
        let is_tiered = |topic: &TopicPlan| topic.settings.keys().any(|name| is_of_tiering(name));
        let Some(broker) = broker.filter(|_| self.topics.iter().any(is_tiered)) else {
            return Ok(());
        };
        let name = Str::from(broker.to_string());
        let entries =
            Admin::new(&self.cluster).describe_config_synonyms(BROKER_RESOURCE, &name).await?;
        let has_tiering =
            entries.iter().any(|entry| match (&*entry.name, entry.value.as_deref()) {
                ("remote.log.storage.system.enable", value) => value == Some("true"),
                ("remote.log.storage.url", value) => value.is_some_and(|url| !url.is_empty()),
                _ => false,
            });
        for topic in self.topics.iter_mut().filter(|topic| is_tiered(topic) && !has_tiering) {
            topic.settings.retain(|name, _| !is_of_tiering(name));
            self.warnings.push(format!(
                "this cluster has no tiered storage, so all of {} will be on its disks",
                topic.name
            ));
        }
        Ok(())
    }
}
