//! Takes exact cuts of an Ottla source, and stores each once the mirror has all of it.
//!
//! The source holds its commits only while a cut is read, and its compaction never waits for the link.

use std::collections::BTreeSet;
use std::sync::Arc;

use backup::CutReader;
use client_core::Admin;
use job_status::NoReport;
use sorting::SharedSort as _;
use system_topics::CONSUMER_OFFSETS;
use wire::extension::mirrored_producer_id;
use wire::offset_spec::LATEST;

use super::latest_cut::{LatestCut, Taken};
use super::view::{View, Views};
use super::{Coordinator, Ends, Notes, standby};
use crate::error::During as _;
use crate::rewind::{Chain, CutEncoder, Jobs, at};
use crate::state::{Key, LinkState};
use crate::supervisor::Context;
use crate::{Error, layout};

const INTERVAL_MIN_MS: i64 = 3_000;
const INTERVAL_MAX_MS: i64 = 120_000;
/// The interval is this multiple of a cut's duration, so that a distant source's commits rarely wait.
const INTERVAL_FACTOR: i64 = 30;
/// The multiples after cuts in a row that were not stored. Those are slow, since they ran into a timeout.
const RETRY_FACTORS: [i64; 4] = [4, 4, 8, 16];
/// For this long after the first attempt, a cut that a query has missed does not replace one that it has not.
const LATE_QUERY_MS: i64 = 120_000;
const PROBLEM_AFTER_MS: i64 = 300_000;
/// A cut that cannot be replaced is given up, since it holds back compaction and uploads. They then get
/// [`PROBLEM_AFTER_MS`] to catch up.
const EXPIRY_MS: i64 = 3_600_000;
/// The most recent ones are kept, so that they fit into a record.
const COMMITTERS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct ExactCuts {
    latest: LatestCut,
    /// The latest cut waits for the mirror to reach it.
    is_pending: bool,
    /// With it, the next cut stores only what has changed.
    chain: Option<Chain>,
    /// The revisions of the source's ends and groups just before the last cut. An idle source needs no
    /// other.
    covered: Option<[u64; 2]>,
    next_ms: i64,
    /// When the next cut is due if the last attempt is stored.
    regular_ms: i64,
    /// Since a cut was last stored.
    attempts: usize,
    /// For how long a newer cut has been needed. An outage of the source does not count.
    overdue_ms: i64,
    /// The part of `overdue_ms` that passed before the first attempt.
    rested_ms: i64,
    round_ms: i64,
    /// It lasts until the next cut is stored.
    is_problem: bool,
    /// With it, the next cut reads only what has changed.
    reader: Option<CutReader>,
}

impl ExactCuts {
    fn note_attempt(&mut self, began_ms: i64, duration_ms: i64) {
        let after =
            |factor: i64| began_ms + (duration_ms * factor).clamp(INTERVAL_MIN_MS, INTERVAL_MAX_MS);
        self.next_ms = after(RETRY_FACTORS.get(self.attempts).copied().unwrap_or(INTERVAL_FACTOR));
        self.regular_ms = after(INTERVAL_FACTOR);
        if self.attempts == 0 {
            self.rested_ms = self.overdue_ms;
        }
        self.attempts += 1;
    }

    fn waits_for_late_query(&self) -> bool {
        self.overdue_ms - self.rested_ms < LATE_QUERY_MS
    }

    fn note_stored(&mut self) {
        self.next_ms = self.next_ms.max(self.regular_ms);
        (self.attempts, self.overdue_ms, self.is_problem) = (0, 0, false);
    }
}

impl Coordinator {
    pub(super) async fn advance_exact_cut(&mut self, views: &Views) -> Result<Notes, Error> {
        let context = &*Arc::clone(&self.context);
        if !context.link.options.is_standby() || !self.is_trusted {
            // Until the survey has succeeded, the link's permissions are unknown.
            if self.survey.has_succeeded() {
                let text =
                    "it needs a standby of a whole Ottla cluster, with a standby's permissions";
                self.status.cut_error = Some(text.to_owned());
                self.exact_cuts = ExactCuts::default();
                give_up(context).await?;
            }
            return Ok(Notes::default());
        }
        let (cuts, now_ms) = (&mut self.exact_cuts, context.now_ms());
        let elapsed_ms = now_ms - std::mem::replace(&mut cuts.round_ms, now_ms);
        let has_cut = |state: &LinkState| state.exact_cut.is_some() && !state.cut_parts.is_broken();
        if !cuts.is_pending
            && context.store.with(&context.name, has_cut)
            && cuts.covered == Some([self.ends.revision, self.groups.revision])
        {
            return Ok(Notes::default());
        }
        cuts.overdue_ms += if elapsed_ms < INTERVAL_MAX_MS { elapsed_ms } else { 0 };
        if let Err(error) = self.replace_cut(views).await {
            self.status.cut_error = Some(error.to_string());
            self.exact_cuts.covered = None;
        }
        let (mut notes, overdue_ms) = (Notes::default(), self.exact_cuts.overdue_ms);
        let has_queries = context.store.with(&context.name, |state| {
            state.jobs.as_ref().is_some_and(|it| !it.queries.units.is_empty())
        });
        self.exact_cuts.is_problem |= has_queries && overdue_ms > PROBLEM_AFTER_MS;
        let is_problem = self.exact_cuts.is_problem;
        if overdue_ms > EXPIRY_MS {
            give_up(context).await?;
            self.exact_cuts =
                ExactCuts { next_ms: now_ms + PROBLEM_AFTER_MS, is_problem, ..Default::default() };
        }
        if is_problem {
            let why = self.status.cut_error.as_deref().unwrap_or("the mirror is behind");
            notes.problems.push(format!("queries have had no new cut for five minutes: {why}"));
        }
        Ok(notes)
    }

    async fn replace_cut(&mut self, views: &Views) -> Result<(), Error> {
        let source = &views.source;
        let context = &*Arc::clone(&self.context);
        let Context { name, store, .. } = context;
        if context.now_ms() >= self.exact_cuts.next_ms {
            self.exact_cuts.next_ms = context.now_ms() + INTERVAL_MIN_MS;
            let jobs = Box::pin(self.read_jobs(source)).await?;
            let stored = store.with(name, |state| state.jobs.clone());
            let mut taken = Ok(());
            if !self.exact_cuts.is_pending {
                taken = Box::pin(self.take_cut(source)).await;
            }
            if (taken.is_ok() || stored.is_some()) && stored.as_ref() != Some(&jobs) {
                let written = store.write(vec![Key::Jobs.put(name, &jobs)]).await;
                // Without this record, the brokers compact past the cut.
                written.inspect_err(|_| self.exact_cuts.is_pending = false)?;
            }
            taken?;
        }
        if !(self.exact_cuts.is_pending && store.with(name, |state| self.has_reached_cut(state))) {
            return Ok(());
        }
        self.exact_cuts.is_pending = false;
        let cut = &self.exact_cuts.latest.cut;
        // Copiers record a gap before they append what follows it.
        store.catch_up().await?;
        if let Some(topic) = store.with(name, |state| cut.incomplete_topic(state)) {
            return Err(Error::Unavailable(format!(
                "the source has compacted or purged topic {topic} before it was copied"
            )));
        }
        // An older cut only makes queries process more again. One that they missed makes them wrong.
        let is_worse = store.with(name, |state| match (&state.exact_cut, &state.jobs) {
            (Some(earlier), Some(jobs)) => cut.is_worse_than(earlier, &jobs.queries),
            _ => false,
        });
        if is_worse && self.exact_cuts.waits_for_late_query() {
            return Err(Error::Unavailable("a query has not committed in time".to_owned()));
        }
        // Chains came in the release of the change feed.
        self.store_cut(views.local.is_polled()).await
    }

    async fn store_cut(&mut self, has_older_brokers: bool) -> Result<(), Error> {
        let Context { name, store, .. } = &*self.context;
        let cuts = &mut self.exact_cuts;
        // After a failure it is unknown which parts were written, so the chain ends.
        let chain = cuts.chain.take();
        let changed_groups = &cuts.latest.unstored_groups;
        let new_chain = self.context.env().random().u64();
        let records = store.with(name, |state| {
            CutEncoder { link: name, state, chain, changed_groups, new_chain, has_older_brokers }
                .encode(&cuts.latest.cut)
        });
        if !records.parts.is_empty() {
            store.write(records.parts).await?;
        }
        store.write(records.head).await?;
        cuts.chain = records.chain;
        cuts.latest.unstored_groups.clear();
        cuts.note_stored();
        self.status.cut_error = None;
        if !records.obsolete.is_empty() {
            store.write(records.obsolete).await?;
        }
        Ok(())
    }

    async fn read_jobs(&mut self, source: &View) -> Result<Jobs, Error> {
        let list = job_status::list(&Admin::new(&source.cluster))
            .await
            .during("list the source's jobs")?;
        let earlier = self.context.store.with(&self.context.name, |state| state.jobs.clone());
        let silent = list.unknown.iter().find(|it| matches!(it.1, NoReport::Unsupported));
        if let Some((broker, why)) = silent {
            return Err(Error::Unavailable(format!("the source's broker {broker}: {why}")));
        }
        let mut jobs = Jobs::of(&list);
        let is_complete = list.unknown.is_empty();
        let earlier = earlier.unwrap_or_default();
        jobs.keep(&earlier, is_complete, &|id| self.groups.latest.contains_key(id));
        jobs.committers = match committers(source).await {
            Ok(ids) => ids,
            // Only a replay needs them, so the cut goes on.
            Err(error) => {
                tracing::debug!("mirror link {}: {error}", self.context.name);
                earlier.committers
            }
        };
        Ok(jobs)
    }

    async fn take_cut(&mut self, source: &View) -> Result<(), Error> {
        let context = &*Arc::clone(&self.context);
        if let Some(topic) = &self.ends.unsampled {
            return Err(Error::Unavailable(format!("topic {topic} is offline in the source")));
        }
        let topics = BTreeSet::from_iter(self.ends.source.keys().cloned());
        let (names, _) = standby::identify(&source.cluster).await?;
        let stable = stable_offsets(source, &self.ends.source).await?;
        let reader = self.exact_cuts.reader.take();
        let mut reader = reader.unwrap_or_else(|| CutReader::new(&source.cluster));
        let time_ms = context.now_ms();
        // A task of its own releases the source's commits also if the coordinator is stopped.
        let task = context.env().spawn_metered("mirror cut", async move {
            let has_topic = move |name: &str| topics.contains(name);
            let taken = reader.take(&names, &has_topic).await;
            (taken, reader)
        });
        let (taken, reader) = task.await.map_err(|error| Error::Unavailable(error.to_string()))?;
        self.exact_cuts.note_attempt(time_ms, context.now_ms() - time_ms);
        let reader = self.exact_cuts.reader.insert(reader);
        let latest = &mut self.exact_cuts.latest;
        latest.outdated_groups.extend(reader.take_changed_groups());
        taken.map_err(|error| Error::Unavailable(error.to_string()))?;
        if reader.layout().topics.keys().any(|name| !source.snapshot().topics.contains_key(name)) {
            return Err(Error::Unavailable("the source has a new topic".to_owned()));
        }
        let group_filter = &context.link.options.groups.compile()?;
        context.store.with(&context.name, |state| {
            latest.update(&Taken { time_ms, reader, stable: &stable, state, group_filter })
        })?;
        latest.cut.share_groups = self.groups.share_offsets(&self.ends.source);
        self.exact_cuts.is_pending = true;
        self.exact_cuts.covered = Some([self.ends.revision, self.groups.revision]);
        Ok(())
    }

    /// A topic that has stopped, has left the link or is gone from the source is not waited for.
    fn has_reached_cut(&mut self, state: &LinkState) -> bool {
        let cut = &mut self.exact_cuts.latest.cut;
        let mut short = BTreeSet::new();
        for (name, topic) in &cut.topics {
            let ends = self.ends.local.get(name.as_str()).map_or(&[][..], Vec::as_slice);
            let is_same = state.topics.get(name).is_some_and(|it| it.added_ms == topic.added_ms);
            let is_copied = is_same && !state.has_stopped(name);
            if is_copied && (0..).zip(&topic.ends).all(|(index, end)| at(ends, index) >= *end) {
                continue;
            }
            let exists =
                self.ends.unsampled.is_some() || self.ends.source.contains_key(name.as_str());
            if is_copied && exists && state.follows(name) {
                return false;
            }
            short.insert(name.clone());
        }
        cut.topics.retain(|name, _| !short.contains(name));
        cut.omitted.extend(short);
        true
    }
}

/// The producers that have recently committed group offsets in a transaction.
async fn committers(source: &View) -> Result<BTreeSet<i64>, Error> {
    let Some((name, topic)) = source.snapshot().topics.get_key_value(CONSUMER_OFFSETS) else {
        return Ok(BTreeSet::new());
    };
    let partitions = Vec::from_iter((0..topic.count()).map(|index| (name.clone(), index)));
    let step = format!("describe the producers of {CONSUMER_OFFSETS}");
    let described = Admin::new(&source.cluster).describe_producers(&partitions, None).await;
    let mut all = Vec::new();
    for producers in described.during(&step)?.into_values() {
        all.extend(producers.during(&step)?);
    }
    all.shared_sort_by_key(|it| std::cmp::Reverse(it.last_timestamp));
    let recent = all.iter().take(COMMITTERS_MAX);
    Ok(recent.map(|it| mirrored_producer_id(it.producer_id)).collect())
}

/// The last stable offsets of these topics. Those of the round's sample will do, since they only rise.
async fn stable_offsets(source: &View, ends: &Ends) -> Result<Ends, Error> {
    let mut stable = Ends::new();
    // Of a broker without the change feed, the sample has none.
    let mut polled = Vec::new();
    for (name, ends) in ends {
        let count = ends.len() as i32;
        match source.offsets(name, count)?.iter().map(|it| it.last_stable_offset).collect() {
            Some(offsets) => _ = stable.insert(name.clone(), offsets),
            None => polled.push((name.clone(), count)),
        }
    }
    if !polled.is_empty() {
        for (name, offsets) in layout::offsets(&source.cluster, &polled, (LATEST, true)).await? {
            let offsets = offsets.during(format!("list the offsets of topic {name}"))?;
            stable.insert(name, offsets);
        }
    }
    Ok(stable)
}

async fn give_up(context: &Context) -> Result<(), Error> {
    let Context { name, store, .. } = context;
    if store.with(name, |state| state.jobs.is_none()) {
        return Ok(());
    }
    tracing::warn!("mirror link {name} has no exact cut any more");
    let tombstones = store.with(name, |state| {
        let keys = [Key::ExactCut, Key::Jobs].into_iter().chain(state.cut_parts.keys());
        keys.map(|key| key.remove(name)).collect()
    });
    store.write(tombstones).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_does_not_use_up_the_time_of_a_late_query() {
        let mut cuts = ExactCuts { overdue_ms: INTERVAL_MAX_MS, ..ExactCuts::default() };
        for waits in [true, true, false] {
            cuts.note_attempt(0, 4_000);
            assert_eq!(cuts.waits_for_late_query(), waits);
            cuts.overdue_ms += LATE_QUERY_MS / 2;
        }
    }

    #[test]
    fn a_cut_that_is_not_stored_is_retried_early_a_few_times() {
        let mut cuts = ExactCuts::default();
        for expected_ms in [8_000, 8_000, 16_000, 32_000, 60_000, 60_000] {
            cuts.note_attempt(0, 2_000);
            assert_eq!(cuts.next_ms, expected_ms);
        }
        cuts.note_stored();
        cuts.note_attempt(0, 2_000);
        assert_eq!(cuts.next_ms, 8_000);
        cuts.note_stored();
        assert_eq!(cuts.next_ms, 60_000);
    }
}
