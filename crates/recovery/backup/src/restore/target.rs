//! What the cluster has under the names of the topics to restore. No record is ever overwritten.

use std::collections::{BTreeMap, BTreeSet};

use client_core::ClusterSnapshot;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::mark::{Mark, Marks};
use super::{Plan, TopicPlan};
use crate::brokers::{self, retrying};
use crate::fetch::{Cursor, Event, Reader};
use crate::{Error, topics};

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
    /// Compares each topic with the cluster.
    pub(super) async fn inspect(&mut self) -> Result<(), Error> {
        let states = retrying(self.cluster.env(), &|| Box::pin(self.states())).await?;
        self.topics.iter_mut().zip(states).for_each(|(topic, state)| topic.state = state);
        self.find_members().await
    }

    async fn states(&self) -> Result<Vec<TargetState>, Error> {
        let planned: BTreeSet<&str> = self.topics.iter().map(|it| &*it.name).collect();
        let (layout, marks) = Marks::read(&self.cluster, &|name| planned.contains(name)).await?;
        let has_mark = |marks: &BTreeMap<Str, Mark>, topic: &TopicPlan| {
            marks.get(&topic.name).map(|mark| mark.is_of_same_restore(topic.mark))
        };
        // Unless a topic has failed, gates open only when all exist, and one stays closed to the end.
        let has_opened = marks.finished.is_empty()
            && self.topics.iter().any(|it| has_mark(&marks.begun, it) == Some(true))
            && self.topics.iter().all(|topic| layout.topics.contains_key(&topic.name));
        // A topic without its key may have no leader.
        let healthy = self.topics.iter().filter(|it| it.failure.is_none() || it.is_rejected);
        let unmarked: BTreeSet<&str> =
            healthy.filter(|it| !marks.begun.contains_key(&it.name)).map(|it| &*it.name).collect();
        let partitions = layout.partitions(&|name| unmarked.contains(name));
        let ends = brokers::offsets(&self.cluster, partitions, LATEST).await?;
        let mut states = Vec::new();
        for topic in &self.topics {
            let Some(count) = layout.topics.get(&topic.name).map(|it| it.partitions.len()) else {
                states.push(TargetState::Missing);
                continue;
            };
            let ends: Vec<i64> = (0..count as i32)
                .filter_map(|index| ends.get(&(topic.name.clone(), index)).copied())
                .collect();
            let is_complete = count >= topic.parts.len()
                && ends.iter().zip(&topic.parts).all(|(now, wanted)| *now >= wanted.end);
            states.push(match has_mark(&marks.begun, topic) {
                Some(true) => TargetState::Begun,
                Some(false) => TargetState::Conflict("another restore or branch has begun it"),
                None if is_complete && has_mark(&marks.finished, topic) == Some(true) => {
                    TargetState::Restored
                }
                None if ends.is_empty() => TargetState::Empty(count),
                None if count > topic.parts.len() => {
                    TargetState::Conflict("it has more partitions")
                }
                None if ends.iter().all(|end| *end == 0) => TargetState::Empty(count),
                None if topics::is_appendable(&topic.name)
                    && !self.has_schemas(&layout, topic, &ends).await? =>
                {
                    TargetState::Empty(count)
                }
                None if has_opened && is_complete => TargetState::Restored,
                None if *topic.name == *system_topics::AMQP_CATALOG => TargetState::Conflict(
                    "AMQP has definitions already, from clients or amqp.definitions.file",
                ),
                None => TargetState::Conflict("it has records"),
            });
        }
        Ok(states)
    }

    /// A Schema Registry writes tombstones when it starts, and a restore begins a range. Anything else
    /// would clash with schema IDs.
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
                        let range = Some(system_topics::schema_ids::RESERVATION_KEY.as_bytes());
                        it.iter().all(|record| {
                            record.is_ok_and(|it| it.value.is_none() || it.key == range)
                        })
                    })
                })
            };
            if events.is_empty() || events.iter().any(has_value) {
                return Ok(!events.is_empty());
            }
        }
    }
}
