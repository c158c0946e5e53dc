//! `ottla cluster verify`: compares the replicas of each partition by digests, and repairs them.
//!
//! `brokers` sends the requests, `scan` makes one pass over a partition, and `comparison` decides
//! what follows from it. `give_up` ends the wait for records that cannot be repaired.

mod brokers;
mod comparison;
mod give_up;
mod scan;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clap::Args;
use client_core::{Cluster, Error as ClientError};
use kafka_tools::error::Error;
use wire::extensions::{DigestRequest, RefetchRequest};
use wire::{ErrorCode, Str};

use self::brokers::Failure;
use self::comparison::{Comparison, Difference};
use super::super::show::{Cell, Tint, counted, number, printable, table};
use super::super::topic::no_such_topic;
use super::super::{Context, Format};
use super::PAUSE;

/// The most passes over a partition whose logs change meanwhile.
const PASSES_MAX: usize = 5;
/// How long the command waits for the repair of a partition. The brokers continue after that.
const REPAIR_TIMEOUT: Duration = Duration::from_mins(10);
/// How long a repair waits for open transactions in the segments that it replaces.
const STABLE_TIMEOUT: Duration = Duration::from_secs(90);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The exit code if nothing differs, but not every replica was compared.
const INCOMPLETE: u8 = 3;
const HEADER: [&str; 7] =
    ["topic", "partition", "broker", "first offset", "last offset", "state", "reason"];

/// The options of `ottla cluster verify`.
#[derive(Debug, Args)]
pub struct Verify {
    /// The topics. The default is all topics.
    topics: Vec<String>,
    /// Replaces the segments that differ with the records of a replica that has all of them.
    #[arg(long)]
    repair: bool,
    /// Repairs the named topics from this broker. Records that only other replicas have are lost.
    #[arg(long, value_name = "BROKER", requires = "repair", requires = "topics")]
    from: Option<i32>,
    /// Gives up the corrupt or lost records of the named topics that no running replica has, so that
    /// consumers go on. `ottla status` shows them first. This cannot be undone.
    #[arg(long, requires = "topics", conflicts_with = "repair")]
    give_up: bool,
}

/// A partition to verify.
struct Subject {
    /// A request that only names the partition.
    request: DigestRequest,
    replicas: Vec<i32>,
}

impl Subject {
    fn name(&self) -> String {
        format!("{}-{}", self.request.topic, self.request.partition)
    }

    fn refetch_request(&self, offsets: Range<i64>, source: i32) -> RefetchRequest {
        RefetchRequest {
            topic: self.request.topic.clone(),
            topic_id: self.request.topic_id,
            partition: self.request.partition,
            start_offset: offsets.start,
            end_offset: offsets.end,
            source,
            ..RefetchRequest::default()
        }
    }

    fn row(&self, broker: i32, state: &str, tint: Tint, difference: Difference) -> Vec<Cell> {
        vec![
            Cell::from(self.request.topic.as_str()),
            Cell::Number(self.request.partition.into()),
            Cell::Number(broker.into()),
            number(difference.ranges.first().map(|it| it.start)),
            number(difference.ranges.last().map(|it| it.end - 1)),
            Cell::from(state).tinted(Some(tint)),
            Cell::Text(difference.reason),
        ]
    }
}

struct Verification {
    cluster: Cluster,
    /// The brokers that are not asked again, since each request could take a timeout.
    unreachable: BTreeMap<i32, String>,
    rows: Vec<Vec<Cell>>,
    /// Numbers of partitions.
    equal: i64,
    different: i64,
    incomplete: i64,
}

impl Verify {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let cluster = context.admin.cluster().clone();
        let topics = self.select(&cluster).await?;
        if self.give_up {
            return Box::pin(give_up::run(&topics, context)).await;
        }
        let (unreachable, rows) = (BTreeMap::new(), Vec::new());
        let mut run =
            Verification { cluster, unreachable, rows, equal: 0, different: 0, incomplete: 0 };
        let mut last_progress = context.env.now();
        for topic in topics {
            for subject in run.partitions_of(topic).await? {
                if context.env.now() - last_progress >= PROGRESS_INTERVAL {
                    last_progress = context.env.now();
                    context.terminal.print_error(format!("verifying {}", subject.name()));
                }
                let mut found = run.compare(&subject).await?;
                if self.repair && !found.mismatches.is_empty() {
                    match Box::pin(run.repair(&subject, &found, self.from, context)).await {
                        Ok(after) => found = after,
                        Err(error) => context.terminal.print_error(printable(&format!(
                            "{} was not repaired: {}",
                            subject.name(),
                            crate::advice::shown(&error)
                        ))),
                    }
                }
                run.add(&subject, found);
            }
        }
        run.finish(context)
    }

    async fn select(&self, cluster: &Cluster) -> Result<Vec<Str>, Error> {
        let mut all = cluster.snapshot(None).await?.topics;
        if let Some(name) = self.topics.iter().find(|name| !all.contains_key(name.as_str())) {
            return Err(no_such_topic(name));
        }
        if !self.topics.is_empty() {
            all.retain(|topic, _| self.topics.iter().any(|name| topic.as_str() == name.as_str()));
        }
        Ok(all.into_keys().collect())
    }
}

impl Verification {
    /// A topic that was deleted meanwhile has none.
    async fn partitions_of(&mut self, name: Str) -> Result<Vec<Subject>, Error> {
        let mut snapshot = self.cluster.snapshot(Some(std::slice::from_ref(&name))).await?;
        let Some(topic) = snapshot.topics.remove(&name) else { return Ok(Vec::new()) };
        let mut subjects = Vec::new();
        for partition in topic.partitions {
            let replicas = partition.replica_nodes.iter();
            let down = replicas.filter(|id| !snapshot.brokers.contains_key(*id));
            self.unreachable.extend(down.map(|id| (*id, "the broker is down".to_owned())));
            let request = DigestRequest {
                topic: name.clone(),
                topic_id: topic.id,
                partition: partition.partition_index,
                ..DigestRequest::default()
            };
            subjects.push(Subject { request, replicas: partition.replica_nodes });
        }
        Ok(subjects)
    }

    /// A difference counts once two passes have found it on the same brokers: retention and
    /// compaction run during a pass.
    async fn compare(&mut self, subject: &Subject) -> Result<Comparison, Error> {
        let mut skipped = self.unreachable.clone();
        skipped.retain(|id, _| subject.replicas.contains(id));
        let mut suspects: Vec<i32> = Vec::new();
        let mut passes = 0;
        while passes < PASSES_MAX {
            let mut brokers = subject.replicas.clone();
            brokers.retain(|id| !skipped.contains_key(id));
            match Box::pin(scan::compare(&self.cluster, &subject.request, brokers)).await {
                Ok(mut found) => {
                    let mut differing: Vec<i32> = found.differences(None).into_keys().collect();
                    differing.extend(found.skipped.keys());
                    if differing.is_empty() || differing == suspects {
                        found.skipped.extend(skipped);
                        return Ok(found);
                    }
                    suspects = differing;
                }
                Err(Failure(_, ClientError::Refused { code: ErrorCode::OffsetOutOfRange, .. })) => {
                }
                Err(Failure(broker, error)) => {
                    match error {
                        ClientError::Refused {
                            code: ErrorCode::ClusterAuthorizationFailed,
                            ..
                        } => {
                            return Err(error.into());
                        }
                        ClientError::Refused { code, .. }
                            if code != ErrorCode::BrokerNotAvailable => {}
                        _ => {
                            self.unreachable.insert(broker, error.to_string());
                        }
                    }
                    skipped.insert(broker, error.to_string());
                    continue;
                }
            }
            passes += 1;
            self.cluster.env().sleep(PAUSE).await;
        }
        for id in &subject.replicas {
            skipped.entry(*id).or_insert_with(|| "the logs changed during every pass".to_owned());
        }
        Ok(Comparison { skipped, ..Comparison::default() })
    }

    /// Returns the comparison after the repair.
    async fn repair(
        &mut self,
        subject: &Subject,
        found: &Comparison,
        named: Option<i32>,
        context: &mut Context<'_>,
    ) -> Result<Comparison, Error> {
        let source = found.source(named).map_err(|why| Error::Refused(why.to_string()))?;
        Box::pin(self.check_whole_segments(subject, found, source, named)).await?;
        context.terminal.print_error(format!("repairing {} from broker {source}", subject.name()));
        let targets = found.differences(Some(source));
        for (broker, difference) in &targets {
            for range in &difference.ranges {
                let request = subject.refetch_request(range.clone(), source);
                brokers::refetch(&self.cluster, *broker, &request).await?;
            }
        }
        let involved: Vec<i32> = targets.keys().copied().chain([source]).collect();
        let after = self.compare_when_ready(subject, &involved).await?;
        let remaining = after.differences(Some(source));
        for (broker, difference) in targets {
            if !remaining.contains_key(&broker) {
                self.rows.push(subject.row(broker, "repaired", Tint::Good, difference));
            }
        }
        Ok(after)
    }

    /// A repair replaces whole segments, which may reach beyond the compared offsets on both sides.
    async fn check_whole_segments(
        &mut self,
        subject: &Subject,
        found: &Comparison,
        source: i32,
        named: Option<i32>,
    ) -> Result<(), Error> {
        let mut end = found.end_offset;
        for (broker, Difference { ranges, .. }) in found.differences(Some(source)) {
            let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { continue };
            let request = subject.refetch_request(first.start..last.end, source);
            let request = RefetchRequest { prepare_only: true, ..request };
            let segments = brokers::refetch(&self.cluster, broker, &request).await?;
            if found.log_starts.get(&source).is_some_and(|start| *start > segments.start) {
                return Err(Error::Refused(format!(
                    "broker {source} has already deleted the start of the segment that differs on \
                     broker {broker}; verify again after retention has deleted it there too"
                )));
            }
            end = end.max(segments.end);
        }
        if end == found.end_offset {
            return Ok(());
        }
        let env = self.cluster.env().clone();
        let deadline = env.now() + STABLE_TIMEOUT;
        while env.now() < deadline {
            let bounds = scan::ask_all(&self.cluster, &found.brokers, &subject.request).await;
            if bounds.is_ok_and(|all| all.values().all(|it| it.last_stable_offset >= end)) {
                break;
            }
            env.sleep(PAUSE).await;
        }
        let again = self.compare(subject).await?;
        let has_all = found.brokers.iter().all(|id| again.brokers.contains(id));
        let obstacle = if !has_all || again.source(named) != Ok(source) {
            "the replicas have changed; verify again"
        } else if again.end_offset < end {
            "a segment that differs has an open transaction; verify again after it has ended"
        } else {
            return Ok(());
        };
        Err(Error::Refused(obstacle.to_owned()))
    }

    /// Waits until these brokers have fetched all offsets and are in sync.
    async fn compare_when_ready(
        &mut self,
        subject: &Subject,
        brokers: &[i32],
    ) -> Result<Comparison, Error> {
        let env = self.cluster.env().clone();
        let deadline = env.now() + REPAIR_TIMEOUT;
        loop {
            env.sleep(PAUSE).await;
            let bounds = scan::ask_all(&self.cluster, brokers, &subject.request).await;
            let obstacle = if let Err(Failure(id, error)) = bounds {
                format!("broker {id}: {error}")
            } else {
                self.unreachable.retain(|id, _| !brokers.contains(id));
                let after = self.compare(subject).await?;
                let Some(id) = brokers.iter().find(|id| after.skipped.contains_key(*id)) else {
                    return Ok(after);
                };
                format!("broker {id}: {}", after.skipped[id])
            };
            if env.now() >= deadline {
                return Err(Error::Refused(format!(
                    "timed out waiting for {obstacle}; the repair continues, so verify again later"
                )));
            }
        }
    }

    fn add(&mut self, subject: &Subject, found: Comparison) {
        match (found.mismatches.is_empty(), found.skipped.is_empty()) {
            (true, true) => self.equal += 1,
            (true, false) => self.incomplete += 1,
            (false, _) => self.different += 1,
        }
        let state = if found.is_only_damage() { "corrupt" } else { "differs" };
        for (broker, difference) in found.differences(None) {
            self.rows.push(subject.row(broker, state, Tint::Bad, difference));
        }
        for (broker, reason) in found.skipped {
            let unknown = Difference { ranges: Vec::new(), reason };
            self.rows.push(subject.row(broker, "not compared", Tint::Warning, unknown));
        }
    }

    fn finish(self, context: &mut Context<'_>) -> Result<(), Error> {
        let Self { rows, equal, different, incomplete, .. } = self;
        if !rows.is_empty() || context.format == Format::Json {
            table(context, &HEADER, rows)?;
        }
        let all = counted(equal + different + incomplete, "partition");
        let summary = format!(
            "{all}: {equal} equal, {different} different, {incomplete} not fully compared."
        );
        super::print(context, &summary)?;
        match (different, incomplete) {
            (0, 0) => Ok(()),
            (0, _) => Err(Error::Ended(INCOMPLETE)),
            _ => Err(Error::Ended(1)),
        }
    }
}
