//! `min.insync.replicas` and eligible leader replicas (kafka-configs 1.11).
//!
//! The topic's `min.insync.replicas` decides which replicas are eligible leaders. So with this
//! feature on, every node must see the same value: it can be set for a topic or for the whole
//! cluster, but not for one broker. A change of the value clears the replicas that were eligible
//! under the old one.

use wire::Str;
use wire::stored::metadata::{ClearElrRecord, ConfigRecord, MetadataRecord};

use super::MIN_INSYNC_REPLICAS;
use crate::controller::Controller;
use crate::controller::error::{Error, Reason, Result};
use crate::image::{MarksImage, ResourceType};

impl Controller {
    /// Refuses a change that would give brokers different values.
    pub(super) fn check_min_isr_change(&self, record: &ConfigRecord) -> Result<()> {
        let is_broker = record.resource_type == ResourceType::Broker.code();
        if record.name != *MIN_INSYNC_REPLICAS
            || !is_broker
            || !self.image.features.is_elr_enabled()
        {
            return Ok(());
        }
        let refuse = |text| Err(Error::new(Reason::InvalidConfig, text));
        if !record.resource_name.is_empty() {
            return refuse(
                "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
            );
        }
        if record.value.is_none() {
            return refuse(
                "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
            );
        }
        Ok(())
    }

    /// Returns the records to append after these configurations: they clear the replicas that were
    /// eligible under the old value.
    pub(super) fn clear_elr_records(&self, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
        if !self.image.features.is_elr_enabled() {
            return Vec::new();
        }
        let changes = records.iter().filter_map(|record| match record {
            MetadataRecord::Config(record) if record.name == *MIN_INSYNC_REPLICAS => Some(record),
            _ => None,
        });
        let is_topic = |record: &ConfigRecord| record.resource_type == ResourceType::Topic.code();
        changes
            .map(|record| {
                let topic_name =
                    if is_topic(record) { record.resource_name.clone() } else { Str::new() };
                MetadataRecord::ClearElr(ClearElrRecord { topic_name, ..ClearElrRecord::default() })
            })
            .collect()
    }

    /// Returns the record that notes whether the brokers' value of 1 is now a user's choice, which the
    /// [default](crate::Image::min_isr) does not replace. `counts_repetition` says whether it is a choice
    /// to set the value that is stored already.
    pub(super) fn min_isr_choice_record(
        &self,
        records: &[MetadataRecord],
        counts_repetition: bool,
    ) -> Option<MetadataRecord> {
        let change = records.iter().rev().find_map(|record| match record {
            MetadataRecord::Config(it)
                if it.name == *MIN_INSYNC_REPLICAS
                    && it.resource_type == ResourceType::Broker.code() =>
            {
                Some(it)
            }
            _ => None,
        })?;
        let configs = &self.image.configs;
        let stored =
            configs.value(ResourceType::Broker, &change.resource_name, MIN_INSYNC_REPLICAS);
        if !counts_repetition && stored == change.value.as_ref() {
            return None;
        }
        let is_one = change.value.as_ref().is_some_and(|it| it.trim().parse() == Ok(1_i32));
        let is_marked = self.image.marks.has_min_isr_of_one;
        // Apache Kafka and earlier releases would list the mark among the settings.
        let is_due =
            if is_one { !is_marked && self.image.cluster.grows_topics() } else { is_marked };
        is_due.then(|| MarksImage::min_isr_of_one_record(is_one))
    }

    /// Returns the records that make it safe to turn on eligible leader replicas: they set a value
    /// for the whole cluster and remove those of single brokers.
    pub(in crate::controller) fn elr_safety_records(&self) -> Vec<MetadataRecord> {
        let record = |name: Str, value: Option<Str>| {
            MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                resource_name: name,
                name: Str::from(MIN_INSYNC_REPLICAS),
                value,
                ..ConfigRecord::default()
            })
        };
        let mut records = Vec::new();
        let configs = &self.image.configs;
        if configs.value(ResourceType::Broker, "", MIN_INSYNC_REPLICAS).is_none() {
            records.push(record(Str::new(), Some(self.static_min_isr())));
        }
        for (name, of_broker) in configs.of_type(ResourceType::Broker) {
            if !name.is_empty() && of_broker.contains_key(MIN_INSYNC_REPLICAS) {
                records.push(record(name.clone(), None));
            }
        }
        records
    }

    /// Returns the value from the configuration file, or the default.
    pub(in crate::controller) fn static_min_isr(&self) -> Str {
        Str::from(self.settings.number(MIN_INSYNC_REPLICAS).unwrap_or(1).to_string())
    }
}
