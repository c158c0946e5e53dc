//! Leader appends: batches from clients and coordinators, and transaction markers.

use parking_lot::MutexGuard;
use records::{StampedBatch, ValidBatch};
use replica::{AppendOrigin, ProducerCheck, Refusal, TransactionEnd, VerificationGuard, Verified};
use tier::METADATA_TOPIC;

use super::{
    ALL, Appended, Partition, State, TransactionalBatch, Visibility, restored, transactions,
};
use crate::error::AppendError;

/// The origin of an append and its requirements.
struct Appender<'a> {
    origin: AppendOrigin,
    acks: i16,
    leader_epoch: Option<i32>,
    verified: Verified,
    client_id: &'a str,
    connection: Option<u64>,
    /// The log end offset at which the batch of a repartition must be appended.
    expected_end: Option<i64>,
}

impl Partition {
    /// Appends a client's batch as leader. The batch is visible to followers at once, to consumers
    /// when the high watermark passes it. `verified` matters to batches of transactions.
    pub fn append_produced(
        &self,
        batch: ValidBatch,
        acks: i16,
        verified: Verified,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_from_client(batch, acks, verified, "", None, now_ms)
    }

    /// As [`append_produced`](Self::append_produced), for a Produce request. `connection` is the
    /// number of its connection, if the client keeps its producer epoch across transactions.
    pub fn append_from_client(
        &self,
        batch: ValidBatch,
        acks: i16,
        verified: Verified,
        client_id: &str,
        connection: Option<u64>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let origin = AppendOrigin::Client;
        let by = Appender {
            origin,
            acks,
            leader_epoch: None,
            verified,
            client_id,
            connection,
            expected_end: None,
        };
        self.append(batch, &by, now_ms)
    }

    /// Appends a batch to the copy of a repartition, as with acks=all. It is rejected as if by a
    /// follower unless the log ends at `expected_end`, so a retry cannot write it twice.
    pub fn append_copied(
        &self,
        batch: ValidBatch,
        expected_end: i64,
        client_id: &str,
        verified: Verified,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let by = Appender {
            origin: AppendOrigin::Client,
            acks: ALL,
            leader_epoch: None,
            verified,
            client_id,
            connection: None,
            expected_end: Some(expected_end),
        };
        self.append(batch, &by, now_ms)
    }

    /// Appends a coordinator's batch as leader of `leader_epoch`. It is acknowledged by
    /// [`Partition::acknowledged`], as with acks=all.
    pub fn append_coordinated(
        &self,
        batch: ValidBatch,
        leader_epoch: i32,
        verified: Verified,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let (origin, leader_epoch) = (AppendOrigin::Coordinator, Some(leader_epoch));
        let by = Appender {
            origin,
            acks: ALL,
            leader_epoch,
            verified,
            client_id: "",
            connection: None,
            expected_end: None,
        };
        self.append(batch, &by, now_ms)
    }

    /// Appends the marker that ends a transaction as leader, in `leader_epoch` if one is given. It
    /// is acknowledged by [`Partition::acknowledged`], as with acks=all.
    ///
    /// # Errors
    /// The producer or the coordinator was fenced (kafka-semantics 148), or as with any append.
    pub fn append_transaction_end(
        &self,
        end: &TransactionEnd,
        leader_epoch: Option<i32>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_marker(end, ALL, leader_epoch, now_ms)
    }

    /// Appends a marker that a restored partition has missed, even below the minimum ISR. Otherwise
    /// the producer's next transaction could come first, and decide this one too.
    pub(crate) fn append_missed_end(
        &self,
        end: &TransactionEnd,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_marker(end, 1, None, now_ms)
    }

    fn append_marker(
        &self,
        end: &TransactionEnd,
        acks: i16,
        leader_epoch: Option<i32>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let batch = transactions::marker(end, now_ms)?;
        let mut state = self.lock_to_serve()?;
        state.admit(acks, leader_epoch)?;
        if matches!(self.admit_writer(None), Err(AppendError::Mirrored(_))) {
            // The transaction has no record in a mirror, and its marker would take an offset.
            let end = state.log.log_end_offset();
            return Ok(state.appended((end, end - 1), ALL, -1, false));
        }
        state.log.producers().check_end(end)?;
        state.log.dir().admit_for(log::Writer::Internal, batch.header().size())?;
        state.verifications.on_end(end.producer_id, end.producer_epoch);
        self.write(state, batch, ALL, -1, now_ms)
    }

    /// Starts verifying a batch with its transaction coordinator. Returns `None` if the transaction
    /// is already open in this partition.
    ///
    /// # Errors
    /// [`replica::Refusal::NotLeaderOrFollower`]; a producer that was fenced.
    pub fn begin_verification(
        &self,
        batch: &TransactionalBatch,
        now_ms: i64,
    ) -> Result<Option<VerificationGuard>, AppendError> {
        transactions::begin_verification(&mut *self.lock_to_serve()?, batch, now_ms)
    }

    fn append(
        &self,
        ValidBatch { batch, log_append_time, .. }: ValidBatch,
        by: &Appender<'_>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let mut state = self.lock_to_serve()?;
        self.traffic.count_attempt();
        state.admit(by.acks, by.leader_epoch)?;
        let settings = self.settings.load();
        settings.admit_writer(None)?;
        let is_of_client = by.origin == AppendOrigin::Client;
        if is_of_client && by.acks == ALL && self.is_isolated() && state.replica.needs_others() {
            // The other in-sync replicas may be following a new leader.
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        let header = batch.header();
        let mut is_new_producer = false;
        if header.has_producer_id() {
            let State { log, verifications, .. } = &*state;
            let check = match log.producers().check(&header, by.origin, verifications, by.verified)
            {
                Ok(check @ (ProducerCheck::Append | ProducerCheck::AppendFirst)) => check,
                other => {
                    let has_append_time = log_append_time >= 0;
                    restored::recheck(self, &state, &batch, has_append_time, by.verified, other)?
                }
            };
            let log = &mut state.log;
            is_new_producer = matches!(check, ProducerCheck::AppendFirst);
            if is_new_producer && is_of_client && self.may_repeat_restored() {
                self.context.producers.note_rejected(self, &header);
                return Err(Refusal::NotLeaderOrFollower.into());
            }
            let follows_abort = match by.connection {
                Some(connection) if header.is_transactional() => {
                    let is_retry = matches!(check, ProducerCheck::Duplicate(_));
                    log.producers_mut().check_connection(&header, connection, is_retry)?
                }
                _ => false,
            };
            if let ProducerCheck::Duplicate(earlier) = check {
                let disk = log.is_flush_due() && earlier.last_offset >= log.synced_offset();
                let offsets = (earlier.base_offset(), earlier.last_offset);
                // Apache Kafka returns the batch's timestamp here, for either timestamp type.
                let appended = state.appended(offsets, by.acks, earlier.timestamp, disk);
                if follows_abort {
                    let max_bytes = settings.produce.max_decompressed_bytes;
                    transactions::check_duplicate(state, &batch, earlier.last_offset, max_bytes)?;
                }
                return Ok(appended);
            }
        }
        let mark = &settings.mark;
        self.admit_during_change(&state, mark, &header, by.expected_end, is_new_producer)?;
        // A full disk is freed by uploads, which must be able to record their progress.
        let is_of_uploads = self.context.tiering.get().is_some() && &*self.topic == METADATA_TOPIC;
        if is_of_client && !is_of_uploads {
            state.log.dir().admit(header.size())?;
        } else {
            state.log.dir().admit_for(log::Writer::Internal, header.size())?;
        }
        if is_new_producer && is_of_client {
            self.context.producers.admit(self, &header, by.client_id)?;
        }
        self.write(state, batch, by.acks, log_append_time, now_ms)
    }

    /// Writes an admitted batch and wakes the waiters.
    fn write(
        &self,
        mut state: MutexGuard<'_, State>,
        mut batch: StampedBatch,
        acks: i16,
        log_append_time_ms: i64,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        batch.stamp(state.log.log_end_offset(), state.replica.leader_epoch());
        let info = state.log.append(&batch, now_ms)?;
        let records = u64::try_from(info.last_offset + 1 - info.base_offset).unwrap_or(0);
        self.traffic.count_append(records, info.size as u64);
        let awaits_disk = state.note_append(info.rolled);
        let header = batch.header();
        let arrivals = state.arrivals.get_or_insert_default();
        arrivals.record(info.base_offset..info.last_offset + 1, info.max_timestamp, now_ms);
        let is_control = header.is_control();
        if header.is_transactional() && !is_control {
            state.verifications.on_appended(header.producer_id());
        }
        let offsets = state.offsets();
        let outcome = self.context.with(|context| state.replica.on_appended(offsets, context));
        let offsets = (info.base_offset, info.last_offset);
        let appended = state.appended(offsets, acks, log_append_time_ms, awaits_disk);
        let published = self.publish(&mut state);
        let wanted = state.next_flush(now_ms);
        let has_followers = !state.replica.remote_replicas().is_empty();
        drop(state);
        if has_followers {
            self.watch_followers();
        }
        self.context.flusher.start(self, wanted);
        let bytes = Some(info.size as u64);
        self.waiters.data_visible(Visibility::LogEnd, bytes);
        // A marker can make a whole transaction visible to `read_committed` consumers.
        self.tell(published, bytes.filter(|_| !is_control));
        self.context.propose(self, outcome.proposal);
        Ok(appended)
    }
}
