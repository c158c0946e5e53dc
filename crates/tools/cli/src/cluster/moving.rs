//! Carries out moves, a few at a time, and tells how far they are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use client_core::{Admin, Partitions};
use env::{Env, Instant};
use kafka_tools::error::Error;
use kafka_tools::terminal::Terminal;
use reassignment::pace::{Health, Throttle};
use reassignment::{CHANGES_MAX, COPIES_MAX, Move, Survey, is_unknown_topic, throttle};
use sorting::SharedSort as _;
use wire::Str;
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use super::super::Context;
use super::super::show::counted;
use super::ending::{Ending, Endings};
use super::inflow::Inflow;
use super::{RETRY_TIMEOUT, size, span, stall};

/// Pause between two looks at the moves.
const PAUSE: Duration = Duration::from_millis(200);
/// The throttle is adapted so often.
const ADAPT: Duration = Duration::from_secs(2);
/// Progress is printed so often.
const REPORT: Duration = Duration::from_secs(5);

/// A topic grows with the cluster up to this replication factor.
const GROWN_REPLICAS: usize = 3;

pub(super) type Key = (Str, i32);

struct Moving<'a> {
    env: Env,
    admin: Admin,
    terminal: &'a mut Terminal,
    pace: Throttle,
    inflow: Inflow,
    /// The bytes per second that brokers were last told.
    limit: u64,
    /// Topics with partitions that have moved and are still throttled.
    arrived: BTreeSet<Str>,
    waiting: VecDeque<Move>,
    under_way: BTreeMap<Key, Move>,
    endings: Endings,
    /// Since when partitions under way have no leader, without which nothing is copied.
    leaderless: BTreeMap<Key, Instant>,
    skips_leaderless: bool,
    /// Partitions that are to be led by another replica now.
    elections: Vec<Key>,
    failed: Vec<String>,
    brokers: Vec<i32>,
    progress: Progress,
    /// What was last printed about moves that copy nothing.
    stall_reasons: Vec<String>,
}

struct Progress {
    began: Instant,
    partitions: usize,
    partitions_done: usize,
    /// Of partitions that have moved.
    bytes_done: u64,
    /// What was copied at the last report, and what was left then.
    copied: u64,
    left: u64,
    reported: Instant,
    /// How many partitions were done at the last report.
    partitions_reported: usize,
}

/// Carries out moves. Those that are under way already are waited for, too. The throttle stays: whoever
/// calls this lifts it.
///
/// # Errors
/// A move was refused or cannot end, or the cluster does not answer.
pub(super) async fn carry_out(
    context: &mut Context<'_>,
    survey: &Survey,
    moves: Vec<Move>,
    throttle: u64,
) -> Result<(), Error> {
    let begun = survey.begun();
    if moves.is_empty() && begun.is_empty() {
        return Ok(());
    }
    Moving::begin(context, survey, (begun, moves), throttle).await?.run().await
}

/// Does the same as [`carry_out`], but leaves partitions that lose their leader to the caller.
pub(super) async fn carry_out_while_led(
    context: &mut Context<'_>,
    survey: &Survey,
    moves: Vec<Move>,
    throttle: u64,
) -> Result<(), Error> {
    let mut moving = Moving::begin(context, survey, (survey.begun(), moves), throttle).await?;
    moving.skips_leaderless = true;
    moving.run().await
}

impl<'a> Moving<'a> {
    async fn begin(
        context: &'a mut Context<'_>,
        survey: &Survey,
        (under_way, mut moves): (BTreeMap<Key, Move>, Vec<Move>),
        rate: u64,
    ) -> Result<Self, Error> {
        // What copies nothing takes effect at once.
        moves.shared_sort_by_key(Move::copies_records);
        let (env, admin) = (context.env.clone(), context.admin.clone());
        let up = survey.brokers.iter().filter(|broker| !broker.is_fenced);
        let brokers: Vec<i32> = up.map(|broker| broker.broker_id).collect();
        let baseline = look(&env, &admin, &brokers, &under_way).await?.health;
        throttle::limit(&admin, rate).await?;
        let progress = Progress {
            began: env.now(),
            partitions: moves.len() + under_way.len(),
            partitions_done: 0,
            bytes_done: 0,
            copied: 0,
            left: moves.iter().chain(under_way.values()).map(Move::bytes_copied).sum(),
            reported: env.now(),
            partitions_reported: 0,
        };
        Ok(Self {
            env,
            admin,
            terminal: &mut *context.terminal,
            pace: Throttle::new(rate, baseline),
            inflow: Inflow::default(),
            limit: rate,
            arrived: BTreeSet::new(),
            waiting: moves.into(),
            under_way,
            endings: Endings::default(),
            leaderless: BTreeMap::new(),
            skips_leaderless: false,
            elections: Vec::new(),
            failed: Vec::new(),
            brokers,
            progress,
            stall_reasons: Vec::new(),
        })
    }

    async fn run(&mut self) -> Result<(), Error> {
        let mut answered = self.env.now();
        let mut adapted = self.env.now();
        loop {
            match self.step(&mut adapted).await {
                Ok(true) => break,
                Ok(false) => answered = self.env.now(),
                Err(error) if self.env.now() - answered > RETRY_TIMEOUT => return Err(error),
                Err(error) => tracing::debug!("reassignment request failed, retrying: {error}"),
            }
            self.env.sleep(PAUSE).await;
        }
        let took = span((self.env.now() - self.progress.began).as_secs());
        let Progress { partitions_done, bytes_done, .. } = self.progress;
        let (moved, copied) = (counted(partitions_done as i64, "partition"), size(bytes_done));
        self.terminal.print_error(format!("{moved} moved, {copied} copied in {took}"));
        match self.failed.as_slice() {
            [] => Ok(()),
            failed => Err(Error::Refused(failed.join("\n"))),
        }
    }

    /// Begins moves, and looks how those under way are. Returns true when all is done.
    async fn step(&mut self, adapted: &mut Instant) -> Result<bool, Error> {
        self.skip_outgrown().await?;
        self.begin_more().await?;
        let running = self.admin.list_reassignments().await?;
        let ended = self.under_way.iter().filter(|(key, _)| !running.contains_key(*key));
        let ended = ended.map(|(_, change)| change).collect();
        for (key, ending) in self.endings.of(&self.admin, ended).await? {
            self.end(key, ending);
        }
        self.elect().await?;
        if self.waiting.is_empty() && self.under_way.is_empty() {
            return Ok(true);
        }
        let now = self.env.now();
        if now - *adapted >= ADAPT {
            *adapted = now;
            // Their new records would go on using up the throttle of the others.
            let arrived: Vec<Str> = self.arrived.iter().cloned().collect();
            throttle::uncover(&self.admin, &arrived, &running).await?;
            self.arrived.clear();
            self.adapt().await?;
        }
        if now - self.progress.reported >= REPORT {
            self.report().await?;
        }
        Ok(false)
    }

    fn end(&mut self, key: Key, ending: Ending) {
        let Some(change) = self.under_way.remove(&key) else { return };
        let (topic, index) = &key;
        match ending {
            Ending::Moved => {
                self.progress.partitions_done += 1;
                self.progress.bytes_done += change.bytes_copied();
                if change.copies_records() {
                    self.arrived.insert(change.topic.clone());
                }
                if change.from.first() != change.to.first() {
                    self.elections.push(key);
                }
            }
            Ending::TopicDeleted => {
                self.progress.partitions -= 1;
                self.terminal
                    .print_error(format!("skipped {topic}-{index}: its topic was deleted"));
            }
            Ending::Cancelled => {
                self.progress.partitions -= 1;
                self.failed.push(format!(
                    "cannot reassign {topic}-{index}: its reassignment was cancelled or replaced"
                ));
            }
        }
    }

    /// Fits the throttle to how clients fare, and to how much they write.
    async fn adapt(&mut self) -> Result<(), Error> {
        let Seen { health, leaders } =
            look(&self.env, &self.admin, &self.brokers, &self.under_way).await?;
        let leaderless = leaders.iter().filter(|(_, leader)| **leader < 0);
        self.give_up(leaderless.map(|(key, _)| key.clone()).collect(), self.env.now());
        let sizes = sizes(&self.admin, &self.under_way).await;
        self.inflow.note(&sizes.whole, self.env.now());
        let inflow = self.inflow.largest(&self.under_way, &leaders);
        let overload_reason =
            self.pace.adapt(health).and_then(|_| self.pace.overload_reason(health));
        let limit = self.pace.limit(inflow);
        if limit == self.limit {
            return Ok(());
        }
        throttle::limit(&self.admin, limit).await?;
        let before = std::mem::replace(&mut self.limit, limit);
        let (rate, inflow) = (size(limit), size(inflow));
        if (before..limit).contains(&self.pace.asked()) {
            self.terminal.print_error(format!(
                "throttle raised to {rate}/s: producer traffic alone is {inflow}/s"
            ));
        } else if let Some(overload_reason) = overload_reason.filter(|_| limit < before) {
            self.terminal.print_error(format!("throttle lowered to {rate}/s: {overload_reason}"));
        }
        Ok(())
    }

    /// A topic can grow with the cluster while its moves wait. They would take the new replicas away.
    async fn skip_outgrown(&mut self) -> Result<(), Error> {
        let next = self.waiting.iter().take(CHANGES_MAX);
        let may_grow =
            next.filter(|it| it.to.len() == it.from.len() && it.from.len() < GROWN_REPLICAS);
        let topics = BTreeSet::from_iter(may_grow.map(|it| it.topic.clone()));
        if topics.is_empty() {
            return Ok(());
        }
        let running = self.admin.list_reassignments().await?;
        let metadata = self.admin.cluster().metadata(Some(&Vec::from_iter(topics))).await?;
        let mut factors: BTreeMap<Key, usize> = BTreeMap::new();
        for topic in metadata.topics {
            let name = topic.name.unwrap_or_default();
            for partition in topic.partitions {
                let key = (name.clone(), partition.partition_index);
                let leaving = running.get(&key).map_or(0, |it| it.removing_replicas.len());
                factors.insert(key, partition.replica_nodes.len().saturating_sub(leaving));
            }
        }
        for change in std::mem::take(&mut self.waiting) {
            let Move { topic, index, from, to, .. } = &change;
            let factor = factors.get(&(topic.clone(), *index)).copied().unwrap_or(0);
            if factor > from.len().max(to.len()) {
                self.progress.partitions -= 1;
                self.terminal
                    .print_error(format!("skipped {topic}-{index}: it has got more replicas"));
            } else {
                self.waiting.push_back(change);
            }
        }
        Ok(())
    }

    async fn begin_more(&mut self) -> Result<(), Error> {
        let is_copy = self.waiting.front().is_some_and(Move::copies_records);
        let room = if is_copy { COPIES_MAX } else { CHANGES_MAX };
        let count = room.saturating_sub(self.under_way.len()).min(self.waiting.len());
        let next = self.waiting.iter().take(count);
        let next: Vec<Move> =
            next.take_while(|change| change.copies_records() == is_copy).cloned().collect();
        if next.is_empty() {
            return Ok(());
        }
        if is_copy {
            // Between two batches, whoever else has copied replicas may have removed the rate.
            throttle::limit(&self.admin, self.limit).await?;
        }
        throttle::cover(&self.admin, &next).await?;
        let asked = next
            .iter()
            .map(|change| ((change.topic.clone(), change.index), Some(change.to.clone())));
        let asked: Partitions<Option<Vec<i32>>> = asked.collect();
        let mut results = self.admin.alter_partition_reassignments(asked, true).await?;
        self.waiting.drain(..next.len());
        for change in next {
            let key = (change.topic.clone(), change.index);
            match results.remove(&key) {
                Some(Err(error)) if is_unknown_topic(&error) => self.progress.partitions -= 1,
                Some(Err(error)) => {
                    self.progress.partitions -= 1;
                    self.failed.push(format!("cannot reassign {}-{}: {error}", key.0, key.1));
                }
                Some(Ok(())) | None => drop(self.under_way.insert(key, change)),
            }
        }
        Ok(())
    }

    /// Waits no longer for partitions that have had no leader for long.
    fn give_up(&mut self, leaderless: BTreeSet<Key>, now: Instant) {
        self.leaderless.retain(|key, _| leaderless.contains(key));
        for key in leaderless {
            if self.skips_leaderless {
                self.under_way.remove(&key);
                self.progress.partitions -= 1;
            } else if now - *self.leaderless.entry(key.clone()).or_insert(now) > RETRY_TIMEOUT {
                self.under_way.remove(&key);
                self.progress.partitions -= 1;
                self.failed.push(format!(
                    "cannot reassign {}-{}: no broker with its data is online",
                    key.0, key.1
                ));
            }
        }
    }

    /// Makes the first replicas the leaders.
    async fn elect(&mut self) -> Result<(), Error> {
        while !self.elections.is_empty() {
            let count = self.elections.len().min(CHANGES_MAX);
            elect_preferred(&self.admin, &self.elections[..count]).await?;
            self.elections.drain(..count);
        }
        Ok(())
    }

    async fn report(&mut self) -> Result<(), Error> {
        let copied = self.progress.bytes_done + self.copied().await;
        let moves = self.under_way.values().chain(&self.waiting);
        let bytes = self.progress.bytes_done + moves.map(Move::bytes_copied).sum::<u64>();
        let left = bytes.saturating_sub(copied);
        let now = self.env.now();
        let elapsed = (now - self.progress.reported).as_secs_f64().max(0.001);
        let per_second = |bytes: u64| (bytes as f64 / elapsed) as u64;
        let rate = per_second(copied.saturating_sub(self.progress.copied));
        // Clients write meanwhile, so what is left shrinks more slowly than that.
        let nearer = per_second(self.progress.left.saturating_sub(left));
        let ahead = match left.checked_div(nearer) {
            Some(seconds) => format!(", {} left", span(seconds)),
            None if left > 0 && rate > 0 => "; not gaining on producer traffic".to_owned(),
            None => String::new(),
        };
        let Progress { partitions, partitions_done, .. } = self.progress;
        let (all, done, speed) = (size(bytes), size(copied), size(rate));
        self.terminal.print_error(format!(
            "{partitions_done} of {partitions} partitions, {done} of {all}, {speed}/s{ahead}"
        ));
        let is_stalled =
            copied <= self.progress.copied && partitions_done == self.progress.partitions_reported;
        (self.progress.reported, self.progress.copied, self.progress.left) = (now, copied, left);
        self.progress.partitions_reported = partitions_done;
        if is_stalled {
            Box::pin(self.explain_stall()).await;
        } else {
            self.stall_reasons.clear();
        }
        Ok(())
    }

    /// Prints why nothing was copied since the last report, unless that was said already.
    async fn explain_stall(&mut self) {
        let moves = Vec::from_iter(self.under_way.values());
        let reasons = stall::reasons(&self.admin, &moves, self.leaderless.keys().next()).await;
        let reasons =
            reasons.unwrap_or_else(|error| vec![format!("the reason is unknown: {error}")]);
        for reason in reasons.iter().filter(|it| !self.stall_reasons.contains(it)) {
            self.terminal.print_error(format!("nothing is being copied; {reason}"));
        }
        self.stall_reasons = reasons;
    }

    /// Returns what new replicas of partitions under way have by now. Notes how large those
    /// partitions are meanwhile.
    async fn copied(&mut self) -> u64 {
        let Sizes { whole, parts } = sizes(&self.admin, &self.under_way).await;
        for (key, size) in whole {
            if let Some(change) = self.under_way.get_mut(&key) {
                change.bytes = size;
            }
        }
        let counted = |(key, size): (Key, u64)| Some(size.min(self.under_way.get(&key)?.bytes));
        parts.into_iter().filter_map(counted).sum()
    }
}

/// The bytes in the replicas of partitions that are being copied.
#[derive(Default)]
struct Sizes {
    /// The largest old replica of each partition.
    whole: BTreeMap<Key, u64>,
    /// Each new replica.
    parts: Vec<(Key, u64)>,
}

async fn sizes(admin: &Admin, under_way: &BTreeMap<Key, Move>) -> Sizes {
    let mut by_broker: BTreeMap<i32, Vec<Key>> = BTreeMap::new();
    for (key, change) in under_way.iter().filter(|(_, change)| change.copies_records()) {
        for id in change.from.iter().copied().chain(change.added()) {
            by_broker.entry(id).or_default().push(key.clone());
        }
    }
    let mut sizes = Sizes::default();
    for (id, keys) in by_broker {
        // A broker that does not answer now is counted next time.
        let dirs = admin.describe_log_dirs(id, Some(keys)).await.unwrap_or_default();
        for topic in dirs.into_iter().flat_map(|dir| dir.topics) {
            for replica in topic.partitions {
                let key = (topic.name.clone(), replica.partition_index);
                let size = u64::try_from(replica.partition_size).unwrap_or(0);
                if under_way.get(&key).is_some_and(|change| change.from.contains(&id)) {
                    let whole = sizes.whole.entry(key).or_default();
                    *whole = size.max(*whole);
                } else {
                    sizes.parts.push((key, size));
                }
            }
        }
    }
    sizes
}

/// Makes the first replica of each partition the leader. Where it leads already, or is not in sync,
/// nothing changes.
pub(super) async fn elect_preferred(admin: &Admin, partitions: &[Key]) -> Result<(), Error> {
    if !partitions.is_empty() {
        admin.elect_leaders(false, Some(partitions.to_vec())).await?;
    }
    Ok(())
}

/// What is seen of the cluster between two steps.
struct Seen {
    health: Health,
    /// The leader of each partition under way, or -1.
    leaders: BTreeMap<Key, i32>,
}

/// Looks whether clients suffer, and whether moves can go on.
async fn look(
    env: &Env,
    admin: &Admin,
    brokers: &[i32],
    under_way: &BTreeMap<Key, Move>,
) -> Result<Seen, Error> {
    let (mut behind, mut led, mut leaders) = (0, BTreeMap::new(), BTreeMap::new());
    for topic in admin.list_topics().await? {
        let name = topic.name.unwrap_or_default();
        for partition in topic.partitions {
            let key = (name.clone(), partition.partition_index);
            let lacks = partition.isr_nodes.len() < partition.replica_nodes.len();
            let is_under_way = under_way.contains_key(&key);
            behind += usize::from(lacks && !is_under_way);
            if is_under_way {
                leaders.insert(key.clone(), partition.leader_id);
            }
            led.insert(partition.leader_id, key);
        }
    }
    let mut answer = Duration::ZERO;
    for id in brokers {
        if let Some(key) = led.get(id) {
            answer = answer.max(quickest_answer(env, admin, *id, key).await?);
        }
    }
    Ok(Seen { health: Health { answer, behind }, leaders })
}

/// Measures how long a broker takes to tell the end of a partition, which waits in the same queue as
/// the requests of clients. The quickest of three answers counts, so that a single slow one does not.
async fn quickest_answer(
    env: &Env,
    admin: &Admin,
    broker: i32,
    (topic, index): &Key,
) -> Result<Duration, Error> {
    let partition = ListOffsetsPartition {
        partition_index: *index,
        current_leader_epoch: -1,
        timestamp: -1,
        ..ListOffsetsPartition::default()
    };
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: topic.clone(),
            partitions: vec![partition],
            ..ListOffsetsTopic::default()
        }],
        ..ListOffsetsRequest::default()
    };
    let connection = admin.cluster().broker(broker).await?;
    let mut quickest = Duration::MAX;
    for _ in 0..3 {
        let asked = env.now();
        connection.call(&request).await?;
        quickest = quickest.min(env.now() - asked);
    }
    Ok(quickest)
}
