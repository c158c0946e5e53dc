//! How much of the throttle goes to records that clients write during the moves.
//!
//! Brokers count all that is replicated of a throttled partition, new records included (KIP-73).
//! If those alone use up the throttle, a new replica never catches up.

use std::collections::BTreeMap;

use env::Instant;
use reassignment::Move;

use super::moving::Key;

/// The growth of the partitions that move.
#[derive(Debug, Default)]
pub(super) struct Inflow {
    partitions: BTreeMap<Key, Growth>,
}

#[derive(Debug, Clone, Copy)]
struct Growth {
    seen: Instant,
    bytes: u64,
    bytes_per_second: u64,
}

impl Inflow {
    /// Notes the present sizes, and forgets all other partitions.
    pub(super) fn note(&mut self, sizes: &BTreeMap<Key, u64>, now: Instant) {
        self.partitions.retain(|key, _| sizes.contains_key(key));
        for (key, &bytes) in sizes {
            let bytes_per_second = self.partitions.get(key).map_or(0, |before| {
                let seconds = (now - before.seen).as_secs_f64().max(0.001);
                // A partition that retention has made smaller is taken to grow as before.
                let grown = bytes.checked_sub(before.bytes);
                grown.map_or(before.bytes_per_second, |grown| (grown as f64 / seconds) as u64)
            });
            self.partitions.insert(key.clone(), Growth { seen: now, bytes, bytes_per_second });
        }
    }

    /// Returns the most bytes per second that one broker sends or receives for new records.
    pub(super) fn largest(&self, moves: &BTreeMap<Key, Move>, leaders: &BTreeMap<Key, i32>) -> u64 {
        let (mut sent, mut received) = (BTreeMap::<i32, u64>::new(), BTreeMap::<i32, u64>::new());
        for (key, growth) in &self.partitions {
            let (Some(change), Some(leader)) = (moves.get(key), leaders.get(key)) else { continue };
            let add = |sum: &mut u64| *sum = sum.saturating_add(growth.bytes_per_second);
            let replicas = change.from.iter().copied().chain(change.added());
            for _follower in replicas.filter(|id| id != leader) {
                add(sent.entry(*leader).or_default());
            }
            change.added().for_each(|id| add(received.entry(id).or_default()));
        }
        sent.into_values().chain(received.into_values()).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use wire::Str;

    use super::*;

    /// The inflow of partitions that all have these sizes, two seconds apart.
    fn largest(replicas: &[(&[i32], &[i32])], sizes: &[u64]) -> u64 {
        let topic = Str::from_static("t");
        let (mut moves, mut leaders) = (BTreeMap::new(), BTreeMap::new());
        for (index, (from, to)) in (0..).zip(replicas) {
            leaders.insert((topic.clone(), index), from[0]);
            let (topic, from, to) = (topic.clone(), from.to_vec(), to.to_vec());
            moves.insert((topic.clone(), index), Move { topic, index, from, to, bytes: 0 });
        }
        let (mut inflow, mut now) = (Inflow::default(), env::Env::sim(1).now());
        for size in sizes {
            now += Duration::from_secs(2);
            inflow.note(&moves.keys().map(|key| (key.clone(), *size)).collect(), now);
        }
        inflow.largest(&moves, &leaders)
    }

    #[test]
    fn a_leader_sends_new_records_to_old_and_new_followers() {
        assert_eq!(largest(&[(&[1], &[1, 2, 3])], &[1_000, 1_200]), 200);
        assert_eq!(largest(&[(&[1, 2, 3], &[1, 2, 4])], &[1_000, 1_200]), 300);
    }

    #[test]
    fn a_new_broker_receives_from_all_leaders() {
        assert_eq!(largest(&[(&[1], &[4]), (&[2], &[4]), (&[3], &[4])], &[0, 200]), 300);
    }

    #[test]
    fn only_growth_counts() {
        assert_eq!(largest(&[(&[1], &[2])], &[5_000]), 0);
        assert_eq!(largest(&[(&[1], &[2])], &[5_000, 5_200, 5_200]), 0);
        assert_eq!(largest(&[(&[1], &[2])], &[5_000, 5_200, 900]), 100);
    }
}
