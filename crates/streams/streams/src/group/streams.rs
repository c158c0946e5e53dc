//! A member of a streams group (KIP-1071), whose coordinator assigns the tasks.

use std::collections::BTreeSet;
use std::sync::Arc;

use client_core::{
    Endpoint, EndpointPartitions, ErrorCode, Str, StreamsAssignment, StreamsMember,
    StreamsMemberConfig, StreamsStatus, StreamsTasks, TopicPartition,
};
use env::Instant;
use sorting::SharedSort as _;
use streams_core::{InternalTopic, Subtopology, TaskId};

use super::{Event, TaskSets, admin};
use crate::error::Fault;
use crate::instance::Instance;
use crate::supervisor::Session;
use crate::{HostInfo, StreamsError, StreamsMetadata, topics};

pub(crate) struct StreamsGroupMember {
    instance: Arc<Instance>,
    pub(super) inner: StreamsMember,
    pub(super) has_failed: bool,
    /// When the group first rejected the topology.
    pub(super) rejected_since: Option<Instant>,
    /// True once the group has assigned tasks, or none.
    is_assigned: bool,
    /// Until when the coordinator may not know topics that exist, and the error after that.
    missing: Option<(Instant, StreamsError)>,
    /// True if the thread tells the instance where the tasks of all instances are.
    publishes_hosts: bool,
    has_warned_of_tags: bool,
}

/// Returns the topics of a sub-topology, sorted as Kafka Streams sorts them.
pub(super) fn describe(instance: &Instance, part: &Subtopology) -> client_core::Subtopology {
    fn names<'a>(topics: impl Iterator<Item = &'a Arc<str>>) -> Vec<Str> {
        BTreeSet::from_iter(topics).into_iter().map(|topic| Str::copy_from(topic)).collect()
    }
    let internal = |mut topics: Vec<&InternalTopic>| {
        topics.shared_sort_by_key(|topic| &topic.name);
        let described = topics.into_iter().map(|topic| client_core::InternalTopic {
            name: Str::copy_from(&topic.name),
            partitions: topic.partitions.unwrap_or(0),
            replication_factor: instance.config.replication_factor.unwrap_or(0),
            configs: topics::configs(instance, topic),
        });
        described.collect()
    };
    let external = part.sources.iter().filter(|source| source.repartition.is_none());
    let repartition = part.sources.iter().filter_map(|source| source.repartition.as_ref());
    let changelogs = part.stores.iter().filter_map(|store| store.changelog.as_ref());
    client_core::Subtopology {
        id: Str::from(part.id.to_string()),
        source_topics: names(external.map(|source| &source.topic)),
        repartition_sink_topics: names(part.repartition_sink_topics.iter()),
        repartition_source_topics: internal(repartition.collect()),
        changelog_topics: internal(changelogs.collect()),
        copartition_groups: part.copartition_groups.iter().map(|all| names(all.iter())).collect(),
    }
}

fn host(at: EndpointPartitions) -> StreamsMetadata {
    let owned = |all: Vec<TopicPartition>| all.iter().map(|(t, p)| (t.to_string(), *p)).collect();
    let host = HostInfo { host: at.endpoint.host.to_string(), port: at.endpoint.port };
    StreamsMetadata { host, active: owned(at.active), standby: owned(at.standby) }
}

/// Joins the entries of the threads of each instance.
pub(super) fn by_instance(mut threads: Vec<StreamsMetadata>) -> Vec<StreamsMetadata> {
    threads.shared_sort_by(|a, b| a.host.cmp(&b.host));
    threads.dedup_by(|next, first| {
        let is_same = next.host == first.host;
        if is_same {
            first.active.append(&mut next.active);
            first.standby.append(&mut next.standby);
        }
        is_same
    });
    threads
}

impl StreamsGroupMember {
    pub(super) fn join(session: &Session, thread: usize) -> Self {
        let instance = &session.instance;
        let endpoint = |at: &HostInfo| Endpoint { host: Str::copy_from(&at.host), port: at.port };
        let parts = instance.topology.subtopologies.iter();
        let config = StreamsMemberConfig {
            group_id: Str::copy_from(instance.id()),
            member_id: admin::member_id(&session.process_id, thread),
            process_id: session.process_id.clone(),
            rebalance_timeout: instance.config.main_consumer().poll_interval_max,
            endpoint: instance.config.endpoint.as_ref().map(endpoint),
            subtopologies: parts.map(|part| describe(instance, part)).collect(),
            ..StreamsMemberConfig::default()
        };
        Self {
            instance: Arc::clone(instance),
            inner: StreamsMember::join(&instance.cluster, config),
            has_failed: false,
            rejected_since: None,
            is_assigned: false,
            has_warned_of_tags: false,
            missing: None,
            publishes_hosts: thread == 0,
        }
    }

    pub(super) fn poll(&mut self) -> Result<Option<Event>, Fault> {
        let now = self.instance.env().now();
        let polled = match self.inner.poll() {
            Ok(Some(assignment)) => self.read(assignment),
            Ok(None) => {
                self.missing.take_if(|(due, _)| *due <= now).map_or(Ok(None), |(_, e)| Err(e))
            }
            Err(error) if is_topology_mismatch(&error) => Ok(Some(Event::TopologyRejected)),
            Err(error) => Err(admin::rejected(&self.instance, &error)),
        };
        self.has_failed |= polled.is_err();
        Ok(polled?)
    }

    pub(super) async fn changed(&self) {
        let env = self.instance.env();
        match &self.missing {
            Some((due, _)) => {
                let left = due.saturating_duration_since(env.now());
                self.instance.within(left, self.inner.changed()).await;
            }
            None => self.inner.changed().await,
        }
    }

    fn read(&mut self, assignment: StreamsAssignment) -> Result<Option<Event>, StreamsError> {
        if assignment.is_lost {
            return Ok(Some(Event::Lost));
        }
        if self.publishes_hosts {
            let threads = assignment.endpoints.into_iter().map(host).collect();
            *self.instance.hosts.lock() = by_instance(threads);
        }
        let waiting_since = self.missing.take().map(|(due, _)| due);
        let mut is_delayed = false;
        for (status, detail) in assignment.statuses {
            match status {
                StreamsStatus::MissingSourceTopics | StreamsStatus::MissingInternalTopics => {
                    let error = StreamsError::MissingTopic(detail);
                    if self.is_assigned {
                        return Err(error);
                    }
                    let timeout = self.instance.cluster.config().api_timeout;
                    let due = waiting_since.unwrap_or_else(|| self.instance.env().now() + timeout);
                    (self.missing, is_delayed) = (Some((due, error)), true);
                }
                StreamsStatus::IncorrectlyPartitionedTopics => {
                    return Err(StreamsError::Partitioning(detail));
                }
                StreamsStatus::StaleTopology => return Err(StreamsError::TopologyChanged(detail)),
                StreamsStatus::ShutdownApplication => {
                    return Err(StreamsError::ShutdownRequested(detail));
                }
                StreamsStatus::AssignmentDelayed => is_delayed = true,
                StreamsStatus::MissingClientTags if self.has_warned_of_tags => {}
                StreamsStatus::MissingClientTags => {
                    self.has_warned_of_tags = true;
                    tracing::warn!(
                        "group {} has rack-aware assignment tags, but this library sends no client \
                         tags; standby tasks are placed without them",
                        self.instance.id()
                    );
                }
                StreamsStatus::Unknown(code) => {
                    tracing::warn!("group {} has the status {code}: {detail}", self.instance.id());
                }
            }
        }
        let StreamsTasks { active, standby, warmup } = assignment.target;
        let tasks =
            TaskSets { active: task_ids(&active)?, standby: task_ids(&(&standby | &warmup))? };
        self.is_assigned |= !is_delayed || tasks.all().next().is_some();
        Ok(self.is_assigned.then_some(Event::Assigned(tasks)))
    }

    pub(super) fn set_owned(&self, tasks: &TaskSets) {
        let id = |id: &TaskId| (Str::from(id.subtopology.to_string()), id.partition);
        self.inner.set_owned(StreamsTasks {
            active: tasks.active.iter().map(id).collect(),
            standby: tasks.standby.iter().map(id).collect(),
            warmup: BTreeSet::new(),
        });
    }
}

fn task_ids(tasks: &BTreeSet<(Str, i32)>) -> Result<BTreeSet<TaskId>, StreamsError> {
    let id = |(name, partition): &(Str, i32)| {
        let unknown = |_| StreamsError::TopologyChanged(format!("there is no sub-topology {name}"));
        Ok(TaskId { subtopology: name.parse().map_err(unknown)?, partition: *partition })
    };
    tasks.iter().map(id).collect()
}

fn is_topology_mismatch(error: &client_core::Error) -> bool {
    let client_core::Error::Refused { code, message } = error else { return false };
    // The last means a group of another type, as Kafka Streams for Java leaves for one session.
    let codes = [
        ErrorCode::StreamsInvalidTopologyEpoch,
        ErrorCode::StreamsTopologyFenced,
        ErrorCode::GroupIdNotFound,
    ];
    codes.contains(code) || message.contains("Topology updates are not supported")
}
