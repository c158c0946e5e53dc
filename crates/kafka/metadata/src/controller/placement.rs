//! Places new replicas on racks, and on the brokers of each rack.
//!
//! Leaders rotate over the racks, and over the brokers within a rack; each further replica goes to
//! the next rack. Only unfenced brokers become leaders. A fenced broker gets a replica when no
//! unfenced broker of its rack is left (kafka-semantics 199).
//!
//! A failed leader is replaced by the next in-sync replica of its partition. So racks and brokers are
//! shuffled before each *cycle*, which places as many partitions as there are unfenced brokers.
//! Apache Kafka does not shuffle before the first cycle: all small topics then have the same
//! successor for a broker, which takes over all of its leaders.

use wire::Str;

use super::Random;

/// A broker that may get replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UsableBroker {
    pub(super) id: i32,
    pub(super) rack: Option<Str>,
    pub(super) fenced: bool,
}

/// Chooses `replication_factor` replicas for each of `partition_count` partitions.
///
/// # Errors
/// Kafka's text if there are too few brokers.
pub(super) fn place(
    brokers: &[UsableBroker],
    partition_count: usize,
    replication_factor: i16,
    random: &mut dyn Random,
) -> Result<Vec<Vec<i32>>, String> {
    let unfenced_count = brokers.iter().filter(|broker| !broker.fenced).count();
    if replication_factor <= 0 {
        return Err(format!(
            "Invalid replication factor {replication_factor}: the replication factor must be \
             positive."
        ));
    }
    if unfenced_count == 0 {
        return Err(
            "All brokers are currently fenced, or have all their log directories cordoned."
                .to_owned(),
        );
    }
    let replication_factor = replication_factor as usize;
    if replication_factor > brokers.len() {
        return Err(format!(
            "The target replication factor of {replication_factor} cannot be reached because only \
             {} broker(s) are registered or some brokers have all their log directories cordoned.",
            brokers.len()
        ));
    }
    let mut racks = racks_of(brokers);
    let mut placed = Vec::with_capacity(partition_count);
    for index in 0..partition_count {
        let position = index % unfenced_count;
        if position == 0 {
            shuffle_all(&mut racks, random);
        }
        placed.push(place_partition(&racks, position, replication_factor));
    }
    Ok(placed)
}

#[derive(Default)]
struct Rack {
    name: Option<Str>,
    unfenced: Vec<i32>,
    fenced: Vec<i32>,
}

impl Rack {
    /// The broker for the rack's `nth` replica of a partition. The unfenced brokers come first, in a
    /// circle that begins at `start`.
    fn broker(&self, start: usize, nth: usize) -> Option<i32> {
        let (brokers, nth) = match nth.checked_sub(self.unfenced.len()) {
            None => (&self.unfenced, nth),
            Some(nth) => (&self.fenced, nth),
        };
        (nth < brokers.len()).then(|| brokers[(start + nth) % brokers.len()])
    }
}

fn racks_of(brokers: &[UsableBroker]) -> Vec<Rack> {
    let mut racks: Vec<Rack> = Vec::new();
    for broker in brokers {
        let known = racks.iter().position(|rack| rack.name == broker.rack);
        let index = known.unwrap_or_else(|| {
            racks.push(Rack { name: broker.rack.clone(), ..Rack::default() });
            racks.len() - 1
        });
        let rack = &mut racks[index];
        if broker.fenced { &mut rack.fenced } else { &mut rack.unfenced }.push(broker.id);
    }
    racks
}

/// Chooses the replicas of the partition at `position` in its cycle. There are enough brokers, and
/// at least one is unfenced.
fn place_partition(racks: &[Rack], position: usize, replication_factor: usize) -> Vec<i32> {
    let first_rack = position % racks.len();
    // Each time that a rack has the leader, it begins at its next broker. In between it also moves
    // on, so that a topic with few partitions uses many brokers.
    let start = position / racks.len() + first_rack;
    let in_order = || racks[first_rack..].iter().chain(&racks[..first_rack]);
    let leader_rack = in_order().find(|rack| !rack.unfenced.is_empty());
    let leader = leader_rack.and_then(|rack| rack.broker(start, 0));
    // Each round takes one broker of every rack that has one left.
    let rounds = (0..replication_factor)
        .flat_map(|round| in_order().filter_map(move |rack| rack.broker(start, round)));
    let followers = rounds.filter(|broker| Some(*broker) != leader);
    leader.into_iter().chain(followers).take(replication_factor).collect()
}

fn shuffle_all(racks: &mut [Rack], random: &mut dyn Random) {
    shuffle(racks, random);
    for rack in racks {
        shuffle(&mut rack.fenced, random);
        shuffle(&mut rack.unfenced, random);
    }
}

fn shuffle<T>(items: &mut [T], random: &mut dyn Random) {
    for index in (1..items.len()).rev() {
        items.swap(index, random.below(index as u64 + 1) as usize);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::testing::FixedRandom;

    fn broker(id: i32, rack: Option<&'static str>, fenced: bool) -> UsableBroker {
        UsableBroker { id, rack: rack.map(Str::from), fenced }
    }

    fn refused(brokers: &[UsableBroker], replication_factor: i16) -> String {
        place(brokers, 1, replication_factor, &mut FixedRandom::default()).unwrap_err()
    }

    #[test]
    fn kafka_semantics_199_leaders_and_racks_spread() {
        let racks = ["a", "b", "c"];
        let brokers: Vec<_> =
            (0..6).map(|id| broker(id, Some(racks[id as usize % 3]), false)).collect();
        let mut random = FixedRandom::default();
        let placed = place(&brokers, 60, 3, &mut random).unwrap();
        let mut leaders = BTreeMap::new();
        for replicas in &placed {
            let mut of_racks: Vec<_> = replicas.iter().map(|id| id % 3).collect();
            of_racks.sort_unstable();
            assert_eq!(of_racks, [0, 1, 2], "one replica per rack");
            *leaders.entry(replicas[0]).or_insert(0) += 1;
        }
        assert!(leaders.values().all(|count| *count == 10), "{leaders:?}");
    }

    /// Brokers with the IDs from 0, in turn in the first `rack_count` racks, or without a rack.
    fn cluster(broker_count: i32, rack_count: i32) -> Vec<UsableBroker> {
        let rack = |id: i32| Some(["a", "b", "c"][id.checked_rem(rack_count)? as usize]);
        (0..broker_count).map(|id| broker(id, rack(id), false)).collect()
    }

    #[test]
    fn the_leaders_of_a_failed_broker_spread_over_the_others() {
        for (broker_count, rack_count, partition_count) in
            [(6, 0, 6), (6, 0, 1), (3, 0, 3), (3, 3, 3), (6, 3, 6), (9, 3, 9), (6, 2, 2)]
        {
            let brokers = cluster(broker_count, rack_count);
            let mut random = FixedRandom::default();
            let mut gains = BTreeMap::new();
            for _ in 0..6_000 / partition_count {
                for replicas in place(&brokers, partition_count, 3, &mut random).unwrap() {
                    *gains.entry((replicas[0], replicas[1])).or_insert(0) += 1;
                }
            }
            // The successor is in another rack, if there are racks.
            let successors = broker_count - broker_count.checked_div(rack_count).unwrap_or(1);
            assert_eq!(gains.len() as i32, broker_count * successors, "{gains:?}");
            let mean = 6_000 / (broker_count * successors);
            let even = mean * 2 / 3..mean * 4 / 3;
            assert!(gains.values().all(|count| even.contains(count)), "{gains:?}");
        }
    }

    #[test]
    fn each_broker_leads_one_partition_of_a_cycle_and_has_as_many_replicas() {
        for (broker_count, rack_count) in [(5, 0), (4, 2), (6, 2), (6, 3), (9, 3), (18, 3)] {
            for replication_factor in 1..=4 {
                let brokers = cluster(broker_count, rack_count);
                let mut random = FixedRandom::default();
                let placed =
                    place(&brokers, brokers.len(), replication_factor, &mut random).unwrap();
                for id in 0..broker_count {
                    assert_eq!(placed.iter().filter(|it| it[0] == id).count(), 1, "{placed:?}");
                    let replicas = placed.iter().filter(|it| it.contains(&id)).count();
                    assert_eq!(replicas, replication_factor as usize, "{placed:?}");
                }
            }
        }
    }

    #[test]
    fn fenced_brokers_follow_but_do_not_lead() {
        let brokers = [broker(1, None, false), broker(2, None, true), broker(3, None, false)];
        for replicas in place(&brokers, 20, 3, &mut FixedRandom::default()).unwrap() {
            assert_ne!(replicas[0], 2);
            assert_eq!(replicas[2], 2);
        }
    }

    #[test]
    fn one_broker_takes_everything() {
        let placed = place(&[broker(1, None, false)], 100, 1, &mut FixedRandom::default()).unwrap();
        assert!(placed.iter().all(|replicas| *replicas == [1]));
        let uneven = [broker(1, Some("a"), false), broker(2, Some("b"), true)];
        let placed = place(&uneven, 5, 2, &mut FixedRandom::default()).unwrap();
        assert!(placed.iter().all(|replicas| *replicas == [1, 2]));
    }

    #[test]
    fn kafka_semantics_197_too_few_brokers() {
        let one = [broker(1, None, false)];
        assert_eq!(
            refused(&one, 3),
            "The target replication factor of 3 cannot be reached because only 1 broker(s) are \
             registered or some brokers have all their log directories cordoned."
        );
        assert_eq!(
            refused(&[broker(1, None, true)], 1),
            "All brokers are currently fenced, or have all their log directories cordoned."
        );
        assert_eq!(
            refused(&one, 0),
            "Invalid replication factor 0: the replication factor must be positive."
        );
    }
}
