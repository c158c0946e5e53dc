//! Resolves duplicate logs of one partition in different log directories.
//!
//! A move that is interrupted just before its end leaves two logs, of which one contains the other.
//! Duplicates also arise when partitions are recreated while their directory is unavailable.

use log::{LoadedLog, Log};

use super::Replicas;

impl Replicas {
    /// Chooses the log to serve from `logs`, which are in order of preference, and deletes those
    /// that another contains. Returns `None` if several have unique records; those are left for the
    /// operator to resolve.
    pub(crate) fn choose_log(&self, logs: Vec<LoadedLog>) -> Option<LoadedLog> {
        let mut chosen: Vec<LoadedLog> = Vec::with_capacity(1);
        for next in logs {
            if let Some(holder) = chosen.iter().find(|kept| has_all_of(&kept.log, &next.log)) {
                self.remove_copy(&next.log, &holder.log);
                continue;
            }
            chosen.retain(|kept| {
                let is_held = has_all_of(&next.log, &kept.log);
                if is_held {
                    self.remove_copy(&kept.log, &next.log);
                }
                !is_held
            });
            chosen.push(next);
        }
        if chosen.len() > 1 {
            let log = |loaded: &LoadedLog| {
                let (log, path) = (&loaded.log, loaded.log.path());
                log.dir().keep_start_of_unserved(log.topic_partition(), log.log_start_offset());
                let range = (log.log_start_offset(), log.log_end_offset());
                format!("{} (offsets {} to {})", path.display(), range.0, range.1)
            };
            let logs: Vec<String> = chosen.iter().map(log).collect();
            tracing::error!(
                "{} is offline because it has multiple logs with different records: {}. None of \
                 them was modified. Stop the node, move the logs that should not be served \
                 aside, out of log.dirs, and restart",
                chosen[0].log.topic_partition(),
                logs.join(", ")
            );
            return None;
        }
        chosen.pop()
    }

    fn remove_copy(&self, copy: &Log, of: &Log) {
        tracing::info!(
            "removing the duplicate log {}: all of its records are also in {}",
            copy.path().display(),
            of.path().display()
        );
        self.retire(|| self.dirs().delete(copy));
    }
}

/// Whether `log` has, or had, all records of `other`.
fn has_all_of(log: &Log, other: &Log) -> bool {
    if other.log_start_offset() == other.log_end_offset() {
        // An empty log may also be one that has outlived the records of both.
        let is_older = log.log_end_offset() < other.log_end_offset() && is_part_of(log, other);
        return !is_older;
    }
    is_part_of(other, log)
}

/// Whether `log` ends where its leader epochs still agree with those of `other`. Records from
/// before there were leader epochs are not known to be the same.
fn is_part_of(log: &Log, other: &Log) -> bool {
    let (end, epochs) = (log.log_end_offset(), log.leader_epochs());
    epochs.earliest().is_some_and(|entry| entry.start_offset <= log.log_start_offset())
        && epochs.common_end(end, other.leader_epochs(), other.log_end_offset()) == end
}
