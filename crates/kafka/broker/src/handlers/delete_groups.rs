//! DeleteGroups (kafka-semantics 120).

use std::collections::{BTreeMap, BTreeSet};

use group::{DeleteGroups, DeleteStates, TrackOffsets};
use requests::Operation;
use wire::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, delete_groups_response::DeletableGroupResult,
};
use wire::{ErrorCode, Str};

use crate::authorization::take_denied_groups;
use crate::coordinators::call_shards;
use crate::error_map;
use crate::history::{record_offsets, record_share_offsets, share_deletions};
use crate::request::Request;
use crate::share;

/// Deletes empty groups and their offsets, with one call per shard. Duplicate IDs are ignored.
pub(crate) async fn handle(
    request: Request,
    mut message: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let groups = &request.broker.groups;
    let denied: BTreeSet<Str> =
        take_denied_groups(&request, Operation::Delete, &mut message.groups_names)
            .into_iter()
            .collect();
    let wanted: BTreeSet<Str> = message.groups_names.into_iter().collect();
    let failed = end_shares(&request, &wanted).await;
    let wanted = wanted.into_iter().filter(|group_id| !failed.contains_key(group_id));
    let asked =
        call_shards(groups, wanted, |group_ids| TrackOffsets::of(DeleteGroups { group_ids }));
    let mut response = DeleteGroupsResponse::default();
    for (group_ids, answer) in asked.await {
        match record_offsets::<DeleteGroups>(&request, answer).await {
            Ok(deleted) => response.results.extend(deleted.into_iter().map(|group| {
                let error = group.result.as_ref().err().map_or(ErrorCode::None, error_map::group);
                to_wire(group.group_id, error)
            })),
            Err(error) => {
                let error = error_map::coordination(error);
                let failed = group_ids.into_iter().map(|group_id| to_wire(group_id, error));
                response.results.extend(failed);
            }
        }
    }
    response.results.extend(failed.into_iter().map(|(group_id, error)| to_wire(group_id, error)));
    let denied = denied.into_iter();
    let denied = denied.map(|group_id| to_wire(group_id, ErrorCode::GroupAuthorizationFailed));
    response.results.extend(denied);
    response
}

/// Deletes the state of the deletable share groups in `wanted`, and returns the failures.
async fn end_shares(request: &Request, wanted: &BTreeSet<Str>) -> BTreeMap<Str, ErrorCode> {
    let mut failed = BTreeMap::new();
    if !share::is_enabled(&request.image) {
        return failed;
    }
    for group_id in wanted {
        if let Err((error, _)) = request.broker.check_unconsumed(group_id).await {
            failed.insert(group_id.clone(), error);
        }
    }
    let groups = &request.broker.groups;
    let asked = wanted.iter().filter(|it| !failed.contains_key(*it)).map(|group_id| {
        let delete = DeleteStates { group_id: group_id.clone(), topics: None };
        (group_id, groups.call(group_id, delete))
    });
    for (group_id, answer) in asked.collect::<Vec<_>>() {
        // Other groups, and groups that are not empty, get their error when they are deleted.
        let Ok(Ok(end)) = answer.await else { continue };
        let changes = share_deletions(request, group_id, &end).await;
        let partitions = end.topics.into_iter().flat_map(|(topic_id, _, partitions)| {
            partitions.into_iter().map(move |index| (topic_id, index))
        });
        if let Some(error) = request.broker.end_states(group_id, partitions).await {
            failed.insert(group_id.clone(), error);
        } else {
            record_share_offsets(request, changes).await;
        }
    }
    failed
}

fn to_wire(group_id: Str, error: ErrorCode) -> DeletableGroupResult {
    DeletableGroupResult { group_id, error_code: error.code(), ..DeletableGroupResult::default() }
}
