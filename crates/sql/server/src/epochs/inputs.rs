//! Reads the topics under the views for the cutter.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, TopicPartition,
};
use sorting::CollectMap as _;
use system_topics::commit_marks::TRANSACTIONS_PREFIX;
use wire::Str;
use wire::offset_spec::LATEST;

use super::cutter::{Cutter, Findings, Partition, REPORT_AFTER_MS, SHORT_GRACE_MS};
use super::epoch::{Ends, Epoch, Kind, Lineage};
use super::marks::{MarkReader, topic_hash};
use crate::error::Result;
use crate::queries::writer_schemas;
use crate::server::Server;

/// Debezium's transaction topic is its `topic.prefix` and this.
const TRANSACTIONS: &str = ".transaction";
/// This far before its end, a transaction topic has the BEGIN of a transaction that is still open.
const LOOK_BACK: i64 = 4;
/// How long a round waits for a partition that delivers nothing.
const STALL_MAX: Duration = Duration::from_secs(1);
/// A round reads no further after this many commits, and ten times as many may wait.
const COMMITS_MAX: usize = 100_000;
/// The least time between two probes of a topic.
const PROBE_INTERVAL_MS: i64 = 500;
/// What suspended topics wait for, and at least how long.
const NO_SCHEMA: &str = "a schema of it or of a related input; check Schema Registry";
const SCHEMA_RETRY_MS: i64 = 5_000;
const OVERFLOW: &str = "an incomplete commit, behind which too many others wait";
const OVERFLOW_RETRY_MS: i64 = 60_000;
const UNREADABLE: &str = "a related input that cannot be read";
const UNREADABLE_RETRY_MS: i64 = 5_000;

/// The ID and the number of partitions of each topic that exists.
type Layout = BTreeMap<String, (String, usize)>;
type Listed = BTreeMap<TopicPartition, i64>;

struct Topic {
    id: String,
    kind: Kind,
    /// Its positions in the cutter.
    partitions: Range<usize>,
    /// Equal for topics that views or a connector link. Only those wait for each other.
    group: usize,
    /// Equal for the topics of one connector, and otherwise its own name.
    origin: String,
    reader: MarkReader,
    /// Its reading may have begun within a commit, so it is in no epoch yet.
    is_new: bool,
    /// Since when its group cannot be read.
    held_since: Option<i64>,
    /// The error of its last read, until its group is read again.
    read_error: Option<String>,
    /// A time and the high watermarks after it, until the cut has reached them.
    probe: Option<(i64, Vec<i64>)>,
    /// The time of the last probe that the cut has reached.
    complete_ms: i64,
}

pub(super) struct Inputs {
    cluster: Cluster,
    consumer: Consumer,
    layout: Layout,
    topics: BTreeMap<String, Topic>,
    cutter: Cutter,
    /// As the partitions of the cutter.
    partitions: Vec<TopicPartition>,
    /// A commit that the start has split ends before these offsets.
    floors: Vec<i64>,
    opened_ms: i64,
    findings: Findings,
    /// The partitions that are not read: until when, and what they wait for.
    suspended: BTreeMap<usize, (i64, &'static str)>,
}

/// What the `topic.prefix` of a captured table's connector may be.
fn prefixes(topic: &str) -> impl Iterator<Item = &str> {
    topic.match_indices('.').map(|(at, _)| &topic[..at])
}

/// The possible transaction topics of a connector. After a change of its config it has both.
fn transaction_topics(prefix: &str) -> [String; 2] {
    [format!("{prefix}{TRANSACTIONS}"), format!("{TRANSACTIONS_PREFIX}{prefix}")]
}

/// The transaction topics of the captured tables.
#[derive(Default)]
struct Logs {
    /// Pairs of a table's topic and a transaction topic.
    links: Vec<[String; 2]>,
    /// The `topic.prefix` of each of these topics.
    prefixes: BTreeMap<String, String>,
}

impl Logs {
    fn find(lineage: &Lineage, layout: &Layout) -> Self {
        let is_log = |it: &String| {
            layout.contains_key(it) && lineage.topics.get(it) != Some(&Kind::Captured)
        };
        let mut logs = Self::default();
        for (table, _) in lineage.topics.iter().filter(|(_, kind)| **kind == Kind::Captured) {
            let prefix = prefixes(table).find(|it| transaction_topics(it).iter().any(is_log));
            let Some(prefix) = prefix else { continue };
            logs.prefixes.insert(table.clone(), prefix.to_owned());
            for log in transaction_topics(prefix).into_iter().filter(is_log) {
                logs.prefixes.insert(log.clone(), prefix.to_owned());
                logs.links.push([table.clone(), log]);
            }
        }
        logs
    }

    fn of(&self, name: &str) -> Option<&String> {
        self.links.iter().find(|[table, _]| table == name).map(|[_, log]| log)
    }
}

async fn describe(cluster: &Cluster, lineage: &Lineage) -> Result<Layout> {
    let mut names = BTreeSet::new();
    for (topic, kind) in &lineage.topics {
        names.insert(Str::copy_from(topic));
        let prefixes = prefixes(topic).filter(|_| *kind == Kind::Captured);
        names.extend(prefixes.flat_map(transaction_topics).map(Str::from));
    }
    let (names, mut layout) = (Vec::from_iter(names), Layout::new());
    // A view fails by itself without one of its topics.
    for topic in cluster.metadata(Some(&names)).await?.topics {
        if let Some(name) = topic.name.as_ref().filter(|_| !topic.partitions.is_empty()) {
            layout.insert(name.to_string(), (topic.topic_id.to_string(), topic.partitions.len()));
        }
    }
    Ok(layout)
}

/// Leaves out the partitions that are unavailable.
async fn list(cluster: &Cluster, partitions: &[TopicPartition], is_stable: bool) -> Result<Listed> {
    if partitions.is_empty() {
        return Ok(Listed::new());
    }
    let asked = partitions.iter().map(|at| (at.clone(), LATEST)).collect_map();
    let found = Admin::new(cluster).list_offsets(asked, is_stable).await?;
    Ok(found.into_iter().filter_map(|(at, it)| Some((at, it.ok()?.offset))).collect_map())
}

fn partitions_of(name: &str, count: usize) -> Vec<TopicPartition> {
    (0..count as i32).map(|index| (Str::copy_from(name), index)).collect()
}

/// Numbers the connected parts of a graph.
fn groups<'a>(edges: impl Iterator<Item = [&'a String; 2]>) -> BTreeMap<&'a String, usize> {
    let mut groups = BTreeMap::new();
    // A union-find. Each number has a parent that is at most itself.
    let mut parents: Vec<usize> = Vec::new();
    for (number, edge) in edges.enumerate() {
        parents.push(number);
        let [one, other] = edge.map(|name| {
            let mut root = *groups.entry(name).or_insert(number);
            while parents[root] != root {
                parents[root] = parents[parents[root]];
                root = parents[root];
            }
            root
        });
        parents[one.max(other)] = one.min(other);
    }
    for number in 0..parents.len() {
        parents[number] = parents[parents[number]];
    }
    groups.values_mut().for_each(|group| *group = parents[*group]);
    groups
}

impl Inputs {
    /// Continues at the cut of an epoch. Other topics are read from their ends.
    pub(super) async fn open(
        server: &Server,
        cluster: &Cluster,
        lineage: &Lineage,
        last: &Epoch,
    ) -> Result<Self> {
        let layout = describe(cluster, lineage).await?;
        let all: Vec<_> = layout.iter().flat_map(|(name, it)| partitions_of(name, it.1)).collect();
        let stable = list(cluster, &all, true).await?;
        let high = list(cluster, &all, false).await?;
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: Isolation::ReadCommitted,
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        let mut inputs = Self {
            cluster: cluster.clone(),
            consumer: Consumer::long_lived(cluster, config),
            layout,
            topics: BTreeMap::new(),
            cutter: Cutter::default(),
            partitions: Vec::new(),
            floors: Vec::new(),
            opened_ms: cluster.env().clock().wall_ms(),
            findings: Findings::default(),
            suspended: BTreeMap::new(),
        };
        inputs.add_topics(server, lineage, last, [&stable, &high]);
        inputs.consumer.assign(&inputs.partitions);
        for (at, partition) in inputs.partitions.iter().zip(&inputs.cutter.partitions) {
            inputs.consumer.seek(at, partition.cut);
        }
        Ok(inputs)
    }

    fn add_topics(&mut self, server: &Server, lineage: &Lineage, last: &Epoch, ends: [&Listed; 2]) {
        let logs = Logs::find(lineage, &self.layout);
        let mut kinds = lineage.topics.clone();
        kinds.extend(logs.links.iter().map(|[_, log]| (log.clone(), Kind::Transactions)));
        let groups = groups(lineage.edges().chain(logs.links.iter().map(<[_; 2]>::each_ref)));
        let ([stable, high], schemas) = (ends, writer_schemas(server, &server.own));
        for (name, kind) in kinds {
            let Some((id, count)) = self.layout.get(&name).cloned() else { continue };
            let own = partitions_of(&name, count);
            let offsets = own.iter().map(|at| stable.get(at).copied().unwrap_or(i64::MAX));
            let now = Ends { id, offsets: offsets.collect(), lsns: Vec::new() };
            let known = last.topics.get(&name).filter(|old| now.follows(old));
            // A connector creates its transaction topic with its first transaction.
            let is_new = known.is_none()
                && !logs
                    .links
                    .iter()
                    .any(|[table, log]| *log == name && last.topics.contains_key(table));
            if is_new && !own.iter().all(|at| stable.contains_key(at) && high.contains_key(at)) {
                // The next comparison of the layout tries again.
                self.layout.remove(&name);
                continue;
            }
            if is_new && kind >= Kind::Captured {
                self.cutter.early_until = self.opened_ms + SHORT_GRACE_MS;
            }
            let (first, lacks_ends) =
                (self.partitions.len(), kind == Kind::Captured && logs.of(&name).is_none());
            for (index, at) in own.into_iter().enumerate() {
                let cut = match kind {
                    _ if !is_new => {
                        known.and_then(|it| it.offsets.get(index)).copied().unwrap_or(0)
                    }
                    Kind::Transactions if count == 1 => (now.offsets[index] - LOOK_BACK).max(0),
                    _ => now.offsets[index],
                };
                let lsn = known.and_then(|it| it.lsns.get(index)).copied().unwrap_or(0);
                self.cutter.partitions.push(Partition::new(
                    topic_hash(&name),
                    cut,
                    lsn,
                    lacks_ends,
                ));
                self.floors
                    .push(high.get(&at).copied().filter(|_| kind != Kind::Plain).unwrap_or(0));
                self.partitions.push(at);
            }
            let origin = logs.of(&name).unwrap_or(&name).clone();
            let topic = Topic {
                id: now.id,
                kind,
                partitions: first..self.partitions.len(),
                group: groups.get(&name).copied().unwrap_or(0),
                reader: MarkReader::new(kind, logs.prefixes.get(&name).unwrap_or(&name), &schemas),
                origin,
                is_new,
                held_since: None,
                read_error: None,
                probe: None,
                complete_ms: 0,
            };
            self.topics.insert(name, topic);
        }
    }

    /// Whether topics or partitions have come or gone.
    pub(super) async fn has_new_layout(&mut self, lineage: &Lineage) -> Result<bool> {
        Ok(describe(&self.cluster, lineage).await? != self.layout)
    }

    fn position(&self, partition: usize) -> i64 {
        let position = self.consumer.position(&self.partitions[partition]);
        position.unwrap_or(0).max(self.cutter.partitions[partition].cut)
    }

    /// Whether the cut lacks something of a topic, which a round may add even if no record arrives.
    pub(super) fn is_behind(&self, name: &str) -> bool {
        self.topics.get(name).is_none_or(|topic| {
            let is_ahead = |at: usize| self.position(at) > self.cutter.partitions[at].cut;
            topic.is_new || topic.held_since.is_some() || topic.partitions.clone().any(is_ahead)
        })
    }

    pub(super) fn has_pending_commits(&self) -> bool {
        self.cutter.pending() > 0
    }

    /// Returns whether a position has moved.
    pub(super) async fn poll(&mut self, timeout: Duration) -> Result<bool> {
        let all = match self.consumer.poll_partitions(timeout).await {
            Ok(all) => all,
            Err(error) => return self.isolate(error).map(|()| false),
        };
        let now = self.cluster.env().clock().wall_ms();
        for fetched in &all {
            let Some(topic) = self.topics.get(&*fetched.partition.0) else { continue };
            let at = topic.partitions.start + fetched.partition.1 as usize;
            if self.suspended.contains_key(&at) {
                continue;
            }
            let cut = self.cutter.partitions[at].cut;
            for record in fetched.records.iter().filter(|it| it.offset >= cut) {
                match topic.reader.read(record) {
                    Ok(Some((id, mark))) => self.cutter.add(at, record.offset, id, mark, now),
                    Ok(None) => {}
                    Err(error) => {
                        tracing::warn!(
                            "cannot read the commits of {}: {error}",
                            fetched.partition.0
                        );
                        // The attempt has held up all topics.
                        let spent_ms = self.cluster.env().clock().wall_ms() - now;
                        self.suspend(at, now + SCHEMA_RETRY_MS.max(10 * spent_ms), NO_SCHEMA);
                        break;
                    }
                }
            }
        }
        if self.cutter.pending() > 10 * COMMITS_MAX
            && let Some(at) = self.cutter.fullest()
        {
            self.suspend(at, now + OVERFLOW_RETRY_MS, OVERFLOW);
        }
        Ok(!all.is_empty())
    }

    /// Suspends the group of the partition that a poll could not read. The error is returned if it
    /// is not that of one partition, or if there is no other group that could go on.
    fn isolate(&mut self, error: client_core::Error) -> Result<()> {
        let failed = self.consumer.take_failed_partition();
        let Some((name, index)) = failed else { return Err(error.into()) };
        let group = self.topics.get(&*name).map(|it| it.group);
        let has_others = self.topics.values().any(|it| Some(it.group) != group);
        let Some(topic) = self.topics.get_mut(&*name).filter(|_| has_others) else {
            return Err(error.into());
        };
        if topic.read_error.replace(error.to_string()).is_none() {
            tracing::warn!("the views of topic {name} wait, because it cannot be read: {error}");
        }
        let partition = topic.partitions.start + index as usize;
        let now = self.cluster.env().clock().wall_ms();
        self.suspend(partition, now + UNREADABLE_RETRY_MS, UNREADABLE);
        Ok(())
    }

    /// Takes the group of a partition back to the cut, and stops reading it. The others go on.
    fn suspend(&mut self, partition: usize, until_ms: i64, what: &'static str) {
        let groups = self.groups_with(&|at| at == partition);
        for topic in self.topics.values().filter(|it| groups.contains(&it.group)) {
            self.cutter.rewind(&topic.partitions);
            for at in topic.partitions.clone() {
                self.consumer.seek(&self.partitions[at], self.cutter.partitions[at].cut);
                self.consumer.pause(&self.partitions[at]);
                self.suspended.insert(at, (until_ms, what));
            }
        }
    }

    /// Reads up to these offsets, or until that stalls. Returns true if it has enough for one round.
    async fn read_to(&mut self, ends: &[Option<i64>]) -> Result<bool> {
        for topic in self.topics.values().filter(|it| it.kind == Kind::Plain) {
            for at in topic.partitions.clone() {
                if let Some(end) = ends[at].filter(|end| *end > self.position(at)) {
                    self.consumer.seek(&self.partitions[at], end);
                }
            }
        }
        let (env, enough) = (self.cluster.env().clone(), self.cutter.pending() + COMMITS_MAX);
        let (mut least, mut deadline) = (i64::MAX, env.now());
        while self.cutter.pending() < enough {
            let lag: i64 = (0..ends.len())
                .filter(|at| !self.suspended.contains_key(at))
                .map(|at| (ends[at].unwrap_or(0) - self.position(at)).max(0))
                .sum();
            if lag < least {
                (least, deadline) = (lag, env.now() + STALL_MAX);
            }
            if lag == 0 || env.now() >= deadline {
                return Ok(false);
            }
            self.poll(deadline.saturating_duration_since(env.now())).await?;
        }
        Ok(true)
    }

    async fn ends(&mut self, is_stable: bool) -> Result<Vec<Option<i64>>> {
        let listed = list(&self.cluster, &self.partitions, is_stable).await?;
        Ok(self.partitions.iter().map(|at| listed.get(at).copied()).collect())
    }

    /// Probes the topics of the views that know time. An open transaction hides records from the
    /// stable ends, so only the high watermarks can prove that a partition is idle.
    async fn probe(&mut self, lineage: &Lineage, time: i64) -> Result<()> {
        let mut timed = BTreeSet::<&String>::new();
        for view in lineage.views.values().filter(|view| view.knows_time) {
            timed.extend(view.inputs.keys());
        }
        let mut asked = Vec::new();
        for (name, topic) in &self.topics {
            if topic.probe.is_none()
                && time >= topic.complete_ms + PROBE_INTERVAL_MS
                && timed.contains(name)
            {
                asked.extend_from_slice(&self.partitions[topic.partitions.clone()]);
            }
        }
        let high = list(&self.cluster, &asked, false).await?;
        for topic in self.topics.values_mut().filter(|it| it.probe.is_none()) {
            let own = &self.partitions[topic.partitions.clone()];
            let ends: Option<Vec<i64>> = own.iter().map(|at| high.get(at).copied()).collect();
            topic.probe = ends.map(|ends| (time, ends));
        }
        Ok(())
    }

    /// Tells the new turns of an epoch up to which time their inputs are complete.
    pub(super) fn set_complete(&self, epoch: &mut Epoch) {
        let time = epoch.time;
        for turn in epoch.views.values_mut().filter(|it| it.time == time) {
            let topics = turn.view.inputs.keys().filter_map(|name| self.topics.get(name));
            turn.complete = topics.map(|it| it.complete_ms).fold(time, i64::min);
        }
    }

    /// Moves the cut past the commits before `time`. Returns false if it has to be opened again.
    pub(super) async fn round(&mut self, lineage: &Lineage, time: i64) -> Result<bool> {
        for (at, _) in self.suspended.iter().filter(|it| it.1.0 <= time) {
            self.consumer.resume(&self.partitions[*at]);
        }
        self.suspended.retain(|_, it| it.0 > time);
        if self.findings.needs_bounds {
            // The missing records may be in an added partition.
            if self.has_new_layout(lineage).await? {
                return Ok(false);
            }
            let high = self.ends(false).await?;
            self.cutter.bound(&high);
        }
        Box::pin(self.probe(lineage, time)).await?;
        self.cutter.begin_round(time);
        let ends = self.ends(true).await?;
        let mut limits: Vec<_> = self.cutter.partitions.iter().map(|it| it.cut).collect();
        if ends.iter().zip(&limits).any(|(end, cut)| end.is_some_and(|end| end < *cut)) {
            return Ok(false);
        }
        let has_enough = self.read_to(&ends).await?;
        let reached: Vec<_> =
            (0..ends.len()).map(|at| ends[at].min(Some(self.position(at)))).collect();
        // An unread partition may hide a commit that precedes those of the others.
        let held = self.groups_with(&|at| {
            ends[at].is_none()
                || self.suspended.contains_key(&at)
                || !has_enough && reached[at] < ends[at]
        });
        for topic in self.topics.values_mut() {
            if held.contains(&topic.group) {
                topic.held_since.get_or_insert(time);
            } else {
                topic.held_since = None;
                topic.read_error = None;
                topic.partitions.clone().for_each(|at| limits[at] = reached[at].unwrap_or(0));
            }
        }
        self.findings = self.cutter.cut(&limits);
        for topic in self.topics.values_mut() {
            let own = &self.cutter.partitions[topic.partitions.clone()];
            let reached =
                topic.probe.take_if(|it| own.iter().zip(&it.1).all(|(at, end)| at.cut >= *end));
            topic.complete_ms = reached.map_or(topic.complete_ms, |it| it.0);
        }
        let split = self.groups_with(&|at| {
            self.cutter.partitions[at].cut < self.floors[at]
                || self.findings.early.contains(&at)
                || self.suspended.contains_key(&at)
        });
        self.topics.values_mut().for_each(|topic| topic.is_new &= split.contains(&topic.group));
        Ok(true)
    }

    fn groups_with(&self, has: &dyn Fn(usize) -> bool) -> Vec<usize> {
        self.topics
            .values()
            .filter(|it| it.partitions.clone().any(has))
            .map(|it| it.group)
            .collect()
    }

    pub(super) fn cut(&self) -> BTreeMap<String, Ends> {
        let ends = |topic: &Topic| Ends {
            id: topic.id.clone(),
            lsns: (topic.partitions.clone().filter(|_| topic.kind == Kind::Transactions))
                .map(|at| self.cutter.partitions[at].lsn)
                .collect(),
            offsets: topic.partitions.clone().map(|at| self.cutter.partitions[at].cut).collect(),
        };
        self.topics
            .iter()
            .filter(|it| !it.1.is_new)
            .map(|it| (it.0.clone(), ends(it.1)))
            .collect_map()
    }

    /// Returns what a topic has long been waiting for, and whether the last round has passed an
    /// incomplete transaction of it.
    pub(super) fn diagnose(&self, name: &str, time: i64) -> (Option<String>, bool) {
        let is_long = |since: i64| time - since >= REPORT_AFTER_MS;
        let Some(topic) = self.topics.get(name) else {
            return (is_long(self.opened_ms).then(|| "its partitions".to_owned()), false);
        };
        // The error may name the topic, so the views of related topics do not get it.
        if let Some(error) = &topic.read_error {
            return (Some(format!("a read that succeeds: {error}")), false);
        }
        if let Some(suspended) = self.suspended.get(&topic.partitions.start) {
            return (Some(suspended.1.to_owned()), false);
        }
        let Findings { waits, incomplete, .. } = &self.findings;
        let log = self.topics.get(&topic.origin).unwrap_or(topic);
        let mut related = topic.partitions.clone().chain(log.partitions.clone());
        let wait = match related.find_map(|at| waits.get(&at).copied()) {
            _ if topic.held_since.is_some_and(is_long) => {
                Some("an unavailable partition of it or of a related input")
            }
            None if topic.is_new && is_long(self.opened_ms) => {
                Some("an open transaction in it or in a related input")
            }
            None if topic.probe.as_ref().is_some_and(|it| is_long(it.0)) => {
                Some("the end of an open transaction")
            }
            wait => wait,
        };
        (wait.map(str::to_owned), topic.partitions.clone().any(|at| incomplete.contains(&at)))
    }
}
