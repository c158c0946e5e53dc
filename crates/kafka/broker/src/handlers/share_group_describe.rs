//! ShareGroupDescribe (API 77).

use group::{DescribeShareGroups, DescribedShareGroup, DescribedShareMember};
use requests::{Operation, Resource};
use wire::messages::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions},
};
use wire::{ErrorCode, Str};

use crate::authorization::{HIDDEN_TOPICS, may_describe_all, take_denied_groups};
use crate::coordinators::call_shards;
use crate::error_map;
use crate::once::each_once;
use crate::request::Request;
use crate::share;

const ASSIGNOR: Str = Str::from_static("simple");

/// Describes share groups with one call per shard.
pub(crate) async fn handle(
    request: Request,
    mut message: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    each_once(&mut message.group_ids, Str::clone);
    if !share::is_enabled(&request.image) {
        let refused = message.group_ids.into_iter();
        let groups = refused.map(|id| failed(id, ErrorCode::UnsupportedVersion, None)).collect();
        return ShareGroupDescribeResponse { groups, ..ShareGroupDescribeResponse::default() };
    }
    let denied = take_denied_groups(&request, Operation::Describe, &mut message.group_ids);
    let denied = denied.into_iter();
    let denied = denied.map(|id| failed(id, ErrorCode::GroupAuthorizationFailed, None));
    let (nameless, named): (Vec<Str>, Vec<Str>) =
        message.group_ids.into_iter().partition(|group_id| group_id.is_empty());
    let groups = &request.broker.groups;
    let asked = call_shards(groups, named, |group_ids| DescribeShareGroups { group_ids });
    let invalid = |group_id| failed(group_id, ErrorCode::InvalidGroupId, None);
    let groups = denied.chain(nameless.into_iter().map(invalid)).collect();
    let mut response = ShareGroupDescribeResponse { groups, ..Default::default() };
    for (group_ids, answer) in asked.await {
        match answer {
            Ok(described) => {
                let described = group_ids.into_iter().zip(described);
                response.groups.extend(described.map(|(group_id, described)| match described {
                    Ok(described) => to_wire(described),
                    Err(error) => {
                        let text = Some(Str::from(error.to_string()));
                        failed(group_id, error_map::group(&error), text)
                    }
                }));
            }
            Err(error) => {
                let error = error_map::coordination(error);
                let refused = group_ids.into_iter();
                response.groups.extend(refused.map(|group_id| failed(group_id, error, None)));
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
        let members = group.members.iter();
        let topics = members.flat_map(|member| &member.assignment.topic_partitions);
        if !may_describe_all(&request, topics.map(|topic| &topic.topic_name)) {
            let group_id = std::mem::take(&mut group.group_id);
            *group = failed(group_id, ErrorCode::TopicAuthorizationFailed, Some(HIDDEN_TOPICS));
        }
    }
    response
}

fn failed(group_id: Str, error: ErrorCode, text: Option<Str>) -> DescribedGroup {
    DescribedGroup {
        group_id,
        error_code: error.code(),
        error_message: text,
        ..DescribedGroup::default()
    }
}

fn to_wire(described: DescribedShareGroup) -> DescribedGroup {
    DescribedGroup {
        group_id: described.group_id,
        group_state: Str::from(described.state),
        group_epoch: described.epoch,
        assignment_epoch: described.assignment_epoch,
        assignor_name: ASSIGNOR,
        members: described.members.into_iter().map(member).collect(),
        ..DescribedGroup::default()
    }
}

fn member(member: DescribedShareMember) -> Member {
    let topics = member.assigned.into_iter();
    let topics = topics.map(|(topic_id, topic_name, partitions)| TopicPartitions {
        topic_id,
        topic_name,
        partitions,
        ..TopicPartitions::default()
    });
    Member {
        member_id: member.member_id,
        rack_id: member.rack_id,
        member_epoch: member.epoch,
        client_id: member.client.id,
        client_host: member.client.host,
        subscribed_topic_names: member.topics,
        assignment: Assignment { topic_partitions: topics.collect(), ..Assignment::default() },
        ..Member::default()
    }
}
