//! A file that is written into memory, row group by row group.

use std::sync::Arc;

use bytes::Bytes;
use connector::Value;
use parquet::column::writer::{ColumnCloseResult, get_column_writer};
use parquet::errors::Result;
use parquet::file::metadata::ParquetMetaData;
use parquet::file::properties::WriterProperties;
use parquet::file::statistics::Statistics;
use parquet::file::writer::{SerializedFileWriter, SerializedPageWriter, TrackedWrite};
use parquet::schema::types::{ColumnDescPtr, Type, TypePtr};

use super::column::Column;
use super::shape::Shape;
use super::shred;

/// Estimates of what Parquet's writer holds: its buffer, and the footer's entry of a column chunk.
const OUTPUT_BYTES: usize = 8 << 10;
const CHUNK_BYTES: usize = 1 << 10;

/// What all files with one schema share.
#[derive(Debug)]
pub struct Format {
    message: TypePtr,
    properties: Arc<WriterProperties>,
    shape: Shape,
    has_bounds_beside_nan: bool,
}

impl Format {
    pub fn new(name: &str, fields: Vec<TypePtr>, properties: WriterProperties) -> Result<Self> {
        let message = Arc::new(Type::group_type_builder(name).with_fields(fields).build()?);
        let (shape, properties) = (Shape::of(&message)?, Arc::new(properties));
        Ok(Format { message, properties, shape, has_bounds_beside_nan: true })
    }

    /// Leaves out the minimum and maximum of a column chunk that has a NaN. SQL engines order NaN
    /// above all numbers, and would skip such a chunk by its maximum.
    #[must_use]
    pub fn without_bounds_beside_nan(self) -> Self {
        Format { has_bounds_beside_nan: false, ..self }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the value does not match its schema")]
pub struct Mismatch;

/// After an error other than [`Mismatch`], the file cannot be continued.
pub struct FileWriter {
    format: Arc<Format>,
    /// Made for the first row group.
    output: Option<Box<SerializedFileWriter<Vec<u8>>>>,
    columns: Vec<Column>,
    nan_counts: Vec<u64>,
    is_staged: bool,
    used_bytes: usize,
    allocated_bytes: usize,
}

impl FileWriter {
    pub fn new(format: Arc<Format>) -> Self {
        let types = &format.shape.columns;
        FileWriter {
            columns: types.iter().map(|(ty, definition)| Column::new(ty, *definition)).collect(),
            nan_counts: vec![0; types.len()],
            format,
            output: None,
            is_staged: false,
            used_bytes: 0,
            allocated_bytes: 0,
        }
    }

    /// Copies a row, which is dropped again unless [`Self::commit`] follows.
    pub fn stage(&mut self, row: &[Value]) -> Result<(), Mismatch> {
        self.roll_back();
        self.is_staged = true;
        if !shred::add_all(&self.format.shape.fields, row, 0, &mut self.columns) {
            self.roll_back();
            return Err(Mismatch);
        }
        Ok(())
    }

    pub fn commit(&mut self) {
        (self.is_staged, self.used_bytes, self.allocated_bytes) = (false, 0, 0);
        for column in &mut self.columns {
            column.commit();
            self.used_bytes += column.used_bytes();
            self.allocated_bytes += column.allocated_bytes();
        }
    }

    fn roll_back(&mut self) {
        if std::mem::take(&mut self.is_staged) {
            self.columns.iter_mut().for_each(Column::roll_back);
        }
    }

    /// Returns the size of the open row group before it is encoded.
    pub fn buffered(&self) -> usize {
        self.used_bytes
    }

    /// Returns the memory of the open row group, the bytes not yet taken, and the footer so far.
    pub fn memory(&self) -> usize {
        let output = self.output.as_ref().map_or(0, |output| {
            let chunks = (output.flushed_row_groups().len() + 1) * self.columns.len();
            OUTPUT_BYTES + output.inner().capacity() + chunks * CHUNK_BYTES
        });
        output + self.allocated_bytes + size_of_val(&self.columns[..])
    }

    /// Returns the size of the file so far, whether its bytes were taken or not.
    pub fn size(&self) -> u64 {
        self.output.as_ref().map_or(0, |output| output.bytes_written() as u64)
    }

    /// Returns the number of bytes that [`Self::take`] would return.
    pub fn ready(&self) -> usize {
        self.output.as_ref().map_or(0, |output| output.inner().len())
    }

    /// Takes the next bytes of the file.
    pub fn take(&mut self) -> Vec<u8> {
        self.output.as_mut().map(|output| std::mem::take(output.inner_mut())).unwrap_or_default()
    }

    /// Returns the number of NaNs in each column of the finished row groups.
    pub fn nan_counts(&self) -> &[u64] {
        &self.nan_counts
    }

    /// Encodes the committed rows, if there are any.
    pub fn end_row_group(&mut self) -> Result<()> {
        self.roll_back();
        if self.used_bytes == 0 {
            return Ok(());
        }
        let output = opened(&mut self.output, &self.format)?;
        let descriptors = output.schema_descr().columns().to_vec();
        let mut group = output.next_row_group()?;
        for (index, (column, descriptor)) in self.columns.iter_mut().zip(descriptors).enumerate() {
            let nan_count = column.nan_count();
            self.nan_counts[index] += nan_count as u64;
            if nan_count > 0 && !self.format.has_bounds_beside_nan {
                let (bytes, chunk) = encode_without_bounds(column, descriptor, &self.format)?;
                group.append_column(&bytes, chunk)?;
            } else if let Some(mut writer) = group.next_column()? {
                column.write(writer.untyped())?;
                writer.close()?;
            }
        }
        group.close()?;
        (self.used_bytes, self.allocated_bytes) = (0, 0);
        Ok(output.flush()?)
    }

    /// Writes the last row group and the footer, which are then ready to be taken.
    pub fn finish(&mut self) -> Result<ParquetMetaData> {
        self.end_row_group()?;
        opened(&mut self.output, &self.format)?.finish()
    }
}

fn opened<'a>(
    output: &'a mut Option<Box<SerializedFileWriter<Vec<u8>>>>,
    format: &Format,
) -> Result<&'a mut SerializedFileWriter<Vec<u8>>> {
    let writer = match output.take() {
        Some(writer) => writer,
        None => {
            let (message, properties) = (format.message.clone(), format.properties.clone());
            Box::new(SerializedFileWriter::new(Vec::new(), message, properties)?)
        }
    };
    Ok(output.insert(writer).as_mut())
}

fn encode_without_bounds(
    column: &mut Column,
    descriptor: ColumnDescPtr,
    format: &Format,
) -> Result<(Bytes, ColumnCloseResult)> {
    let mut bytes = TrackedWrite::new(Vec::new());
    let pages = Box::new(SerializedPageWriter::new(&mut bytes));
    let mut writer = get_column_writer(descriptor, format.properties.clone(), pages);
    column.write(&mut writer)?;
    let mut chunk = writer.close()?;
    let nulls = chunk.metadata.statistics().and_then(Statistics::null_count_opt);
    let statistics = match chunk.metadata.column_type() {
        parquet::basic::Type::FLOAT => Statistics::float(None, None, None, nulls, false),
        _ => Statistics::double(None, None, None, nulls, false),
    };
    chunk.metadata = chunk.metadata.into_builder().set_statistics(statistics).build()?;
    chunk.column_index = None;
    Ok((bytes.into_inner()?.into(), chunk))
}
