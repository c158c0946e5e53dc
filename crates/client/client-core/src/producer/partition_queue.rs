//! The queue of one partition. Records wait here for their batch. Several batches can be sent at a
//! time, and their order stays the same after retries.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use env::Instant;
use parking_lot::{Mutex, MutexGuard};
use records::BatchBuilder;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use wire::Str;

use super::Shared;
use super::identity::Identity;
use super::in_flight::{FailedBatches, InFlightBatch};
use super::record::{BatchResult, Delivery};
use super::sequence::Sequence;
use crate::error::Error;

/// The maximum size of a record in a batch, without its key, value and headers.
pub(super) const RECORD_OVERHEAD_MAX: usize = 21;

/// A batch that is being filled or waits to be sent.
pub(super) struct Pending {
    pub(super) builder: BatchBuilder,
    pub(super) result: PendingResult,
    pub(super) since: Instant,
    pub(super) memory: Memory,
}

/// The part of `buffer.memory` that a batch uses.
#[derive(Default)]
pub(super) struct Memory {
    /// For the records of `Producer::send`, which waits for it.
    pub(super) permit: Option<OwnedSemaphorePermit>,
    /// In bytes, if a `TopicWriter` has added records.
    pub(super) written: usize,
}

/// The result of a batch that callers wait for. If it is dropped without a result, they get an
/// error.
pub(super) struct PendingResult {
    pub(super) result: Arc<BatchResult>,
    since: Instant,
}

impl PendingResult {
    pub(super) fn split(self, count: i32) -> [Self; 2] {
        self.result.split(count).map(|result| Self { result, since: self.since })
    }
}

impl Drop for PendingResult {
    fn drop(&mut self) {
        self.result.set(self.since, Err(Arc::new(Error::Closed)));
    }
}

struct Queue {
    batches: VecDeque<Pending>,
    /// `batch.size`, or less if the topic does not accept such batches.
    batch_size: usize,
    /// True while the producer flushes or closes, so that batches do not linger.
    hurry: bool,
    claim: Option<Identity>,
    /// True until the queue's task has begun to use `claim`.
    is_claim_new: bool,
}

/// The queue of one partition.
pub(super) struct PartitionQueue {
    pub(super) topic: Str,
    pub(super) partition: i32,
    queue: Mutex<Queue>,
    wake: Notify,
    last_offset: AtomicI64,
}

impl PartitionQueue {
    pub(super) fn new(topic: Str, partition: i32, batch_size: usize) -> Self {
        Self {
            topic,
            partition,
            queue: Mutex::new(Queue {
                batches: VecDeque::new(),
                batch_size,
                hurry: false,
                claim: None,
                is_claim_new: false,
            }),
            wake: Notify::new(),
            last_offset: AtomicI64::new(-1),
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    /// Sends the waiting batches without lingering.
    pub(super) fn hurry(&self) {
        let mut queue = self.queue();
        if !queue.batches.is_empty() {
            queue.hurry = true;
            self.wake.notify_one();
        }
    }

    pub(super) fn set_claim(&self, claim: Option<Identity>) {
        let mut queue = self.queue();
        queue.claim = claim;
        queue.is_claim_new = true;
    }

    /// Changes to the sequence of a new claim. That of the producer's own id waits in `own`, because
    /// the partition remembers where it has to continue.
    fn follow_claim(&self, sequence: &mut Sequence, own: &mut Option<Sequence>) {
        let mut queue = self.queue();
        if !std::mem::take(&mut queue.is_claim_new) {
            return;
        }
        if let Some(own) = own.take() {
            *sequence = own;
        }
        *own = queue.claim.map(|claim| std::mem::replace(sequence, Sequence::claimed(claim)));
    }

    /// Keeps new batches of several records within this size.
    pub(super) fn limit_batches(&self, size: usize) {
        let mut queue = self.queue();
        queue.batch_size = queue.batch_size.min(size);
    }

    /// Names the partition in an error, for callers that have no record to identify it.
    pub(super) fn locate(&self, error: &Error) -> Error {
        let at = format!("{}-{}", self.topic, self.partition);
        match error.clone() {
            Error::Refused { code, message } => {
                Error::Refused { code, message: format!("cannot write to {at}: {message}") }
            }
            Error::Expired { timeout_ms, last } => {
                Error::Expired { timeout_ms, last: format!("cannot write to {at}: {last}") }
            }
            other => other,
        }
    }

    /// Lets `write` add a record of at most `size` bytes, whose memory is reserved.
    pub(super) fn push(
        &self,
        shared: &Shared,
        size: usize,
        permit: OwnedSemaphorePermit,
        write: impl FnOnce(&mut BatchBuilder),
    ) -> Delivery {
        self.append(shared, size, |batch, _| {
            let at = batch.builder.record_count();
            write(&mut batch.builder);
            match &mut batch.memory.permit {
                Some(held) => held.merge(permit),
                none => *none = Some(permit),
            }
            Delivery { result: Arc::clone(&batch.result.result), at }
        })
    }

    /// Lets `write` add a record of at most `size` bytes. Its whole batch counts as written memory.
    pub(super) fn write<T>(
        &self,
        shared: &Shared,
        size: usize,
        write: impl FnOnce(&mut Pending) -> T,
    ) -> T {
        self.append(shared, size, |batch, batch_size| {
            if batch.memory.written == 0 {
                batch.memory.written = size.max(batch_size);
                shared.written.fetch_add(batch.memory.written, Ordering::AcqRel);
            }
            write(batch)
        })
    }

    /// Calls `add` with the last batch if it has room for `size` bytes, or else with a new one.
    /// It also gets the size of a full batch.
    fn append<T>(
        &self,
        shared: &Shared,
        size: usize,
        add: impl FnOnce(&mut Pending, usize) -> T,
    ) -> T {
        let mut queue = self.queue();
        let batch_size = queue.batch_size;
        if let Some(last) = queue.batches.back_mut()
            && last.builder.size() + size <= batch_size
        {
            let added = add(last, batch_size);
            if last.builder.size() >= batch_size {
                self.wake.notify_one();
            }
            return added;
        }
        let mut builder = BatchBuilder::new(0).codec(shared.config.codec);
        // The last batch lingers until it is full.
        if !queue.batches.is_empty() {
            builder.reserve(batch_size);
        }
        let since = shared.cluster.env().now();
        let result = Arc::new(BatchResult::new(self.topic.clone(), self.partition));
        let result = PendingResult { result, since };
        let mut batch = Pending { builder, result, since, memory: Memory::default() };
        let added = add(&mut batch, batch_size);
        shared.unsettled.fetch_add(1, Ordering::AcqRel);
        queue.batches.push_back(batch);
        self.wake.notify_one();
        added
    }

    /// Records a delivered batch. `base_offset` is -1 if the leader did not return it.
    pub(super) fn acknowledged(&self, base_offset: i64, count: i32) {
        if base_offset >= 0 {
            self.last_offset.store(base_offset + i64::from(count) - 1, Ordering::Release);
        }
    }

    /// Returns the highest offset that the leader has acknowledged.
    pub(super) fn last_offset(&self) -> Option<i64> {
        Some(self.last_offset.load(Ordering::Acquire)).filter(|offset| *offset >= 0)
    }

    /// Waits for a batch that is due and removes it from the queue. The future can be dropped while
    /// it waits.
    async fn next(&self, shared: &Shared) -> Pending {
        loop {
            let env = shared.cluster.env();
            let due = {
                let mut queue = self.queue();
                let (waiting, hurry) = (queue.batches.len(), queue.hurry);
                let front = queue.batches.front();
                let due = front.map(|front| {
                    let full = front.builder.size() >= queue.batch_size;
                    if hurry || full || waiting > 1 {
                        front.since
                    } else {
                        front.since + shared.config.linger
                    }
                });
                if due.is_some_and(|due| due <= env.now()) {
                    if waiting == 1 {
                        queue.hurry = false;
                    }
                    if let Some(pending) = queue.batches.pop_front() {
                        return pending;
                    }
                }
                due
            };
            match due {
                None => self.wake.notified().await,
                Some(due) => tokio::select! {
                    biased;
                    () = self.wake.notified() => {}
                    () = env.sleep_until(due) => {}
                },
            }
        }
    }

    /// Delivers batches as long as the producer exists.
    pub(super) async fn run(self: Arc<Self>, shared: Arc<Shared>) {
        enum Event {
            Due(Pending),
            Done(Result<i64, Error>),
        }
        let mut sequence = Sequence::default();
        let mut own_sequence = None;
        let mut in_flight: VecDeque<InFlightBatch> = VecDeque::new();
        loop {
            let room =
                in_flight.len() < shared.config.in_flight_max && sequence.may_pipeline(&shared);
            let event = match in_flight.front_mut() {
                None => Event::Due(self.next(&shared).await),
                Some(first) if !room => Event::Done(first.finish().await),
                Some(first) => tokio::select! {
                    biased;
                    done = first.finish() => Event::Done(done),
                    pending = self.next(&shared) => Event::Due(pending),
                },
            };
            match event {
                Event::Due(pending) => {
                    if in_flight.is_empty() {
                        self.follow_claim(&mut sequence, &mut own_sequence);
                    }
                    let mut batch = InFlightBatch::new(pending);
                    Box::pin(batch.send(&self, &shared, &mut sequence)).await;
                    in_flight.push_back(batch);
                }
                Event::Done(Ok(base_offset)) => {
                    if let Some(batch) = in_flight.pop_front() {
                        sequence.acknowledged(batch.stamp());
                        batch.settle((&self, &shared), Ok(base_offset));
                    }
                }
                Event::Done(Err(error)) => {
                    let failed =
                        FailedBatches { queue: &self, shared: &shared, batches: &mut in_flight };
                    Box::pin(failed.in_order(error, &mut sequence)).await;
                }
            }
        }
    }
}
