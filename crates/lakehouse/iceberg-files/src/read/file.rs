//! A file whose footer is known, and its row groups.

use std::ops::Range;
use std::sync::Arc;

use file_formats::parquet::Shape;
use iceberg::Value;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::properties::DEFAULT_PAGE_SIZE;
use parquet::file::reader::SerializedPageReader;
use sorting::SharedSort as _;

use super::cursor::Cursor;
use super::fetched::Fetched;
use super::plan::Plan;
use crate::{Error, Layout, corrupt};

/// A cursor decodes about this much at once, and at most this many rows.
const BATCH_BYTES: u64 = 256 << 10;
const BATCH_ROWS: u64 = 1024;

pub(super) struct File {
    footer: ParquetMetaData,
    plan: Plan,
    /// The positions in each row group.
    rows: Vec<Range<u64>>,
    pub(super) memory: usize,
}

pub(super) struct RowGroup {
    cursors: Vec<Cursor>,
    pub(super) unread: Range<u64>,
    /// An estimate for the decompressed pages.
    pub(super) memory: usize,
}

impl File {
    pub(super) fn new(footer: ParquetMetaData, layout: &Layout) -> Result<Self, Error> {
        let plan = Plan::new(&layout.fields, &Shape::of(footer.file_metadata().schema())?)?;
        let (mut rows, mut start) = (Vec::new(), 0_u64);
        for group in footer.row_groups() {
            let end = start.saturating_add(group.num_rows().cast_unsigned());
            rows.push(start..end);
            start = end;
        }
        if i64::try_from(start) != Ok(footer.file_metadata().num_rows()) {
            return Err(corrupt("its row groups do not add up to its number of rows"));
        }
        Ok(File { memory: footer.memory_size(), footer, plan, rows })
    }

    pub(super) fn row_group_of(&self, position: u64) -> Option<usize> {
        self.rows.iter().position(|rows| rows.contains(&position))
    }

    /// Returns where the wanted columns of a row group are, in ascending order.
    pub(super) fn chunks(&self, group: usize, file_size: u64) -> Result<Vec<Range<u64>>, Error> {
        let group = self.footer.row_group(group);
        let mut ranges: Vec<_> =
            self.plan.columns.iter().map(|(index, _)| range_of(group.column(*index))).collect();
        if ranges.iter().any(|range| range.is_empty() || range.end > file_size) {
            return Err(corrupt("a column chunk lies outside the file"));
        }
        ranges.shared_sort_by_key(|range| range.start);
        Ok(ranges)
    }

    pub(super) fn open(&self, group: usize, fetched: &Fetched) -> Result<RowGroup, Error> {
        let unread = self.rows[group].clone();
        let (rows, mut cursors, mut memory) = (unread.end - unread.start, Vec::new(), 0);
        for (index, ty) in &self.plan.columns {
            let chunk = self.footer.row_group(group).column(*index);
            let part =
                fetched.get(&range_of(chunk)).ok_or_else(|| corrupt("a chunk is missing"))?;
            let pages =
                SerializedPageReader::new(Arc::new(part.clone()), chunk, rows as usize, None)?;
            let size = chunk.uncompressed_size().unsigned_abs();
            let batch = (BATCH_BYTES / (size / rows).max(1)).clamp(1, BATCH_ROWS) as usize;
            cursors.push(Cursor::new(
                &chunk.column_descr_ptr(),
                ty.as_ref(),
                Box::new(pages),
                batch,
            )?);
            memory += DEFAULT_PAGE_SIZE.min(size as usize);
        }
        Ok(RowGroup { cursors, unread, memory })
    }

    /// Reads one of a row group's unread rows, and skips those before it.
    pub(super) fn read(&self, group: &mut RowGroup, position: u64) -> Result<Vec<Value>, Error> {
        for cursor in &mut group.cursors {
            cursor.start_row(position - group.unread.start)?;
        }
        group.unread.start = position + 1;
        self.plan.read(&mut group.cursors)
    }
}

fn range_of(chunk: &ColumnChunkMetaData) -> Range<u64> {
    let start = chunk.dictionary_page_offset().unwrap_or_else(|| chunk.data_page_offset());
    let start = start.cast_unsigned();
    start..start.saturating_add(chunk.compressed_size().cast_unsigned())
}
