//! Plans the replicas that topics get when a small cluster gains brokers.

use std::collections::BTreeMap;

use sorting::SharedSort as _;
use wire::Str;

use crate::layout::{Layout, Move, Partition};
use crate::leaders;
use crate::shares::Shares;

/// What a topic lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// Each partition should have this many replicas.
    Replicas(usize),
    /// The same, but its partitions keep their leader and get the same replicas in the same order.
    SameReplicas(usize),
    /// It has its replicas, but too few of their brokers lead.
    Leaders,
    /// It has its replicas, and all brokers should hold and lead equal shares of them.
    Brokers,
}

/// Adds replicas as far as the bytes of `room` suffice on each broker, and as `may_take` allows a topic
/// on a broker. The partitions that change get preferred leaders that even out the cluster's.
pub fn grow(
    layout: &Layout,
    needs: &BTreeMap<Str, Need>,
    mut room: BTreeMap<i32, u64>,
    may_take: impl Fn(&str, i32) -> bool,
) -> Vec<Move> {
    let partitions = layout.partitions();
    let mut wanted = layout.clone();
    let mut may_change_leader = vec![false; partitions.len()];
    // Where room is short, it protects the most partitions if the small ones come first.
    let mut order = Vec::from_iter(0..partitions.len());
    order.shared_sort_by_key(|at| partitions[*at].bytes);
    let mut patterns: BTreeMap<&Str, Vec<i32>> = BTreeMap::new();
    for at in order {
        let partition = &partitions[at];
        let need = needs.get(&partition.topic).copied();
        let Some(Need::Replicas(count) | Need::SameReplicas(count)) = need else {
            may_change_leader[at] = need.is_some();
            continue;
        };
        let is_together = need == Some(Need::SameReplicas(count));
        let mut replicas = partition.replicas.clone();
        while replicas.len() < count {
            let fits = |id: i32| {
                room.get(&id).is_some_and(|bytes| *bytes > partition.bytes)
                    && may_take(&partition.topic, id)
            };
            let mut pattern = patterns.get(&partition.topic).into_iter().flatten().copied();
            let same = pattern.find(|id| !replicas.contains(id) && fits(*id));
            let Some(id) = same.or_else(|| wanted.best_addition_among(&replicas, fits)) else {
                break;
            };
            room.entry(id).and_modify(|bytes| *bytes -= partition.bytes);
            replicas.push(id);
            may_change_leader[at] = !is_together;
        }
        if is_together {
            patterns.entry(&partition.topic).or_insert_with(|| replicas.clone());
        }
        wanted.set(at, replicas);
    }
    for (topic, _) in needs.iter().filter(|(_, need)| **need == Need::Brokers) {
        spread_replicas(&mut wanted, topic, &mut room, &|id| may_take(topic, id));
    }
    spread_leaders(&mut wanted, &may_change_leader);
    layout.moves_to(&wanted)
}

/// Moves replicas of a topic to the brokers that have the fewest, as far as racks and room allow.
fn spread_replicas(
    layout: &mut Layout,
    topic: &Str,
    room: &mut BTreeMap<i32, u64>,
    may_take: &dyn Fn(i32) -> bool,
) {
    let mut shares = Shares::of(layout);
    let brokers = layout.brokers().filter(|it| it.takes_replicas() && may_take(it.id));
    let mut brokers = Vec::from_iter(brokers.map(|it| it.id));
    for at in 0..layout.partitions().len() {
        if layout.partitions()[at].topic != *topic {
            continue;
        }
        let bytes = layout.partitions()[at].bytes;
        // Each move makes the shares more even, so this ends.
        loop {
            let count = |id: i32| shares.count(topic, id);
            brokers.shared_sort_by_key(|id| count(*id));
            let targets = brokers.iter().filter(|id| room.get(*id).is_some_and(|it| *it > bytes));
            let next = targets
                .flat_map(|to| brokers.iter().rev().map(move |from| (*from, *to)))
                .filter(|(from, to)| count(*from) > count(*to) + 1)
                .find_map(|(from, to)| Some((from, to, layout.moved(at, from, to)?)));
            let Some((from, to, replicas)) = next else { break };
            shares.note_move(topic, from, to);
            room.entry(to).and_modify(|room| *room -= bytes);
            layout.set(at, replicas);
        }
    }
}

/// The other partitions count too, but keep their leaders: the planner sees no other replica of them.
fn spread_leaders(layout: &mut Layout, may_change_leader: &[bool]) {
    let mut partitions = layout.partitions().to_vec();
    for (partition, may_change_leader) in partitions.iter_mut().zip(may_change_leader) {
        if !may_change_leader {
            partition.replicas.truncate(1);
        }
    }
    let mut spread = Layout::new(layout.brokers().cloned().collect(), partitions);
    leaders::spread(&mut spread);
    for (at, Partition { replicas, .. }) in spread.partitions().iter().enumerate() {
        if may_change_leader[at] {
            layout.set(at, replicas.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Broker;
    use crate::testing::{broker, partition};

    const THREE: Need = Need::Replicas(3);

    fn cluster(partitions: impl IntoIterator<Item = Partition>) -> Layout {
        Layout::new((1..=3).map(|id| broker(id, "")).collect(), partitions.into_iter().collect())
    }

    /// `megabytes` is the room of the brokers from 1 on.
    fn plan(layout: &Layout, need: Need, megabytes: &[u64]) -> Vec<Move> {
        let room = (1..).zip(megabytes.iter().map(|it| it << 20)).collect();
        grow(layout, &BTreeMap::from([("t".into(), need)]), room, |_, _| true)
    }

    fn leads(layout: &Layout) -> [usize; 3] {
        [1, 2, 3].map(|id| layout.partitions().iter().filter(|it| it.replicas[0] == id).count())
    }

    #[test]
    fn the_partitions_of_the_first_node_get_three_replicas_and_even_leaders() {
        let layout = cluster((0..48).map(|index| partition(index, &[1], 0)));
        let after = layout.after(&plan(&layout, THREE, &[9, 9, 9]));
        assert!(after.partitions().iter().all(|it| it.replicas.len() == 3));
        assert_eq!(leads(&after), [16; 3]);
        assert_eq!(plan(&after, THREE, &[9, 9, 9]), []);
    }

    #[test]
    fn leaders_are_even_although_only_a_part_of_each_plan_is_carried_out() {
        let mut layout = cluster((0..48).map(|index| partition(index, &[1], 2)));
        for _ in 0..10 {
            let mut moves = plan(&layout, THREE, &[999, 999, 999]);
            moves.truncate(5);
            layout = layout.after(&moves);
        }
        assert_eq!(leads(&layout), [16; 3]);
    }

    #[test]
    fn a_broker_gets_only_the_replicas_that_it_has_room_for() {
        let layout =
            cluster([partition(0, &[1], 60), partition(1, &[1], 50), partition(2, &[1], 1)]);
        let moves = plan(&layout, THREE, &[0, 100, 0]);
        let added = Vec::from_iter(moves.iter().map(|it| (it.index, Vec::from_iter(it.added()))));
        assert_eq!(added, [(1, vec![2]), (2, vec![2])]);
    }

    #[test]
    fn other_topics_and_unusable_brokers_are_left_alone() {
        let down = Broker { is_up: false, ..broker(2, "") };
        let other = Partition { topic: "other".into(), ..partition(0, &[1, 3], 0) };
        let brokers = vec![broker(1, ""), down, broker(3, ""), broker(4, "")];
        let layout = Layout::new(brokers, vec![partition(0, &[1], 0), other]);
        let needs = BTreeMap::from([("t".into(), THREE)]);
        let moves = grow(&layout, &needs, (1..=4).map(|id| (id, 1)).collect(), |_, id| id != 4);
        assert_eq!(moves.len(), 1);
        assert!(moves[0].added().eq([3]), "{moves:?}");
    }

    #[test]
    fn partitions_that_belong_together_keep_one_leader_and_one_order() {
        let brokers = (1..=5).map(|id| broker(id, "")).collect();
        let layout = Layout::new(brokers, (0..4).map(|index| partition(index, &[1], 1)).collect());
        let moves = plan(&layout, Need::SameReplicas(3), &[99; 5]);
        assert_eq!(Vec::from_iter(moves.iter().map(|it| &it.to[..])), [[1, 2, 3]; 4]);
    }

    #[test]
    fn further_brokers_get_equal_shares_of_replicas_and_leaders() {
        for count in [4, 5, 6] {
            let brokers = (1..=count).map(|id| broker(id, "")).collect();
            let partitions = (0..60).map(|index| partition(index, &[1, 2, 3], 0));
            let layout = Layout::new(brokers, partitions.collect());
            let after = layout.after(&plan(&layout, Need::Brokers, &[9; 6]));
            for id in 1..=count {
                let held = after.partitions().iter().filter(|it| it.replicas.contains(&id));
                assert_eq!(held.clone().count(), 180 / count as usize, "{id} of {count}");
                assert_eq!(held.filter(|it| it.replicas[0] == id).count(), 60 / count as usize);
            }
            assert_eq!(plan(&after, Need::Brokers, &[9; 6]), []);
        }
    }

    #[test]
    fn leaders_alone_are_spread_without_copies() {
        let layout = cluster((0..6).map(|index| partition(index, &[1, 2, 3], 5)));
        let moves = plan(&layout, Need::Leaders, &[]);
        assert!(!moves.iter().any(Move::copies_records));
        assert_eq!(leads(&layout.after(&moves)), [2; 3]);
    }
}
