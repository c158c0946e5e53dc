//! Elects the longest log when all replicas of a partition may have lost records.
//!
//! After a power loss, or a restore of a directory, the ISR and the ELR can both be empty. Apache
//! Kafka then elects the last leader, even if its log is now the shortest, and the other replicas
//! truncate what it lacks. Here brokers report the ends of such logs (the idea of KIP-966's unclean
//! recovery). Where the last leader is a broker of Apache Kafka, which does not, its rule stays.

use std::collections::BTreeMap;

use config::{FlushBeforeAck, Value};
use wire::Uuid;
use wire::stored::metadata::{MetadataRecord, PartitionChangeRecord};

use super::leadership::BrokerChange;
use super::partition_change::Election;
use super::{Controller, Millis};
use crate::ids::BrokerIds;
use crate::image::{BrokerRegistration, Partition, ResourceType, Topic, TrashedTopic};
use crate::{CopyReport, LogEnd, LogReport};

const FLUSH_BEFORE_ACK: &str = "log.flush.before.ack";

/// The last reports of each broker, in memory only; `None` for a broker that does not report.
#[derive(Clone, Debug, Default)]
pub(super) struct LogReports(BTreeMap<i32, Option<Reports>>);

type Reports = BTreeMap<(Uuid, i32), Reported>;

#[derive(Clone, Copy, Debug)]
struct Reported {
    leader_epoch: i32,
    end: LogEnd,
    since: Millis,
}

impl LogReports {
    /// Drops the reports of a broker that has restarted or left.
    pub(super) fn forget(&mut self, broker_id: i32) {
        self.0.remove(&broker_id);
    }

    /// Replaces the reports of a broker. Returns whether these are its first.
    pub(super) fn note(&mut self, id: i32, reports: Option<&[LogReport]>, now: Millis) -> bool {
        let before = self.0.remove(&id);
        let entry = |report: &LogReport| {
            let (key, leader_epoch) = ((report.topic_id, report.index), report.leader_epoch);
            let known = before.as_ref().and_then(|before| before.as_ref()?.get(&key));
            let same = known.filter(|known| known.leader_epoch == leader_epoch);
            let since = same.map_or(now, |same| same.since);
            (key, Reported { leader_epoch, end: report.end, since })
        };
        let reports = reports.map(|reports| reports.iter().map(entry).collect());
        self.0.insert(id, reports);
        before.is_none()
    }

    pub(super) fn of_copy(&self, id: i32, topic: &TrashedTopic, index: i32) -> Option<CopyReport> {
        let reported = self.0.get(&id)?.as_ref()?.get(&(topic.id, index))?;
        CopyReport::decode(topic, reported.leader_epoch, reported.end)
    }

    fn never_reports(&self, id: i32) -> bool {
        matches!(self.0.get(&id), Some(None))
    }

    fn of(&self, id: i32, topic: &Topic, index: i32, partition: &Partition) -> Option<Reported> {
        let reported = self.0.get(&id)?.as_ref()?.get(&(topic.id, index))?;
        (reported.leader_epoch == partition.leader_epoch).then_some(*reported)
    }
}

impl Controller {
    /// Tells whether the last leader of a partition must wait for the reports of the others.
    pub(super) fn awaits_log_reports(&self, partition: &Partition) -> bool {
        partition.replicas.len() > 1
            && partition.last_known_elr.iter().all(|id| !self.log_reports.never_reports(*id))
    }

    /// Returns the replica with the longest reported log among those that can lead.
    pub(super) fn longest_log(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
    ) -> Option<i32> {
        if !partition.needs_unclean_recovery() {
            return None;
        }
        // Of equal logs the last one wins, which is the preferred replica.
        let online = partition.replicas.iter().rev().filter(|id| self.may_lead(partition, **id));
        let end = |id: &i32| Some((*id, self.log_reports.of(*id, topic, index, partition)?.end));
        online.filter_map(end).max_by_key(|(_, end)| *end).map(|(id, _)| id)
    }

    /// Elects leaders for the partitions that this broker's heartbeat has made ready.
    pub(super) fn unclean_recovery_records(
        &self,
        broker: &BrokerRegistration,
        is_first_heartbeat: bool,
        now: Millis,
    ) -> Vec<MetadataRecord> {
        let Some(Some(reports)) = self.log_reports.0.get(&broker.id) else {
            // Until now this controller expected reports of it.
            let mut records = Vec::new();
            if is_first_heartbeat && !broker.fenced {
                let was_leader = |_: &Topic, _, partition: &Partition| {
                    partition.needs_unclean_recovery()
                        && partition.last_known_elr.contains(&broker.id)
                };
                self.leader_and_isr_updates(BrokerChange::default(), was_leader, &mut records);
            }
            return records;
        };
        let mut records = Vec::new();
        for (topic_id, index) in reports.keys() {
            if let Some(topic) = self.image.topics.by_id(*topic_id)
                && let Some(partition) = topic.partition(*index)
                && self.is_ready_to_recover(topic, *index, partition, now)
            {
                self.recover(topic, *index, partition, &mut records);
            }
        }
        records
    }

    /// A log that has every committed record becomes eligible first, so that its election is clean.
    fn recover(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
        records: &mut Vec<MetadataRecord>,
    ) {
        let Some(leader) = self.complete_log(topic, index, partition) else {
            return records.extend(self.election_record(
                topic,
                index,
                partition,
                Election::Unclean,
            ));
        };
        records.push(MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id: topic.id,
            partition_id: index,
            eligible_leader_replicas: Some(vec![leader]),
            ..PartitionChangeRecord::default()
        }));
        let mut eligible = partition.clone();
        eligible.eligible_leader_replicas = BrokerIds::from([leader]);
        records.extend(self.election_record(topic, index, &eligible, Election::Online));
    }

    /// The longest log, if committed records were flushed and no replica is missing from the comparison.
    fn complete_log(&self, topic: &Topic, index: i32, partition: &Partition) -> Option<i32> {
        let end = |id: &i32| Some(self.log_reports.of(*id, topic, index, partition)?.end);
        let longest = self.longest_log(topic, index, partition)?;
        let best = end(&longest)?;
        // An empty log may be on a new disk, in place of the one that had the last records.
        let is_compared = |it: LogEnd| it <= best && (it.offset > 0 || best.offset == 0);
        let is_complete = self.flush_before_ack(&topic.name) != FlushBeforeAck::NoReplica
            && partition.replicas.iter().all(|id| end(id).is_some_and(is_compared));
        is_complete.then_some(longest)
    }

    fn is_ready_to_recover(
        &self,
        topic: &Topic,
        index: i32,
        partition: &Partition,
        now: Millis,
    ) -> bool {
        let Some(longest) = self.longest_log(topic, index, partition) else { return false };
        let report = |id: i32| self.log_reports.of(id, topic, index, partition);
        let best = report(longest).map(|report| report.end);
        let is_not_longer = |id: &i32| report(*id).is_some_and(|report| Some(report.end) <= best);
        let cannot_report = |id: &i32| {
            self.log_reports.never_reports(*id) || self.image.cluster.broker(*id).is_none()
        };
        if partition.replicas.iter().all(|id| is_not_longer(id) || cannot_report(id)) {
            return self.awaits_log_reports(partition);
        }
        let since = partition.replicas.iter().filter_map(|id| Some(report(*id)?.since)).min();
        let timeout = self.settings.unclean_recovery_timeout_ms();
        let mut last_leaders = partition.last_known_elr.iter().filter(|id| is_not_longer(id));
        let are_enough = if self.waits_for_flushed_records(&topic.name) {
            // A leader may have lost power before its first flush, or was down when it was elected.
            // One whose disk has a record of the last leadership has flushed all that was committed.
            let has_flushed = |it: Reported| it.end.epoch + 1 == partition.leader_epoch;
            last_leaders.any(|id| report(*id).is_some_and(has_flushed))
        } else {
            // An acknowledged record was on min.insync.replicas logs, so it was on one of these.
            let compared = partition.replicas.iter().filter(|id| is_not_longer(id)).count();
            compared + self.effective_min_isr(&topic.name, partition) > partition.replicas.len()
                || last_leaders.next().is_some()
        };
        are_enough && since.is_some_and(|since| now.saturating_sub(since) >= timeout)
    }

    /// Whether a committed record may be on a single disk, and the user has set no limit on the wait for
    /// it.
    fn waits_for_flushed_records(&self, topic: &str) -> bool {
        self.flush_before_ack(topic) == FlushBeforeAck::Leader
            && self.settings.server.static_config().get("unclean.recovery.timeout.ms").is_none()
    }

    /// Who flushes a topic's records. The brokers are taken to have this node's `log.flush.before.ack`.
    fn flush_before_ack(&self, topic: &str) -> FlushBeforeAck {
        if topic == system_topics::REMOTE_LOG_METADATA
            || self.system_topic_names().holds_definitions(topic)
            || self.topic_config(topic, "flush.messages") == Some(Value::Long(1))
        {
            return FlushBeforeAck::InSyncReplicas;
        }
        let dynamic = self.image.configs.of(ResourceType::Broker, "");
        let value = dynamic.and_then(|it| FlushBeforeAck::parse(it.get(FLUSH_BEFORE_ACK)?));
        value.unwrap_or(self.settings.server.log_manager.flush_before_ack)
    }
}
