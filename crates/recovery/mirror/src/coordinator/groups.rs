//! Copies the committed offsets of groups, as far as the mirror has the records.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, Cluster, GroupOffset, Partitions, TopicPartition};
use futures_util::future::join_all;
use wire::messages::list_groups_response::ListedGroup;
use wire::{ErrorCode, Str};

use super::{Ends, Notes};
use crate::Error;
use crate::error::During as _;
use crate::supervisor::Context;

const CONCURRENCY: usize = 64;

type Offsets = Partitions<GroupOffset>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Group {
    /// The source's offsets, as last read.
    source: Offsets,
    /// What needs no commit here any more.
    settled: Offsets,
    has_members: bool,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    groups: BTreeMap<Str, Group>,
    /// A group whose offsets on the source have changed.
    pub(super) moved: Option<Str>,
}

impl Groups {
    /// The number of groups, and some of those that have members on the source.
    pub(super) fn summary(&self, names_max: usize) -> (usize, Vec<String>) {
        let active = self.groups.iter().filter(|(_, group)| group.has_members);
        (self.groups.len(), active.take(names_max).map(|(id, _)| id.to_string()).collect())
    }

    pub(super) async fn copy(
        &mut self,
        context: &Context,
        source: &Cluster,
        ends: &Ends,
    ) -> Result<Notes, Error> {
        let (filter, mut notes) = (context.link.options.groups.compile()?, Notes::default());
        let (source, local) = (Admin::new(source), Admin::new(&context.local));
        let mut wanted = Vec::new();
        for group in source.list_groups(&[], &[]).await.during("list the source's groups")? {
            let commits =
                matches!(group.protocol_type.as_str(), "" | "consumer" | "streams" | "share");
            if commits && filter.accepts(&group.group_id)? {
                wanted.push(group);
            }
        }
        let mut groups = BTreeMap::new();
        for some in wanted.chunks(CONCURRENCY) {
            let known =
                |it: &ListedGroup| self.groups.get(&it.group_id).cloned().unwrap_or_default();
            let copies = some.iter().map(|it| copy((&source, &local), it, known(it), ends));
            for (listed, copied) in some.iter().zip(join_all(copies).await) {
                let (known, id) = (known(listed), &listed.group_id);
                let group = copied.unwrap_or_else(|error| {
                    let why = explain(&error);
                    notes.problems.push(format!("cannot copy the offsets of group {id}: {why}"));
                    known.clone()
                });
                if group.source != known.source {
                    self.moved = Some(id.detach());
                }
                groups.extend((!group.source.is_empty()).then(|| (id.detach(), group)));
            }
        }
        self.groups = groups;
        Ok(notes)
    }
}

fn explain(error: &client_core::Error) -> String {
    match error {
        client_core::Error::Refused {
            code: ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup,
            ..
        } => "it has members in this cluster, and is behind the source's group; stop them, or \
              exclude the group from the link"
            .to_owned(),
        client_core::Error::Refused { code: ErrorCode::GroupAuthorizationFailed, .. } => {
            "the link's user needs Describe on the group".to_owned()
        }
        error => error.to_string(),
    }
}

/// Also returns the partitions in which a share group has acknowledged every record: its stored start
/// offset can be far behind that.
async fn read(
    admin: &Admin,
    group: &ListedGroup,
) -> Result<(Offsets, BTreeSet<TopicPartition>), client_core::Error> {
    let mut drained = BTreeSet::new();
    let read = if group.protocol_type == *"share" {
        let starts = admin.share_group_offsets(&group.group_id).await;
        let offset = |(key, start): (TopicPartition, Option<client_core::ShareOffset>)| {
            let start = start?;
            drained.extend((start.lag == Some(0)).then(|| key.clone()));
            Some((key, GroupOffset::new(start.start_offset)))
        };
        starts.map(|starts| starts.into_iter().filter_map(offset).collect())
    } else {
        admin.group_offsets(&group.group_id, None).await
    };
    match read {
        Err(client_core::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {
            Ok(Default::default())
        }
        read => Ok((read?, drained)),
    }
}

/// A group moves backwards here only if it did on the source: its members may have moved here already.
async fn copy(
    (source, local): (&Admin, &Admin),
    listed: &ListedGroup,
    known: Group,
    ends: &Ends,
) -> Result<Group, client_core::Error> {
    let (mut theirs, drained) = read(source, listed).await?;
    theirs.retain(|(topic, _), _| ends.contains_key(topic));
    // Leader epochs are left out: those of the mirror are its own.
    let clip = |(key, it): (&(Str, i32), &GroupOffset)| {
        let end = *ends.get(&key.0)?.get(usize::try_from(key.1).ok()?)?;
        // The mirror's end was read before the group's lag.
        let offset = if drained.contains(key) { end } else { it.offset.min(end) };
        Some((
            key.clone(),
            GroupOffset { metadata: it.metadata.clone(), ..GroupOffset::new(offset) },
        ))
    };
    let settled: Offsets = theirs.iter().filter_map(clip).collect();
    if settled != known.settled {
        let (ours, mut due) = (read(local, listed).await?.0, settled.clone());
        due.retain(|key, wanted| {
            let was_reset = known.source.get(key).is_some_and(|it| it.offset > theirs[key].offset);
            was_reset || ours.get(key).is_none_or(|it| it.offset < wanted.offset)
        });
        if !due.is_empty() && listed.protocol_type == *"share" {
            let starts = due.into_iter().map(|(key, it)| (key, it.offset)).collect();
            local.alter_share_group_offsets(&listed.group_id, &starts).await?;
        } else if !due.is_empty() {
            local.alter_group_offsets(&listed.group_id, &due).await?;
        }
    }
    let has_members = !matches!(listed.group_state.as_str(), "" | "Empty" | "Dead");
    Ok(Group { source: theirs, settled, has_members })
}
