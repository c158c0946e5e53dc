//! The deleted topics that can be restored.
//!
//! They are stored as the cluster-wide broker settings `trash.topic.ID.FIELD`, which Apache Kafka and
//! older releases keep and ignore. Clients can neither describe nor alter them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use system_topics::hidden::TRASHED_TOPIC_PREFIX;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::{Str, Uuid};

use super::trashed_topic::NAMESAKE_FIELD;
use super::{ConfigMap, Image, ResourceType, TransactionOutcome, TrashState, TrashedTopic};

/// The most transaction outcomes of one topic.
const OUTCOMES_MAX: usize = 1_000;
/// The only field of a tombstone: the brokers that must see it, and after `@` the time until which it
/// stays in any case, separated by commas.
const ERASED_FIELD: &str = "erased";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrashImage {
    fields: BTreeMap<Uuid, Arc<ConfigMap>>,
    /// Derived from `fields`.
    topics: BTreeMap<Uuid, Arc<TrashedTopic>>,
    /// The keys of `topics`, sorted by name: every transaction looks up its topics.
    by_name: Vec<Uuid>,
}

impl TrashImage {
    /// A topic that is deleted and can be restored.
    pub fn get(&self, id: Uuid) -> Option<&Arc<TrashedTopic>> {
        self.entry(id).filter(|it| it.state != TrashState::Restored)
    }

    pub fn contains(&self, id: Uuid) -> bool {
        self.get(id).is_some()
    }

    /// The topics that are deleted and can be restored.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TrashedTopic>> {
        self.entries().filter(|it| it.state != TrashState::Restored)
    }

    /// The entry of a topic that was restored recently.
    pub fn restored(&self, id: Uuid) -> Option<&Arc<TrashedTopic>> {
        self.entry(id).filter(|it| it.state == TrashState::Restored)
    }

    /// An entry in any state.
    pub fn entry(&self, id: Uuid) -> Option<&Arc<TrashedTopic>> {
        self.topics.get(&id)
    }

    /// The entries in all states.
    pub fn entries(&self) -> impl Iterator<Item = &Arc<TrashedTopic>> {
        self.topics.values()
    }

    /// The entries of topics that had this name, and have room for the producer's outcome.
    pub fn without_outcome<'a>(
        &'a self,
        name: &'a str,
        producer_id: i64,
    ) -> impl Iterator<Item = &'a Arc<TrashedTopic>> {
        self.named(name).filter(move |it| it.lacks_outcome(producer_id))
    }

    /// The records that tell the deleted topics of this name that a later topic had it.
    pub(crate) fn namesake_records(&self, name: &str) -> Vec<MetadataRecord> {
        let all =
            self.named(name).filter(|it| it.state != TrashState::Restored && !it.had_namesake);
        all.map(|it| Self::record(it.id, NAMESAKE_FIELD, Some(Str::from_static("true")))).collect()
    }

    fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<TrashedTopic>> {
        let ids = self.by_name[self.position(name, Uuid::ZERO)..].iter();
        ids.filter_map(move |id| self.entry(*id)).take_while(move |it| it.name.as_str() == name)
    }

    fn position(&self, name: &str, id: Uuid) -> usize {
        self.by_name.partition_point(|other| {
            self.entry(*other).is_some_and(|it| (it.name.as_str(), it.id) < (name, id))
        })
    }

    /// The topic ID and the field that a record sets or removes.
    pub(crate) fn field_of(record: &ConfigRecord) -> Option<(Uuid, &str)> {
        if record.resource_type != ResourceType::Broker.code() || !record.resource_name.is_empty() {
            return None;
        }
        let (id, field) = record.name.strip_prefix(TRASHED_TOPIC_PREFIX)?.split_once('.')?;
        Some((id.parse().ok()?, field))
    }

    pub(crate) fn record(id: Uuid, field: &str, value: Option<Str>) -> MetadataRecord {
        MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: Str::from(format!("{TRASHED_TOPIC_PREFIX}{id}.{field}")),
            value,
            ..ConfigRecord::default()
        })
    }

    pub(crate) fn tombstone(id: Uuid, brokers: &BTreeSet<i32>, until_ms: i64) -> MetadataRecord {
        let mut words = Vec::from_iter(brokers.iter().map(i32::to_string));
        words.push(format!("@{until_ms}"));
        Self::record(id, ERASED_FIELD, Some(words.join(",").into()))
    }

    /// The topics that were erased a moment ago, or while one of their brokers was down.
    pub fn tombstones(&self) -> impl Iterator<Item = Uuid> {
        self.tombstone_values().map(|(id, _)| id)
    }

    fn tombstone_values(&self) -> impl Iterator<Item = (Uuid, &Str)> {
        let all = self.fields.iter().take_while(|_| self.tombstone_count() > 0);
        all.filter_map(|(id, fields)| Some((*id, fields.get(ERASED_FIELD)?)))
    }

    pub(crate) fn tombstone_count(&self) -> usize {
        self.fields.len() - self.topics.len()
    }

    /// The erased topics of which no broker `is_down`, each with the time at which its tombstone may go.
    pub(crate) fn expiring_tombstones(&self, is_down: &dyn Fn(i32) -> bool) -> Vec<(Uuid, i64)> {
        let mut expiring = Vec::new();
        for (id, value) in self.tombstone_values() {
            if !value.split(',').any(|word| word.parse::<i32>().is_ok_and(is_down)) {
                let until_ms = value.split_once('@').and_then(|(_, ms)| ms.parse().ok());
                expiring.push((id, until_ms.unwrap_or(i64::MIN)));
            }
        }
        expiring
    }

    /// The records that remove an entry, if there is one.
    pub(crate) fn removal(&self, id: Uuid) -> Vec<MetadataRecord> {
        let fields = self.fields.get(&id).into_iter().flat_map(|fields| fields.keys());
        fields.map(|field| Self::record(id, field, None)).collect()
    }

    pub(super) fn write_records(&self, records: &mut Vec<MetadataRecord>) {
        for (id, fields) in &self.fields {
            for (field, value) in fields.iter() {
                records.push(Self::record(*id, field, Some(value.clone())));
            }
        }
    }

    pub(super) fn replay(&mut self, id: Uuid, field: &str, value: Option<&Str>) {
        let fields = Arc::make_mut(self.fields.entry(id).or_default());
        match value {
            Some(value) => fields.insert(Str::copy_from(field), value.detach()),
            None => fields.remove(field),
        };
        let topic = TrashedTopic::decode(id, fields);
        if fields.is_empty() {
            self.fields.remove(&id);
        }
        if let Some(at) = self.entry(id).map(|old| self.position(&old.name, id)) {
            self.by_name.remove(at);
            self.topics.remove(&id);
        }
        if let Some(topic) = topic {
            let at = self.position(&topic.name, id);
            self.by_name.insert(at, id);
            self.topics.insert(id, Arc::new(topic));
        }
    }
}

impl TrashedTopic {
    pub fn has_outcomes(&self) -> bool {
        !self.outcomes.is_empty() || !self.earlier_outcomes.is_empty()
    }

    /// How the transaction has ended that a producer began in `leader_epoch`, and that is still open
    /// in the restored topic.
    pub fn outcome(&self, producer_id: i64, leader_epoch: i32) -> Option<TransactionOutcome> {
        let later = (producer_id, leader_epoch.saturating_add(1))..=(producer_id, i32::MAX);
        let last = self.outcomes.get(&producer_id).filter(|_| leader_epoch < self.leader_epoch);
        self.earlier_outcomes.range(later).next().map(|it| it.1).or(last).copied()
    }

    /// The records that keep the outcomes of a restored topic through its next deletion, since their
    /// markers may not be replicated yet.
    pub(crate) fn carried_outcomes(&self) -> Vec<MetadataRecord> {
        let last = self.outcomes.iter().map(|it| ((*it.0, self.leader_epoch), it.1));
        let all = last.chain(self.earlier_outcomes.iter().rev().map(|it| (*it.0, it.1)));
        let records = all.take(OUTCOMES_MAX).map(|((producer_id, epoch), outcome)| {
            let field = format!("q{producer_id}_{epoch}");
            TrashImage::record(self.id, &field, Some(outcome.encode().into()))
        });
        records.collect()
    }

    pub(crate) fn lacks_outcome(&self, producer_id: i64) -> bool {
        self.outcomes.len() < OUTCOMES_MAX && !self.outcomes.contains_key(&producer_id)
    }

    /// The records that give the topic `name` the settings of this one.
    pub(crate) fn config_records(&self, name: &Str) -> Vec<ConfigRecord> {
        let records = self.configs.iter().map(|(key, value)| ConfigRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.clone(),
            name: key.clone(),
            value: Some(value.clone()),
            ..ConfigRecord::default()
        });
        records.collect()
    }
}

impl Image {
    /// Whether a topic exists or can be restored. Only otherwise may its data be destroyed.
    pub fn keeps_topic(&self, id: Uuid) -> bool {
        self.topics.by_id(id).is_some() || self.trash.contains(id)
    }

    /// Whether a topic has a [tombstone](TrashImage::tombstones). That the image lacks a topic does not
    /// prove an erasure, since the metadata may be from a backup.
    pub fn has_erased(&self, id: Uuid) -> bool {
        self.trash.fields.get(&id).is_some_and(|it| it.contains_key(ERASED_FIELD))
            && !self.keeps_topic(id)
    }

    /// A copy in which the name of a deleted topic has that topic's settings.
    pub fn with_configs_of(&self, topic: &TrashedTopic) -> Self {
        let mut image = self.clone();
        image.configs.remove_topic(&topic.name);
        for record in topic.config_records(&topic.name) {
            // Only an unknown resource type fails.
            _ = image.configs.replay(&record);
        }
        image
    }

    /// The first broker that would remove the files of a deleted topic.
    pub fn broker_without_trash(&self) -> Option<i32> {
        let mut brokers = self.cluster.brokers.values();
        brokers.find(|it| !it.features.contains_key(crate::features::TRASH)).map(|it| it.id)
    }
}
