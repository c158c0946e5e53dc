//! Renames a topic, or replaces it by a copy with other partitions ([`wire::topic_change`]).
//!
//! A rename removes the topic and creates it with the same ID and replicas, in one batch. Brokers then
//! rename its directories, so the trash is not involved.
//!
//! **Invariant:** a topic changes its name only under a seal that has held since its client placed it.
//! A renamed topic keeps its mark, by which a broker or coordinator that was down notices the rename.

use system_topics::{appending, jobs, settings};
use wire::stored::metadata::{ConfigRecord, MetadataRecord, RemoveTopicRecord, TopicRecord};
use wire::topic_change::{
    Action, CopyOf, KEY_GUARD_MS, LastBatches, Replace, Replaced, Request, SEAL_MS, Seal, TopicMark,
};
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::renamed_topic::{Grants, Renamer};
use super::tenants::{Counted, TenantUsage};
use super::topic_policy::TopicPolicy;
use super::{
    Controller, Decision, PARTITIONS_PER_REQUEST_MAX, PartitionQuota, RECORDS_PER_REQUEST_MAX,
    Random, check_record_count,
};
use crate::features::{KEY_GUARDS, TOPIC_CHANGES};
use crate::image::{ConfigMap, MarksImage, Partition, ResourceType, Topic};

const TIERED: &str = "remote.storage.enable";

#[derive(Clone, Debug)]
pub struct ChangeTopic {
    pub request: Request,
    /// The new name, or that of the copy.
    pub name: Str,
    /// Those of the topic that is replaced.
    pub last_batches: LastBatches,
    /// The controllers that can become active.
    pub voter_ids: Vec<i32>,
    pub validate_only: bool,
    pub by: Renamer,
    pub now_ms: i64,
}

fn rejected<T>(text: String) -> Result<T> {
    Err(Error::new(Reason::PolicyViolation, text))
}

impl Controller {
    /// Takes one step of a rename or repartition. Repeating a step that has succeeded changes nothing.
    /// `authorize` gets the topic's present name.
    ///
    /// # Errors
    /// The topic cannot be changed. `RequestTimedOut` if its seal has expired.
    pub fn change_topic(
        &self,
        change: &ChangeTopic,
        authorize: &dyn Fn(&str) -> Result<()>,
        random: &mut dyn Random,
        quota: &PartitionQuota<'_>,
    ) -> Result<Decision<()>> {
        let Request { topic_id, action } = change.request;
        if let Some(done) = self.completed(change) {
            return authorize(&done.name).map(Decision::read_only);
        }
        let unknown = || Error::standard(Reason::UnknownTopicId);
        let topic = self.image.topics.by_id(topic_id).ok_or_else(unknown)?;
        authorize(&topic.name)?;
        if !matches!(action, Action::Unseal { .. }) {
            self.check_releases(&change.voter_ids)?;
            self.check_changeable(topic)?;
        }
        let mark = self.image.topic_mark(topic_id);
        let sealed = |seal| MarksImage::topic_change_record(topic_id, &TopicMark { seal, ..mark });
        let mut records = match action {
            Action::Copy { partitions } => {
                let records = self.copy_records(topic, change, partitions, random)?;
                quota(partitions as usize)?;
                records
            }
            Action::Seal { token } => {
                vec![sealed(Some(Seal { token, until_ms: change.now_ms.saturating_add(SEAL_MS) }))]
            }
            Action::Unseal { token } => {
                Vec::from_iter(mark.is_sealed_by(token).then(|| sealed(None)))
            }
            Action::Rename { token } => {
                self.check_rename(topic, &change.name)?;
                self.check_access(&topic.name, &change.name, Grants::Move, &change.by)?;
                check_seal(&mark, token, change)?;
                let acls = self.move_acls(&topic.name, &change.name, Grants::Move, random)?;
                let former_name = Vec::from_iter(self.former_name_record(topic));
                [self.move_records(topic, topic, &change.name, mark), acls, former_name].concat()
            }
            Action::Replace(replace) => {
                check_seal(&mark, replace.token, change)?;
                self.replace_records(topic, &replace, change)?
            }
        };
        check_record_count(&records)?;
        if change.validate_only {
            records.clear();
        }
        Ok(Decision::atomic(records, ()))
    }

    /// The topic that a repeated request has already renamed, or put in the other's place.
    fn completed(&self, change: &ChangeTopic) -> Option<&Topic> {
        let topic_id = change.request.topic_id;
        let topic = match change.request.action {
            Action::Rename { .. } => {
                self.image.topics.by_name(&change.name).filter(|it| it.id == topic_id)
            }
            Action::Replace(replace) => self.image.topics.by_id(replace.replacement).filter(|it| {
                let replaced = self.image.topic_mark(it.id).replaced;
                it.name != change.name && replaced.is_some_and(|it| it.topic_id == topic_id)
            }),
            _ => None,
        };
        topic.map(|it| &**it)
    }

    /// An older broker ignores a seal, and an older controller never removes one.
    fn check_releases(&self, voter_ids: &[i32]) -> Result<()> {
        let cluster = &self.image.cluster;
        let mut brokers = cluster.brokers.values();
        if let Some(it) = brokers.find(|it| !it.features.contains_key(TOPIC_CHANGES)) {
            let id = it.id;
            return rejected(format!(
                "Broker {id} runs Apache Kafka or an older Ottla. Upgrade it first."
            ));
        }
        let is_current = |id: &i32| {
            let registered = cluster.controllers.get(id);
            *id == self.settings.node_id()
                || cluster.brokers.contains_key(id)
                || registered.is_some_and(|it| it.features.contains_key(TOPIC_CHANGES))
        };
        match voter_ids.iter().find(|id| !is_current(id)) {
            None => Ok(()),
            Some(id) => rejected(format!(
                "Controller {id} runs Apache Kafka or an older Ottla, or has not registered. \
                 Upgrade and start it first."
            )),
        }
    }

    fn check_changeable(&self, topic: &Topic) -> Result<()> {
        let name = topic.name.as_str();
        self.check_application_name(name)?;
        if let Some(protection) =
            crate::protection::Protection::of(&self.image, &self.settings.server, name)
        {
            return rejected(protection.rejection(name, "be renamed or repartitioned"));
        }
        let configs = &self.image.configs;
        let is_set =
            |key| configs.value(ResourceType::Topic, name, key).is_some_and(|it| is_true(it));
        let mut partitions = topic.partitions().map(|it| it.1);
        let obstacle = if configs
            .value(ResourceType::Topic, name, settings::MIRROR_LINK)
            .is_some_and(|it| !it.trim().is_empty())
        {
            "belongs to a mirror link. Promote the mirror first, or change its source"
        } else if configs.is_being_restored(name) {
            "is being restored. Let the restore finish first"
        } else if is_set(jobs::ICEBERG_TABLE.enabled_by) {
            "has an Iceberg table, which holds its name and offsets. Set iceberg.enable=false first"
        } else if partitions
            .any(|it| !it.adding_replicas.is_empty() || !it.removing_replicas.is_empty())
        {
            "is being reassigned. Let the reassignment finish first"
        } else {
            return Ok(());
        };
        rejected(format!("Topic {name} {obstacle}."))
    }

    /// A service finds its topics by their names, and only the name protects a topic with secrets.
    fn check_application_name(&self, name: &str) -> Result<()> {
        let local = self.image.tenants.local_name(name);
        let names = self.system_topic_names();
        let audit_topic = self.settings.server.static_config().get("audit.log.topic");
        let owner = if jobs::is_of_amqp(local) {
            "a queue"
        } else if jobs::is_of_streams(local) {
            "a stream application"
        } else if names.may_hold_secrets(name)
            || names.instance(name).is_some()
            || system_topics::find(local).is_some()
            || !system_topics::is_mirrored(local)
            || audit_topic.map(str::trim) == Some(name)
        {
            "the cluster or one of its services"
        } else {
            return Ok(());
        };
        rejected(format!("The name {name} is that of a topic of {owner}."))
    }

    fn check_rename(&self, topic: &Topic, name: &Str) -> Result<()> {
        self.check_new_name(name)?;
        self.check_case(name, &Vec::new())?;
        self.check_application_name(name)?;
        TopicPolicy::new(self).check_name(name)?;
        if self.image.tenant_with_topic(name) != self.image.tenant_with_topic(&topic.name) {
            return rejected("A rename cannot move a topic into or out of a tenant.".to_owned());
        }
        let copy = self.image.topics.id(&copy_name(topic));
        if copy.is_some_and(|id| self.is_copy_of(id, topic)) {
            let name = &topic.name;
            return rejected(format!(
                "Topic {name} is being repartitioned. Finish or cancel that first."
            ));
        }
        self.check_stays_backed_up(&topic.name, name)
    }

    /// Keeps clients from auto-creating the name that a topic gives up. An older broker would list the
    /// mark among its settings.
    fn former_name_record(&self, topic: &Topic) -> Option<MetadataRecord> {
        let mut brokers = self.image.cluster.brokers.values();
        let is_known = brokers.all(|it| it.features.contains_key(KEY_GUARDS));
        is_known.then(|| MarksImage::former_name_record(&topic.name, Some(topic.id)))
    }

    fn is_copy_of(&self, id: Uuid, topic: &Topic) -> bool {
        self.image.topic_mark(id).copy.is_some_and(|it| it.source == topic.id)
    }

    fn copy_records(
        &self,
        topic: &Topic,
        change: &ChangeTopic,
        partitions: i32,
        random: &mut dyn Random,
    ) -> Result<Vec<MetadataRecord>> {
        let name = &change.name;
        let count = usize::try_from(partitions).unwrap_or(0);
        if *name != copy_name(topic) || !(1..=PARTITIONS_PER_REQUEST_MAX).contains(&count) {
            let text =
                format!("{name} with {partitions} partitions is not a valid copy of the topic.");
            return Err(Error::new(Reason::InvalidRequest, text));
        }
        self.check_new_name(name)?;
        self.check_case(name, &Vec::new())?;
        // The copy of a topic that is named like a tenant would have that tenant's prefix.
        if self.image.tenant_with_topic(name) != self.image.tenant_with_topic(&topic.name) {
            return rejected(format!(
                "The topic's copy {name} would belong to a tenant. Rename the topic first."
            ));
        }
        TopicPolicy::new(self).check_partitions(&topic.name, count)?;
        let added = [(Counted::Topics, 1), (Counted::Partitions, count)];
        TenantUsage::new(&self.image).add(self.image.tenants.owner(name), &added)?;
        let factor = topic.partitions().map(|it| it.1.replicas.len()).max().unwrap_or(1);
        let mut configs = self.portable_configs(topic);
        let refused = |why: String| Error::new(Reason::InvalidReplicationFactor, why);
        let placed = self.place_replicas(&configs, count, factor as i16, random, &refused)?;
        let id = random.uuid();
        // Schemas are registered under the topic's own name, and a cancellation deletes the copy.
        configs.retain(|key, _| {
            !key.ends_with(".schema.validation") && key.as_str() != settings::PROTECTION
        });
        let mut records = topic_records(name, id, &configs);
        let options = self.image.features.record_options();
        for (index, replicas) in (0..).zip(&placed) {
            let Some(partition) = self.new_partition(replicas) else {
                return rejected(format!("No broker is available for partition {index}."));
            };
            // A consumer that has kept a position of the old topic finds its epoch to be too old.
            let partition = Partition { leader_epoch: next_leader_epoch(topic), ..partition };
            records.push(MetadataRecord::Partition(partition.to_record(id, index, options)));
        }
        if self.image.is_growing(topic.id) {
            records.extend(self.mark_growing_topics(&[id]));
        }
        let copy = Some(CopyOf { source: topic.id, created_ms: change.now_ms });
        records
            .push(MarksImage::topic_change_record(id, &TopicMark { copy, ..TopicMark::default() }));
        Ok(records)
    }

    fn configs_of(&self, topic: &Topic) -> ConfigMap {
        let configs = self.image.configs.of(ResourceType::Topic, &topic.name);
        configs.map(|it| ConfigMap::clone(it)).unwrap_or_default()
    }

    /// The settings without those that refer to the topic's replicas.
    fn portable_configs(&self, topic: &Topic) -> ConfigMap {
        let mut configs = self.configs_of(topic);
        configs.retain(|key, _| !settings::is_local(key));
        configs
    }

    /// The replacement is the topic's copy, or the topic that it has replaced, which undoes that.
    fn replace_records(
        &self,
        topic: &Topic,
        replace: &Replace,
        change: &ChangeTopic,
    ) -> Result<Vec<MetadataRecord>> {
        let name = &topic.name;
        let mark = self.image.topic_mark(topic.id);
        let replacement = self.image.topics.by_name(&change.name).filter(|it| {
            let is_earlier = mark.replaced.is_some_and(|earlier| earlier.topic_id == it.id);
            it.id == replace.replacement
                && it.name == copy_name(topic)
                && (is_earlier || self.is_copy_of(it.id, topic))
        });
        let Some(replacement) = replacement else {
            return rejected(format!("Topic {} is not a copy of {name}.", change.name));
        };
        let is_tiered = |topic| self.configs_of(topic).get(TIERED).is_some_and(|it| is_true(it));
        if topic.partition_count() != replace.partitions as usize
            || is_tiered(topic) != is_tiered(replacement)
        {
            return rejected(format!(
                "The partitions or {TIERED} of topic {name} have changed since it was copied."
            ));
        }
        let mut records = vec![removal(topic)];
        records.extend(self.image.trash.namesake_records(name));
        if self.trash_retention_ms() > 0 {
            let mut entry =
                self.image.trash_entry(topic, &change.by.principal, change.now_ms).into_iter();
            records.extend(self.image.trash_batch(&mut entry).records);
        }
        records.push(MarksImage::topic_change_record(topic.id, &TopicMark { seal: None, ..mark }));
        let replaced = Some(Replaced {
            topic_id: topic.id,
            time_ms: change.now_ms,
            partitions: replacement.partition_count() as i32,
            end_offsets: replace.end_offsets,
            hash: replace.hash,
        });
        let mark = TopicMark { replaced, ..TopicMark::default() };
        records.extend(self.move_records(replacement, topic, name, mark));
        for (former_name, _) in
            self.image.marks.former_names.iter().filter(|(_, id)| **id == topic.id)
        {
            records.push(MarksImage::former_name_record(former_name, Some(replacement.id)));
        }
        if !change.last_batches.0.is_empty() {
            let batches = Some(&change.last_batches);
            records.push(MarksImage::last_batches_record(replacement.id, batches));
        }
        Ok(records)
    }

    /// The records that give `topic` another name, and the settings of `original`.
    fn move_records(
        &self,
        topic: &Topic,
        original: &Topic,
        name: &Str,
        mark: TopicMark,
    ) -> Vec<MetadataRecord> {
        let is_rename = topic.id == original.id;
        let configs =
            if is_rename { self.configs_of(original) } else { self.portable_configs(original) };
        let mut records = vec![removal(topic)];
        records.extend(self.image.trash.namesake_records(&topic.name));
        records.extend(topic_records(name, topic.id, &configs));
        // Clients ignore the metadata of a name whose leader epochs have gone down.
        let leader_epoch = next_leader_epoch(topic).max(next_leader_epoch(original));
        let options = self.image.features.record_options();
        for (index, old) in topic.partitions() {
            let partition_epoch = old.partition_epoch.saturating_add(1);
            let partition = Partition { leader_epoch, partition_epoch, ..old.clone() };
            records.push(MetadataRecord::Partition(partition.to_record(topic.id, index, options)));
        }
        let mark = TopicMark { seal: None, renamed_epoch: Some(leader_epoch), ..mark };
        records.push(MarksImage::topic_change_record(topic.id, &mark));
        records
    }

    /// The wall time at which [`Self::expire_topic_marks`] has work.
    pub(super) fn topic_marks_due_ms(&self) -> Option<i64> {
        let marks = self.image.marks.changed_topics.iter();
        let batches = self.image.marks.last_batches.keys().map(|id| self.last_batches_due_ms(*id));
        let names = self.outdated_former_names().next().map(|_| i64::MIN);
        marks.filter_map(|(id, mark)| self.mark_due_ms(*id, mark)).chain(batches).chain(names).min()
    }

    /// Those whose topic is gone, or that a topic has again.
    fn outdated_former_names(&self) -> impl Iterator<Item = &Str> {
        self.image.marks.former_names.iter().filter_map(|(name, id)| {
            let is_outdated = !self.image.keeps_topic(*id) || self.image.topics.id(name).is_some();
            is_outdated.then_some(name)
        })
    }

    fn last_batches_due_ms(&self, id: Uuid) -> i64 {
        let replaced = self.image.topic_mark(id).replaced;
        replaced.map_or(i64::MIN, |it| it.time_ms.saturating_add(KEY_GUARD_MS))
    }

    fn mark_due_ms(&self, id: Uuid, mark: &TopicMark) -> Option<i64> {
        if self.image.keeps_topic(id) { mark.seal.map(|it| it.until_ms) } else { Some(i64::MIN) }
    }

    /// Removes abandoned seals, the marks of topics that are gone, outdated former names, and old [`LastBatches`].
    pub(super) fn expire_topic_marks(&self, now_ms: i64, records: &mut Vec<MetadataRecord>) {
        let marks = self.image.marks.changed_topics.iter();
        let due = marks.filter(|it| self.mark_due_ms(*it.0, it.1).is_some_and(|ms| ms <= now_ms));
        for (id, mark) in due.take(RECORDS_PER_REQUEST_MAX / 10) {
            let rest = if self.image.keeps_topic(*id) { *mark } else { TopicMark::default() };
            records.push(MarksImage::topic_change_record(*id, &TopicMark { seal: None, ..rest }));
        }
        let ids = self.image.marks.last_batches.keys();
        let due = ids.filter(|id| self.last_batches_due_ms(**id) <= now_ms);
        for id in due.take(RECORDS_PER_REQUEST_MAX / 10) {
            records.push(MarksImage::last_batches_record(*id, None));
        }
        for name in self.outdated_former_names().take(RECORDS_PER_REQUEST_MAX / 10) {
            records.push(MarksImage::former_name_record(name, None));
        }
    }
}

fn check_seal(mark: &TopicMark, token: u64, change: &ChangeTopic) -> Result<()> {
    if change.validate_only || mark.is_sealed_by(token) {
        return Ok(());
    }
    let text = "Writes to the topic have resumed: the switch took too long, or another command is \
                changing the topic.";
    Err(Error::new(Reason::RequestTimedOut, text))
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

fn copy_name(topic: &Topic) -> Str {
    Str::from([topic.name.as_str(), appending::NEW].concat())
}

fn next_leader_epoch(topic: &Topic) -> i32 {
    topic.partitions().map(|it| it.1.leader_epoch).max().unwrap_or(0).saturating_add(1)
}

fn removal(topic: &Topic) -> MetadataRecord {
    MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id: topic.id, ..Default::default() })
}

fn topic_records(name: &Str, topic_id: Uuid, configs: &ConfigMap) -> Vec<MetadataRecord> {
    let topic = TopicRecord { name: name.clone(), topic_id, ..TopicRecord::default() };
    let mut records = vec![MetadataRecord::Topic(topic)];
    records.extend(configs.iter().map(|(key, value)| {
        MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.clone(),
            name: key.clone(),
            value: Some(value.clone()),
            ..ConfigRecord::default()
        })
    }));
    records
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use config::{Origin, ServerConfig, StaticConfig};
    use wire::stored::metadata::RegisterControllerRecord;
    use wire::stored::metadata::register_broker_record::BrokerFeature;
    use wire::stored::metadata::register_controller_record::ControllerFeature;

    use super::*;
    use crate::Image;
    use crate::controller::Settings;
    use crate::testing::{self, FixedRandom};

    fn broker(id: i32, feature: &'static str) -> MetadataRecord {
        let mut record = testing::broker(id);
        if let MetadataRecord::RegisterBroker(it) = &mut record {
            it.features = vec![BrokerFeature { name: feature.into(), ..Default::default() }];
        }
        record
    }

    fn controller(controller_id: i32, feature: &'static str) -> MetadataRecord {
        let features = vec![ControllerFeature { name: feature.into(), ..Default::default() }];
        let record = RegisterControllerRecord { controller_id, features, ..Default::default() };
        MetadataRecord::RegisterController(record)
    }

    /// Has controller 10 take a step, in a quorum with controller 11. Returns its rejection.
    fn rejection(nodes: &[MetadataRecord], action: Action) -> String {
        let mut file = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "controller"),
            ("node.id", "10"),
            ("listeners", "CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "10@a:9093,11@b:9093"),
        ] {
            file.set(name, value, Origin::CommandLine);
        }
        let server = Arc::new(ServerConfig::new(file).expect("a configuration"));
        let settings =
            Settings { cluster_id: "c".to_owned(), server, has_case_insensitive_dir: false };
        let mut image = Image::default();
        let topic = [testing::topic("t", 1), testing::partition(1, 0, &[1])];
        for record in [testing::metadata_version()].iter().chain(nodes).chain(&topic) {
            image.replay(0, record).expect("a record");
        }
        let change = ChangeTopic {
            request: Request { topic_id: testing::id(1), action },
            name: "u".into(),
            last_batches: LastBatches::default(),
            voter_ids: vec![10, 11],
            validate_only: true,
            by: Renamer { principal: Str::new(), may_list_acls: true },
            now_ms: 0,
        };
        let controller = Controller::new(settings, image, 0);
        let mut random = FixedRandom::default();
        let decision = controller.change_topic(&change, &|_| Ok(()), &mut random, &|_| Ok(()));
        decision.err().map(|it| format!("{it:?}")).unwrap_or_default()
    }

    #[test]
    fn each_step_needs_this_release_on_all_brokers_and_voters() {
        let (new, old) = (TOPIC_CHANGES, crate::features::TRASH);
        for action in [Action::Seal { token: 1 }, Action::Rename { token: 1 }] {
            for (nodes, older) in [
                (vec![broker(1, new), broker(2, old), controller(11, new)], "Broker 2 runs"),
                (vec![broker(1, new), controller(11, old)], "Controller 11 runs"),
                (vec![broker(1, new)], "Controller 11 runs"),
            ] {
                assert!(rejection(&nodes, action).contains(older), "{older}");
                assert_eq!(rejection(&nodes, Action::Unseal { token: 1 }), "");
            }
            // Controller 12 has left the quorum, and 11 is a combined node in the second case.
            let dedicated = [broker(1, new), controller(11, new), controller(12, old)];
            assert_eq!(rejection(&dedicated, action), "");
            assert_eq!(rejection(&[broker(1, new), broker(11, new)], action), "");
        }
    }
}
