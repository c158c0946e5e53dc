//! Finds cuts through partitions that split no commit, and keep the order of commits. It is pure.
//!
//! A round takes the time, lists the last stable offsets, and reads up to them. A commit that was
//! stamped before that time has all its predecessors below those offsets. A later one waits for the
//! next round, so a wrong clock can affect the order, but never splits or stops a commit.
//! The END records of a connector are part of their commits, which orders those.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::marks::{Counts, Mark, TopicHash};

/// How long a transaction that the database has ended may lack records. Its connector may be restarting.
const GRACE_MS: i64 = 60_000;
/// The same for one that may have begun before the reading did, or has no transaction topic.
pub(super) const SHORT_GRACE_MS: i64 = 1_000;
/// A wait is reported after this time.
pub(super) const REPORT_AFTER_MS: i64 = 5_000;

pub(super) struct Partition {
    pub(super) topic: TopicHash,
    /// It has change events, but no transaction topic is known.
    pub(super) lacks_ends: bool,
    pub(super) cut: i64,
    /// Of the last END record before the cut.
    pub(super) lsn: i64,
    lsn_max: i64,
    /// The commit of its last BEGIN record.
    begun: Option<i64>,
    /// The commit that joins the transactions which a connector is repeating.
    replay: Option<i64>,
}

impl Partition {
    pub(super) fn new(topic: TopicHash, cut: i64, lsn: i64, lacks_ends: bool) -> Self {
        Self { topic, lacks_ends, cut, lsn, lsn_max: lsn, begun: None, replay: None }
    }
}

/// The records of one commit in one partition.
struct Span {
    partition: usize,
    first: i64,
    last: i64,
    count: i64,
    /// The greatest number of an event. A repeated one does not count.
    number: i64,
}

#[derive(Default)]
struct Commit {
    spans: Vec<Span>,
    expected: Option<Counts>,
    /// Set for the commit of a statement.
    stamp: Option<i64>,
    has_begin: bool,
    /// The partition and the LSN of its END record.
    end: Option<(usize, i64)>,
    /// Its connector has begun a later one.
    is_overtaken: bool,
    /// Some of its records may precede the offsets at which the reading began.
    is_early: bool,
    /// Its connector writes no END record.
    is_unended: bool,
    /// The last round that had begun when it was first seen.
    round: u64,
    /// When its last record was read.
    seen_ms: i64,
    /// By partition: high watermarks from after a statement had committed. So it has no later record,
    /// even if compaction has left too few.
    bounds: Option<Vec<(usize, i64)>>,
}

impl Commit {
    fn add(&mut self, partition: usize, offset: i64, number: i64) {
        match self.spans.iter_mut().find(|it| it.partition == partition) {
            Some(span) => {
                span.count += i64::from(number == 0 || number > span.number);
                (span.last, span.number) = (offset, number.max(span.number));
            }
            None => {
                self.spans.push(Span { partition, first: offset, last: offset, count: 1, number })
            }
        }
    }

    fn is_complete(&self, partitions: &[Partition], topics: &BTreeSet<TopicHash>) -> bool {
        let seen = |topic: TopicHash| -> i64 {
            let own = self.spans.iter().filter(|it| partitions[it.partition].topic == topic);
            own.map(|it| it.count).sum()
        };
        let has = |it: &(TopicHash, i64)| !topics.contains(&it.0) || seen(it.0) >= it.1;
        (self.has_begin || self.stamp.is_some())
            && self.expected.as_ref().is_some_and(|it| it.iter().all(has))
    }

    /// Whether the records that it lacks will not come.
    fn is_given_up(&self, partitions: &[Partition], limits: &[i64], time: i64) -> bool {
        if self.stamp.is_some() {
            return self
                .bounds
                .as_ref()
                .is_some_and(|all| all.iter().all(|it| limits[it.0] >= it.1));
        }
        let is_open = self.has_begin && self.expected.is_none() && !self.is_overtaken;
        let is_short = self.is_early
            || self.is_unended
            || self.spans.iter().any(|it| partitions[it.partition].lacks_ends);
        !is_open && time - self.seen_ms >= if is_short { SHORT_GRACE_MS } else { GRACE_MS }
    }

    fn is_before(&self, cut: &[i64]) -> bool {
        self.spans.iter().all(|it| it.last < cut[it.partition])
    }

    /// Moves a cut before its records. Returns whether that changed it.
    fn exclude(&self, cut: &mut [i64]) -> bool {
        let is_inside = self.spans.iter().any(|it| it.first < cut[it.partition]);
        self.spans.iter().for_each(|it| cut[it.partition] = it.first.min(cut[it.partition]));
        is_inside
    }
}

/// Partitions, by their positions.
#[derive(Default)]
pub(super) struct Findings {
    /// What a commit in each has long been waiting for.
    pub(super) waits: BTreeMap<usize, &'static str>,
    /// Those with a transaction that was passed although it was incomplete.
    pub(super) incomplete: BTreeSet<usize>,
    /// Those with a commit after the cut that may have begun before the reading.
    pub(super) early: BTreeSet<usize>,
    /// Whether a commit needs [`Cutter::bound`].
    pub(super) needs_bounds: bool,
}

#[derive(Default)]
pub(super) struct Cutter {
    pub(super) partitions: Vec<Partition>,
    /// A captured transaction that is first seen before this time is early.
    pub(super) early_until: i64,
    /// Those after the cut, by ID.
    commits: BTreeMap<i64, Commit>,
    round: u64,
    time: i64,
}

impl Cutter {
    pub(super) fn pending(&self) -> usize {
        self.commits.len()
    }

    /// Returns the partition with the most commits after the cut.
    pub(super) fn fullest(&self) -> Option<usize> {
        let mut counts = vec![0_usize; self.partitions.len()];
        self.commits.values().flat_map(|it| &it.spans).for_each(|it| counts[it.partition] += 1);
        (0..counts.len()).max_by_key(|at| counts[*at])
    }

    /// Forgets what follows the cut in these partitions, which will be read again.
    pub(super) fn rewind(&mut self, partitions: &Range<usize>) {
        self.commits.retain(|_, commit| {
            commit.spans.retain(|it| !partitions.contains(&it.partition));
            !commit.spans.is_empty()
        });
        for it in &mut self.partitions[partitions.clone()] {
            *it = Partition::new(it.topic, it.cut, it.lsn, it.lacks_ends);
        }
    }

    /// Takes the next marked record of a partition.
    pub(super) fn add(&mut self, partition: usize, offset: i64, id: i64, mark: Mark, now: i64) {
        let own = &mut self.partitions[partition];
        match &mark {
            // The header was copied from another topic.
            Mark::Row(_, counts) if counts.iter().all(|it| it.0 != own.topic) => return,
            Mark::Begin => {
                if let Some(before) = own.begun.replace(id).and_then(|it| self.commits.get_mut(&it))
                {
                    (before.is_overtaken, before.seen_ms) = (true, now);
                }
            }
            _ => {}
        }
        let is_repeated =
            matches!(mark, Mark::End(_, lsn) if self.join_replay(partition, offset, lsn, now));
        let (round, is_early) = (self.round, now < self.early_until);
        let commit = self.commits.entry(id).or_insert_with(|| Commit {
            round,
            is_early,
            ..Commit::default()
        });
        commit.seen_ms = now;
        // A connector can resume within a transaction.
        commit.is_early |= is_repeated && !commit.has_begin;
        commit.add(partition, offset, if let Mark::Event(number) = mark { number } else { 0 });
        match mark {
            Mark::Row(stamp, counts) => {
                (commit.stamp, commit.expected) = (Some(stamp), Some(counts))
            }
            Mark::Begin => (commit.has_begin, commit.is_overtaken) = (true, false),
            Mark::Event(_) => {}
            Mark::Unended => commit.is_unended = true,
            Mark::End(counts, lsn) => {
                (commit.expected, commit.end) = (Some(counts), Some((partition, lsn)))
            }
        }
    }

    /// After a crash, a connector repeats transactions, which take rows back to older values. So they
    /// count as one commit, up to the last that it had written. Returns whether an END is repeated.
    fn join_replay(&mut self, partition: usize, offset: i64, lsn: i64, now: i64) -> bool {
        let own = &mut self.partitions[partition];
        if own.replay.take_if(|id| !self.commits.contains_key(&*id)).is_some() {
            // It has not caught up in time, so this may be another database.
            own.lsn_max = 0;
        }
        let is_repeated = (1..=own.lsn_max).contains(&lsn);
        if is_repeated || own.replay.is_some() {
            let id = *own.replay.get_or_insert(offset ^ ((partition as i64) << 48));
            let all = self
                .commits
                .entry(id)
                .or_insert_with(|| Commit { seen_ms: now, ..Commit::default() });
            all.add(partition, offset, 0);
            if lsn >= own.lsn_max {
                (all.has_begin, all.expected, own.replay) = (true, Some(Counts::new()), None);
            }
        }
        own.lsn_max = own.lsn_max.max(lsn);
        is_repeated
    }

    /// Comes before the offsets of the round are listed.
    pub(super) fn begin_round(&mut self, time: i64) {
        (self.round, self.time) = (self.round + 1, time);
    }

    /// Takes high watermarks that were listed after the last record was added.
    pub(super) fn bound(&mut self, ends: &[Option<i64>]) {
        for commit in self.commits.values_mut().filter(|it| it.bounds.is_none()) {
            let Some(counts) = commit.stamp.and(commit.expected.as_ref()) else { continue };
            let is_written =
                |at: &usize| counts.iter().any(|it| it.0 == self.partitions[*at].topic);
            commit.bounds =
                (0..ends.len()).filter(is_written).map(|at| Some((at, ends[at]?))).collect();
        }
    }

    /// Moves the cut towards `limits`, up to which the partitions are read.
    pub(super) fn cut(&mut self, limits: &[i64]) -> Findings {
        let (mut cut, mut findings, mut topics) =
            (limits.to_vec(), Findings::default(), BTreeSet::new());
        topics.extend(self.partitions.iter().map(|it| it.topic));
        for commit in self.commits.values() {
            let is_old = commit.round < self.round;
            let is_whole = commit.is_complete(&self.partitions, &topics)
                || commit.is_given_up(&self.partitions, limits, self.time);
            if !is_whole || !is_old && commit.stamp >= Some(self.time) {
                commit.exclude(&mut cut);
            }
            findings.needs_bounds |=
                !is_whole && is_old && commit.stamp.is_some() && commit.bounds.is_none();
            if !is_whole && self.time - commit.seen_ms >= REPORT_AFTER_MS {
                let what = match (commit.stamp, &commit.expected) {
                    (Some(_), _) => "the end of an open Kafka transaction in a table",
                    (None, None) => "the END record of a database transaction; check the connector",
                    (None, Some(_)) => "the rest of a database transaction; check the connector",
                };
                findings.waits.extend(commit.spans.iter().map(|it| (it.partition, what)));
            }
        }
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for commit in self.commits.values() {
                has_moved |= !commit.is_before(&cut) && commit.exclude(&mut cut);
            }
        }
        let mut lsns = vec![0_i64; cut.len()];
        self.commits.retain(|_, commit| {
            let (own, is_passed) =
                (commit.spans.iter().map(|it| it.partition), commit.is_before(&cut));
            match (commit.stamp, is_passed, commit.is_early) {
                (None, false, true) => findings.early.extend(own),
                (None, true, false) if !commit.is_complete(&self.partitions, &topics) => {
                    findings.incomplete.extend(own);
                }
                _ => {}
            }
            if let Some((at, lsn)) = commit.end.filter(|_| is_passed) {
                lsns[at] = lsns[at].max(lsn);
            }
            !is_passed
        });
        for ((partition, cut), lsn) in self.partitions.iter_mut().zip(cut).zip(lsns) {
            (partition.cut, partition.lsn) = (cut, if lsn > 0 { lsn } else { partition.lsn });
        }
        findings
    }
}
