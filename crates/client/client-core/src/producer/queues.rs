//! The partition queues of a producer, and their tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use env::Task;
use parking_lot::{Mutex, MutexGuard};
use wire::Str;

use super::Shared;
use super::partition_queue::PartitionQueue;

type ByPartition = BTreeMap<(i32, Str), (Arc<PartitionQueue>, Task<()>)>;

#[derive(Default)]
pub(super) struct Queues {
    queues: Mutex<ByPartition>,
    is_closed: AtomicBool,
}

impl Queues {
    fn lock(&self) -> MutexGuard<'_, ByPartition> {
        self.queues.lock()
    }

    pub(super) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Returns the queue of a partition if it has ever had a record.
    pub(super) fn get(&self, topic: &Str, partition: i32) -> Option<Arc<PartitionQueue>> {
        self.lock().get(&(partition, topic.clone())).map(|(queue, _)| Arc::clone(queue))
    }

    /// Returns the queue of a partition, and starts it if necessary.
    pub(super) fn open(shared: &Arc<Shared>, topic: &Str, partition: i32) -> Arc<PartitionQueue> {
        let mut queues = shared.queues.lock();
        let (queue, _) = queues.entry((partition, topic.clone())).or_insert_with(|| {
            let queue =
                Arc::new(PartitionQueue::new(topic.clone(), partition, shared.config.batch_size));
            let run = Arc::clone(&queue).run(Arc::clone(shared));
            (queue, shared.cluster.env().spawn("producer", Box::pin(run)))
        });
        Arc::clone(queue)
    }

    /// Sends all waiting batches without lingering.
    pub(super) fn hurry(&self) {
        self.lock().values().for_each(|(queue, _)| queue.hurry());
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Ends all tasks and fails the waiting batches.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        std::mem::take(&mut *self.lock()).values().for_each(|(_, task)| task.abort());
    }
}
