//! Reads the offsets of the source's groups, and later commits them here.
//!
//! A group moves backwards here only if it did on the source: its members may have moved here already.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, Cluster, ClusterSnapshot, Partitions};
use futures_util::future::join_all;
use system_topics::SQL_PREFIX;
use wire::messages::list_groups_response::ListedGroup;
use wire::{ErrorCode, Str};

use super::{Ends, Notes};
use crate::Error;
use crate::error::During as _;
use crate::offsets::{self, Position};
use crate::state::{self, Key, LinkState};
use crate::supervisor::Context;

const CONCURRENCY: usize = 64;

/// A group of the source at one moment.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Reading {
    pub(super) listed: ListedGroup,
    pub(super) positions: Partitions<Position>,
    /// For drained partitions: the source's ends before the group was read.
    drained_at: Partitions<i64>,
}

pub(super) type Readings = BTreeMap<Str, Reading>;

/// What a reading needs of the source.
pub(super) struct Source<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) layout: &'a ClusterSnapshot,
    pub(super) earlier_ends: &'a Ends,
    pub(super) reveals_share_state: bool,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    pub(super) latest: Readings,
    /// When each group last moved on the source, by group and topic.
    pub(super) moved: BTreeMap<(Str, Str), i64>,
    /// The positions that need no commit here any more, and whether the group was ahead of them.
    settled: BTreeMap<Str, (Partitions<Position>, bool)>,
    has_read: bool,
}

impl Groups {
    /// The number of groups, and some of those that have members on the source.
    pub(super) fn summary(&self, names_max: usize) -> (usize, Vec<String>) {
        let active = self
            .latest
            .iter()
            .filter(|(_, it)| !matches!(it.listed.group_state.as_str(), "" | "Empty" | "Dead"));
        (self.latest.len(), active.take(names_max).map(|(id, _)| id.to_string()).collect())
    }

    /// Has all offsets compared again, because a mirror topic is new.
    pub(super) fn unsettle(&mut self) {
        self.settled.clear();
    }

    /// Whether this cluster has the group's last reading in these topics.
    pub(super) fn is_copied(&self, id: &Str, source_ends: &Ends) -> bool {
        let wanted = self.latest.get(id).map(|it| it.within(source_ends)).unwrap_or_default();
        wanted
            .iter()
            .all(|(key, it)| self.settled.get(id).is_some_and(|(all, _)| all.get(key) == Some(it)))
    }

    pub(super) async fn read(
        &mut self,
        context: &Context,
        source: &Source<'_>,
    ) -> Result<Notes, Error> {
        let filter = context.link.options.groups.compile()?;
        let (mut wanted, mut unselected) = (Vec::new(), Vec::new());
        let has_connectors = context.store.with(&context.name, |it| it.services.has_connectors());
        for group in offsets::groups(source.cluster).await.during("list the source's groups")? {
            let id = &group.group_id;
            let forced = context.store.with(&context.name, |state| decided_by_state(state, &group));
            if forced.map_or_else(|| filter.accepts(id), Ok)? {
                wanted.push(group);
            } else if forced.is_none()
                && has_connectors
                && group.protocol_type.as_str() != "connect"
            {
                unselected.push(format!("group {id} is not selected; a sink connector with this group ID would start anew"));
            }
        }
        let (mut latest, mut notes) = (Readings::new(), Notes::default());
        for some in wanted.chunks(CONCURRENCY) {
            let readings = join_all(some.iter().map(|it| read(context, source, it))).await;
            for (listed, reading) in some.iter().zip(readings) {
                let (id, known) = (listed.group_id.detach(), self.latest.get(&listed.group_id));
                let reading = reading.map_err(|error| notes.problems.push(explain(&id, &error)));
                let Some(reading) = reading.ok().or_else(|| known.cloned()) else { continue };
                for (key, now) in &reading.positions {
                    let before = known.and_then(|it| it.positions.get(key));
                    if self.has_read
                        && before.is_none_or(|it| {
                            (it.offset, &it.deliveries) != (now.offset, &now.deliveries)
                        })
                    {
                        self.moved.insert((id.clone(), key.0.detach()), context.now_ms());
                    }
                }
                latest.extend((!reading.positions.is_empty()).then_some((id, reading)));
            }
        }
        if notes.problems.is_empty() {
            notes.not_copied = record(context, &latest).await?;
        }
        notes.not_copied.extend(unselected);
        self.moved.retain(|(id, _), _| latest.contains_key(id));
        self.settled.retain(|id, _| latest.contains_key(id));
        (self.latest, self.has_read) = (latest, true);
        Ok(notes)
    }

    /// Commits readings, in the topics of `ends` and at most up to those.
    pub(super) async fn commit(
        &mut self,
        context: &Context,
        readings: &Readings,
        ends: &Ends,
    ) -> Result<Notes, Error> {
        let (mut notes, mut changes, mut due) = (Notes::default(), Vec::new(), Vec::new());
        for (id, reading) in readings {
            let (wanted, known) = (
                reading.within(ends),
                context.store.with(&context.name, |state| state.groups.get(id.as_str()).cloned()),
            );
            let known = known.unwrap_or_default();
            if !known.has_left && self.settled.get(id).is_none_or(|(settled, _)| *settled != wanted)
            {
                due.push((id, reading, wanted, known));
            }
        }
        for some in due.chunks(CONCURRENCY) {
            let commits = some
                .iter()
                .map(|(_, reading, wanted, known)| commit(context, reading, wanted, known));
            for (result, (id, reading, wanted, known)) in
                join_all(commits).await.into_iter().zip(some)
            {
                let Ok(is_ahead) = result.map_err(|error| notes.problems.push(explain(id, &error)))
                else {
                    continue;
                };
                let mut now = known.clone();
                for key in wanted.keys() {
                    now.offsets
                        .entry(key.0.to_string())
                        .or_default()
                        .insert(key.1, reading.positions[key].offset);
                }
                changes.extend((now != *known).then(|| Key::Group(id).put(&context.name, &now)));
                self.settled.insert((*id).clone(), (wanted.clone(), is_ahead));
            }
        }
        let ahead = self.settled.iter().filter(|(_, (_, is_ahead))| *is_ahead);
        notes.not_copied.extend(
            ahead.map(|(id, _)| {
                format!("offsets of group {id}: it has read further in this cluster")
            }),
        );
        context.store.write(changes).await.inspect_err(|_| self.unsettle())?;
        Ok(notes)
    }
}

/// Records new groups, and lists those that only this cluster still has. Their records stay, so that
/// a group that was deleted to start again counts as reset.
async fn record(context: &Context, latest: &Readings) -> Result<Vec<String>, Error> {
    let Context { name, store, local, .. } = context;
    let (mut changes, mut gone): (Vec<_>, Vec<String>) = store.with(name, |state| {
        let new = latest.keys().filter(|id| !state.groups.contains_key(id.as_str()));
        let new = new.map(|id| Key::Group(id).put(name, &state::Group::default()));
        let is_gone = |id: &&String| !latest.contains_key(id.as_str()) && !state.group_has_left(id);
        (new.collect(), state.groups.keys().filter(is_gone).cloned().collect())
    });
    if !gone.is_empty() {
        let ours = offsets::groups(local).await.during("list this cluster's groups")?;
        let ours: BTreeSet<&str> = ours.iter().map(|it| it.group_id.as_str()).collect();
        let forgotten = gone.extract_if(.., |id| !ours.contains(id.as_str()));
        changes.extend(forgotten.map(|id| Key::Group(&id).remove(name)));
    }
    store.write(changes).await?;
    let note = |id| format!("group {id} is gone from the source, or excluded; its offsets stay");
    Ok(gone.into_iter().map(note).collect())
}

/// Whether a group is copied, if the link's filter has no say. The offsets of a query are one unit with
/// its statement and its changelogs.
fn decided_by_state(state: &LinkState, group: &ListedGroup) -> Option<bool> {
    let id = group.group_id.as_str();
    if state.group_has_left(id) {
        return Some(false);
    }
    let is_needed = state.services.reads_with(id, offsets::is_share_group(group));
    (is_needed || id.contains(SQL_PREFIX)).then_some(is_needed)
}

impl Reading {
    fn within(&self, ends: &Ends) -> Partitions<Position> {
        let clip = |(key, position): (&(Str, i32), &Position)| {
            let (end, mut position) = (end_of(ends, key)?, position.clone());
            position.offset = self
                .drained_at
                .get(key)
                .map_or(position.offset, |it| position.offset.max(*it))
                .min(end);
            position.deliveries.truncate(end);
            Some((key.clone(), position))
        };
        self.positions.iter().filter_map(clip).collect()
    }
}

fn end_of(ends: &Ends, (topic, index): &(Str, i32)) -> Option<i64> {
    ends.get(topic)?.get(usize::try_from(*index).ok()?).copied()
}

async fn read(
    context: &Context,
    source: &Source<'_>,
    listed: &ListedGroup,
) -> Result<Reading, client_core::Error> {
    let (mut positions, mut drained_at) =
        (offsets::read(source.cluster, listed).await?, Partitions::new());
    context.store.with(&context.name, |state| {
        positions.retain(|(topic, _), _| state.topics.contains_key(topic.as_str()))
    });
    for (key, position) in &mut positions {
        if source.reveals_share_state
            && offsets::is_share_group(listed)
            && let Some(topic) = source.layout.topics.get(&key.0)
        {
            (position.offset, position.deliveries) = Admin::new(source.cluster)
                .share_deliveries(&listed.group_id, topic.id, key.1)
                .await?;
        } else if position.is_drained {
            drained_at.extend(end_of(source.earlier_ends, key).map(|end| (key.clone(), end)));
        }
    }
    Ok(Reading { listed: listed.clone(), positions, drained_at })
}

/// Returns whether the group is further here.
async fn commit(
    context: &Context,
    reading: &Reading,
    wanted: &Partitions<Position>,
    known: &state::Group,
) -> Result<bool, client_core::Error> {
    let local = &context.local;
    let (ours, mut due) = (offsets::read(local, &reading.listed).await?, Partitions::new());
    let (mut must_move, mut is_ahead) = (false, false);
    for (key, position) in wanted {
        let (own, theirs) = (ours.get(key), reading.positions[key].offset);
        let was_reset = known
            .offsets
            .get(key.0.as_str())
            .and_then(|it| it.get(&key.1))
            .is_some_and(|it| *it > theirs);
        let has_left = !context.store.with(&context.name, |state| state.follows(&key.0));
        match own {
            Some(own) if has_left && own.offset >= position.offset => continue,
            Some(own) if own.offset > position.offset && !was_reset => {
                is_ahead |= own.offset > theirs && !offsets::is_share_group(&reading.listed);
                continue;
            }
            Some(own) if own == position => continue,
            own => must_move |= own.is_none_or(|own| own.offset != position.offset),
        }
        due.insert(key.clone(), position.clone());
    }
    match offsets::write(local, &reading.listed, &due).await {
        Err(error) if must_move || !offsets::has_members(&error) => Err(error),
        _ => Ok(is_ahead),
    }
}

fn explain(id: &str, error: &client_core::Error) -> String {
    let why = match error {
        _ if offsets::has_members(error) => {
            "it has members in this cluster, and is behind the source's group; stop them, or \
             exclude the group from the link"
                .to_owned()
        }
        client_core::Error::Refused { code: ErrorCode::GroupAuthorizationFailed, .. } => {
            "the link's user needs Describe on the group".to_owned()
        }
        error => error.to_string(),
    };
    format!("cannot copy the offsets of group {id}: {why}")
}
