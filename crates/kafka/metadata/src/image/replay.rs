//! Applies one record to an image, both when the log is loaded and while the cluster runs.

use std::sync::Arc;

use wire::Uuid;
use wire::stored::metadata::{ConfigRecord, MetadataRecord, PartitionChangeRecord};

use super::{
    ConfigResource, Image, LeaderRecoveryState, Partition, QuotaEntity, ScramImage, Topic,
};
use crate::error::{ReplayError, Result};

/// The change that a record made, for [`crate::Delta`] to collect.
#[derive(Debug)]
pub(crate) enum Replayed {
    /// No driver acts on this change.
    Nothing,
    Features,
    Broker(i32),
    Controller(i32),
    TopicCreated(Uuid),
    /// The deleted topic, and its configurations if it had any.
    TopicRemoved(Arc<Topic>, Option<ConfigResource>),
    /// A changed partition, and the kind of election that chose its leader.
    Partition {
        topic_id: Uuid,
        index: i32,
        election: Election,
    },
    /// The partitions that lost their eligible leader replicas.
    ElrCleared(Vec<(Uuid, i32)>),
    Config(ConfigResource),
    ClientQuota(QuotaEntity),
    ProducerIds,
    Acl(Uuid),
    Scram,
    DelegationTokens,
    Trash,
    ClusterSettings,
}

/// The kind of election in a change, for the metrics that count them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// The leader came from the ISR, or there was no election.
    Ordinary,
    /// The leader came from the eligible leader replicas.
    EligibleLeaderReplica,
    /// The leader came from outside both, so records may be lost.
    Unclean,
}

impl Image {
    /// Applies the record at `offset` in place. Clones of the image do not change.
    pub(crate) fn replay(&mut self, offset: i64, record: &MetadataRecord) -> Result<Replayed> {
        match record {
            MetadataRecord::RegisterBroker(record) => {
                Arc::make_mut(&mut self.cluster).register_broker(record, offset);
                Ok(Replayed::Broker(record.broker_id))
            }
            MetadataRecord::UnregisterBroker(record) => {
                let cluster = Arc::make_mut(&mut self.cluster);
                cluster.unregister_broker(record.broker_id, record.broker_epoch)?;
                Ok(Replayed::Broker(record.broker_id))
            }
            MetadataRecord::FenceBroker(record) => {
                Arc::make_mut(&mut self.cluster).set_fenced(record.id, record.epoch, true)?;
                Ok(Replayed::Broker(record.id))
            }
            MetadataRecord::UnfenceBroker(record) => {
                Arc::make_mut(&mut self.cluster).set_fenced(record.id, record.epoch, false)?;
                Ok(Replayed::Broker(record.id))
            }
            MetadataRecord::BrokerRegistrationChange(record) => {
                Arc::make_mut(&mut self.cluster).change_broker(record)?;
                Ok(Replayed::Broker(record.broker_id))
            }
            MetadataRecord::RegisterController(record) => {
                Arc::make_mut(&mut self.cluster).register_controller(record);
                Ok(Replayed::Controller(record.controller_id))
            }
            MetadataRecord::UnregisterController(record) => {
                Arc::make_mut(&mut self.cluster).unregister_controller(record.controller_id);
                Ok(Replayed::Controller(record.controller_id))
            }
            MetadataRecord::FeatureLevel(record) => {
                Arc::make_mut(&mut self.features).replay(record)?;
                Ok(Replayed::Features)
            }
            MetadataRecord::ProducerIds(record) => {
                self.next_producer_id = Some(record.next_producer_id);
                Ok(Replayed::ProducerIds)
            }
            MetadataRecord::Topic(_)
            | MetadataRecord::RemoveTopic(_)
            | MetadataRecord::Partition(_)
            | MetadataRecord::PartitionChange(_)
            | MetadataRecord::ClearElr(_) => self.replay_topic(record),
            MetadataRecord::Config(record) => self.replay_config(record),
            MetadataRecord::ClientQuota(record) => {
                let quotas = Arc::make_mut(&mut self.client_quotas);
                Ok(Replayed::ClientQuota(quotas.replay(record)))
            }
            MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::RemoveDelegationToken(_) => self.replay_security(record),
            MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => Ok(Replayed::Nothing),
        }
    }

    fn replay_config(&mut self, record: &ConfigRecord) -> Result<Replayed> {
        if let Some(user) = ScramImage::user_of(record) {
            Arc::make_mut(&mut self.scram).replay_id(user, record.value.as_deref());
            return Ok(Replayed::Scram);
        }
        if let Some(user) = super::DisabledUsers::user_of(record) {
            Arc::make_mut(&mut self.scram).disabled.replay(user, record.value.as_deref());
            return Ok(Replayed::Scram);
        }
        if let Some(user) = super::RevokedCertificates::user_of(record) {
            let revoked = &mut Arc::make_mut(&mut self.scram).revoked_certificates;
            revoked.replay(user, record.value.as_deref());
            return Ok(Replayed::Scram);
        }
        if let Some(replayed) = self.replay_mark(record) {
            return Ok(replayed);
        }
        if super::ClusterSettingsImage::stores(record) {
            Arc::make_mut(&mut self.cluster_settings).replay(record);
            return Ok(Replayed::ClusterSettings);
        }
        if let Some((kind, id)) = super::Demotion::of(record) {
            Arc::make_mut(&mut self.cluster).replay_demotion(kind, id, record.value.as_ref());
            return Ok(Replayed::Broker(id));
        }
        if let Some((id, field)) = super::TrashImage::field_of(record) {
            Arc::make_mut(&mut self.trash).replay(id, field, record.value.as_ref());
            return Ok(Replayed::Trash);
        }
        if let Some((id, index)) = super::TrashedRecordsImage::key_of(record) {
            Arc::make_mut(&mut self.trashed_records).replay(id, index, record.value.as_deref());
            return Ok(Replayed::Trash);
        }
        let changed = self.configs.replay(record)?;
        if let Some((tenant, _)) = config::tenant::split(&record.name) {
            Arc::make_mut(&mut self.tenants).refresh(tenant, &self.configs);
        }
        Ok(changed.map_or(Replayed::Nothing, Replayed::Config))
    }

    fn replay_topic(&mut self, record: &MetadataRecord) -> Result<Replayed> {
        match record {
            MetadataRecord::Topic(record) => {
                self.topics.create(record.name.detach(), record.topic_id)?;
                Ok(Replayed::TopicCreated(record.topic_id))
            }
            MetadataRecord::RemoveTopic(record) => {
                let topic = self.topics.remove(record.topic_id)?;
                let configs = self.configs.remove_topic(&topic.name);
                Ok(Replayed::TopicRemoved(topic, configs))
            }
            MetadataRecord::Partition(record) => {
                let partition = Partition::from_record(record)?;
                let (topic_id, index) = (record.topic_id, record.partition_id);
                self.topics.set_partition(topic_id, index, partition)?;
                Ok(Replayed::Partition { topic_id, index, election: Election::Ordinary })
            }
            MetadataRecord::PartitionChange(record) => self.change_partition(record),
            MetadataRecord::ClearElr(record) => self.clear_elr(&record.topic_name),
            _ => Ok(Replayed::Nothing),
        }
    }

    fn change_partition(&mut self, record: &PartitionChangeRecord) -> Result<Replayed> {
        let (topic_id, index) = (record.topic_id, record.partition_id);
        let topic = self.topics.by_id(topic_id).ok_or(ReplayError::UnknownTopicId(topic_id))?;
        let unknown = ReplayError::UnknownPartition { topic_id, index };
        let before = topic.partition(index).ok_or(unknown)?;
        let election = if record.leader_recovery_state == LeaderRecoveryState::Recovering.value() {
            Election::Unclean
        } else if before.eligible_leader_replicas.contains(&record.leader) {
            Election::EligibleLeaderReplica
        } else {
            Election::Ordinary
        };
        let after = before.merge(record)?;
        self.topics.set_partition(topic_id, index, after)?;
        Ok(Replayed::Partition { topic_id, index, election })
    }

    /// Clears the eligible leader replicas of a topic, or of all topics for the empty name. A new
    /// `min.insync.replicas` makes them invalid (kafka-semantics 59).
    fn clear_elr(&mut self, name: &str) -> Result<Replayed> {
        let topics: Vec<Arc<Topic>> = if name.is_empty() {
            self.topics.iter().cloned().collect()
        } else {
            let topic = self.topics.by_name(name).cloned();
            vec![topic.ok_or_else(|| ReplayError::UnknownTopicName(name.to_owned()))?]
        };
        let clear = PartitionChangeRecord {
            eligible_leader_replicas: Some(Vec::new()),
            last_known_elr: Some(Vec::new()),
            ..PartitionChangeRecord::default()
        };
        let mut cleared = Vec::new();
        for topic in topics {
            for (index, partition) in topic.partitions() {
                let (elr, last) = (&partition.eligible_leader_replicas, &partition.last_known_elr);
                if !elr.is_empty() || !last.is_empty() {
                    self.topics.set_partition(topic.id, index, partition.merge(&clear)?)?;
                    cleared.push((topic.id, index));
                }
            }
        }
        Ok(Replayed::ElrCleared(cleared))
    }

    fn replay_security(&mut self, record: &MetadataRecord) -> Result<Replayed> {
        match record {
            MetadataRecord::AccessControlEntry(record) => {
                Arc::make_mut(&mut self.acls).replay(record);
                Ok(Replayed::Acl(record.id))
            }
            MetadataRecord::RemoveAccessControlEntry(record) => {
                Arc::make_mut(&mut self.acls).replay_removal(record)?;
                Ok(Replayed::Acl(record.id))
            }
            MetadataRecord::UserScramCredential(record) => {
                Arc::make_mut(&mut self.scram).replay(record)?;
                Ok(Replayed::Scram)
            }
            MetadataRecord::RemoveUserScramCredential(record) => {
                let scram = Arc::make_mut(&mut self.scram);
                scram.replay_removal(record.mechanism, &record.name);
                Ok(Replayed::Scram)
            }
            MetadataRecord::DelegationToken(record) => {
                Arc::make_mut(&mut self.delegation_tokens).replay(record);
                Ok(Replayed::DelegationTokens)
            }
            MetadataRecord::RemoveDelegationToken(record) => {
                Arc::make_mut(&mut self.delegation_tokens).replay_removal(&record.token_id);
                Ok(Replayed::DelegationTokens)
            }
            _ => Ok(Replayed::Nothing),
        }
    }
}
