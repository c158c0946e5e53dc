//! Fetched batches of one partition, which are decoded together.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use client_core::raw_fetch::Aborted;
use records::{BatchView, Decompressor, Records};
use sql::InputRecord;

use super::ranges::OffsetRange;
use crate::error::{ApiError, Result};
use crate::queries::input_record;

/// A chunk ends with the batch that reaches this size.
const CHUNK_BYTES: usize = 256 << 10;
/// As for any consumer.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

pub(super) struct Chunk {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// The first and the last batch may have records outside these.
    pub(super) offsets: Range<i64>,
    /// Neither markers nor aborted ones. They share the memory of their response.
    pub(super) batches: Vec<Bytes>,
}

/// Cuts the batches of a response into chunks, and moves the range's start past them. Returns whether
/// compaction has removed records among or before them.
pub(super) fn split(
    topic: &Arc<str>,
    range: &mut OffsetRange,
    bytes: &Bytes,
    mut aborted: Aborted,
    chunks: &mut Vec<Chunk>,
) -> Result<bool> {
    let (partition, offsets) = (range.partition, range.start..range.end);
    let (mut has_holes, mut chunk_bytes) = (false, CHUNK_BYTES);
    for batch in records::batches(bytes) {
        let offset = range.start;
        let corrupt = |error| corrupt(topic, partition, offset, error);
        let batch = batch.map_err(corrupt)?;
        if batch.is_control() {
            batch.verify_crc().map_err(corrupt)?;
        }
        if let Some(count) = batch.record_count() {
            let first = offset.min(batch.base_offset());
            has_holes |= first.saturating_add(count.into()) < batch.next_offset();
        }
        if !aborted.pass(&batch).map_err(corrupt)? && !batch.is_control() {
            if chunk_bytes >= CHUNK_BYTES {
                let (topic, offsets) = (Arc::clone(topic), offsets.clone());
                chunks.push(Chunk { topic, partition, offsets, batches: Vec::new() });
                chunk_bytes = 0;
            }
            chunk_bytes += batch.size();
            if let Some(chunk) = chunks.last_mut() {
                chunk.batches.push(bytes.slice_ref(batch.bytes()));
            }
        }
        range.start = offset.max(batch.next_offset());
        if range.is_empty() {
            break;
        }
    }
    Ok(has_holes)
}

fn corrupt(topic: &str, partition: i32, offset: i64, source: records::Error) -> ApiError {
    client_core::Error::Corrupt { topic: topic.to_owned(), partition, offset, source }.into()
}

impl Chunk {
    /// The error for one of its batches.
    pub(super) fn corrupt(&self, batch: &[u8], error: records::Error) -> ApiError {
        let offset = batch.first_chunk().map_or(0, |it| i64::from_be_bytes(*it));
        corrupt(&self.topic, self.partition, offset.max(self.offsets.start), error)
    }

    /// Checks one of its batches, and decompresses it if need be.
    pub(super) fn records<'a>(
        &self,
        batch: &'a [u8],
        decompressor: &'a mut Decompressor,
    ) -> Result<Records<'a>> {
        let corrupt = |error| self.corrupt(batch, error);
        let incomplete = records::Error::Record("the batch is incomplete");
        let view = BatchView::first(batch).and_then(|it| it.ok_or(incomplete)).map_err(corrupt)?;
        view.verify_crc().map_err(corrupt)?;
        view.records_with(decompressor, DECOMPRESSED_BYTES_MAX).map_err(corrupt)
    }

    /// Copies its first records.
    pub(super) fn copy(&self, count_max: usize) -> Result<Vec<InputRecord>> {
        let (mut copies, mut decompressor) = (Vec::new(), Decompressor::default());
        for batch in &self.batches {
            for record in &self.records(batch, &mut decompressor)? {
                let record = record.map_err(|error| self.corrupt(batch, error))?;
                if copies.len() == count_max {
                    return Ok(copies);
                }
                if self.offsets.contains(&record.offset) {
                    copies.push(input_record(&self.topic, self.partition, record.to_record()));
                }
            }
        }
        Ok(copies)
    }
}
