//! Chooses the broker that runs a job of the cluster.
//!
//! Each broker computes the placement from its own metadata, so two can disagree for a moment. A job
//! that must not run twice needs a fence as well. Brokers of different releases must agree too, so an
//! existing job never changes its rule.

use crate::partition_of_key;

/// The broker that runs a job, and those that take over, in order.
#[derive(Debug)]
pub struct Placement {
    owner: Option<i32>,
    successors: Vec<i32>,
}

impl Placement {
    /// Places one of many jobs. With rendezvous hashing, a broker that joins or leaves moves only
    /// its own.
    pub fn by_key(mut brokers: Vec<i32>, key: &str) -> Self {
        let weight = |id: i32| partition_of_key(format!("{id}/{key}").as_bytes(), 1 << 31);
        brokers.sort_by_cached_key(|id| std::cmp::Reverse((weight(*id), *id)));
        Self::in_order(brokers)
    }

    /// Places a job whose state is in a partition. It has no owner while the partition has no
    /// leader.
    pub fn with_leader(mut brokers: Vec<i32>, leader: Option<i32>) -> Self {
        brokers.retain(|id| Some(*id) != leader);
        brokers.sort_unstable();
        Self { owner: leader, successors: brokers }
    }

    /// Places a single job without a topic.
    pub fn lowest_id(mut brokers: Vec<i32>) -> Self {
        brokers.sort_unstable();
        Self::in_order(brokers)
    }

    fn in_order(brokers: Vec<i32>) -> Self {
        let mut brokers = brokers.into_iter();
        Self { owner: brokers.next(), successors: brokers.collect() }
    }

    pub fn owner(&self) -> Option<i32> {
        self.owner
    }

    /// The brokers that must all fail before this one runs the job.
    pub fn ahead_of(&self, broker: i32) -> Vec<i32> {
        self.owner.iter().chain(&self.successors).copied().take_while(|id| *id != broker).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_leaves_moves_only_its_own_jobs() {
        let mut counts = [0; 3];
        for key in (0..300).map(|it| format!("job-{it}")) {
            let before = Placement::by_key(vec![2, 0, 1], &key);
            let next = before.ahead_of(-1).into_iter().find(|id| *id != 1);
            assert_eq!(Placement::by_key(vec![0, 2], &key).owner(), next);
            counts[before.owner().unwrap() as usize] += 1;
        }
        assert!(counts.iter().all(|count| *count > 70), "{counts:?}");
    }

    #[test]
    fn successors_follow_the_owner_by_id() {
        assert_eq!(Placement::with_leader(vec![3, 2, 1], Some(3)).ahead_of(2), [3, 1]);
        let leaderless = Placement::with_leader(vec![2, 1], None);
        assert_eq!((leaderless.owner(), leaderless.ahead_of(2)), (None, vec![1]));
        let lowest = Placement::lowest_id(vec![5, 4]);
        assert_eq!((lowest.owner(), lowest.ahead_of(9)), (Some(4), vec![4, 5]));
    }
}
