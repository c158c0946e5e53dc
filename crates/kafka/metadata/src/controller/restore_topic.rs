//! Restores a topic from the trash.
//!
//! **Invariant:** the topic is created only after brokers have pinned, recovered and reported their
//! copies. So a replica that has evicted or lost records neither leads nor is in the ISR.

use std::collections::BTreeSet;

use wire::stored::metadata::{MetadataRecord, TopicRecord};
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::renamed_topic::{Grants, Renamer};
use super::tenants::{Counted, TenantUsage};
use super::topic_policy::TopicPolicy;
use super::trash::state_record;
use super::{Controller, Decision, Random};
use crate::CopyReport;
use crate::image::{Partition, TrashState, TrashedPartition, TrashedTopic};

/// After this long, a restore does without the brokers that have not reported.
const REPORT_TIMEOUT_MS: i64 = 60_000;

#[derive(Clone, Debug)]
pub struct RestoreTopic {
    pub id: Uuid,
    pub name: Str,
    pub by: Renamer,
    pub validate_only: bool,
    pub now_ms: i64,
}

/// The outcome of one step of a restore.
#[derive(Debug)]
pub struct RestoreStep {
    pub result: Result<()>,
    /// The brokers that this step has stopped waiting for. Empty unless a broker is faulty.
    pub overdue_brokers: Vec<i32>,
}

impl RestoreStep {
    fn read_only(result: Result<()>) -> Decision<Self> {
        Decision::read_only(Self { result, overdue_brokers: Vec::new() })
    }
}

impl Controller {
    /// Takes the next step of a restore. The result is `RequestTimedOut` until the brokers have
    /// reported; the client then repeats its request. `authorize` gets the topic's old name.
    ///
    /// # Errors
    /// The topic is not in the trash, or cannot have that name.
    pub fn restore_topic(
        &self,
        request: &RestoreTopic,
        authorize: &dyn Fn(&str) -> Result<()>,
        random: &mut dyn Random,
    ) -> Result<Decision<RestoreStep>> {
        let RestoreTopic { id, name, now_ms, .. } = request;
        let is_done = self.image.topics.id(name) == Some(*id);
        let entry = if is_done { self.image.trash.entry(*id) } else { self.image.trash.get(*id) };
        let entry = entry.filter(|it| !self.image.has_lost_tenant(it)).ok_or_else(not_in_trash)?;
        authorize(&entry.name)?;
        if is_done {
            return Ok(RestoreStep::read_only(Ok(())));
        }
        self.check_restore(entry, name, &request.by)?;
        let is_restoring = entry.state == TrashState::Restoring;
        let pending = Error::new(Reason::RequestTimedOut, "The brokers are checking their copies.");
        let has_time = now_ms.saturating_sub(entry.changed_ms) < REPORT_TIMEOUT_MS;
        let awaited = if is_restoring { self.brokers_yet_to_report(entry) } else { Vec::new() };
        if has_time && !awaited.is_empty() {
            return Ok(RestoreStep::read_only(Err(pending)));
        }
        if request.validate_only {
            // An append validates this name before its first change, and will delete the namesake.
            if let Some(namesake) = name.strip_suffix(system_topics::appending::NEW)
                && !is_restoring
                && self.image.topics.id(namesake).is_some()
            {
                self.guard_deletion(namesake)?;
            }
            return Ok(RestoreStep::read_only(Ok(())));
        }
        let (mut records, state, result) = if is_restoring {
            match self.restore_records(entry, name, random) {
                Ok(records) => (records, TrashState::Restored, Ok(())),
                Err(error) => (Vec::new(), TrashState::Deleted, Err(error)),
            }
        } else {
            (Vec::new(), TrashState::Restoring, Err(pending))
        };
        records.push(state_record(entry, state, *now_ms));
        Ok(Decision::atomic(records, RestoreStep { result, overdue_brokers: awaited }))
    }

    fn check_restore(&self, entry: &TrashedTopic, name: &Str, by: &Renamer) -> Result<()> {
        let refuse = |text: String| Err(Error::new(Reason::PolicyViolation, text));
        self.check_new_name(name)?;
        self.check_case(name, &Vec::new())?;
        if let Some(broker) = self.image.broker_without_trash() {
            return refuse(format!(
                "Broker {broker} has no trash: it runs Apache Kafka or an older Ottla."
            ));
        }
        // An append adds and removes a suffix. The brokers' own topics have `__`.
        let original = system_topics::appending::original(&entry.name);
        let is_append =
            system_topics::appending::original(name) == original && !name.starts_with("__");
        if *name != entry.name {
            TopicPolicy::new(self).check_name(name)?;
            let is_system =
                system_topics::find(name).is_some() || name == system_topics::CLUSTER_METADATA;
            if is_system && !is_append {
                return refuse("The new name is that of a system topic.".to_owned());
            }
            if self.holds_secrets(&entry.name) && !self.holds_secrets(name) {
                return refuse(format!(
                    "The topic holds secrets, which only its name protects. Restore it as {original}{}.",
                    system_topics::appending::OLD
                ));
            }
        }
        if self.image.tenant_with_topic(name) != entry.tenant {
            return refuse("A restore cannot move a topic into or out of a tenant.".to_owned());
        }
        // An append that has begun must be able to finish.
        if !is_append {
            self.check_access(&entry.name, name, Grants::Stay, by)?;
        }
        self.check_restored_key(name, &entry.configs)?;
        let added = [(Counted::Topics, 1), (Counted::Partitions, entry.partitions.len())];
        TenantUsage::new(&self.image).add(self.image.tenants.owner(name), &added)
    }

    fn holds_secrets(&self, topic: &str) -> bool {
        self.system_topic_names().holds_secrets(topic)
    }

    pub(super) fn system_topic_names(&self) -> system_topics::Names {
        system_topics::Names::of(|setting| self.settings.server.static_config().get(setting))
    }

    /// Every broker reports partition 0, which shows that its group coordinator knows of the restore.
    fn brokers_yet_to_report(&self, entry: &TrashedTopic) -> Vec<i32> {
        let lacks_report = |id: i32, index| self.log_reports.of_copy(id, entry, index).is_none();
        let brokers = self.image.cluster.brokers.values().map(|it| it.id);
        let mut awaited = BTreeSet::from_iter(brokers.filter(|id| lacks_report(*id, 0)));
        for (index, partition) in (0..).zip(&entry.partitions) {
            awaited.extend(partition.candidates().iter().filter(|id| lacks_report(**id, index)));
        }
        awaited.into_iter().filter(|id| self.image.cluster.is_active(*id)).collect()
    }

    fn restore_records(
        &self,
        entry: &TrashedTopic,
        name: &Str,
        random: &mut dyn Random,
    ) -> Result<Vec<MetadataRecord>> {
        let topic = TopicRecord { name: name.clone(), topic_id: entry.id, ..Default::default() };
        let mut records = vec![MetadataRecord::Topic(topic)];
        records.extend(entry.config_records(name).into_iter().map(MetadataRecord::Config));
        let options = self.image.features.record_options();
        for (index, old) in (0..).zip(&entry.partitions) {
            let Some(partition) = self.restored_partition(entry, index, old) else {
                let causes = self.why_no_copy(entry, index, old);
                let text = format!("No complete copy of partition {index} is available: {causes}.");
                return Err(Error::new(Reason::PolicyViolation, text));
            };
            records.push(MetadataRecord::Partition(partition.to_record(entry.id, index, options)));
        }
        // An append only adds the suffix to the topic's own name.
        let own = system_topics::appending::original(&entry.name);
        // The own name has its ACLs, and a suffixed one may have a DENY that was revoked since.
        if name.as_str() != own {
            records.extend(self.move_acls(&entry.name, name, Grants::Stay, random)?);
        }
        if system_topics::appending::restored_name(name).is_some()
            && system_topics::appending::original(name) != own
        {
            records.extend(self.mark_ordinary_topic(entry.id));
        }
        Ok(records)
    }

    /// What has become of each broker's copy.
    fn why_no_copy(&self, entry: &TrashedTopic, index: i32, old: &TrashedPartition) -> String {
        let causes = old.candidates().iter().map(|&id| {
            let cause = match self.log_reports.of_copy(id, entry, index) {
                _ if !self.image.cluster.is_active(id) => "is down",
                Some(CopyReport::Missing) => {
                    "has evicted its copy for disk space, or cannot read it"
                }
                Some(CopyReport::Found { .. }) => "has a copy that may lack records",
                None => "has not reported its copy, and may lack its encryption key",
            };
            format!("broker {id} {cause}")
        });
        causes.collect::<Vec<_>>().join("; ")
    }

    /// The longest copy leads. It has all committed records if any in-sync copy is intact. Without
    /// one, all copies must be compared, as after a power loss of all replicas.
    fn restored_partition(
        &self,
        entry: &TrashedTopic,
        index: i32,
        old: &TrashedPartition,
    ) -> Option<Partition> {
        let mut copies = Vec::new();
        for id in old.replicas.iter().filter(|id| old.candidates().contains(id)) {
            if self.image.cluster.is_active(*id)
                && let Some(CopyReport::Found { end, is_intact }) =
                    self.log_reports.of_copy(*id, entry, index)
            {
                copies.push((*id, end, is_intact && old.in_sync.contains(id)));
            }
        }
        if copies.len() < old.candidates().len() && !copies.iter().any(|it| it.2) {
            return None;
        }
        // Of equal copies the last one wins, which is the preferred replica.
        let (leader, longest, _) = *copies.iter().rev().max_by_key(|it| (it.1, it.2))?;
        let isr = copies.iter().filter(|it| it.2 || it.1 == longest).map(|it| it.0).collect();
        let directories = old.replicas.iter().map(|id| self.default_directory(*id)).collect();
        Some(Partition {
            leader,
            leader_epoch: entry.leader_epoch,
            partition_epoch: entry.partition_epoch.saturating_add(1),
            adding_replicas: old.adding_replicas.clone(),
            removing_replicas: old.removing_replicas.clone(),
            ..Partition::new(old.replicas.clone(), directories, isr)
        })
    }
}

/// Also the error for a topic that the client may not know of.
pub fn not_in_trash() -> Error {
    Error::new(Reason::UnknownTopicId, "The topic is not in the trash.")
}
