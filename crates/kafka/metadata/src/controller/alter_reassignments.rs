//! AlterPartitionReassignments and ListPartitionReassignments.

use std::collections::BTreeSet;

use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::partition_change::PartitionChange;
use super::topic_policy::TopicPolicy;
use super::{ByTopic, Controller, Decision, check_record_count};
use crate::ids::BrokerIds;
use crate::image::{Image, MarksImage, Partition, ResourceType, Topic};
use wire::stored::metadata::MetadataRecord;

/// A request to start or cancel reassignments.
#[derive(Clone, Debug)]
pub struct AlterReassignments {
    pub topics: ByTopic<Str, Reassign>,
    /// True if a reassignment may change the number of replicas (KIP-860).
    pub allow_replication_factor_change: bool,
}

/// One partition to reassign.
#[derive(Clone, Debug)]
pub struct Reassign {
    pub index: i32,
    /// The new replicas; `None` cancels the running reassignment.
    pub replicas: Option<Vec<i32>>,
}

/// The result for each partition, by topic.
pub type AlterReassignmentsResult = ByTopic<Str, (i32, Result<()>)>;

/// A running reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OngoingReassignment {
    pub index: i32,
    /// The current and the target replicas together.
    pub replicas: BrokerIds,
    pub adding_replicas: BrokerIds,
    pub removing_replicas: BrokerIds,
}

impl Controller {
    /// Starts and cancels reassignments (kafka-semantics 203, 204).
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn alter_reassignments(
        &self,
        request: &AlterReassignments,
    ) -> Result<Decision<AlterReassignmentsResult>> {
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(request.topics.len());
        let policy = TopicPolicy::new(self);
        let mut lowered = BTreeSet::new();
        for (name, partitions) in &request.topics {
            let of_topic = partitions.iter().map(|wanted| {
                let may_change = request.allow_replication_factor_change;
                let result = self.alter_reassignment(name, wanted, may_change, &policy);
                if result.is_ok() {
                    lowered.extend(self.growing_topic_lowered_by(name, wanted));
                }
                (wanted.index, result.map(|record| records.extend(record)))
            });
            results.push((name.clone(), of_topic.collect()));
        }
        check_record_count(&records)?;
        records.extend(lowered.into_iter().map(|id| MarksImage::growing_topic_record(id, false)));
        Ok(Decision::atomic(records, results))
    }

    /// Whoever takes a replica from a topic has chosen its replication factor, so it grows no more.
    fn growing_topic_lowered_by(&self, name: &str, wanted: &Reassign) -> Option<Uuid> {
        let topic = self.image.topics.by_name(name).filter(|it| self.image.is_growing(it.id))?;
        let current = replication_factor(topic.partition(wanted.index)?);
        (wanted.replicas.as_ref()?.len() < current).then_some(topic.id)
    }

    fn alter_reassignment(
        &self,
        name: &str,
        wanted: &Reassign,
        may_change_replication_factor: bool,
        policy: &TopicPolicy<'_>,
    ) -> Result<Option<MetadataRecord>> {
        let unknown = |text: String| Error::new(Reason::UnknownTopicOrPartition, text);
        let Some(topic) = self.image.topics.by_name(name) else {
            return Err(unknown(format!("Unable to find a topic named {name}.")));
        };
        let index = wanted.index;
        let Some(partition) = topic.partition(index) else {
            return Err(unknown(format!("Unable to find partition {name}:{index}.")));
        };
        match &wanted.replicas {
            None => self.cancel_reassignment(topic, index, partition),
            Some(replicas) => {
                self.validate_replicas(replicas, None)?;
                if let Some(configs) = self.image.configs.of(ResourceType::Topic, name) {
                    let added = replicas.iter().filter(|id| !partition.replicas.contains(id));
                    self.check_obstacles(configs, added)?;
                }
                let current = replication_factor(partition);
                if !may_change_replication_factor {
                    check_replication_factor(current, replicas.len())?;
                }
                if replicas.len() < current {
                    policy.check_replication_factor(name, replicas.len())?;
                }
                Ok(self.start_reassignment(topic, index, partition, replicas))
            }
        }
    }

    /// Sets the replicas to the target ones, followed by those that will be removed.
    fn start_reassignment(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
        wanted: &[i32],
    ) -> Option<MetadataRecord> {
        let sorted_difference = |a: &[i32], b: &[i32]| -> BTreeSet<i32> {
            a.iter().filter(|id| !b.contains(id)).copied().collect()
        };
        let removing = sorted_difference(&partition.replicas, wanted);
        let adding = sorted_difference(wanted, &partition.replicas);
        let replicas: BrokerIds = wanted.iter().chain(&removing).copied().collect();
        let may_lead = |id| self.may_lead(partition, id);
        let default_directory = |id| self.default_directory(id);
        let mut change =
            self.partition_change(topic, index, partition, &may_lead, &default_directory);
        change.replicas = replicas;
        if !removing.is_empty() {
            change.removing_replicas = removing.into_iter().collect();
        }
        if !adding.is_empty() {
            change.adding_replicas = adding.into_iter().collect();
        }
        change.build().map(MetadataRecord::PartitionChange)
    }

    /// Restores the replicas from before the reassignment. If none of them is in sync, this needs
    /// an unclean election.
    fn cancel_reassignment(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
    ) -> Result<Option<MetadataRecord>> {
        if !partition.is_reassigning() {
            return Err(Error::without_text(Reason::NoReassignmentInProgress));
        }
        let is_original = |id: &i32| !partition.adding_replicas.contains(id);
        let replicas: BrokerIds = partition.replicas.iter().copied().filter(is_original).collect();
        let mut isr: BrokerIds = partition.isr.iter().copied().filter(is_original).collect();
        if isr.is_empty() {
            let Some(first) = replicas.first() else {
                let text = "Invalid replica assignment: addingReplicas contains all replicas.";
                return Err(Error::new(Reason::InvalidReplicaAssignment, text));
            };
            if !self.is_unclean_election_enabled(&topic.name) {
                let text = format!(
                    "Unable to revert partition assignment for {}:{index} because it would require \
                     an unclean leader election.",
                    topic.name
                );
                return Err(Error::new(Reason::InvalidReplicaAssignment, text));
            }
            isr = BrokerIds::from([*first]);
        }
        let may_lead = |id| self.may_lead(partition, id);
        let default_directory = |id| self.default_directory(id);
        let change = PartitionChange {
            election: self.election_of(&topic.name),
            isr,
            replicas,
            removing_replicas: BrokerIds::EMPTY,
            adding_replicas: BrokerIds::EMPTY,
            ..self.partition_change(topic, index, partition, &may_lead, &default_directory)
        };
        Ok(change.build().map(MetadataRecord::PartitionChange))
    }
}

impl Image {
    /// Lists running reassignments: those of all topics, or only those of the `wanted` partitions.
    pub fn list_reassignments(
        &self,
        wanted: Option<&[(Str, Vec<i32>)]>,
    ) -> ByTopic<Str, OngoingReassignment> {
        let topics = &self.topics;
        let found: ByTopic<Str, OngoingReassignment> = match wanted {
            None => topics
                .sorted_by_name()
                .into_iter()
                .map(|topic| {
                    let ongoing = topic.partitions().filter_map(|(i, p)| ongoing(i, p));
                    (topic.name.clone(), ongoing.collect())
                })
                .collect(),
            Some(wanted) => wanted
                .iter()
                .filter_map(|(name, indexes)| Some((topics.by_name(name)?, indexes)))
                .map(|(topic, indexes)| {
                    let partitions =
                        indexes.iter().filter_map(|i| Some((*i, topic.partition(*i)?)));
                    let ongoing = partitions.filter_map(|(i, p)| ongoing(i, p));
                    (topic.name.clone(), ongoing.collect())
                })
                .collect(),
        };
        found.into_iter().filter(|(_, ongoing)| !ongoing.is_empty()).collect()
    }
}

fn ongoing(index: i32, partition: &Partition) -> Option<OngoingReassignment> {
    partition.is_reassigning().then(|| OngoingReassignment {
        index,
        replicas: partition.replicas.clone(),
        adding_replicas: partition.adding_replicas.clone(),
        removing_replicas: partition.removing_replicas.clone(),
    })
}

/// A running reassignment counts as completed.
fn replication_factor(partition: &Partition) -> usize {
    let stays = |id: &&i32| !partition.removing_replicas.contains(id);
    if partition.is_reassigning() {
        partition
            .replicas
            .iter()
            .chain(&partition.adding_replicas)
            .filter(stays)
            .collect::<BTreeSet<_>>()
            .len()
    } else {
        partition.replicas.len()
    }
}

/// Refuses a target that changes the number of replicas.
fn check_replication_factor(current: usize, wanted: usize) -> Result<()> {
    if current == wanted {
        return Ok(());
    }
    let text = format!("The replication factor is changed from {current} to {wanted}");
    Err(Error::new(Reason::InvalidReplicationFactor, text))
}
