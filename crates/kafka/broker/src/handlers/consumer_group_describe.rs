//! ConsumerGroupDescribe (KIP-848).

use group::{DescribeConsumerGroups, DescribedConsumer, DescribedConsumerGroup};
use requests::{Operation, Resource};
use wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions},
};
use wire::{ErrorCode, Str, Uuid};

use super::consumer_group_heartbeat::is_enabled;
use crate::authorization::{HIDDEN_TOPICS, may_describe_all, take_denied_groups};
use crate::coordinators::call_shards;
use crate::error_map;
use crate::once::each_once;
use crate::request::Request;

/// Member types from version 1 on.
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

/// Describes consumer groups with one call per shard.
pub(crate) async fn handle(
    request: Request,
    mut message: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    each_once(&mut message.group_ids, Str::clone);
    if !is_enabled(&request) {
        let failed = |group_id| failed(group_id, ErrorCode::UnsupportedVersion, None);
        let groups = message.group_ids.into_iter().map(failed).collect();
        return ConsumerGroupDescribeResponse { groups, ..Default::default() };
    }
    let denied = take_denied_groups(&request, Operation::Describe, &mut message.group_ids);
    let denied = denied.into_iter();
    let mut groups: Vec<DescribedGroup> =
        denied.map(|id| failed(id, ErrorCode::GroupAuthorizationFailed, None)).collect();
    let (nameless, named): (Vec<Str>, Vec<Str>) =
        message.group_ids.into_iter().partition(|group_id| group_id.is_empty());
    let invalid = |group_id| failed(group_id, ErrorCode::InvalidGroupId, None);
    groups.extend(nameless.into_iter().map(invalid));
    let coordinator = &request.broker.groups;
    let asked = call_shards(coordinator, named, |group_ids| DescribeConsumerGroups { group_ids });
    for (group_ids, answer) in asked.await {
        match answer {
            Ok(described) => groups.extend(group_ids.into_iter().zip(described).map(to_wire)),
            Err(error) => {
                let code = error_map::coordination(error);
                groups.extend(group_ids.into_iter().map(|group_id| failed(group_id, code, None)));
            }
        }
    }
    if message.include_authorized_operations {
        let found = |group: &&mut DescribedGroup| group.error_code == ErrorCode::None.code();
        for group in groups.iter_mut().filter(found) {
            group.authorized_operations =
                request.authorized_operations(Resource::Group(&group.group_id));
        }
    }
    for group in &mut groups {
        let members = group.members.iter();
        let of_members = members.flat_map(|member| [&member.assignment, &member.target_assignment]);
        let topics = of_members.flat_map(|assignment| &assignment.topic_partitions);
        if !may_describe_all(&request, topics.map(|topic| &topic.topic_name)) {
            let group_id = std::mem::take(&mut group.group_id);
            *group = failed(group_id, ErrorCode::TopicAuthorizationFailed, Some(HIDDEN_TOPICS));
        }
    }
    ConsumerGroupDescribeResponse { groups, ..Default::default() }
}

fn to_wire(
    (group_id, described): (Str, Result<DescribedConsumerGroup, group::Error>),
) -> DescribedGroup {
    match described {
        Ok(group) => DescribedGroup {
            group_id,
            group_state: Str::from_static(group.state),
            group_epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            assignor_name: group.assignor,
            members: group.members.into_iter().map(member).collect(),
            ..DescribedGroup::default()
        },
        Err(error) => {
            failed(group_id, error_map::group(&error), Some(Str::from(error.to_string())))
        }
    }
}

fn member(described: DescribedConsumer) -> Member {
    let member = described.subscription;
    Member {
        member_id: described.member_id,
        instance_id: member.instance_id,
        rack_id: member.rack_id,
        member_epoch: described.epoch,
        client_id: member.client.id,
        client_host: member.client.host,
        subscribed_topic_names: member.topics.into_iter().collect(),
        subscribed_topic_regex: member.regex,
        assignment: assignment(described.assignment),
        target_assignment: assignment(described.target),
        member_type: if member.classic.is_some() { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
        ..Member::default()
    }
}

fn assignment(topics: Vec<(Uuid, Str, Vec<i32>)>) -> Assignment {
    let topics = topics.into_iter().map(|(topic_id, topic_name, partitions)| TopicPartitions {
        topic_id,
        topic_name,
        partitions,
        ..TopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}

fn failed(group_id: Str, error: ErrorCode, error_message: Option<Str>) -> DescribedGroup {
    DescribedGroup {
        group_id,
        error_code: error.code(),
        error_message,
        ..DescribedGroup::default()
    }
}
