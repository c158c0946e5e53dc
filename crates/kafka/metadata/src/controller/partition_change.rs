//! Builds the record for one change of a partition: election, ISR and ELR, and reassignment.

use std::collections::BTreeSet;

use wire::Uuid;
use wire::stored::metadata::PartitionChangeRecord;

use super::reassignment::Reassignment;
use crate::ids::{BrokerIds, Directories, NO_LEADER};
use crate::image::{ClusterImage, LeaderRecoveryState, NO_LEADER_CHANGE, Partition};
use crate::record_version::RecordOptions;

/// The replicas that may be elected. A demoted broker is the last choice among those in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// Keeps the current leader if it may still lead, else takes the first in-sync replica.
    Online,
    /// Takes the preferred replica if it is in sync, else acts like `Online`, but also replaces a
    /// demoted leader.
    Preferred,
    /// Acts like `Online`, but takes any live replica if none is in sync (kafka-semantics 58).
    Unclean,
}

/// The intended state of a partition. It starts equal to the present one; the caller sets the
/// fields that must change and then calls `build`.
pub(super) struct PartitionChange<'a> {
    pub(super) topic_id: Uuid,
    pub(super) index: i32,
    pub(super) partition: &'a Partition,
    pub(super) cluster: &'a ClusterImage,
    pub(super) options: RecordOptions,
    pub(super) min_isr: usize,
    /// Tells whether a broker is alive and the log directory of its replica is online.
    pub(super) is_acceptable_leader: &'a dyn Fn(i32) -> bool,
    /// Returns the log directory for a new replica.
    pub(super) default_directory: &'a dyn Fn(i32) -> Uuid,
    pub(super) election: Election,
    pub(super) isr: BrokerIds,
    pub(super) replicas: BrokerIds,
    pub(super) removing_replicas: BrokerIds,
    pub(super) adding_replicas: BrokerIds,
    pub(super) leader_recovery_state: LeaderRecoveryState,
    /// A broker that restarted after an unclean shutdown: it may have lost records.
    pub(super) unclean_shutdown: Option<i32>,
    /// The log directory that a broker reports for its replica.
    pub(super) directory: Option<(i32, Uuid)>,
    /// True if the last leader gets no precedence over logs that may be longer.
    pub(super) awaits_log_reports: bool,
    /// The best choice for an unclean election, if brokers have reported their logs.
    pub(super) longest_log: Option<i32>,
}

struct Elected {
    leader: i32,
    unclean: bool,
}

impl PartitionChange<'_> {
    /// Returns the record that makes the change, or `None` if nothing changes.
    pub(super) fn build(mut self) -> Option<PartitionChangeRecord> {
        let mut record = PartitionChangeRecord {
            topic_id: self.topic_id,
            partition_id: self.index,
            ..PartitionChangeRecord::default()
        };
        self.complete_reassignment();
        let mut elr = self.eligible_leader_replicas();
        self.elect(&mut elr, &mut record);
        self.bump_leader_epoch_for_removed_replicas(&mut record);
        // An unclean election has already set the ISR; after it no replica is an eligible leader.
        let was_unclean = record.isr.is_some();
        if was_unclean || !self.options.is_elr_enabled {
            elr = BrokerIds::EMPTY;
        }
        record.eligible_leader_replicas = changed(&elr, &self.partition.eligible_leader_replicas);
        let may_be_empty = self.options.is_elr_enabled;
        if !was_unclean && (may_be_empty || !self.isr.is_empty()) {
            record.isr = changed(&self.isr, &self.partition.isr);
        }
        self.bump_leader_epoch_for_shrunk_isr(&mut record);
        self.note_last_known_leader(&mut record);
        self.assign(&mut record);
        if self.leader_recovery_state != self.partition.leader_recovery_state {
            record.leader_recovery_state = self.leader_recovery_state.value();
        }
        (!is_no_op(&record)).then_some(record)
    }

    fn complete_reassignment(&mut self) {
        let reassignment = Reassignment {
            removing: &self.removing_replicas,
            adding: &self.adding_replicas,
            replicas: &self.replicas,
        };
        if let Some((replicas, isr)) = reassignment.completed(&self.isr) {
            self.replicas = replicas;
            self.isr = isr;
            self.removing_replicas = BrokerIds::EMPTY;
            self.adding_replicas = BrokerIds::EMPTY;
        }
    }

    /// Adds the replicas that leave an ISR below its minimum size. They have all committed records,
    /// because nothing was committed after they left (kafka-semantics 55).
    fn eligible_leader_replicas(&self) -> BrokerIds {
        let current = &self.partition.eligible_leader_replicas;
        if !self.options.is_elr_enabled {
            return current.clone();
        }
        if self.isr.len() >= self.min_isr {
            return BrokerIds::EMPTY;
        }
        // If the minimum has fallen since they became eligible, records were committed without them.
        let are_current_valid = self.partition.isr.len() < self.min_isr;
        let current = current.iter().filter(|_| are_current_valid);
        let candidates: BTreeSet<i32> = current.chain(&self.partition.isr).copied().collect();
        let is_eligible = |id: &i32| !self.isr.contains(id) && self.unclean_shutdown != Some(*id);
        candidates.into_iter().filter(is_eligible).collect()
    }

    fn elect(&mut self, elr: &mut BrokerIds, record: &mut PartitionChangeRecord) {
        let Elected { leader, unclean } = self.choose_leader(elr);
        if leader == self.partition.leader {
            return;
        }
        if elr.contains(&leader) {
            self.isr = BrokerIds::from([leader]);
            *elr = elr.without(leader);
        }
        record.leader = leader;
        if unclean {
            // The records that only other replicas have are lost.
            record.isr = Some(vec![leader]);
            if self.partition.leader_recovery_state != LeaderRecoveryState::Recovering {
                record.leader_recovery_state = LeaderRecoveryState::Recovering.value();
            }
        }
    }

    fn choose_leader(&self, elr: &BrokerIds) -> Elected {
        let clean = |leader| Elected { leader, unclean: false };
        let is_valid = |id: i32| {
            let has_records = self.isr.contains(&id) || (self.isr.is_empty() && elr.contains(&id));
            has_records && (self.is_acceptable_leader)(id)
        };
        let (current, is_preferred) = (self.partition.leader, self.election == Election::Preferred);
        if !is_preferred && is_valid(current) {
            return clean(current);
        }
        let preferred = self.replicas.first().copied().filter(|_| is_preferred);
        let others = || [current].into_iter().chain(self.replicas.iter().copied());
        let favored =
            preferred.into_iter().chain(others()).filter(|id| !self.cluster.is_demoted(*id));
        if let Some(id) = favored.chain(others()).find(|id| is_valid(*id)) {
            return clean(id);
        }
        let is_unclean = self.election == Election::Unclean;
        let longest = self.longest_log.filter(|id| is_unclean && (self.is_acceptable_leader)(*id));
        let last = self.last_known_leader(elr).filter(|_| is_unclean || !self.awaits_log_reports);
        if let Some(leader) = longest.or(last) {
            return Elected { leader, unclean: true };
        }
        let is_alive = |id: &i32| (self.is_acceptable_leader)(*id);
        match self.replicas.iter().copied().find(is_alive) {
            Some(leader) if is_unclean => Elected { leader, unclean: true },
            _ => clean(NO_LEADER),
        }
    }

    /// Keeps the last leader while no replica is in sync or eligible: it is the best candidate
    /// (kafka-semantics 57).
    fn last_known_leader(&self, elr: &BrokerIds) -> Option<i32> {
        let nobody_else = self.options.is_elr_enabled && elr.is_empty() && self.isr.is_empty();
        // A change of `min.insync.replicas` clears the last leader, but a sole replica was it.
        match (&*self.partition.last_known_elr, &*self.partition.replicas) {
            ([leader], _) | ([], [leader]) if nobody_else => {
                Some(*leader).filter(|leader| (self.is_acceptable_leader)(*leader))
            }
            _ => None,
        }
    }

    /// Raises the leader epoch when a replica is removed, so that it cannot fetch any more with the
    /// old one (kafka-semantics 51).
    fn bump_leader_epoch_for_removed_replicas(&self, record: &mut PartitionChangeRecord) {
        let keeps_all = self.replicas.contains_all(&self.partition.replicas);
        if record.leader == NO_LEADER_CHANGE && !keeps_all {
            record.leader = self.partition.leader;
        }
    }

    /// Raises the leader epoch when the ISR shrinks: brokers before 3.6 notice the change only by a
    /// new epoch.
    fn bump_leader_epoch_for_shrunk_isr(&self, record: &mut PartitionChangeRecord) {
        let version = self.options.metadata_version;
        if !version.is_leader_epoch_bump_required_on_isr_shrink()
            || record.leader != NO_LEADER_CHANGE
        {
            return;
        }
        if let Some(isr) = &record.isr
            && !BrokerIds::from(isr).contains_all(&self.partition.isr)
        {
            record.leader = self.partition.leader;
        }
    }

    fn note_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.options.is_elr_enabled {
            return;
        }
        let is_known = !self.partition.last_known_elr.is_empty();
        if record.leader == NO_LEADER && !is_known {
            record.last_known_elr = Some(vec![self.partition.leader]);
        } else if record.leader >= 0 && is_known {
            record.last_known_elr = Some(Vec::new());
        }
    }

    fn assign(&self, record: &mut PartitionChangeRecord) {
        if !self.replicas.is_empty() {
            if self.options.metadata_version.is_directory_assignment_supported() {
                let directories: Directories =
                    self.replicas.iter().map(|id| self.directory_of(*id)).collect();
                if directories != self.partition.directories {
                    record.directories = Some(directories.to_vec());
                }
            }
            record.replicas = changed(&self.replicas, &self.partition.replicas);
        }
        record.removing_replicas =
            changed(&self.removing_replicas, &self.partition.removing_replicas);
        record.adding_replicas = changed(&self.adding_replicas, &self.partition.adding_replicas);
    }

    fn directory_of(&self, replica: i32) -> Uuid {
        match self.directory {
            Some((id, directory)) if id == replica => directory,
            _ => self
                .partition
                .directory(replica)
                .unwrap_or_else(|| (self.default_directory)(replica)),
        }
    }
}

fn changed(target: &BrokerIds, current: &BrokerIds) -> Option<Vec<i32>> {
    (target != current).then(|| target.to_vec())
}

fn is_no_op(record: &PartitionChangeRecord) -> bool {
    let nothing = PartitionChangeRecord {
        topic_id: record.topic_id,
        partition_id: record.partition_id,
        ..PartitionChangeRecord::default()
    };
    *record == nothing
}
