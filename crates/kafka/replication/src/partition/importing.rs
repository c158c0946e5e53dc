//! A leader appends batches of another log with their offsets: for a restore, or a mirror.
//!
//! **Nothing that is imported collides with what is produced later.** A batch gets the epoch of the
//! leader that appends it, so leader epochs ascend as ever. Its producer ID is moved into a range
//! that no controller allocates, so no local producer is fenced by it or taken for its duplicate.
//! All else stays: records, timestamps, sequence numbers and transaction markers.

use records::{EndTxnMarker, Producer, StampedBatch};
use replica::ActiveProducer;
use wire::Bytes;
use wire::extension::{IMPORTED_PRODUCER, LINK_STOPPING, mirrored_producer_id};

use super::{ALL, Appended, Partition, Visibility};
use crate::error::AppendError;

impl Partition {
    /// Checks that a mirror `link`, or else an ordinary writer, may append. The caller holds the
    /// lock.
    pub(super) fn admit_writer(&self, link: Option<&str>) -> Result<(), AppendError> {
        self.settings.load().admit_writer(link)
    }

    /// Appends batches with their offsets, which may have gaps, as leader. The result is
    /// acknowledged as with acks=all. Without batches it stands for the log as it is. `link` is
    /// the mirror link that appends, or "".
    ///
    /// # Errors
    /// [`log::Error::UnexpectedOffset`] if the log does not end at `expected_end`; a batch that is
    /// not valid or has an old format; or as with any append.
    pub fn append_imported(
        &self,
        records: &Bytes,
        expected_end: Option<i64>,
        link: &str,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let leader_epoch = self.lock_to_serve()?.replica.leader_epoch();
        let producer_id =
            if link.is_empty() { |id| id | IMPORTED_PRODUCER } else { mirrored_producer_id };
        let stamped =
            stamp(records, leader_epoch, producer_id).map_err(log::Error::InvalidBatch)?;
        self.append_stamped(&stamped, (leader_epoch, link), expected_end, now_ms)
    }

    /// Ends what the producers of another topic or cluster have left in this log: aborts their open
    /// transactions, and lets those of this cluster begin again at sequence number 0. Both are done
    /// with abort markers, so that every replica, also a later one or Apache Kafka, agrees.
    ///
    /// # Errors
    /// As with any append.
    pub fn end_producers(&self, link: &str, now_ms: i64) -> Result<Appended, AppendError> {
        let state = self.lock_to_serve()?;
        let (leader_epoch, end) = (state.replica.leader_epoch(), state.log.log_end_offset());
        let producers: Vec<_> = state.log.producers().active().collect();
        drop(state);
        let abort = EndTxnMarker { committed: false, coordinator_epoch: 0 };
        let markers = producers.iter().flat_map(|producer| {
            marker_epochs(producer, link.ends_with(LINK_STOPPING))
                .map(|epoch| abort.batch(producer.producer_id, epoch, now_ms))
        });
        let mut stamped = Vec::new();
        for (offset, marker) in (end..).zip(markers) {
            if let Some(mut batch) = StampedBatch::new(&marker).map_err(log::Error::InvalidBatch)? {
                batch.stamp(offset, leader_epoch);
                stamped.extend_from_slice(&batch.to_bytes());
            }
        }
        self.append_stamped(&stamped.into(), (leader_epoch, link), Some(end), now_ms)
    }

    pub(super) fn append_stamped(
        &self,
        batches: &Bytes,
        (leader_epoch, link): (i32, &str),
        expected_end: Option<i64>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let mut state = self.lock_to_serve()?;
        state.admit(ALL, Some(leader_epoch))?;
        self.admit_writer(Some(link).filter(|link| !link.is_empty()))?;
        let end = state.log.log_end_offset();
        if let Some(offset) = expected_end.filter(|expected| *expected != end) {
            return Err(log::Error::UnexpectedOffset { offset, expected: end }.into());
        }
        if batches.is_empty() {
            return Ok(state.appended((end, end - 1), ALL, -1, false));
        }
        state.log.dir().admit(batches.len())?;
        // A failed append may have written some batches, which must be published too.
        let result = state.log.append_follower(batches, leader_epoch, now_ms);
        let rolled = !matches!(result, Ok(Some(info)) if !info.rolled);
        let awaits_disk = state.note_append(rolled);
        let offsets = state.offsets();
        let outcome = self.context.with(|context| state.replica.on_appended(offsets, context));
        let appended = state.appended((end, offsets.log_end_offset - 1), ALL, -1, awaits_disk);
        let published = self.publish(&mut state);
        let wanted = state.next_flush(now_ms);
        let records = state.note_arrivals(end, batches, now_ms);
        self.traffic.count_append(records, batches.len() as u64);
        let has_followers = !state.replica.remote_replicas().is_empty();
        drop(state);
        if has_followers {
            self.watch_followers();
        }
        self.context.flusher.start(self, wanted);
        self.waiters.data_visible(Visibility::LogEnd, Some(batches.len() as u64));
        self.tell(published, None);
        self.context.propose(self, outcome.proposal);
        result?;
        Ok(appended)
    }
}

/// Gives the batches their leader epoch and producer IDs.
fn stamp(
    records: &Bytes,
    leader_epoch: i32,
    producer_id: fn(i64) -> i64,
) -> Result<Bytes, records::Error> {
    let mut stamped = Vec::with_capacity(records.len());
    for view in records::batches(records) {
        let view = view?;
        // A new checksum must not make a corrupt batch valid.
        view.verify_crc()?;
        let Some(mut batch) = StampedBatch::new(&records.slice_ref(view.bytes()))? else { break };
        batch.stamp(view.base_offset(), leader_epoch);
        if view.has_producer_id() {
            batch.stamp_producer(Producer {
                id: producer_id(view.producer_id()),
                epoch: view.producer_epoch(),
                base_sequence: view.base_sequence(),
            });
        }
        batch.io_slices().iter().for_each(|slice| stamped.extend_from_slice(slice));
    }
    if stamped.len() == records.len() {
        Ok(stamped.into())
    } else {
        Err(records::Error::Record("the last batch is incomplete"))
    }
}

/// The producer epochs of the markers that end a producer. Its sequence numbers are forgotten when
/// its epoch changes, and at epoch 0 it is not fenced whichever epoch it has now.
///
/// In a mirror of a mirror or of a restored topic, an ID may be that of a third cluster's producer,
/// whose epochs would fence the local one. So `resets_epochs` is set when a link stops.
fn marker_epochs(
    producer: &ActiveProducer,
    resets_epochs: bool,
) -> impl Iterator<Item = i16> + use<> {
    let is_open = producer.current_txn_first_offset.is_some();
    let may_fence = resets_epochs && (producer.epoch > 0 || producer.coordinator_epoch > 0);
    let epochs = match producer.producer_id & IMPORTED_PRODUCER != 0 {
        true => [is_open.then_some(producer.epoch), None],
        false if !is_open && !may_fence && producer.last_sequence < 0 => [None, None],
        false => [(producer.epoch == 0).then_some(1), Some(0)],
    };
    epochs.into_iter().flatten()
}
