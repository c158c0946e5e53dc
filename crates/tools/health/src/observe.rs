//! Reads the state of a cluster. The parts are requested at once, and one that is late is unknown.

use std::collections::{BTreeMap, BTreeSet};

use client_core::lag::{GroupLag, TimeLag};
use client_core::{Admin, BoxFuture, ClusterHealth, Error, ErrorCode};
use env::Instant;
use futures_util::future::join_all;
use job_status::{JobStatus, NoReport};
use reassignment::status::Status;
use security::Operation;
use tokio::sync::MutexGuard;
use tokio::time::timeout_at;

use crate::backlogs::Backlog;
use crate::condition::{ConditionRequest, Conditions};
use crate::dismissals::Dismissals;
use crate::kinds::VOTER_SILENCE_MS;
use crate::observer::{ClusterState, Expiry, Freshness, Layout, Observer};
use crate::storage::{self, Storage};
use crate::thresholds::Receivers;
use crate::transactions::{OpenTransaction, open_transactions};

/// What a node's metadata says about a fenced broker, and Kafka's protocol does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Absence {
    pub since_ms: i64,
    /// It left by a controlled shutdown, or is starting.
    pub is_planned: bool,
}

pub type Absences = BTreeMap<i32, Absence>;

#[derive(Default)]
pub(crate) struct Observations {
    /// Why nothing is known.
    pub(crate) failure: Option<String>,
    pub(crate) cluster_id: String,
    /// The brokers that are fenced, or host replicas without being registered.
    pub(crate) absent: BTreeSet<i32>,
    pub(crate) absences: Absences,
    pub(crate) tenants: Vec<String>,
    pub(crate) dismissals: Dismissals,
    /// `None` if the settings of alerts cannot be read.
    pub(crate) receivers: Option<Receivers>,
    pub(crate) layout: Layout,
    pub(crate) conditions: Conditions,
    /// The host name of each registered broker.
    pub(crate) addresses: BTreeMap<i32, String>,
    /// The brokers that host replicas.
    pub(crate) hosts: BTreeSet<i32>,
    /// Only those that lack a leader or an in-sync replica.
    pub(crate) partitions: Vec<Partition>,
    /// The replicas that reassignments are adding, by topic and partition.
    pub(crate) adding: BTreeMap<(String, i32), Vec<i32>>,
    pub(crate) nodes: Nodes,
    pub(crate) reports: Reports,
    pub(crate) consumers: Consumers,
    pub(crate) jobs: Jobs,
}

pub(crate) struct Partition {
    pub(crate) topic: String,
    pub(crate) index: i32,
    pub(crate) is_offline: bool,
    /// The replicas that are out of sync; all, if it is offline.
    pub(crate) missing: Vec<i32>,
}

#[derive(Default)]
pub(crate) struct Nodes {
    pub(crate) lacks_controller: bool,
    /// Whether each voter is up.
    pub(crate) voters: BTreeMap<i32, bool>,
    pub(crate) disks: Vec<Disk>,
    /// The brokers that did not describe their disks.
    pub(crate) unknown: Vec<i32>,
}

pub(crate) struct Disk {
    pub(crate) broker: i32,
    pub(crate) path: String,
    pub(crate) is_offline: bool,
    pub(crate) free_percent: Option<i64>,
    pub(crate) trash_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Reports {
    pub(crate) health: ClusterHealth,
    pub(crate) storage: Storage,
    pub(crate) balancer: Option<Status>,
    pub(crate) is_partial: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Consumers {
    /// When the round that measured the groups began, in ms since the Unix epoch.
    pub(crate) measured_ms: Option<i64>,
    pub(crate) groups: BTreeMap<String, Group>,
    /// By queue; `None` if they cannot be counted.
    pub(crate) dead_letters: Vec<(String, Option<i64>)>,
    /// Those that block groups; `None` if their coordinators have not responded.
    pub(crate) transactions: Option<Vec<OpenTransaction>>,
    pub(crate) is_partial: bool,
}

impl Consumers {
    /// The time at which to judge their lag. A record that waited then may have been read since.
    pub(crate) fn time_ms(&self, now_ms: i64) -> i64 {
        self.measured_ms.map_or(now_ms, |it| it.min(now_ms))
    }
}

#[derive(Clone, Default)]
pub(crate) struct Group {
    pub(crate) is_queue: bool,
    pub(crate) has_members: bool,
    pub(crate) is_rebalancing: bool,
    /// Its largest lag in one topic.
    pub(crate) records: i64,
    /// No broker can tell whether its consumers are stuck, or keep their offsets elsewhere.
    pub(crate) has_never_committed: bool,
    /// Set if its lag is unknown only because its consumers may have begun at the end.
    pub(crate) backlog: Option<Backlog>,
    pub(crate) lag: TimeLag,
    /// The offsets that were deleted before it committed them.
    pub(crate) deleted: i64,
    /// There may be more of them.
    pub(crate) is_deleted_unknown: bool,
    pub(crate) skipped: Option<Skipped>,
    /// A share group's parked records.
    pub(crate) parked: i64,
    /// There may be more of them.
    pub(crate) is_parked_unknown: bool,
    pub(crate) expiry: Option<Expiry>,
    /// The retention of a topic in which it lags could not be read.
    pub(crate) is_expiry_unknown: bool,
    /// Since when records have waited behind the open transaction of each producer.
    pub(crate) blocked_ms: BTreeMap<i64, i64>,
    /// Its lag in the partitions where no transaction blocks it.
    pub(crate) own_lag: TimeLag,
    pub(crate) topics: BTreeSet<String>,
}

/// The deleted records that a group has committed past, in all its partitions.
#[derive(Clone, Default)]
pub(crate) struct Skipped {
    pub(crate) count: i64,
    /// Of the last skip, in ms since the Unix epoch.
    pub(crate) time_ms: i64,
    pub(crate) topics: BTreeSet<String>,
}

impl Skipped {
    pub(crate) fn add(&mut self, topic: &str, skipped: wire::SkippedRecords) {
        self.count = self.count.saturating_add(skipped.count);
        self.time_ms = self.time_ms.max(skipped.time_ms);
        self.topics.insert(topic.to_owned());
    }
}

impl Group {
    pub(crate) fn new(measured: &GroupLag) -> Self {
        let (is_queue, partitions) = (measured.kind.as_str() == "share", &measured.partitions);
        let may_begin_at_end = !is_queue && !measured.is_sink && measured.error.is_none();
        let commits = partitions.values().any(|it| it.offset.is_some());
        let (mut lag, mut topics) = (measured.time(), BTreeSet::new());
        if may_begin_at_end && commits {
            // librdkafka commits nothing for a partition until it gets a record from it. The older
            // records there would keep the lag unknown, and an alert open, forever.
            lag.is_unknown = partitions
                .values()
                .any(|it| it.time.is_unknown && (it.offset.is_some() || it.end.is_none()));
        }
        topics.extend(partitions.keys().map(|at| at.0.to_string()));
        let has_never_committed = may_begin_at_end && !commits;
        let backlog = has_never_committed.then(|| Backlog::of(measured)).flatten();
        let has_members = measured.has_members;
        // A queue is purged on purpose. A single offset is usually the marker of a transaction,
        // which many consumers never commit.
        let gaps = || partitions.values().filter(|_| !is_queue).map(|it| it.deleted);
        let deleted = gaps().flatten().filter(|it| *it > 1).fold(0, i64::saturating_add);
        let is_deleted_unknown = measured.error.is_some() || gaps().any(|it| it.is_none());
        let mut blocked_ms = BTreeMap::new();
        let mut own_lag = TimeLag::NONE;
        for position in partitions.values() {
            match position.blocked_by.zip(position.time.since_ms) {
                Some((producer_id, since_ms)) => {
                    let oldest_ms = blocked_ms.entry(producer_id).or_insert(since_ms);
                    *oldest_ms = since_ms.min(*oldest_ms);
                }
                None => own_lag = own_lag.merge(position.time),
            }
        }
        Self {
            is_queue,
            skipped: None,
            parked: partitions.values().map(|it| it.parked).fold(0, i64::saturating_add),
            is_parked_unknown: measured.error.is_some()
                || partitions.values().any(|it| it.is_parked_unknown),
            expiry: None,
            is_expiry_unknown: false,
            blocked_ms,
            own_lag,
            has_members,
            is_rebalancing: measured.state.ends_with("Rebalance"),
            records: largest_lag(measured),
            has_never_committed,
            backlog,
            lag,
            deleted,
            is_deleted_unknown,
            topics,
        }
    }
}

fn largest_lag(group: &GroupLag) -> i64 {
    let mut topics = BTreeMap::<&str, i64>::new();
    for ((topic, _), position) in &group.partitions {
        if let Some((offset, end)) = position.offset.zip(position.end) {
            let sum = topics.entry(topic.as_str()).or_default();
            *sum = sum.saturating_add(end.saturating_sub(offset).max(0));
        }
    }
    topics.into_values().max().unwrap_or(0)
}

#[derive(Default)]
pub(crate) struct Jobs {
    pub(crate) all: Vec<JobStatus>,
    /// The brokers that did not respond, although they have the response in memory.
    pub(crate) silent: BTreeSet<i32>,
    /// A broker that is not fenced may have further jobs.
    pub(crate) is_partial: bool,
}

/// What one evaluation reads.
pub(crate) struct Round<'a> {
    pub(crate) admin: &'a Admin,
    /// Has connections of its own, because a request to the controller holds up those behind it.
    pub(crate) slow: &'a Admin,
    pub(crate) observer: &'a Observer,
    pub(crate) freshness: Freshness,
    pub(crate) deadline: Instant,
}

impl Round<'_> {
    pub(crate) async fn observe(&self) -> Observations {
        let mut seen = Observations::default();
        let failed = |text| Observations { failure: Some(text), ..Observations::default() };
        // Another reader may be waiting for a broker that hangs. That must not delay the alert, so
        // the topics are then read once more, and the groups are those of the last evaluation.
        let now = self.admin.cluster().env().now();
        let lock_deadline = now + self.deadline.saturating_duration_since(now) / 3;
        let mut shared = timeout_at(lock_deadline, self.observer.lock()).await.ok();
        let mut spare = None;
        let state = match &mut shared {
            Some(state) => &mut **state,
            None => &mut **spare.insert(Box::new(ClusterState::new(self.admin.cluster(), None))),
        };
        let (live, operations) =
            match timeout_at(self.deadline, Box::pin(self.metadata(state, &mut seen))).await {
                Ok(Ok(found)) => found,
                Ok(Err(Error::Refused { code: ErrorCode::RequestTimedOut, .. })) | Err(_) => {
                    return failed("no broker responded in time".to_owned());
                }
                Ok(Err(error)) => return failed(error.to_string()),
            };
        // A denied request would be an event in the audit log.
        let is_outside = self.admin.cluster().known_tenant().is_none();
        let may = |it: Operation| is_outside && (operations == i32::MIN || it.is_in(operations));
        let (describes, reads_reports) =
            (may(Operation::Describe), may(Operation::DescribeConfigs));
        let request = ConditionRequest {
            is_under_replicated: !seen.partitions.is_empty(),
            with_memory: false,
        };
        (seen.jobs, seen.nodes, seen.reports, seen.conditions, seen.consumers) = tokio::join!(
            Box::pin(self.jobs(&live)),
            Box::pin(self.nodes(&live, describes)),
            Box::pin(self.reports(&live, reads_reports)),
            Box::pin(self.conditions(&live, reads_reports, &request)),
            Box::pin(self.consumers(shared)),
        );
        let is_catching_up = |it: &Partition| it.missing.iter().any(|id| live.contains(id));
        if describes && seen.partitions.iter().any(is_catching_up) {
            for (at, it) in self.in_time(self.slow.list_reassignments()).await.unwrap_or_default() {
                seen.adding.insert((at.0.to_string(), at.1), it.adding_replicas);
            }
        }
        seen
    }

    async fn in_time<T, E>(&self, call: BoxFuture<'_, Result<T, E>>) -> Option<T> {
        timeout_at(self.deadline, call).await.ok()?.ok()
    }

    /// Returns the live brokers, and the client's operations on the cluster.
    async fn metadata(
        &self,
        state: &mut ClusterState,
        seen: &mut Observations,
    ) -> Result<(Vec<i32>, i32), Error> {
        state.refresh_topics(self.freshness, self.deadline).await?;
        let live = state.metadata().broker_ids();
        seen.cluster_id.clone_from(&state.metadata().cluster_id);
        seen.hosts.extend(state.hosts());
        seen.layout = state.layout(&live);
        for (topic, it) in state.unhealthy_partitions() {
            let is_offline = it.leader_id < 0;
            let mut missing = it.replica_nodes.clone();
            missing.retain(|id| is_offline || !it.isr_nodes.contains(id));
            let (topic, index) = (topic.to_string(), it.partition_index);
            seen.partitions.push(Partition { topic, index, is_offline, missing });
        }
        // Apache Kafka before 4.0 cannot list fenced brokers.
        let registered = self.admin.describe_cluster(true).await.unwrap_or_default().brokers;
        seen.addresses.extend(registered.iter().map(|it| (it.broker_id, it.host.to_string())));
        seen.absent.clone_from(&seen.hosts);
        seen.absent.extend(registered.iter().map(|it| it.broker_id));
        seen.absent.retain(|id| !live.contains(id));
        Ok((live, self.admin.cluster().own_cluster_operations().await.unwrap_or(i32::MIN)))
    }

    async fn nodes(&self, live: &[i32], is_allowed: bool) -> Nodes {
        let mut nodes = Nodes::default();
        if !is_allowed {
            return nodes;
        }
        let mut asked = Vec::new();
        for id in live {
            asked.push(self.in_time(self.admin.describe_log_dirs(*id, Some(Vec::new()))));
        }
        let quorum = timeout_at(self.deadline, self.slow.describe_quorum());
        let (responses, quorum) = tokio::join!(join_all(asked), quorum);
        for (broker, dirs) in live.iter().copied().zip(responses) {
            nodes.unknown.extend(dirs.is_none().then_some(broker));
            nodes.disks.extend(dirs.into_iter().flatten().map(|dir| {
                Disk {
                    broker,
                    path: dir.log_dir.to_string(),
                    is_offline: dir.error_code != 0,
                    free_percent: (dir.total_bytes > 0)
                        .then(|| dir.usable_bytes.saturating_mul(100) / dir.total_bytes),
                    trash_bytes: client_core::trash_bytes(&dir),
                }
            }));
        }
        match quorum {
            Ok(Ok(quorum)) => {
                let (leader, voters) = (quorum.state.leader_id, quorum.state.current_voters);
                // The times are of the leader's clock.
                let newest = voters.iter().map(|it| it.last_fetch_timestamp).max().unwrap_or(0);
                for it in voters {
                    let is_recent =
                        newest.saturating_sub(it.last_fetch_timestamp) < VOTER_SILENCE_MS;
                    nodes.voters.insert(it.replica_id, is_recent || it.replica_id == leader);
                }
            }
            // A cluster with ZooKeeper has no quorum, and a hosted one may hide it.
            Ok(Err(
                Error::Unsupported(_)
                | Error::Refused {
                    code: ErrorCode::ClusterAuthorizationFailed | ErrorCode::UnsupportedVersion,
                    ..
                },
            )) => {}
            _ => nodes.lacks_controller = true,
        }
        nodes
    }

    async fn reports(&self, live: &[i32], is_allowed: bool) -> Reports {
        let mut reports = Reports::default();
        if !is_allowed {
            return reports;
        }
        let timeout = self.deadline.saturating_duration_since(self.admin.cluster().env().now());
        let (storage, health, balancer) = tokio::join!(
            storage::survey(self.admin, live, timeout),
            self.in_time(self.admin.cluster_health(live.to_vec())),
            self.in_time(Status::of(self.admin, live.to_vec())),
        );
        let (storage, gaps) = storage.into_parts();
        reports.is_partial = !gaps.is_empty() || health.is_none() || balancer.is_none();
        reports.storage = storage;
        reports.health = health.flatten().unwrap_or_default();
        reports.balancer = balancer.flatten();
        reports
    }

    async fn conditions(
        &self,
        live: &[i32],
        is_allowed: bool,
        request: &ConditionRequest,
    ) -> Conditions {
        let timeout = self.deadline.saturating_duration_since(self.admin.cluster().env().now());
        Conditions::read(self.admin, if is_allowed { live } else { &[] }, request, timeout).await
    }

    async fn consumers(&self, state: Option<MutexGuard<'_, ClusterState>>) -> Consumers {
        let Some(mut state) = state else {
            return Consumers { is_partial: true, ..self.observer.recent_consumers() };
        };
        state.refresh_offsets(self.deadline).await;
        let mut consumers = state.consumers();
        Box::pin(state.add_expiries(&mut consumers, self.deadline)).await;
        self.observer.keep_consumers(consumers.clone());
        let share_groups = state.share_groups().clone();
        drop(state);
        let queues = self.in_time(queue_admin::count_dead_letters(self.admin, share_groups)).await;
        consumers.is_partial |= queues.is_none();
        consumers.dead_letters = queues.unwrap_or_default();
        let mut blockers = BTreeSet::new();
        blockers.extend(consumers.groups.values().flat_map(|it| it.blocked_ms.keys().copied()));
        consumers.transactions = if blockers.is_empty() {
            Some(Vec::new())
        } else {
            self.in_time(open_transactions(self.admin, Vec::from_iter(blockers))).await
        };
        consumers
    }

    async fn jobs(&self, live: &[i32]) -> Jobs {
        let Some(list) = self.in_time(job_status::list(self.admin)).await else {
            return Jobs { is_partial: true, ..Jobs::default() };
        };
        let mut jobs = Jobs { all: list.jobs, ..Jobs::default() };
        for (broker, reason) in list.unknown.iter().filter(|it| live.contains(&it.0)) {
            jobs.is_partial |= !matches!(reason, NoReport::Unsupported);
            if matches!(reason, NoReport::Timeout | NoReport::Request(_)) {
                jobs.silent.insert(*broker);
            }
        }
        jobs
    }
}
