//! Writes one data file.

use file_formats::parquet::FileWriter;
use iceberg::{DataFile, Partition, Value};

use crate::{Error, Layout, statistics};

/// The size of a row group before it is encoded. It bounds the pause in which that happens, and
/// what has to be fetched to read a single row.
const ROW_GROUP_BYTES: usize = 8 << 20;

/// An open data file. Without rows it takes about 100 bytes per column.
pub struct DataWriter {
    layout: Layout,
    file: FileWriter,
    rows: u64,
}

impl DataWriter {
    pub fn new(layout: &Layout) -> Self {
        DataWriter { layout: layout.clone(), file: FileWriter::new(layout.format.clone()), rows: 0 }
    }

    /// Copies a row, and returns its position in the file.
    pub fn push(&mut self, row: &[Value]) -> Result<u64, Error> {
        self.file.stage(row).map_err(|_| Error::Mismatch)?;
        self.file.commit();
        self.rows += 1;
        if self.buffered() >= ROW_GROUP_BYTES {
            self.flush()?;
        }
        Ok(self.rows - 1)
    }

    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the size of the open row group before it is encoded.
    pub fn buffered(&self) -> usize {
        self.file.buffered()
    }

    /// Returns the memory of the open row group, the bytes not yet taken, and the footer so far.
    pub fn memory(&self) -> usize {
        size_of::<Self>() + self.file.memory()
    }

    /// Returns the size of the finished row groups, whether their bytes were taken or not.
    pub fn size(&self) -> u64 {
        self.file.size()
    }

    /// Ends the row group early, which frees its buffers.
    pub fn flush(&mut self) -> Result<(), Error> {
        Ok(self.file.end_row_group()?)
    }

    /// Returns the number of bytes that [`Self::take`] would return.
    pub fn ready(&self) -> usize {
        self.file.ready()
    }

    /// Takes the next bytes of the file.
    pub fn take(&mut self) -> Vec<u8> {
        self.file.take()
    }

    /// Returns the bytes that were not yet taken, and the file's entry for a manifest.
    pub fn finish(
        mut self,
        path: String,
        spec_id: i32,
        partition: Vec<Value>,
    ) -> Result<(Vec<u8>, DataFile), Error> {
        let footer = self.file.finish()?;
        let groups = footer.row_groups();
        let entry = DataFile {
            path: path.into(),
            spec_id,
            partition: Partition(partition),
            record_count: self.rows,
            size: self.size(),
            columns: statistics::of_file(&self.layout.fields, groups, self.file.nan_counts()),
            split_offsets: groups.iter().map(|group| group.column(0).byte_range().0).collect(),
            ..DataFile::default()
        };
        Ok((self.take(), entry))
    }
}
