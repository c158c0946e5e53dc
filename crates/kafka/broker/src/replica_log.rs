//! A partition replica as the log of a coordinator's shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordination::{LogError, ShardLog, Wait};
use env::Env;
use records::{StampedBatch, ValidBatch};
use replica::{ProducerError, Refusal, TransactionEnd, Verified};
use replication::{
    AppendError, Awaited, LookupError, Partition, ReadAsk, ReadError, ReadOutcome, Visibility,
};

/// A replica that this broker leads in one leader epoch, or follows.
#[derive(Debug)]
pub(crate) struct ReplicaLog {
    env: Env,
    partition: Arc<Partition>,
    leader_epoch: i32,
}

/// The longest wait for the high watermark before this broker checks whether it still leads. A
/// change of leadership normally wakes the waiter at once.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(3_600);
/// The pause between the reads of a load that has come upon damage.
const DAMAGE_PAUSE: Duration = Duration::from_millis(100);

impl ReplicaLog {
    pub(crate) fn new(env: Env, partition: Arc<Partition>, leader_epoch: i32) -> Self {
        Self { env, partition, leader_epoch }
    }

    /// With `waits`, the read lasts until damage is repaired or given up.
    fn read_in_background(&self, ask: ReadAsk, waits: bool) -> Wait<Result<Bytes, LogError>> {
        let (env, partition) = (self.env.clone(), Arc::clone(&self.partition));
        Box::pin(async move {
            loop {
                let partition = Arc::clone(&partition);
                match env.blocking(move || partition.read(&ask).map(bytes_of)).await {
                    Err(error) if waits && is_damage(&error) => env.sleep(DAMAGE_PAUSE).await,
                    Err(error) => return Err(read_error(&error)),
                    Ok(bytes) => return bytes,
                }
            }
        })
    }
}

impl ShardLog for ReplicaLog {
    fn log_start_offset(&self) -> i64 {
        self.partition.log_start_offset()
    }

    fn log_end_offset(&self) -> i64 {
        self.partition.log_end_offset()
    }

    fn high_watermark(&self) -> i64 {
        self.partition.high_watermark()
    }

    fn generation(&self) -> u64 {
        self.partition.generation()
    }

    fn corrected_wall_ms(&self) -> Option<i64> {
        self.partition.corrected_wall_ms()
    }

    fn max_batch_bytes(&self) -> usize {
        self.partition.settings().produce.max_message_bytes
    }

    fn append(&self, leader_epoch: i32, batch: Bytes, verified: Verified) -> Result<i64, LogError> {
        let invalid = || LogError::Invalid("invalid record batch".to_owned());
        let batch = StampedBatch::new(&batch).ok().flatten().ok_or_else(invalid)?;
        let batch = ValidBatch { batch, log_append_time: -1, may_have_keys: true };
        let now_ms = self.env.clock().wall_ms();
        let appended = self.partition.append_coordinated(batch, leader_epoch, verified, now_ms);
        appended.map(|appended| appended.base_offset).map_err(|error| append_error(&error))
    }

    fn append_end(&self, leader_epoch: i32, end: &TransactionEnd) -> Result<i64, LogError> {
        let now_ms = self.env.clock().wall_ms();
        let appended = self.partition.append_transaction_end(end, Some(leader_epoch), now_ms);
        appended.map(|appended| appended.base_offset).map_err(|error| append_error(&error))
    }

    fn committed(&self, offset: i64) -> Wait<Result<i64, LogError>> {
        let (env, partition) = (self.env.clone(), Arc::clone(&self.partition));
        let wanted = Awaited {
            end_offset: offset,
            leader_epoch: self.leader_epoch,
            replicas: true,
            disk: false,
            // The coordinator has its own timeout, and would treat an isolation error as final.
            unless_isolated: false,
        };
        Box::pin(async move {
            loop {
                let until = env.now() + LOOK_AGAIN_AFTER;
                match partition.acknowledged(&env, wanted, until).await {
                    // The ISR is now too small, but every replica in it at the append has the
                    // batch.
                    Ok(()) | Err(AppendError::NotEnoughReplicasAfterAppend) => {
                        return Ok(partition.high_watermark());
                    }
                    Err(AppendError::TimedOut) => {}
                    Err(error) => return Err(append_error(&error)),
                }
            }
        })
    }

    fn read(&self, offset: i64, max_bytes: usize) -> Wait<Result<Bytes, LogError>> {
        let ask = ReadAsk {
            visibility: Visibility::LogEnd,
            current_leader_epoch: Some(self.leader_epoch),
            from_any_replica: false,
            ..committed_from(offset, max_bytes)
        };
        self.read_in_background(ask, true)
    }

    fn read_committed(&self, offset: i64, max_bytes: usize) -> Wait<Result<Bytes, LogError>> {
        // One task replays all standbys, so it must not wait.
        self.read_in_background(committed_from(offset, max_bytes), false)
    }

    fn reject(&self, offset: i64, reason: String) -> Wait<bool> {
        let (env, partition) = (self.env.clone(), Arc::clone(&self.partition));
        Box::pin(async move { env.blocking(move || partition.reject_batch(offset, &reason)).await })
    }
}

fn committed_from(offset: i64, max_bytes: usize) -> ReadAsk {
    ReadAsk {
        offset,
        max_bytes: u32::try_from(max_bytes).unwrap_or(u32::MAX),
        at_least_one_batch: true,
        visibility: Visibility::HighWatermark,
        current_leader_epoch: None,
        last_fetched_epoch: None,
        follower: None,
        from_any_replica: true,
    }
}

fn is_damage(error: &ReadError) -> bool {
    matches!(
        error,
        ReadError::Refused(Refusal::OffsetNotAvailable)
            | ReadError::Log(log::Error::Corrupt { .. })
    )
}

fn bytes_of(outcome: ReadOutcome) -> Result<Bytes, LogError> {
    let Some(range) = outcome.range else { return Ok(Bytes::new()) };
    let mut buffer = vec![0; range.len as usize];
    let filled = range.source.read_range(range.offset, &mut buffer);
    filled.map_err(|error| LogError::Storage(error.to_string()))?;
    Ok(buffer.into())
}

fn append_error(error: &AppendError) -> LogError {
    match error {
        AppendError::Lookup(error) => lookup_error(error),
        AppendError::Refused(refusal) => refused(*refusal),
        AppendError::Fenced { .. } => LogError::NotLeader,
        AppendError::NotEnoughReplicasAfterAppend => LogError::NotEnoughReplicas,
        AppendError::TimedOut => LogError::TimedOut,
        AppendError::Mirrored(_)
        | AppendError::TopicFenced(_)
        | AppendError::Sealed
        | AppendError::NotCopying
        | AppendError::NotTruncatable(_)
        | AppendError::NotMirrored => LogError::Storage(error.to_string()),
        AppendError::Producer(error) => producer_error(error),
        AppendError::Log(error) => log_error(error),
    }
}

fn producer_error(error: &ProducerError) -> LogError {
    match error {
        ProducerError::InvalidEpoch { .. } => LogError::InvalidProducerEpoch,
        ProducerError::CoordinatorFenced { .. } => LogError::TransactionCoordinatorFenced,
        ProducerError::NotInTransaction { .. } | ProducerError::NotTransactional { .. } => {
            LogError::InvalidTxnState
        }
        ProducerError::OutOfOrderSequence { .. }
        | ProducerError::SupersededConnection { .. }
        | ProducerError::TooManyProducers { .. } => LogError::Invalid(error.to_string()),
    }
}

fn read_error(error: &ReadError) -> LogError {
    match error {
        ReadError::Lookup(error) => lookup_error(error),
        ReadError::Refused(refusal) => refused(*refusal),
        ReadError::Remote(error) => LogError::Storage(error.to_string()),
        ReadError::Log(error) => log_error(error),
    }
}

fn lookup_error(error: &LookupError) -> LogError {
    match error {
        LookupError::UnknownTopicOrPartition => LogError::UnknownPartition,
        LookupError::NotLeaderOrFollower => LogError::NotLeader,
        LookupError::Offline => LogError::Storage(error.to_string()),
    }
}

fn refused(refusal: Refusal) -> LogError {
    match refusal {
        Refusal::NotLeaderOrFollower | Refusal::FencedLeaderEpoch | Refusal::UnknownLeaderEpoch => {
            LogError::NotLeader
        }
        Refusal::NotEnoughReplicas { .. } => LogError::NotEnoughReplicas,
        Refusal::OffsetOutOfRange | Refusal::OffsetNotAvailable => {
            LogError::Invalid(refusal.to_string())
        }
    }
}

fn log_error(error: &log::Error) -> LogError {
    match error {
        log::Error::AppendTooLarge { .. } => LogError::TooLarge,
        log::Error::Closed { .. } => LogError::NotLeader,
        log::Error::Io { .. }
        | log::Error::LowSpace { .. }
        | log::Error::NoSpace { .. }
        | log::Error::NoKey { .. }
        | log::Error::Offline { .. }
        | log::Error::Malformed { .. }
        | log::Error::Locked(_)
        | log::Error::Identity { .. }
        | log::Error::NoIdentity { .. }
        | log::Error::Exists { .. } => LogError::Storage(error.to_string()),
        log::Error::OffsetOutOfRange { .. }
        | log::Error::MovedToTieredStorage { .. }
        | log::Error::Corrupt { .. }
        | log::Error::InvalidBatch(_)
        | log::Error::UnexpectedOffset { .. } => LogError::Invalid(error.to_string()),
    }
}
