//! Removes members from a group without their knowledge, as an expired session does.

use client_core::{Admin, check, remove_member, remove_streams_member};
use wire::Str;
use wire::messages::ShareGroupHeartbeatRequest;

use crate::Error;
use crate::cluster::Cluster;

/// The member epoch of a heartbeat that leaves the group.
const LEAVING: i32 = -1;

/// Removes the members that match, and returns their IDs.
pub(super) async fn expire(
    cluster: &Cluster,
    group: &Str,
    member_id: Option<String>,
    client_id: Option<String>,
) -> Result<Vec<String>, Error> {
    let admin = cluster.admin()?;
    let client = admin.cluster();
    let groups = client.retrying(|| admin.list_groups(&[], &[])).await?;
    let listed = groups.iter().find(|it| it.group_id == *group);
    let listed = listed.ok_or_else(|| Error::NotFound(format!("group {group}")))?;
    let group_type = listed.group_type.to_ascii_lowercase();
    let mut members = members(&admin, group, &group_type).await?;
    members.retain(|(member, client)| {
        member_id.as_deref().is_none_or(|id| id == member.as_str())
            && client_id.as_deref().is_none_or(|id| id == client.as_str())
    });
    if members.is_empty() {
        return Err(Error::NotFound(format!("a matching member of group {group}")));
    }
    for (member, _) in members.iter().cloned() {
        match group_type.as_str() {
            "streams" => remove_streams_member(client, group, member).await?,
            "share" => {
                let request = ShareGroupHeartbeatRequest {
                    group_id: group.clone(),
                    member_id: member,
                    member_epoch: LEAVING,
                    ..ShareGroupHeartbeatRequest::default()
                };
                let response = client.coordinator(group).await?.call(&request).await?;
                check(response.error_code, response.error_message.as_deref())?;
            }
            _ => remove_member(client, group, member, "the event expire_member").await?,
        }
    }
    Ok(members.iter().map(|(member, _)| member.to_string()).collect())
}

/// Returns the member ID and the client ID of each member.
async fn members(admin: &Admin, group: &Str, group_type: &str) -> Result<Vec<(Str, Str)>, Error> {
    macro_rules! ids {
        ($described:expr) => {
            $described.await?.members.into_iter().map(|it| (it.member_id, it.client_id)).collect()
        };
    }
    Ok(match group_type {
        "consumer" => ids!(admin.describe_consumer_group(group)),
        "share" => ids!(admin.describe_share_group(group)),
        "streams" => ids!(admin.describe_streams_group(group)),
        _ => ids!(admin.describe_classic_group(group)),
    })
}
