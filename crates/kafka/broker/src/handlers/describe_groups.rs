//! DescribeGroups (kafka-semantics 88).

use group::DescribeGroups;
use requests::{Operation, Resource};
use wire::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse,
    describe_groups_response::{DescribedGroup, DescribedGroupMember},
};
use wire::{ErrorCode, Str};

use crate::authorization::take_denied_groups;
use crate::coordinators::call_shards;
use crate::error_map;
use crate::once::each_once;
use crate::request::Request;

/// The first version that returns GROUP_ID_NOT_FOUND (KIP-1043).
const NOT_FOUND_FROM: i16 = 6;
/// The state in the response for a group that does not exist.
const DEAD: &str = "Dead";

/// Describes classic groups with one call per shard.
pub(crate) async fn handle(
    request: Request,
    mut message: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    each_once(&mut message.groups, Str::clone);
    let denied = take_denied_groups(&request, Operation::Describe, &mut message.groups);
    let denied = denied.into_iter().map(|group_id| DescribedGroup {
        group_id,
        error_code: ErrorCode::GroupAuthorizationFailed.code(),
        ..DescribedGroup::default()
    });
    let groups = &request.broker.groups;
    let asked = call_shards(groups, message.groups, |group_ids| DescribeGroups { group_ids });
    let mut response =
        DescribeGroupsResponse { groups: denied.collect(), ..DescribeGroupsResponse::default() };
    for (group_ids, answer) in asked.await {
        let described: Vec<DescribedGroup> = match answer {
            Ok(described) => group_ids
                .into_iter()
                .zip(described)
                .map(|(group_id, described)| to_wire(request.version, group_id, described))
                .collect(),
            Err(error) => {
                let error_code = error_map::coordination(error).code();
                let failed =
                    |group_id| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
                group_ids.into_iter().map(failed).collect()
            }
        };
        response.groups.extend(described);
    }
    if message.include_authorized_operations {
        let found = |group: &&mut DescribedGroup| group.error_code == ErrorCode::None.code();
        for group in response.groups.iter_mut().filter(found) {
            group.authorized_operations =
                request.authorized_operations(Resource::Group(&group.group_id));
        }
    }
    response
}

fn to_wire(
    version: i16,
    group_id: Str,
    described: Result<group::DescribedGroup, group::Error>,
) -> DescribedGroup {
    let described = match described {
        Ok(described) => described,
        Err(error) => {
            let mut dead = DescribedGroup {
                group_id,
                group_state: Str::from(DEAD),
                ..DescribedGroup::default()
            };
            if version >= NOT_FOUND_FROM {
                dead.error_code = error_map::group(&error).code();
                dead.error_message = Some(Str::from(error.to_string()));
            }
            return dead;
        }
    };
    let members = described.members.into_iter().map(|member| DescribedGroupMember {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        client_id: member.client.id,
        client_host: member.client.host,
        member_metadata: member.metadata,
        member_assignment: member.assignment,
        ..DescribedGroupMember::default()
    });
    DescribedGroup {
        group_id,
        group_state: Str::from(described.state),
        protocol_type: described.protocol_type,
        protocol_data: described.protocol_data,
        members: members.collect(),
        ..DescribedGroup::default()
    }
}
