//! Gives partitions more or fewer replicas, or takes all replicas from a broker.

use std::collections::BTreeSet;
use std::fmt;

use wire::Str;

use crate::layout::{Layout, Move, Partition};

/// Gives the partitions that are wanted `count` replicas, where there are as many brokers. Those
/// with more keep them.
pub fn raise(layout: &Layout, count: usize, is_wanted: impl Fn(&Partition) -> bool) -> Vec<Move> {
    let mut wanted = layout.clone();
    for at in 0..wanted.partitions().len() {
        if !is_wanted(&wanted.partitions()[at]) {
            continue;
        }
        let mut replicas = wanted.partitions()[at].replicas.clone();
        while replicas.len() < count
            && let Some(id) = wanted.best_addition(&replicas, None)
        {
            replicas.push(id);
        }
        wanted.set(at, replicas);
    }
    layout.moves_to(&wanted)
}

/// Gives the partitions that are wanted exactly `count` replicas, where there are as many brokers.
/// Those that remain are in as many racks as possible.
pub fn resize(layout: &Layout, count: usize, is_wanted: impl Fn(&Partition) -> bool) -> Vec<Move> {
    let mut wanted = layout.after(&raise(layout, count, &is_wanted));
    for at in 0..wanted.partitions().len() {
        let mut replicas = wanted.partitions()[at].replicas.clone();
        if !is_wanted(&wanted.partitions()[at]) {
            continue;
        }
        while replicas.len() > count.max(1) {
            replicas.remove(wanted.least_needed(&replicas));
        }
        wanted.set(at, replicas);
    }
    layout.moves_to(&wanted)
}

/// How a broker gets rid of its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Drained {
    pub moves: Vec<Move>,
    /// The topics that have fewer replicas afterwards: there are too few other brokers.
    pub reduced: BTreeSet<Str>,
    /// The partitions that no other broker can take.
    pub stuck: Vec<(Str, i32)>,
}

/// Why a drain must not begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainError {
    /// No other broker can take the only replica of this partition.
    OnlyReplica { topic: Str, index: i32 },
    /// Topics would lose a replica only because this broker is down, or would depend on it afterwards.
    BrokerDown(i32),
    /// These topics would lose a replica, and nobody has asked for that.
    TooFewBrokers(BTreeSet<Str>),
}

impl fmt::Display for DrainError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlyReplica { topic, index } => write!(
                f,
                "cannot move {topic}-{index}: the drained broker has its only replica and no other \
                 broker can take it; add a broker first"
            ),
            Self::BrokerDown(id) => write!(
                f,
                "too few brokers are up to keep the replication factor; start or replace broker \
                 {id} first"
            ),
            Self::TooFewBrokers(topics) => {
                // An application's topic says more to its user than an internal one.
                let first = topics.iter().min_by_key(|it| system_topics::is_reserved(it));
                f.write_str("too few brokers remain to keep the replication factor of ")?;
                f.write_str(first.map_or("", Str::as_str))?;
                match topics.len() {
                    0 | 1 => Ok(()),
                    2 => f.write_str(" and 1 other topic"),
                    count => write!(f, " and {} other topics", count - 1),
                }
            }
        }
    }
}

impl std::error::Error for DrainError {}

impl Drained {
    /// Checks the plan for draining `broker` from `layout`. `may_reduce` says whether the user has asked
    /// for lower replication factors.
    ///
    /// # Errors
    /// The plan must not be carried out.
    pub fn check(&self, layout: &Layout, broker: i32, may_reduce: bool) -> Result<(), DrainError> {
        if let Some((topic, index)) = self.stuck.first() {
            return Err(DrainError::OnlyReplica { topic: topic.clone(), index: *index });
        }
        // A reassignment to fewer replicas ends only when all that remain are in sync.
        let reduced = self.moves.iter().filter(|it| it.to.len() < it.from.len());
        if let Some(id) = reduced.flat_map(|it| &it.to).find(|id| !layout.is_up(**id)) {
            return Err(DrainError::BrokerDown(*id));
        }
        if self.reduced.is_empty() || may_reduce {
            return Ok(());
        }
        match layout.brokers().find(|it| !it.is_up && !it.is_cordoned && it.id != broker) {
            Some(down) => Err(DrainError::BrokerDown(down.id)),
            None => Err(DrainError::TooFewBrokers(self.reduced.clone())),
        }
    }
}

/// Takes all replicas from a broker. Each goes to another broker; only where all others have one
/// already, the partition has one less.
pub fn drain(layout: &Layout, broker: i32) -> Drained {
    let (mut wanted, mut drained) = (layout.clone(), Drained::default());
    for at in 0..wanted.partitions().len() {
        let partition = &wanted.partitions()[at];
        let Some(place) = partition.replicas.iter().position(|id| *id == broker) else { continue };
        let mut replicas = partition.replicas.clone();
        replicas.remove(place);
        match wanted.best_addition(&replicas, Some(broker)) {
            Some(id) => replicas.insert(place, id),
            None if replicas.is_empty() => {
                drained.stuck.push((partition.topic.clone(), partition.index));
                continue;
            }
            None => {
                drained.reduced.insert(partition.topic.clone());
            }
        }
        wanted.set(at, replicas);
    }
    drained.moves = layout.moves_to(&wanted);
    drained
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Broker;
    use crate::testing::{broker, partition, random_layout};

    #[test]
    fn a_lone_node_with_data_becomes_three() {
        let brokers = vec![broker(1, ""), broker(2, ""), broker(3, "")];
        let partitions = vec![partition(0, &[1], 7), partition(1, &[1, 2], 1)];
        let layout = Layout::new(brokers, partitions);
        let moves = raise(&layout, 3, |_| true);
        assert_eq!(moves.len(), 2);
        assert_eq!((&moves[0].from[..], &moves[0].to[..]), (&[1][..], &[1, 3, 2][..]));
        assert_eq!(moves[1].to, [1, 2, 3], "the leader stays");
        let after = layout.after(&moves);
        assert!(raise(&after, 3, |_| true).is_empty(), "what is done is not done again");
        assert_eq!(raise(&layout, 3, |partition| partition.index == 1).len(), 1);
    }

    #[test]
    fn fewer_replicas_stay_in_as_many_racks_as_before() {
        let brokers = vec![
            broker(1, "a"),
            broker(2, "a"),
            broker(3, "b"),
            Broker { is_up: false, ..broker(4, "c") },
        ];
        let layout = Layout::new(brokers, vec![partition(0, &[1, 2, 3, 4], 1)]);
        let left = |count| resize(&layout, count, |_| true)[0].to.clone();
        assert_eq!(left(3), [1, 2, 3], "4 is down");
        assert_eq!(left(2), [1, 3], "the leader stays");
        assert_eq!(left(1), [1]);
        assert!(resize(&layout, 4, |_| true).is_empty());
    }

    #[test]
    fn raising_keeps_all_replicas_and_uses_as_many_racks_as_there_are() {
        for seed in 0..100 {
            let layout = random_layout(seed);
            let up = layout.brokers().filter(|broker| broker.is_up).count();
            let after = layout.after(&raise(&layout, 3, |_| true));
            for (old, new) in layout.partitions().iter().zip(after.partitions()) {
                assert!(new.replicas.starts_with(&old.replicas), "seed {seed}");
                assert!(new.replicas.len() >= up.min(3), "seed {seed}: {new:?}");
                for (at, id) in new.replicas.iter().enumerate().skip(old.replicas.len()) {
                    let before = &new.replicas[..at];
                    let crowding = |id| layout.crowding(&[before, &[id]].concat());
                    let others = layout.brokers().filter(|other| other.is_up);
                    let mut others = others.filter(|other| !before.contains(&other.id));
                    assert!(others.all(|other| crowding(*id) <= crowding(other.id)), "seed {seed}");
                }
            }
        }
    }

    /// Drains broker 3 of `count`, with a partition on the first three.
    fn check_drain(count: i32, down: i32, may_reduce: bool) -> Result<(), DrainError> {
        let brokers = (1..=count).map(|id| Broker { is_up: id != down, ..broker(id, "") });
        let layout = Layout::new(brokers.collect(), vec![partition(0, &[1, 2, 3], 1)]);
        drain(&layout, 3).check(&layout, 3, may_reduce)
    }

    #[test]
    fn a_drain_lowers_the_replication_factor_only_if_it_is_asked_to() {
        let error = check_drain(3, 0, false).unwrap_err();
        assert_eq!(error.to_string(), "too few brokers remain to keep the replication factor of t");
        assert_eq!(check_drain(3, 3, false), Err(error), "also if the drained broker is down");
        assert_eq!(check_drain(3, 0, true), Ok(()));
        assert_eq!(check_drain(4, 0, false), Ok(()));
    }

    #[test]
    fn a_drain_relies_on_no_broker_that_is_down() {
        assert_eq!(check_drain(4, 4, false), Err(DrainError::BrokerDown(4)));
        assert_eq!(check_drain(3, 2, true), Err(DrainError::BrokerDown(2)));
        assert_eq!(check_drain(4, 2, false), Ok(()), "broker 4 takes the replica");
    }

    #[test]
    fn a_drained_broker_has_nothing_and_others_have_no_less() {
        for seed in 0..100 {
            let layout = random_layout(seed);
            let drained = drain(&layout, 1);
            let after = layout.after(&drained.moves);
            let up = layout.brokers().filter(|broker| broker.is_up && broker.id != 1).count();
            for (old, new) in layout.partitions().iter().zip(after.partitions()) {
                if drained.stuck.contains(&(new.topic.clone(), new.index)) {
                    assert!(old.replicas == [1] && up == 0, "seed {seed}: {old:?}");
                    continue;
                }
                assert!(!new.replicas.contains(&1), "seed {seed}: {new:?}");
                let others = old.replicas.iter().filter(|id| **id != 1);
                assert!(others.clone().all(|id| new.replicas.contains(id)), "seed {seed}: {new:?}");
                let is_less = new.replicas.len() < old.replicas.len();
                let free = layout.brokers().filter(|b| b.is_up && b.id != 1);
                let mut free = free.filter(|broker| !old.replicas.contains(&broker.id));
                assert!(!is_less || free.next().is_none(), "seed {seed}: {old:?} {new:?}");
            }
        }
    }
}
