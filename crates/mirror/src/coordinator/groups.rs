//! Copies the committed offsets of groups, as far as the mirror has the records.

use std::collections::BTreeMap;

use client::{Admin, Cluster, GroupOffset, Partitions};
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
                    notes.problems.push(format!("cannot copy the offsets of group {id}: {error}"));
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

async fn read(admin: &Admin, group: &ListedGroup) -> Result<Offsets, client::Error> {
    let read = if group.protocol_type == *"share" {
        let starts = admin.share_group_offsets(&group.group_id).await;
        let offset = |(key, start): (_, Option<client::ShareOffset>)| {
            Some((key, GroupOffset::new(start?.start_offset)))
        };
        starts.map(|starts| starts.into_iter().filter_map(offset).collect())
    } else {
        admin.group_offsets(&group.group_id, None).await
    };
    match read {
        Err(client::Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => Ok(Offsets::new()),
        read => read,
    }
}

/// A group moves backwards here only if it did on the source: its members may have moved here already.
async fn copy(
    (source, local): (&Admin, &Admin),
    listed: &ListedGroup,
    known: Group,
    ends: &Ends,
) -> Result<Group, client::Error> {
    let mut theirs = read(source, listed).await?;
    theirs.retain(|(topic, _), _| ends.contains_key(topic));
    // Leader epochs are left out: those of the mirror are its own.
    let clip = |(key, it): (&(Str, i32), &GroupOffset)| {
        let end = *ends.get(&key.0)?.get(usize::try_from(key.1).ok()?)?;
        Some((
            key.clone(),
            GroupOffset { metadata: it.metadata.clone(), ..GroupOffset::new(it.offset.min(end)) },
        ))
    };
    let settled: Offsets = theirs.iter().filter_map(clip).collect();
    if settled != known.settled {
        let (ours, mut due) = (read(local, listed).await?, settled.clone());
        due.retain(|key, wanted| {
            let was_reset = known.source.get(key).is_some_and(|it| it.offset > theirs[key].offset);
            was_reset || ours.get(key).is_none_or(|it| it.offset < wanted.offset)
        });
        let committed = if due.is_empty() {
            Ok(())
        } else if listed.protocol_type == *"share" {
            let starts = due.into_iter().map(|(key, it)| (key, it.offset)).collect();
            local.alter_share_group_offsets(&listed.group_id, &starts).await
        } else {
            local.alter_group_offsets(&listed.group_id, &due).await
        };
        match committed {
            // It has members here, and their offsets count.
            Err(client::Error::Refused {
                code: ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup,
                ..
            }) => {}
            committed => committed?,
        }
    }
    let has_members = !matches!(listed.group_state.as_str(), "" | "Empty" | "Dead");
    Ok(Group { source: theirs, settled, has_members })
}
