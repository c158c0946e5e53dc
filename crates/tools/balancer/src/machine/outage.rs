//! Tells an outage from the loss of single brokers. Brokers that are down together usually return
//! together, and copies of all their replicas would fill the disks of the others.

use std::collections::BTreeSet;

use super::Observation;

/// Several brokers that are more than this share of all are an outage.
pub(super) const DOWN_PERCENT_MAX: usize = 40;

#[derive(Debug, Default)]
pub(super) struct Outage {
    /// These do not count as lost, however long they are down.
    pub(super) brokers: BTreeSet<i32>,
    /// Whether too many brokers are down. Otherwise `brokers` are whole racks.
    pub(super) is_widespread: bool,
}

impl Outage {
    pub(super) fn of(seen: &Observation, mut down: BTreeSet<i32>) -> Self {
        // An operator has given up the unregistered ones.
        down.retain(|id| seen.brokers.get(id).is_some_and(|it| it.epoch.is_some()));
        let up = seen.brokers.keys().copied().filter(|id| seen.is_up(*id) && !down.contains(id));
        let up = Vec::from_iter(up);
        if down.len() > 1 && down.len() * 100 > (down.len() + up.len()) * DOWN_PERCENT_MAX {
            return Self { brokers: down, is_widespread: true };
        }
        let is_rack_down = |id: &i32| {
            down.iter().any(|other| seen.share_rack(*id, *other))
                && !up.iter().any(|other| seen.share_rack(*id, *other))
        };
        Self { brokers: down.iter().copied().filter(is_rack_down).collect(), is_widespread: false }
    }
}
