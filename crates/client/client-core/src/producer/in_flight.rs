//! The delivery of one batch, with its retries.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use env::Instant;
use records::{
    BatchBuilder, BatchView, Producer as ProducerStamp, StampedBatch, increment_sequence,
};
use wire::ErrorCode;

use super::Shared;
use super::outbox::Sent;
use super::partition_queue::{Memory, PartitionQueue, Pending, PendingResult};
use super::sequence::Sequence;
use crate::error::Error;
use crate::retry_log::RetryLog;

/// A batch that is being delivered.
pub(super) struct InFlightBatch {
    /// The batch until it is built, when it gets the producer id.
    builder: Option<BatchBuilder>,
    stamp: ProducerStamp,
    /// The encoded batch.
    batch: Bytes,
    /// The number of records.
    count: i32,
    result: PendingResult,
    since: Instant,
    memory: Memory,
    state: State,
}

struct Half {
    stamp: ProducerStamp,
    count: i32,
    batch: Bytes,
}

enum State {
    Sent(Sent),
    Done(Result<i64, Error>),
    /// The result was returned already.
    Over,
}

impl InFlightBatch {
    pub(super) fn new(pending: Pending) -> Self {
        let Pending { builder, result, since, memory } = pending;
        Self {
            count: builder.record_count(),
            builder: Some(builder),
            stamp: ProducerStamp::NONE,
            batch: Bytes::new(),
            result,
            since,
            memory,
            state: State::Over,
        }
    }

    pub(super) fn stamp(&self) -> ProducerStamp {
        self.stamp
    }

    /// Sends the batch. If this fails, [`InFlightBatch::finish`] returns the error.
    pub(super) async fn send(
        &mut self,
        queue: &PartitionQueue,
        shared: &Shared,
        sequence: &mut Sequence,
    ) {
        self.state = match self.try_to_send((queue, shared, sequence), false).await {
            Ok(state) => state,
            Err(error) => State::Done(Err(error)),
        };
    }

    async fn try_to_send(
        &mut self,
        (queue, shared, sequence): (&PartitionQueue, &Shared, &mut Sequence),
        afresh: bool,
    ) -> Result<State, Error> {
        if self.builder.is_some() {
            self.stamp = sequence.stamp(shared).await?;
        }
        if let Some(mut builder) = self.builder.take() {
            sequence.advance(self.count);
            if shared.is_in_transaction() {
                builder = builder.transactional();
            }
            self.batch = builder.producer(self.stamp).build();
        }
        let sent = send(queue, shared, self.batch.clone(), afresh).await?;
        sequence.sent_to(sent.topic_id());
        Ok(State::Sent(sent))
    }

    /// Waits for the result of the batch. The future can be dropped while it waits.
    pub(super) async fn finish(&mut self) -> Result<i64, Error> {
        if let State::Sent(sent) = &self.state {
            let mut result = sent.wait().await;
            if let Err(Error::Abandoned { is_in_doubt, .. }) = &mut result {
                *is_in_doubt = true;
            }
            self.state = State::Done(result);
        }
        match std::mem::replace(&mut self.state, State::Over) {
            State::Done(result) => result,
            State::Sent(_) | State::Over => Err(Error::Closed),
        }
    }

    /// Reports the result to all callers that wait for a record of the batch.
    pub(super) fn settle(
        self,
        (queue, shared): (&PartitionQueue, &Shared),
        result: Result<i64, Error>,
    ) {
        let Self { count, batch, result: callers, memory, .. } = self;
        shared.stats.settled(result.is_ok(), count, batch.len());
        match &result {
            Ok(base_offset) => queue.acknowledged(*base_offset, count),
            Err(error) => _ = shared.failure().get_or_insert_with(|| queue.locate(error)),
        }
        callers.result.set(shared.cluster.env().now(), result.map_err(Arc::new));
        shared.settled(memory);
    }

    /// Encodes the two halves of a batch that is too large, with the sequence numbers that their
    /// records have, and makes the queue's next batches as small.
    fn halves(&self, queue: &PartitionQueue, shared: &Shared) -> Option<[Half; 2]> {
        let records = BatchView::first(&self.batch).ok()??.records(usize::MAX).ok()?;
        let (mut records, middle) = (records.iter(), self.count / 2);
        let mut half = |first: i32, count: i32| {
            let mut stamp = self.stamp;
            if shared.config.idempotent {
                stamp.base_sequence = increment_sequence(stamp.base_sequence, first);
            }
            let mut builder = BatchBuilder::new(0).codec(shared.config.codec).producer(stamp);
            if shared.is_in_transaction() {
                builder = builder.transactional();
            }
            for offset in 0..count {
                builder.push_view(offset.into(), &records.next()?.ok()?);
            }
            Some((builder.size(), Half { stamp, count, batch: builder.build() }))
        };
        let (first, rest) = (half(0, middle)?, half(middle, self.count - middle)?);
        queue.limit_batches((first.0 + rest.0) / 2);
        Some([first.1, rest.1])
    }

    /// The second half keeps the memory, since it is settled last.
    fn split(self, [first, rest]: [Half; 2], shared: &Shared) -> [Self; 2] {
        shared.unsettled.fetch_add(1, Ordering::AcqRel);
        let (since, [first_result, rest_result]) = (self.since, self.result.split(first.count));
        let part = |Half { stamp, count, batch }, result, memory| Self {
            builder: None,
            stamp,
            batch,
            count,
            result,
            since,
            memory,
            state: State::Over,
        };
        [part(first, first_result, Memory::default()), part(rest, rest_result, self.memory)]
    }
}

/// Handles a failed batch: waits for the batches after it, and then sends all missing ones again,
/// one after the other. Those that are too large for their topic are split.
pub(super) struct FailedBatches<'a> {
    pub(super) queue: &'a PartitionQueue,
    pub(super) shared: &'a Shared,
    pub(super) batches: &'a mut VecDeque<InFlightBatch>,
}

impl FailedBatches<'_> {
    /// `error` is the failure of the first batch.
    pub(super) async fn in_order(self, error: Error, sequence: &mut Sequence) {
        let Self { queue, shared, batches } = self;
        // `None` for a half that was not sent yet.
        let mut results = VecDeque::from([Some(Err(error))]);
        for in_flight in batches.iter_mut().skip(1) {
            results.push_back(Some(in_flight.finish().await));
        }
        let mut is_behind = false;
        while let (Some(mut in_flight), Some(result)) = (batches.pop_front(), results.pop_front()) {
            let result = match result {
                Some(Ok(base_offset)) => Ok(base_offset),
                failed => {
                    let failure = (failed.and_then(Result::err), is_behind);
                    is_behind = true;
                    in_flight.persist((queue, shared), sequence, failure).await
                }
            };
            match &result {
                Ok(_) => sequence.acknowledged(in_flight.stamp),
                Err(error) => {
                    if is_split_after(error, shared)
                        && in_flight.count > 1
                        && let Some(halves) = in_flight.halves(queue, shared)
                    {
                        for half in in_flight.split(halves, shared).into_iter().rev() {
                            batches.push_front(half);
                            results.push_front(None);
                        }
                        continue;
                    }
                    sequence.break_off(shared, error);
                }
            }
            in_flight.settle((queue, shared), result);
        }
    }
}

fn is_split_after(error: &Error, shared: &Shared) -> bool {
    let is_invalid =
        has_code(error, ErrorCode::InvalidRecord) || has_code(error, ErrorCode::InvalidTimestamp);
    has_code(error, ErrorCode::MessageTooLarge)
        || is_invalid && shared.config.isolates_invalid_records
}

fn has_code(error: &Error, expected: ErrorCode) -> bool {
    matches!(error, Error::Refused { code, .. } if *code == expected)
}

impl InFlightBatch {
    /// Tries until the batch is delivered, the error is permanent, or the delivery times out.
    /// Returns the offset of the first record, -1 if unknown. Without an error, the batch is not in
    /// the log.
    async fn persist(
        &mut self,
        (queue, shared): (&PartitionQueue, &Shared),
        sequence: &mut Sequence,
        (mut failure, mut is_behind): (Option<Error>, bool),
    ) -> Result<i64, Error> {
        let (config, env) = (&shared.config, shared.cluster.env());
        let deadline = self.since + config.delivery_timeout;
        let (mut tries, mut log, mut may_be_stored) = (0, RetryLog::default(), false);
        loop {
            may_be_stored |= failure.as_ref().is_some_and(Error::may_pass);
            // The previous batch was missing, so the broker rejected this one. But a restarted
            // broker also rejects a stored batch (kafka-semantics 35), which a new sequence would
            // duplicate.
            let may_overtake =
                is_behind && config.idempotent && !(may_be_stored && sequence.has_left(self.stamp));
            let is_out_of_order = |it: &Error| has_code(it, ErrorCode::OutOfOrderSequenceNumber);
            let is_unstored = failure.as_ref().is_some_and(is_out_of_order)
                && (shared.transaction.is_none() && sequence.end_if_interrupted(self.stamp)
                    || may_overtake);
            match failure.filter(|_| !is_unstored) {
                None => {
                    is_behind = false;
                    self.follow(shared, sequence).await?;
                }
                Some(error) if !error.may_pass() => return Err(error),
                Some(error) if tries >= config.retries_max => {
                    // Without retries, nothing else would find a new leader.
                    shared.topics.forget(&queue.topic);
                    return Err(error);
                }
                Some(error) if env.now() + config.retry_backoff >= deadline => {
                    let timeout_ms = config.delivery_timeout.as_millis() as u64;
                    return Err(Error::Expired { timeout_ms, last: error.to_string() });
                }
                Some(error) => {
                    let PartitionQueue { topic, partition, .. } = queue;
                    log.failed(env.now(), format_args!("writing to {topic}-{partition}: {error}"));
                    if !config.idempotent && error.is_in_doubt() {
                        tracing::warn!(
                            "sending a batch to {topic}-{partition} again, which may duplicate it \
                             without enable.idempotence: {error}"
                        );
                    }
                    *shared.retried() = Some(queue.locate(&error));
                    // The batch before this one has waited for the same failure.
                    if !is_behind || tries > 0 {
                        env.sleep(config.retry_backoff).await;
                    }
                    tries += 1;
                    shared.stats.retried();
                }
            }
            let sent = self.try_to_send((queue, shared, sequence), tries > 0).await;
            self.state = sent.unwrap_or_else(|error| State::Done(Err(error)));
            match self.finish().await {
                Ok(base_offset) => return Ok(base_offset),
                Err(again) => failure = Some(again),
            }
        }
    }

    /// Moves the batch to a new sequence if a batch before it failed permanently.
    async fn follow(&mut self, shared: &Shared, sequence: &mut Sequence) -> Result<(), Error> {
        if shared.config.idempotent && sequence.has_left(self.stamp) {
            self.stamp = sequence.stamp(shared).await?;
            sequence.advance(self.count);
            if let Ok(Some(mut batch)) = StampedBatch::new(&self.batch) {
                batch.stamp_producer(self.stamp);
                self.batch = batch.to_bytes();
            }
        }
        Ok(())
    }
}

async fn send(
    queue: &PartitionQueue,
    shared: &Shared,
    batch: Bytes,
    afresh: bool,
) -> Result<Sent, Error> {
    let (config, cluster) = (&shared.config, &shared.cluster);
    let age_max = if afresh { std::time::Duration::ZERO } else { config.metadata_age_max };
    let topic = shared.topics.get(cluster, &queue.topic, age_max).await?;
    let Some(&leader) = topic.leaders.get(queue.partition as usize) else {
        // Retriable, because a broker may not know of a new partition yet.
        let message = "the partition no longer exists: its topic was deleted, and created \
                       again with fewer partitions";
        return Err(Error::refused(ErrorCode::UnknownTopicOrPartition.code(), Some(message)));
    };
    if leader < 0 {
        return Err(Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
    }
    let connection = cluster.leader(leader, vec![(queue.topic.clone(), queue.partition)]).await?;
    if let Some(transaction) = &shared.transaction {
        transaction.enlist(shared, (&queue.topic, queue.partition), &connection).await?;
    }
    if let Some(lease) = &shared.lease {
        lease.wait().await?;
    }
    let to = (leader, &connection);
    shared.outbox.send(shared, to, (topic, queue.partition), batch).await
}
