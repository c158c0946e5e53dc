//! Coordinates a link: everything but copying records. Every step can be interrupted and repeated.

mod access;
mod groups;
mod lag;
mod schemas;
mod switch;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot};
use wire::Str;
use wire::offset_spec::LATEST;

use self::groups::Groups;
use self::lag::Lags;
pub(crate) use self::switch::frozen_ends;
use crate::layout;
use crate::link::Goal;
use crate::report::LinkReport;
use crate::state::{Key, Lag, Status, id_text};
use crate::supervisor::Context;
use crate::{Error, unmirrored};

/// Between two rounds; longer with many partitions, so that an idle link costs next to nothing.
const INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_PER_PARTITION: Duration = Duration::from_millis(3);
/// Group offsets, topic settings, ACLs and quotas are copied every so many rounds.
const GROUP_ROUNDS: u64 = 3;
const SETTINGS_ROUNDS: u64 = 10;
/// An unchanged status is written again after this time.
const STATUS_INTERVAL_MS: i64 = 10_000;
/// A promotion takes the source for idle when nothing has changed there for this long.
const QUIET_MS: i64 = 2_000;
/// After its end, a link watches this long for records that were left behind on the source.
const WATCH_MS: i64 = 3_600_000;
/// Texts of one kind in a status.
const TEXTS_MAX: usize = 50;

/// What a step has to say.
#[derive(Clone, Debug, Default)]
struct Notes {
    problems: Vec<String>,
    not_copied: Vec<String>,
}

impl Notes {
    fn of(result: Result<Notes, Error>) -> Self {
        result
            .unwrap_or_else(|error| Notes { problems: vec![error.to_string()], ..Notes::default() })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Source,
    Topics,
    Settings,
    Offsets,
    Unmirrored,
    Schemas,
    Groups,
    Access,
}

/// End offsets by topic.
type Ends = BTreeMap<Str, Vec<i64>>;

struct Coordinator {
    context: Arc<Context>,
    source: Option<Cluster>,
    notes: BTreeMap<Step, Notes>,
    lags: Lags,
    groups: Groups,
    source_ends: Ends,
    local_ends: Ends,
    /// When the source's records or group offsets last changed, and who changed them.
    changed: (i64, String),
    status: Status,
    round: u64,
}

/// Runs until it is dropped.
pub(crate) async fn run(context: Arc<Context>) {
    let status =
        context.store.with(&context.name, |state| state.status.clone()).unwrap_or_default();
    let mut coordinator = Coordinator {
        source: None,
        notes: BTreeMap::new(),
        lags: Lags::default(),
        groups: Groups::default(),
        source_ends: Ends::new(),
        local_ends: Ends::new(),
        changed: (context.now_ms(), "clients".to_owned()),
        status,
        round: 0,
        context,
    };
    while let Some(delay) = coordinator.round().await {
        coordinator.context.env().sleep(delay).await;
    }
}

impl Coordinator {
    /// Returns the delay before the next round, if there is one.
    async fn round(&mut self) -> Option<Duration> {
        let context = Arc::clone(&self.context);
        let (switch, partitions) = context.store.with(&context.name, |state| {
            (
                state.switch.clone(),
                state.topics.values().map(|it| it.partitions.unsigned_abs()).sum::<u32>(),
            )
        });
        let interval = INTERVAL.max(INTERVAL_PER_PARTITION * partitions);
        match (switch.as_ref().map(|it| it.finished_ms), context.link.goal) {
            (_, Goal::Reversed) => return None,
            (Some(Some(finished_ms)), _) => {
                let _ = self.observe(false).await;
                self.publish().await;
                return (context.now_ms() - finished_ms < WATCH_MS).then_some(interval * 2);
            }
            (Some(None), _) | (None, Goal::Failover) => return Some(self.stop(false).await),
            (None, goal) => {
                let observed = self.observe(goal != Goal::Pause).await;
                self.notes.insert(Step::Source, Notes::of(observed.map(|()| Notes::default())));
                self.round += 1;
                self.status.waiting_for = match goal {
                    Goal::Promote => self.waiting_for().await,
                    _ => None,
                };
                self.publish().await;
                match (goal, &self.status.waiting_for) {
                    (Goal::Promote, None) => return Some(self.stop(true).await),
                    (Goal::Promote, Some(_)) => return Some(INTERVAL / 2),
                    _ => {}
                }
            }
        }
        Some(interval)
    }

    async fn stop(&mut self, is_planned: bool) -> Duration {
        let Err(error) = switch::run(&self.context, is_planned).await else {
            self.notes.retain(|_, notes| notes.problems.is_empty());
            return Duration::ZERO;
        };
        self.status.problems = vec![error.to_string()];
        self.write_status().await;
        INTERVAL / 2
    }

    /// Measures the lag; with `copies`, copies everything but records too.
    async fn observe(&mut self, copies: bool) -> Result<(), Error> {
        let context = &*Arc::clone(&self.context);
        self.status.time_ms = context.now_ms();
        self.track();
        let source = &match &self.source {
            Some(source) => source.clone(),
            None => self.source.insert(context.source()?).clone(),
        };
        let remote = layout::source(source, None, &context.link.cluster_id).await?;
        self.status.contact_ms = Some(self.status.time_ms);
        let is_due = |rounds| {
            copies && (self.round.is_multiple_of(rounds) || context.link.goal == Goal::Promote)
        };
        let (are_groups_due, are_settings_due) = (is_due(GROUP_ROUNDS), is_due(SETTINGS_ROUNDS));
        if copies {
            self.notes
                .insert(Step::Schemas, Notes::of(schemas::copy(context, source, &remote).await));
            self.notes
                .insert(Step::Topics, Notes::of(topics::create(context, source, &remote).await));
            self.track();
        }
        if are_settings_due {
            self.notes.insert(
                Step::Settings,
                Notes::of(topics::copy_settings(context, source, &remote).await),
            );
            self.notes.insert(Step::Access, Notes::of(access::copy(context, source).await));
        }
        let sampled = self.sample(source, &remote).await;
        self.notes.insert(Step::Offsets, Notes::of(sampled));
        let counted = self.count_unmirrored(source, &remote).await;
        self.notes.insert(Step::Unmirrored, Notes::of(counted.map(|()| Notes::default())));
        if are_groups_due {
            let copied = self.groups.copy(context, source, &self.followed_ends()).await;
            self.notes.insert(Step::Groups, Notes::of(copied));
            (self.status.groups, self.status.active_groups) = self.groups.summary(TEXTS_MAX);
        }
        if let Some(group) = self.groups.moved.take() {
            self.changed = (context.now_ms(), format!("consumers of group {group}"));
        }
        Ok(())
    }

    /// The mirror's ends of the topics in which an offset of the source means the same record.
    fn followed_ends(&self) -> Ends {
        let mut ends = self.local_ends.clone();
        self.context.store.with(&self.context.name, |state| {
            ends.retain(|name, ends| {
                let is_stopped = |index| state.finding(name, index).is_some_and(|it| it.is_stopped);
                self.source_ends.contains_key(name) && !(0..ends.len() as i32).any(is_stopped)
            });
        });
        ends
    }

    async fn count_unmirrored(
        &mut self,
        source: &Cluster,
        remote: &ClusterSnapshot,
    ) -> Result<(), Error> {
        let Context { store, name, link, host, .. } = &*self.context;
        let mut topics =
            store.with(name, |state| unmirrored::topics(&link.options, &state.topics, remote))?;
        // These have a note of their own.
        topics.retain(|(name, _)| !host.topics_in_use.iter().any(|topic| **name == **topic));
        let mut sizes = Vec::from_iter(unmirrored::sizes(source, &topics).await?);
        sizes.sort_by_key(|(_, size)| std::cmp::Reverse(*size));
        self.status.unmirrored_records = sizes.iter().map(|(_, size)| size).sum();
        self.status.unmirrored = sizes.into_iter().take(TEXTS_MAX).collect();
        Ok(())
    }

    fn track(&mut self) {
        let topics = self.context.store.with(&self.context.name, |state| {
            let records = |name| {
                state.status.as_ref().and_then(|it| it.behind.get(name)).map_or(0, |it| it.records)
            };
            let lag = |name| Lag { records: records(name), synced_ms: state.synced_ms(name) };
            state.topics.keys().map(|name| (name.clone(), lag(name))).collect()
        });
        self.lags.track(topics);
    }

    async fn sample(&mut self, source: &Cluster, remote: &ClusterSnapshot) -> Result<Notes, Error> {
        let (context, time_ms, mut notes) = (&self.context, self.status.time_ms, Notes::default());
        let (mut ours, mut theirs, mut ended) = (Vec::new(), Vec::new(), Ends::new());
        context.store.with(&context.name, |state| {
            for (name, topic) in &state.topics {
                let name = Str::copy_from(name);
                match remote.topics.get(&name) {
                    Some(found) if id_text(found.id) == topic.source_id => {
                        theirs.push((name.clone(), found.count()))
                    }
                    Some(_) => {}
                    None => self.lags.sample(&name, time_ms, &[], &[]),
                }
                match &topic.ends {
                    Some(ends) => _ = ended.insert(name, ends.clone()),
                    None => ours.push((name, topic.partitions)),
                }
            }
        });
        let mut known = |offsets: layout::TopicOffsets, whose: &str| -> Ends {
            let failed = |name: &Str, error| {
                format!("cannot list the offsets of {name} in {whose}: {error}")
            };
            let ends = offsets.into_iter().filter_map(|(name, ends)| {
                ends.map_err(|error| notes.problems.push(failed(&name, error)))
                    .ok()
                    .map(|ends| (name, ends))
            });
            ends.collect()
        };
        // A mirror is never ahead of its source, if its ends were read before.
        let earlier = std::mem::take(&mut self.local_ends);
        let source_ends =
            known(layout::offsets(source, &theirs, (LATEST, false)).await?, "the source");
        self.local_ends =
            known(layout::offsets(&context.local, &ours, (LATEST, false)).await?, "this cluster");
        self.local_ends.append(&mut ended);
        for (name, ends) in &source_ends {
            if let Some(local) = self.local_ends.get(name) {
                self.lags.sample(name, time_ms, ends, local);
            }
            let mut pairs = earlier.get(name).into_iter().flatten().zip(ends);
            if let Some(index) = pairs.position(|(ours, theirs)| ours > theirs) {
                notes.problems.push(format!(
                    "{name}-{index} ends at a higher offset here than in the source"
                ));
            }
        }
        let mut written =
            source_ends.iter().filter(|(name, ends)| self.source_ends.get(*name) != Some(ends));
        if let Some((name, _)) = written.next() {
            self.changed = (context.now_ms(), format!("producers of topic {name}"));
        }
        self.source_ends = source_ends;
        Ok(notes)
    }

    /// What keeps a promotion from losing and repeating nothing.
    async fn waiting_for(&mut self) -> Option<String> {
        self.fill_status();
        let context = &self.context;
        let report = context.store.with(&context.name, |state| {
            let state =
                crate::state::LinkState { status: Some(self.status.clone()), ..state.clone() };
            LinkReport::of(&context.name, &state, context.now_ms())
        });
        let Some(report) = report else { return Some("the link, which was deleted".to_owned()) };
        if let Some(problem) = report.problems.first() {
            return Some(format!("a problem to be fixed: {problem}"));
        }
        if self.status.lag_records > 0 || !self.status.behind.is_empty() {
            return Some(format!("{} records to be copied", self.status.lag_records));
        }
        if self.status.time_ms - self.changed.0 < QUIET_MS {
            return Some(format!("the source's {} to stop", self.changed.1));
        }
        // The mirror has every batch of the source, so its open transactions are the source's.
        let topics: Vec<_> =
            self.local_ends.iter().map(|(name, ends)| (name.clone(), ends.len() as i32)).collect();
        let stable = match layout::offsets(&context.local, &topics, (LATEST, true)).await {
            Ok(stable) => stable,
            Err(error) => return Some(format!("a problem to be fixed: {error}")),
        };
        let open = self.source_ends.keys().find(|name| {
            stable.get(*name).and_then(|it| it.as_ref().ok()) != self.local_ends.get(*name)
        });
        open.map(|name| format!("an open transaction in topic {name} to end"))
    }

    fn fill_status(&mut self) {
        self.lags.write(&mut self.status);
        let texts = |of: fn(&Notes) -> &Vec<String>| {
            let limited = self.notes.values().flat_map(|notes| {
                let more = of(notes).len().saturating_sub(TEXTS_MAX);
                let more = (more > 0).then(|| format!("and {more} more of this kind"));
                of(notes).iter().take(TEXTS_MAX).cloned().chain(more)
            });
            limited.collect()
        };
        self.status.problems = texts(|notes| &notes.problems);
        // These are found only while the link copies, and hold after that too.
        if self.notes.contains_key(&Step::Topics) {
            self.status.not_copied = texts(|notes| &notes.not_copied);
        }
    }

    async fn publish(&mut self) {
        self.fill_status();
        let (context, now) = (&self.context, &self.status);
        let stored = context.store.with(&context.name, |state| state.status.clone());
        let is_new = stored.is_none_or(|stored| {
            for problem in now.problems.iter().filter(|it| !stored.problems.contains(it)) {
                tracing::warn!("mirror link {}: {problem}", context.name);
            }
            let Status { time_ms, contact_ms, synced_ms, .. } = *now;
            self.round <= 1
                || now.time_ms - stored.time_ms >= STATUS_INTERVAL_MS
                || *now != Status { time_ms, contact_ms, synced_ms, ..stored }
        });
        if is_new {
            self.write_status().await;
        }
    }

    async fn write_status(&self) {
        let context = &self.context;
        if let Err(error) =
            context.store.write(vec![Key::Status.put(&context.name, &self.status)]).await
        {
            tracing::debug!("mirror link {}: {error}", context.name);
        }
    }
}
