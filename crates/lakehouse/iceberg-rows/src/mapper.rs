//! Maps the records of one topic to the changes of its table.

use std::sync::Arc;

use bytes::Bytes;
use config::iceberg::{DeclaredColumn, DeclaredType};
use connector::Value;
use connector::debezium::Operation;
use connector::definition::{DEFINITION, marks_announced_delete};
use convert::{SchemaRequest, SchemaResponse};
use iceberg::{Field, Properties, Schema, Type};
use schema::framing::Part;
use schema::json::View;
use topic_rows::debezium::{self, Envelope};
use topic_rows::decoded::Decoded;

use crate::cell::MILLIS;
use crate::columns::{Columns, KAFKA, Note, REST, Role, TIMESTAMP, TOP, position};
use crate::decode::Decoder;
use crate::formats::{self, Formats};
use crate::json::{self, Hints, JsonColumns, JsonKey, infer_key};
use crate::lineage::{Followed, Lineage};
use crate::row::Content;
use crate::sample::Sample;
use crate::table::Table;
use crate::window::Window;
use crate::{Change, Format, Options, Record, Unmapped};

/// With this table property, a tombstone is no row, as in the sink connector that began the table.
pub const SKIP_TOMBSTONES: &str = "ottla.skip.tombstones";

pub struct Mapper {
    options: Options,
    /// [`Options::columns`] and [`Options::times`].
    declared: Vec<DeclaredColumn>,
    /// From [`json::new_unit`]. The table forgets the former unit with its next row.
    new_unit: Option<String>,
    /// The positions of the time partitions' columns whose unit nobody has declared.
    assumed_millis: Vec<usize>,
    /// From [`Mapper::check_units`].
    wrong_unit: Option<String>,
    keys: Decoder,
    values: Decoder,
    sample: Sample,
    pinned: Vec<i32>,
    skips_tombstones: bool,
    table: Table,
    lineage: Lineage,
}

impl Mapper {
    /// Without [`Mapper::bind`], the first row asks for the creation of the table.
    pub fn new(options: Options) -> Self {
        let mut declared = options.columns.clone();
        for name in options.times.iter().filter(|it| *it != TIMESTAMP && !it.contains('.')) {
            if declared.iter().all(|it| !it.name.eq_ignore_ascii_case(name)) {
                let ty = DeclaredType::Timestamp { has_zone: true, digits: MILLIS };
                declared.push(DeclaredColumn { name: name.clone(), ty });
            }
        }
        Mapper {
            keys: Decoder::new(Part::Key, &options.topic, options.key_format),
            values: Decoder::new(Part::Value, &options.topic, options.value_format),
            options,
            declared,
            new_unit: None,
            assumed_millis: Vec::new(),
            wrong_unit: None,
            sample: Sample::default(),
            pinned: Vec::new(),
            skips_tombstones: false,
            table: Table::default(),
            lineage: Lineage::default(),
        }
    }

    /// Takes about [`crate::SAMPLE_RECORDS`] of the records that were just read, before any of them
    /// is mapped.
    pub fn preview(&mut self, records: &[Record<'_>]) {
        self.keys.expire();
        self.values.expire();
        self.sample.advance(self.table.formats.is_none());
        records.iter().for_each(|record| self.sample.push(record));
    }

    /// Takes the source field IDs of all partition specs, for the next [`Mapper::bind`].
    pub fn pin(&mut self, ids: Vec<i32>) {
        self.pinned = ids;
    }

    /// Applies what is declared without waiting for a record.
    ///
    /// # Errors
    /// What has to happen first, as for [`Mapper::map`].
    pub fn declare(&mut self) -> Result<(), Unmapped> {
        let table = &self.table;
        match table.formats {
            _ if !table.exists => self.create(),
            Some(formats) if table.has_plain_json() => {
                if self.new_unit.is_none() {
                    self.new_unit = self.declared.iter().find_map(|it| json::new_unit(it, table));
                }
                let (mut schema, mut columns) = (table.schema.clone(), table.columns.clone());
                json::declare(&self.declared, &mut columns, &mut schema.fields);
                if schema == table.schema {
                    Ok(())
                } else {
                    Err(table.evolution(schema, &columns, formats))
                }
            }
            _ => Ok(()),
        }
    }

    /// Returns a warning with the columns that [`Mapper::declare`] could not give their types,
    /// or else with a time partition that seems to have another unit, or that no record fills.
    pub fn unapplied_columns(&self) -> Option<String> {
        let all = self.options.columns.iter().filter_map(|it| json::unapplied(it, &self.table));
        let reasons = all.chain(self.new_unit.clone()).collect::<Vec<_>>().join("; ");
        if reasons.is_empty() {
            let unfilled =
                self.options.times.iter().find_map(|it| json::unfilled_time(it, &self.table));
            return self.wrong_unit.clone().or(unfilled);
        }
        Some(format!("iceberg.columns is not fully applied: {reasons}"))
    }

    /// Asks for a table if its columns and its key are known.
    fn create(&mut self) -> Result<(), Unmapped> {
        let Options { key_format, value_format, .. } = self.options;
        let value = match value_format {
            Format::Auto | Format::Registry => self.values.declared(None)?,
            Format::Json => None,
            Format::String | Format::Bytes => return Ok(()),
        };
        if value.is_none() && (self.options.columns.is_empty() || value_format == Format::Registry)
        {
            return Ok(());
        }
        let row = value.as_deref().and_then(row_schema);
        let is_upsert = self.options.is_upsert(row.is_some());
        let key = match key_format {
            Format::Auto | Format::Registry if is_upsert => self.keys.declared(None)?,
            Format::String => Some(Arc::clone(&self.keys.string)),
            Format::Bytes => Some(Arc::clone(&self.keys.bytes)),
            _ => None,
        };
        if is_upsert && key.is_none() {
            return Ok(());
        }
        let value = match row.filter(|_| is_upsert).or(value) {
            Some(schema) => Decoded::Typed(schema, Value::Null, None),
            None => Decoded::Schemaless(View::Null),
        };
        let key = key.map(|schema| (schema, Value::Null));
        let mut content =
            Content { key, is_key_inferred: false, value, is_captured: false, newest: None };
        let formats =
            Formats { key: Format::Auto, value: Format::Auto, is_unframed: false, is_upsert };
        let hints = Hints { declared: &self.declared, sample: &self.sample, is_captured: false };
        self.table.plan(&mut content, formats, Some(hints)).map(drop)
    }

    /// Whether a row has values that fit no column.
    pub fn has_rest(&self, row: &[Value]) -> bool {
        self.table.rest.is_some_and(|at| !row[at].is_null())
    }

    /// Returns the properties that give a table without rows the formats of its topic's settings. It
    /// is only for a database copy, whose announcement creates the table before the first row.
    pub fn changed_formats(&self, properties: &Properties) -> Properties {
        formats::changed(properties, &self.options)
    }

    /// Takes the table's current state, with the field IDs that its catalog has given.
    ///
    /// # Errors
    /// The reason why the table cannot be written.
    pub fn bind(
        &mut self,
        schema: &Schema,
        last_column_id: i32,
        properties: &Properties,
    ) -> Result<(), String> {
        let formats = Formats::read(properties, &self.options)?;
        let mut columns = Columns::read(properties, last_column_id.max(schema.highest_field_id()))?;
        columns.pinned.clone_from(&self.pinned);
        let is_own =
            |it: &Field| !columns.is_legacy && schema.identifier_field_ids.contains(&it.id);
        if let Some(name) = schema.fields.iter().filter(|it| !is_own(it)).find_map(required) {
            return Err(format!(
                "column {name} is required, but a record may lack it; make it optional"
            ));
        }
        if let Some(id) = columns.dropped_key(schema) {
            return Err(format!(
                "the key column with the field ID {id} was dropped; run `ottla table rebuild`"
            ));
        }
        (self.keys.is_legacy, self.values.is_legacy) = (columns.is_legacy, columns.is_legacy);
        self.values.is_unframed = formats.is_some_and(|it| it.is_unframed);
        self.skips_tombstones = properties.contains_key(SKIP_TOMBSTONES);
        self.lineage = Lineage::read(properties);
        let old = &self.table;
        if !old.exists || (&old.schema, old.formats, &old.columns) != (schema, formats, &columns) {
            self.table = Table {
                exists: true,
                schema: schema.clone(),
                formats,
                json: JsonColumns::new(&columns, &schema.fields),
                json_key: JsonKey::new(&columns, &schema.fields),
                rest: columns
                    .get(TOP, &Role::Own.of(REST))
                    .and_then(|id| position(&schema.fields, id)),
                columns,
                plans: Vec::new(),
            };
            let (columns, times) =
                (&self.table.columns, &self.declared[self.options.columns.len()..]);
            let assumed = columns.top_fields(Role::Field).filter(|(name, id)| {
                columns.note(Note::Declared, *id) == Some(MILLIS)
                    && times.iter().any(|it| it.name.eq_ignore_ascii_case(name))
            });
            self.assumed_millis = assumed.filter_map(|it| position(&schema.fields, it.1)).collect();
        }
        Ok(())
    }

    /// Takes the registry's response to [`Unmapped::NeedsSchema`]; `None` if it has no such schema
    /// or subject.
    pub fn learn(&mut self, request: SchemaRequest, response: Option<SchemaResponse>) {
        let decoder = if self.keys.has_asked(&request) { &mut self.keys } else { &mut self.values };
        decoder.learn(request, response);
    }

    pub fn is_upsert(&self) -> bool {
        self.table.formats.is_some_and(|formats| formats.is_upsert)
    }

    /// The field IDs of the top-level columns that [`crate::encode_key`] takes, in its order. Empty
    /// until an upsert table can have rows.
    pub fn key_columns(&self) -> &[i32] {
        &self.table.columns.key
    }

    /// The field ID of a field of `_kafka`, unless it was dropped.
    pub fn kafka_field(&self, name: &str) -> Option<i32> {
        let Table { columns, schema, .. } = &self.table;
        if columns.is_fresh() {
            return schema.find(&format!("{KAFKA}.{name}")).map(|it| it.id);
        }
        let id = columns.get(columns.get(TOP, &Role::Own.of(KAFKA))?, &Role::Field.of(name))?;
        schema.field(id).map(|_| id)
    }

    /// Says what a record does to the table.
    ///
    /// # Errors
    /// What has to happen first, or why the record cannot become a row.
    pub fn map(&mut self, record: &Record<'_>) -> Result<Change, Unmapped> {
        let mut mapped = self.change(record);
        if matches!(mapped, Err(Unmapped::Bad(_)))
            && record.headers.iter().any(|it| marks_announced_delete(&it.key, it.value.as_deref()))
        {
            mapped = Ok(Change::Skip);
        }
        if !matches!(mapped, Err(Unmapped::NeedsSchema(_))) {
            self.keys.end_record();
            self.values.end_record();
        }
        if let Ok(Change::Append(row) | Change::Upsert { row, .. }) = &mapped
            && self.wrong_unit.is_none()
        {
            self.wrong_unit = self.check_units(row);
        }
        mapped
    }

    /// Warns of a time that is unlikely in milliseconds, but plausible in another unit.
    fn check_units(&self, row: &[Value]) -> Option<String> {
        self.assumed_millis.iter().find_map(|at| {
            let Value::Int64(micros) = row.get(*at)? else { return None };
            let unit = match *micros / 1_000 {
                100_000_000..10_000_000_000 => "seconds",
                // This starts after the year 9999, which often stands for "never".
                300_000_000_000_000.. => "microseconds",
                _ => return None,
            };
            let name = &self.table.schema.fields.get(*at)?.name;
            Some(format!(
                "iceberg.partition.by: {name} is read as milliseconds, but seems to be in {unit}; \
                 add \"{name} timestamptz({unit})\" to iceberg.columns and run `ottla table \
                 rebuild`, or add \"{name} timestamptz\" if the times are right"
            ))
        })
    }

    fn formats(&mut self, record: &Record<'_>) -> Result<Option<Formats>, Unmapped> {
        let Mapper { options, keys, values, sample, table, .. } = self;
        let Some(stored) = table.formats else {
            if sample.values().next().is_some() {
                return Formats::detect(options, (keys, values), sample, record);
            }
            // A replay has no sample, and one bad record must not speak for the next.
            let mut own = Sample::default();
            own.push(record);
            (keys.sniffed, values.sniffed) = (None, None);
            return Formats::detect(options, (keys, values), &own, record);
        };
        if table.columns.is_legacy {
            return Ok(Some(stored));
        }
        let formats = stored.reconsider(options, values, sample, record)?;
        if formats == stored {
            return Ok(Some(stored));
        }
        let (mut schema, mut columns) = (table.schema.clone(), table.columns.clone());
        if !stored.value.has_fields() {
            columns.retire_value(&mut schema.fields);
        }
        Err(table.evolution(schema, &columns, formats))
    }

    /// The subject's newest schema, if it describes the same kind of value as the record.
    fn newest(
        &self,
        record: &Record<'_>,
        content: &Content<'_>,
    ) -> Result<Option<Arc<connector::Schema>>, Unmapped> {
        let mut newest = self.values.declared(Some(record))?;
        if content.is_captured {
            newest = newest.as_deref().and_then(row_schema);
        }
        Ok(match &content.value {
            Decoded::Typed(own, ..) => newest.filter(|it| it.name == own.name),
            _ => newest,
        })
    }

    fn change(&mut self, record: &Record<'_>) -> Result<Change, Unmapped> {
        let Some(formats) = self.formats(record)? else { return Ok(Change::Skip) };
        let bad = |reason: &str| Unmapped::Bad(reason.to_owned());
        let value = self.values.decode(formats.value, record)?;
        let operation = if formats.is_upsert { debezium::operation(&value) } else { None };
        // Such a delete changes no row, and only has the table's columns.
        let is_announcement = operation == Some(Operation::Delete)
            && record.headers.iter().any(|it| it.key == DEFINITION.as_bytes());
        let value = match operation {
            _ if is_announcement => {
                let row =
                    if let Decoded::Typed(event, ..) = &value { row_schema(event) } else { None };
                let Some(row) = row else { return Ok(Change::Skip) };
                Decoded::Typed(row, Value::Null, None)
            }
            None => value,
            Some(Operation::Create | Operation::Read | Operation::Update) => debezium::after(value)
                .ok_or_else(|| bad("the change event has no row in `after`"))?,
            Some(Operation::Delete) => Decoded::Null,
            Some(Operation::Truncate) => return Ok(Change::Truncate),
            Some(Operation::Message) => return Ok(Change::Skip),
            Some(Operation::Unknown) => return Err(bad("the change event has an unknown `op`")),
        };
        let skips_null =
            if formats.is_upsert { self.key_columns().is_empty() } else { self.skips_tombstones };
        if skips_null && matches!(value, Decoded::Null) {
            return Ok(Change::Skip);
        }
        let (key, window) = self.decode_key(record, formats)?;
        let is_key_inferred =
            (matches!(key, Decoded::Schemaless(_)) && operation.is_none()) || is_json_null(record);
        let key = self.typed(key, formats)?.map(|key| window.add_to(key));
        let (is_captured, is_legacy) = (operation.is_some(), self.table.columns.is_legacy);
        let mut content = Content { key, is_key_inferred, value, is_captured, newest: None };
        if self.table.columns.is_fresh() && formats.value == Format::Registry && !is_legacy {
            content.newest = self.newest(record, &content)?;
        }
        let declared: &[DeclaredColumn] = if is_legacy { &[] } else { &self.declared };
        let hints = Hints { declared, sample: &self.sample, is_captured };
        let hints = (formats.value == Format::Json).then_some(hints);
        match self.lineage.follow(&self.table, &mut content, formats)? {
            Followed::Skipped => return Ok(Change::Skip),
            Followed::Row if is_announcement => {
                return self.table.plan(&mut content, formats, hints).map(|_| Change::Skip);
            }
            Followed::Row => {}
        }
        let mut change = self.table.change(record, content, formats, hints)?;
        if is_captured {
            self.lineage.complete(&mut change);
        }
        Ok(change)
    }

    fn decode_key<'a>(
        &mut self,
        record: &Record<'a>,
        formats: Formats,
    ) -> Result<(Decoded<'a>, Window), Unmapped> {
        let key = match (self.keys.decode(formats.key, record), record.key) {
            // The key of a SQL view's group of nulls. Like any JSON scalar, it is kept as text.
            (Ok(Decoded::Null), _) if formats.is_upsert && is_json_null(record) => {
                Decoded::Typed(Arc::clone(&self.keys.string), Value::text("null"), None)
            }
            // A string has no end that would tell it from its window.
            (Err(bad @ Unmapped::Bad(_)), Some(bytes)) if formats.key != Format::String => {
                let decode = |(key, window): (Bytes, Window)| {
                    let record = Record { key: Some(&key), ..*record };
                    let decoded = self.keys.decode(formats.key, &record).ok()?.into_owned();
                    Some((decoded, window))
                };
                return Window::splits(bytes).find_map(decode).ok_or(bad);
            }
            (other, _) => other?,
        };
        Ok((key, Window::None))
    }

    fn typed(
        &self,
        key: Decoded<'_>,
        formats: Formats,
    ) -> Result<Option<(Arc<connector::Schema>, Value)>, Unmapped> {
        let Decoder { string, bytes, .. } = &self.keys;
        Ok(match key {
            Decoded::Typed(_, _, Some(rest)) => {
                return Err(Unmapped::Bad(format!(
                    "the key has properties that its schema lacks: {rest}"
                )));
            }
            Decoded::Typed(schema, key, None) => Some((schema, key)),
            Decoded::Schemaless(json) => (self.table.json_key.as_ref())
                .and_then(|key| key.read(&json))
                .or_else(|| formats.is_upsert.then_some(&json).and_then(infer_key))
                .or_else(|| Some((Arc::clone(string), Value::text(json.to_string())))),
            Decoded::Null if formats.is_upsert => {
                return Err(Unmapped::Bad(
                    "the key is null, and an upsert table needs one".to_owned(),
                ));
            }
            Decoded::Null => match formats.key {
                Format::Bytes => Some((Arc::clone(bytes), Value::Null)),
                Format::String => Some((Arc::clone(string), Value::Null)),
                _ => None,
            },
        })
    }
}

/// Returns the schema of the row in a change event.
fn row_schema(event: &connector::Schema) -> Option<Arc<connector::Schema>> {
    Envelope::detect(event).map(|it| Arc::clone(it.row_schema(event)))
}

fn is_json_null(record: &Record<'_>) -> bool {
    record.key.is_some_and(|key| key[..] == *b"null")
}

/// The name of a column that another program has made required.
fn required(field: &Field) -> Option<&str> {
    match &field.ty {
        _ if field.required => Some(&field.name),
        Type::Map(_, values) => required(values),
        other => other.children().into_iter().find_map(required),
    }
}
