//! Applies committed records to images and respects metadata transactions.

use std::sync::Arc;

use wire::stored::metadata::MetadataRecord;

use crate::delta::{Delta, Update};
use crate::error::ReplayError;
use crate::image::{Image, Provenance};

/// A decoded batch of the metadata log.
#[derive(Clone, Debug)]
pub struct RecordBatch {
    pub base_offset: i64,
    pub last_offset: i64,
    /// The epoch of the quorum leader that wrote the batch.
    pub epoch: i32,
    /// In ms since the Unix epoch.
    pub append_time_ms: i64,
    /// Empty for a control batch, which also uses offsets.
    pub records: Vec<MetadataRecord>,
}

/// A record that cannot be applied, with its offset.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("metadata record at offset {offset}: {source}")]
pub struct LoadError {
    pub offset: i64,
    pub source: ReplayError,
}

/// Keeps the image of a node. It loads snapshots and committed batches, and returns updates.
///
/// The records of a metadata transaction (KIP-868) are applied when it ends, and dropped when it is
/// aborted; until then the image does not change. An image always ends at the end of a batch, so
/// that it can become a snapshot: if a transaction begins in the middle of a batch, the records
/// before it also wait for its end.
#[derive(Debug)]
pub struct Loader {
    image: Arc<Image>,
    delta: Option<Delta>,
    transaction: Option<Transaction>,
    reached: Provenance,
}

/// A transaction that has begun and has not ended.
#[derive(Debug)]
struct Transaction {
    /// The state to return to if the transaction is aborted.
    before: Option<Delta>,
}

impl Default for Loader {
    fn default() -> Self {
        Self::new(Arc::new(Image::default()))
    }
}

impl Loader {
    /// Creates a loader that continues from an image.
    pub fn new(image: Arc<Image>) -> Self {
        let reached = image.provenance;
        Self { image, delta: None, transaction: None, reached }
    }

    /// Returns the last published image.
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// Tells whether a metadata transaction has begun and not ended.
    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Replaces the whole image by a snapshot. `provenance` is the snapshot's position in the log.
    pub fn load_snapshot(
        &mut self,
        provenance: Provenance,
        records: impl IntoIterator<Item = MetadataRecord>,
    ) -> Result<Update, LoadError> {
        let mut after = Image { provenance, ..Image::default() };
        let offset = provenance.last_contained_offset;
        for record in records {
            after.replay(offset, &record).map_err(|source| LoadError { offset, source })?;
        }
        self.delta = None;
        self.transaction = None;
        self.reached = provenance;
        let update = Update::from_snapshot(Arc::clone(&self.image), after);
        Ok(self.publish(update))
    }

    /// Applies committed batches in the order of their offsets.
    ///
    /// Usually returns one update. Returns none while a transaction is open, and more than one if a
    /// transaction begins after other records.
    pub fn load_batches(
        &mut self,
        batches: impl IntoIterator<Item = RecordBatch>,
    ) -> Result<Vec<Update>, LoadError> {
        let mut updates = Vec::new();
        for batch in batches {
            let provenance = |offset| Provenance {
                last_contained_offset: offset,
                last_contained_epoch: batch.epoch,
                last_contained_log_time_ms: batch.append_time_ms,
            };
            if let Some(MetadataRecord::BeginTransaction(_)) = batch.records.first()
                && self.delta.is_some()
                && self.transaction.is_none()
            {
                let update = self.take_delta().finish(self.reached);
                updates.push(self.publish(update));
            }
            for (offset, record) in (batch.base_offset..).zip(&batch.records) {
                self.apply(offset, record).map_err(|source| LoadError { offset, source })?;
            }
            self.reached = provenance(batch.last_offset);
        }
        if self.transaction.is_none() && self.image.provenance != self.reached {
            let update = self.take_delta().finish(self.reached);
            updates.push(self.publish(update));
        }
        Ok(updates)
    }

    fn apply(&mut self, offset: i64, record: &MetadataRecord) -> Result<(), ReplayError> {
        match record {
            MetadataRecord::BeginTransaction(_) => {
                if self.transaction.is_some() {
                    return Err(ReplayError::Transaction(
                        "a metadata transaction begins inside another transaction",
                    ));
                }
                self.transaction = Some(Transaction { before: self.delta.clone() });
                Ok(())
            }
            MetadataRecord::EndTransaction(_) => self.take_transaction().map(|_| ()),
            MetadataRecord::AbortTransaction(_) => {
                self.delta = self.take_transaction()?.before;
                Ok(())
            }
            record => {
                let mut delta = self.take_delta();
                delta.replay(offset, record)?;
                self.delta = Some(delta);
                Ok(())
            }
        }
    }

    fn take_transaction(&mut self) -> Result<Transaction, ReplayError> {
        let ended = self.transaction.take();
        ended.ok_or(ReplayError::Transaction("a metadata transaction ends without having begun"))
    }

    fn take_delta(&mut self) -> Delta {
        self.delta.take().unwrap_or_else(|| Delta::new(Arc::clone(&self.image)))
    }

    fn publish(&mut self, update: Update) -> Update {
        self.image = Arc::clone(&update.after);
        update
    }
}

#[cfg(test)]
mod tests;
