//! What the location has of a continuous backup, and how the cluster differs from that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use env::Env;
use object_storage::Store;
use system_topics::CONSUMER_OFFSETS;
use wire::Str;

use super::Failures;
use crate::Error;
use crate::cut::Cut;
use crate::cuts::{self, Increment, State, TopicChange};
use crate::manifest::{Chunk, FailedTopic, Group, Manifest, Partition, Summary, Topic};
use crate::repository::{BACKUPS, undecodable};
use crate::secrets::Key;

/// A base and its cuts.
pub(super) struct Chain {
    pub(super) base: Summary,
    /// At the last cut. Of the base's chunks it has only the last of each partition.
    pub(super) state: State,
    /// Until the first cut: the topics of the chain before, which went on while the base was taken.
    earlier: BTreeMap<String, Topic>,
    /// The topics that the next cut is the first to go without.
    pub(super) skipped: Failures,
    /// How many chunks `state` has.
    pub(super) chunks: usize,
}

/// Where the cluster may differ from the last stored cut.
pub(super) struct Candidates<'a> {
    /// The topics whose settings were read, or that may be gone. All their partitions count.
    pub(super) described: &'a BTreeSet<Str>,
    /// The partitions of other topics.
    pub(super) partitions: &'a BTreeMap<Str, BTreeSet<usize>>,
    /// The topics whose copies are encrypted differently.
    pub(super) rekeyed: &'a BTreeSet<String>,
}

/// An increment before its records are read.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) increment: Increment,
    /// The changed topics by their places, each with its changed partitions.
    pub(super) changed: Vec<(usize, Vec<usize>)>,
    /// False if only the log of offset commits or their metadata has changed.
    pub(super) is_needed: bool,
}

impl Chain {
    /// Continues after the last intact cut, whichever broker wrote it. Returns `None` if the base or a
    /// cut has chunks that are not encrypted as `key` would.
    pub(super) async fn open(
        store: &Store,
        mut manifest: Manifest,
        key: Option<&Key>,
    ) -> Result<Option<Self>, Error> {
        if !manifest.contents.is_encrypted_with(key) {
            return Ok(None);
        }
        let base = manifest.summary.clone();
        let failed = |error| undecodable(store, &format!("{BACKUPS}/{}", base.id), error);
        manifest.contents.unseal(key).map_err(failed)?;
        let mut state = State::from(manifest);
        for partition in state.topics.values_mut().flat_map(|it| &mut it.partitions) {
            partition.chunks = Vec::from_iter(partition.chunks.last().copied());
            partition.arrivals = Vec::new();
        }
        let all = cuts::list(store).await?;
        let last = all.iter().rfind(|it| it.base == base.id);
        if let Some(last) = last {
            match last.replay(store, &all, &mut state, key).await {
                Err(error @ Error::Damaged { .. }) => {
                    tracing::warn!("the continuous backup uploads some records again: {error}");
                }
                result => result?,
            }
        }
        let fits = state.rest.is_encrypted_with(key)
            && state.topics.values().all(|topic| topic.is_encrypted == key.is_some());
        Ok(fits.then(|| Chain {
            base,
            chunks: state.topics.values().map(|it| it.chunks().count()).sum(),
            state,
            earlier: BTreeMap::new(),
            skipped: Failures::new(),
        }))
    }

    /// Lets the first cut use what `earlier` has uploaded since the time of the new base.
    pub(super) fn follow(&mut self, earlier: Chain) {
        let salt = |it: &State| it.rest.secrets.as_ref().map(|secrets| secrets.salt.clone());
        if earlier.base.time_ms < self.base.time_ms && salt(&earlier.state) == salt(&self.state) {
            self.earlier = earlier.state.topics;
        }
    }

    /// The topics that the base or a cut could not read. They keep their last copies.
    pub(super) fn failures(&self) -> Failures {
        let mut failures = self.skipped.clone();
        for topic in &self.state.rest.failed {
            failures.insert(Str::copy_from(&topic.name), topic.reason.clone());
        }
        failures
    }

    /// Sets each changed partition of `topics` to where its reading begins.
    pub(super) fn compare(
        &self,
        topics: &mut [Topic],
        candidates: &Candidates<'_>,
        cut: &Cut,
    ) -> Draft {
        let Candidates { described, partitions, rekeyed } = *candidates;
        let mut draft = Draft::default();
        for (nth, topic) in topics.iter_mut().enumerate() {
            let (name, stored) = (Str::copy_from(&topic.name), self.state.topics.get(&topic.name));
            let mut is_lost = stored.is_some_and(|it| it.id != topic.id);
            let stored = stored.filter(|it| it.id == topic.id && !rekeyed.contains(&it.name));
            let all = described.contains(&name).then_some(0..topic.partitions.len());
            let some = partitions.get(&name).filter(|_| all.is_none());
            let mut indexes = Vec::new();
            for index in all.into_iter().flatten().chain(some.into_iter().flatten().copied()) {
                let Some(partition) = topic.partitions.get_mut(index) else { continue };
                let Range { start, end } = cut.range(&name, index);
                let copy = stored.and_then(|it| it.partitions.get(index));
                if copy.is_some_and(|it| it.start >= start && it.end == end) {
                    continue;
                }
                is_lost |= copy.is_some_and(|it| it.end > end);
                let next = stored.zip(copy).map(|(topic, copy)| self.next(topic, index, copy));
                *partition = match next.filter(|it| (start..=end).contains(&it.end)) {
                    Some(next) => Partition { start: start.max(next.start), ..next },
                    None => Partition::empty(start, cut.time_ms),
                };
                indexes.push(index);
            }
            if !indexes.is_empty() || stored.is_none_or(|it| it.header() != topic.header()) {
                draft.is_needed |= topic.name != CONSUMER_OFFSETS;
                draft.changed.push((nth, indexes));
            }
            draft.increment.lost.extend(is_lost.then(|| topic.name.clone()));
        }
        let names = BTreeSet::from_iter(topics.iter().map(|it| it.name.as_str()));
        for name in described {
            let Some((name, topic)) = self.state.topics.get_key_value(name.as_str()) else {
                continue;
            };
            let is_stale = topic.stale_ms.is_some() || self.skipped.contains_key(name.as_str());
            let is_carried = is_stale && !rekeyed.contains(name);
            if !is_carried && !names.contains(name.as_str()) {
                draft.increment.removed_topics.push(name.clone());
                draft.increment.lost.push(name.clone());
                draft.is_needed = true;
            }
        }
        draft
    }

    /// Marks the skipped topics as a backup marks its failed ones.
    pub(super) fn record_skipped(&self, draft: &mut Draft) {
        let (increment, stale_ms) = (&mut draft.increment, Some(self.state.summary.time_ms));
        for (name, reason) in &self.skipped {
            let (name, reason) = (name.to_string(), reason.clone());
            let copy =
                self.state.topics.get(&name).filter(|_| !increment.removed_topics.contains(&name));
            if let Some(copy) = copy {
                let topic = Topic { stale_ms, ..copy.header() };
                increment.topics.push(TopicChange { topic, partitions: Vec::new() });
            }
            let failed = FailedTopic { name, reason, copied_ms: copy.and(stale_ms), kept_in: None };
            increment.rest.get_or_insert_with(|| self.state.rest.clone()).failed.push(failed);
            draft.is_needed = true;
        }
    }

    /// The continuation of a partition's copy, with the chunks that the earlier chain has for it.
    fn next(&self, topic: &Topic, index: usize, copy: &Partition) -> Partition {
        let Partition { start, end, last_epoch, time_ms, .. } = *copy;
        let mut next = Partition { start, end, last_epoch, time_ms, ..Partition::default() };
        let earlier = self.earlier.get(&topic.name).filter(|it| {
            it.id == topic.id
                && it.is_encrypted == topic.is_encrypted
                && it.data_key == topic.data_key
        });
        let Some(ahead) = earlier.and_then(|it| it.partitions.get(index)) else { return next };
        // Within one leader epoch a log is not truncated. A copy that was read anew lacks tombstones.
        let is_same_log = last_epoch.is_some()
            && ahead.last_epoch == last_epoch
            && ahead.full_ms < self.base.time_ms;
        let chunks = &ahead.chunks[ahead.chunks.partition_point(|it| it.end <= end)..];
        let stays = |it: &Chunk| it.series != 0 && cuts::pack_time_ms(it.pack) >= self.base.time_ms;
        if is_same_log && ahead.end > end && chunks.iter().all(stays) {
            (next.start, next.end) = (start.max(ahead.start), ahead.end);
            next.chunks = chunks.to_vec();
        }
        next
    }

    /// Adds a group to the draft unless it is stored like this. `None` is a group without offsets.
    pub(super) fn compare_group(&self, id: &str, group: Option<Group>, draft: &mut Draft) {
        match (self.state.groups.get(id), group) {
            (stored, Some(group)) if stored != Some(&group) => {
                draft.is_needed |= stored.is_none_or(|it| has_moved(it, &group));
                draft.increment.groups.push(group);
            }
            (Some(_), None) => {
                draft.increment.removed_groups.push(id.to_owned());
                draft.is_needed = true;
            }
            _ => {}
        }
    }

    /// Writes a cut whose packs are stored. If only the response is lost, the next cut forks.
    pub(super) async fn append(
        &mut self,
        env: &Env,
        store: &Store,
        passphrase_key: Option<&Key>,
        mut cut: Increment,
    ) -> Result<(), Error> {
        let last_ms = self.state.summary.time_ms;
        let previous_ms = if last_ms == self.base.time_ms { 0 } else { last_ms };
        let key = cuts::key(&self.base.id, previous_ms, &cut);
        store.in_standard_class().create(&key, cut.encode(env, passphrase_key)?).await?;
        let changed = cut.topics.iter().map(|it| &it.topic.name);
        let touched = BTreeSet::from_iter(changed.chain(&cut.removed_topics).cloned());
        self.chunks -= self.chunks_of(&touched);
        self.state.apply(cut);
        self.chunks += self.chunks_of(&touched);
        self.earlier.clear();
        self.skipped.clear();
        Ok(())
    }

    fn chunks_of(&self, names: &BTreeSet<String>) -> usize {
        let topics = names.iter().filter_map(|name| self.state.topics.get(name));
        topics.flat_map(|it| &it.partitions).map(|it| it.chunks.len()).sum()
    }
}

impl Draft {
    /// Takes the partitions that were read out of `topics`.
    pub(super) fn finish(mut self, topics: &mut [Topic]) -> Increment {
        for (nth, indexes) in self.changed {
            let topic = &mut topics[nth];
            let take = |index: usize| (index, std::mem::take(&mut topic.partitions[index]));
            let partitions = indexes.into_iter().map(take).collect();
            self.increment.topics.push(TopicChange { topic: topic.header(), partitions });
        }
        self.increment
    }
}

/// An idle application may commit the same offsets with a new time in their metadata.
fn has_moved(then: &Group, now: &Group) -> bool {
    then.offsets.len() != now.offsets.len()
        || then.offsets.iter().zip(&now.offsets).any(|(a, b)| {
            (&a.topic, a.partition, a.offset, &a.deliveries)
                != (&b.topic, b.partition, b.offset, &b.deliveries)
        })
}
