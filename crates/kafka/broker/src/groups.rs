//! The group coordinator of this broker.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use config::{GroupCoordinatorConfig, MigrationPolicy, ServerConfig, ShareConfig};
use coordination::{Coordinator, Origin};
use env::Env;
use group::{
    Assignor, Bounded, ClusterChanged, ClusterView, ConsumerSettings, PatternReader,
    RegexesResolved, ResolveRegexes, ShareSettings, StreamsSettings, TopicsDeleted, TrashStatus,
};
use metadata::features::STREAMS_VERSION;
use metadata::{Image, ResourceType, TopicChange, TrashState, Update};
use requests::{Access, Operation, Principal, RequestContext, Resource};
use wire::{ApiKey, Str, Uuid};

use crate::coordinators;
use crate::request::Request;
use crate::state::Broker;

pub(crate) fn coordinator(
    env: &Env,
    config: &ServerConfig,
    broker: Weak<Broker>,
) -> Coordinator<group::Shard> {
    let group = &config.group_coordinator;
    let settings = coordinators::settings(
        group.offsets_commit_timeout_ms,
        group.append_linger_ms,
        group.offsets_load_buffer_size,
        group.offsets_topic_compression_codec,
    );
    let of_groups = group::Settings {
        initial_rebalance_delay_ms: group.initial_rebalance_delay_ms,
        min_session_timeout_ms: group.min_session_timeout_ms,
        max_session_timeout_ms: group.max_session_timeout_ms,
        max_size: usize::try_from(group.max_size).unwrap_or(0),
        offset_metadata_max: usize::try_from(group.offset_metadata_max_bytes).unwrap_or(0),
        offsets_retention_ms: i64::from(group.offsets_retention_minutes) * 60_000,
        keeps_expired_offsets: config.static_config().get("offsets.retention.minutes").is_none(),
        offsets_retention_check_interval_ms: group.offsets_retention_check_interval_ms,
        consumer: consumer_settings(group),
        streams: streams_settings(group),
        share: share_settings(&config.share),
    };
    let partitions = group.offsets_topic_num_partitions;
    let perform = move |origin, regexes| {
        // The broker may already have been dropped during shutdown.
        if let Some(broker) = broker.upgrade() {
            let resolving = Arc::clone(&broker);
            let work = async move { resolving.resolve(origin, regexes).await };
            drop(broker.env.spawn("match topics", work));
        }
    };
    Coordinator::new(env.clone(), settings, of_groups, partitions, perform)
}

fn consumer_settings(group: &GroupCoordinatorConfig) -> ConsumerSettings {
    use MigrationPolicy::{Bidirectional, Downgrade, Upgrade};
    let policy = group.consumer_migration_policy;
    ConsumerSettings {
        assignors: assignors(&group.consumer_assignors),
        max_size: usize::try_from(group.consumer_max_size).unwrap_or(0),
        session_timeout_ms: Bounded {
            value: group.consumer_session_timeout_ms,
            min: group.consumer_min_session_timeout_ms,
            max: group.consumer_max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: group.consumer_heartbeat_interval_ms,
            min: group.consumer_min_heartbeat_interval_ms,
            max: group.consumer_max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: group.consumer_assignment_interval_ms,
            min: group.consumer_min_assignment_interval_ms,
            max: group.consumer_max_assignment_interval_ms,
        },
        can_upgrade: matches!(policy, Upgrade | Bidirectional),
        can_downgrade: matches!(policy, Downgrade | Bidirectional),
        regex_refresh_interval_ms: group.consumer_regex_refresh_interval_ms,
    }
}

/// Settings of share groups that their coordinator needs.
fn share_settings(share: &ShareConfig) -> ShareSettings {
    ShareSettings {
        max_size: usize::try_from(share.max_size).unwrap_or(0),
        session_timeout_ms: Bounded {
            value: share.session_timeout_ms,
            min: share.min_session_timeout_ms,
            max: share.max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: share.heartbeat_interval_ms,
            min: share.min_heartbeat_interval_ms,
            max: share.max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: share.assignment_interval_ms,
            min: share.min_assignment_interval_ms,
            max: share.max_assignment_interval_ms,
        },
        initialize_retry_interval_ms: share.initialize_retry_interval_ms,
    }
}

fn streams_settings(group: &GroupCoordinatorConfig) -> StreamsSettings {
    let tags = &group.streams_rack_aware_assignment_tags;
    StreamsSettings {
        max_size: usize::try_from(group.streams_max_size).unwrap_or(0),
        session_timeout_ms: Bounded {
            value: group.streams_session_timeout_ms,
            min: group.streams_min_session_timeout_ms,
            max: group.streams_max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: group.streams_heartbeat_interval_ms,
            min: group.streams_min_heartbeat_interval_ms,
            max: group.streams_max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: group.streams_assignment_interval_ms,
            min: group.streams_min_assignment_interval_ms,
            max: group.streams_max_assignment_interval_ms,
        },
        num_standby_replicas: Bounded {
            value: group.streams_num_standby_replicas,
            min: 0,
            max: group.streams_max_standby_replicas,
        },
        initial_rebalance_delay_ms: group.streams_initial_rebalance_delay_ms,
        task_offset_interval_ms: Bounded {
            value: group.streams_task_offset_interval_ms,
            min: group.streams_min_task_offset_interval_ms,
            max: i32::MAX,
        },
        acceptable_recovery_lag: group.streams_acceptable_recovery_lag,
        rack_aware_tags: tags.iter().map(|tag| Str::copy_from(tag)).collect(),
    }
}

/// Whether streams groups are served: the feature and the protocol are on (kafka-semantics 171).
pub(crate) fn serves_streams(request: &Request) -> bool {
    let config = request.broker.config();
    let protocols = &config.group_coordinator.rebalance_protocols;
    let is_listed = protocols.iter().any(|protocol| protocol.eq_ignore_ascii_case("streams"));
    is_listed && request.image.features.level(STREAMS_VERSION) >= 1
}

/// Parses assignor names, skipping unknown ones such as Java classes.
fn assignors(names: &[String]) -> Vec<Assignor> {
    let known = |name: &String| {
        let assignor = Assignor::from_name(name);
        if assignor.is_none() {
            tracing::warn!("group.consumer.assignors: ignoring unknown assignor {name}");
        }
        assignor
    };
    names.iter().filter_map(known).collect()
}

/// The parts of an image that coordinators use.
#[derive(Debug)]
struct Seen(Image, i32);

impl group::Cluster for Seen {
    fn topic(&self, name: &str) -> Option<group::Topic> {
        let topic = self.0.topics.by_name(name)?;
        let partitions = i32::try_from(topic.partition_count()).unwrap_or(i32::MAX);
        Some(group::Topic { id: topic.id, partitions })
    }

    fn topic_name(&self, id: Uuid) -> Option<Str> {
        self.0.topics.by_id(id).map(|topic| topic.name.clone())
    }

    fn topic_names(&self) -> Vec<Str> {
        // A subscription by pattern would get each record again from the copy of a repartition.
        let topics = self.0.topics.iter().filter(|it| self.0.topic_mark(it.id).copy.is_none());
        topics.map(|topic| topic.name.clone()).collect()
    }

    fn racks(&self, topic_id: Uuid, partition: i32) -> Vec<Str> {
        let topic = self.0.topics.by_id(topic_id);
        let replicas = topic.and_then(|topic| topic.partition(partition)).map(|it| &it.replicas);
        let rack = |id: &i32| self.0.cluster.broker(*id)?.rack.clone();
        replicas.into_iter().flat_map(|replicas| replicas.iter()).filter_map(rack).collect()
    }

    fn trash_status(&self, id: Uuid) -> Option<TrashStatus> {
        if self.0.topic_mark(id).renamed_epoch.is_some() && self.0.topics.by_id(id).is_some() {
            return Some(TrashStatus::Restored);
        }
        Some(match self.0.trash.entry(id)?.state {
            TrashState::Deleted => TrashStatus::Deleted,
            TrashState::Restoring => TrashStatus::Restoring,
            // It may have been erased since.
            TrashState::Restored => self.0.topics.by_id(id).and(Some(TrashStatus::Restored))?,
        })
    }

    fn has_trash(&self) -> bool {
        self.0.trash.entries().next().is_some() || !self.0.marks.changed_topics.is_empty()
    }

    fn is_sealed(&self, topic: &str, group_id: &str) -> bool {
        // The group with the progress of a repartition has the name of the copy.
        self.0.topics.id(topic).is_some_and(|id| self.0.topic_mark(id).seal.is_some())
            && group_id.strip_prefix(topic) != Some(system_topics::appending::NEW)
    }

    fn has_seals(&self) -> bool {
        self.0.marks.changed_topics.values().any(|it| it.seal.is_some())
    }

    fn version(&self) -> i64 {
        self.0.provenance.last_contained_offset
    }

    fn group_setting(&self, group_id: &str, name: &str) -> Option<Str> {
        let Self(Image { configs, .. }, node_id) = self;
        let own = configs.value(ResourceType::Group, group_id, name);
        // The assignment interval is the only group setting with a dynamic broker-level default.
        let of_all = || {
            let name = name.ends_with(ASSIGNMENT_INTERVAL).then(|| format!("group.{name}"))?;
            let of = |broker: &str| configs.value(ResourceType::Broker, broker, &name);
            of(&node_id.to_string()).or_else(|| of(""))
        };
        own.or_else(of_all).cloned()
    }
}

/// The suffix of the dynamic broker settings that apply to all groups of a type.
const ASSIGNMENT_INTERVAL: &str = ".assignment.interval.ms";

/// The parts of an update that coordinators use; `None` if there are none.
fn cluster_changed(update: &Update, node_id: i32) -> Option<ClusterChanged> {
    let changes = &update.changes;
    let of_groups = changes.configs.iter().any(|resource| {
        matches!(resource.resource_type, ResourceType::Group | ResourceType::Broker)
    });
    let is_nothing = changes.topics.is_empty() && changes.deleted_topics.is_empty() && !of_groups;
    let has_same_marks = Arc::ptr_eq(&update.before.marks, &update.after.marks);
    if is_nothing && changes.brokers.is_empty() && !changes.trash && has_same_marks {
        return None;
    }
    let changed = changes.topics.keys().filter_map(|id| update.after.topics.by_id(*id));
    let topics = changed.chain(&changes.deleted_topics).map(|topic| topic.name.clone());
    Some(ClusterChanged {
        cluster: ClusterView::new(Seen(Image::clone(&update.after), node_id)),
        topics: topics.collect(),
        has_new_topics: changes.topics.values().any(|change| *change == TopicChange::Created),
    })
}

impl Broker {
    /// Resolves a group's regular expressions to topics, and sends the result to its shard.
    async fn resolve(&self, origin: Origin, regexes: ResolveRegexes) {
        let reader = regexes.reader.clone();
        let principal: Principal = reader.principal.parse().unwrap_or(Principal::ANONYMOUS);
        let tenant = self.image().tenants.of_user(&principal.name).cloned();
        let access = match &tenant {
            Some(tenant) => self.access.within(tenant, &principal),
            None => self.access.clone(),
        };
        let prefix = tenant.map(|tenant| tenant.stored("")).unwrap_or_default();
        let mut resolved = self.env.blocking(move || regexes.resolve_after(&prefix)).await;
        hide_topics(access, principal, &reader, &mut resolved);
        // If the shard has moved, it repeats the request after loading.
        let _ = self.groups.call_shard(origin.partition, resolved).await;
    }

    /// Has the shards follow partition leadership (kafka-semantics 110). Call it after `show`:
    /// replicas are looked up in the shown image.
    pub fn follow_group_leaders(&self, update: &Update) {
        self.follow_topic(&self.groups, update);
    }

    /// Tells the shards of a metadata update, and removes the offsets of erased topics
    /// (kafka-semantics 121).
    pub fn follow_groups(&self, update: &Update) {
        let changed = cluster_changed(update, self.node_id);
        if let Some(changed) = &changed {
            self.groups.set_cluster(changed.cluster.clone());
        }
        // The former name of a topic in the trash may be another topic's.
        let name = |id| update.before.topics.by_id(id).map(|it| it.name.clone());
        let erased = update.erased_topics().into_iter();
        let topics: Vec<_> = erased.map(|it| (name(it.0).unwrap_or_default(), it.0)).collect();
        if let Some(changed) = &changed {
            self.groups.tell_all(changed);
        }
        if !topics.is_empty() {
            self.groups.tell_all(&TopicsDeleted { topics });
        }
    }

    /// Starts the shards that this broker leads, and stops the rest. The replicas must exist first.
    pub(crate) fn place_groups(&self, image: &Image) {
        self.groups.set_cluster(ClusterView::new(Seen(image.clone(), self.node_id)));
        self.place_shards(&self.groups, image);
    }
}

/// Removes the topics that the member may not describe.
fn hide_topics(
    access: Access,
    principal: Principal,
    reader: &PatternReader,
    resolved: &mut RegexesResolved,
) {
    if !access.is_restricted() {
        return;
    }
    let address: IpAddr = reader
        .host
        .trim_start_matches('/')
        .parse()
        .unwrap_or_else(|_| Ipv4Addr::UNSPECIFIED.into());
    let context = RequestContext {
        api: Some(ApiKey::ConsumerGroupHeartbeat),
        access,
        principal,
        client_address: (address, 0).into(),
        ..RequestContext::of_this_node(0)
    };
    for (_, topics) in &mut resolved.resolved {
        let may_see = |topic: &Str| context.may(Operation::Describe, Resource::Topic(topic));
        topics.topics.retain(may_see);
    }
}

/// Formats a member's host address as Java does: `/127.0.0.1`, `/0:0:0:0:0:0:0:1`.
pub(crate) fn java_address(address: IpAddr) -> Str {
    match address.to_canonical() {
        IpAddr::V4(address) => Str::from(format!("/{address}")),
        IpAddr::V6(address) => {
            let [a, b, c, d, e, f, g, h] = address.segments();
            Str::from(format!("/{a:x}:{b:x}:{c:x}:{d:x}:{e:x}:{f:x}:{g:x}:{h:x}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_written_as_java_does() {
        for (address, written) in [
            ("127.0.0.1", "/127.0.0.1"),
            ("::1", "/0:0:0:0:0:0:0:1"),
            ("fe80::1:2ab", "/fe80:0:0:0:0:0:1:2ab"),
            ("::ffff:10.0.0.1", "/10.0.0.1"),
        ] {
            let address: IpAddr = address.parse().expect("an address");
            assert_eq!(java_address(address), written);
        }
    }
}
