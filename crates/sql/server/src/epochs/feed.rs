//! Turns epochs into the cuts of one view on this server. A cut through another view exists once
//! that has committed the epoch.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use client_core::{Admin, Isolation};
use job_status::StaleTable;
use ottla_streams::{Cut, Cuts, TopicCut};
use sorting::CollectMap as _;
use sql::EPOCH_ENTRIES;
use system_topics::commit_marks::EPOCH_HEADER;
use wire::Str;
use wire::offset_spec::LATEST;

use super::epoch::{Epoch, Turn};
use super::{REPORT_AFTER, latest};
use crate::error::{ApiError, Result};
use crate::facts;
use crate::queries::offsets;
use crate::server::Server;
use crate::staleness::{Asked, TableVersions};

/// The pause between two looks at a view below is a quarter of the wait so far, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The epochs of a view, by its committed offsets. Each is zero before the first.
#[derive(Clone, Copy, Default)]
pub(crate) struct Progress {
    /// The last of which it has read a record.
    pub(crate) begun: i64,
    /// The last that is in its topic.
    pub(crate) done: i64,
    /// It has skipped none after this one.
    pub(crate) exact_since: i64,
    /// The last, if it holds its results back for failing rows.
    pub(crate) stalled: i64,
    /// When it needs another even without input; zero if never.
    pub(crate) due: i64,
}

impl Progress {
    /// Returns the last epoch that it has computed, whether or not its topic has that.
    pub(crate) fn ended(&self) -> i64 {
        self.done.max(self.stalled)
    }
}

pub(crate) async fn progress(server: &Server, query_id: &str) -> Result<Progress> {
    let (cluster, group) = (&server.own.cluster, Str::from(server.config.group_of(query_id)));
    let admin = Admin::new(cluster);
    let committed = cluster.retrying(|| admin.group_offsets(&group, None)).await?;
    let entries = Cuts::commit_entries(&mut committed.values().map(|it| &*it.metadata));
    let entry = |name: &str| entries.get(name).copied().unwrap_or(0).max(0);
    let [done, exact_since] = EPOCH_ENTRIES.map(entry);
    let stalled = entry(sql::STALLED_ENTRY);
    Ok(Progress {
        begun: entry(Cuts::BEGUN),
        done,
        exact_since,
        stalled,
        due: entry(sql::DUE_ENTRY),
    })
}

/// Returns a topic's high watermarks. A commit's markers may reach it after they have reached the
/// group, so only these cover all that [`progress`] has reported.
pub(crate) async fn high_watermarks(server: &Server, topic: &str) -> Result<Vec<i64>> {
    ends(server, topic, Isolation::ReadUncommitted).await
}

async fn ends(server: &Server, topic: &str, isolation: Isolation) -> Result<Vec<i64>> {
    let cluster = &server.own.cluster;
    let missing = || ApiError::server(format!("topic {topic} does not exist"));
    let (count, _) = facts::layout(cluster, topic).await?.ok_or_else(missing)?;
    let partitions: BTreeMap<_, _> =
        (0..count).map(|index| ((Str::copy_from(topic), index), 0_i64)).collect_map();
    Box::pin(offsets(cluster, &partitions, (LATEST, isolation))).await
}

/// An input that is a view with epochs.
#[derive(Default)]
struct Below {
    query_id: String,
    progress: Progress,
    ends: Vec<i64>,
}

#[derive(Default)]
struct Feed {
    last: Option<Turn>,
    /// By topic.
    below: BTreeMap<String, Below>,
    /// They lack the ends of those topics.
    pending: VecDeque<Arc<Cut>>,
    /// Whether a cut that withdraws the earlier ones was skipped.
    withdraws: bool,
    /// Whether the query writes to the view's topic.
    is_writer: bool,
    /// The captured tables that were loading, had failed or were unknown, by topic. Once one is
    /// current again, it has the ends that the next cut must reach.
    loads: BTreeMap<String, Option<Vec<i64>>>,
    /// As of the last look at those tables.
    versions: TableVersions,
}

/// Returns the epoch that a cut needs of a view below.
fn needed(cut: &Cut, topic: &str) -> i64 {
    cut.topics.get(topic).and_then(|it| it.label).map_or(0, |it| it.1)
}

fn reaches(cut: &Cut, topic: &str, ends: Option<&[i64]>) -> bool {
    let own = cut.topics.get(topic).into_iter().flat_map(|it| &it.ends);
    own.zip(ends.unwrap_or_default()).all(|(own, end)| own >= end)
}

impl Feed {
    fn take(&mut self, epoch: &Epoch, id: &str) {
        let last = self.last.as_ref();
        let is_later = |turn: &&Turn| last.is_none_or(|last| last.time < turn.time);
        let Some(turn) = epoch.views.get(id).filter(is_later) else { return };
        if self.is_writer && !turn.view.is_writer {
            // The topic has the difference of its replacement, which may have a later label.
            return;
        }
        if last.is_none_or(|last| last.view.inputs != turn.view.inputs) {
            // A view that was replaced ends no further epoch.
            self.pending.clear();
            self.below.clear();
        }
        let mut cut = Cut {
            time: turn.time,
            previous: turn.previous,
            complete: turn.complete,
            topics: BTreeMap::new(),
        };
        for (topic, writer) in &turn.view.inputs {
            let mut own = TopicCut::default();
            if let Some(writer) = writer {
                self.below.entry(topic.clone()).or_default().query_id.clone_from(writer);
                own.label = epoch.views.get(writer).map(|it| (EPOCH_HEADER, it.time));
            } else if let Some(ends) = epoch.topics.get(topic) {
                own.ends.clone_from(&ends.offsets);
            }
            cut.topics.insert(topic.clone(), own);
        }
        Arc::new(cut).enqueue(&mut self.pending);
        self.last = Some(turn.clone());
    }

    /// Returns the next cut that all views below have committed, and have not skipped.
    fn pop(&mut self) -> Option<Cut> {
        loop {
            let next = self.pending.front().filter(|_| self.loads.values().all(Option::is_some))?;
            if self.below.iter().any(|(topic, it)| it.progress.done < needed(next, topic)) {
                return None;
            }
            let mut cut = Arc::unwrap_or_clone(self.pending.pop_front()?);
            self.withdraws |= cut.previous < 0;
            if self.below.iter().all(|(topic, it)| it.progress.exact_since <= needed(&cut, topic))
                && self.loads.iter().all(|(topic, ends)| reaches(&cut, topic, ends.as_deref()))
            {
                self.loads.clear();
                for (topic, below) in &self.below {
                    cut.topics.entry(topic.clone()).or_default().ends.clone_from(&below.ends);
                }
                if std::mem::take(&mut self.withdraws) {
                    cut.previous = -1;
                }
                return Some(cut);
            }
        }
    }

    /// Keeps the view at its last result while a table that it reads has rows that its database never
    /// had. Returns the reason for that.
    async fn hold_for_tables(&mut self, server: &Server, id: &str) -> Result<Option<String>> {
        let snapshot = server.commands.snapshot();
        let Some(query) = snapshot.catalog.query(id) else { return Ok(None) };
        let tables = server.captured_tables(&query.sources, Asked::AfterTheCall).await;
        let mut reason = None;
        for source in &query.sources {
            let topic = &source.topic;
            // A whole load may lie between two looks, with a pending cut in its middle.
            let may_have_loaded = tables.sources.get(topic).is_some_and(|name| {
                let version = tables.versions.get(name).filter(|it| it.is_some());
                version.is_some() && self.versions.get(name) != version
            });
            if let Some(state) = tables.stale.get(topic) {
                let state = if *state == StaleTable::Loading { "is loading" } else { "has failed" };
                reason = Some(format!("Waiting for table {topic}, which {state}"));
                self.loads.insert(topic.clone(), None);
            } else if tables.unknown.contains(topic) {
                reason = Some(format!("Waiting to learn whether table {topic} is being loaded"));
                self.loads.insert(topic.clone(), None);
            } else if may_have_loaded || self.loads.get(topic) == Some(&None) {
                // The view has to wait also if the request fails.
                self.loads.insert(topic.clone(), None);
                let ends = ends(server, topic, Isolation::ReadCommitted).await?;
                self.loads.insert(topic.clone(), Some(ends));
            }
        }
        self.versions.extend(tables.versions);
        if let Some(running) = server.queries.get(id).filter(|_| reason.is_some()) {
            running.has_caught_up.store(false, Ordering::Relaxed);
        }
        Ok(reason)
    }

    /// Asks the views below how far they are. Returns the topic of one that the next cut waits for.
    async fn look(&mut self, server: &Server) -> Result<Option<String>> {
        let Some(next) = self.pending.front() else { return Ok(None) };
        for (topic, below) in &mut self.below {
            if below.progress.done < needed(next, topic) {
                let progress = progress(server, &below.query_id).await?;
                if progress.done < needed(next, topic) {
                    return Ok(Some(topic.clone()));
                }
                below.ends = high_watermarks(server, topic).await?;
                below.progress = progress;
            }
        }
        Ok(None)
    }
}

/// Returns when an input has more partitions, for which the view has to start again. `report` gets
/// the reason of a long wait.
pub(crate) async fn feed(
    server: &Server,
    id: &str,
    cuts: &Cuts,
    report: &(dyn Fn(Option<String>) + Sync),
) {
    let (env, mut epochs) = (&server.env, server.epochs.all.subscribe());
    let (mut feed, mut partitions, mut since) = (Feed::default(), None, env.now());
    feed.is_writer = server.commands.snapshot().catalog.replaced_view(id).is_none();
    if let Some(epoch) = latest(server) {
        feed.take(&epoch, id);
    }
    loop {
        while feed.pending.is_empty() || !epochs.is_empty() {
            // A receiver that lags skips epochs.
            let Ok(epoch) = epochs.recv().await else { continue };
            if feed.pending.is_empty() {
                since = env.now();
            }
            feed.take(&epoch, id);
        }
        let wait = match Box::pin(feed.look(server)).await {
            Ok(topic) => topic.map(|it| format!("Waiting for the view that writes topic {it}")),
            Err(error) => Some(format!("Waiting for a view that it reads: {}", error.message)),
        };
        let wait = match Box::pin(feed.hold_for_tables(server, id)).await {
            Ok(reason) => reason.or(wait),
            Err(error) => Some(format!("Waiting for a table that it reads: {}", error.message)),
        };
        while let Some(cut) = feed.pop() {
            let count: usize = cut.topics.values().map(|it| it.ends.len()).sum();
            if count > *partitions.get_or_insert(count) {
                return;
            }
            cuts.push(cut);
            since = env.now();
        }
        let (waited, is_waiting) = (env.now().saturating_duration_since(since), wait.is_some());
        report(wait.filter(|_| waited >= REPORT_AFTER));
        if is_waiting {
            env.sleep((waited / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}
