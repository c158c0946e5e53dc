//! What a record says about the source transaction that it belongs to.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use client_core::{Header, Record};
use env::Env;
use sql::Ledger;
use sql_format::standard::{Codec, Convention, Form, RowReader};
use sql_format::{Error, FormatKind, Schemas};
use sql_scalar::{Datum as _, Field, Type};
use sql_types::Value;
use system_topics::commit_marks::{COMMIT_HEADER, TRANSACTION_HEADER};

use super::epoch::Kind;
use crate::error::{ApiError, Result};
use crate::queries::last_header;

/// Stands for a topic's name, which the readers of another table may not know.
pub(super) type TopicHash = u32;
/// The records of a commit in each topic.
pub(super) type Counts = Vec<(TopicHash, i64)>;

pub(super) fn topic_hash(name: &str) -> TopicHash {
    Ledger::hash(name.as_bytes()) as TopicHash
}

#[derive(Clone, Debug)]
pub(super) enum Mark {
    /// A row of a table, with the time of its commit.
    Row(i64, Counts),
    Begin,
    /// With its number in the transaction, or zero.
    Event(i64),
    /// An event whose connector may not write END records.
    Unended,
    /// With PostgreSQL's LSN of the commit, or zero.
    End(Counts, i64),
}

/// Returns the header of all records of a commit, given their number in each topic. They must be sent
/// right afterwards.
pub(crate) fn commit_header<'a>(env: &Env, topics: impl Iterator<Item = (&'a str, i64)>) -> Header {
    let mut counts = BTreeMap::<TopicHash, i64>::new();
    topics.for_each(|(topic, count)| *counts.entry(topic_hash(topic)).or_default() += count);
    let mut text = format!("{:x} {:x}", env.clock().wall_ms(), env.random().u64() as u32);
    for (topic, count) in counts {
        _ = write!(text, " {topic:x}:{count:x}");
    }
    Header { key: COMMIT_HEADER.into(), value: Some(Bytes::from(text)) }
}

fn row(record: &Record) -> Option<(i64, Mark)> {
    let bytes = last_header(record, COMMIT_HEADER)?;
    let number = |text: &str| i64::from_str_radix(text, 16).ok();
    let mut parts = str::from_utf8(bytes).ok()?.split(' ');
    let time = number(parts.next()?)?;
    let counts = parts.skip(1).map(|part| {
        let (topic, count) = part.split_once(':')?;
        Some((number(topic)? as TopicHash, number(count)?))
    });
    Some((Ledger::hash(bytes), Mark::Row(time, counts.collect::<Option<_>>()?)))
}

/// PostgreSQL's ID of a transaction ends with the LSN of each record.
fn without_lsn(id: &str) -> (&str, i64) {
    let parts = id.split_once(':').filter(|it| it.0.parse::<u64>().is_ok());
    parts.and_then(|it| Some((it.0, it.1.parse().ok()?))).unwrap_or((id, 0))
}

/// Reads the transaction's ID and the mark from the header of a change event.
fn place(record: &Record) -> Option<(&str, Mark)> {
    let text = str::from_utf8(last_header(record, TRANSACTION_HEADER)?).ok()?;
    let (number, id) = text.split_once(' ')?;
    let (id, _) = without_lsn(id);
    Some((id, number.parse().map_or(Mark::Unended, Mark::Event)))
}

pub(super) struct MarkReader {
    kind: Kind,
    /// The `topic.prefix` of its connector.
    prefix: String,
    values: RowReader,
}

impl MarkReader {
    pub(super) fn new(kind: Kind, prefix: &str, schemas: &Arc<dyn Schemas>) -> Self {
        let text = |name: &str| Field::new(name, Type::Text);
        let fields = if kind == Kind::Transactions {
            let table =
                Type::record([text("data_collection"), Field::new("event_count", Type::Int8)]);
            vec![text("id"), text("status"), Field::new("data_collections", Type::array(table))]
        } else {
            vec![Field::new(
                "transaction",
                Type::record([text("id"), Field::new("total_order", Type::Int8)]),
            )]
        };
        // A reader takes each record by its own schema, whatever the codec's kind.
        let codec =
            Codec { kind: FormatKind::Json, form: Form::Record, convention: Convention::Debezium };
        let slots = Some((0..fields.len()).map(Some).collect());
        let values = RowReader::new(codec, fields, slots, Arc::clone(schemas));
        Self { kind, prefix: prefix.to_owned(), values }
    }

    /// Returns the ID of a record's commit, and its mark. Without them it is a commit of its own.
    pub(super) fn read(&self, record: &Record) -> Result<Option<(i64, Mark)>> {
        let bytes = match (self.kind, &record.value) {
            (Kind::Table, _) => return Ok(row(record)),
            (Kind::Plain, _) | (_, None) => return Ok(None),
            (_, Some(bytes)) => bytes,
        };
        if let Some((id, mark)) = place(record) {
            return Ok(Some((self.commit_id(id), mark)));
        }
        let mut values = [Value::Null, Value::Null, Value::Null];
        let schema_id = last_header(record, schema_client::Part::Value.header());
        match self.values.read(bytes, schema_id, &mut values) {
            Ok(_) => {}
            // The view reports the record, and the cutter a commit that lacks it.
            Err(Error::Invalid(_)) => return Ok(None),
            Err(error) => return Err(ApiError::server(error)),
        }
        let ([first, status, tables], prefix) = (&values, &self.prefix);
        let count = |table: &Value| match table.items() {
            [name, count] => Some((topic_hash(&format!("{prefix}.{}", name.text())), count.int())),
            _ => None,
        };
        let (id, lsn) = without_lsn(first.items().first().unwrap_or(first).text());
        let mark = match (status.text(), first.items()) {
            ("BEGIN", _) => Mark::Begin,
            ("END", _) => Mark::End(tables.items().iter().filter_map(count).collect(), lsn),
            (_, [_, number]) if !id.is_empty() => Mark::Event(number.int()),
            _ => return Ok(None),
        };
        Ok(Some((self.commit_id(id), mark)))
    }

    fn commit_id(&self, transaction: &str) -> i64 {
        Ledger::hash(format!("{} {transaction}", self.prefix).as_bytes())
    }
}
