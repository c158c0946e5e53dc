//! Rows that wait to be loaded.

use bytes::Bytes;
use connector::{Data, Record, SinkRecord, TopicPartition};

/// Rows for one load.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) rows: Vec<Row>,
    pub(crate) bytes: usize,
    /// Given with the first try, and the same for all of them.
    pub(crate) label: Option<String>,
}

pub(crate) struct Row {
    /// The record without what the row has: enough for a dead letter.
    pub(crate) record: SinkRecord,
    pub(crate) text: Bytes,
}

impl Row {
    pub(crate) fn new(record: &SinkRecord, text: Bytes) -> Self {
        let bare = Record {
            topic: record.record.topic.clone(),
            partition: record.record.partition,
            key: Data::NULL,
            value: Data::NULL,
            headers: Vec::new(),
            timestamp: record.record.timestamp,
        };
        let SinkRecord { origin, offset, original, .. } = record;
        let (origin, original) = (origin.clone(), original.clone());
        Row {
            record: SinkRecord {
                record: bare,
                origin,
                offset: *offset,
                original,
                rows: Vec::new(),
            },
            text,
        }
    }
}

impl Batch {
    pub(crate) fn add(&mut self, row: Row) {
        self.bytes += row.text.len() + 1;
        self.rows.push(row);
    }

    /// The body of a load: an array of JSON, or lines.
    pub(crate) fn body(&self, delimiter: Option<&[u8]>) -> Bytes {
        let (begin, between, end) = match delimiter {
            None => (&b"["[..], &b","[..], &b"]"[..]),
            Some(delimiter) => (&b""[..], delimiter, &b""[..]),
        };
        let mut body = Vec::with_capacity(self.bytes + 2);
        body.extend_from_slice(begin);
        for (at, row) in self.rows.iter().enumerate() {
            body.extend_from_slice(if at == 0 { b"" } else { between });
            body.extend_from_slice(&row.text);
        }
        body.extend_from_slice(end);
        body.into()
    }

    /// Splits a batch that was refused, so that its bad rows are found.
    pub(crate) fn halves(mut self) -> [Batch; 2] {
        let second = self.rows.split_off(self.rows.len() / 2);
        [self.rows, second].map(|rows| {
            let bytes = rows.iter().map(|row| row.text.len() + 1).sum();
            Batch { rows, bytes, label: None }
        })
    }

    /// Forgets the rows of partitions that others have now.
    pub(crate) fn invalidate(&mut self, partitions: &[TopicPartition]) {
        let before = self.rows.len();
        self.rows.retain(|row| !partitions.contains(&row.record.origin));
        if self.rows.len() < before {
            self.label = None;
            self.bytes = self.rows.iter().map(|row| row.text.len() + 1).sum();
        }
    }
}
