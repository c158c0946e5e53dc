//! The [cluster settings](config::cluster), and what each broker lacks of them.
//!
//! They are stored as cluster-wide broker settings, which Apache Kafka and older releases keep and
//! ignore. DescribeConfigs does not list them, and replacing all settings does not remove them.

use std::collections::BTreeMap;
use std::ops::Bound;

use config::ENCRYPTION_KEY;
use config::cluster::need;
use system_topics::hidden::{LACKS_PREFIX, NODE_PREFIX, SECRET_PREFIX, SETTING_PREFIX};
use wire::Str;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};

use super::{ConfigMap, Image, ResourceType};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSettingsImage {
    /// By their stored names, which have a prefix.
    entries: BTreeMap<Str, Str>,
}

impl ClusterSettingsImage {
    /// Whether a record belongs to this part of the image.
    pub fn stores(record: &ConfigRecord) -> bool {
        record.resource_type == ResourceType::Broker.code()
            && record.resource_name.is_empty()
            && config::cluster::is_reserved(&record.name)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the value of a stored name.
    pub fn get(&self, stored: &str) -> Option<&str> {
        self.entries.get(stored).map(Str::as_str)
    }

    /// Returns the stored value of a setting, unless it is empty.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.get(&format!("{SETTING_PREFIX}{name}")).filter(|value| !value.is_empty())
    }

    /// Returns the entries whose stored names have a prefix, without it.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let from = self.entries.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.map_while(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    pub(super) fn replay(&mut self, record: &ConfigRecord) {
        match &record.value {
            Some(value) => self.entries.insert(record.name.detach(), value.detach()),
            None => self.entries.remove(record.name.as_str()),
        };
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.entries.iter().map(|(name, value)| record(name, Some(value.clone())))
    }

    /// The records that remove what is stored about a broker, and the secrets for it.
    pub(crate) fn removals_of(&self, broker: i32) -> impl Iterator<Item = MetadataRecord> {
        let own = [NODE_PREFIX, LACKS_PREFIX].map(|prefix| format!("{prefix}{broker}"));
        let secrets = format!("{SECRET_PREFIX}{broker}.");
        let is_of_broker = move |name: &&Str| {
            own.iter().any(|it| it == name.as_str()) || name.starts_with(secrets.as_str())
        };
        self.entries.keys().filter(is_of_broker).map(|name| record(name, None))
    }
}

impl Image {
    /// Whether a broker has said that it lacks one of the [needs](need). What an earlier process of the
    /// broker has said does not count, since the present one may be of an older release.
    pub fn lacks(&self, broker: i32, need: &str) -> bool {
        let stored = self.cluster_settings.get(&format!("{LACKS_PREFIX}{broker}"));
        let Some((stored, broker)) = stored.zip(self.cluster.broker(broker)) else { return false };
        let mut words = stored.split(' ');
        words.next().is_some_and(|it| it == broker.incarnation_id.to_string())
            && words.any(|it| it == need)
    }

    /// Says why a broker cannot have a replica of a topic with these settings, if it cannot.
    pub fn replica_obstacle(&self, broker: i32, settings: &ConfigMap) -> Option<String> {
        let value = |name: &str| settings.get(name).map(|it| it.trim()).filter(|it| !it.is_empty());
        let is_tiered =
            value("remote.storage.enable").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let lacks_key = |key: &&str| self.lacks(broker, &format!("{}{key}", need::KEY_PREFIX));
        let what = if is_tiered && self.lacks(broker, need::TIERED_STORAGE) {
            "the cluster's tiered storage".to_owned()
        } else {
            format!("the encryption key {}", value(ENCRYPTION_KEY).filter(lacks_key)?)
        };
        Some(format!("Broker {broker} cannot use {what}; `ottla status` says why."))
    }
}

fn record(name: &Str, value: Option<Str>) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: ResourceType::Broker.code(),
        name: name.clone(),
        value,
        ..ConfigRecord::default()
    })
}

#[cfg(test)]
mod tests {
    use wire::stored::metadata::RegisterBrokerRecord;

    use super::*;
    use crate::testing::id;

    fn set(image: &mut Image, name: &str, value: &str) -> MetadataRecord {
        let record = record(&Str::copy_from(name), Some(Str::copy_from(value)));
        image.replay(0, &record).expect("a record");
        record
    }

    fn register(image: &mut Image, incarnation_id: wire::Uuid) {
        let record = RegisterBrokerRecord { broker_id: 2, incarnation_id, ..Default::default() };
        image.replay(0, &MetadataRecord::RegisterBroker(record)).expect("a record");
    }

    #[test]
    fn a_snapshot_keeps_the_settings_and_older_metadata_has_none() {
        let mut image = Image::default();
        set(&mut image, "cluster.link.enable", "true");
        assert!(image.cluster_settings.is_empty());
        let record = set(&mut image, "cluster.setting.backup.url", "s3://b");
        assert_eq!(image.cluster_settings.setting("backup.url"), Some("s3://b"));
        assert_eq!(image.configs.of(ResourceType::Broker, "").map(|it| it.len()), Some(1));
        assert!(image.to_records().contains(&record));
    }

    #[test]
    fn what_a_broker_lacks_ends_with_its_process() {
        let mut image = Image::default();
        register(&mut image, id(1));
        set(&mut image, "cluster.lacks.2", &format!("{} key:pii tiered-storage", id(1)));
        let obstacle = |image: &Image, name: &str, value: &str| {
            let settings = ConfigMap::from([(Str::copy_from(name), Str::copy_from(value))]);
            image.replica_obstacle(2, &settings)
        };
        assert!(obstacle(&image, "remote.storage.enable", "true").is_some());
        assert!(obstacle(&image, "encryption.key", "pii\t\t").is_some());
        assert_eq!(obstacle(&image, "encryption.key", "other"), None);
        assert_eq!(obstacle(&image, "remote.storage.enable", "false"), None);
        register(&mut image, id(2));
        assert_eq!(obstacle(&image, "remote.storage.enable", "true"), None);
    }

    #[test]
    fn a_removed_broker_leaves_no_secret() {
        let mut image = Image::default();
        for name in ["node.2", "secret.2.backup.passphrase", "node.22", "secret.22.a", "setting.a"]
        {
            set(&mut image, &format!("cluster.{name}"), "x");
        }
        assert_eq!(image.cluster_settings.removals_of(2).count(), 2);
    }
}
