//! What a restore of removed records needs to know of the queue that lost them.

use std::collections::BTreeMap;

use metadata::Image;
use replication::Partition;
use share::ShareKey;
use wire::{Str, Uuid};

use super::kept::kept;
use crate::share::partition::Access;
use crate::state::Broker;

/// How long the client of a restore has to rewind the queue, before its records count as finished.
const REWIND_MS: i64 = 120_000;

/// The group of each topic that has exactly one queue.
pub(crate) fn sole_queues(image: &Image) -> BTreeMap<Uuid, Str> {
    let (mut queues, mut shared) = (BTreeMap::new(), Vec::new());
    for queue in kept(image) {
        if queues.insert(queue.topic_id, queue.group_id).is_some() {
            shared.push(queue.topic_id);
        }
    }
    for topic_id in shared {
        queues.remove(&topic_id);
    }
    queues
}

/// The queue has finished all records below this offset.
pub(crate) fn queue_offset(broker: &Broker, group_id: &Str, replica: &Partition) -> i64 {
    let (topic_id, partition) = (replica.topic_id(), replica.index());
    let shared = broker.shares.get(&ShareKey { group_id: group_id.clone(), topic_id, partition });
    let log_start = replica.log_start_offset();
    let Some(shared) = shared else { return log_start };
    let Access::Done(offset) = shared.with_queue(broker, |served| served.machine.start_offset())
    else {
        return log_start;
    };
    // A rewind forgets the parked records, so it has to include them.
    let parked = shared.parking.lock().first_from(log_start);
    offset.min(parked.unwrap_or(i64::MAX)).max(log_start)
}

pub(super) fn awaits_rewind(broker: &Broker, key: &ShareKey) -> bool {
    // The log start goes down before the image is published.
    let image = broker.published_image.committed();
    let entry = image.trashed_records.get(key.topic_id, key.partition);
    let restored = entry.and_then(|it| it.restored.as_ref());
    restored.is_some_and(|it| broker.env.clock().wall_ms().saturating_sub(it.time_ms) < REWIND_MS)
}
