//! Reads and writes the offsets of consumer, streams and share groups alike.

use client_core::{Admin, Cluster, Deliveries, Error, GroupOffset, Partitions};
use wire::messages::list_groups_response::ListedGroup;
use wire::{ErrorCode, Str};

/// The state of a group that is only listed on request, and keeps its offsets in case it returns.
pub(crate) const EXPIRED: &str = "Expired";

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    /// As a copy of the group needs it.
    pub(crate) metadata: String,
    /// A share group has acknowledged every record. Its stored start offset can be far behind that.
    pub(crate) is_drained: bool,
    pub(crate) deliveries: Deliveries,
}

impl Position {
    pub(crate) fn committed(offset: i64, metadata: &str) -> Self {
        let metadata = system_topics::commit_metadata::for_copy(metadata);
        Self { offset, metadata, ..Self::default() }
    }
}

/// Lists the groups that can have offsets, also the expired ones.
pub(crate) async fn groups(cluster: &Cluster) -> Result<Vec<ListedGroup>, Error> {
    let admin = Admin::new(cluster);
    let mut groups = admin.list_groups(&[], &[]).await?;
    groups.extend(admin.list_groups(&[Str::from_static(EXPIRED)], &[]).await?);
    groups.retain(can_have_offsets);
    Ok(groups)
}

pub(crate) fn can_have_offsets(group: &ListedGroup) -> bool {
    matches!(group.protocol_type.as_str(), "" | "consumer" | "streams" | "share")
}

pub(crate) fn is_idle(group: &ListedGroup) -> bool {
    matches!(group.group_state.as_str(), "" | "Empty" | "Dead" | EXPIRED)
}

pub(crate) fn is_share_group(group: &ListedGroup) -> bool {
    group.protocol_type == *"share"
}

/// Reads all but [`Position::deliveries`].
pub(crate) async fn read(
    cluster: &Cluster,
    group: &ListedGroup,
) -> Result<Partitions<Position>, Error> {
    let admin = Admin::new(cluster);
    let read = if is_share_group(group) {
        let position = |it: client_core::ShareOffset| Position {
            offset: it.start_offset,
            is_drained: it.lag == Some(0),
            ..Position::default()
        };
        let starts = admin.share_group_offsets(&group.group_id).await;
        starts
            .map(|all| all.into_iter().filter_map(|(key, it)| Some((key, position(it?)))).collect())
    } else {
        let position = |it: GroupOffset| Position::committed(it.offset, &it.metadata);
        let offsets = admin.group_offsets(&group.group_id, None).await;
        offsets.map(|all| all.into_iter().map(|(key, it)| (key, position(it))).collect())
    };
    match read {
        Err(Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => Ok(Partitions::new()),
        read => read,
    }
}

/// Leader epochs are left out: those of each cluster are its own.
pub(crate) async fn write(
    cluster: &Cluster,
    group: &ListedGroup,
    positions: &Partitions<Position>,
) -> Result<(), Error> {
    let (admin, id) = (Admin::new(cluster), &group.group_id);
    if positions.is_empty() {
        return Ok(());
    }
    if !is_share_group(group) {
        let offset = |it: &Position| GroupOffset {
            metadata: Str::copy_from(&it.metadata),
            ..GroupOffset::new(it.offset)
        };
        let offsets = positions.iter().map(|(key, it)| (key.clone(), offset(it))).collect();
        return admin.alter_group_offsets(id, &offsets).await;
    }
    let starts = positions.iter().map(|(key, it)| (key.clone(), it.offset)).collect();
    admin.alter_share_group_offsets(id, &starts).await?;
    for (at, position) in positions {
        admin.add_share_deliveries(id, at, &position.deliveries).await?;
    }
    Ok(())
}

pub(crate) fn has_members(error: &Error) -> bool {
    matches!(
        error,
        Error::Refused { code: ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup, .. }
    )
}
