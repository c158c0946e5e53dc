//! Dynamic configurations of topics, brokers, groups and client-metrics subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::table;
use sorting::SharedSort as _;
use system_topics::jobs::{self, JobKind, JobResource};
use wire::Str;
use wire::stored::metadata::ConfigRecord;

use crate::error::{ReplayError, Result};
use crate::shared_map::{SharedKey, SharedMap, hash_bytes};
use crate::shared_tree::SharedTree;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    Topic,
    /// One broker by its id, or all brokers by the empty name.
    Broker,
    /// The log levels of one running broker, which are never stored.
    BrokerLogger,
    /// A client-metrics subscription (KIP-714).
    ClientMetrics,
    /// A group (KIP-848).
    Group,
}

impl ResourceType {
    /// The type whose settings define the jobs of a kind.
    pub fn of_job(kind: &JobKind) -> Self {
        if kind.resource == JobResource::Topic { Self::Topic } else { Self::Group }
    }

    /// Returns the type with this code in the protocol.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }

    /// Returns the code that the protocol and the log use.
    pub fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::BrokerLogger => 8,
            Self::ClientMetrics => 16,
            Self::Group => 32,
        }
    }

    /// Returns the name that Kafka's error messages use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Topic => "TOPIC",
            Self::Broker => "BROKER",
            Self::BrokerLogger => "BROKER_LOGGER",
            Self::ClientMetrics => "CLIENT_METRICS",
            Self::Group => "GROUP",
        }
    }
}

/// A resource that can have configurations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    pub resource_type: ResourceType,
    /// Empty for the defaults of all brokers.
    pub name: Str,
}

impl ConfigResource {
    pub fn topic(name: Str) -> Self {
        Self { resource_type: ResourceType::Topic, name }
    }

    pub fn broker(id: i32) -> Self {
        Self { resource_type: ResourceType::Broker, name: Str::from(id.to_string()) }
    }
}

impl SharedKey for ConfigResource {
    fn shared_hash(&self) -> u64 {
        let code = self.resource_type.code() as u8;
        hash_bytes(std::iter::once(code).chain(self.name.bytes()))
    }
}

/// The dynamic configurations of one resource.
pub type ConfigMap = BTreeMap<Str, Str>;

/// The dynamic configurations of all resources that have any. Clones share their memory.
#[derive(Clone, Debug, Default)]
pub struct ConfigsImage {
    resources: SharedMap<ConfigResource, Arc<ConfigMap>>,
    /// The resources that listeners enumerate, so that they need not visit the settings of all topics.
    index: SharedTree<(Listing, Str), ()>,
}

/// A list of resources in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Listing {
    /// All of a type other than topics.
    OfType(ResourceType),
    /// Those that enable a job of the kind with this name, or name its owner.
    OfJobs(&'static str),
    /// The topics that have the mark of a restore.
    Restoring,
}

impl ConfigsImage {
    /// Returns the number of resources that have configurations.
    pub fn len(&self) -> usize {
        self.resources.len()
    }

    pub fn is_empty(&self) -> bool {
        self.resources.is_empty()
    }

    pub fn get(&self, resource: &ConfigResource) -> Option<&Arc<ConfigMap>> {
        self.resources.get(resource)
    }

    pub fn of(&self, resource_type: ResourceType, name: &str) -> Option<&Arc<ConfigMap>> {
        let hash = hash_bytes(std::iter::once(resource_type.code() as u8).chain(name.bytes()));
        let is_resource =
            |key: &ConfigResource| key.resource_type == resource_type && key.name == *name;
        self.resources.find(hash, is_resource).map(|(_, configs)| configs)
    }

    pub fn value(&self, resource_type: ResourceType, name: &str, key: &str) -> Option<&Str> {
        self.of(resource_type, name)?.get(key)
    }

    /// Returns a dynamic setting of all brokers, unless it is empty.
    pub fn of_cluster(&self, key: &str) -> Option<&str> {
        Some(self.value(ResourceType::Broker, "", key)?.trim()).filter(|it| !it.is_empty())
    }

    /// Returns the `mirror.link` of a topic that has one.
    pub fn mirror_link(&self, topic: &str) -> Option<&str> {
        let link = self.value(ResourceType::Topic, topic, system_topics::settings::MIRROR_LINK)?;
        Some(link.trim()).filter(|link| !link.is_empty())
    }

    pub fn is_being_restored(&self, topic: &str) -> bool {
        let mark = self.value(ResourceType::Topic, topic, system_topics::settings::RESTORE_MARK);
        mark.is_some_and(|it| it.trim() == "0")
    }

    /// Whether a restore from a backup has begun the topic. A branch has the same gate, with the mark 0.
    pub fn has_restore_mark(&self, topic: &str) -> bool {
        let mark = || {
            self.value(ResourceType::Topic, topic, "retention.bytes")?.trim().parse::<i64>().ok()
        };
        self.is_being_restored(topic) && mark() > Some(system_topics::settings::RESTORE_MARK_BASE)
    }

    /// Returns the topics that a restore from a backup has begun and not finished.
    pub fn with_restore_mark(&self) -> impl Iterator<Item = &Str> {
        self.listed(Listing::Restoring, ResourceType::Topic).map(|(name, _)| name)
    }

    /// Whether consumers wait until a restore has brought back the topic's records and group offsets.
    /// A service is held instead, or follows its topic meanwhile.
    pub fn is_closed_to_consumers(&self, topic: &str) -> bool {
        self.has_restore_mark(topic) && system_topics::find(topic).is_none()
    }

    /// Whether a mirror link or a restore is filling the topic, and sets the offsets of its groups.
    pub fn is_being_copied(&self, topic: &str) -> bool {
        self.mirror_link(topic).is_some() || self.is_being_restored(topic)
    }

    /// Returns all resources with their configurations. The order has no meaning, but is the same
    /// in every run.
    pub fn iter(&self) -> impl Iterator<Item = (&ConfigResource, &Arc<ConfigMap>)> {
        self.resources.iter()
    }

    /// Returns the resources of one type that have configurations, sorted by name. For topics this
    /// is a scan, which a listener must not repeat for each change.
    pub fn of_type(&self, resource_type: ResourceType) -> Vec<(&Str, &Arc<ConfigMap>)> {
        if resource_type != ResourceType::Topic {
            return self.listed(Listing::OfType(resource_type), resource_type).collect();
        }
        let mut found: Vec<_> = self
            .iter()
            .filter(|(resource, _)| resource.resource_type == resource_type)
            .map(|(resource, configs)| (&resource.name, configs))
            .collect();
        found.shared_sort_by(|a, b| a.0.cmp(b.0));
        found
    }

    /// Returns the resources that enable a job of this kind or name its owner, sorted by name.
    pub fn of_jobs(&self, kind: &JobKind) -> impl Iterator<Item = (&Str, &Arc<ConfigMap>)> {
        self.listed(Listing::OfJobs(kind.name), ResourceType::of_job(kind))
    }

    fn listed(
        &self,
        listing: Listing,
        resource_type: ResourceType,
    ) -> impl Iterator<Item = (&Str, &Arc<ConfigMap>)> {
        let keys = self.index.iter_from(|key| key.0 < listing).map(|(key, ())| key);
        let keys = keys.take_while(move |key| key.0 == listing);
        keys.filter_map(move |(_, name)| Some((name, self.of(resource_type, name)?)))
    }

    /// Updates the index after the settings of a resource have changed.
    fn reindex(&mut self, resource: &ConfigResource) {
        let ConfigResource { resource_type, name } = resource;
        let settings = self.resources.get(resource);
        let is_restoring = *resource_type == ResourceType::Topic && self.has_restore_mark(name);
        let mut set_listed = |listing, is_listed: bool| {
            let key = (listing, name.clone());
            if !is_listed {
                self.index.remove(&key);
            } else if !self.index.contains_key(&key) {
                self.index.insert(key, ());
            }
        };
        if *resource_type == ResourceType::Topic {
            set_listed(Listing::Restoring, is_restoring);
        } else {
            set_listed(Listing::OfType(*resource_type), settings.is_some());
        }
        for kind in jobs::kinds().filter(|kind| ResourceType::of_job(kind) == *resource_type) {
            set_listed(Listing::OfJobs(kind.name), settings.is_some_and(|it| has_job(kind, it)));
        }
    }

    /// Applies a record and returns the resource that it changes.
    ///
    /// Ignores settings that this program does not know: an older Kafka may have stored them.
    pub(crate) fn replay(&mut self, record: &ConfigRecord) -> Result<Option<ConfigResource>> {
        let resource_type = ResourceType::from_code(record.resource_type)
            .ok_or_else(|| ReplayError::unknown("resource type", record.resource_type))?;
        if !is_known(resource_type, &record.name) {
            return Ok(None);
        }
        let resource = ConfigResource { resource_type, name: record.resource_name.detach() };
        match (&record.value, self.resources.get_mut(&resource)) {
            (Some(value), Some(configs)) => {
                Arc::make_mut(configs).insert(record.name.detach(), value.detach());
            }
            (Some(value), None) => {
                let configs = ConfigMap::from([(record.name.detach(), value.detach())]);
                self.resources.insert(resource.clone(), Arc::new(configs));
            }
            (None, Some(configs)) => {
                let configs = Arc::make_mut(configs);
                configs.remove(record.name.as_str());
                if configs.is_empty() {
                    self.resources.remove(&resource);
                }
            }
            (None, None) => {}
        }
        self.reindex(&resource);
        Ok(Some(resource))
    }

    /// Removes the configurations of a deleted topic. Returns the resource if it had any.
    pub(crate) fn remove_topic(&mut self, name: &Str) -> Option<ConfigResource> {
        let resource = ConfigResource::topic(name.clone());
        self.resources.remove(&resource)?;
        self.reindex(&resource);
        Some(resource)
    }
}

fn has_job(kind: &JobKind, settings: &ConfigMap) -> bool {
    let enabled = settings.get(kind.enabled_by).map_or("", |it| it.trim_matches(|c| c <= ' '));
    let is_off = enabled.is_empty() || enabled.eq_ignore_ascii_case("false");
    !is_off || settings.contains_key(kind.owner[0])
}

/// Brokers also have settings for each listener and plugin, so they accept any name.
fn is_known(resource_type: ResourceType, name: &str) -> bool {
    let table = match resource_type {
        ResourceType::Broker => return true,
        ResourceType::BrokerLogger => return false,
        ResourceType::Topic => table::TOPIC,
        ResourceType::ClientMetrics => table::CLIENT_METRICS,
        ResourceType::Group => table::GROUP,
    };
    table::find(table, name).is_some()
}

impl PartialEq for ConfigsImage {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len()
            && self.iter().all(|(resource, configs)| other.get(resource) == Some(configs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(name: &'static str, value: Option<&'static str>) -> ConfigRecord {
        ConfigRecord {
            resource_type: 2,
            resource_name: Str::from("t"),
            name: Str::from(name),
            value: value.map(Str::from),
            ..ConfigRecord::default()
        }
    }

    #[test]
    fn the_index_follows_jobs_and_groups() {
        let mut configs = ConfigsImage::default();
        for (name, value, is_listed) in [
            ("retention.ms", Some("1"), false),
            ("iceberg.enable", Some("true"), true),
            ("iceberg.enable", Some(" False"), false),
            ("iceberg.principal", Some("User:ann"), true),
            ("iceberg.principal", None, false),
            ("iceberg.enable", Some("true"), true),
        ] {
            configs.replay(&record(name, value)).unwrap();
            assert_eq!(configs.of_jobs(&jobs::ICEBERG_TABLE).count(), usize::from(is_listed));
        }
        for value in [Some("http://a"), None] {
            configs
                .replay(&ConfigRecord { resource_type: 32, ..record("push.url", value) })
                .unwrap();
            assert_eq!(configs.of_type(ResourceType::Group).len(), value.iter().count());
            assert_eq!(configs.of_jobs(&jobs::PUSH_SUBSCRIPTION).count(), value.iter().count());
        }
        let mark = (system_topics::settings::RESTORE_MARK_BASE + 1).to_string().leak();
        configs.replay(&record(system_topics::settings::RESTORE_MARK, Some("0"))).unwrap();
        assert_eq!(configs.with_restore_mark().count(), 0, "a branch");
        configs.replay(&record("retention.bytes", Some(mark))).unwrap();
        assert_eq!(configs.with_restore_mark().count(), 1);
        configs.remove_topic(&Str::from("t"));
        assert!(configs.index.is_empty());
    }

    #[test]
    fn configurations_come_and_go() {
        let mut configs = ConfigsImage::default();
        configs.replay(&record("retention.ms", Some("1"))).unwrap();
        configs.replay(&record("segment.bytes", Some("2"))).unwrap();
        configs.replay(&record("retention.ms", Some("3"))).unwrap();
        assert_eq!(configs.value(ResourceType::Topic, "t", "retention.ms").unwrap(), "3");
        configs.replay(&record("retention.ms", None)).unwrap();
        configs.replay(&record("segment.bytes", None)).unwrap();
        assert!(configs.is_empty());
        assert_eq!(
            configs.replay(&record("message.format.version", Some("0.10.0"))).unwrap(),
            None
        );
        assert!(configs.is_empty());
        assert!(configs.replay(&ConfigRecord { resource_type: 3, ..record("a", None) }).is_err());
    }
}
