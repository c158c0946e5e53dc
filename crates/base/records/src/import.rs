//! Batches for a log that takes them with their offsets: in a restore, or a mirror.

use bytes::Bytes;

use crate::{BatchBuilder, BatchView, Compressor, Error, NO_TIMESTAMP, batches};

/// For the records of a batch in an old format.
const DECOMPRESSED_MAX: usize = 256 << 20;

/// A batch without records, like those that compaction leaves, by which a log ends after `offset`.
pub fn empty_batch(offset: i64) -> Bytes {
    let mut builder = BatchBuilder::new(offset);
    builder.push_key_value(NO_TIMESTAMP, None, None);
    let batch = builder.build();
    let empty = BatchView::first(&batch).ok().flatten().map(|batch| batch.without_records());
    empty.map_or_else(Bytes::new, |header| Bytes::copy_from_slice(&header))
}

impl BatchView<'_> {
    /// Appends this batch to `out` in the current format, with the same offsets.
    ///
    /// # Errors
    /// It has an old format and cannot be read.
    pub fn write_in_current_format(&self, out: &mut Vec<u8>) -> Result<(), Error> {
        if self.is_v2() {
            out.extend_from_slice(self.bytes());
            return Ok(());
        }
        // A new checksum must not make a corrupt batch valid.
        self.verify_crc()?;
        let records = self.records(DECOMPRESSED_MAX)?;
        let records = records.iter().collect::<Result<Vec<_>, _>>()?;
        if !records.is_empty() {
            out.extend_from_slice(&self.with_records(
                &records,
                None,
                &mut Compressor::default(),
            )?);
        }
        Ok(())
    }
}

/// Returns the batches in the current format. It copies them only if one has another.
///
/// # Errors
/// A batch cannot be read.
pub fn in_current_format(bytes: &Bytes) -> Result<Bytes, Error> {
    if batches(bytes).flatten().all(|batch| batch.is_v2()) {
        return Ok(bytes.clone());
    }
    let mut converted = Vec::with_capacity(bytes.len());
    for batch in batches(bytes) {
        batch?.write_in_current_format(&mut converted)?;
    }
    Ok(converted.into())
}
