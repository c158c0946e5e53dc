//! Keeps each topic's replicas and leaders near an even share, because traffic that was measured does
//! not show which topic gets busy next.
//!
//! The skew of a topic is the sum of what the brokers have above or below a band around that share.
//! This goal only lowers it, and the load goal never raises it, so the two do not undo each other.

use std::collections::BTreeMap;

use super::{Mobility, Model, Reason, Usage};

/// The band reaches this far from the even share, or [`SLACK_SHARE`] of it if that is more. The load
/// goal needs that room where partitions differ in size.
const SLACK_MIN: f64 = 1.5;
const SLACK_SHARE: f64 = 0.2;

#[derive(Clone, Copy)]
pub(super) enum Role {
    Replica,
    Leader,
}

const ROLES: [Role; 2] = [Role::Replica, Role::Leader];

/// How often each broker has one role in one topic.
struct Counts {
    by_node: Vec<i32>,
    low: i32,
    high: i32,
}

pub(super) struct Spread {
    /// The position in `topics` of each partition's topic, if this goal applies to it.
    topic_of: Vec<Option<usize>>,
    topics: Vec<[Counts; 2]>,
}

impl Spread {
    pub(super) fn new(usages: &[Usage], nodes: usize) -> Self {
        let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (at, usage) in usages.iter().enumerate() {
            by_name.entry(usage.partition.topic.as_str()).or_default().push(at);
        }
        let (mut topic_of, mut topics) = (vec![None; usages.len()], Vec::new());
        // A single partition has no skew, and the brokers' totals spread a cluster's only topic.
        for partitions in by_name.values().filter(|it| (2..usages.len()).contains(&it.len())) {
            partitions.iter().for_each(|at| topic_of[*at] = Some(topics.len()));
            topics.push(ROLES.map(|_| Counts { by_node: vec![0; nodes], low: 0, high: 0 }));
        }
        Self { topic_of, topics }
    }

    pub(super) fn count(&mut self, at: usize, replicas: &[usize], sign: i32) {
        let Some(topic) = self.topic_of[at] else { return };
        let [held, led] = &mut self.topics[topic];
        replicas.iter().for_each(|node| held.by_node[*node] += sign);
        if let Some(leader) = replicas.first() {
            led.by_node[*leader] += sign;
        }
    }

    pub(super) fn set_bands(&mut self, members: &[usize]) {
        for counts in self.topics.iter_mut().flatten() {
            let total: i32 = members.iter().map(|node| counts.by_node[*node]).sum();
            let share = f64::from(total) / members.len().max(1) as f64;
            let slack = SLACK_MIN.max(share * SLACK_SHARE);
            counts.low = (share - slack).ceil() as i32;
            counts.high = (share + slack).floor() as i32;
        }
    }

    /// By how much the skew changes if a role in a partition passes to another broker: -2 to 2.
    pub(super) fn added_skew(&self, at: usize, role: Role, from: usize, to: usize) -> i32 {
        let Some(topic) = self.topic_of[at].filter(|_| from != to) else { return 0 };
        let Counts { by_node, low, high } = &self.topics[topic][role as usize];
        let skew = |count: i32| (low - count).max(count - high).max(0);
        skew(by_node[from] - 1) - skew(by_node[from]) + skew(by_node[to] + 1) - skew(by_node[to])
    }

    /// Whether `node` can give the leadership of one partition to `other`, and take that of another
    /// from it, without raising a skew.
    pub(super) fn may_swap(&self, gives: usize, takes: usize, node: usize, other: usize) -> bool {
        self.topic_of[gives] == self.topic_of[takes]
            || (self.added_skew(gives, Role::Leader, node, other) <= 0
                && self.added_skew(takes, Role::Leader, other, node) <= 0)
    }
}

impl Model<'_> {
    /// Whether a move would spread a topic better.
    pub fn can_spread(&self) -> bool {
        let can_pass =
            |role| skewed(self, role).into_iter().any(|at| best_pass(self, at, role, 1).is_some());
        ROLES.into_iter().any(can_pass)
    }
}

/// The partitions that may move, of the topics with a skew.
fn skewed(model: &Model<'_>, role: Role) -> Vec<usize> {
    let is_skewed = |it: &Counts| {
        model.members.iter().any(|node| !(it.low..=it.high).contains(&it.by_node[*node]))
    };
    let topics = Vec::from_iter(model.spread.topics.iter().map(|it| is_skewed(&it[role as usize])));
    let is_chosen = |at: &usize| {
        model.usages[*at].mobility == Mobility::Free
            && model.spread.topic_of[*at].is_some_and(|topic| topics[topic])
    };
    (0..model.usages.len()).filter(is_chosen).collect()
}

/// Returns the broker that gives up a role in a partition and the one that takes it, so that the skew
/// falls by at least `gain_min`. Among equals, it is the pair that is best for the load.
fn best_pass(model: &Model<'_>, at: usize, role: Role, gain_min: i32) -> Option<(usize, usize)> {
    let placed = &model.placed[at];
    let (givers, takers, load) = match role {
        Role::Replica => (placed.replicas.as_slice(), &model.members, &placed.each),
        Role::Leader => (placed.replicas.get(..1)?, &placed.replicas, &placed.lead),
    };
    let limit = Reason::Spread.fill_limit(model.disk_limit);
    let is_member = |node: usize| model.nodes[node].broker.takes_replicas();
    let is_possible = |from: usize, to: usize| match role {
        Role::Replica => model.can_take(to, at, limit) && model.added_crowding(at, from, to) <= 0,
        Role::Leader => is_member(to),
    };
    let (mut best, mut best_rank) = (None, (0, 0.0));
    for &from in givers.iter().filter(|it| is_member(**it)) {
        for &to in takers {
            let added = model.spread.added_skew(at, role, from, to);
            if added > -gain_min || !is_possible(from, to) {
                continue;
            }
            let harm = |it: usize| {
                load[it] / model.scale[it] * (model.deviation(to, it) - model.deviation(from, it))
            };
            let rank = (added, (0..load.len()).map(harm).sum::<f64>());
            if rank < best_rank {
                (best, best_rank) = (Some((from, to)), rank);
            }
        }
    }
    best
}

/// Replicas come first, because they give leaders more places to go to.
pub(super) fn topics(model: &mut Model<'_>) {
    for role in ROLES {
        // A move that helps both brokers saves another one.
        for gain_min in [2, 1] {
            while sweep(model, role, gain_min) {}
        }
    }
}

/// Changes each partition at most once. Returns whether any has changed.
fn sweep(model: &mut Model<'_>, role: Role, gain_min: i32) -> bool {
    let mut has_changed = false;
    for at in skewed(model, role) {
        let Some((from, to)) = best_pass(model, at, role, gain_min) else { continue };
        match role {
            Role::Replica => model.transfer(at, from, to, Reason::Spread),
            Role::Leader => model.prefer(at, to, Reason::Spread),
        }
        has_changed = true;
    }
    has_changed
}
