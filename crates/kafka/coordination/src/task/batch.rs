//! The batch that records of several events share.

use std::sync::Arc;

use bytes::Bytes;
use coordinator::{Error, Shard};
use env::Instant;
use records::{BatchBuilder, NO_SEQUENCE, Producer};
use replica::{TransactionEnd, Verified};

use super::ActiveShard;
use super::uncommitted::{Event, Reply};
use crate::log::LogError;
use crate::message::InTransaction;
use crate::reply::ReplyTo;
use crate::settings::Linger;
use crate::status::Status;

/// The maximum size of a record besides its key and value: lengths, deltas, attributes.
const RECORD_OVERHEAD_MAX: usize = 36;

/// A batch that is not appended yet. Its records are already replayed into the shard.
pub(super) struct OpenBatch<S: Shard> {
    builder: BatchBuilder,
    base_offset: i64,
    transaction: Option<InTransaction>,
    /// When the first record came.
    opened: Instant,
    /// The events that wait for the batch, oldest first.
    pub(super) events: Vec<Event<S>>,
}

pub(super) struct Encoded<R> {
    pub(super) record: R,
    pub(super) key: Bytes,
    pub(super) value: Option<Bytes>,
}

impl<R> Encoded<R> {
    fn size_max(&self) -> usize {
        RECORD_OVERHEAD_MAX + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl<S: Shard> ActiveShard<S> {
    /// Adds an event's records to the open batch: all of them, or as many as fit if they are
    /// divisible. Appends batches that are full.
    pub(super) fn write(
        &mut self,
        records: Vec<Encoded<S::Record>>,
        divisible: bool,
        transaction: Option<InTransaction>,
    ) -> Result<(), Error> {
        if transaction.is_some() {
            // A batch belongs to one transaction, or to none.
            self.append_batch()?;
        }
        let divisible = divisible && transaction.is_none();
        if !divisible {
            self.make_room(records.iter().map(Encoded::size_max).sum(), transaction)?;
        }
        for record in records {
            if divisible {
                self.make_room(record.size_max(), None)?;
            }
            self.add(record);
        }
        Ok(())
    }

    /// Opens a batch unless the open one has room for `size` more bytes.
    fn make_room(&mut self, size: usize, transaction: Option<InTransaction>) -> Result<(), Error> {
        let size_max = self.context.log.max_batch_bytes();
        if self.batch.as_ref().is_some_and(|batch| batch.builder.size() + size > size_max) {
            // If this fails, records that the event's outcome depends on are lost.
            self.append_batch()?;
        }
        if self.batch.is_some() {
            return Ok(());
        }
        let base_offset = self.log_end_offset;
        let mut builder =
            BatchBuilder::new(base_offset).codec(self.context.common.settings.compression);
        if let Some(InTransaction { producer_id, producer_epoch, .. }) = transaction {
            let base_sequence = NO_SEQUENCE;
            builder = builder.transactional().producer(Producer {
                id: producer_id,
                epoch: producer_epoch,
                base_sequence,
            });
        }
        if builder.size() + size > size_max {
            return Err(Error::from(&LogError::TooLarge));
        }
        let opened = self.context.common.env.now();
        let events = Vec::new();
        self.batch = Some(OpenBatch { builder, base_offset, transaction, opened, events });
        Ok(())
    }

    fn add(&mut self, Encoded { record, key, value }: Encoded<S::Record>) {
        let now_ms = self.now_ms();
        if let Some(batch) = &mut self.batch {
            batch.builder.push_key_value(now_ms, Some(&key), value.as_deref());
            let producer_id = batch.transaction.map(|transaction| transaction.producer_id);
            self.shard.replay(self.log_end_offset, producer_id, record, now_ms);
            self.log_end_offset += 1;
        }
    }

    /// Appends the open batch, if there is one.
    pub(super) fn append_batch(&mut self) -> Result<(), Error> {
        let Some(OpenBatch { builder, base_offset, transaction, events, .. }) = self.batch.take()
        else {
            return Ok(());
        };
        let now = self.context.common.env.now();
        let log = Arc::clone(&self.context.log);
        let verified = transaction.map_or_else(Verified::default, |it| it.verified);
        match log.append(self.context.leader_epoch, builder.build(), verified) {
            Ok(offset) if offset == base_offset => {
                for event in events {
                    self.uncommitted.push(self.log_end_offset, now, event);
                }
                self.advance(log.high_watermark());
                Ok(())
            }
            Ok(_) => {
                self.fall_out_of_step();
                self.fail_batch(base_offset, events, Error::NotCoordinator);
                Err(Error::NotCoordinator)
            }
            Err(error) => {
                tracing::warn!(
                    shard = self.context.name,
                    %error,
                    "cannot write a batch of coordinator records"
                );
                self.fail_batch(base_offset, events, Error::from(&error));
                Err(Error::from(&error))
            }
        }
    }

    /// Ends a transaction. The marker comes after everything that was written so far.
    pub(super) fn end_transaction(&mut self, end: &TransactionEnd, reply_to: ReplyTo<()>) {
        // A failure is reported to the batch's events.
        let _ = self.append_batch();
        if self.is_out_of_step {
            return;
        }
        let TransactionEnd { producer_id, marker, .. } = *end;
        let offset = self.log_end_offset;
        self.shard.replay_marker(offset, producer_id, marker.committed);
        let log = Arc::clone(&self.context.log);
        let reply = Reply::TransactionEnded(reply_to);
        match log.append_end(self.context.leader_epoch, end) {
            Ok(appended) if appended == offset => {
                self.log_end_offset = offset + 1;
                let event = Event { reply: Some(reply), after_write: None, timers: Vec::new() };
                self.uncommitted.push(self.log_end_offset, self.context.common.env.now(), event);
                self.advance(log.high_watermark());
            }
            Ok(_) => {
                self.fall_out_of_step();
                self.shard.revert(offset);
                reply.send(Err(Error::NotCoordinator));
            }
            Err(error) => {
                tracing::info!(
                    shard = self.context.name,
                    %error,
                    "cannot write a transaction marker"
                );
                self.shard.revert(offset);
                reply.send(Err(Error::from(&error)));
            }
        }
    }

    /// Stops serving until the shard is reloaded, because its state has diverged from the log.
    fn fall_out_of_step(&mut self) {
        self.is_out_of_step = true;
        self.context.status.set(Status::NOTHING_LOADED);
    }

    /// Fails the events of a lost batch, the newest first, and then rolls back its records.
    fn fail_batch(&mut self, base_offset: i64, events: Vec<Event<S>>, error: Error) {
        let mut decisions = Vec::new();
        for event in events.into_iter().rev() {
            decisions.extend(self.fail(event, error));
        }
        self.shard.revert(base_offset);
        self.log_end_offset = base_offset;
        self.decisions.extend(decisions);
    }

    /// The linger deadline of the open batch.
    pub(super) fn batch_deadline(&self) -> Option<Instant> {
        match (&self.batch, self.context.common.settings.linger) {
            (Some(batch), Linger::For(time)) => Some(batch.opened + time),
            _ => None,
        }
    }
}
