//! StreamsGroupDescribe (kafka-semantics 171, 175).

use std::collections::BTreeSet;

use group::{
    DescribeStreamsGroups, DescribedStreamsGroup, DescribedStreamsMember, DescribedSubtopology,
    NodeKind, OffsetSums, TaskSets, Tasks, TopologyNode, TopologyTopic,
};
use requests::{Operation, Resource};
use wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    streams_group_describe_response::{
        Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskIds, TaskOffset,
        TopicInfo, Topology, TopologyDescription, TopologyDescriptionGlobalStore,
        TopologyDescriptionNode, TopologyDescriptionSubtopology,
    },
};
use wire::topology_description::{AVAILABLE, NOT_REQUESTED, NOT_STORED, PROCESSOR, SINK, SOURCE};
use wire::{ErrorCode, Str};

use crate::authorization::{may_describe_all, take_denied_groups};
use crate::coordinators::call_shards;
use crate::error_map;
use crate::groups::serves_streams;
use crate::request::Request;

/// The error message for a group whose topics the client may not describe.
const HIDDEN_TOPICS: Str = Str::from_static(
    "The described group uses topics that the client is not authorized to describe.",
);

/// The only task assignor.
const ASSIGNOR: Str = Str::from_static("sticky");

/// Describes streams groups with one call per shard.
pub(crate) async fn handle(
    request: Request,
    mut message: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut response = StreamsGroupDescribeResponse::default();
    if !serves_streams(&request) {
        let failed = |group_id| failed(group_id, ErrorCode::UnsupportedVersion);
        response.groups = message.group_ids.into_iter().map(failed).collect();
        return response;
    }
    let denied = take_denied_groups(&request, Operation::Describe, &mut message.group_ids);
    let denied = denied.into_iter();
    let denied = denied.map(|group_id| failed(group_id, ErrorCode::GroupAuthorizationFailed));
    response.groups.extend(denied);
    let groups = &request.broker.groups;
    // A description can be large, so duplicate IDs are dropped.
    let mut seen = BTreeSet::new();
    message.group_ids.retain(|group_id| seen.insert(group_id.clone()));
    let (nameless, named): (Vec<Str>, Vec<Str>) =
        message.group_ids.into_iter().partition(|group_id| group_id.is_empty());
    let invalid = |group_id| failed(group_id, ErrorCode::InvalidGroupId);
    response.groups.extend(nameless.into_iter().map(invalid));
    let asked = call_shards(groups, named, |group_ids| DescribeStreamsGroups { group_ids });
    for (group_ids, answer) in asked.await {
        match answer {
            Ok(described) => {
                let each = group_ids.into_iter().zip(described);
                let describe =
                    |(id, group)| to_wire(id, group, message.include_topology_description);
                response.groups.extend(each.map(describe));
            }
            Err(error) => {
                let code = error_map::coordination(error);
                let failed = |group_id| failed(group_id, code);
                response.groups.extend(group_ids.into_iter().map(failed));
            }
        }
    }
    if message.include_authorized_operations {
        let found = |group: &&mut DescribedGroup| group.error_code == ErrorCode::None.code();
        for group in response.groups.iter_mut().filter(found) {
            group.authorized_operations =
                request.authorized_operations(Resource::Group(&group.group_id));
        }
    }
    for group in &mut response.groups {
        if !may_describe_all(&request, topics_of(group)) {
            *group = DescribedGroup {
                error_message: Some(HIDDEN_TOPICS),
                ..failed(std::mem::take(&mut group.group_id), ErrorCode::TopicAuthorizationFailed)
            };
        }
    }
    response
}

/// All topics of a group's topology. Its description adds output topics and those of global stores.
fn topics_of(group: &DescribedGroup) -> impl Iterator<Item = &Str> {
    let topology = group.topology.iter();
    let parts = topology.flat_map(|topology| topology.subtopologies.iter().flatten());
    let described = group.topology_description.iter().flat_map(|description| {
        let nodes = description.subtopologies.iter().flat_map(|part| &part.nodes);
        let nodes = nodes.chain(description.global_stores.iter().map(|store| &store.source));
        nodes.flat_map(|node| node.source_topics.iter().chain(&node.sink_topic))
    });
    let topics = parts.flat_map(|part| {
        let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
        named.chain(internal.map(|topic| &topic.name))
    });
    topics.chain(described)
}

fn failed(group_id: Str, error: ErrorCode) -> DescribedGroup {
    DescribedGroup { group_id, error_code: error.code(), ..DescribedGroup::default() }
}

fn to_wire(
    group_id: Str,
    group: Result<DescribedStreamsGroup, group::Error>,
    with_description: bool,
) -> DescribedGroup {
    let group = match group {
        Ok(group) => group,
        Err(error) => {
            return DescribedGroup {
                error_message: Some(Str::from(error.to_string())),
                ..failed(group_id, error_map::group(&error))
            };
        }
    };
    let topology = Topology {
        epoch: group.topology_epoch,
        subtopologies: Some(group.subtopologies.into_iter().map(subtopology).collect()),
        ..Topology::default()
    };
    let (topology_description, topology_description_status) = match &group.description {
        _ if !with_description => (None, NOT_REQUESTED),
        Some(kept) => (Some(description(kept)), AVAILABLE),
        None => (None, NOT_STORED),
    };
    DescribedGroup {
        group_id,
        topology_description,
        topology_description_status,
        assignor_name: Some(ASSIGNOR),
        group_state: Str::from_static(group.state),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        topology: Some(topology),
        members: group.members.into_iter().map(member).collect(),
        ..DescribedGroup::default()
    }
}

fn description(description: &group::TopologyDescription) -> TopologyDescription {
    let part = |(id, nodes): &(Str, Vec<TopologyNode>)| TopologyDescriptionSubtopology {
        subtopology_id: id.clone(),
        nodes: nodes.iter().map(node).collect(),
        ..TopologyDescriptionSubtopology::default()
    };
    let store = |[source, processor]: &[TopologyNode; 2]| TopologyDescriptionGlobalStore {
        source: node(source),
        processor: node(processor),
        ..TopologyDescriptionGlobalStore::default()
    };
    TopologyDescription {
        subtopologies: description.subtopologies.iter().map(part).collect(),
        global_stores: description.global_stores.iter().map(store).collect(),
        ..TopologyDescription::default()
    }
}

fn node(node: &TopologyNode) -> TopologyDescriptionNode {
    let TopologyNode { name, kind, successors } = node.clone();
    let mut node = TopologyDescriptionNode { name, successors, ..Default::default() };
    match kind {
        NodeKind::Source { topics } => (node.node_type, node.source_topics) = (SOURCE, topics),
        NodeKind::Processor { stores } => (node.node_type, node.stores) = (PROCESSOR, stores),
        NodeKind::Sink { topic } => (node.node_type, node.sink_topic) = (SINK, topic),
    }
    node
}

fn task_offsets(sums: &OffsetSums) -> Vec<TaskOffset> {
    let each = sums.iter().map(|((id, partition), offset)| TaskOffset {
        subtopology_id: id.clone(),
        partition: *partition,
        offset: *offset,
        ..TaskOffset::default()
    });
    each.collect()
}

fn subtopology(part: DescribedSubtopology) -> Subtopology {
    let topics = |topics: Vec<TopologyTopic>| topics.into_iter().map(topic).collect();
    Subtopology {
        subtopology_id: part.id,
        source_topics: part.source_topics,
        repartition_sink_topics: part.repartition_sink_topics,
        state_changelog_topics: topics(part.state_changelog_topics),
        repartition_source_topics: topics(part.repartition_source_topics),
        ..Subtopology::default()
    }
}

fn topic(topic: TopologyTopic) -> TopicInfo {
    TopicInfo {
        name: topic.name,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: topic.configs.into_iter().map(key_value).collect(),
        ..TopicInfo::default()
    }
}

fn key_value((key, value): (Str, Str)) -> KeyValue {
    KeyValue { key, value, ..KeyValue::default() }
}

fn member(member: DescribedStreamsMember) -> Member {
    let metadata = &member.metadata;
    let endpoint = metadata.user_endpoint.as_ref().map(|endpoint| Endpoint {
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Endpoint::default()
    });
    let tags = metadata.client_tags.iter();
    Member {
        member_id: member.member_id,
        member_epoch: member.member_epoch,
        instance_id: metadata.instance_id.clone(),
        rack_id: metadata.rack_id.clone(),
        client_id: metadata.client.id.clone(),
        client_host: metadata.client.host.clone(),
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id.clone(),
        user_endpoint: endpoint,
        client_tags: tags.map(|(key, value)| key_value((key.clone(), value.clone()))).collect(),
        task_offsets: task_offsets(&member.task_offsets.offsets),
        task_end_offsets: task_offsets(&member.task_offsets.end_offsets),
        assignment: assignment(&member.assignment),
        target_assignment: assignment(&member.target),
        ..Member::default()
    }
}

fn assignment(tasks: &TaskSets) -> Assignment {
    let ids = |tasks: &Tasks| {
        let each = tasks.iter().map(|(id, partitions)| TaskIds {
            subtopology_id: id.clone(),
            partitions: partitions.iter().copied().collect(),
            ..TaskIds::default()
        });
        each.collect()
    };
    Assignment {
        active_tasks: ids(&tasks.active),
        standby_tasks: ids(&tasks.standby),
        warmup_tasks: ids(&tasks.warmup),
        ..Assignment::default()
    }
}
