//! A whole batch in memory.

use std::fmt;
use std::ops::Deref;

use crate::checksum::{crc32, crc32c};
use crate::{BatchHeader, Corruption, Error, layout};

/// A view of a whole batch, header and records, that copies nothing.
///
/// It dereferences to [`BatchHeader`], which has all header fields.
#[derive(Clone, Copy)]
pub struct BatchView<'a> {
    header: BatchHeader<'a>,
}

impl<'a> BatchView<'a> {
    /// Reads the batch at the start of `bytes`. Returns `None` if the batch is incomplete, as at
    /// the end of a fetched slice. Ignores the bytes after the batch.
    ///
    /// # Errors
    /// [`Error::Corrupt`], as for [`BatchHeader::parse`]. The checksum is not checked.
    pub fn first(bytes: &'a [u8]) -> Result<Option<Self>, Error> {
        let Some(header) = BatchHeader::parse(bytes)? else { return Ok(None) };
        let Some(bytes) = bytes.get(..header.size()) else { return Ok(None) };
        let header = BatchHeader::parse(bytes)?;
        Ok(header.map(|header| Self { header }))
    }

    /// Wraps `bytes`, which must be exactly one batch of magic 2.
    pub(crate) fn of_whole_v2(bytes: &'a [u8]) -> Self {
        Self { header: BatchHeader::of_v2(bytes) }
    }

    /// Returns exactly the bytes of the batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.header.bytes()
    }

    /// Checks the checksum.
    ///
    /// # Errors
    /// [`Corruption::Checksum`] if it does not match the bytes (kafka-semantics 5).
    pub fn verify_crc(&self) -> Result<(), Error> {
        let computed = if self.is_v2() {
            crc32c(&self.bytes()[layout::ATTRIBUTES..])
        } else {
            crc32(&self.bytes()[layout::MAGIC..])
        };
        let stored = self.crc();
        if stored != computed {
            return Err(Corruption::Checksum { stored, computed }.into());
        }
        Ok(())
    }
}

impl<'a> Deref for BatchView<'a> {
    type Target = BatchHeader<'a>;

    fn deref(&self) -> &Self::Target {
        &self.header
    }
}

impl fmt::Debug for BatchView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.header.fmt(f)
    }
}
