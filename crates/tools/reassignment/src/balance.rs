//! Plans moves that spread replicas over racks, bytes over disks, and leaders and their successors
//! over brokers.

use std::collections::{BTreeMap, BTreeSet};

use sorting::{CollectMap as _, SharedSort as _};

use crate::layout::{Layout, Move};
use crate::shares::Shares;
use crate::{leaders, successors};

/// A disk may hold this share more or less than the average: one in so many.
const TOLERANCE: u64 = 10;

/// Plans the moves that balance a cluster. No partition gets more or fewer replicas, and no two
/// share a rack where that can be avoided. No broker is given much more than its share of a topic. For
/// a balanced cluster there is none.
pub fn balance(layout: &Layout) -> Vec<Move> {
    let mut wanted = layout.clone();
    spread_over_racks(&mut wanted);
    spread_over_disks(&mut wanted);
    leaders::spread(&mut wanted);
    successors::spread(&mut wanted);
    layout.moves_to(&wanted)
}

/// Moves replicas that share a rack to racks that the partition does not use.
fn spread_over_racks(layout: &mut Layout) {
    for at in 0..layout.partitions().len() {
        while let Some(replicas) = less_crowded(layout, &layout.partitions()[at].replicas) {
            layout.set(at, replicas);
        }
    }
}

/// Replaces the one replica by which the crowding falls most; the last one of several, which leads
/// least.
fn less_crowded(layout: &Layout, replicas: &[i32]) -> Option<Vec<i32>> {
    let crowding = layout.crowding(replicas);
    if crowding == 0 {
        return None;
    }
    let candidates = (0..replicas.len()).rev().filter_map(|place| {
        let mut others = replicas.to_vec();
        let old = others.remove(place);
        let id = layout.best_addition(&others, Some(old))?;
        others.insert(place, id);
        Some(others)
    });
    let best = candidates.min_by_key(|candidate| layout.crowding(candidate))?;
    (layout.crowding(&best) < crowding).then_some(best)
}

/// The replicas of each broker, by their weight.
type Disks = BTreeMap<i32, BTreeSet<(u64, usize)>>;

/// Moves replicas from full to empty disks, until all are near the average or nothing can be moved.
/// The sum of the squares of what the disks hold falls with each move, so this ends.
fn spread_over_disks(layout: &mut Layout) {
    let brokers = layout.brokers().filter(|broker| broker.takes_replicas());
    let mut disks: Disks = brokers.map(|broker| (broker.id, BTreeSet::new())).collect_map();
    for (at, partition) in layout.partitions().iter().enumerate() {
        for id in &partition.replicas {
            if let Some(disk) = disks.get_mut(id) {
                disk.insert((partition.weight(), at));
            }
        }
    }
    if disks.is_empty() {
        return;
    }
    let average = disks.keys().map(|id| layout.load(*id)).sum::<u64>() / disks.len() as u64;
    let mut shares = Shares::of(layout);
    while let Some((at, from, to)) = next_move(layout, &disks, &shares, average) {
        let partition = &layout.partitions()[at];
        shares.note_move(&partition.topic, from, to);
        let entry = (partition.weight(), at);
        let replace = |id: &i32| if *id == from { to } else { *id };
        let replicas = partition.replicas.iter().map(replace).collect();
        layout.set(at, replicas);
        if let Some(disk) = disks.get_mut(&from) {
            disk.remove(&entry);
        }
        if let Some(disk) = disks.get_mut(&to) {
            disk.insert(entry);
        }
    }
}

/// Returns a partition with the broker that it leaves and the one that it goes to: from the fullest
/// disk that can give anything to the emptiest that can take it.
fn next_move(
    layout: &Layout,
    disks: &Disks,
    shares: &Shares,
    average: u64,
) -> Option<(usize, i32, i32)> {
    let mut ids: Vec<i32> = disks.keys().copied().collect();
    ids.shared_sort_by_key(|id| (layout.load(*id), *id));
    let (low, high) = (average - average / TOLERANCE, average + average / TOLERANCE);
    for from in ids.iter().rev() {
        for to in &ids {
            let (full, empty) = (layout.load(*from), layout.load(*to));
            if (full <= high && empty >= low) || full <= empty {
                break;
            }
            if let Some(at) = best_partition(layout, disks, shares, average, (*from, *to)) {
                return Some((at, *from, *to));
            }
        }
    }
    None
}

/// Returns the largest partition that brings neither disk past the average. If there is none, the
/// smallest one that at least halves their difference.
fn best_partition(
    layout: &Layout,
    disks: &Disks,
    shares: &Shares,
    average: u64,
    (from, to): (i32, i32),
) -> Option<usize> {
    let (full, empty) = (layout.load(from), layout.load(to));
    let fits = full.saturating_sub(average).min(average.saturating_sub(empty));
    let disk = disks.get(&from)?;
    let may_move = |entry: &&(u64, usize)| {
        shares.has_room(&layout.partitions()[entry.1].topic, to)
            && layout.moved(entry.1, from, to).is_some()
    };
    let smaller = disk.range(..=(fits, usize::MAX)).rev().find(may_move);
    let largest = (full - empty) / 4 * 3;
    let larger = || {
        let range = disk.range((fits.saturating_add(1), 0_usize)..);
        range.take_while(|(weight, _)| *weight <= largest).find(may_move)
    };
    smaller.or_else(larger).map(|(_, at)| *at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Partition;
    use crate::testing::{broker, partition, random_layout};

    fn spread_of(values: impl Iterator<Item = u64> + Clone) -> u64 {
        values.clone().max().unwrap_or(0) - values.min().unwrap_or(0)
    }

    fn loads(layout: &Layout) -> Vec<u64> {
        let up = layout.brokers().filter(|broker| broker.is_up);
        up.map(|broker| layout.load(broker.id)).collect()
    }

    fn leads(layout: &Layout, id: i32) -> u64 {
        layout.partitions().iter().filter(|partition| partition.replicas[0] == id).count() as u64
    }

    #[test]
    fn balancing_keeps_the_number_of_replicas_and_uses_racks() {
        for seed in 0..60 {
            let layout = random_layout(seed);
            let after = layout.after(&balance(&layout));
            for (old, new) in layout.partitions().iter().zip(after.partitions()) {
                assert_eq!(old.replicas.len(), new.replicas.len(), "seed {seed}");
                let different: BTreeSet<&i32> = new.replicas.iter().collect();
                assert_eq!(different.len(), new.replicas.len(), "seed {seed}: {new:?}");
                let mut added = new.replicas.iter().filter(|id| !old.replicas.contains(id));
                assert!(added.all(|id| layout.is_up(*id)), "seed {seed}: {new:?}");
                let crowding = after.crowding(&new.replicas);
                assert!(crowding <= layout.crowding(&old.replicas), "seed {seed}");
                assert_eq!(less_crowded(&after, &new.replicas), None, "seed {seed}: {new:?}");
            }
        }
    }

    #[test]
    fn a_balanced_cluster_stays_as_it_is() {
        for seed in 0..60 {
            let layout = random_layout(seed);
            let after = layout.after(&balance(&layout));
            assert!(balance(&after).is_empty(), "seed {seed}: {:?}", balance(&after));
        }
    }

    #[test]
    fn disks_and_leaders_end_up_closer_together_at_a_small_cost() {
        let (mut copied, mut excess) = (0, 0);
        for seed in 0..60 {
            let layout = random_layout(seed);
            let has_racks = layout.brokers().any(|broker| broker.rack.is_some());
            let moves = balance(&layout);
            let after = layout.after(&moves);
            let (before_loads, after_loads) = (loads(&layout), loads(&after));
            if !has_racks && !before_loads.is_empty() {
                let spread = |loads: &[u64]| spread_of(loads.iter().copied());
                assert!(spread(&after_loads) <= spread(&before_loads), "seed {seed}");
                let average = before_loads.iter().sum::<u64>() / before_loads.len() as u64;
                copied += moves.iter().map(Move::bytes_copied).sum::<u64>();
                excess += before_loads.iter().map(|load| load.saturating_sub(average)).sum::<u64>();
            }
        }
        assert!(copied > 0 && copied <= excess, "{copied} bytes move, {excess} are too many");
    }

    #[test]
    fn a_new_node_gets_its_share_and_nothing_else_moves() {
        let brokers = (1..=4).map(|id| broker(id, "")).collect();
        let replicas = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
        let partitions = (0..60).map(|at| partition(at, &replicas[at as usize % 3], 99)).collect();
        let layout = Layout::new(brokers, partitions);
        let moves = balance(&layout);
        let after = layout.after(&moves);
        let copies = moves.iter().filter(|change| change.copies_records());
        assert!(copies.clone().all(|change| change.added().eq([4])), "only to the new one");
        assert!((40..=45).contains(&copies.count()), "a quarter of 180 replicas, less a tenth");
        for id in 1..=4 {
            assert!((14..=16).contains(&leads(&after, id)), "{id} leads {}", leads(&after, id));
        }
    }

    #[test]
    fn an_emptied_broker_does_not_get_all_partitions_of_a_topic() {
        for count in 2..=12 {
            let brokers = (1..=3).map(|id| broker(id, "")).collect();
            let others = (0..60).map(|at| partition(at, &[1, 2], 0));
            let single = (0..count)
                .map(|at| Partition { topic: "single".into(), ..partition(at, &[1 + at % 2], 1) });
            let layout = Layout::new(brokers, others.chain(single).collect());
            let after = layout.after(&balance(&layout));
            let moved = after.partitions().iter().filter(|it| it.replicas == [3]).count();
            assert!(moved <= count as usize / 2, "{moved} of {count}");
            assert!(after.load(3) * 10 >= after.load(1) * 8, "{:?}", loads(&after));
        }
    }

    #[test]
    fn each_topic_is_led_by_all_of_its_brokers() {
        let brokers = (1..=3).map(|id| broker(id, "")).collect();
        let busy = (0..6).map(|at| partition(at, &[1, 2, 3], 10));
        let idle =
            (0..50).map(|at| Partition { topic: "idle".into(), ..partition(at, &[1, 2, 3], 0) });
        let single = (0..10).map(|at| Partition {
            topic: format!("single-{at}").into(),
            ..partition(0, &[1, 2, 3], 0)
        });
        let layout = Layout::new(brokers, busy.chain(idle).chain(single).collect());
        let after = layout.after(&balance(&layout));
        for id in 1..=3 {
            let of = |topic: &str| {
                let partitions = after.partitions().iter();
                partitions.filter(|one| one.topic == *topic && one.replicas[0] == id).count()
            };
            assert_eq!(of("t"), 2);
            assert!((16..=17).contains(&of("idle")));
            assert!((21..=23).contains(&leads(&after, id)), "{id} leads {}", leads(&after, id));
        }
    }

    #[test]
    fn leaders_alone_cost_no_copies() {
        let brokers = (1..=3).map(|id| broker(id, "")).collect();
        let partitions = (0..30).map(|at| partition(at, &[1, 2, 3], 10)).collect();
        let layout = Layout::new(brokers, partitions);
        let moves = balance(&layout);
        assert!(!moves.is_empty() && moves.iter().all(|change| !change.copies_records()));
        let after = layout.after(&moves);
        assert!((1..=3).all(|id| (9..=11).contains(&leads(&after, id))));
    }
}
