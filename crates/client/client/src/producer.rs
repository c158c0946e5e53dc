//! The producer.

use std::future::IntoFuture;
use std::pin::Pin;

use crate::config::Config;
use crate::error::Error;
use crate::offsets::{self, GroupMetadata, Offsets};
use crate::record::ProducerRecord;

/// Sends records in batches, by default idempotently: each is stored once, in the order of the
/// [`send`](Self::send) calls for its partition. Tasks may share it.
///
/// Dropping it gives up the records that still wait: call [`close`](Self::close).
pub struct Producer(client_core::Producer);

// These traits are part of the API, and the locks inside do not implement them.
impl std::panic::UnwindSafe for Producer {}
impl std::panic::RefUnwindSafe for Producer {}

/// Where a record was stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordMetadata {
    /// The index of the partition.
    pub partition: i32,
    /// `None` if the broker did not tell it, as with `acks=0`.
    pub offset: Option<i64>,
}

/// Await it for the result of a record. Dropping it does not cancel the record.
#[derive(Debug)]
pub struct Delivery(client_core::Delivery);

impl IntoFuture for Delivery {
    type Output = Result<RecordMetadata, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let stored = self.0.settled().await.map_err(|error| Error::of((*error).clone()))?;
            Ok(RecordMetadata { partition: stored.partition, offset: stored.offset })
        })
    }
}

impl Producer {
    /// Creates a producer. It connects with the first call.
    ///
    /// # Errors
    /// A property is unknown or invalid, or the caller is not inside a Tokio runtime.
    pub fn new(config: &Config) -> Result<Self, Error> {
        let (cluster, config) = config.producer()?;
        Ok(Self(client_core::Producer::new(&cluster, config)))
    }

    /// Adds a record to its batch. Waits only for metadata and memory, for at most `max.block.ms`.
    ///
    /// # Errors
    /// The record is too large, its timestamp is negative, its topic or partition does not exist,
    /// or the buffer stays full.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, Error> {
        if let Some(timestamp @ ..0) = record.0.timestamp {
            return Err(Error::invalid(format!("the timestamp {timestamp} is negative")));
        }
        self.0.send(record.0).await.map(Delivery).map_err(Error::of)
    }

    /// Sends all waiting records, and waits for their results.
    ///
    /// # Errors
    /// Why the first record since the last flush was given up.
    pub async fn flush(&self) -> Result<(), Error> {
        self.0.flush().await;
        self.0.take_failure().map_or(Ok(()), |error| Err(Error::of(error)))
    }

    /// Flushes, and ends the producer.
    ///
    /// # Errors
    /// The same as [`flush`](Self::flush).
    pub async fn close(self) -> Result<(), Error> {
        self.flush().await
    }

    /// Takes over `transactional.id`: fences its former producer, and aborts an open transaction.
    ///
    /// # Errors
    /// There is no `transactional.id`, or the coordinator refuses the request.
    pub async fn init_transactions(&self) -> Result<(), Error> {
        self.0.init_transactions().await.map_err(Error::of)
    }

    /// Begins a transaction, which has all records that are sent from now on.
    ///
    /// # Errors
    /// One is open, or [`init_transactions`](Self::init_transactions) was not called.
    pub fn begin_transaction(&self) -> Result<(), Error> {
        self.0.begin_transaction().map_err(Error::of)
    }

    /// Adds a consumer's offsets to the transaction, so that they are committed with its records.
    ///
    /// # Errors
    /// No transaction is open, or the member or the producer is fenced. Abort the transaction.
    pub async fn send_offsets_to_transaction(
        &self,
        offsets: &Offsets,
        member: &GroupMetadata,
    ) -> Result<(), Error> {
        let offsets = offsets::to_core(offsets);
        self.0.send_offsets_to_transaction(&offsets, &member.0).await.map_err(Error::of)
    }

    /// Delivers the records of the transaction, and commits it.
    ///
    /// # Errors
    /// A record was given up, or the coordinator refuses the commit. Unless the error is retriable,
    /// abort the transaction.
    pub async fn commit_transaction(&self) -> Result<(), Error> {
        self.0.flush_checked().await.map_err(Error::of)?;
        self.0.commit_transaction().await.map_err(Error::of)
    }

    /// Aborts the transaction. Consumers with `read_committed` never get its records.
    ///
    /// # Errors
    /// The producer is fenced, or the coordinator cannot be reached.
    pub async fn abort_transaction(&self) -> Result<(), Error> {
        self.0.abort_transaction().await.map_err(Error::of)
    }
}
