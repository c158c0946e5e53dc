//! Reads the committed records of a topic that nobody writes to.

use std::time::Duration;

use wire::{ErrorCode, Str};

use crate::{
    Admin, CallFuture, ConsumedRecord, Consumer, ConsumerConfig, Error, Isolation, OffsetReset,
    Partitions,
};

const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Twice the default of `transaction.timeout.ms`.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
const RECORDS_PER_READ: usize = 50_000;

/// Looks up a value of `wire::offset_spec` in all partitions. The results are by index.
pub(super) fn offsets<'a>(admin: &'a Admin, topic: &'a Str, spec: i64) -> CallFuture<'a, Vec<i64>> {
    Box::pin(admin.cluster().retrying(move || async move {
        let found = admin.cluster().partitions(topic, false).await?;
        let all: Vec<_> = found.iter().map(|it| (topic.clone(), it.partition_index)).collect();
        admin.offsets(all, spec, false).await?.into_values().collect::<Result<Vec<i64>, Error>>()
    }))
}

pub(super) struct Reader<'a> {
    admin: &'a Admin,
    consumer: Consumer,
    /// The end offsets of the unfinished partitions.
    ends: Partitions<i64>,
}

impl<'a> Reader<'a> {
    /// The offsets are by partition index. A start may be below the log start offset.
    pub(super) fn new(admin: &'a Admin, topic: &Str, starts: &[i64], ends: &[i64]) -> Self {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: Isolation::ReadCommitted,
            may_create_topics: false,
            poll_records_max: RECORDS_PER_READ,
            fetch_wait_max: POLL_TIMEOUT / 4,
            ..ConsumerConfig::default()
        };
        let consumer = Consumer::new(admin.cluster(), config);
        let mut reader = Self { admin, consumer, ends: Partitions::new() };
        for (index, (start, end)) in (0..).zip(starts.iter().zip(ends)) {
            if start < end {
                let at = (topic.clone(), index);
                reader.consumer.add_partitions(std::slice::from_ref(&at));
                reader.consumer.seek(&at, *start);
                reader.ends.insert(at, *end);
            }
        }
        reader
    }

    /// Skips the rest of a record's partition.
    pub(super) fn finish(&mut self, record: &ConsumedRecord) {
        let at = (record.topic.clone(), record.partition);
        self.consumer.release(&at);
        self.ends.remove(&at);
    }

    /// Returns `None` at the end of all partitions.
    pub(super) async fn read(&mut self) -> Result<Option<Vec<ConsumedRecord>>, Error> {
        let env = self.admin.cluster().env();
        let deadline = env.now() + STALL_TIMEOUT;
        loop {
            self.ends.retain(|at, end| self.consumer.position(at) < Some(*end));
            let Some((topic, index)) = self.ends.keys().next() else { return Ok(None) };
            if env.now() >= deadline {
                let message = format!("{topic}-{index} is offline or has an open transaction");
                return Err(Error::Refused { code: ErrorCode::RequestTimedOut, message });
            }
            let records = self.consumer.poll_progress(POLL_TIMEOUT).await?;
            if !records.is_empty() {
                return Ok(Some(records));
            }
        }
    }
}
