//! Stores the retention that a change of settings replaces, in the batch of that change.

use std::collections::BTreeMap;

use config::table::{self, TOPIC};
use config::{ServerConfig, Value};
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::{Str, Uuid};

use super::ConfigSource;
use super::effective::scaled;
use crate::controller::trashed_records::ROWS_MAX;
use crate::controller::{Controller, RECORDS_PER_REQUEST_MAX};
use crate::image::{Image, OldRetention, ResourceType, TrashedRecords};

const KEYS: [&str; 3] = ["retention.ms", "retention.bytes", "cleanup.policy"];

impl OldRetention {
    /// The retention of a topic on a broker without dynamic settings.
    pub fn of_static(config: &ServerConfig) -> Self {
        Self::parse(0, &|key| {
            let (row, file) = (table::find(TOPIC, key)?, config.static_config());
            let set = row.synonyms.iter().find_map(|it| Some(scaled(file.get(it.name)?, it.scale)));
            set.or_else(|| Value::default_of(row).map(|it| Str::from(it.to_string())))
        })
    }

    fn parse(changed_ms: i64, value: &dyn Fn(&'static str) -> Option<Str>) -> Self {
        let [ms, bytes, policy] = KEYS.map(value);
        let number = |text: Option<Str>| text.map(|it| it.trim().parse::<i64>().unwrap_or(-1));
        let deletes = policy.map(|it| it.contains("delete"));
        Self { changed_ms, ms: number(ms), bytes: number(bytes), deletes }
    }
}

impl Image {
    /// Whether the trash keeps records that are removed from this topic.
    pub fn trashes_records_of(&self, topic: &str) -> bool {
        !system_topics::is_of_coordinator(topic)
            && !system_topics::jobs::is_repartition(topic)
            && !self.configs.is_being_copied(topic)
    }
}

impl Controller {
    /// Adds an entry for each topic whose retention `records` change. Returns how many exceed the limit
    /// of one request, and get none.
    pub fn keep_old_retention(&self, records: &mut Vec<MetadataRecord>, now_ms: i64) -> usize {
        if self.trashed_records_retention_ms() == 0 {
            return 0;
        }
        let (image, mut topics) = (&self.image, BTreeMap::<Uuid, Str>::new());
        for record in records.iter() {
            let MetadataRecord::Config(record) = record else { continue };
            if let Some(key) = self.changed_default(record) {
                let inherits =
                    |name: &str| image.configs.value(ResourceType::Topic, name, key).is_none();
                let affected = image.topics.iter().filter(|it| inherits(&it.name));
                topics.extend(affected.map(|it| (it.id, it.name.clone())));
                // Retention goes on in the trash, so a typo would also empty the deleted topics.
                let deleted = image.trash.iter().filter(|it| !it.configs.contains_key(key));
                topics.extend(deleted.map(|it| (it.id, it.name.clone())));
            } else if record.resource_type == ResourceType::Topic.code()
                && KEYS.contains(&record.name.as_str())
            {
                let topic = image.topics.by_name(&record.resource_name);
                topics.extend(topic.map(|it| (it.id, it.name.clone())));
            }
        }
        let mut covered = topics.into_iter().filter(|it| image.trashes_records_of(&it.1));
        for (id, name) in covered.by_ref().take(RECORDS_PER_REQUEST_MAX) {
            let mut changes = image.trashed_records.changes(id).to_vec();
            let changed_ms = changes.last().map_or(now_ms, |it| now_ms.max(it.changed_ms + 1));
            let own = match image.trash.get(id) {
                Some(deleted) => Some(&deleted.configs),
                None => image.configs.of(ResourceType::Topic, &name).map(|it| &**it),
            };
            changes.push(OldRetention::parse(changed_ms, &|key| {
                let (value, source) = self.topic_config_value(table::find(TOPIC, key)?, own);
                value.filter(|_| {
                    !matches!(source, ConfigSource::StaticBroker | ConfigSource::Default)
                })
            }));
            if changes.len() > ROWS_MAX {
                changes.remove(1);
            }
            records.push(TrashedRecords::record_of_changes(id, changes));
        }
        covered.count()
    }

    /// The topic setting whose cluster-wide default the record changes.
    fn changed_default(&self, record: &ConfigRecord) -> Option<&'static str> {
        let is_change = record.resource_type == ResourceType::Broker.code()
            && record.resource_name.is_empty()
            && self.image.configs.value(ResourceType::Broker, "", &record.name)
                != record.value.as_ref();
        let mut rows =
            KEYS.into_iter().filter(|_| is_change).filter_map(|key| table::find(TOPIC, key));
        rows.find(|row| row.synonyms.iter().any(|it| it.name == record.name.as_str()))
            .map(|row| row.name)
    }
}
