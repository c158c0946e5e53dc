//! The producer's topic metadata cache: partitions and leaders.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use parking_lot::{Mutex, MutexGuard};
use sorting::SharedSort as _;
use wire::{ErrorCode, Str, Uuid};

use crate::cluster::Cluster;
use crate::error::{Error, check};

/// The last known state of a topic.
#[derive(Debug)]
pub(crate) struct Topic {
    pub(crate) name: Str,
    pub(crate) id: Uuid,
    /// The leader of each partition, -1 if there is none.
    pub(crate) leaders: Vec<i32>,
    is_led: bool,
    heard: Instant,
}

impl Topic {
    pub(crate) fn new(name: Str, id: Uuid, leaders: Vec<i32>, heard: Instant) -> Self {
        let is_led = leaders.iter().any(|leader| *leader >= 0);
        Self { name, id, leaders, is_led, heard }
    }

    /// Returns whether a partition can get records now. If no partition can, this is true for all.
    pub(crate) fn is_available(&self, partition: i32) -> bool {
        let leader = usize::try_from(partition).ok().and_then(|at| self.leaders.get(at));
        leader.is_some_and(|leader| *leader >= 0 || !self.is_led)
    }

    /// Returns the partitions that can get records now; all of them if none can.
    pub(crate) fn available(&self) -> Vec<i32> {
        let all = || 0..self.leaders.len() as i32;
        let led: Vec<i32> = all().filter(|index| self.leaders[*index as usize] >= 0).collect();
        if led.is_empty() { all().collect() } else { led }
    }
}

/// The known topics. Others are requested when they are needed.
#[derive(Debug)]
pub(crate) struct Topics {
    may_create: bool,
    known: Mutex<HashMap<Str, Arc<Topic>>>,
}

impl Topics {
    pub(crate) fn new(may_create: bool) -> Self {
        Self { may_create, known: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Str, Arc<Topic>>> {
        self.known.lock()
    }

    /// Makes the next batch of a topic look up its leader.
    pub(crate) fn forget(&self, name: &Str) {
        self.lock().remove(name);
    }

    /// Returns a topic if its state is not older than `age_max`.
    pub(crate) fn known(&self, name: &Str, age_max: Duration, now: Instant) -> Option<Arc<Topic>> {
        let known = self.lock().get(name).map(Arc::clone);
        known.filter(|topic| now.duration_since(topic.heard) < age_max)
    }

    /// Returns a topic whose state is not older than `age_max`.
    pub(crate) async fn get(
        &self,
        cluster: &Cluster,
        name: &Str,
        age_max: Duration,
    ) -> Result<Arc<Topic>, Error> {
        let now = cluster.env().now();
        if let Some(topic) = self.known(name, age_max, now) {
            return Ok(topic);
        }
        let asked = std::slice::from_ref(name);
        let response = cluster.metadata_creating(Some(asked), self.may_create).await?;
        let unknown = || Error::refused(ErrorCode::UnknownTopicOrPartition.code(), None);
        let found = response.topics.into_iter().next().ok_or_else(unknown)?;
        check(found.error_code, None)?;
        let mut partitions = found.partitions;
        partitions.shared_sort_by_key(|partition| partition.partition_index);
        let in_order = partitions.iter().enumerate().all(|(at, p)| p.partition_index == at as i32);
        if partitions.is_empty() || !in_order {
            return Err(Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
        }
        let leaders = partitions.iter().map(|partition| partition.leader_id).collect();
        // The name is copied, because it must outlive the memory of the response.
        let topic = Arc::new(Topic::new(name.detach(), found.topic_id, leaders, now));
        self.lock().insert(topic.name.clone(), Arc::clone(&topic));
        Ok(topic)
    }
}
