//! Spreads the preferred leaders over the brokers. It changes only the order of replicas, so it
//! costs no copies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sorting::{CollectMap as _, SharedSort as _};
use wire::Str;

use crate::layout::Layout;

/// How many partitions each broker leads.
type Counts = BTreeMap<i32, usize>;

/// The leaders of one topic.
struct Leaders<'a> {
    layout: &'a mut Layout,
    /// Of all topics.
    totals: &'a mut Counts,
    counts: Counts,
    /// The partitions that one broker leads and another one could lead, by both ids.
    alternatives: BTreeMap<(i32, i32), BTreeSet<usize>>,
}

/// Changes preferred leaders until each topic is led by all of its brokers alike, and no broker leads
/// notably more partitions than another one, as far as the replicas allow it. A difference of a
/// twentieth is left alone.
///
/// Each change makes the leaders of a topic more even, or keeps them so and makes those of all topics
/// more even, so this ends.
pub(crate) fn spread(layout: &mut Layout) {
    let up = layout.brokers().filter(|broker| broker.is_up);
    let mut totals: Counts = up.map(|broker| (broker.id, 0)).collect_map();
    let mut topics: BTreeMap<Str, Vec<usize>> = BTreeMap::new();
    for (at, partition) in layout.partitions().iter().enumerate() {
        topics.entry(partition.topic.clone()).or_default().push(at);
        if let Some(total) = partition.replicas.first().and_then(|id| totals.get_mut(id)) {
            *total += 1;
        }
    }
    let tolerance = (layout.partitions().len() / totals.len().max(1) / 20).max(1);
    let mut is_changed = true;
    while is_changed {
        is_changed = false;
        for partitions in topics.values() {
            let mut leaders = Leaders::new(layout, &mut totals, partitions);
            while let Some(path) = leaders.path(tolerance) {
                is_changed = true;
                path.windows(2).for_each(|step| leaders.change(step[0], step[1]));
            }
        }
    }
}

impl<'a> Leaders<'a> {
    fn new(layout: &'a mut Layout, totals: &'a mut Counts, partitions: &[usize]) -> Self {
        let counts = totals.keys().map(|id| (*id, 0)).collect_map();
        let mut leaders = Self { layout, totals, counts, alternatives: BTreeMap::new() };
        partitions.iter().for_each(|at| leaders.note(*at, true));
        leaders
    }

    /// Enters or removes a partition with its present leader.
    fn note(&mut self, at: usize, is_new: bool) {
        let replicas = &self.layout.partitions()[at].replicas;
        let Some((leader, others)) = replicas.split_first() else { return };
        let Some(count) = self.counts.get_mut(leader) else { return };
        *count = if is_new { *count + 1 } else { *count - 1 };
        for other in others.iter().filter(|id| self.totals.contains_key(*id)) {
            let led = self.alternatives.entry((*leader, *other)).or_default();
            if is_new {
                led.insert(at)
            } else {
                led.remove(&at)
            };
        }
    }

    /// Makes `to` the preferred leader of one partition that `from` leads. They change places.
    fn change(&mut self, from: i32, to: i32) {
        let led = self.alternatives.get(&(from, to));
        let Some(at) = led.and_then(|led| led.first().copied()) else { return };
        self.note(at, false);
        let mut replicas = self.layout.partitions()[at].replicas.clone();
        if let Some(place) = replicas.iter().position(|id| *id == to) {
            replicas.swap(0, place);
        }
        self.layout.set(at, replicas);
        self.note(at, true);
        *self.totals.entry(from).or_default() -= 1;
        *self.totals.entry(to).or_default() += 1;
    }

    fn load(&self, id: i32) -> (usize, usize) {
        let of = |counts: &Counts| counts.get(&id).copied().unwrap_or(0);
        (of(&self.counts), of(&*self.totals))
    }

    /// Finds brokers that can each pass a partition on to the next one, from one that leads too many
    /// to one that leads too few.
    fn path(&self, tolerance: usize) -> Option<Vec<i32>> {
        let mut busiest: Vec<i32> =
            self.counts.iter().filter(|(_, count)| **count > 0).map(|(id, _)| *id).collect();
        busiest.shared_sort_by_key(|id| std::cmp::Reverse(self.load(*id)));
        busiest.into_iter().find_map(|from| self.path_from(from, tolerance))
    }

    fn path_from(&self, from: i32, tolerance: usize) -> Option<Vec<i32>> {
        let mut before: BTreeMap<i32, i32> = BTreeMap::from([(from, from)]);
        let mut next = VecDeque::from([from]);
        while let Some(id) = next.pop_front() {
            let others = self.alternatives.range((id, i32::MIN)..=(id, i32::MAX));
            for ((_, other), _) in others.filter(|(_, led)| !led.is_empty()) {
                if !before.contains_key(other) {
                    before.insert(*other, id);
                    next.push_back(*other);
                }
            }
        }
        let mut at = before.keys().copied().min_by_key(|id| self.load(*id))?;
        let ((count, total), (least, least_total)) = (self.load(from), self.load(at));
        let is_better =
            count > least + 1 || (count == least + 1 && total > least_total + tolerance);
        if !is_better {
            return None;
        }
        let mut path = vec![at];
        while at != from {
            at = before[&at];
            path.push(at);
        }
        path.reverse();
        Some(path)
    }
}
