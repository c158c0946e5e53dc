//! Reads the source's groups and both clusters' end offsets, and derives from them the lag and the
//! offsets that can be committed.
//!
//! The order makes a [`Cut`] consistent: log starts, then groups, then the source's ends, then the
//! mirror's.

use std::sync::Arc;

use sorting::SharedSort as _;
use system_topics::SHARE_GROUP_STATE;
use wire::Str;

use super::cut::Cut;
use super::ends::Input;
use super::polling::Part;
use super::view::Views;
use super::{Coordinator, Ends, GRACE_MS, Mode, Notes, Step, TEXTS_MAX, groups, log_starts};
use crate::Error;
use crate::link::Goal;
use crate::services::Role;
use crate::state::Key;
use crate::supervisor::Context;

/// The status says so if the group offsets are older.
const OFFSETS_LAG_MS: i64 = 10_000;
/// After this time, withheld offsets are a problem: a failover would repeat much, and no disk space is freed.
const WITHHELD_MAX_MS: i64 = 300_000;

impl Coordinator {
    async fn refresh_source_offsets(&mut self, views: &mut Views, mode: Mode) -> Result<(), Error> {
        let Context { name, store, link, .. } = &*self.context;
        let filter = link.options.topics.compile()?;
        let is_wanted = |topic: &str| {
            store.with(name, |state| {
                state.topics.contains_key(topic)
                    || state.services.selects(&link.options, &filter, topic).unwrap_or(true)
            })
        };
        let changed = views.source.refresh_offsets(&is_wanted).await;
        if mode.copies {
            if changed.contains(SHARE_GROUP_STATE) {
                self.groups.note_share_state();
            }
            self.log_starts.changed.extend(changed.iter().cloned());
        }
        self.ends.changed.extend(changed);
        Ok(())
    }

    /// Reads the log starts and the groups, if that is due. Then it returns the earlier ends of the
    /// topics with the positions of source connectors, as far as they are not stored yet.
    pub(super) async fn read_positions(
        &mut self,
        views: &mut Views,
        mode: Mode,
    ) -> Result<Option<Ends>, Error> {
        let context = &*Arc::clone(&self.context);
        // The log starts of the previous poll are safe too. Only a promotion needs the latest.
        if mode.is_switching || !views.source.is_polled() {
            self.refresh_source_offsets(views, mode).await?;
        }
        let shards = views.source.snapshot().topics.get_key_value(SHARE_GROUP_STATE);
        let is_watched =
            shards.is_some_and(|(name, it)| views.source.offsets(name, it.count()).is_ok());
        if mode.is_switching || !is_watched {
            self.groups.note_share_state();
        }
        let needs_poll = views.source.is_polled() || self.groups.has_changed_share_groups();
        if needs_poll && !mode.is_switching && !self.polling.is_due(Part::Groups) {
            return Ok(None);
        }
        context.store.with(&context.name, |state| self.log_starts.update(state, &views.source));
        let source = groups::Source {
            earlier_ends: &self.ends.source,
            reveals_share_state: self.is_trusted,
            grace_ms: if mode.is_switching { 0 } else { GRACE_MS },
        };
        let read = self.groups.read(context, views, &source).await;
        self.notes.insert(Step::Groups, Notes::of(read));
        (self.status.groups, self.status.active_groups) = self.groups.summary(TEXTS_MAX);
        Ok(Some(context.store.with(&context.name, |state| {
            let topics = state.services.topics.iter().filter(|it| *it.1 == Role::Positions);
            let ends = topics.filter_map(|(name, _)| self.ends.source.get_key_value(name.as_str()));
            let new = ends.filter(|(name, ends)| state.cut.get(name.as_str()) != Some(*ends));
            new.map(|(name, ends)| (name.clone(), ends.clone())).collect()
        })))
    }

    pub(super) async fn sample(&mut self, views: &mut Views, mode: Mode) -> Result<(), Error> {
        let context = &*Arc::clone(&self.context);
        let Context { name, store, link, .. } = context;
        self.refresh_source_offsets(views, mode).await?;
        let is_mirror = |topic: &str| store.with(name, |state| state.topics.contains_key(topic));
        self.ends.changed.extend(views.local.refresh_offsets(&is_mirror).await);
        self.note_records(views, mode);
        self.source_restores.changed.extend(self.ends.changed.iter().cloned());
        let filter = link.options.topics.compile()?;
        let sample = store.with(name, |state| {
            let input = Input {
                views,
                state,
                options: &link.options,
                filter: &filter,
                time_ms: self.status.time_ms,
                now_ms: context.now_ms(),
                grace_ms: if mode.copies && mode.is_switching { 0 } else { GRACE_MS },
            };
            self.ends.sample(&input, &mut self.lags)
        })?;
        Box::pin(self.restore_gaps.recount(views, &self.ends, &mut self.lags)).await;
        let is_exposed = self.notes.get(&Step::Exposure).is_some_and(|it| !it.problems.is_empty());
        let checked = self.source_restores.check(context, views, mode.copies && !is_exposed);
        let notes = Box::pin(checked).await;
        self.notes.insert(Step::OldRecords, notes);
        if sample.has_new_source {
            self.watched_since_ms = context.now_ms();
        }
        if mode.copies {
            self.groups.note_ends(&sample.grown, &sample.appeared);
        }
        // The cut has left out the topics that were settled when it was taken.
        for topic in &sample.receded {
            if let (Some(cut), Some(ends)) = (&mut self.cut, self.ends.source.get(topic)) {
                cut.ends.entry(topic.clone()).or_insert_with(|| ends.clone());
            }
        }
        self.notes.insert(Step::Offsets, sample.notes);
        let mut sizes = Vec::from_iter(&self.ends.unmirrored);
        sizes.shared_sort_by_key(|(_, size)| std::cmp::Reverse(**size));
        self.status.unmirrored_records = self.ends.unmirrored.values().sum();
        let largest = sizes.into_iter().take(TEXTS_MAX);
        self.status.unmirrored = largest.map(|(name, size)| (name.to_string(), *size)).collect();
        Ok(())
    }

    /// Commits the cut if the mirror has reached it. `positions` are given if the groups were just read.
    pub(super) async fn advance_cut(&mut self, views: &Views, positions: Option<Ends>) {
        let mut short = self.commit_if_reached().await;
        if let (None, None, Some(positions)) = (&self.cut, &self.ends.unsampled, positions) {
            let unsettled = self.ends.unsettled.iter();
            let ends = unsettled.filter_map(|it| self.ends.source.get_key_value(it));
            self.cut = Some(Cut {
                groups: self.groups.uncommitted(),
                positions,
                log_starts: self.log_starts.unapplied(&views.local),
                time_ms: self.context.now_ms(),
                complete_ms: self.groups.is_complete.then_some(self.status.time_ms),
                ends: ends.map(|(name, ends)| (name.clone(), ends.clone())).collect(),
                later_ends: None,
            });
            short = self.commit_if_reached().await;
        }
        let mut notes = Notes::default();
        let age_ms = self.status.offsets_ms.map(|ms| self.status.time_ms - ms);
        if let Some(topic) = short
            && !self.groups.latest.is_empty()
            && age_ms.is_none_or(|ms| ms > OFFSETS_LAG_MS)
        {
            let which =
                age_ms.map_or_else(String::new, |ms| format!(" of the last {} s", ms / 1_000));
            let text = format!("group offsets{which}: they wait for topic {topic} to be copied");
            notes.not_copied.push(text);
        }
        self.notes.insert(Step::Cut, notes);
    }

    /// Returns a topic that has not reached the cut, or keeps one from being taken.
    async fn commit_if_reached(&mut self) -> Option<Str> {
        let short = self.short_of_cut();
        if short.is_none()
            && let Some(cut) = self.cut.take()
        {
            let committed = self.commit_cut(cut).await;
            self.notes.insert(Step::Commits, Notes::of(committed));
        }
        short
    }

    fn short_of_cut(&mut self) -> Option<Str> {
        let Context { name, store, .. } = &*self.context;
        let ends = &self.ends;
        let Some(cut) = &mut self.cut else { return ends.unsampled.clone() };
        if cut.is_empty() {
            return None;
        }
        if ends.unsampled.is_none() {
            cut.sample(self.status.time_ms, &ends.source);
            cut.ends.retain(|topic, _| ends.source.contains_key(topic));
        }
        store.with(name, |state| {
            cut.ends.retain(|it, _| state.follows(it) && !state.has_stopped(it));
        });
        let is_reached = |topic: &Str| {
            let [ends, stable] =
                [&ends.local, &ends.stable].map(|it| it.get(topic).map_or(&[][..], Vec::as_slice));
            cut.is_reached(topic, ends, stable)
        };
        cut.ends.keys().find(|topic| !is_reached(topic)).cloned()
    }

    async fn commit_cut(&mut self, mut cut: Cut) -> Result<Notes, Error> {
        let context = &*Arc::clone(&self.context);
        let Context { name, store, .. } = context;
        self.status.offsets_ms = Some(cut.time_ms);
        let withheld = store.with(name, |state| cut.remove_incomplete(state, &self.groups.latest));
        if !cut.positions.is_empty() {
            let mut positions = store.with(name, |state| state.cut.clone());
            positions.extend(cut.positions.into_iter().map(|(it, ends)| (it.to_string(), ends)));
            store.write(vec![Key::Cut.put(name, &positions)]).await?;
        }
        let topics = groups::topics(&cut.groups).chain(cut.log_starts.keys());
        let followed = store.with(name, |state| self.ends.followed(state, topics));
        let mut notes = self.groups.commit(context, &cut.groups, &followed).await?;
        if notes.problems.is_empty() && withheld.is_empty() && cut.complete_ms.is_some() {
            self.copied.offsets_ms = cut.complete_ms;
        }
        self.withheld_since_ms =
            self.withheld_since_ms.or(Some(cut.time_ms)).filter(|_| !withheld.is_empty());
        // A problem would keep a promotion from fencing the source, which ends the gaps.
        if context.link.goal == Goal::Mirror
            && self.withheld_since_ms.is_some_and(|ms| context.now_ms() - ms > WITHHELD_MAX_MS)
        {
            notes
                .problems
                .extend(withheld.iter().map(|it| format!("the link is too slow to copy {it}")));
        }
        notes.not_copied.extend(withheld);
        let trimmed = log_starts::apply(context, &cut.log_starts, &followed).await;
        notes.problems.extend(trimmed.err().map(|error| error.to_string()));
        Ok(notes)
    }
}
