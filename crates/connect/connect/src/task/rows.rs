//! Converts the [rows](connector::Row) of a load together: in a source on their way to the producer, and in
//! a sink as they come from the consumer.
//!
//! The first change event takes the ordinary way, which fetches its schema and applies the rules. The
//! converter's [`Template`](convert::Template) of it then serves the others. Whatever does not fit that
//! takes the ordinary way too, which so has all errors.

use std::mem::swap;
use std::sync::Arc;

use bytes::Bytes;
use client_core::ConsumedRecord;
use connector::debezium::{Envelope, Operation};
use connector::distortion::is_in;
use connector::{Error, Original, Record, Row, SinkRecord, SinkRow, SourceRecord, Value};
use schema::framing::Frame;
use schema_client::Part;

use super::commands::stopped;
use super::pipeline::{Pipeline, Written};
use super::source::SourceRun;

/// The keys and values of change events, the first included.
struct Encoded {
    keys: Vec<Bytes>,
    values: Vec<u8>,
    /// Where each value ends.
    ends: Vec<usize>,
}

impl Encoded {
    fn pairs(&self) -> Vec<[&[u8]; 2]> {
        let mut start = 0;
        let mut pairs = Vec::with_capacity(self.keys.len());
        for (key, &end) in self.keys.iter().zip(&self.ends) {
            pairs.push([&key[..], &self.values[start..end]]);
            start = end;
        }
        pairs
    }
}

fn has_headers_of(record: &ConsumedRecord, first: &Original) -> bool {
    let mut pairs = record.headers.iter().zip(&first.headers);
    record.headers.len() == first.headers.len()
        && pairs.all(|(own, (name, value))| own.key == name.as_bytes() && own.value == *value)
}

impl Pipeline {
    /// Converts the rows that follow a record, which was just `written`.
    fn write_rows(
        &mut self,
        first: &Record,
        written: &Written,
        rows: &mut [Row],
    ) -> Option<Encoded> {
        let value = written.value.as_ref()?;
        let template =
            self.value.plain()?.write_template(&first.value, value, first.after_index()?)?;
        let stable = self.keys.stable(&first.topic, &first.key);
        let mut key = stable.unwrap_or_else(|| first.key.clone());
        let converter = self.key.plain()?;
        let mut encoded = Encoded {
            keys: Vec::with_capacity(rows.len() + 1),
            values: Vec::with_capacity(value.len().saturating_mul(rows.len() + 1).min(1 << 20)),
            ends: Vec::with_capacity(rows.len() + 1),
        };
        encoded.keys.push(written.key.clone()?);
        encoded.values.extend_from_slice(value);
        encoded.ends.push(value.len());
        for row in rows {
            swap(&mut key.value, &mut row.key);
            let bytes = converter.write(&first.topic, &key);
            swap(&mut key.value, &mut row.key);
            encoded.keys.push(bytes.ok()??);
            template.write(&row.after, &mut encoded.values).ok()?;
            encoded.ends.push(encoded.values.len());
        }
        Some(encoded)
    }

    /// Takes the first of the `later` records, as long as they differ from one that was just read only
    /// in their rows.
    pub(super) fn read_rows(
        &mut self,
        first: &SinkRecord,
        later: &mut [ConsumedRecord],
    ) -> Option<Vec<SinkRow>> {
        let SinkRecord { record, origin, original, .. } = first;
        let follows = |next: &ConsumedRecord| {
            next.partition == origin.partition
                && next.topic.as_str() == &*origin.topic
                && has_headers_of(next, original)
        };
        // No two streamed changes have the same position in the database's log.
        let is_read = Envelope::by_schema(&record.value)?.operation() == Some(Operation::Read);
        let is_schema_id =
            |name: &str| [Part::Key, Part::Value].iter().any(|it| it.header() == name);
        if !is_read
            || self.has_transforms()
            || !later.first().is_some_and(follows)
            || is_in(&record.value.value)
            || original.headers.iter().any(|(name, _)| is_schema_id(name))
        {
            return None;
        }
        let topic = &*origin.topic;
        let value = original.value.as_ref().filter(|it| self.value.reads_as_stored(topic, it))?;
        let index = record.after_index()?;
        let template = self.value.plain()?.read_template(topic, &record.value, value, index)?;
        let key_schema = record.key.schema.as_ref()?;
        let converter = self.key.plain()?;
        let mut read = |next: &mut ConsumedRecord| {
            let after = template.read(next.value.as_ref().filter(|_| follows(next))?)?;
            // A key with a schema ID may have rules.
            let bytes = next.key.as_ref().filter(|it| Frame::read(it, None).is_none())?;
            let key = converter.read(topic, Some(bytes)).ok()?;
            let is_row = matches!(after, Value::Struct(_)) && !is_in(&after);
            if !is_row || !key.schema?.is_identical(key_schema) {
                return None;
            }
            Some(SinkRow {
                row: Row { key: key.value, after },
                offset: next.offset,
                timestamp: Some(next.timestamp).filter(|timestamp| *timestamp >= 0),
                key: next.key.take()?,
                value: next.value.take()?,
            })
        };
        Some(later.iter_mut().map_while(&mut read).collect())
    }
}

impl SourceRun<'_> {
    /// Sends a record and its rows. Returns false if the task has to stop.
    pub(super) async fn send_rows(&mut self, mut polled: SourceRecord) -> Result<bool, Error> {
        if self.send_together(&mut polled).await {
            return Ok(true);
        }
        for record in polled.into_each() {
            if !self.send_record(record).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns false if it has sent nothing.
    async fn send_together(&mut self, polled: &mut SourceRecord) -> bool {
        let SourceRecord { record, source_partition, source_offset, happened_at, rows } = polled;
        let is_unchanged =
            self.marks.is_none() && !self.pipeline.has_transforms() && record.partition.is_none();
        let Some(topic) = self.topics.known.get(&record.topic).filter(|_| is_unchanged) else {
            return false;
        };
        let Ok(written) = self.pipeline.write(record).await else { return false };
        let Some(encoded) = self.pipeline.write_rows(record, &written, rows) else { return false };
        let pairs = encoded.pairs();
        let sent = tokio::select! {
            biased;
            sent = self.producer.send_all(topic, record.timestamp, &written.headers, &pairs) => sent,
            () = stopped(&mut self.commands) => return false,
        };
        let Ok(deliveries) = sent else { return false };
        self.memory.count_all(pairs.len(), pairs.iter().flatten().map(|it| it.len()).sum());
        let now_ms = self.context.env.clock().wall_ms();
        self.context.counts.written(*happened_at, || now_ms);
        self.context.counts.written_rows(rows.len());
        for delivery in deliveries {
            let position = (Arc::clone(source_partition), Arc::clone(source_offset));
            self.sent.push(position, Some((Arc::clone(&record.topic), delivery)));
        }
        true
    }
}
