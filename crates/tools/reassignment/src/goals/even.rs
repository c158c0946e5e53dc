//! Evens out load by greedy descent. The penalty of a placement is the sum of the brokers' squared
//! deviations in all resources. Every change lowers it, so no sequence of plans for the same load
//! returns to an earlier placement.

use std::collections::BTreeSet;

use sorting::SharedSort as _;

use super::spread::Role;
use super::{Model, Reason, Resource, TOLERANCE, exchange};

/// The resources that only copies can even out, and those that follow the leader.
const OF_REPLICAS: [Resource; 2] = [Resource::Size, Resource::BytesIn];
const OF_LEADERS: [Resource; 2] = [Resource::BytesOut, Resource::Leaders];

/// Brokers are brought this close to the mean. The gap to the tolerance absorbs noise.
const TARGET: f64 = 0.07;
/// If changes of leaders bring them this close, nothing is copied.
const ENOUGH: f64 = 0.09;
/// Deviations up to this have no penalty, which leaves room to trade one resource for another.
const FREE: f64 = 0.03;
/// A change may add this share of the penalty that it removes. Otherwise it only shifts the problem.
pub(super) const HARM_MAX: f64 = 0.8;
/// The best of this many useful changes is taken.
pub(super) const CHOICES: usize = 48;
/// Bounds the time of a plan: the partitions examined for one pair of brokers, and in all. The next
/// plan continues the work.
pub(super) const SCAN_MAX: usize = 2_048;
const WORK_MAX: usize = 12_000_000;

#[derive(Clone, Copy)]
struct Change {
    at: usize,
    /// The broker that loses its replica, and the one that gets one.
    transfer: Option<(usize, usize)>,
    leader: usize,
}

/// The search for a change that brings one broker closer to the mean in one resource.
struct Search<'a> {
    model: &'a Model<'a>,
    node: usize,
    resource: usize,
    reason: Reason,
    /// The partition at which scans begin.
    first: usize,
    work: usize,
    useful: usize,
    best: Option<(f64, Change)>,
}

pub(super) fn out(model: &mut Model<'_>) {
    let is_within = |model: &Model<'_>, resources: [Resource; 2], limit: f64| {
        resources.iter().filter_map(|it| model.furthest(*it)).all(|it| it.1.abs() <= limit)
    };
    if is_within(model, OF_REPLICAS, TOLERANCE) {
        descend(model, false);
        if is_within(model, OF_LEADERS, ENOUGH) {
            return;
        }
    }
    descend(model, true);
}

fn descend(model: &mut Model<'_>, may_copy: bool) {
    let (mut work, mut searches) = (0, 0_usize);
    let (mut stuck, mut has_changed) = (BTreeSet::new(), false);
    while work < WORK_MAX {
        let Some((node, resource)) = furthest(model, &stuck) else {
            if !std::mem::take(&mut has_changed) {
                return;
            }
            stuck.clear();
            continue;
        };
        let side =
            if model.deviation(node, resource) > 0.0 { Reason::Above } else { Reason::Below };
        let reason = side(model.id(node), Resource::ALL[resource]);
        searches += 1;
        // A large prime scatters the moves over all topics.
        let first = searches.wrapping_mul(2_654_435_761) % model.placed.len().max(1);
        let mut search =
            Search { model, node, resource, reason, first, work, useful: 0, best: None };
        if OF_LEADERS.contains(&Resource::ALL[resource]) {
            search.leaders();
        }
        if search.best.is_none()
            && resource == Resource::BytesOut as usize
            && let Some(changes) = exchange::find(model, node)
        {
            (work, has_changed) = (search.work + SCAN_MAX, true);
            changes.into_iter().for_each(|(at, leader)| model.prefer(at, leader, reason));
            continue;
        }
        if may_copy && search.best.is_none() {
            search.transfers();
        }
        work = search.work;
        let Some((_, Change { at, transfer, leader })) = search.best else {
            stuck.insert((node, resource));
            continue;
        };
        if let Some((from, to)) = transfer {
            model.transfer(at, from, to, reason);
        }
        model.prefer(at, leader, reason);
        has_changed = true;
    }
}

/// The resources that need copies anyway are planned first: the new replicas give leaders more places
/// to go to, at no cost.
fn furthest(model: &Model<'_>, stuck: &BTreeSet<(usize, usize)>) -> Option<(usize, usize)> {
    [OF_REPLICAS, OF_LEADERS].into_iter().find_map(|resources| {
        let mut found = (TARGET, None);
        for pair in model.members.iter().flat_map(|node| resources.map(|it| (*node, it as usize))) {
            let distance = model.deviation(pair.0, pair.1).abs();
            if distance > found.0 && !stuck.contains(&pair) {
                found = (distance, Some(pair));
            }
        }
        found.1
    })
}

pub(super) fn penalty(deviation: f64) -> f64 {
    let excess = (deviation.abs() - FREE).max(0.0);
    excess * excess
}

impl Search<'_> {
    fn scan(&mut self, node: usize, visit: impl Fn(&mut Self, usize)) {
        let movable = &self.model.movable[node];
        for at in movable.range(self.first..).chain(movable.range(..self.first)).take(SCAN_MAX) {
            if self.useful >= CHOICES {
                return;
            }
            self.work += 1;
            visit(self, *at);
        }
    }

    fn leaders(&mut self) {
        let (model, node) = (self.model, self.node);
        self.scan(node, |search, at| {
            let replicas = &model.placed[at].replicas;
            for &leader in replicas[1..].iter().filter(|it| node == **it || node == replicas[0]) {
                search.weigh(Change { at, transfer: None, leader });
            }
        });
    }

    /// Tries the other brokers, beginning with the one that differs most.
    fn transfers(&mut self) {
        let (model, node, resource) = (self.model, self.node, self.resource);
        let own = model.deviation(node, resource);
        let gap =
            |other: &usize| ((own - model.deviation(*other, resource)) * own.signum(), *other);
        let mut others = Vec::from_iter(model.members.iter().map(gap).filter(|it| it.0 > FREE));
        others.shared_sort_by(|a, b| b.0.total_cmp(&a.0));
        let limit = self.reason.fill_limit(model.disk_limit);
        for (_, other) in others {
            let (from, to) = if own > 0.0 { (node, other) } else { (other, node) };
            self.scan(from, |search, at| {
                if model.can_take(to, at, limit) && model.added_crowding(at, from, to) <= 0 {
                    let transfer = Some((from, to));
                    let staying = model.placed[at].replicas.iter().find(|it| **it != from);
                    for leader in staying.copied().into_iter().chain([to]) {
                        search.weigh(Change { at, transfer, leader });
                    }
                }
            });
            if self.useful >= CHOICES {
                return;
            }
        }
    }

    fn weigh(&mut self, change: Change) {
        let Some(gain) = self.gain(change) else { return };
        let score = gain / self.cost(change);
        self.useful += 1;
        if self.best.is_none_or(|(best, _)| score > best) {
            self.best = Some((score, change));
        }
    }

    /// By how much the penalty falls; `None` if the change is not worth making.
    fn gain(&self, Change { at, transfer, leader }: Change) -> Option<f64> {
        let (model, placed) = (self.model, &self.model.placed[at]);
        let old = placed.replicas[0];
        let is_member = |node: usize| model.nodes[node].broker.takes_replicas();
        if leader != old && !(is_member(old) && is_member(leader)) {
            return None;
        }
        let (from, to) = transfer.unwrap_or((old, old));
        if model.spread.added_skew(at, Role::Replica, from, to) > 0
            || model.spread.added_skew(at, Role::Leader, old, leader) > 0
        {
            return None;
        }
        let nodes = [from, to, old, leader];
        let (mut good, mut harm, mut is_on_target) = (0.0, 0.0, false);
        for (place, &node) in nodes.iter().enumerate() {
            let replicas = f64::from(node == to) - f64::from(node == from);
            let leads = f64::from(node == leader) - f64::from(node == old);
            if (replicas == 0.0 && leads == 0.0) || nodes[..place].contains(&node) {
                continue;
            }
            for it in 0..placed.each.len() {
                let added =
                    (replicas * placed.each[it] + leads * placed.lead[it]) / model.scale[it];
                let before = model.deviation(node, it);
                let gain = penalty(before) - penalty(before + added);
                *(if gain > 0.0 { &mut good } else { &mut harm }) += gain.abs();
                if node == self.node && it == self.resource {
                    // A copy must help by at least a tenth of its share of a broker's data.
                    let copied = replicas.abs() * placed.each[0] / model.scale[0];
                    is_on_target = gain > 0.0 && added.abs() >= copied / 10.0;
                }
            }
        }
        (is_on_target && harm < good * HARM_MAX).then_some(good - harm)
    }

    /// The bytes that a change adds to the plan, and a little for the change itself.
    fn cost(&self, Change { at, transfer, .. }: Change) -> f64 {
        let (model, partition) = (self.model, &self.model.usages[at].partition);
        let is_original = |node| partition.replicas.contains(&model.id(node));
        let is_copy = transfer.is_some_and(|(from, to)| is_original(from) && !is_original(to));
        let overhead = model.scale[0] / model.scale[Resource::Leaders as usize] / 20.0;
        overhead + f64::from(is_copy) * partition.weight() as f64
    }
}
