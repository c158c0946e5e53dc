//! The requests and responses of StreamsGroupHeartbeat.

use std::collections::BTreeSet;

use wire::Str;
use wire::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    streams_group_heartbeat_request as request, streams_group_heartbeat_response as response,
};

use super::{
    Endpoint, EndpointPartitions, InternalTopic, StreamsAssignment, StreamsMemberConfig,
    StreamsStatus, StreamsTasks, Subtopology,
};
use crate::consumer::offsets::by_topic;
use crate::consumer::{GroupMetadata, TopicPartition};
use crate::error::{Error, check};
use crate::group_session::{Beat, JOINING, Protocol};

/// No group has this epoch of endpoints, so the coordinator sends them.
const NO_ENDPOINTS: i32 = -1;

pub(super) struct StreamsProtocol {
    config: StreamsMemberConfig,
    endpoint_epoch: i32,
    pub(super) assignment: StreamsAssignment,
    pub(super) owned: StreamsTasks,
    pub(super) requests_shutdown: bool,
}

impl StreamsProtocol {
    pub(super) fn new(config: StreamsMemberConfig) -> Self {
        Self {
            config,
            endpoint_epoch: NO_ENDPOINTS,
            assignment: StreamsAssignment::default(),
            owned: StreamsTasks::default(),
            requests_shutdown: false,
        }
    }
}

impl Protocol for StreamsProtocol {
    type Request = StreamsGroupHeartbeatRequest;

    fn request(&self, member: &GroupMetadata) -> Self::Request {
        let config = &self.config;
        let joins = member.epoch == JOINING;
        // The coordinator moves a task at once if it is not reported. The owner may start an assigned
        // task while this request is on its way, so it counts as owned already.
        let active = &self.owned.active | &self.assignment.target.active;
        let owned = |tasks: &BTreeSet<(Str, i32)>| {
            let ids = |(subtopology_id, partitions)| request::TaskIds {
                subtopology_id,
                partitions,
                ..Default::default()
            };
            Some(by_topic(tasks.iter().filter(|_| !joins)).into_iter().map(ids).collect())
        };
        let timeout_ms = i32::try_from(config.rebalance_timeout.as_millis()).unwrap_or(i32::MAX);
        StreamsGroupHeartbeatRequest {
            group_id: member.group_id.clone(),
            member_id: member.member_id.clone(),
            member_epoch: member.epoch,
            endpoint_information_epoch: self.endpoint_epoch,
            rack_id: config.rack_id.clone(),
            rebalance_timeout_ms: timeout_ms,
            topology: joins.then(|| request::Topology {
                epoch: config.topology_epoch,
                subtopologies: config.subtopologies.iter().map(subtopology).collect(),
                ..Default::default()
            }),
            active_tasks: owned(&active),
            standby_tasks: owned(&(&self.owned.standby - &active)),
            warmup_tasks: owned(&(&self.owned.warmup - &active)),
            process_id: Some(config.process_id.clone()),
            user_endpoint: config.endpoint.as_ref().map(|at| request::Endpoint {
                host: at.host.clone(),
                port: at.port,
                ..Default::default()
            }),
            client_tags: Some(pairs(&config.client_tags)),
            shutdown_application: self.requests_shutdown,
            ..Default::default()
        }
    }

    fn apply(&mut self, response: StreamsGroupHeartbeatResponse) -> Result<Beat, Error> {
        check(response.error_code, response.error_message.as_deref())?;
        let mut next = self.assignment.clone();
        for (tasks, sent) in [
            (&mut next.target.active, response.active_tasks),
            (&mut next.target.standby, response.standby_tasks),
            (&mut next.target.warmup, response.warmup_tasks),
        ] {
            if let Some(sent) = sent {
                let lists = sent.into_iter().map(|ids| (ids.subtopology_id, ids.partitions));
                *tasks = flatten(lists).collect();
            }
        }
        next.statuses = response.status.into_iter().flatten().map(status).collect();
        if let Some(endpoints) = response.partitions_by_user_endpoint {
            next.endpoints = endpoints.into_iter().map(endpoint).collect();
        }
        self.endpoint_epoch = response.endpoint_information_epoch;
        let has_news = std::mem::replace(&mut self.assignment, next) != self.assignment;
        let interval_ms = response.heartbeat_interval_ms;
        Ok(Beat { epoch: response.member_epoch, interval_ms, has_news })
    }

    fn forget(&mut self) {
        self.assignment = StreamsAssignment::default();
        self.owned = StreamsTasks::default();
        self.endpoint_epoch = NO_ENDPOINTS;
    }
}

fn subtopology(part: &Subtopology) -> request::Subtopology {
    fn indexes<'a>(names: impl Iterator<Item = &'a Str>, group: &[Str]) -> Vec<i16> {
        (0..=i16::MAX)
            .zip(names)
            .filter(|(_, name)| group.contains(name))
            .map(|(at, _)| at)
            .collect()
    }
    let group = |group: &Vec<Str>| request::CopartitionGroup {
        source_topics: indexes(part.source_topics.iter(), group),
        repartition_source_topics: indexes(
            part.repartition_source_topics.iter().map(|topic| &topic.name),
            group,
        ),
        ..Default::default()
    };
    let topic = |topic: &InternalTopic| request::TopicInfo {
        name: topic.name.clone(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: pairs(&topic.configs),
        ..Default::default()
    };
    request::Subtopology {
        subtopology_id: part.id.clone(),
        source_topics: part.source_topics.clone(),
        state_changelog_topics: part.changelog_topics.iter().map(topic).collect(),
        repartition_sink_topics: part.repartition_sink_topics.clone(),
        repartition_source_topics: part.repartition_source_topics.iter().map(topic).collect(),
        copartition_groups: part.copartition_groups.iter().map(group).collect(),
        ..Default::default()
    }
}

fn pairs(pairs: &[(Str, Str)]) -> Vec<request::KeyValue> {
    let pair = |(key, value)| request::KeyValue { key, value, ..Default::default() };
    pairs.iter().cloned().map(pair).collect()
}

fn flatten(lists: impl Iterator<Item = (Str, Vec<i32>)>) -> impl Iterator<Item = TopicPartition> {
    lists.flat_map(|(name, partitions)| {
        let name = name.detach();
        partitions.into_iter().map(move |partition| (name.clone(), partition))
    })
}

fn status(status: response::Status) -> (StreamsStatus, String) {
    let kind = match status.status_code {
        0 => StreamsStatus::StaleTopology,
        1 => StreamsStatus::MissingSourceTopics,
        2 => StreamsStatus::IncorrectlyPartitionedTopics,
        3 => StreamsStatus::MissingInternalTopics,
        4 => StreamsStatus::ShutdownApplication,
        5 => StreamsStatus::AssignmentDelayed,
        6 => StreamsStatus::MissingClientTags,
        other => StreamsStatus::Unknown(other),
    };
    (kind, status.status_detail.to_string())
}

fn endpoint(at: response::EndpointToPartitions) -> EndpointPartitions {
    let partitions = |topics: Vec<response::TopicPartition>| {
        flatten(topics.into_iter().map(|topic| (topic.topic, topic.partitions))).collect()
    };
    EndpointPartitions {
        endpoint: Endpoint { host: at.user_endpoint.host.detach(), port: at.user_endpoint.port },
        active: partitions(at.active_partitions),
        standby: partitions(at.standby_partitions),
    }
}
