//! Reads a data file's rows by field ID.

mod cursor;
mod fetched;
mod file;
mod plan;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use iceberg::Value;
use parquet::errors::ParquetError;
use parquet::file::metadata::ParquetMetaDataReader;

use self::fetched::Fetched;
use self::file::{File, RowGroup};
use crate::{DataWriter, Error, Layout, Positions, corrupt};

/// The first request, which has most footers and all of a small file.
const TAIL_BYTES: u64 = 256 << 10;
const MAX_FOOTER_BYTES: usize = 64 << 20;
const COPY_BYTES: usize = 1 << 20;

#[derive(Debug, PartialEq)]
pub enum Step {
    /// These bytes, which lie within the file, must go to [`Reader::supply`].
    Need(Range<u64>),
    /// A row, after its position.
    Row(u64, Vec<Value>),
    End,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Copied {
    Need(Range<u64>),
    More,
    End,
}

/// Reads the columns of a layout. Those that the file lacks are null, and narrower ones are
/// widened. It holds these columns of one row group, compressed. An error ends its use.
pub struct Reader {
    layout: Layout,
    size: u64,
    deleted: Positions,
    position: u64,
    /// What the next [`Self::supply`] must bring.
    needed: Range<u64>,
    fetched: Fetched,
    file: Option<Box<File>>,
    group: Option<RowGroup>,
}

impl Reader {
    pub fn new(layout: &Layout, file_size: u64) -> Self {
        Reader {
            layout: layout.clone(),
            size: file_size,
            deleted: Positions::default(),
            position: 0,
            needed: file_size.saturating_sub(TAIL_BYTES)..file_size,
            fetched: Fetched::default(),
            file: None,
            group: None,
        }
    }

    /// Skips these rows.
    #[must_use]
    pub fn without(self, deleted: Positions) -> Self {
        Reader { deleted, ..self }
    }

    /// Sets the next row. Going back decodes its row group from the start again.
    pub fn seek(&mut self, position: u64) {
        self.position = position;
    }

    pub fn memory(&self) -> usize {
        let footer = self.file.as_ref().map_or(0, |file| file.memory);
        let pages = self.group.as_ref().map_or(0, |group| group.memory);
        footer + pages + self.fetched.memory() + self.deleted.memory()
    }

    pub fn step(&mut self) -> Result<Step, Error> {
        contain_panic(|| self.advance())
    }

    /// Takes the bytes that the last step asked for.
    pub fn supply(&mut self, bytes: Bytes) -> Result<(), Error> {
        if bytes.len() as u64 != self.needed.end - self.needed.start {
            return Err(corrupt("it does not have the size that its manifest states"));
        }
        let start = self.needed.start;
        if self.file.is_none() {
            contain_panic(|| self.read_footer(&bytes))?;
        }
        self.fetched.insert(start, bytes);
        Ok(())
    }

    /// Copies about 1 MiB of rows to a writer with the same layout.
    pub fn copy(&mut self, to: &mut DataWriter) -> Result<Copied, Error> {
        let start = to.buffered();
        loop {
            match self.step()? {
                Step::Need(range) => return Ok(Copied::Need(range)),
                Step::Row(_, row) => to.push(&row)?,
                Step::End => return Ok(Copied::End),
            };
            // The buffer is empty when the writer has just encoded a row group.
            if !(1..start + COPY_BYTES).contains(&to.buffered()) {
                return Ok(Copied::More);
            }
        }
    }

    fn read_footer(&mut self, tail: &Bytes) -> Result<(), Error> {
        let mut footer = ParquetMetaDataReader::new();
        match footer.try_parse_sized(tail, self.size) {
            Ok(()) => self.file = Some(Box::new(File::new(footer.finish()?, &self.layout)?)),
            Err(ParquetError::NeedMoreData(length)) if length > MAX_FOOTER_BYTES => {
                return Err(corrupt("its footer is larger than 64 MiB"));
            }
            Err(ParquetError::NeedMoreData(length)) => {
                self.needed.start = self.size.saturating_sub(length as u64);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    fn advance(&mut self) -> Result<Step, Error> {
        if self.size == 0 {
            return Err(corrupt("it is empty"));
        }
        let Some(file) = &self.file else { return Ok(Step::Need(self.needed.clone())) };
        while self.deleted.contains(self.position) {
            self.position += 1;
        }
        let position = self.position;
        let group = match &mut self.group {
            Some(group) if group.unread.contains(&position) => group,
            slot => {
                *slot = None;
                let Some(index) = file.row_group_of(position) else { return Ok(Step::End) };
                if let Some(range) = self.fetched.keep_only(&file.chunks(index, self.size)?) {
                    self.needed = range.clone();
                    return Ok(Step::Need(range));
                }
                slot.insert(file.open(index, &self.fetched)?)
            }
        };
        self.position += 1;
        Ok(Step::Row(position, file.read(group, position)?))
    }
}

/// Parquet's decoders panic on some corrupt input, which must stop only the table that has it.
fn contain_panic<T>(decode: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(decode)).unwrap_or_else(|_| Err(corrupt("it cannot be decoded")))
}
