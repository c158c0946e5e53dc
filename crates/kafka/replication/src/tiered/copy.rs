//! Copies segments to remote storage.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encryption::KeyStream;
use log::{checkpoint, producer_snapshot, txn_index};
use object_storage::Upload;
use records::{BatchHeader, batches};
use replica::{AbortedTransaction, EpochEntry};
use tier::{Event, IndexWriter, Indexes, ObjectKind, RemoteSegment, SegmentState};
use wire::{FileRange, Uuid};

use super::cipher::wrapped_key;
use super::maintain::Term;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

/// Small enough to stay in the processor's cache between the read and the checksum.
const READ_BYTES: u64 = 1 << 20;

/// A segment that is ready to be uploaded.
pub(super) struct Source {
    pub(super) offsets: Range<i64>,
    /// The leader epochs of `offsets`. The log's own history begins at the log start, but a restore
    /// needs those of the removed records too.
    pub(super) epochs: Vec<EpochEntry>,
    pub(super) batches: FileRange,
    pub(super) max_timestamp_ms: i64,
    pub(super) arrived_ms: i64,
    pub(super) aborted: Vec<AbortedTransaction>,
    pub(super) producer_snapshot: Bytes,
    pub(super) cleaned: Option<tier::Cleaned>,
    /// The segment is from the trash, so it may lie below the log start and the log's leader epochs.
    pub(super) is_detached: bool,
}

impl Tiering {
    /// Copies the local segment that has `offset`, from there on, so that remote segments do not
    /// overlap after a failover. Returns whether there was such a segment.
    pub(super) async fn copy(
        &self,
        partition: &Partition,
        term: Term,
        offset: i64,
    ) -> Result<bool, Failure> {
        let (export, history) = {
            let state = term.lock(partition)?;
            // The leader epochs of removed records are gone.
            if offset < state.log.log_start_offset() {
                return Err(Failure::Superseded);
            }
            let export = state.log.export(offset, partition.last_stable_offset());
            (export, state.log.leader_epochs().entries().to_vec())
        };
        let Some(export) = export else { return Ok(false) };
        let export = self.env.blocking(export).await;
        if matches!(export, Err(log::Error::Corrupt { .. })) {
            self.counters.add(partition.topic(), |counts| counts.copy_errors += 1);
            partition.repair_if_rotten();
        }
        let export = export?;
        let offsets = export.start_offset..export.next_offset;
        let mut epochs = tier::epochs_between(&history, offsets.clone());
        // The history begins at the log start, which can lie inside the first batch. A restore follows
        // the epochs from segment to segment, and would stop at offsets without one.
        if let Some(first) = epochs.first_mut().filter(|first| first.start_offset <= offset) {
            first.start_offset = offsets.start;
        }
        let source = Source {
            epochs,
            offsets,
            max_timestamp_ms: if export.batches.len == 0 { -1 } else { export.max_timestamp_ms },
            arrived_ms: if export.batches.len == 0 { -1 } else { export.arrived_ms },
            batches: export.batches,
            aborted: export.aborted,
            producer_snapshot: producer_snapshot::encode(export.producers.into_iter()).into(),
            cleaned: None,
            is_detached: false,
        };
        self.upload(partition, term, source).await.map(|()| true)
    }

    /// Records the start, writes the objects, and records the end. What a failure leaves behind is
    /// deleted in the next round.
    pub(super) async fn upload(
        &self,
        partition: &Partition,
        term: Term,
        source: Source,
    ) -> Result<(), Failure> {
        self.counters.add(partition.topic(), |counts| counts.copy_requests += 1);
        let (bytes, offsets) = (source.batches.len, source.offsets.clone());
        let result = Box::pin(self.try_upload(partition, term, source)).await;
        match &result {
            Ok(()) => {
                self.counters.add(partition.topic(), |counts| counts.copy_bytes += bytes);
                let (first, last) = (offsets.start, offsets.end - 1);
                tracing::info!(
                    "copied offsets {first} to {last} of {partition:?} to remote storage"
                );
            }
            Err(Failure::Superseded) => {}
            Err(_) => self.counters.add(partition.topic(), |counts| counts.copy_errors += 1),
        }
        result
    }

    async fn try_upload(
        &self,
        partition: &Partition,
        term: Term,
        source: Source,
    ) -> Result<(), Failure> {
        let history = if source.is_detached {
            source.epochs.clone()
        } else {
            term.lock(partition)?.log.leader_epochs().entries().to_vec()
        };
        let segment = self.describe(partition, &source)?;
        let key = term.lock(partition)?.log.data_key();
        let (encryption, stream) = key.map(|key| self.encrypt_object(&key)).transpose()?.unzip();
        let id = segment.partition;
        let key_version = encryption.as_ref().and_then(|it| wrapped_key(it).version());
        let segment = RemoteSegment { key_version, ..segment };
        let segments = self.append(id, &[Event::Add(segment.clone())]).await?;
        if segments.get(segment.id).is_none_or(|it| it.state != SegmentState::CopyStarted) {
            return Err(Failure::Superseded);
        }
        let mut upload =
            self.bucket.store.uncached().upload(&self.bucket.key(&segment, ObjectKind::Log));
        let writer = match self.send_batches(partition, term, &source, stream, &mut upload).await {
            Ok(writer) => writer,
            Err(failure) => {
                upload.abort().await;
                return Err(failure);
            }
        };
        upload.finish().await?;
        let epochs = tier::epochs_between(&history, 0..segment.next_offset);
        let epochs = epochs.iter().map(|entry| (entry.epoch, entry.start_offset));
        let indexes = writer.finish(Indexes {
            producer_snapshot: source.producer_snapshot,
            leader_epochs: checkpoint::encode_leader_epochs(epochs).into(),
            transactions: source.aborted.iter().flat_map(txn_index::encode).collect(),
            encryption,
            ..Indexes::default()
        });
        self.bucket.put_indexes(&segment, indexes).await?;
        // Also proves that no truncation has changed the file while it was read.
        let mut is_wanted = term.lock(partition).is_ok();
        if is_wanted {
            let finished =
                Event::update(&segment, SegmentState::CopyFinished, self.node_id, self.now_ms());
            let segments = self.append(id, &[finished]).await?;
            is_wanted = segments.get(segment.id).is_some_and(|it| it.is_finished());
        }
        if !is_wanted {
            // The next leader may have deleted the segment before these objects existed.
            self.bucket.delete(&segment).await?;
            return Err(Failure::Superseded);
        }
        Ok(())
    }

    fn describe(&self, partition: &Partition, source: &Source) -> Result<RemoteSegment, Failure> {
        let name = || format!("offset {} of {partition:?}", source.offsets.start);
        let unsupported = |what: &str| Failure::Invalid {
            name: name(),
            error: tier::Error::Unsupported(what.to_owned()),
        };
        if source.offsets.end <= partition.log_start_offset() && !source.is_detached {
            // The records were deleted while they were read or compacted.
            return Err(Failure::Superseded);
        }
        if source.epochs.is_empty() {
            return Err(unsupported("a segment without leader epochs"));
        }
        let size =
            i32::try_from(source.batches.len).map_err(|_| unsupported("a segment over 2 GiB"))?;
        Ok(RemoteSegment {
            id: Uuid(self.env.random().uuid()),
            topic: partition.topic().clone(),
            partition: id_of(partition),
            start_offset: source.offsets.start,
            next_offset: source.offsets.end,
            max_timestamp_ms: source.max_timestamp_ms,
            // A segment that was deleted during its export has no time.
            arrived_ms: source.arrived_ms.min(self.now_ms()),
            size: size.unsigned_abs(),
            epochs: source.epochs.clone(),
            txn_index_empty: source.aborted.is_empty(),
            broker_id: self.node_id,
            event_timestamp_ms: self.now_ms(),
            custom_metadata: None,
            state: SegmentState::CopyStarted,
            image_offset: Some(self.image.load().provenance.last_contained_offset),
            cleaned: source.cleaned,
            key_version: None,
        })
    }

    async fn send_batches(
        &self,
        partition: &Partition,
        term: Term,
        source: &Source,
        stream: Option<KeyStream>,
        upload: &mut Upload,
    ) -> Result<IndexWriter, Failure> {
        let writer = IndexWriter::new(source.offsets.clone(), self.bucket.chunk_bytes);
        let name =
            Arc::from(format!("the segment of {partition:?} at offset {}", source.offsets.start));
        let rest = source.batches.clone();
        let mut reader = Reader { rest, buffer: Vec::new(), writer, stream, position: 0, name };
        while reader.rest.len > 0 {
            drop(term.lock(partition)?);
            reader = self.env.blocking(move || reader.read().map(|()| reader)).await?;
            self.take_copy_quota(reader.buffer.len() as u64).await;
            upload.write(&reader.buffer).await?;
        }
        Ok(reader.writer)
    }
}

/// Reads, verifies, indexes and encrypts the batches of a file.
struct Reader {
    rest: FileRange,
    buffer: Vec<u8>,
    writer: IndexWriter,
    stream: Option<KeyStream>,
    /// The byte position in the object.
    position: u64,
    name: Arc<str>,
}

impl Reader {
    /// Fills the buffer with at least one whole batch.
    fn read(&mut self) -> Result<(), Failure> {
        self.fill(READ_BYTES)?;
        let first =
            BatchHeader::parse(&self.buffer).ok().flatten().map_or(0, |header| header.size());
        if first > self.buffer.len() && first as u64 <= self.rest.len {
            self.fill(first as u64)?;
        }
        let mut whole = batches(&self.buffer);
        let verified = whole.try_for_each(|batch| self.writer.push(&batch?));
        verified.map_err(|error| Failure::Invalid { name: self.name.to_string(), error })?;
        let len = whole.position();
        if len == 0 {
            return Err(Failure::corrupt(&*self.name, "a batch extends past its end"));
        }
        self.buffer.truncate(len);
        if let Some(stream) = &self.stream {
            stream.apply(self.position, &mut self.buffer);
        }
        self.position += len as u64;
        self.rest.offset += len as u64;
        self.rest.len -= len as u64;
        Ok(())
    }

    fn fill(&mut self, bytes: u64) -> std::io::Result<()> {
        self.buffer.resize(bytes.min(self.rest.len) as usize, 0);
        self.rest.source.read_range(self.rest.offset, &mut self.buffer)
    }
}
