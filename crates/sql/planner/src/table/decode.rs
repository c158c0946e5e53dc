//! Records as rows.

use std::sync::Arc;

use schema::framing::Part;
use smallvec::SmallVec;
use sql_dataflow::Unreadable;
use sql_format::debezium::{DEFINITION, DELETES_FOLLOW};
use sql_format::standard::{Form, Image, Reading, RowReader};
use sql_format::{Error as ReadError, FormatKind, Schemas};
use sql_types::{SqlType, Value};

use super::shape::Place;
use super::{SchemaCheck, Shape, headers, to_standard};
use crate::error::Result;
use crate::format::Reader;
use crate::run::Suffix;
use crate::{InputRecord, Role, Source};

#[derive(Clone, Copy)]
pub struct RecordRef<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub timestamp: i64,
    pub partition: i32,
    pub offset: i64,
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
}

pub struct Decoded {
    /// The values of [`Shape::key`]; empty for an append-only relation.
    pub key: Vec<Value>,
    /// The wanted columns. `None` deletes the key's row.
    pub row: Option<Vec<Value>>,
}

enum PartReader {
    Standard(Box<RowReader>),
    Ksql(Reader),
}

/// Reads only the keys of a relation's records.
pub struct KeyDecoder {
    source: Arc<Source>,
    shape: Arc<Shape>,
    count: usize,
    reader: PartReader,
    schemas: Arc<dyn Schemas>,
}

pub struct Decoder {
    shape: Arc<Shape>,
    wanted: Vec<usize>,
    keys: KeyDecoder,
    values: PartReader,
    schema_check: Option<SchemaCheck>,
    /// For each field of the value, its position in the row if it is wanted.
    value_slots: Vec<Option<usize>>,
    /// The wanted parts of the key, with their positions in the row.
    key_slots: Vec<(usize, usize)>,
}

impl<'a> RecordRef<'a> {
    fn header(&self, name: &str) -> Option<&'a [u8]> {
        self.headers.iter().rfind(|(known, _)| *known == name)?.1
    }

    fn with_input<T>(record: &InputRecord, read: impl FnOnce(&RecordRef<'_>) -> T) -> T {
        let InputRecord { timestamp, partition, offset, .. } = *record;
        let headers: Vec<_> =
            record.headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        read(&RecordRef { key, value, timestamp, partition, offset, headers: &headers })
    }
}

fn converted(value: Value, ty: &SqlType) -> Result<Value, ReadError> {
    to_standard(value, ty).map_err(|error| ReadError::Invalid(error.message.clone()))
}

impl KeyDecoder {
    /// # Errors
    /// The source's format cannot hold its key columns.
    pub fn new(source: &Arc<Source>, schemas: &Arc<dyn Schemas>) -> Result<Self> {
        let shape = Shape::of(source);
        let fields = shape.fields(&shape.record_key());
        let count = fields.len();
        let reader = match shape.codecs {
            Some([codec, _]) => PartReader::Standard(Box::new(
                RowReader::new(codec, fields, None, Arc::clone(schemas))
                    .with_unit(shape.timestamp_unit),
            )),
            None => PartReader::Ksql(source.key.reader(&[], false, schemas)?),
        };
        Ok(KeyDecoder {
            source: Arc::clone(source),
            shape,
            count,
            reader,
            schemas: Arc::clone(schemas),
        })
    }

    /// Returns a text that is equal for relations that read the same keys from the same topic.
    pub fn signature(source: &Source) -> String {
        let shape = Shape::of(source);
        let standard = (
            shape.codecs.map(|[key, _]| key),
            shape.fields(&shape.record_key()),
            shape.timestamp_unit,
        );
        format!("{} {standard:?} {:?} {:?}", source.topic, source.key.layout(), source.window)
    }

    /// Returns `None` if the record has no key.
    ///
    /// # Errors
    /// As [`Decoder::decode`].
    pub fn decode_input(&self, record: &InputRecord) -> Result<Option<Vec<Value>>, ReadError> {
        RecordRef::with_input(record, |record| self.decode(record))
    }

    /// Fails if a rule for readers rejects a key, or would change it.
    fn check_rules(&self, bytes: &[u8], schema_id: Option<&[u8]>) -> Result<(), ReadError> {
        // A number only looks like a schema ID.
        let is_primitive = match self.shape.codecs {
            Some([codec, _]) => matches!(codec.form, Form::Text | Form::Binary),
            None => self.source.key.format.kind == FormatKind::Kafka,
        };
        if !is_primitive {
            self.schemas.apply_rules(&self.source.topic, Part::Key, bytes, schema_id)?;
        }
        Ok(())
    }

    fn decode(&self, record: &RecordRef<'_>) -> Result<Option<Vec<Value>>, ReadError> {
        let Some(bytes) = record.key else { return Ok(None) };
        let (mut key, schema_id) =
            (vec![Value::Null; self.count], record.header(Part::Key.header()));
        let reader = match &self.reader {
            PartReader::Standard(reader) => {
                let follows_inference = self.shape.follows_inference(record.timestamp);
                let how = Reading { follows_inference, ..Reading::default() };
                self.check_rules(bytes, schema_id)?;
                return Ok(reader.read_as(how, bytes, schema_id, &mut key)?.then_some(key));
            }
            PartReader::Ksql(reader) => reader,
        };
        let (bytes, window) =
            Suffix(self.source.window).split(bytes).map_err(ReadError::Invalid)?;
        self.check_rules(bytes, schema_id)?;
        key.truncate(self.source.key_count());
        if !reader.read(bytes, schema_id, &mut key)? || matches!(&key[..], [Value::Null]) {
            return Ok(None);
        }
        for (value, field) in key.iter_mut().zip(&*self.source.key.fields) {
            *value = converted(std::mem::take(value), &field.ty)?;
        }
        key.extend(window.iter().flat_map(|window| [window.start, window.end].map(Value::Bigint)));
        Ok(Some(key))
    }
}

impl Decoder {
    /// `wanted` are distinct columns of the source's [`Shape`]. Only these are decoded.
    ///
    /// # Errors
    /// The source's formats cannot hold its columns.
    pub fn new(source: &Arc<Source>, wanted: &[usize], schemas: &Arc<dyn Schemas>) -> Result<Self> {
        let shape = Shape::of(source);
        let slot = |column: &usize| wanted.iter().position(|it| it == column);
        let columns = shape.columns_in(Place::Value);
        let value_slots: Vec<_> = columns.iter().map(slot).collect();
        let is_read: Vec<_> = value_slots.iter().map(Option::is_some).collect();
        let schema_check = SchemaCheck::new(source, &shape.fields(&columns), &is_read);
        let values = if let Some([_, codec]) = shape.codecs {
            let (fields, slots) = (shape.fields(&columns), Some(value_slots.clone()));
            PartReader::Standard(Box::new(
                RowReader::new(codec, fields, slots, Arc::clone(schemas))
                    .with_unframed(shape.unframed)
                    .with_other_members(shape.other_members())
                    .with_source_columns(&shape.observed.source_columns)
                    .with_required(&shape.observed.required_after_ms)
                    .with_unit(shape.timestamp_unit),
            ))
        } else {
            PartReader::Ksql(source.value.reader(&is_read, false, schemas)?)
        };
        let key_slots = shape
            .record_key()
            .iter()
            .enumerate()
            .filter_map(|(part, at)| Some((part, slot(at)?)))
            .collect();
        let keys = KeyDecoder::new(source, schemas)?;
        Ok(Decoder {
            shape,
            wanted: wanted.to_vec(),
            keys,
            values,
            schema_check,
            value_slots,
            key_slots,
        })
    }

    /// # Errors
    /// As [`Self::decode`].
    pub fn decode_input(&self, record: &InputRecord) -> Result<Option<Decoded>, ReadError> {
        RecordRef::with_input(record, |record| self.decode(record))
    }

    /// Returns `None` for a record that changes nothing, such as a tombstone in a stream.
    ///
    /// # Errors
    /// The record does not fit the columns, or Schema Registry is unavailable.
    pub fn decode(&self, record: &RecordRef<'_>) -> Result<Option<Decoded>, ReadError> {
        let is_keyed = self.shape.key.is_some();
        if is_keyed && record.key.is_none() && record.header(DELETES_FOLLOW).is_some() {
            return Ok(None);
        }
        // A copy announces a migration by repeating its last row, or with the delete of a made-up key.
        let is_announcement =
            self.shape.is_captured() && record.headers.iter().any(|it| it.0 == DEFINITION);
        if is_announcement && !is_keyed {
            return Ok(None);
        }
        let mut row = record
            .value
            .map(|bytes| self.value(Image::Whole, bytes, record))
            .transpose()?
            .flatten();
        if is_announcement && row.is_none() {
            return Ok(None);
        }
        let key =
            if is_keyed || !self.key_slots.is_empty() { self.keys.decode(record)? } else { None };
        if let Some((row, key)) = row.as_mut().zip(key.as_ref()) {
            for &(part, slot) in &self.key_slots {
                // The key decides. An equal value is kept for its own form, such as 1.50 for 1.5.
                let ty = &self.shape.columns[self.wanted[slot]].ty;
                if row[slot] != key[part] && sql_scalar::compare(&row[slot], &key[part], ty).is_ne()
                {
                    row[slot] = key[part].clone();
                }
            }
        }
        match key {
            _ if !is_keyed => Ok(row.is_some().then(|| Decoded { key: Vec::new(), row })),
            Some(key) => Ok(Some(Decoded { key, row })),
            // As in ksqlDB's own queries.
            None if self.shape.codecs.is_none() => Ok(None),
            None => Err(ReadError::Invalid("the record has no key".to_owned())),
        }
    }

    /// # Errors
    /// As [`Self::identify`].
    pub fn identify_input(&self, record: &InputRecord) -> Result<Unreadable, ReadError> {
        RecordRef::with_input(record, |record| self.identify(record))
    }

    /// Tells which row a record belongs to that [`Self::decode`] has found invalid.
    ///
    /// # Errors
    /// Schema Registry is unavailable.
    pub fn identify(&self, record: &RecordRef<'_>) -> Result<Unreadable, ReadError> {
        match self.change(record) {
            Ok(Some(change)) => return Ok(change),
            Ok(None) | Err(ReadError::Invalid(_)) => {}
            Err(error) => return Err(error),
        }
        let Some(bytes) = record.key.filter(|_| self.shape.key.is_some()) else {
            return Ok(Unreadable::Unkeyed);
        };
        match self.keys.decode(record) {
            Ok(Some(key)) => Ok(Unreadable::Value(key)),
            Ok(None) | Err(ReadError::Invalid(_)) => {
                Ok(Unreadable::Key { bytes: bytes.to_vec(), is_tombstone: record.value.is_none() })
            }
            Err(error) => Err(error),
        }
    }

    /// Whether this is a row from after the columns were inferred, whose key has gained a column or
    /// lost a wanted one. [`Self::decode`] reports other errors.
    #[cold]
    pub(crate) fn has_new_key(&self, record: &RecordRef<'_>) -> bool {
        let is_later = self.shape.follows_inference(record.timestamp);
        let value = record.value.filter(|_| is_later && self.shape.key.is_some());
        let Some(Ok(Some(row))) = value.map(|it| self.value(Image::After, it, record)) else {
            return false;
        };
        match self.keys.decode(record) {
            Ok(key) => key.is_some_and(|key| {
                self.key_slots
                    .iter()
                    .any(|&(part, slot)| key[part].is_null() && !row[slot].is_null())
            }),
            Err(error) => sql_format::is_unread_member(&error),
        }
    }

    /// Reads a change event that has its meaning only together with the table's rows.
    fn change(&self, record: &RecordRef<'_>) -> Result<Option<Unreadable>, ReadError> {
        let Some(bytes) = record.value.filter(|_| self.shape.is_captured()) else {
            return Ok(None);
        };
        let is_partial = |row: &Vec<Value>| row.iter().any(Value::is_unchanged);
        let after = self.value(Image::After, bytes, record)?;
        if self.shape.key.is_some() {
            let Some((mut row, key)) = after.filter(is_partial).zip(self.keys.decode(record)?)
            else {
                return Ok(None);
            };
            for &(part, slot) in &self.key_slots {
                if row[slot].is_null() {
                    row[slot] = key[part].clone();
                }
            }
            return Ok(Some(Unreadable::Partial { key, row }));
        }
        // The old row does not say which record it was. With a key, it may have only the key's columns.
        let is_counted = self.shape.observed.counts_copies
            && record.key.is_none()
            && self.wanted.iter().all(|at| self.shape.columns[*at].place == Place::Value);
        let before = self.value(Image::Before, bytes, record)?;
        let is_whole = !before.iter().chain(&after).any(is_partial);
        Ok(before
            .filter(|_| is_counted && is_whole)
            .map(|before| Unreadable::Keyless { before, after }))
    }

    fn value(
        &self,
        image: Image,
        bytes: &[u8],
        record: &RecordRef<'_>,
    ) -> Result<Option<Vec<Value>>, ReadError> {
        let (source, schema_id) = (&self.keys.source, record.header(Part::Value.header()));
        let changed =
            self.keys.schemas.apply_rules(&source.topic, Part::Value, bytes, schema_id)?;
        let bytes = changed.as_deref().unwrap_or(bytes);
        if let Some(check) = &self.schema_check {
            check.check(bytes, schema_id, &*self.keys.schemas)?;
        }
        let outside = |at: &usize| match self.shape.columns[*at].place {
            Place::Value | Place::Key => Value::Null,
            Place::Header if self.shape.columns[*at].is_hidden => headers::object(record),
            Place::Header => header_column(record, &source.columns[*at].role),
            Place::Timestamp => record
                .timestamp
                .checked_mul(1_000)
                .filter(|it| *it >= 0)
                .map_or(Value::Null, Value::Bigint),
            Place::TimestampMillis => Value::Bigint(record.timestamp),
            Place::Partition => Value::Integer(record.partition),
            Place::Offset => Value::Bigint(record.offset),
        };
        let mut row: Vec<_> = self.wanted.iter().map(outside).collect();
        let has_row = match &self.values {
            PartReader::Standard(reader) => {
                let follows_inference = self.shape.follows_inference(record.timestamp);
                let how = Reading { image, follows_inference, timestamp: record.timestamp };
                reader.read_as(how, bytes, schema_id, &mut row)?
            }
            PartReader::Ksql(reader) => {
                let mut values: SmallVec<Value, 16> =
                    std::iter::repeat_n(Value::Null, self.value_slots.len()).collect();
                let has_row = reader.read(bytes, schema_id, &mut values)?;
                for ((value, slot), field) in
                    values.into_iter().zip(&self.value_slots).zip(&*source.value.fields)
                {
                    if let Some(slot) = slot {
                        row[*slot] = converted(value, &field.ty)?;
                    }
                }
                has_row
            }
        };
        Ok(has_row.then_some(row))
    }
}

fn header_column(record: &RecordRef<'_>, role: &Role) -> Value {
    let bytes =
        |value: Option<&[u8]>| value.map_or(Value::Null, |bytes| Value::Bytes(bytes.into()));
    if let Role::Header(name) = role {
        return bytes(record.header(name));
    }
    let entries = record.headers.iter().map(|(name, value)| [Value::string(*name), bytes(*value)]);
    Value::Array(entries.map(|entry| Value::Struct(entry.into())).collect())
}
