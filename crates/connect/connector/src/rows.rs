//! Many change events in one record.
//!
//! The events of a load differ only in their key and in `after`. So a record can carry the rows of the
//! events that follow it, and all that they share is converted once. In the topic, each is a record of
//! its own.

use std::borrow::Cow;

use bytes::Bytes;

use crate::{Original, Record, SinkRecord, SourceRecord, Value};

/// The field of a change event that has its row.
const AFTER: &str = "after";

/// What a change event does not share with the record that carries it. The schemas are the record's.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub key: Value,
    pub after: Value,
}

/// A [`Row`] that came out of the partition of the record that carries it.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkRow {
    pub row: Row,
    pub offset: i64,
    pub timestamp: Option<i64>,
    /// As in the topic.
    pub key: Bytes,
    pub value: Bytes,
}

impl Record {
    /// The place of `after` in the value.
    pub fn after_index(&self) -> Option<usize> {
        self.value.schema.as_ref()?.field(AFTER).map(|(index, _)| index)
    }

    /// Turns a change event into that of another row.
    pub fn set_row(&mut self, row: Row) {
        self.key.value = row.key;
        let index = self.after_index();
        if let Value::Struct(fields) = &mut self.value.value
            && let Some(after) = index.and_then(|index| fields.get_mut(index))
        {
            *after = row.after;
        }
    }
}

impl SourceRecord {
    /// How many records it stands for.
    pub fn count(&self) -> usize {
        1 + self.rows.len()
    }

    /// Returns the records that it stands for, which have no rows.
    pub fn into_each(mut self) -> impl Iterator<Item = SourceRecord> + Send {
        let rows = std::mem::take(&mut self.rows);
        let first = self.clone();
        let others = rows.into_iter().map(move |row| {
            let mut next = self.clone();
            next.record.set_row(row);
            next
        });
        std::iter::once(first).chain(others)
    }
}

impl SinkRecord {
    /// How many records it stands for.
    pub fn count(&self) -> usize {
        1 + self.rows.len()
    }

    /// Returns one of the records that it stands for. The first is this one, whose rows the caller
    /// ignores.
    pub fn nth(&self, index: usize) -> Cow<'_, SinkRecord> {
        let Some(row) = index.checked_sub(1).and_then(|index| self.rows.get(index)) else {
            return Cow::Borrowed(self);
        };
        let mut record = SinkRecord {
            record: self.record.clone(),
            origin: self.origin.clone(),
            offset: self.offset,
            original: Original { headers: self.original.headers.clone(), ..Original::default() },
            rows: Vec::new(),
        };
        record.set_row(row);
        Cow::Owned(record)
    }

    /// Turns a record into another one that the same record stands for.
    pub fn set_row(&mut self, row: &SinkRow) {
        self.record.set_row(row.row.clone());
        self.record.timestamp = row.timestamp;
        self.offset = row.offset;
        self.original.key = Some(row.key.clone());
        self.original.value = Some(row.value.clone());
    }
}
