//! The replicas whose partitions have no leader, for the controller's unclean recovery.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{LOG_REPORTS_MAX, LogEnd, LogReport, Topic};
use parking_lot::{Mutex, MutexGuard};
use wire::Uuid;

use super::Replicas;

/// The latest leader epoch of each leaderless replica, by topic ID and partition index.
#[derive(Debug, Default)]
pub(crate) struct Leaderless(Mutex<BTreeMap<(Uuid, i32), i32>>);

impl Leaderless {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Uuid, i32), i32>> {
        self.0.lock()
    }

    /// Records the state that a replica has just been given.
    pub(crate) fn note(&self, topic: &Topic, index: i32, partition: &metadata::Partition) {
        if partition.has_leader() || partition.replicas.len() == 1 {
            self.remove(topic.id, index);
        } else {
            self.lock().insert((topic.id, index), partition.leader_epoch);
        }
    }

    pub(crate) fn remove(&self, topic_id: Uuid, index: i32) {
        self.lock().remove(&(topic_id, index));
    }
}

pub(super) fn log_end(log: &log::Log) -> LogEnd {
    let (offset, epochs) = (log.log_end_offset(), log.leader_epochs());
    // A log that retention has emptied still ends where its last epoch did.
    let epoch = epochs.epoch_for_offset(offset - 1).or_else(|| Some(epochs.earliest()?.epoch));
    LogEnd { epoch: epoch.filter(|_| offset > 0).unwrap_or(-1), offset }
}

impl Replicas {
    /// The topics with a partition that has no leader although this broker has a replica of it.
    pub fn leaderless_topics(&self) -> BTreeSet<String> {
        let image = self.image();
        let leaderless = self.leaderless.lock();
        let topics = leaderless.keys().filter_map(|(topic_id, _)| image.topics.by_id(*topic_id));
        let mut names = BTreeSet::new();
        names.extend(topics.map(|topic| topic.name.to_string()));
        names
    }

    /// Returns the ends of the logs whose partitions need an unclean recovery.
    pub fn log_reports(&self) -> Vec<LogReport> {
        let (image, leaderless) = (self.image(), self.leaderless.lock().clone());
        let report = |((topic_id, index), leader_epoch)| {
            let topic = image.topics.by_id(topic_id)?;
            topic.partition(index).filter(|partition| partition.needs_unclean_recovery())?;
            let replica = self.get(&topic.name, index).ok()?;
            let state = replica.lock();
            // The log on the missing disk may be the longest.
            if state.is_placeholder {
                return None;
            }
            let end = log_end(&state.log);
            Some(LogReport { topic_id, index, leader_epoch, end })
        };
        leaderless.into_iter().filter_map(report).take(LOG_REPORTS_MAX).collect()
    }
}
