//! Records as rows.

use std::sync::Arc;

use schema::framing::{Frame, Part, SchemaId};
use smallvec::SmallVec;
use sql_dataflow::Unreadable;
use sql_format::debezium::{DEFINITION, DELETES_FOLLOW};
use sql_format::standard::{Form, Image, Reading, Recent, RowReader};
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

/// What a record does to its relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Nothing,
    Row,
    /// Deletes the row of its key.
    Delete,
}

/// Decodes the records of one batch, which mostly have the same schema.
pub struct BatchDecoder<'a> {
    decoder: &'a Decoder,
    keys: Last,
    values: Last,
}

/// What the last key or value has shown.
#[derive(Default)]
struct Last {
    recent: Recent,
    /// Its schema, which needs neither rules for readers nor the check for dropped fields.
    cleared: Option<SchemaId>,
    /// For how many more records that counts. A new rule must not wait for the end of a long batch.
    cleared_for: usize,
}

const CLEARED_RECORDS: usize = 1_024;

impl Last {
    /// `id` is `None` for a key or value that names no schema.
    fn is_cleared(&mut self, id: Option<SchemaId>) -> bool {
        let is_cleared = self.cleared_for > 0 && self.cleared == id;
        self.cleared_for -= usize::from(is_cleared);
        is_cleared
    }

    /// Takes a schema that has read a record. Until then, it may be unknown, and so seem to have no rules.
    fn clear(&mut self, id: Option<SchemaId>) {
        self.cleared = id;
        self.cleared_for = CLEARED_RECORDS;
    }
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
    /// The positions in the row of the columns that are neither in the key nor in the value.
    outside_slots: Vec<usize>,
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

    /// Fails if a rule for readers rejects a key, or would change it. Returns whether there are rules.
    fn check_rules(&self, bytes: &[u8], schema_id: Option<&[u8]>) -> Result<bool, ReadError> {
        // A number only looks like a schema ID.
        let is_primitive = match self.shape.codecs {
            Some([codec, _]) => matches!(codec.form, Form::Text | Form::Binary),
            None => self.source.key.format.kind == FormatKind::Kafka,
        };
        let topic = &self.source.topic;
        if is_primitive || !self.schemas.has_rules(topic, Part::Key, bytes, schema_id)? {
            return Ok(false);
        }
        self.schemas.apply_rules(topic, Part::Key, bytes, schema_id).map(|_| true)
    }

    fn decode(&self, record: &RecordRef<'_>) -> Result<Option<Vec<Value>>, ReadError> {
        let mut key = Vec::new();
        Ok(self.decode_into(&mut Last::default(), record, &mut key)?.then_some(key))
    }

    /// Returns whether the record has a key. `key` must be empty.
    fn decode_into(
        &self,
        last: &mut Last,
        record: &RecordRef<'_>,
        key: &mut Vec<Value>,
    ) -> Result<bool, ReadError> {
        let Some(bytes) = record.key else { return Ok(false) };
        let schema_id = record.header(Part::Key.header());
        key.resize(self.count, Value::Null);
        let reader = match &self.reader {
            PartReader::Standard(reader) => {
                let follows_inference = self.shape.follows_inference(record.timestamp);
                let how = Reading { follows_inference, ..Reading::default() };
                let id = Frame::read(bytes, schema_id).map(|frame| frame.id);
                let is_clear = !last.is_cleared(id) && !self.check_rules(bytes, schema_id)?;
                let has_key = reader.read_next(&mut last.recent, how, bytes, schema_id, key)?;
                if is_clear {
                    last.clear(id);
                }
                return Ok(has_key);
            }
            PartReader::Ksql(reader) => reader,
        };
        let (bytes, window) =
            Suffix(self.source.window).split(bytes).map_err(ReadError::Invalid)?;
        self.check_rules(bytes, schema_id)?;
        key.truncate(self.source.key_count());
        if !reader.read(bytes, schema_id, key)? || matches!(&key[..], [Value::Null]) {
            return Ok(false);
        }
        for (value, field) in key.iter_mut().zip(&*self.source.key.fields) {
            *value = converted(std::mem::take(value), &field.ty)?;
        }
        key.extend(window.iter().flat_map(|window| [window.start, window.end].map(Value::Bigint)));
        Ok(true)
    }
}

impl BatchDecoder<'_> {
    /// # Errors
    /// As [`Decoder::decode`].
    pub fn decode(&mut self, record: &RecordRef<'_>) -> Result<Option<Decoded>, ReadError> {
        let mut key = Vec::new();
        let mut row = vec![Value::Null; self.decoder.wanted.len()];
        Ok(match self.decode_into(record, &mut row, &mut key)? {
            Change::Nothing => None,
            Change::Row => Some(Decoded { key, row: Some(row) }),
            Change::Delete => Some(Decoded { key, row: None }),
        })
    }

    /// As [`Self::decode`], without allocating a row or a key. `row` has room for the wanted columns, and
    /// has them after [`Change::Row`]. `key` becomes [`Decoded::key`].
    ///
    /// # Errors
    /// As [`Decoder::decode`].
    pub fn decode_into(
        &mut self,
        record: &RecordRef<'_>,
        row: &mut [Value],
        key: &mut Vec<Value>,
    ) -> Result<Change, ReadError> {
        let decoder = self.decoder;
        let Decoder { shape, key_slots, .. } = decoder;
        key.clear();
        let is_keyed = shape.key.is_some();
        if is_keyed && record.key.is_none() && record.header(DELETES_FOLLOW).is_some() {
            return Ok(Change::Nothing);
        }
        // A copy announces a migration by repeating its last row, or with the delete of a made-up key.
        let is_announcement =
            shape.is_captured() && record.headers.iter().any(|(name, _)| *name == DEFINITION);
        if is_announcement && !is_keyed {
            return Ok(Change::Nothing);
        }
        let has_row = match record.value {
            Some(bytes) => {
                decoder.value_into(&mut self.values, Image::Whole, bytes, record, row)?
            }
            None => false,
        };
        if is_announcement && !has_row {
            return Ok(Change::Nothing);
        }
        let has_key = (is_keyed || !key_slots.is_empty())
            && decoder.keys.decode_into(&mut self.keys, record, key)?;
        if has_row && has_key {
            for &(part, slot) in key_slots {
                // The key decides. An equal value is kept for its own form, such as 1.50 for 1.5.
                let ty = &shape.columns[decoder.wanted[slot]].ty;
                if row[slot] != key[part] && sql_scalar::compare(&row[slot], &key[part], ty).is_ne()
                {
                    row[slot] = key[part].clone();
                }
            }
        }
        if !is_keyed {
            key.clear();
            return Ok(if has_row { Change::Row } else { Change::Nothing });
        }
        match (has_key, has_row) {
            (true, true) => Ok(Change::Row),
            (true, false) => Ok(Change::Delete),
            // As in ksqlDB's own queries.
            _ if shape.codecs.is_none() => Ok(Change::Nothing),
            _ => Err(ReadError::Invalid("the record has no key".to_owned())),
        }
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
        let is_outside =
            |slot: &usize| !matches!(shape.columns[wanted[*slot]].place, Place::Value | Place::Key);
        let outside_slots = (0..wanted.len()).filter(is_outside).collect();
        Ok(Decoder {
            shape,
            wanted: wanted.to_vec(),
            keys,
            values,
            schema_check,
            value_slots,
            key_slots,
            outside_slots,
        })
    }

    /// Begins to decode many records, for less than [`Self::decode`] takes for each.
    pub fn batch(&self) -> BatchDecoder<'_> {
        BatchDecoder { decoder: self, keys: Last::default(), values: Last::default() }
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
        self.batch().decode(record)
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
        let mut row = vec![Value::Null; self.wanted.len()];
        Ok(self.value_into(&mut Last::default(), image, bytes, record, &mut row)?.then_some(row))
    }

    /// Returns whether the value has a row.
    fn value_into(
        &self,
        last: &mut Last,
        image: Image,
        bytes: &[u8],
        record: &RecordRef<'_>,
        row: &mut [Value],
    ) -> Result<bool, ReadError> {
        let schema_id = record.header(Part::Value.header());
        let id = Frame::read(bytes, schema_id).map(|frame| frame.id);
        if last.is_cleared(id) {
            return self.read(&mut last.recent, image, bytes, record, row);
        }
        let KeyDecoder { source, schemas, .. } = &self.keys;
        let has_rules = schemas.has_rules(&source.topic, Part::Value, bytes, schema_id)?;
        let changed = if has_rules {
            schemas.apply_rules(&source.topic, Part::Value, bytes, schema_id)?
        } else {
            None
        };
        let bytes = changed.as_deref().unwrap_or(bytes);
        if let Some(check) = &self.schema_check {
            check.check(bytes, schema_id, &**schemas)?;
        }
        let has_row = self.read(&mut last.recent, image, bytes, record, row)?;
        if !has_rules {
            last.clear(id);
        }
        Ok(has_row)
    }

    /// Reads a value that has passed the rules and checks.
    fn read(
        &self,
        recent: &mut Recent,
        image: Image,
        bytes: &[u8],
        record: &RecordRef<'_>,
        row: &mut [Value],
    ) -> Result<bool, ReadError> {
        let source = &self.keys.source;
        let schema_id = record.header(Part::Value.header());
        let outside = |at: &usize| match self.shape.columns[*at].place {
            Place::Value | Place::Key => Value::Null,
            Place::Header if self.shape.columns[*at].is_hidden => headers::object(record),
            Place::Header => header_column(record, &source.columns[*at].role),
            Place::Timestamp | Place::TimestampMillis | Place::Partition | Place::Offset => {
                let RecordRef { timestamp, partition, offset, .. } = *record;
                self.shape.position_value(*at, timestamp, partition, offset).unwrap_or_default()
            }
        };
        row.fill_with(Value::default);
        for slot in &self.outside_slots {
            row[*slot] = outside(&self.wanted[*slot]);
        }
        Ok(match &self.values {
            PartReader::Standard(reader) => {
                let follows_inference = self.shape.follows_inference(record.timestamp);
                let how = Reading { image, follows_inference, timestamp: record.timestamp };
                reader.read_next(recent, how, bytes, schema_id, row)?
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
        })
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
