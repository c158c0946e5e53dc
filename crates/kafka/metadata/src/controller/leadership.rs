//! Changes leaders and in-sync replicas when brokers start, stop or fail.

use wire::Uuid;
use wire::stored::metadata::{
    BrokerRegistrationChangeRecord, MetadataRecord, UnregisterBrokerRecord,
};

use super::Controller;
use super::partition_change::{Election, PartitionChange};
use crate::ids::{BrokerIds, NO_LEADER};
use crate::image::{BrokerRegistration, Partition, ResourceType, Topic};

/// A broker that starts or stops, before the image shows it.
#[derive(Clone, Copy, Default)]
pub(super) struct BrokerChange {
    /// This broker leaves every ISR and leads nothing.
    pub(super) removed: Option<i32>,
    /// This broker may lead although the image still shows it as fenced.
    pub(super) added: Option<i32>,
    /// This broker leaves every ISR and ELR: it may have lost records.
    pub(super) unclean_shutdown: Option<i32>,
}

impl BrokerChange {
    pub(super) fn removed(broker: i32) -> Self {
        Self { removed: Some(broker), ..Self::default() }
    }
}

/// Tells which brokers may lead, and where a new replica is.
type Acceptable<'a> = (&'a dyn Fn(i32) -> bool, &'a dyn Fn(i32) -> Uuid);

/// What the settings of a topic say about its leaders.
#[derive(Clone, Copy)]
struct TopicRules {
    /// Not capped at the replication factor.
    min_isr: usize,
    election: Election,
}

impl Controller {
    /// Starts a change of a partition; it has no effect yet.
    pub(super) fn partition_change<'a>(
        &'a self,
        topic: &Topic,
        index: i32,
        partition: &'a Partition,
        is_acceptable_leader: &'a dyn Fn(i32) -> bool,
        default_directory: &'a dyn Fn(i32) -> Uuid,
    ) -> PartitionChange<'a> {
        let min_isr = self.effective_min_isr(&topic.name, partition);
        let acceptable = (is_acceptable_leader, default_directory);
        self.partition_change_under(min_isr, topic, index, partition, acceptable)
    }

    /// Does the same where the topic's effective `min.insync.replicas` is known.
    fn partition_change_under<'a>(
        &'a self,
        min_isr: usize,
        topic: &Topic,
        index: i32,
        partition: &'a Partition,
        (is_acceptable_leader, default_directory): Acceptable<'a>,
    ) -> PartitionChange<'a> {
        PartitionChange {
            topic_id: topic.id,
            index,
            partition,
            cluster: &self.image.cluster,
            options: self.image.features.record_options(),
            min_isr,
            is_acceptable_leader,
            default_directory,
            election: Election::Online,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing_replicas: partition.removing_replicas.clone(),
            adding_replicas: partition.adding_replicas.clone(),
            leader_recovery_state: partition.leader_recovery_state,
            unclean_shutdown: None,
            directory: None,
            awaits_log_reports: self.awaits_log_reports(partition),
            longest_log: self.longest_log(topic, index, partition),
        }
    }

    /// Tells whether a broker is active and the log directory of its replica is online.
    pub(super) fn may_lead(&self, partition: &Partition, broker: i32) -> bool {
        self.image.cluster.is_active(broker) && self.has_online_replica(partition, broker)
    }

    fn has_online_replica(&self, partition: &Partition, broker: i32) -> bool {
        let registration = self.image.cluster.broker(broker);
        registration
            .zip(partition.directory(broker))
            .is_some_and(|(registration, directory)| registration.has_online_directory(directory))
    }

    /// Returns the kind of election that a topic allows when no replica is in sync.
    pub(super) fn election_of(&self, topic: &str) -> Election {
        if self.is_unclean_election_enabled(topic) { Election::Unclean } else { Election::Online }
    }

    /// Returns new leaders and ISRs for the partitions for which `selects` is true (kafka-semantics
    /// 62).
    pub(super) fn leader_and_isr_updates(
        &self,
        change: BrokerChange,
        selects: impl Fn(&Topic, i32, &Partition) -> bool,
        records: &mut Vec<MetadataRecord>,
    ) {
        // A broker may have a hundred thousand partitions. To look for settings takes longer than
        // anything else here, and most topics have none of their own.
        let mut common = None;
        for topic in self.image.topics.iter() {
            let mut rules = None;
            for (index, partition) in topic.partitions() {
                if selects(topic, index, partition) {
                    let rules =
                        *rules.get_or_insert_with(|| self.rules_of(&topic.name, &mut common));
                    records
                        .extend(self.leader_and_isr_update(change, topic, index, partition, rules));
                }
            }
        }
    }

    /// Returns the rules of a topic. `common` has those of topics without settings of their own, once
    /// they are known.
    fn rules_of(&self, topic: &str, common: &mut Option<TopicRules>) -> TopicRules {
        let rules = || TopicRules {
            min_isr: self.configured_min_isr(topic),
            election: self.election_of(topic),
        };
        match self.image.configs.of(ResourceType::Topic, topic) {
            Some(_) => rules(),
            None => *common.get_or_insert_with(rules),
        }
    }

    fn leader_and_isr_update(
        &self,
        change: BrokerChange,
        topic: &Topic,
        index: i32,
        partition: &Partition,
        rules: TopicRules,
    ) -> Option<MetadataRecord> {
        let may_lead = |id: i32| {
            let gone = change.removed == Some(id) || change.unclean_shutdown == Some(id);
            let is_active = change.added == Some(id) || self.image.cluster.is_active(id);
            !gone && is_active && self.has_online_replica(partition, id)
        };
        let default_directory = |id| self.default_directory(id);
        let gone = [change.removed, change.unclean_shutdown];
        let isr: BrokerIds =
            partition.isr.iter().copied().filter(|id| !gone.contains(&Some(*id))).collect();
        let first = topic.partition(0).unwrap_or(partition);
        let min_isr = self.image.min_isr(&topic.name, partition, rules.min_isr);
        let min_isr = min_isr.min(first.replicas.len());
        let acceptable: Acceptable<'_> = (&may_lead, &default_directory);
        let change = PartitionChange {
            election: rules.election,
            isr,
            unclean_shutdown: change.unclean_shutdown,
            ..self.partition_change_under(min_isr, topic, index, partition, acceptable)
        };
        change.build().map(MetadataRecord::PartitionChange)
    }

    /// Removes a broker from every ISR, then fences it.
    pub(super) fn fence_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        let id = broker.id;
        let in_isr = |_: &Topic, _, partition: &Partition| partition.isr.contains(&id);
        self.leader_and_isr_updates(BrokerChange::removed(id), in_isr, &mut records);
        records.push(MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            fenced: 1,
            ..registration_change(broker)
        }));
        records
    }

    /// Unfences a broker, then makes it the leader of partitions that have none.
    pub(super) fn unfence_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records =
            vec![MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
                fenced: -1,
                ..registration_change(broker)
            })];
        let added = BrokerChange { added: Some(broker.id), ..BrokerChange::default() };
        let leaderless = |_: &Topic, _, partition: &Partition| partition.leader == NO_LEADER;
        self.leader_and_isr_updates(added, leaderless, &mut records);
        records
    }

    /// Marks a broker as shutting down, then removes it from every ISR (kafka-semantics 210).
    pub(super) fn controlled_shutdown_records(
        &self,
        broker: &BrokerRegistration,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        if !broker.in_controlled_shutdown {
            let change = BrokerRegistrationChangeRecord {
                in_controlled_shutdown: 1,
                ..registration_change(broker)
            };
            records.push(MetadataRecord::BrokerRegistrationChange(change));
        }
        let id = broker.id;
        let in_isr = |_: &Topic, _, partition: &Partition| partition.isr.contains(&id);
        self.leader_and_isr_updates(BrokerChange::removed(id), in_isr, &mut records);
        records
    }

    /// Removes a broker from every ISR and ELR, then deletes its registration.
    pub(super) fn unregister_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        let (id, removed) = (broker.id, BrokerChange::removed(broker.id));
        let in_isr = |_: &Topic, _, partition: &Partition| partition.isr.contains(&id);
        self.leader_and_isr_updates(removed, in_isr, &mut records);
        let in_elr = |_: &Topic, _, p: &Partition| p.eligible_leader_replicas.contains(&id);
        self.leader_and_isr_updates(removed, in_elr, &mut records);
        let demotions = self.image.cluster.demotions().filter(|(_, of, _)| *of == id);
        records.extend(demotions.map(|(kind, ..)| kind.record(id, None)));
        records.extend(self.image.cluster_settings.removals_of(id));
        records.push(MetadataRecord::UnregisterBroker(UnregisterBrokerRecord {
            broker_id: id,
            broker_epoch: broker.epoch,
            ..UnregisterBrokerRecord::default()
        }));
        records
    }

    /// Returns the changes that a broker's restart needs, before it registers again
    /// (kafka-semantics 56).
    pub(super) fn shutdown_records(&self, id: i32, is_clean: bool) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        let in_isr = |_: &Topic, _, partition: &Partition| partition.isr.contains(&id);
        if is_clean || !self.image.features.is_elr_enabled() {
            self.leader_and_isr_updates(BrokerChange::removed(id), in_isr, &mut records);
            return records;
        }
        let unclean = BrokerChange { unclean_shutdown: Some(id), ..BrokerChange::default() };
        self.leader_and_isr_updates(unclean, in_isr, &mut records);
        let in_elr = |_: &Topic, _, p: &Partition| p.eligible_leader_replicas.contains(&id);
        self.leader_and_isr_updates(unclean, in_elr, &mut records);
        records
    }

    pub(super) fn has_leaderships(&self, id: i32) -> bool {
        let mut partitions = self.image.topics.iter().flat_map(|topic| topic.partitions());
        partitions.any(|(_, partition)| partition.leader == id)
    }
}

/// Starts a change of a registration; it has no effect yet.
pub(super) fn registration_change(broker: &BrokerRegistration) -> BrokerRegistrationChangeRecord {
    BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        ..BrokerRegistrationChangeRecord::default()
    }
}
