//! Replicas that were moved to other brokers while this one was down or fenced.
//!
//! After an unclean election, such a log may have the only copy of some records. So it is set aside
//! as a stray, and deleted only once the partition's leader has confirmed its last record.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use log::{Log, LogDir, Stray};
use metadata::Image;
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::messages::OffsetForLeaderEpochRequest;
use wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wire::{ErrorCode, Response, Str, Uuid};

use super::Replicas;
use crate::fetcher::{FetcherId, ToLeaders};
use crate::repair::{CONNECTION, TIMEOUT};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A log is reported after this many checks without a response from its leader.
const SILENT_CHECKS_MAX: u32 = 24;

/// The stray logs of partitions that exist.
#[derive(Default)]
pub(super) struct Replaced {
    logs: Mutex<Vec<ReplacedLog>>,
    added: Notify,
}

#[derive(Clone)]
struct ReplacedLog {
    dir: LogDir,
    path: PathBuf,
    topic_id: Uuid,
    index: i32,
    /// What the leader is yet to confirm. Without it, the log stays until an operator removes it.
    end: Option<End>,
    silent_checks: u32,
}

/// Two logs that have an offset in the same leader epoch are equal up to there.
#[derive(Clone, Copy)]
struct End {
    last_epoch: i32,
    offset: i64,
}

impl Replaced {
    fn add(&self, log: ReplacedLog) {
        self.logs.lock().push(log);
        self.added.notify_one();
    }
}

impl Replicas {
    /// Takes the log of a replaced replica out of use.
    pub(super) fn retire_replaced(&self, log: &Log) -> Result<(), log::Error> {
        let (offset, index) = (log.log_end_offset(), log.topic_partition().partition);
        let Some(topic_id) = log.topic_id().filter(|_| offset > log.log_start_offset()) else {
            return self.dirs().delete(log);
        };
        let last_epoch = log.leader_epochs().epoch_for_offset(offset - 1);
        let end = last_epoch.map(|last_epoch| End { last_epoch, offset });
        self.dirs().set_aside(log)?;
        let (dir, path) = (log.dir().clone(), log.path());
        self.replaced.add(ReplacedLog { dir, path, topic_id, index, end, silent_checks: 0 });
        Ok(())
    }

    /// Reports the strays that an earlier process has kept. Blocks on disk I/O.
    pub(super) fn remember_strays(&self, image: &Image, strays: &[Stray]) {
        for stray in strays {
            if let (Some(topic_id), Some(name)) = (stray.topic_id(), stray.topic_partition())
                && image.topics.by_id(topic_id).is_some()
                && stray.has_records()
            {
                let (dir, path, index) = (stray.dir().clone(), stray.path(), name.partition);
                let log = ReplacedLog { dir, path, topic_id, index, end: None, silent_checks: 0 };
                self.replaced.add(log);
            }
        }
    }

    /// The topic and directory of each stray log that may have records which no replica has.
    pub fn unconfirmed_strays(&self) -> Vec<(Str, PathBuf)> {
        let (image, logs) = (self.image(), self.replaced.logs.lock());
        let kept =
            logs.iter().filter(|it| it.end.is_none() || it.silent_checks >= SILENT_CHECKS_MAX);
        kept.filter_map(|it| Some((image.topics.by_id(it.topic_id)?.name.clone(), it.path.clone())))
            .collect()
    }

    /// Deletes the replaced logs that are no longer needed, until the task is dropped.
    pub async fn check_replaced(self: Arc<Self>, leaders: Arc<dyn ToLeaders>) {
        loop {
            let logs = self.replaced.logs.lock().clone();
            if logs.is_empty() {
                self.replaced.added.notified().await;
                continue;
            }
            let (count, mut kept, mut silent) = (logs.len(), Vec::new(), BTreeSet::new());
            for mut log in logs {
                let is_needed = self.is_needed(&mut log, &*leaders, &mut silent).await;
                let (dir, path) = (log.dir.clone(), log.path.clone());
                let files = self.env().files().clone();
                let is_kept = self.env().blocking(move || {
                    if is_needed {
                        return files.exists(&path).unwrap_or(true);
                    }
                    dir.discard(vec![path]);
                    false
                });
                kept.extend(is_kept.await.then_some(log));
            }
            // Others only append.
            drop(self.replaced.logs.lock().splice(..count, kept));
            self.env().sleep(CHECK_INTERVAL).await;
        }
    }

    /// `silent` has the leaders that have not responded in this round.
    async fn is_needed(
        &self,
        log: &mut ReplacedLog,
        leaders: &dyn ToLeaders,
        silent: &mut BTreeSet<i32>,
    ) -> bool {
        let image = self.image();
        let Some(topic) = image.topics.by_id(log.topic_id) else {
            return image.keeps_topic(log.topic_id);
        };
        let (Some(end), Some(placed)) = (log.end, topic.partition(log.index)) else { return true };
        log.silent_checks = log.silent_checks.saturating_add(1);
        if placed.leader < 0 || silent.contains(&placed.leader) {
            return true;
        }
        let partitions = vec![OffsetForLeaderPartition {
            partition: log.index,
            current_leader_epoch: placed.leader_epoch,
            leader_epoch: end.last_epoch,
            ..Default::default()
        }];
        let topics = vec![OffsetForLeaderTopic {
            topic: topic.name.clone(),
            partitions,
            ..Default::default()
        }];
        let request =
            OffsetForLeaderEpochRequest { replica_id: self.node_id, topics, ..Default::default() };
        let to = FetcherId { leader: placed.leader, number: CONNECTION };
        let Ok(Response::OffsetForLeaderEpoch(response)) =
            leaders.send(to, request.into(), TIMEOUT).await
        else {
            silent.insert(to.leader);
            return true;
        };
        let found = response.topics.first().and_then(|it| it.partitions.first());
        let Some(found) = found.filter(|it| it.error_code == ErrorCode::None.code()) else {
            return true;
        };
        let path = log.path.display();
        if found.leader_epoch == end.last_epoch && found.end_offset >= end.offset {
            tracing::info!("broker {} has all records of {path}; deleting it", to.leader);
            return false;
        }
        tracing::warn!("keeping {path}: the partition's leader lacks its last records");
        log.end = None;
        true
    }
}
