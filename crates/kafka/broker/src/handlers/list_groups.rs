//! ListGroups: the groups that this broker coordinates (kafka-semantics 88).

use coordination::Error;
use group::ListGroups;
use requests::{Operation, Resource};
use wire::Str;
use wire::messages::{ListGroupsRequest, ListGroupsResponse, list_groups_response::ListedGroup};

use crate::error_map;
use crate::request::Request;

/// Queries every local shard. If one is loading, the whole request fails, since clients would
/// mistake a partial list for a complete one.
pub(crate) async fn handle(request: Request, message: ListGroupsRequest) -> ListGroupsResponse {
    let groups = &request.broker.groups;
    let list =
        ListGroups { states: message.states_filter.clone(), types: message.types_filter.clone() };
    let asked: Vec<_> = groups
        .shards()
        .into_iter()
        .map(|(partition, _)| groups.call_shard(partition, list.clone()))
        .collect();
    let mut response = ListGroupsResponse::default();
    for answer in asked {
        match answer.await {
            Ok(listed) => response.groups.extend(listed.into_iter().map(to_wire)),
            // Another broker has the shard now.
            Err(Error::NotCoordinator) => {}
            Err(error) => {
                let error_code = error_map::coordination(error).code();
                return ListGroupsResponse { error_code, ..ListGroupsResponse::default() };
            }
        }
    }
    if !request.may_on_own_cluster_unlogged(Operation::Describe) {
        let may_see =
            |group: &str| request.may_unlogged(Operation::Describe, Resource::Group(group));
        response.groups.retain(|group| may_see(&group.group_id));
    }
    response
}

fn to_wire(group: group::ListedGroup) -> ListedGroup {
    ListedGroup {
        group_id: group.group_id,
        protocol_type: group.protocol_type,
        group_state: Str::from(group.state),
        group_type: Str::from(group.group_type.name()),
        ..ListedGroup::default()
    }
}
