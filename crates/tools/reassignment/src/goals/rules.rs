//! The goals that come before an even load.

use std::cmp::Reverse;

use super::{Mobility, Model, Reason};

impl Reason {
    /// The share of its space up to which a broker is filled for this reason. It is less than the
    /// limit, so that a replica does not soon leave again. Only a lost replica may exceed the limit,
    /// and plans allow that only where it adds a rack.
    pub fn fill_limit(self, disk_limit: f64) -> f64 {
        if matches!(self, Self::Lost(_)) {
            disk_limit.max(0.95)
        } else {
            disk_limit - (disk_limit * 0.05).min((1.0 - disk_limit) / 3.0)
        }
    }
}

/// Returns the best broker for a replica: by rack, then within the disk limit, then with the least of
/// the load that the replica brings.
fn destination(model: &Model<'_>, at: usize, from: usize, reason: Reason) -> Option<usize> {
    let placed = &model.placed[at];
    let leads = f64::from(placed.replicas[0] == from);
    let rank = |to: usize| {
        let share = |it: usize| (placed.each[it] + leads * placed.lead[it]) / model.scale[it];
        let load: f64 = (0..placed.each.len()).map(|it| share(it) * model.deviation(to, it)).sum();
        let is_over = !model.can_take(to, at, model.disk_limit);
        ((model.added_crowding(at, from, to), is_over), load, to)
    };
    let limit = reason.fill_limit(model.disk_limit);
    let open = model.members.iter().copied().filter(|to| model.can_take(*to, at, limit));
    let open =
        open.filter(|to| model.adds_rack(at, *to) || model.can_take(*to, at, model.disk_limit));
    open.map(rank).min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1))).map(|it| it.2)
}

/// Replaces the replicas of lost brokers, first for the partitions with the fewest others.
pub(super) fn repair(model: &mut Model<'_>) {
    let mut lost = Vec::new();
    for (at, (placed, usage)) in model.placed.iter().zip(model.usages).enumerate() {
        let is_lost = |it: &&usize| model.nodes[**it].is_lost && usage.mobility != Mobility::Pinned;
        for from in placed.replicas.iter().filter(is_lost) {
            let left = placed.replicas.iter().filter(|it| model.nodes[**it].broker.is_up).count();
            lost.push((left, Reverse(usage.partition.bytes), at, *from));
        }
    }
    lost.sort_unstable();
    for (_, _, at, from) in lost {
        let reason = Reason::Lost(model.id(from));
        if let Some(to) = destination(model, at, from, reason) {
            model.transfer(at, from, to, reason);
        }
    }
}

pub(super) fn separate_racks(model: &mut Model<'_>) {
    for at in 0..model.placed.len() {
        while model.is_crowded(at) {
            let moves = model.placed[at].replicas.iter().filter_map(|from| {
                let to = destination(model, at, *from, Reason::Rack)?;
                (model.added_crowding(at, *from, to) < 0).then_some((*from, to))
            });
            let size = |node| model.deviation(node, super::Resource::Size as usize);
            let Some((from, to)) = moves.max_by(|a, b| size(a.0).total_cmp(&size(b.0))) else {
                break;
            };
            model.transfer(at, from, to, Reason::Rack);
        }
    }
}

/// Takes the largest replicas that do not free more than is needed, and then the smallest ones.
pub(super) fn free_disks(model: &mut Model<'_>) {
    for from in 0..model.nodes.len() {
        if model.room(from, model.disk_limit).is_none_or(|room| room >= 0.0) {
            continue;
        }
        let reason = Reason::Disk(model.id(from));
        let may_leave = |at: &usize| {
            model.usages[*at].mobility.allows(reason) && model.placed[*at].replicas.contains(&from)
        };
        let leaving = (0..model.placed.len()).filter(may_leave);
        let sizes = leaving.map(|at| (model.usages[at].partition.bytes, at));
        let mut sizes = Vec::from_iter(sizes.filter(|(bytes, _)| *bytes > 0));
        sizes.sort_unstable();
        let fitting = sizes.iter().rev().map(|(bytes, at)| (*bytes, *at));
        for (excess_min, at) in fitting.chain(sizes.iter().map(|(_, at)| (1, *at))) {
            let excess = -model.room(from, reason.fill_limit(model.disk_limit)).unwrap_or(0.0);
            if excess >= excess_min as f64
                && model.placed[at].replicas.contains(&from)
                && let Some(to) = destination(model, at, from, reason)
                && model.added_crowding(at, from, to) <= 0
            {
                model.transfer(at, from, to, reason);
            }
        }
    }
}
