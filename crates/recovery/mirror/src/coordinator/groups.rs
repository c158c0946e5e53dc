//! Reads the offsets of the source's groups, and later commits them here.
//!
//! A group moves backwards here only if it did on the source: its members may have moved here already.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::{Admin, Partitions};
use futures_util::future::join_all;
use system_topics::SQL_PREFIX;
use wire::messages::list_groups_response::ListedGroup;
use wire::{ErrorCode, Str};

use super::view::{View, Views};
use super::{Ends, Notes};
use crate::Error;
use crate::link::Matcher;
use crate::offsets::{self, Position};
use crate::rewind::{self, ShareOffsets};
use crate::state::{self, Key, LinkState};
use crate::supervisor::Context;

const CONCURRENCY: usize = 64;
/// A promotion asks only whether a group has moved in the last seconds before its round began.
const MOVED_MS: i64 = 10_000;

/// A group of the source at one moment.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Reading {
    pub(super) listed: ListedGroup,
    pub(super) positions: Partitions<Position>,
    /// For drained partitions: the source's ends before the group was read.
    drained_at: Partitions<i64>,
}

pub(super) type Readings = BTreeMap<Str, Arc<Reading>>;

/// What a reading needs to know of the source.
pub(super) struct Source<'a> {
    pub(super) earlier_ends: &'a Ends,
    pub(super) reveals_share_state: bool,
    /// A coordinator that does not respond is a problem after this time.
    pub(super) grace_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The selected groups with positions in mirrored topics.
    pub(super) latest: Readings,
    /// Counts the changes of `latest`.
    pub(super) revision: u64,
    /// The groups that must be read again.
    pub(super) changed: BTreeSet<Str>,
    /// When groups have recently moved on the source, by group and topic.
    pub(super) moved: BTreeMap<(Str, Str), i64>,
    /// The recorded groups that only this cluster still has.
    pub(super) gone: BTreeSet<Str>,
    /// Those of them that this cluster may have deleted too.
    unconfirmed: BTreeSet<Str>,
    /// The groups of `latest` that may have no record yet.
    unrecorded: BTreeSet<Str>,
    /// The groups of `latest` that may need a commit.
    uncommitted: BTreeSet<Str>,
    /// The positions that need no commit here any more.
    settled: BTreeMap<Str, Partitions<Position>>,
    /// The groups that were further here than those.
    ahead: BTreeSet<Str>,
    /// The groups of `latest` with members.
    active: BTreeSet<Str>,
    unselected: BTreeSet<Str>,
    share_groups: BTreeSet<Str>,
    subscriptions: Subscriptions,
    /// Since when some coordinator has not responded.
    failing_since_ms: Option<i64>,
    /// Whether the latest reading has missed no group.
    pub(super) is_complete: bool,
    has_read: bool,
}

/// Which selected groups have offsets in which topics, with or without a mirror.
#[derive(Debug, Default)]
struct Subscriptions {
    topics: BTreeMap<Str, BTreeSet<Str>>,
    groups: BTreeMap<Str, BTreeSet<Str>>,
}

impl Subscriptions {
    fn set(&mut self, group: &Str, topics: BTreeSet<Str>) {
        let earlier = self.topics.remove(group).unwrap_or_default();
        for topic in earlier.difference(&topics) {
            let Some(groups) = self.groups.get_mut(topic) else { continue };
            groups.remove(group);
            if groups.is_empty() {
                self.groups.remove(topic);
            }
        }
        for topic in topics.difference(&earlier) {
            self.groups.entry(topic.clone()).or_default().insert(group.clone());
        }
        self.topics.extend((!topics.is_empty()).then(|| (group.clone(), topics)));
    }

    fn groups_of(&self, topic: &str) -> impl Iterator<Item = &Str> {
        self.groups.get(topic).into_iter().flatten()
    }
}

impl Groups {
    /// The number of groups, and some of those that have members on the source.
    pub(super) fn summary(&self, names_max: usize) -> (usize, Vec<String>) {
        (self.latest.len(), self.active.iter().take(names_max).map(Str::to_string).collect())
    }

    /// Has the offsets in these topics compared again, because their mirrors are new or gone.
    pub(super) fn note_mirrors(&mut self, topics: &BTreeSet<Str>) {
        for id in topics.iter().flat_map(|it| self.subscriptions.groups_of(it)) {
            self.changed.insert(id.clone());
            self.uncommitted.insert(id.clone());
            self.settled.remove(id);
        }
    }

    /// A commit leaves out the topics with unknown ends, and a drained share group is at the end.
    pub(super) fn note_ends(&mut self, grown: &[Str], appeared: &[Str]) {
        let readers = appeared.iter().flat_map(|it| self.subscriptions.groups_of(it));
        self.uncommitted.extend(readers.cloned());
        if !self.share_groups.is_empty() {
            let readers = grown.iter().flat_map(|it| self.subscriptions.groups_of(it));
            self.changed.extend(readers.filter(|it| self.share_groups.contains(*it)).cloned());
        }
    }

    /// The state of any share group may have changed.
    pub(super) fn note_share_state(&mut self) {
        self.changed.extend(self.share_groups.iter().cloned());
    }

    pub(super) fn has_changed_share_groups(&self) -> bool {
        !self.changed.is_disjoint(&self.share_groups)
    }

    /// The last readings of the share groups, in these topics and at most up to their ends.
    pub(super) fn share_offsets(&self, ends: &Ends) -> BTreeMap<String, ShareOffsets> {
        let mut all = BTreeMap::new();
        for (id, reading) in self.share_groups.iter().filter_map(|id| self.latest.get_key_value(id))
        {
            all.insert(id.to_string(), rewind::share_offsets(reading.within(ends)));
        }
        all
    }

    pub(super) fn uncommitted(&mut self) -> Readings {
        self.uncommitted.retain(|id| self.latest.contains_key(id));
        self.uncommitted.iter().map(|id| (id.clone(), Arc::clone(&self.latest[id]))).collect()
    }

    /// Whether this cluster has the group's last reading in these topics.
    pub(super) fn is_copied(&self, id: &Str, source_ends: &Ends) -> bool {
        let wanted = self.latest.get(id).map(|it| it.within(source_ends)).unwrap_or_default();
        wanted
            .iter()
            .all(|(key, it)| self.settled.get(id).is_some_and(|all| all.get(key) == Some(it)))
    }

    /// Reads the groups that have changed. One whose coordinator is silent keeps its last reading.
    pub(super) async fn read(
        &mut self,
        context: &Context,
        views: &mut Views,
        source: &Source<'_>,
    ) -> Result<Notes, Error> {
        self.is_complete = false;
        let filter = context.link.options.groups.compile()?;
        // A link with connectors names the groups that it does not select.
        let is_wanted = |id: &str| {
            let is_needed = context.store.with(&context.name, |state| {
                state.services.has_connectors() || state.services.needs_group(id)
            });
            is_needed || filter.accepts(id).unwrap_or(true)
        };
        let changes = views.source.refresh_groups(&is_wanted).await;
        self.changed.extend(changes.groups.into_iter().chain(changes.offsets.into_keys()));
        let (view, now_ms) = (&views.source, context.now_ms());
        self.moved.retain(|_, time_ms| now_ms - *time_ms < MOVED_MS);
        let (mut notes, mut share_groups) = (Notes::default(), Vec::new());
        for id in self.changed.clone() {
            share_groups.extend(self.read_one(context, view.groups(), &filter, &id, &mut notes)?);
        }
        for some in share_groups.chunks(CONCURRENCY) {
            let readings = some.iter().map(|it| read_share_group(context, view, source, it));
            for (listed, read) in some.iter().zip(join_all(readings).await) {
                match read {
                    Ok(read) => self.update(context, &listed.group_id, Some(read)),
                    Err(error) => notes.problems.push(explain(&listed.group_id, &error)),
                }
            }
        }
        let failure = view.groups().failure();
        self.is_complete = failure.is_none() && self.changed.is_empty();
        self.failing_since_ms = failure.map(|_| self.failing_since_ms.unwrap_or(now_ms));
        let is_lasting = self.failing_since_ms.is_some_and(|it| now_ms - it >= source.grace_ms);
        let lasting = failure.filter(|_| is_lasting);
        notes.problems.extend(lasting.map(|it| format!("cannot list the source's groups: {it}")));
        self.has_read = true;
        self.record(context, &mut views.local).await?;
        let local = views.local.groups();
        let has_expired =
            |id: &Str| local.group(id).is_some_and(|it| it.state.as_str() == offsets::EXPIRED);
        let gone = Vec::from_iter(self.gone.iter().filter(|id| !has_expired(id)));
        notes.list(gone.into_iter().map(|id| {
            format!("group {id} is gone from the source, or excluded; its offsets stay")
        }));
        notes.list(self.unselected.iter().map(|id| {
            format!(
                "group {id} is not selected; a sink connector with this group ID would start anew"
            )
        }));
        Ok(notes)
    }

    /// Takes a group from the feed. A share group is only returned, to be read from its coordinator.
    fn read_one(
        &mut self,
        context: &Context,
        feed: &feed::GroupFeed,
        filter: &Matcher,
        id: &Str,
        notes: &mut Notes,
    ) -> Result<Option<ListedGroup>, Error> {
        let Context { name, store, .. } = context;
        let Some(group) = feed.group(id).filter(|_| feed.is_current(id)) else {
            // Only a complete refresh proves a deletion.
            if feed.failure().is_none() {
                self.unselected.remove(id);
                self.share_groups.remove(id);
                self.update(context, id, None);
            }
            return Ok(None);
        };
        let listed = ListedGroup {
            group_id: id.detach(),
            protocol_type: group.protocol.detach(),
            group_state: group.state.detach(),
            ..ListedGroup::default()
        };
        self.unselected.remove(id);
        self.share_groups.remove(id);
        let forced = store.with(name, |state| decided_by_state(state, &listed));
        if !offsets::can_have_offsets(&listed) {
            self.update(context, id, None);
        } else if !forced.map_or_else(|| filter.accepts(id), Ok)? {
            if forced.is_none() && store.with(name, |state| state.services.has_connectors()) {
                self.unselected.insert(listed.group_id);
            }
            self.update(context, id, None);
        } else if offsets::is_share_group(&listed) {
            self.share_groups.insert(listed.group_id.clone());
            return Ok(Some(listed));
        } else if group.is_denied {
            let code = ErrorCode::GroupAuthorizationFailed.code();
            notes.problems.push(explain(id, &client_core::Error::refused(code, None)));
        } else {
            let read = store.with(name, |state| Reading::of(listed, group, state));
            self.update(context, id, Some(read));
        }
        Ok(None)
    }

    /// Takes a reading and the group's topics, or `None` for a group that is deleted or not selected.
    fn update(&mut self, context: &Context, id: &Str, read: Option<(Reading, BTreeSet<Str>)>) {
        let id = id.detach();
        let (reading, topics) = read.unzip();
        self.changed.remove(&id);
        self.subscriptions.set(&id, topics.unwrap_or_default());
        let has_left = context.store.with(&context.name, |state| {
            state.groups.get(id.as_str()).map(|record| record.has_left)
        });
        let Some(reading) = reading.filter(|it| !it.positions.is_empty()) else {
            self.revision += u64::from(self.latest.remove(&id).is_some());
            self.settled.remove(&id);
            for set in [&mut self.active, &mut self.ahead, &mut self.unrecorded, &mut self.gone] {
                set.remove(&id);
            }
            if has_left == Some(false) {
                self.gone.insert(id.clone());
                self.unconfirmed.insert(id);
            }
            return;
        };
        self.gone.remove(&id);
        self.unrecorded.extend(has_left.is_none().then(|| id.clone()));
        let known = self.latest.get(&id);
        if known.is_some_and(|it| **it == reading) {
            return;
        }
        for (key, now) in reading.positions.iter().filter(|_| self.has_read) {
            let before = known.and_then(|it| it.positions.get(key));
            if before.is_none_or(|it| (it.offset, &it.deliveries) != (now.offset, &now.deliveries))
            {
                self.moved.insert((id.clone(), key.0.detach()), context.now_ms());
            }
        }
        if offsets::is_idle(&reading.listed) {
            self.active.remove(&id);
        } else {
            self.active.insert(id.clone());
        }
        self.revision += 1;
        self.uncommitted.insert(id.clone());
        self.latest.insert(id, Arc::new(reading));
    }

    /// Records new groups, and forgets those that neither cluster has. The records of the others stay, so
    /// that a group that was deleted to start again counts as reset.
    async fn record(&mut self, context: &Context, local: &mut View) -> Result<(), Error> {
        let Context { name, store, .. } = context;
        let mut changes: Vec<_> = store.with(name, |state| {
            let new = self.unrecorded.iter().filter(|id| !state.groups.contains_key(id.as_str()));
            new.map(|id| Key::Group(id).put(name, &state::Group::default())).collect()
        });
        if !self.gone.is_empty() {
            let changed = local.refresh_groups(&|id| self.gone.contains(id)).await;
            self.unconfirmed.extend(changed.groups);
        }
        self.unconfirmed.retain(|id| self.gone.contains(id));
        let is_listed = local.groups().failure().is_none();
        let is_forgotten = |id: &&Str| is_listed && local.groups().group(id).is_none();
        let forgotten = Vec::from_iter(self.unconfirmed.iter().filter(is_forgotten).cloned());
        changes.extend(forgotten.iter().map(|id| Key::Group(id).remove(name)));
        store.write(changes).await?;
        self.unrecorded.clear();
        self.unconfirmed.retain(|_| !is_listed);
        forgotten.iter().for_each(|id| _ = self.gone.remove(id));
        Ok(())
    }

    /// Commits readings, in the topics of `ends` and at most up to those.
    pub(super) async fn commit(
        &mut self,
        context: &Context,
        readings: &Readings,
        ends: &Ends,
    ) -> Result<Notes, Error> {
        let Context { name, store, .. } = context;
        let (mut notes, mut due, mut done) = (Notes::default(), Vec::new(), Vec::new());
        for (id, reading) in readings {
            let wanted = reading.within(ends);
            if self.settled.get(id) == Some(&wanted) || store.with(name, |it| it.group_has_left(id))
            {
                done.push(id);
            } else {
                let known = store.with(name, |state| state.groups.get(id.as_str()).cloned());
                due.push((id, reading, wanted, known.unwrap_or_default()));
            }
        }
        let (mut changes, mut committed) = (Vec::new(), Vec::new());
        for some in due.chunks(CONCURRENCY) {
            let commits = some
                .iter()
                .map(|(_, reading, wanted, known)| commit(context, reading, wanted, known));
            for (result, (id, reading, wanted, known)) in
                join_all(commits).await.into_iter().zip(some)
            {
                self.settled.remove(*id);
                let Ok(is_ahead) = result.map_err(|error| notes.problems.push(explain(id, &error)))
                else {
                    continue;
                };
                let mut now = known.clone();
                for key in wanted.keys() {
                    let offsets = now.offsets.entry(key.0.to_string()).or_default();
                    offsets.insert(key.1, reading.positions[key].offset);
                }
                changes.extend((now != *known).then(|| Key::Group(id).put(name, &now)));
                committed.push((*id, wanted, is_ahead));
            }
        }
        store.write(changes).await?;
        for (id, wanted, is_ahead) in committed {
            self.settle(id, wanted, is_ahead);
            done.push(id);
        }
        for id in done {
            let reading = &readings[id];
            let is_latest = self.latest.get(id).is_some_and(|it| Arc::ptr_eq(it, reading));
            if is_latest && !reading.exceeds(ends) {
                self.uncommitted.remove(id);
            }
        }
        notes.list(
            self.ahead
                .iter()
                .map(|id| format!("offsets of group {id}: it has read further in this cluster")),
        );
        Ok(notes)
    }

    fn settle(&mut self, id: &Str, positions: &Partitions<Position>, is_ahead: bool) {
        self.ahead.remove(id);
        if self.latest.contains_key(id) {
            self.settled.insert(id.clone(), positions.clone());
            self.ahead.extend(is_ahead.then(|| id.clone()));
        } else {
            // The source has deleted the group since the cut, and the commit has written its record.
            self.changed.insert(id.clone());
        }
    }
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
    /// Of a group that commits offsets. Also returns all its topics.
    fn of(listed: ListedGroup, group: &feed::Group, state: &LinkState) -> (Self, BTreeSet<Str>) {
        let topics = group.offsets.keys().map(|(topic, _)| topic.clone()).collect();
        let mirrored = group.offsets.iter().filter(|(at, _)| state.topics.contains_key(&*at.0));
        let positions =
            mirrored.map(|(at, it)| (at.clone(), Position::committed(it.offset, &it.metadata)));
        (Self { listed, positions: positions.collect(), drained_at: Partitions::new() }, topics)
    }

    /// Whether a commit up to these ends has less than one up to later ends.
    fn exceeds(&self, ends: &Ends) -> bool {
        self.positions.iter().any(|(key, position)| {
            let Some(end) = end_of(ends, key) else { return false };
            let mut deliveries = position.deliveries.clone();
            deliveries.truncate(end);
            position.offset > end
                || self.drained_at.get(key).is_some_and(|it| *it > end)
                || deliveries != position.deliveries
        })
    }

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

/// The topics in which these groups have positions, with repetitions.
pub(super) fn topics(readings: &Readings) -> impl Iterator<Item = &Str> {
    readings.values().flat_map(|it| it.positions.keys()).map(|(topic, _)| topic)
}

/// Reads a share group, whose start offsets are not in the feed. Also returns all its topics.
async fn read_share_group(
    context: &Context,
    view: &View,
    source: &Source<'_>,
    listed: &ListedGroup,
) -> Result<(Reading, BTreeSet<Str>), client_core::Error> {
    let mut positions = offsets::read(&view.cluster, listed).await?;
    let topics = positions.keys().map(|(topic, _)| topic.detach()).collect();
    context.store.with(&context.name, |state| {
        positions.retain(|(topic, _), _| state.topics.contains_key(topic.as_str()))
    });
    let mut drained_at = Partitions::new();
    for (key, position) in &mut positions {
        if source.reveals_share_state
            && let Some(topic) = view.snapshot().topics.get(&key.0)
        {
            (position.offset, position.deliveries) = Admin::new(&view.cluster)
                .share_deliveries(&listed.group_id, topic.id, key.1)
                .await?;
        } else if position.is_drained {
            drained_at.extend(end_of(source.earlier_ends, key).map(|end| (key.clone(), end)));
        }
    }
    Ok((Reading { listed: listed.clone(), positions, drained_at }, topics))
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
