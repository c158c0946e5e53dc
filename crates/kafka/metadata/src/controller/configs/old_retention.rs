//! Stores the retention that a change of settings replaces, in the batch of that change.

use std::collections::BTreeMap;

use config::table::{self, TOPIC};
use config::{ServerConfig, Value};
use system_topics::jobs;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::{Str, Uuid};

use super::ConfigSource;
use super::effective::scaled;
use crate::controller::trashed_records::ROWS_MAX;
use crate::controller::{Controller, RECORDS_PER_REQUEST_MAX};
use crate::image::{Image, OldRetention, ResourceType, StaticRetention, TrashedRecords};

const KEYS: [&str; 3] = ["retention.ms", "retention.bytes", "cleanup.policy"];
/// The same change on further brokers within this time is one change, so that one restore undoes it.
const ROLLING_RESTART_MS: i64 = 3_600_000;
const KEEP_RECORDS: &str = "trash.keep.records";

impl StaticRetention {
    pub fn of(config: &ServerConfig) -> Self {
        let set = OldRetention::parse(0, &|key| {
            let (row, file) = (table::find(TOPIC, key)?, config.static_config());
            let set = row.synonyms.iter().find_map(|it| Some(scaled(file.get(it.name)?, it.scale)));
            set.or_else(|| Value::default_of(row).map(|it| Str::from(it.to_string())))
        });
        Self {
            ms: set.ms.unwrap_or(-1),
            bytes: set.bytes.unwrap_or(-1),
            deletes: set.deletes == Some(true),
        }
    }
}

impl OldRetention {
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
            && !self.is_purged_routinely(topic)
            && !self.configs.is_being_copied(topic)
    }

    /// Whether a program deletes this topic's records once it has processed them. Such deletions bypass
    /// the trash and the history.
    pub fn is_purged_routinely(&self, topic: &str) -> bool {
        match self.configs.value(ResourceType::Topic, topic, KEEP_RECORDS).map(|it| it.trim()) {
            Some("true") => false,
            Some("false") => true,
            _ => jobs::is_repartition(topic) || jobs::is_join_subscription(topic),
        }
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
            records.push(self.record_of_change(id, self.dynamic_retention(id, &name), now_ms));
        }
        covered.count()
    }

    /// Stores the retention of a broker's static configuration. If it has changed, the topics that inherit
    /// it on that broker get an entry, as after a dynamic change.
    pub(in crate::controller) fn change_static_retention(
        &self,
        broker_id: i32,
        new: StaticRetention,
        now_ms: i64,
    ) -> Vec<MetadataRecord> {
        let image = &self.image;
        let old = image.trashed_records.static_retention(broker_id);
        if old == new {
            // The broker waits for the record. Its image may have a row that this one lacks, after a
            // snapshot by a release that does not know the row.
            return vec![new.record(broker_id)];
        }
        let live = image.topics.iter().filter(|topic| {
            topic.partitions().any(|(_, partition)| partition.replicas.contains(&broker_id))
        });
        let deleted = image.trash.iter().filter(|topic| {
            topic.partitions.iter().any(|partition| partition.replicas.contains(&broker_id))
        });
        let topics = live.map(|it| (it.id, &it.name)).chain(deleted.map(|it| (it.id, &it.name)));
        let is_on = self.trashed_records_retention_ms() > 0;
        let changes = topics
            .filter(|(_, name)| is_on && image.trashes_records_of(name))
            .filter_map(|(id, name)| {
                let dynamic = self.dynamic_retention(id, name);
                let before = dynamic.or_static(old);
                let last = image.trashed_records.changes(id).last();
                let is_recorded = last.is_some_and(|last| {
                    now_ms - last.changed_ms < ROLLING_RESTART_MS
                        && *last == OldRetention { changed_ms: last.changed_ms, ..before }
                });
                (!is_recorded && before != dynamic.or_static(new))
                    .then(|| self.record_of_change(id, before, now_ms))
            });
        // The broker applies its retention once it sees the last record.
        changes.take(RECORDS_PER_REQUEST_MAX - 1).chain([new.record(broker_id)]).collect()
    }

    /// What dynamic settings say of the retention of a live or deleted topic.
    fn dynamic_retention(&self, id: Uuid, name: &str) -> OldRetention {
        let own = match self.image.trash.get(id) {
            Some(deleted) => Some(&deleted.configs),
            None => self.image.configs.of(ResourceType::Topic, name).map(|it| &**it),
        };
        OldRetention::parse(0, &|key| {
            let (value, source) = self.topic_config_value(table::find(TOPIC, key)?, own);
            value.filter(|_| !matches!(source, ConfigSource::StaticBroker | ConfigSource::Default))
        })
    }

    fn record_of_change(&self, id: Uuid, old: OldRetention, now_ms: i64) -> MetadataRecord {
        let mut changes = self.image.trashed_records.changes(id).to_vec();
        let changed_ms = changes.last().map_or(now_ms, |it| now_ms.max(it.changed_ms + 1));
        changes.push(OldRetention { changed_ms, ..old });
        if changes.len() > ROWS_MAX {
            changes.remove(1);
        }
        TrashedRecords::record_of_changes(id, changes)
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use config::{Origin, StaticConfig};

    use super::*;
    use crate::controller::Settings;

    #[test]
    fn a_reported_static_retention_is_stored_even_if_the_controller_has_the_same() {
        let mut file = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "controller"),
            ("node.id", "10"),
            ("listeners", "CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "10@a:9093"),
        ] {
            file.set(name, value, Origin::CommandLine);
        }
        let server = Arc::new(ServerConfig::new(file).expect("a configuration"));
        let settings =
            Settings { cluster_id: "c".to_owned(), server, has_case_insensitive_dir: false };
        let controller = Controller::new(settings, Image::default(), 0);
        let default = StaticRetention::default();
        assert_eq!(controller.change_static_retention(1, default, 0), [default.record(1)]);
    }
}
