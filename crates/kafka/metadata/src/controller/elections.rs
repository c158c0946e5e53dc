//! Leader elections: those that clients request, and those that the controller holds at intervals.

use std::collections::BTreeSet;

use wire::Str;

use super::error::{Error, Reason, Result};
use super::partition_change::{Election, PartitionChange};
use super::{ByTopic, Controller, Decision, Millis, check_record_count};
use crate::image::{Partition, Topic};
use wire::stored::metadata::{MetadataRecord, PartitionChangeRecord};

/// The maximum number of elections in one round of leader balancing (kafka-semantics 61).
pub const ELECTIONS_PER_ROUND_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    /// Elects the preferred replica.
    Preferred,
    /// Elects any live replica for a partition without a leader.
    Unclean,
    /// Keeps the leader, in a new leader epoch.
    NewEpoch,
}

#[derive(Clone, Debug)]
pub struct ElectLeaders {
    pub election_type: ElectionType,
    /// The partitions by topic. `None` means all; then the response contains only those that
    /// change.
    pub partitions: Option<ByTopic<Str, i32>>,
}

/// The result for each partition, by topic.
pub type ElectLeadersResult = ByTopic<Str, (i32, Result<()>)>;

impl Controller {
    /// Holds the requested elections (kafka-semantics 60).
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn elect_leaders(&self, request: &ElectLeaders) -> Result<Decision<ElectLeadersResult>> {
        let mut records = Vec::new();
        let mut elect = |topic: &str, index| {
            let result = self.elect_leader(topic, index, request.election_type);
            result.map(|record| records.push(record))
        };
        let results = match &request.partitions {
            Some(topics) => topics
                .iter()
                .map(|(topic, indexes)| {
                    let results = indexes.iter().map(|index| (*index, elect(topic, *index)));
                    (topic.clone(), results.collect())
                })
                .collect(),
            None => self
                .image
                .topics
                .sorted_by_name()
                .into_iter()
                .map(|topic| {
                    let results = topic.partitions().map(|(i, _)| (i, elect(&topic.name, i)));
                    let needed = results.filter(|(_, result)| !is_not_needed(result));
                    (topic.name.clone(), needed.collect())
                })
                .collect(),
        };
        check_record_count(&records)?;
        Ok(Decision::of(records, results))
    }

    fn elect_leader(
        &self,
        topic_name: &str,
        index: i32,
        election_type: ElectionType,
    ) -> Result<MetadataRecord> {
        let unknown = |text: String| Error::new(Reason::UnknownTopicOrPartition, text);
        let Some(topic) = self.image.topics.by_name(topic_name) else {
            return Err(unknown(format!("No such topic as {topic_name}")));
        };
        let Some(partition) = topic.partition(index) else {
            return Err(unknown(format!("No such partition as {topic_name}-{index}")));
        };
        let (election, is_needed, unavailable) = match election_type {
            ElectionType::NewEpoch if partition.has_leader() => {
                return Ok(MetadataRecord::PartitionChange(PartitionChangeRecord {
                    topic_id: topic.id,
                    partition_id: index,
                    leader: partition.leader,
                    ..PartitionChangeRecord::default()
                }));
            }
            ElectionType::NewEpoch => (Election::Online, true, Reason::EligibleLeadersNotAvailable),
            ElectionType::Preferred => (
                Election::Preferred,
                !partition.has_preferred_leader(),
                Reason::PreferredLeaderNotAvailable,
            ),
            ElectionType::Unclean => {
                (Election::Unclean, !partition.has_leader(), Reason::EligibleLeadersNotAvailable)
            }
        };
        if !is_needed {
            return Err(Error::standard(Reason::ElectionNotNeeded));
        }
        self.election_record(topic, index, partition, election)
            .ok_or_else(|| Error::standard(unavailable))
    }

    pub(super) fn election_record(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
        election: Election,
    ) -> Option<MetadataRecord> {
        let may_lead = |id| self.may_lead(partition, id);
        let default_directory = |id| self.default_directory(id);
        let change = self.partition_change(topic, index, partition, &may_lead, &default_directory);
        PartitionChange { election, ..change }.build().map(MetadataRecord::PartitionChange)
    }

    /// Moves leadership to preferred replicas. The response is true if another round may be needed
    /// (kafka-semantics 61).
    pub fn balance_leaders(&self, now: Millis) -> Decision<bool> {
        let selects = |partition: &Partition| {
            !partition.has_preferred_leader()
                && partition.replicas.first().is_none_or(|id| !self.is_delayed(*id, now))
        };
        self.elections(selects, |_| Some(Election::Preferred))
    }

    /// How long a broker that crashes in a loop still waits for its leaderships.
    pub fn leadership_delay_ms(&self, id: i32, now: Millis) -> Millis {
        self.crash_loops.delay_left_ms(id, now)
    }

    fn is_delayed(&self, id: i32, now: Millis) -> bool {
        self.leadership_delay_ms(id, now) > 0
    }

    /// Tells whether an active broker has restarted in order and waits for its leaderships.
    pub fn is_anyone_returning(&self) -> bool {
        self.heartbeats.returning().iter().any(|id| self.image.cluster.is_active(*id))
    }

    /// Forgets who has restarted: a round of balancing has just dealt with all brokers that are not
    /// delayed.
    pub fn forget_returning(&mut self, now: Millis) {
        for id in self.heartbeats.returning().clone() {
            self.heartbeats.set_returning(id, self.is_delayed(id, now));
        }
    }

    /// Gives leaderships back to the brokers that have restarted in order and whose replicas are
    /// all in sync again. The response is true if another round may be needed at once.
    ///
    /// Apache Kafka leaves this to the next round of balancing, minutes later. Until then the other
    /// brokers carry the load, and a restart of all nodes one after the other leaves the last one
    /// without leaderships.
    pub fn return_leaders(&mut self, now: Millis) -> Decision<bool> {
        let mut back = self.heartbeats.returning().clone();
        back.retain(|id| self.image.cluster.is_active(*id) && !self.is_delayed(*id, now));
        if !back.is_empty() {
            let lagging = self.lagging_brokers();
            back.retain(|id| !lagging.contains(id));
        }
        if back.is_empty() {
            return Decision::of(Vec::new(), false);
        }
        let selects = |partition: &Partition| {
            let preferred = partition.replicas.first();
            !partition.has_preferred_leader() && preferred.is_some_and(|id| back.contains(id))
        };
        let decision = self.elections(selects, |_| Some(Election::Preferred));
        if !decision.response {
            back.into_iter().for_each(|id| self.heartbeats.set_returning(id, false));
        }
        decision
    }

    /// Returns the brokers with a replica that is not in sync with its leader.
    fn lagging_brokers(&self) -> BTreeSet<i32> {
        let partitions = self.image.topics.iter().flat_map(|topic| topic.partitions());
        let led = partitions.map(|(_, partition)| partition).filter(|p| p.has_leader());
        let lacking = led.filter(|partition| partition.isr.len() < partition.replicas.len());
        let replicas = lacking.flat_map(|partition| {
            partition.replicas.iter().filter(move |id| !partition.isr.contains(id))
        });
        replicas.copied().collect()
    }

    /// Elects any live replica for partitions without a leader if their topics allow it. The
    /// response is true if another round may be needed (kafka-semantics 58).
    pub fn elect_unclean_leaders(&self) -> Decision<bool> {
        let if_allowed = |topic: &Topic| {
            self.is_unclean_election_enabled(&topic.name).then_some(Election::Unclean)
        };
        self.elections(|partition| !partition.has_leader(), if_allowed)
    }

    pub(super) fn elections(
        &self,
        selects: impl Fn(&Partition) -> bool,
        election_of: impl Fn(&Topic) -> Option<Election>,
    ) -> Decision<bool> {
        let topics = self.image.topics.iter();
        let partitions = topics.flat_map(|topic| topic.partitions().map(move |p| (topic, p)));
        let records: Vec<MetadataRecord> = partitions
            .filter(|(_, (_, partition))| selects(partition))
            .filter_map(|(topic, (index, partition))| {
                self.election_record(topic, index, partition, election_of(topic)?)
            })
            .take(ELECTIONS_PER_ROUND_MAX)
            .collect();
        let is_full = records.len() >= ELECTIONS_PER_ROUND_MAX;
        Decision::of(records, is_full)
    }
}

fn is_not_needed(result: &Result<()>) -> bool {
    result.as_ref().is_err_and(|error| error.reason == Reason::ElectionNotNeeded)
}
