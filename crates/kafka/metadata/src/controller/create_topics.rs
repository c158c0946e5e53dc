//! CreateTopics.

use std::collections::{BTreeMap, BTreeSet};

use sorting::CollectMap as _;
use wire::extension::INITIAL_LEADER_EPOCH;
use wire::stored::metadata::{MetadataRecord, TopicRecord};
use wire::{Str, Uuid};

use super::configs::EffectiveConfig;
use super::error::{Error, Reason, Result};
use super::names::{has_collision_characters, validate_topic_name};
use super::tenants::{Counted, TenantUsage};
use super::topic_policy::TopicPolicy;
use super::{Controller, Decision, PARTITIONS_PER_REQUEST_MAX, PartitionQuota, Random};
use crate::image::{ConfigResource, DEFAULT_REPLICAS, Partition};

/// The name of the metadata log, which no other topic may have.
const CLUSTER_METADATA_TOPIC: &str = system_topics::CLUSTER_METADATA;

#[derive(Clone, Debug, Default)]
pub struct CreateTopics {
    pub topics: Vec<NewTopic>,
    /// True if the request only checks the changes.
    pub validate_only: bool,
    /// True if a broker has checked the request and forwarded it.
    pub is_forwarded: bool,
}

#[derive(Clone, Debug)]
pub struct NewTopic {
    pub name: Str,
    /// -1 for the default, or if there are `assignments`.
    pub partition_count: i32,
    /// -1 for the default, or if there are `assignments`.
    pub replication_factor: i16,
    /// The replicas of every partition, if the client chooses them.
    pub assignments: Vec<ReplicaAssignment>,
    /// The topic's configurations. Kafka refuses those without a value.
    pub configs: Vec<(Str, Option<Str>)>,
    /// True if the client may see the topic's configurations in the response.
    pub may_describe_configs: bool,
    /// True if the client is the service that has topics of such a name.
    pub is_of_service: bool,
    /// True if only the number of brokers limits `replication_factor`, as for a restored topic.
    pub grows: bool,
}

/// The replicas that a client chose for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaAssignment {
    pub index: i32,
    /// The first replica is the preferred leader.
    pub brokers: Vec<i32>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CreatedTopic {
    pub id: Uuid,
    /// `None` if the client has no right to see the topic's configurations.
    pub description: Option<TopicDescription>,
}

/// The properties of a new topic that the response shows.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicDescription {
    pub partition_count: i32,
    pub replication_factor: i16,
    /// The configurations in effect, sorted by name.
    pub configs: Vec<EffectiveConfig>,
}

pub type CreateTopicsResult = Vec<(Str, Result<CreatedTopic>)>;

impl Controller {
    /// Creates topics (kafka-semantics 197, 198).
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn create_topics(
        &self,
        request: &CreateTopics,
        random: &mut dyn Random,
        quota: &PartitionQuota<'_>,
    ) -> Result<Decision<CreateTopicsResult>> {
        let mut refused = TakenNames::of(&request.topics);
        let topics: Vec<&NewTopic> =
            request.topics.iter().filter(|topic| !refused.contains(&topic.name)).collect();
        self.check_partition_total(&topics)?;
        let mut records = Vec::new();
        let mut results: CreateTopicsResult = Vec::with_capacity(request.topics.len());
        let mut usage = TenantUsage::new(&self.image);
        let policy = TopicPolicy::new(self);
        let mut growing = Vec::new();
        for topic in topics {
            let result = self.check_case(&topic.name, &results).and_then(|()| {
                // So a client can ask whether it could create a topic again, before it deletes it.
                if request.validate_only
                    && self.image.topics.id(&topic.name).is_some()
                    && let Some(first) = topic.assignments.first()
                {
                    policy.check_name(&topic.name)?;
                    policy.check_partitions(&topic.name, topic.assignments.len())?;
                    policy.check_replication_factor(&topic.name, first.brokers.len())?;
                }
                self.create_topic(topic, request.is_forwarded, random, quota, &mut usage, &policy)
            });
            let result = result.map(|(created, mut of_topic)| {
                growing.extend(self.will_grow(topic, &of_topic).then_some(created.id));
                records.append(&mut of_topic);
                created
            });
            results.push((topic.name.clone(), result));
        }
        super::check_record_count(&records)?;
        // The marks do not count, so that a request can have as many topics as with Apache Kafka.
        records.extend(self.mark_growing_topics(&growing));
        results.append(&mut refused.results);
        if request.validate_only {
            records.clear();
        }
        Ok(Decision::atomic(records, results))
    }

    /// Returns the replication factor of a topic whose creator does not choose one.
    fn default_replication_factor(&self, configs: &BTreeMap<Str, Str>) -> i16 {
        let cluster = &self.image.cluster;
        match self.settings.given_replication_factor() {
            Some(given) => given,
            // A broker that is shutting down, or lacks the topic's key or store, gets its replica later.
            None if cluster.grows_topics() => {
                let mut brokers = self.usable_brokers();
                brokers.retain(|it| self.image.replica_obstacle(it.id, configs).is_none());
                brokers.len().clamp(1, DEFAULT_REPLICAS) as i16
            }
            None => cluster.default_replication_factor(),
        }
    }

    /// Whether a new topic gets fewer replicas only because the cluster is still small.
    fn will_grow(&self, topic: &NewTopic, records: &[MetadataRecord]) -> bool {
        let is_small = |record: &MetadataRecord| match record {
            MetadataRecord::Partition(it) => it.replicas.len() < DEFAULT_REPLICAS,
            _ => false,
        };
        let has_default = topic.replication_factor == -1
            && topic.assignments.is_empty()
            && self.settings.given_replication_factor().is_none();
        (has_default || topic.grows)
            && self.image.cluster.grows_topics()
            && records.iter().any(is_small)
    }

    fn check_partition_total(&self, topics: &[&NewTopic]) -> Result<()> {
        let of_topic = |topic: &&NewTopic| match (topic.assignments.len(), topic.partition_count) {
            (0, -1) => self.settings.server.node.num_partitions.max(0) as usize,
            (0, count) => count.max(0) as usize,
            (assigned, _) => assigned,
        };
        if topics.iter().map(of_topic).sum::<usize>() > PARTITIONS_PER_REQUEST_MAX {
            let text = "Excessively large number of partitions per request.";
            return Err(Error::new(Reason::PolicyViolation, text));
        }
        Ok(())
    }

    /// Creates one topic. Its record comes first, then its configurations, then its partitions.
    fn create_topic(
        &self,
        topic: &NewTopic,
        is_forwarded: bool,
        random: &mut dyn Random,
        quota: &PartitionQuota<'_>,
        usage: &mut TenantUsage<'_>,
        policy: &TopicPolicy<'_>,
    ) -> Result<(CreatedTopic, Vec<MetadataRecord>)> {
        self.check_new_name(&topic.name)?;
        let mut configs = values(topic)?;
        let leader_epoch = take_initial_leader_epoch(&mut configs)?;
        self.apply_tenant_bounds(&topic.name, &mut configs);
        self.choose_encryption_key(&topic.name, &mut configs)?;
        let resource = ConfigResource::topic(topic.name.clone());
        let config_records = if configs.is_empty() {
            Vec::new()
        } else {
            self.set_configs_of_new_resource(&resource, &configs, is_forwarded)?
        };
        let mut partitions = if topic.assignments.is_empty() {
            self.place_partitions(topic, &configs, random)?
        } else {
            self.check_obstacles(&configs, topic.assignments.iter().flat_map(|it| &it.brokers))?;
            self.assign_partitions(topic)?
        };
        let replication_factor = partitions.first().map_or(0, |p| p.replicas.len());
        let local = self.image.tenants.local_name(&topic.name);
        let is_ordinary = !topic.is_of_service && system_topics::roles::is_open_name(local);
        let policy = if is_ordinary { &policy.without_exemption() } else { policy };
        policy.check_name(&topic.name)?;
        policy.check_partitions(&topic.name, partitions.len())?;
        policy.check_replication_factor(&topic.name, replication_factor)?;
        partitions.iter_mut().for_each(|partition| partition.leader_epoch = leader_epoch);
        let added = [(Counted::Topics, 1), (Counted::Partitions, partitions.len())];
        usage.add(self.image.tenants.owner(&topic.name), &added)?;
        quota(partitions.len())?;
        let id = random.uuid();
        let options = self.image.features.record_options();
        let mut records = vec![MetadataRecord::Topic(TopicRecord {
            name: topic.name.clone(),
            topic_id: id,
            ..TopicRecord::default()
        })];
        records.extend(config_records);
        records.extend((0..).zip(&partitions).map(|(index, partition)| {
            MetadataRecord::Partition(partition.to_record(id, index, options))
        }));
        if is_ordinary {
            records.extend(self.mark_ordinary_topic(id));
        }
        let description = topic.may_describe_configs.then(|| TopicDescription {
            partition_count: partitions.len() as i32,
            replication_factor: replication_factor as i16,
            configs: self.configs_of_new_topic(&topic.name, &configs, partitions.first()),
        });
        Ok((CreatedTopic { id, description }, records))
    }

    /// Rejects a topic whose partitions would have the directories of another. `earlier` has the
    /// topics of the same request.
    pub(super) fn check_case(&self, name: &str, earlier: &CreateTopicsResult) -> Result<()> {
        if !self.settings.has_case_insensitive_dir || self.image.topics.id(name).is_some() {
            return Ok(());
        }
        let created = earlier.iter().filter(|(_, result)| result.is_ok()).map(|(name, _)| name);
        let mut names = self.image.topics.iter().map(|topic| &topic.name).chain(created);
        let Some(existing) = names.find(|other| other.eq_ignore_ascii_case(name)) else {
            return Ok(());
        };
        let text = format!(
            "Topic '{name}' collides with existing topic: {existing}. The file system of log.dirs \
             is case-insensitive."
        );
        Err(Error::new(Reason::InvalidTopic, text))
    }

    pub(super) fn check_new_name(&self, name: &str) -> Result<()> {
        // An existing name also collides with itself: the error for an existing topic is more
        // precise.
        if self.image.topics.id(name).is_some() {
            let text = format!("Topic '{name}' already exists.");
            return Err(Error::new(Reason::TopicAlreadyExists, text));
        }
        if has_collision_characters(name)
            && let Some(existing) = self.image.topics.colliding_with(name)
        {
            let text = format!("Topic '{name}' collides with existing topic: {existing}");
            return Err(Error::new(Reason::InvalidTopic, text));
        }
        validate_topic_name(name)
    }

    fn assign_partitions(&self, topic: &NewTopic) -> Result<Vec<Partition>> {
        let refuse = |reason, text: String| Err(Error::new(reason, text));
        if topic.replication_factor != -1 {
            return refuse(
                Reason::InvalidRequest,
                "A manual partition assignment was specified, but replication factor was not set \
                 to -1."
                    .to_owned(),
            );
        }
        if topic.partition_count != -1 {
            return refuse(
                Reason::InvalidRequest,
                "A manual partition assignment was specified, but numPartitions was not set to -1."
                    .to_owned(),
            );
        }
        let mut partitions = BTreeMap::new();
        let mut replication_factor = None;
        for ReplicaAssignment { index, brokers } in &topic.assignments {
            if partitions.contains_key(index) {
                return refuse(
                    Reason::InvalidReplicaAssignment,
                    format!("Found multiple manual partition assignments for partition {index}"),
                );
            }
            self.validate_replicas(brokers, replication_factor)?;
            replication_factor = Some(brokers.len());
            let Some(partition) = self.new_partition(brokers) else {
                return refuse(Reason::InvalidReplicaAssignment, all_inactive(*index));
            };
            partitions.insert(*index, partition);
        }
        if !(0..).zip(partitions.keys()).all(|(expected, index)| expected == *index) {
            return refuse(
                Reason::InvalidReplicaAssignment,
                "partitions should be a consecutive 0-based integer sequence".to_owned(),
            );
        }
        Ok(partitions.into_values().collect())
    }

    fn place_partitions(
        &self,
        topic: &NewTopic,
        configs: &BTreeMap<Str, Str>,
        random: &mut dyn Random,
    ) -> Result<Vec<Partition>> {
        if topic.replication_factor < -1 || topic.replication_factor == 0 {
            let text = "Replication factor must be larger than 0, or -1 to use the default value.";
            return Err(Error::new(Reason::InvalidReplicationFactor, text));
        }
        if topic.partition_count < -1 || topic.partition_count == 0 {
            let text = "Number of partitions was set to an invalid non-positive value.";
            return Err(Error::new(Reason::InvalidPartitions, text));
        }
        let replication_factor = match topic.replication_factor {
            -1 => self.default_replication_factor(configs),
            replication_factor => replication_factor,
        };
        let partition_count = match topic.partition_count {
            -1 => self.settings.server.node.num_partitions,
            partition_count => partition_count,
        };
        let refused = |why: String| {
            let text =
                format!("Unable to replicate the partition {replication_factor} time(s): {why}");
            Error::new(Reason::InvalidReplicationFactor, text)
        };
        let count = partition_count.max(0) as usize;
        let placed = self.place_replicas(configs, count, replication_factor, random, &refused)?;
        let partitions = placed.iter().map(|replicas| self.new_partition(replicas));
        let partitions: Option<Vec<Partition>> = partitions.collect();
        partitions.ok_or_else(|| {
            refused("All brokers are currently fenced or in controlled shutdown.".to_owned())
        })
    }
}

/// Returns the error message for a partition without any replica that could lead.
pub(super) fn all_inactive(index: i32) -> String {
    format!(
        "All brokers specified in the manual partition assignment for partition {index} are fenced \
         or in controlled shutdown."
    )
}

/// Returns a new topic's configurations by name. If a name occurs more than once, the last value
/// counts.
fn values(topic: &NewTopic) -> Result<BTreeMap<Str, Str>> {
    let without: Vec<&str> = topic
        .configs
        .iter()
        .filter(|(_, value)| value.is_none())
        .map(|(name, _)| name.as_str())
        .collect();
    if !without.is_empty() {
        let text = format!("Null value not supported for topic configs: {}", without.join(","));
        return Err(Error::new(Reason::InvalidConfig, text));
    }
    let given = topic.configs.iter();
    Ok(given.filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect_map())
}

/// A topic that begins with the log of another needs leader epochs above those in that log.
fn take_initial_leader_epoch(configs: &mut BTreeMap<Str, Str>) -> Result<i32> {
    /// Leaves room for all elections to come.
    const MAX: i32 = 1 << 30;
    match configs.remove(&Str::from_static(INITIAL_LEADER_EPOCH)).map(|text| text.parse()) {
        None => Ok(0),
        Some(Ok(epoch @ 0..=MAX)) => Ok(epoch),
        Some(_) => {
            let text = format!("{INITIAL_LEADER_EPOCH} must be a number from 0 to {MAX}");
            Err(Error::new(Reason::InvalidConfig, text))
        }
    }
}

/// Names that are refused before anything else is checked.
struct TakenNames {
    names: BTreeSet<Str>,
    results: CreateTopicsResult,
}

impl TakenNames {
    fn of(topics: &[NewTopic]) -> Self {
        let mut counts = BTreeMap::<&Str, usize>::new();
        for topic in topics {
            *counts.entry(&topic.name).or_default() += 1;
        }
        let mut taken = Self { names: BTreeSet::new(), results: Vec::new() };
        for (name, _) in counts.iter().filter(|(_, count)| **count > 1) {
            taken.refuse(name, "Duplicate topic name.".to_owned());
        }
        for (name, _) in counts.iter().filter(|(_, count)| **count == 1) {
            if **name == CLUSTER_METADATA_TOPIC {
                let text =
                    format!("Creation of internal topic {CLUSTER_METADATA_TOPIC} is prohibited.");
                taken.refuse(name, text);
            }
        }
        taken
    }

    fn refuse(&mut self, name: &Str, text: String) {
        self.names.insert(name.clone());
        self.results.push((name.clone(), Err(Error::new(Reason::InvalidRequest, text))));
    }

    fn contains(&self, name: &Str) -> bool {
        self.names.contains(name)
    }
}
