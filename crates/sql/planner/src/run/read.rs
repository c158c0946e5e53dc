//! Reads a source's records into keys and rows.

use std::sync::Arc;

use schema::framing::Part;
use smallvec::SmallVec;
use sql_format::standard::is_schema_change;
use sql_format::{Error as ReadError, FormatKind, Schemas};
use sql_syntax::SourceKind;
use sql_types::Value;
use streams_core::{
    BoxError, Consumed, ErrorKind, FixedKeyContext, FixedKeyProcessor, Header, Headers, KStream,
    OffsetReset, Record, RecordMetadata, Serde, StreamsBuilder,
};

use super::binary::fatal;
use super::key::Suffix;
use super::{Hooks, Key, KeyRef, Log, Row, TimestampReader};
use crate::Role;
use crate::error::Result;
use crate::format::Reader;
use crate::logical::Read;
use crate::source::PSEUDO_COLUMNS;
use crate::table::SchemaCheck;

/// The position of ROWTIME.
const TIME: usize = 0;
/// The position of ROWPARTITION. A serde does not know the timestamp of its record, so until the row is
/// [complete](Complete), this has the error of a change event that lacks a column.
const MISSING_COLUMN: usize = 1;
const DROPPED_REMEDY: &str = "Replace the query with one that does not read it. If it was renamed, \
    add its new name to the source, and read both columns";

pub(super) fn stream(
    builder: &StreamsBuilder,
    read: &Read,
    hooks: &Hooks,
    reset: OffsetReset,
    name: &str,
) -> Result<KStream<Key, Row>> {
    let decoder = Arc::new(Decoder::new(read, hooks)?);
    let extractor = Arc::clone(&decoder);
    let consumed = Consumed::with(Keys(Arc::clone(&decoder)), Values(Arc::clone(&decoder)))
        .with_name(name)
        .with_offset_reset(reset)
        .with_timestamp_extractor(move |record: &Record<&Key, &Row>, _: &RecordMetadata| {
            extractor.timestamp(record)
        });
    let stream = builder.stream(read.source.topic.as_str(), consumed);
    Ok(stream.process_values(move || Complete(Arc::clone(&decoder)), &[]))
}

struct Decoder {
    read: Read,
    keys: Reader,
    values: Reader,
    /// See [`Read::required`].
    required_values: Option<Reader>,
    /// See [`Read::columns_at_ms`].
    older_values: Option<Reader>,
    schema_check: Option<SchemaCheck>,
    /// The positions in a row of the value's fields, if header columns lie between them.
    scattered: Option<Vec<usize>>,
    /// The wanted header columns: position, and name unless it holds all headers.
    headers: Vec<(usize, Option<String>)>,
    schemas: Arc<dyn Schemas>,
    log: Log,
}

impl Decoder {
    fn new(read: &Read, hooks: &Hooks) -> Result<Self> {
        let source = &read.source;
        let first = source.first_column();
        let columns = || source.columns.iter().zip(first..);
        let is_timestamp =
            |at: usize| read.timestamp.as_ref().is_some_and(|t| first + t.column == at);
        let positions: Vec<_> =
            columns().filter(|(c, _)| c.role == Role::Value).map(|(_, at)| at).collect();
        let of_values = |wanted: &[bool]| -> Vec<bool> {
            positions.iter().map(|&at| wanted[at] || is_timestamp(at)).collect()
        };
        let values = |wanted: &[bool]| {
            source.value.reader(&of_values(wanted), read.is_whole, &hooks.schemas)
        };
        let older_values = || source.value.lenient_reader(&of_values(&read.wanted), &hooks.schemas);
        let header = |(column, at): (&crate::Column, usize)| match &column.role {
            Role::Headers => Some((at, None)),
            Role::Header(name) => Some((at, Some(name.clone()))),
            Role::Key | Role::Value => None,
        };
        Ok(Decoder {
            keys: source.key.reader(
                &vec![true; source.key_count()],
                read.is_whole,
                &hooks.schemas,
            )?,
            values: values(&read.wanted)?,
            required_values: read.required.as_deref().map(values).transpose()?,
            older_values: read.columns_at_ms.is_some().then(older_values).transpose()?,
            schema_check: SchemaCheck::in_ksql(source, &of_values(&read.used)),
            scattered: source.columns.iter().any(crate::Column::is_header).then_some(positions),
            headers: columns().filter(|(_, at)| read.wanted[*at]).filter_map(header).collect(),
            read: read.clone(),
            schemas: Arc::clone(&hooks.schemas),
            log: Log::new(hooks),
        })
    }

    fn key(&self, bytes: &[u8], schema_id: Option<&[u8]>) -> Result<Option<Key>, ReadError> {
        let source = &self.read.source;
        if source.key_count() == 0 {
            return Ok(None);
        }
        let (bytes, window) = Suffix(source.window).split(bytes).map_err(ReadError::Invalid)?;
        // No rule may change a key. A number only looks like a schema ID.
        if source.key.format.kind != FormatKind::Kafka {
            self.schemas.apply_rules(&source.topic, Part::Key, bytes, schema_id)?;
        }
        let mut values = SmallVec::from_iter(std::iter::repeat_n(Value::Null, source.key_count()));
        let is_present =
            self.keys.read(bytes, schema_id, &mut values)? && !matches!(&values[..], [Value::Null]);
        if is_present && let Some(reader) = self.key_timestamp() {
            reader.read(&values[reader.column]).map_err(ReadError::Invalid)?;
        }
        Ok(is_present.then_some(Key { values, window }))
    }

    fn row(&self, bytes: &[u8], schema_id: Option<&[u8]>) -> Result<Option<Row>, ReadError> {
        let topic = &self.read.source.topic;
        let changed = self.schemas.apply_rules(topic, Part::Value, bytes, schema_id)?;
        let bytes = changed.as_deref().unwrap_or(bytes);
        if let Some(check) = &self.schema_check {
            check.check(bytes, schema_id, &*self.schemas)?;
        }
        let row = match (self.row_by(&self.values, bytes, schema_id), &self.required_values) {
            (Err(ReadError::Invalid(_)), Some(required)) => self.row_by(required, bytes, schema_id),
            (row, _) => row,
        };
        match (row, &self.older_values) {
            (Err(ReadError::Invalid(message)), Some(older)) => {
                let mut row = self.row_by(older, bytes, schema_id)?;
                if let Some(row) = &mut row {
                    row[MISSING_COLUMN] = Value::string(message);
                }
                Ok(row)
            }
            (row, _) => row,
        }
    }

    fn row_by(
        &self,
        reader: &Reader,
        bytes: &[u8],
        schema_id: Option<&[u8]>,
    ) -> Result<Option<Row>, ReadError> {
        let source = &self.read.source;
        let mut row = vec![Value::Null; self.read.wanted.len()];
        let is_present = match &self.scattered {
            None => reader.read(
                bytes,
                schema_id,
                &mut row[source.first_column() + source.key_count()..],
            )?,
            Some(positions) => {
                let mut values = vec![Value::Null; positions.len()];
                let is_present = reader.read(bytes, schema_id, &mut values)?;
                positions.iter().zip(values).for_each(|(&at, value)| row[at] = value);
                is_present
            }
        };
        if is_present
            && let Some(reader) =
                self.read.timestamp.as_ref().filter(|_| self.key_timestamp().is_none())
        {
            let timestamp = reader.read(&row[source.first_column() + reader.column]);
            row[TIME] = Value::Bigint(timestamp.map_err(ReadError::Invalid)?);
        }
        Ok(is_present.then_some(row))
    }

    fn key_timestamp(&self) -> Option<&TimestampReader> {
        self.read.timestamp.as_ref().filter(|reader| reader.column < self.read.source.key_count())
    }

    /// Fails for a bad record. One that has no row and deletes none is dropped by a negative number.
    fn timestamp(&self, record: &Record<&Key, &Row>) -> Result<i64, BoxError> {
        let reject = |message: &str| {
            self.log.processing("Source", &message, record.value.map_or(&[], |row| row));
            // This kind gets a dead letter, or fails the query.
            BoxError::from(streams_core::Error::new(ErrorKind::Deserialization, message))
        };
        if let Some(Value::String(message)) = record.value.map(|row| &row[MISSING_COLUMN])
            && Some(record.timestamp) > self.read.columns_at_ms
        {
            return Err(reject(message));
        }
        let is_table = self.read.source.kind == SourceKind::Table;
        let timestamp = match (&self.read.timestamp, self.key_timestamp(), record.value) {
            (None, ..) if record.timestamp < 0 => {
                Err("The record has a negative timestamp".to_owned())
            }
            (None, ..) => Ok(record.timestamp),
            (_, Some(reader), _) => reader.read(&KeyRef::of(record.key).column(reader.column)),
            (Some(reader), None, Some(row)) => reader.read(&row[TIME]),
            // A tombstone has no columns, but must still delete its row.
            (Some(_), None, None) if is_table => Ok(record.timestamp.max(0)),
            (Some(reader), None, None) => reader.read(&Value::Null),
        };
        let changes_nothing = if is_table { record.key.is_none() } else { record.value.is_none() };
        match timestamp {
            Err(message) if changes_nothing => {
                self.log.processing("Source", &message, &[]);
                Ok(-1)
            }
            other => other.map_err(|message| reject(&message)),
        }
    }

    fn failure(&self, error: ReadError, topic: &str, is_key: bool, bytes: &[u8]) -> BoxError {
        match error {
            ReadError::Unavailable(_) => Box::new(streams_core::Error::unavailable(error)),
            // To skip it would leave out all later records too.
            _ if is_schema_change(&error) => fatal(format!("{error}. {DROPPED_REMEDY}")),
            ReadError::Invalid(message) => {
                self.log.deserialization(&message, topic, is_key, bytes);
                message.into()
            }
        }
    }
}

struct Keys(Arc<Decoder>);
struct Values(Arc<Decoder>);

macro_rules! source_serde {
    ($serde:ident, $type:ty, $decode:ident, $part:expr) => {
        impl Serde<$type> for $serde {
            fn serialize(&self, topic: &str, _: &$type, _: &mut Vec<u8>) -> Result<(), BoxError> {
                Err(format!("the serde of source topic {topic} only reads").into())
            }

            fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<$type, BoxError> {
                let decoded = self.deserialize_with_headers(topic, bytes, &Headers::default())?;
                decoded.ok_or_else(|| "the record is null".into())
            }

            fn deserialize_with_headers(
                &self,
                topic: &str,
                bytes: &[u8],
                headers: &Headers,
            ) -> Result<Option<$type>, BoxError> {
                let schema_id = headers.last($part.header()).and_then(|id| id.value.as_deref());
                let failure = |error| self.0.failure(error, topic, $part == Part::Key, bytes);
                self.0.$decode(bytes, schema_id).map_err(failure)
            }
        }
    };
}

source_serde!(Keys, Key, key, Part::Key);
source_serde!(Values, Row, row, Part::Value);

/// Fills in the columns that are not in the record's value.
struct Complete(Arc<Decoder>);

impl FixedKeyProcessor<Key, Row> for Complete {
    type Value = Row;

    fn keeps_timestamps(&self) -> bool {
        true
    }

    fn process(
        &mut self,
        key: Option<&Key>,
        mut row: Option<Row>,
        context: &mut FixedKeyContext<'_, Row>,
    ) -> Result<(), BoxError> {
        let Read { source, wanted, .. } = &self.0.read;
        if key.is_none() && source.kind == SourceKind::Table {
            return Ok(());
        }
        if let Some(row) = &mut row {
            let (key, origin) = (KeyRef::of(key), context.record_metadata());
            let mut set = |at: usize, value: &dyn Fn() -> Value| {
                row[at] = if wanted[at] { value() } else { Value::Null };
            };
            set(TIME, &|| Value::Bigint(context.timestamp()));
            set(1, &|| origin.map_or(Value::Null, |origin| Value::Integer(origin.partition)));
            set(2, &|| origin.map_or(Value::Null, |origin| Value::Bigint(origin.offset)));
            for (at, bound) in (PSEUDO_COLUMNS..source.first_column()).zip(key.bounds()) {
                set(at, &|| bound.clone());
            }
            for index in 0..source.key_count() {
                set(source.first_column() + index, &|| key.column(index));
            }
            for (at, name) in &self.0.headers {
                set(*at, &|| header_column(context.headers(), name.as_deref()));
            }
        }
        Ok(context.forward(row)?)
    }
}

fn header_column(headers: &[Header], name: Option<&str>) -> Value {
    let bytes = |header: &Header| {
        header.value.as_deref().map_or(Value::Null, |bytes| Value::Bytes(bytes.into()))
    };
    match name {
        Some(name) => headers.iter().rfind(|header| header.key == name).map_or(Value::Null, bytes),
        None => {
            let entry =
                |header: &Header| Value::Struct([Value::string(&header.key), bytes(header)].into());
            Value::Array(headers.iter().map(entry).collect())
        }
    }
}
