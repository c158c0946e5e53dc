//! AssignReplicasToDirs: brokers report the log directories of their replicas (KIP-858).

use std::collections::BTreeSet;
use std::sync::Arc;

use wire::Uuid;

use super::error::{Error, Reason, Result};
use super::leadership::BrokerChange;
use super::partition_change::PartitionChange;
use super::{ByTopic, Controller, Decision};
use crate::image::{Partition, Topic};
use wire::stored::metadata::MetadataRecord;

/// A broker's report of its replicas' log directories.
#[derive(Clone, Debug)]
pub struct AssignReplicas {
    pub broker_id: i32,
    pub broker_epoch: i64,
    pub directories: Vec<(Uuid, ByTopic<Uuid, i32>)>,
}

/// The result for each replica, by log directory and topic.
pub type AssignReplicasResult = Vec<(Uuid, ByTopic<Uuid, (i32, Result<(), Reason>)>)>;

impl Controller {
    /// Records the log directories of replicas.
    ///
    /// A replica in a directory that is not online loses leadership and leaves the ISR.
    ///
    /// # Errors
    /// `UnsupportedVersion` below metadata.version 3.7, `StaleBrokerEpoch`.
    pub fn assign_replicas(
        &self,
        request: &AssignReplicas,
    ) -> Result<Decision<AssignReplicasResult>> {
        if !self.metadata_version().is_directory_assignment_supported() {
            let text = "Directory assignment is not supported yet.";
            return Err(Error::new(Reason::UnsupportedVersion, text));
        }
        let broker = self.check_broker_epoch(request.broker_id, request.broker_epoch)?;
        let mut records = Vec::new();
        let mut offline = BTreeSet::new();
        let mut results = Vec::with_capacity(request.directories.len());
        for (directory, topics) in &request.directories {
            let is_online = broker.has_online_directory(*directory);
            let mut of_directory = Vec::with_capacity(topics.len());
            for (topic_id, indexes) in topics {
                let of_topic = indexes.iter().map(|index| {
                    let to = (*directory, is_online);
                    let record = self.assign(broker.id, to, *topic_id, *index);
                    let result = record.map(|record| {
                        records.extend(record);
                        if !is_online {
                            offline.insert((*topic_id, *index));
                        }
                    });
                    (*index, result)
                });
                of_directory.push((*topic_id, of_topic.collect()));
            }
            results.push((*directory, of_directory));
        }
        let in_offline = |topic: &Topic, index, _: &Partition| offline.contains(&(topic.id, index));
        if !offline.is_empty() {
            let removed = BrokerChange::removed(broker.id);
            self.leader_and_isr_updates(removed, in_offline, &mut records);
        }
        Ok(Decision::of(records, results))
    }

    fn assign(
        &self,
        broker_id: i32,
        (directory, is_online): (Uuid, bool),
        topic_id: Uuid,
        index: i32,
    ) -> Result<Option<MetadataRecord>, Reason> {
        let topic: &Arc<Topic> = self.image.topics.by_id(topic_id).ok_or(Reason::UnknownTopicId)?;
        let partition = topic.partition(index).ok_or(Reason::UnknownTopicOrPartition)?;
        if !partition.replicas.contains(&broker_id) {
            return Err(Reason::NotLeaderOrFollower);
        }
        // A replica that was in a lost directory may lead from the one it is in now.
        let may_lead = |id| {
            if id == broker_id && is_online {
                self.image.cluster.is_active(id)
            } else {
                self.may_lead(partition, id)
            }
        };
        let default_directory = |id| self.default_directory(id);
        let change = PartitionChange {
            directory: Some((broker_id, directory)),
            ..self.partition_change(topic, index, partition, &may_lead, &default_directory)
        };
        Ok(change.build().map(MetadataRecord::PartitionChange))
    }
}
