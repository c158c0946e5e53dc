//! The replicas of a cluster, and what it costs to move them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sorting::CollectMap as _;
use wire::Str;

/// What an empty partition counts for when disks are compared: a new broker should get some of
/// them, too, since they may grow.
const PARTITION_BYTES: u64 = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub rack: Option<String>,
    /// False for a broker that is down: it keeps its replicas and gets no others.
    pub is_up: bool,
    /// True for a broker that is to get no further replicas (KIP-1066).
    pub is_cordoned: bool,
}

impl Broker {
    pub(crate) fn takes_replicas(&self) -> bool {
        self.is_up && !self.is_cordoned
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    pub topic: Str,
    pub index: i32,
    /// The brokers with a replica. The first one is the preferred leader.
    pub replicas: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
}

impl Partition {
    pub(crate) fn weight(&self) -> u64 {
        self.bytes.saturating_add(PARTITION_BYTES)
    }
}

/// The replicas of a cluster and the brokers that hold them.
#[derive(Debug, Clone)]
pub struct Layout {
    brokers: BTreeMap<i32, Broker>,
    partitions: Vec<Partition>,
    /// The sum of the weights of each broker's replicas.
    loads: BTreeMap<i32, u64>,
}

/// A change of a partition's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub topic: Str,
    pub index: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
}

impl Move {
    /// The brokers that get a replica.
    pub fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(move |id| !self.from.contains(id))
    }

    /// False if only the order of the replicas changes, or some are removed.
    pub fn copies_records(&self) -> bool {
        self.added().next().is_some()
    }

    /// Whether only the followers change places.
    pub fn only_reorders_followers(&self) -> bool {
        self.from.len() == self.to.len()
            && self.from.first() == self.to.first()
            && !self.copies_records()
    }

    /// The bytes that are copied.
    pub fn bytes_copied(&self) -> u64 {
        self.bytes.saturating_mul(self.added().count() as u64)
    }
}

impl Layout {
    pub fn new(brokers: Vec<Broker>, partitions: Vec<Partition>) -> Self {
        let mut loads: BTreeMap<i32, u64> =
            brokers.iter().map(|broker| (broker.id, 0)).collect_map();
        for partition in &partitions {
            for id in &partition.replicas {
                *loads.entry(*id).or_default() += partition.weight();
            }
        }
        let brokers = brokers.into_iter().map(|broker| (broker.id, broker)).collect_map();
        Self { brokers, partitions, loads }
    }

    pub fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.values()
    }

    pub fn partitions(&self) -> &[Partition] {
        &self.partitions
    }

    pub(crate) fn load(&self, id: i32) -> u64 {
        self.loads.get(&id).copied().unwrap_or(0)
    }

    pub(crate) fn is_up(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.is_up)
    }

    pub(crate) fn takes_replicas(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(Broker::takes_replicas)
    }

    /// Returns the replicas of a partition with `to` in the place of `from`. `None` unless it is on
    /// `from` and not on `to`, or if more of its replicas would share a rack.
    pub(crate) fn moved(&self, at: usize, from: i32, to: i32) -> Option<Vec<i32>> {
        let replicas = &self.partitions[at].replicas;
        if !replicas.contains(&from) || replicas.contains(&to) {
            return None;
        }
        let moved = Vec::from_iter(replicas.iter().map(|id| if *id == from { to } else { *id }));
        (self.crowding(&moved) <= self.crowding(replicas)).then_some(moved)
    }

    /// Replaces the replicas of a partition.
    pub(crate) fn set(&mut self, at: usize, replicas: Vec<i32>) {
        let partition = &mut self.partitions[at];
        let weight = partition.weight();
        for id in &partition.replicas {
            if let Some(load) = self.loads.get_mut(id) {
                *load -= weight;
            }
        }
        for id in &replicas {
            *self.loads.entry(*id).or_default() += weight;
        }
        partition.replicas = replicas;
    }

    /// Counts the pairs of replicas that share a rack. A broker without a rack is one of its own.
    pub(crate) fn crowding(&self, replicas: &[i32]) -> usize {
        let rack = |id: &i32| self.brokers.get(id).and_then(|broker| broker.rack.as_deref());
        let pairs = replicas
            .iter()
            .enumerate()
            .flat_map(move |(at, one)| replicas[at + 1..].iter().map(move |other| (one, other)));
        pairs.filter(|&(one, other)| rack(one).is_some() && rack(one) == rack(other)).count()
    }

    /// Returns the broker that should get a further replica beside `replicas`: the one with the
    /// least on its disks among those in the emptiest racks.
    pub(crate) fn best_addition(&self, replicas: &[i32], except: Option<i32>) -> Option<i32> {
        self.best_addition_among(replicas, |id| Some(id) != except)
    }

    /// The same among the brokers that are `allowed`.
    pub(crate) fn best_addition_among(
        &self,
        replicas: &[i32],
        allowed: impl Fn(i32) -> bool,
    ) -> Option<i32> {
        let brokers = self.brokers.values().filter(|broker| broker.takes_replicas());
        let others = brokers.map(|broker| broker.id).filter(|id| allowed(*id));
        others.filter(|id| !replicas.contains(id)).min_by_key(|id| {
            let with: Vec<i32> = replicas.iter().copied().chain([*id]).collect();
            (self.crowding(&with), self.load(*id), *id)
        })
    }

    /// Returns the place of the replica that is missed least: first one on a broker that takes no
    /// replicas, then one that shares its rack with others, then one on a full disk. The preferred
    /// leader stays rather than another one.
    pub(crate) fn least_needed(&self, replicas: &[i32]) -> usize {
        let places = 0..replicas.len();
        let cost = |place: &usize| {
            let id = replicas[*place];
            let mut others = replicas.to_vec();
            others.remove(*place);
            let is_in_use = self.takes_replicas(id);
            let fullest = std::cmp::Reverse((self.load(id), *place));
            (is_in_use, self.crowding(&others), *place == 0, fullest)
        };
        places.min_by_key(cost).unwrap_or(0)
    }

    /// Returns what has to change for `self` to become `wanted`.
    pub(crate) fn moves_to(&self, wanted: &Self) -> Vec<Move> {
        let pairs = self.partitions.iter().zip(&wanted.partitions);
        let changed = pairs.filter(|(old, new)| old.replicas != new.replicas);
        let to_move = |(old, new): (&Partition, &Partition)| Move {
            topic: old.topic.clone(),
            index: old.index,
            from: old.replicas.clone(),
            to: new.replicas.clone(),
            bytes: old.bytes,
        };
        changed.map(to_move).collect()
    }

    /// The layout after these moves.
    pub fn after(&self, moves: &[Move]) -> Self {
        let places = self.partitions.iter().enumerate();
        let places: BTreeMap<(&Str, i32), usize> =
            places.map(|(at, partition)| ((&partition.topic, partition.index), at)).collect_map();
        let mut after = self.clone();
        for change in moves {
            if let Some(at) = places.get(&(&change.topic, change.index)) {
                after.set(*at, change.to.clone());
            }
        }
        after
    }
}

/// The bytes that moves copy, and the time that takes at least.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    pub bytes: u64,
    pub time: Duration,
}

impl Cost {
    /// `rate` is the throttle: the bytes per second that a broker may receive, and that it may
    /// send. The busiest broker decides how long it takes.
    pub fn of(moves: &[Move], rate: u64) -> Self {
        let (mut received, mut sent) = (BTreeMap::<i32, u64>::new(), BTreeMap::<i32, u64>::new());
        for change in moves {
            for id in change.added() {
                *received.entry(id).or_default() += change.bytes;
            }
            if let Some(leader) = change.from.first() {
                *sent.entry(*leader).or_default() += change.bytes_copied();
            }
        }
        let busiest = received.values().chain(sent.values()).max().copied().unwrap_or(0);
        let time = Duration::from_secs(busiest.div_ceil(rate.max(1)));
        Self { bytes: moves.iter().map(Move::bytes_copied).sum(), time }
    }
}

/// The names of the topics that moves change.
pub fn topics_of(moves: &[Move]) -> BTreeSet<&Str> {
    moves.iter().map(|change| &change.topic).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{broker, partition};

    #[test]
    fn the_busiest_broker_decides_how_long_moves_take() {
        let change = |from: &[i32], to: &[i32], bytes| Move {
            topic: "t".into(),
            index: 0,
            from: from.to_vec(),
            to: to.to_vec(),
            bytes,
        };
        let moves = [change(&[1], &[1, 2, 3], 100), change(&[1, 2], &[2, 1], 1_000)];
        let cost = Cost::of(&moves, 10);
        assert_eq!((cost.bytes, cost.time), (200, Duration::from_secs(20)), "1 sends both copies");
        assert_eq!(Cost::of(&[], 10).time, Duration::ZERO);
    }

    #[test]
    fn a_further_replica_goes_to_an_empty_rack_then_to_an_empty_disk() {
        let brokers = vec![
            broker(1, "a"),
            broker(2, "a"),
            broker(3, "b"),
            broker(4, "b"),
            Broker { is_up: false, ..broker(5, "c") },
        ];
        let layout = Layout::new(brokers, vec![partition(0, &[3], 5), partition(1, &[2], 1)]);
        assert_eq!(layout.best_addition(&[1], None), Some(4));
        assert_eq!(layout.best_addition(&[1], Some(4)), Some(3));
        assert_eq!(layout.best_addition(&[1, 2, 3, 4], None), None, "5 is down");
    }
}
