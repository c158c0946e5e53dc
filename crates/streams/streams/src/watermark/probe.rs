//! Reads the commits of upstream tasks and the end offsets of partitions, while a task waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Str, TopicPartition};
use env::{Instant, Task, watch};
use sorting::CollectMap as _;
use wire::offset_spec::LATEST;

use super::stamp::Written;
use crate::instance::Instance;
use crate::offsets::{InputProgress, Offsets};

/// The time between two probes of a thread grows with the age of the round, within these bounds.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The same for a task without records, which only watches the time of its writers.
pub(crate) const WATCH_INTERVAL_MIN: Duration = Duration::from_millis(500);
const WATCH_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// What a task has committed for an input.
#[derive(Clone, PartialEq)]
pub(crate) struct Commit {
    pub(crate) offset: i64,
    pub(crate) watermark: i64,
    pub(crate) written: Written,
}

pub(crate) type Commits = BTreeMap<TopicPartition, Commit>;

#[derive(Default)]
pub(crate) struct Request {
    /// The inputs of the waiting tasks.
    pub(crate) inputs: BTreeSet<TopicPartition>,
    /// The inputs of the tasks that they wait for.
    pub(crate) upstream: BTreeSet<TopicPartition>,
}

/// It lacks the partitions that could not be read.
#[derive(Default)]
pub(crate) struct Snapshot {
    pub(crate) commits: Commits,
    /// Listed after the commits were read, so they include all output of those. They are high
    /// watermarks, since committed records can follow an open transaction.
    pub(crate) ends: Offsets,
    /// Whether it is complete, and all upstream tasks run in this instance.
    is_local: bool,
}

async fn read(instance: Arc<Instance>, request: Request) -> Snapshot {
    let (admin, group) = (Admin::new(&instance.cluster), Str::copy_from(instance.id()));
    let failed = |error: &client_core::Error| tracing::debug!("watermarks of {group}: {error}");
    let mut commits = instance.commits.borrow().clone();
    let remote =
        Vec::from_iter(request.upstream.iter().filter(|at| !commits.contains_key(at)).cloned());
    if !remote.is_empty() && instance.has_group() {
        let found = admin.group_offsets(&group, Some(&remote)).await.inspect_err(failed);
        for (at, found) in found.into_iter().flatten().filter(|(_, it)| it.offset >= 0) {
            let InputProgress { watermark, written, .. } =
                InputProgress::decode(&found.metadata, found.offset);
            commits.insert(at, Commit { offset: found.offset, watermark, written });
        }
    }
    let asked: Offsets =
        request.inputs.into_iter().chain(request.upstream).map(|at| (at, LATEST)).collect_map();
    let count = asked.len();
    let listed = admin.list_offsets(asked, false).await.inspect_err(failed).into_iter().flatten();
    let ends: Offsets = listed.filter_map(|(at, end)| Some((at, end.ok()?.offset))).collect_map();
    Snapshot { is_local: remote.is_empty() && ends.len() == count, commits, ends }
}

/// Why a task needs a probe; the more urgent is greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Demand {
    /// To see whether the writers have moved on, which they last did at this time.
    Watch(Instant),
    /// The same, if the last probe did not tell.
    Refresh,
    /// For the round that began at this time.
    Repeat(Instant),
    NewRound,
}

/// Runs the probes of a thread in the background, one at a time.
pub(crate) struct Prober {
    running: Option<Task<Snapshot>>,
    started: Option<Instant>,
    local_commits: watch::Receiver<Commits>,
    was_local: bool,
    has_new_commits: bool,
}

impl Prober {
    pub(crate) fn new(instance: &Instance) -> Self {
        let local_commits = instance.commits.subscribe();
        Self {
            running: None,
            started: None,
            local_commits,
            was_local: false,
            has_new_commits: false,
        }
    }

    /// Returns when the next probe may start; `None` while one runs, or if a commit will tell.
    pub(crate) fn due(&self, demand: Demand, now: Instant) -> Option<Instant> {
        let Some(started) = self.started else { return Some(now) };
        let interval = match demand {
            Demand::Refresh => WATCH_INTERVAL_MIN,
            Demand::Watch(_) if self.has_new_commits => WATCH_INTERVAL_MIN,
            Demand::Watch(_) if self.was_local => return None,
            Demand::Watch(moved) => (started.saturating_duration_since(moved) / 4)
                .clamp(WATCH_INTERVAL_MIN, WATCH_INTERVAL_MAX),
            Demand::NewRound => INTERVAL_MIN,
            Demand::Repeat(_) if self.has_new_commits => INTERVAL_MIN,
            Demand::Repeat(_) if self.was_local => INTERVAL_MAX,
            Demand::Repeat(began) => {
                (started.saturating_duration_since(began) / 4).clamp(INTERVAL_MIN, INTERVAL_MAX)
            }
        };
        self.running.is_none().then(|| started + interval)
    }

    pub(crate) fn start(&mut self, instance: &Arc<Instance>, request: Request) {
        drop(self.local_commits.borrow_and_update());
        (self.started, self.has_new_commits) = (Some(instance.env().now()), false);
        let probe = Box::pin(read(Arc::clone(instance), request));
        self.running = Some(instance.env().spawn("watermark probe", probe));
    }

    /// Waits for the result of a probe, or for a commit that makes another worthwhile. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Option<Snapshot> {
        if let Some(running) = &mut self.running {
            let snapshot = running.await.unwrap_or_default();
            (self.running, self.was_local) = (None, snapshot.is_local);
            return Some(snapshot);
        }
        if self.has_new_commits || self.local_commits.changed().await.is_err() {
            return std::future::pending().await;
        }
        self.has_new_commits = true;
        None
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.running.iter().for_each(Task::abort);
    }
}
