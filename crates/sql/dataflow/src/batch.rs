//! Rows on their way to an operator. They share one allocation.

use std::ops::Range;

use sql_types::Value;

use crate::{Change, Row};

pub(crate) const BATCH_ROWS: usize = 1_024;
pub(crate) const BATCH_BYTES: usize = 256 << 10;

/// Rows, each with a weight.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    values: Vec<Value>,
    /// The end of each row among the values, and its weight.
    rows: Vec<(usize, i64)>,
    /// Of the rows of [`Self::push_with`].
    width: usize,
    bytes: usize,
}

impl Batch {
    pub fn new(width: usize) -> Self {
        Self { width, ..Self::default() }
    }

    /// Appends a row of nulls for `fill` to change, and keeps it if that returns true.
    #[inline]
    pub fn push_with<E>(
        &mut self,
        fill: impl FnOnce(&mut [Value]) -> Result<bool, E>,
    ) -> Result<bool, E> {
        let width = self.width;
        if self.rows.capacity() == 0 {
            self.reserve();
        }
        self.try_add(1, |values, start| {
            values.resize_with(start + width, Value::default);
            fill(&mut values[start..])
        })
    }

    /// Spares the first few copies as it grows.
    #[cold]
    fn reserve(&mut self) {
        const ROWS: usize = 128;
        self.rows.reserve(ROWS);
        self.values.reserve((ROWS * self.width).min(BATCH_BYTES / size_of::<Value>()));
    }

    pub fn push(&mut self, row: Row) {
        self.add(row, 1);
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Whether it should be passed on before it gets another row.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES
    }

    /// Returns roughly the memory of its rows, as they were added.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn rows(&self) -> impl Iterator<Item = &[Value]> {
        self.iter().map(|(row, _)| row)
    }

    #[inline]
    pub(crate) fn add(&mut self, row: impl IntoIterator<Item = Value>, weight: i64) {
        let start = self.values.len();
        self.values.extend(row);
        self.end_row(start, weight);
    }

    /// `append` gets all values and their number. Its row is kept if it returns true.
    #[inline]
    pub(crate) fn try_add<E>(
        &mut self,
        weight: i64,
        append: impl FnOnce(&mut Vec<Value>, usize) -> Result<bool, E>,
    ) -> Result<bool, E> {
        let start = self.values.len();
        let result = append(&mut self.values, start);
        if matches!(result, Ok(true)) {
            self.end_row(start, weight);
        } else {
            self.values.truncate(start);
        }
        result
    }

    #[inline]
    fn end_row(&mut self, start: usize, weight: i64) {
        let content: usize = self.values[start..].iter().map(Value::memory_bytes).sum();
        self.bytes += size_of::<(usize, i64)>() + content;
        self.rows.push((self.values.len(), weight));
    }

    #[inline]
    fn span(&self, index: usize) -> (Range<usize>, i64) {
        let start = index.checked_sub(1).map_or(0, |before| self.rows[before].0);
        let (end, weight) = self.rows[index];
        (start..end, weight)
    }

    #[inline]
    pub(crate) fn row(&self, index: usize) -> (&[Value], i64) {
        let (span, weight) = self.span(index);
        (&self.values[span], weight)
    }

    #[inline]
    pub(crate) fn row_mut(&mut self, index: usize) -> (&mut [Value], i64) {
        let (span, weight) = self.span(index);
        (&mut self.values[span], weight)
    }

    pub(crate) fn add_weight(&mut self, index: usize, weight: i64) {
        self.rows[index].1 += weight;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[Value], i64)> {
        (0..self.len()).map(|index| self.row(index))
    }

    pub(crate) fn into_changes(self) -> impl Iterator<Item = Change> {
        Unread::new(self).into_changes()
    }
}

impl FromIterator<Change> for Batch {
    fn from_iter<I: IntoIterator<Item = Change>>(changes: I) -> Self {
        let mut batch = Self::default();
        changes.into_iter().for_each(|(row, weight)| batch.add(row, weight));
        batch
    }
}

/// The rest of a batch. Its reader may take the values of each row.
pub(crate) struct Unread {
    batch: Batch,
    position: usize,
}

impl Unread {
    pub(crate) fn new(batch: Batch) -> Self {
        Self { batch, position: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.position == self.batch.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.batch.bytes
    }

    #[inline]
    pub(crate) fn next_row(&mut self) -> Option<(&mut [Value], i64)> {
        if self.is_empty() {
            return None;
        }
        self.position += 1;
        Some(self.batch.row_mut(self.position - 1))
    }

    pub(crate) fn into_changes(mut self) -> impl Iterator<Item = Change> {
        std::iter::from_fn(move || self.next_row().map(|(row, weight)| (take_row(row), weight)))
    }
}

/// Moves the values out of a row of a batch.
#[inline]
pub(crate) fn take_values(row: &mut [Value]) -> impl Iterator<Item = Value> {
    row.iter_mut().map(std::mem::take)
}

#[inline]
pub(crate) fn take_row(row: &mut [Value]) -> Row {
    take_values(row).collect()
}

/// Cuts changes into runs of at most so many rows, each of which ends once it has a batch's bytes.
pub(crate) fn chunks(mut changes: &[Change], rows_max: usize) -> impl Iterator<Item = &[Change]> {
    std::iter::from_fn(move || {
        let (mut count, mut bytes) = (0, 0);
        while count < rows_max.min(changes.len()) && bytes < BATCH_BYTES {
            bytes += crate::row_bytes(&changes[count].0);
            count += 1;
        }
        let (chunk, rest) = changes.split_at(count);
        changes = rest;
        (count > 0).then_some(chunk)
    })
}
