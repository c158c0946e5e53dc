//! Sends the records of one commit in a transaction, with bounded memory.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Error, Producer, ProducerConfig, ProducerRecord, TopicWriter, partition_of_key};
use env::Env;
use tokio::sync::oneshot;
use wire::{ErrorCode, Str};

use super::log::Offsets;
use super::outgoing::Stream;
use crate::error::ApiError;

/// The default of `transaction.max.timeout.ms`.
pub(super) const DEFAULT_TIMEOUT_MAX: Duration = Duration::from_mins(15);
/// A large transaction gets a second for so many bytes, beyond the usual timeout.
const BYTES_PER_SECOND: u64 = 256 << 10;
/// The records between two looks at the producer's buffer.
const SLICE_BYTES: usize = 256 << 10;

/// The offsets after a transaction's records, by topic.
pub(super) type Ends = BTreeMap<Str, Offsets>;

pub(super) enum Records {
    Few(Vec<ProducerRecord>),
    Many(Box<Stream>),
}

pub(super) enum Failure {
    Producer(Error),
    /// The records could not be read, or one conflicts with a committed row.
    Statement(ApiError),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Producer(error)
    }
}

/// The writer of one topic.
struct Output {
    writer: TopicWriter,
    /// For each partition that it has written, the last offset of an earlier transaction.
    before: BTreeMap<i32, Option<i64>>,
}

impl Records {
    /// Where they must be sent, if not on the statement's thread.
    pub(super) fn env(&self) -> Option<&Env> {
        match self {
            Self::Few(_) => None,
            Self::Many(stream) => Some(&stream.env),
        }
    }

    /// Returns the timeout of their transaction, if the usual one may be too short.
    pub(super) fn timeout(&self) -> Option<Duration> {
        let Self::Many(stream) = self else { return None };
        let more = Duration::from_secs(1 + stream.bytes / BYTES_PER_SECOND);
        Some(ProducerConfig::default().transaction_timeout + more)
    }

    async fn next(&mut self) -> Result<Option<Vec<ProducerRecord>>, ApiError> {
        match self {
            Self::Few(all) => Ok(Some(std::mem::take(all)).filter(|all| !all.is_empty())),
            Self::Many(stream) => Box::pin(stream.next()).await,
        }
    }
}

/// Gives the next transaction this timeout, or about the longest that the brokers allow, and returns it.
pub(super) async fn extend_timeout(
    producer: &Producer,
    mut timeout: Duration,
) -> Result<Duration, Error> {
    let usual = ProducerConfig::default().transaction_timeout;
    while timeout > usual {
        match producer.set_transaction_timeout(timeout).await {
            Err(Error::Refused { code: ErrorCode::InvalidTransactionTimeout, .. }) => {}
            result => return result.map(|()| timeout),
        }
        let lower = timeout * 2 / 3;
        timeout =
            if timeout > DEFAULT_TIMEOUT_MAX { lower.max(DEFAULT_TIMEOUT_MAX) } else { lower };
    }
    Ok(usual)
}

/// Begins a transaction with these records, and returns the offsets after them.
pub(super) async fn send(
    producer: &Producer,
    env: &Env,
    mut records: Records,
    caller: &oneshot::Sender<()>,
) -> Result<Ends, Failure> {
    producer.begin_transaction()?;
    let mut outputs = BTreeMap::<Str, Output>::new();
    let mut unchecked = 0;
    while let Some(chunk) = records.next().await.map_err(Failure::Statement)? {
        let timestamp = env.clock().wall_ms();
        for ProducerRecord { topic, partition, key, value, headers, .. } in chunk {
            if !outputs.contains_key(&topic) {
                let writer = producer.writer(&topic).await?;
                outputs.insert(topic.clone(), Output { writer, before: BTreeMap::new() });
            }
            let Some(Output { writer, before }) = outputs.get_mut(&topic) else { continue };
            let key = key.as_deref();
            let of_key = || partition_of_key(key.unwrap_or_default(), writer.partition_count());
            let partition = partition.unwrap_or_else(of_key);
            before.entry(partition).or_insert_with(|| writer.last_offset(partition));
            writer.write(Some(partition), timestamp, key, value.as_deref(), &headers)?;
            unchecked += 64 + key.map_or(0, <[u8]>::len) + value.as_deref().map_or(0, <[u8]>::len);
            if unchecked >= SLICE_BYTES {
                unchecked = 0;
                producer.ready().await?;
                if caller.is_closed() {
                    return Err(Error::Closed.into());
                }
            }
        }
    }
    producer.flush_checked().await?;
    if caller.is_closed() {
        return Err(Error::Closed.into());
    }
    let mut ends = Ends::new();
    for (topic, Output { writer, before }) in outputs {
        // A broker does not tell the offset of a batch that it has had before.
        let own = before.into_iter().filter_map(|(partition, earlier)| {
            let last = writer.last_offset(partition).filter(|last| Some(*last) != earlier)?;
            Some((partition, last + 1))
        });
        ends.insert(topic, own.collect());
    }
    Ok(ends)
}
