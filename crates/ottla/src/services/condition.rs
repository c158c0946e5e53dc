//! Keeps the broker's report of its own condition current, for the list of problems.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use env::{Env, Instant};
use health::{
    Certificate, Condition, ConditionRequest, DiskTrend, Kind, LeftAcls, LostEnd, MemoryReport,
    RecentEvents, Usage,
};
use node::{BrokerView, MetricsPort, Vitals};
use parking_lot::Mutex;
use requests::RequestContext;
use security::{Operation, Resource};
use wire::extension::tag::DELETED_CONNECTORS;

use crate::launch::logging::recent;

/// A list in the report names so many topics.
const TOPICS_MAX: usize = 100;
/// And so many partitions that have lost records. The broker's log has all of them.
const LOST_ENDS_MAX: usize = 1_000;
/// And so many deleted users, and deleted connectors.
pub(super) const LEFTOVERS_MAX: usize = 100;

pub(super) struct Recorder {
    env: Env,
    port: MetricsPort,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// All but what [`Recorder::report`] reads for each request.
    condition: Condition,
    /// When each topic last had an unclean election.
    unclean_ms: BTreeMap<String, i64>,
    corrupt_batches: RecentEvents,
    panics: RecentEvents,
    memory_stops: RecentEvents,
    /// [`Vitals::busy`] at the previous sample.
    busy: Option<(Instant, Duration)>,
    trends: BTreeMap<PathBuf, DiskTrend>,
}

impl State {
    fn note(&mut self, vitals: &Vitals, env: &Env) {
        let now_ms = env.clock().wall_ms();
        self.unclean_ms
            .retain(|_, at_ms| now_ms - *at_ms < Kind::UncleanLeaderElection.window_ms());
        for topic in &vitals.unclean_topics {
            if self.unclean_ms.len() < TOPICS_MAX || self.unclean_ms.contains_key(topic) {
                self.unclean_ms.insert(topic.clone(), now_ms);
            }
        }
        let condition = &mut self.condition;
        condition.unclean_topics.clear();
        condition.unclean_topics.extend(self.unclean_ms.keys().cloned());
        condition.corrupt_batches =
            self.corrupt_batches.note(Kind::CorruptBatches, vitals.corrupt_batches, now_ms);
        condition.panics = self.panics.note(Kind::RequestsPanic, vitals.panics, now_ms);
        let stops = budget::Service::ALL.map(|it| env.memory_pool().usage(it).stops).iter().sum();
        condition.memory_stops = self.memory_stops.note(Kind::MemoryGuardStopsWork, stops, now_ms);
        condition.incomplete_replicas = vitals.incomplete_replicas as u64;
        condition.lost_ends = recent_lost_ends(vitals, now_ms);
        condition.topics_awaiting_replicas.clear();
        let waiting = vitals.topics_awaiting_replicas.iter().take(TOPICS_MAX);
        condition.topics_awaiting_replicas.extend(waiting.cloned());
        condition.unchecked_accounts =
            vitals.unchecked_accounts.as_ref().map(|it| (it.count as u64, it.reason.clone()));
        condition.growth_failure.clone_from(&vitals.growth_failure);
        condition.uncleanable.clear();
        condition.uncleanable.extend(vitals.uncleanable.iter().take(TOPICS_MAX).cloned());
        condition.producer_ids =
            Usage { used: vitals.producer_ids as u64, limit: vitals.producer_id_limit as u64 };
    }
}

fn recent_lost_ends(vitals: &Vitals, now_ms: i64) -> BTreeMap<String, Vec<LostEnd>> {
    let mut topics: BTreeMap<String, Vec<LostEnd>> = BTreeMap::new();
    let all = vitals.lost_ends.iter();
    let recent = all.filter(|it| now_ms - it.found_ms < Kind::RecordsLost.window_ms());
    for lost in recent.take(LOST_ENDS_MAX) {
        topics.entry(lost.topic.to_string()).or_default().push(LostEnd {
            partition: lost.partition,
            first_offset: lost.offsets.start,
            count: lost.offsets.end.abs_diff(lost.offsets.start),
            found_ms: lost.found_ms,
        });
    }
    topics
}

impl Recorder {
    pub(super) fn new(env: &Env, port: MetricsPort) -> Self {
        Self { env: env.clone(), port, state: Mutex::default() }
    }

    /// Reads what takes I/O, or is a rate. A disk that hangs holds up this, but not a report.
    pub(super) async fn keep_sampling(&self) {
        loop {
            self.env.tick(DiskTrend::INTERVAL).await;
            if let Some(vitals) = self.port.vitals() {
                self.state.lock().note(&vitals, &self.env);
                self.sample_threads(vitals.busy);
                self.sample_log();
                self.sample_files(vitals.dirs).await;
            }
        }
    }

    fn sample_log(&self) {
        if let Some(log) = recent::log() {
            let faults = log.sample_faults(self.env.clock().wall_ms());
            self.state.lock().condition.logged_faults = faults;
        }
    }

    fn sample_threads(&self, busy: Duration) {
        let now = self.env.now();
        let mut state = self.state.lock();
        if let Some((then, before)) = state.busy.replace((now, busy)) {
            let elapsed_ms = now.saturating_duration_since(then).as_millis().max(1);
            let percent = busy.saturating_sub(before).as_millis() * 100 / elapsed_ms;
            state.condition.busy_percent = percent.min(100) as u64;
        }
    }

    async fn sample_files(&self, dirs: Vec<(PathBuf, u64)>) {
        let env = self.env.clone();
        let read = move || {
            let mut spaces = Vec::new();
            for (path, trash_bytes) in dirs {
                // A disk that fails goes offline, which is a problem of its own.
                if let Ok(mut space) = env.files().space(&path) {
                    space.free = space.free.saturating_add(trash_bytes);
                    spaces.push((path, space));
                }
            }
            (env.usage(), spaces)
        };
        let (usage, spaces) = self.env.blocking(read).await;
        let State { condition, trends, .. } = &mut *self.state.lock();
        condition.open_files = Usage { used: usage.open_files, limit: usage.open_files_max };
        condition.disks.clear();
        for (path, space) in spaces {
            let name = path.display().to_string();
            let growth = trends.entry(path).or_default().note(space.total, space.free);
            condition.disks.extend(growth.map(|it| (name, it)));
        }
    }

    /// Leaves out the topics that the sender may not describe. `None` once the node has stopped.
    pub(super) fn report(
        &self,
        sender: &RequestContext,
        request: &ConditionRequest,
    ) -> Option<Condition> {
        let vitals = self.port.vitals()?;
        let mut condition = {
            let mut state = self.state.lock();
            state.note(&vitals, &self.env);
            state.condition.clone()
        };
        let describes = |it: &String| sender.may_unlogged(Operation::Describe, Resource::Topic(it));
        condition.unclean_topics.retain(describes);
        condition.lost_ends.retain(|topic, _| describes(topic));
        condition.topics_awaiting_replicas.retain(describes);
        condition.uncleanable.retain(|topic, _| describes(topic));
        if request.with_memory {
            // The names are those of any tenant's jobs and topics, as in a diagnostics bundle.
            let with_users = sender.may_unlogged(Operation::Alter, Resource::Cluster);
            let report = MemoryReport::of(self.env.memory_pool(), self.env.memory(), with_users);
            condition.memory = Some(report);
        }
        if request.is_under_replicated {
            let topics = self.port.topics_below_min_isr().into_iter().filter(describes);
            condition.topics_below_min_isr.extend(topics.take(TOPICS_MAX));
        }
        for (listener, expiry) in self.port.certificates() {
            for (is_ca, validity) in [(false, expiry.certificate), (true, expiry.ca)] {
                condition.certificates.extend(validity.map(|it| Certificate {
                    listener: listener.clone(),
                    is_ca,
                    subject: it.subject,
                    not_before_ms: it.not_before_ms,
                    not_after_ms: it.not_after_ms,
                }));
            }
            condition.reload_errors.extend(expiry.reload_error.map(|it| (listener, it)));
        }
        Some(condition)
    }
}

/// Adds what deleted users and connectors have left, and the objects without an owner, for a sender
/// that may list them.
pub(super) async fn add_leftovers(
    condition: &mut Condition,
    view: &BrokerView,
    sender: &RequestContext,
) {
    let Some(image) = view.image() else { return };
    if !sender.may_unlogged(Operation::Describe, Resource::Cluster) {
        return;
    }
    for (user, count) in image.left_acls().take(LEFTOVERS_MAX) {
        condition.left_acls.insert(user.to_string(), LeftAcls { count });
    }
    let ownerless = view.command(sender, wire::extension::tag::OWNED).await;
    for it in job_status::Owned::decode_all(&ownerless).unwrap_or_default() {
        let tenant = it.tenant.map(|name| format!(" of tenant {name}")).unwrap_or_default();
        condition.ownerless.push(format!("{} {}{tenant}", it.kind, it.name));
    }
    // The response is empty on a node without Kafka Connect.
    let names = view.command(sender, DELETED_CONNECTORS).await;
    condition.deleted_connectors = serde_json::from_slice(&names).unwrap_or_default();
}
