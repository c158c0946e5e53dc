//! Code shared by this broker's coordinators. Shards are loaded and unloaded as partition
//! leadership changes (kafka-semantics 110).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use coordination::{Coordinator, Error, Linger, Settings, ShardLog, Status};
use coordinator::{Call, Shard};
use metadata::{Image, Update};
use records::Compression;
use wire::Str;

use crate::replica_log::ReplicaLog;
use crate::state::Broker;

/// Builds a coordinator's settings from raw config values.
pub(crate) fn settings(
    write_timeout_ms: i32,
    append_linger_ms: i32,
    load_buffer_size: i32,
    compression_codec: i32,
) -> Settings {
    let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let codec = u8::try_from(compression_codec).ok();
    Settings {
        write_timeout: millis(write_timeout_ms),
        linger: match append_linger_ms {
            ..0 => Linger::WhileBusy,
            ms => Linger::For(millis(ms)),
        },
        load_buffer_bytes: usize::try_from(load_buffer_size).unwrap_or(0),
        compression: codec
            .and_then(|id| Compression::from_id(id).ok())
            .unwrap_or(Compression::None),
        ..Settings::default()
    }
}

/// Groups `keys` by shard and calls each shard once. Returns each shard's keys and result.
pub(crate) async fn call_shards<C: Call>(
    coordinator: &Coordinator<C::Shard>,
    keys: impl IntoIterator<Item = Str>,
    request: impl Fn(Vec<Str>) -> C,
) -> Vec<(Vec<Str>, Result<C::Answer, Error>)> {
    let mut by_partition: BTreeMap<i32, Vec<Str>> = BTreeMap::new();
    for key in keys {
        by_partition.entry(coordinator.partition_for(&key)).or_default().push(key);
    }
    let asked = by_partition.into_iter().map(|(partition, keys)| {
        let answer = coordinator.call_shard(partition, request(keys.clone()));
        (keys, answer)
    });
    let asked: Vec<_> = asked.collect();
    let mut answers = Vec::with_capacity(asked.len());
    for (keys, answer) in asked {
        answers.push((keys, answer.await));
    }
    answers
}

/// Counts the partitions whose shard has failed, or never started.
fn count_failed(led: &[i32], shards: &[(i32, Status)]) -> usize {
    let runs = |index: i32| shards.iter().any(|it| it.0 == index && it.1 != Status::Failed);
    led.iter().filter(|index| !runs(**index)).count()
}

impl Broker {
    /// For each coordinator's topic, how many partitions this broker leads without serving them.
    /// ListGroups omits their groups without an error.
    pub(crate) fn failed_shards(&self) -> [(&'static str, usize); 3] {
        [
            self.failed(&self.groups),
            self.failed(&self.transactions),
            self.failed(&self.share_states),
        ]
    }

    fn failed<S: Shard>(&self, coordinator: &Coordinator<S>) -> (&'static str, usize) {
        let image = self.image();
        let Some(topic) = image.topics.by_name(S::TOPIC) else { return (S::TOPIC, 0) };
        let led: Vec<i32> =
            topic.partitions().filter(|it| it.1.leader == self.node_id).map(|it| it.0).collect();
        (S::TOPIC, count_failed(&led, &coordinator.shards()))
    }

    /// Applies a metadata update to the coordinator's shards. The replicas must apply it first.
    pub(crate) fn follow_topic<S: Shard>(&self, coordinator: &Coordinator<S>, update: &Update) {
        let deleted = update.changes.deleted_topics.iter();
        for topic in deleted.filter(|topic| topic.name == *S::TOPIC) {
            for (index, _) in topic.partitions() {
                coordinator.resigned(index, None);
                coordinator.follows(index, None);
            }
        }
        let changed = update.after.topics.id(S::TOPIC);
        if changed.is_some_and(|id| update.changes.topics.contains_key(&id)) {
            self.place_shards(coordinator, &update.after);
        }
    }

    /// Gives the coordinator a shard for each partition that this broker leads in the image, and
    /// a standby for each that it follows.
    pub(crate) fn place_shards<S: Shard>(&self, coordinator: &Coordinator<S>, image: &Image) {
        let Some(topic) = image.topics.by_name(S::TOPIC) else { return };
        coordinator.set_partitions(i32::try_from(topic.partition_count()).unwrap_or(i32::MAX));
        if !self.may_coordinate.load(Ordering::Acquire) {
            return;
        }
        // No standbys in controlled shutdown: they would reload the shards just handed over.
        let stands_by = self.config().node.coordinator_standby_enable
            && image.cluster.broker(self.node_id).is_some_and(|it| !it.in_controlled_shutdown);
        for (index, partition) in topic.partitions() {
            let epoch = partition.leader_epoch;
            let log = self.replicas.get(S::TOPIC, index).map(|replica| -> Arc<dyn ShardLog> {
                Arc::new(ReplicaLog::new(self.env.clone(), replica, epoch))
            });
            if partition.leader != self.node_id {
                coordinator.resigned(index, Some(epoch));
                if stands_by {
                    coordinator.follows(index, log.ok());
                }
                continue;
            }
            match log {
                Ok(log) => coordinator.elected(index, epoch, log),
                Err(error) => tracing::error!(
                    "cannot start the coordinator for {}-{index}: {error}",
                    S::TOPIC
                ),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_led_partition_needs_a_shard_that_loads_or_serves() {
        let loading = Status::Loading { next_offset: 0, log_end_offset: 9 };
        let shards = [(0, Status::Active), (1, loading), (2, Status::Failed)];
        assert_eq!(count_failed(&[0, 1], &shards), 0);
        assert_eq!(count_failed(&[0, 1, 2, 3], &shards), 2);
    }
}
