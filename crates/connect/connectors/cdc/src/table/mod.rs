//! What a table looks like in records: the schemas of keys, rows and changes.

mod collations;
mod definition;

use std::collections::HashSet;
use std::sync::Arc;

use connector::{Distortion, Field, Header, Kind, Schema, SettingError, Value};

pub(crate) use crate::columns::{Column, SourceType};
use crate::hidden_columns::lost_track;
use crate::keyless::{self, DIGEST};
use crate::mask::Mask;
use crate::modes::zero;
use crate::options::Options;
use crate::records::RowValues;
use crate::settings as s;
use crate::warning_log::stopped;

/// The release of Debezium whose records these are.
pub(crate) const RECORDS_OF: &str = "3.6.1.Final";

/// A captured table. Its rows have a value for each column that is read, including key columns
/// that are excluded from the record's value.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    /// The parts of its name, such as schema and table.
    pub(crate) path: [Arc<str>; 2],
    pub(crate) topic: Arc<str>,
    pub(crate) key: Option<Key>,
    /// The columns that tell rows apart, which a custom key need not do.
    pub(crate) identity: Vec<usize>,
    pub(crate) envelope: Arc<Schema>,
    /// Where the settings probably do not have the intended effect.
    pub(crate) warnings: Vec<String>,
    /// What each of its change events has beside the connector's headers.
    pub(crate) header: Option<Header>,
    columns: Vec<Column>,
    /// Of each column. Empty in a copy, whose schemas have them.
    collations: Vec<Option<String>>,
    masks: Vec<(usize, Mask)>,
    /// The columns that are only in the key, in ascending order.
    excluded: Vec<usize>,
    /// The columns that a setting or a transform hides. No header or message may have their values.
    hidden: Vec<usize>,
    /// Stands for a value that the database did not send.
    placeholder: Arc<[u8]>,
}

/// What makes the key of records.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) schema: Arc<Schema>,
    /// The places of its columns in the row.
    pub(crate) places: Vec<usize>,
    /// Whether the key is a digest of those columns.
    is_digest: bool,
}

impl Table {
    /// Describes a table. `primary` has the names of the columns that identify a row.
    pub(crate) fn new(
        options: &Options,
        source: &Arc<Schema>,
        path: [&str; 2],
        mut columns: Vec<Column>,
        primary: &[String],
    ) -> Result<Self, SettingError> {
        let collations = collations::take(options, &mut columns);
        let topic = options.topic(path[0], path[1]);
        let (name, mut warnings) = (path.join("."), Vec::new());
        let custom = options.columns.custom_key(&name, &columns, &mut warnings)?;
        let is_digest = custom.is_empty() && asks_for_digest(&columns, primary);
        let (places, identity) = match primary_places(&name, &columns, primary) {
            Ok(primary) if custom.is_empty() => (primary.clone(), primary),
            Err(error) if custom.is_empty() => return Err(error),
            Ok(primary) if !primary.is_empty() => (custom, primary),
            _ => (custom.clone(), custom),
        };
        let (mut fields, mut masks, mut excluded) = (Vec::new(), Vec::new(), Vec::new());
        let mut hidden = Vec::new();
        for (place, column) in columns.iter().enumerate() {
            hidden.extend(options.columns.hides(&name, &column.name)?.then_some(place));
            if !options.columns.is_in_value(&name, &column.name)? {
                excluded.push(place);
                continue;
            }
            if let Some(cause) = options.columns.escapes_transform(&name, &column.name)? {
                lost_track(options, &name, cause)?;
            }
            let (schema, mask) = options.columns.value_field(&name, column)?;
            masks.extend(mask.map(|mask| (place, mask)));
            fields.push(field(options, &column.name, schema));
        }
        fields.extend(is_digest.then(|| field(options, DIGEST, keyless::schema())));
        check_unique(&name, &fields)?;
        options.log.report_condition(&format!("key {name}"), &warnings);
        warnings.extend(check_key(options, &name, &columns, &places, &masks)?);
        let schema_name = |end: &str| options.schema_names.schema_name(&format!("{topic}.{end}"));
        let key = (!places.is_empty()).then(|| {
            let fields = key_fields(options, &columns, &places, is_digest);
            let schema = Schema::new(Kind::Struct(fields)).named(schema_name("Key"));
            Key { schema: schema.into(), places, is_digest }
        });
        let row = Schema::new(Kind::Struct(fields)).named(schema_name("Value")).optional();
        let envelope = envelope(&row.into(), source, schema_name("Envelope"));
        Ok(Table {
            path: path.map(Arc::from),
            topic: topic.into(),
            key,
            identity,
            envelope: envelope.into(),
            warnings,
            header: None,
            columns,
            collations,
            masks,
            excluded,
            hidden,
            placeholder: Arc::clone(&options.placeholder),
        })
    }

    /// The name by which transactions count changes.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.path[0], self.path[1])
    }

    /// Whether the table has no key, so that its records have a [digest](keyless) of the row.
    pub(crate) fn has_digest(&self) -> bool {
        self.key.as_ref().is_some_and(|it| it.is_digest)
    }

    /// The values of a row's record key.
    pub(crate) fn key_values(&self, row: &RowValues) -> Vec<Value> {
        match &self.key {
            Some(key) if key.is_digest => vec![keyless::digest(&row[..self.columns.len()])],
            Some(key) => key.places.iter().map(|place| row[*place].clone()).collect(),
            None => Vec::new(),
        }
    }

    /// The names of the columns that tell rows apart.
    pub(crate) fn identity_names(&self) -> Vec<String> {
        self.identity.iter().map(|place| self.columns[*place].name.clone()).collect()
    }

    /// The place of a column in the row, if it is read.
    pub(crate) fn place(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name))
    }

    /// The number of columns in a row.
    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    /// The schema of the column at a place in the row.
    pub(crate) fn column(&self, place: usize) -> &Schema {
        &self.columns[place].schema
    }

    /// The value of a column that the database did not send: null, or a zero if it is required.
    pub(crate) fn missing(&self, place: usize) -> Value {
        let schema = self.column(place);
        if schema.optional { Value::Null } else { zero(schema) }
    }

    /// Returns whether the values of a column have to stay out of headers and messages.
    pub(crate) fn hides(&self, place: usize) -> bool {
        self.hidden.contains(&place) || self.excluded.contains(&place)
    }

    /// Removes the texts that may follow a row's values, and returns those of the columns that the
    /// event shows.
    pub(crate) fn take_exact(&self, row: &mut RowValues) -> Option<Header> {
        let has_texts = row.len() > self.columns.len();
        let Value::Map(texts) = row.pop_if(|_| has_texts)? else { return None };
        let shown = texts.iter().filter_map(|(place, text)| {
            let place = usize::try_from(place.as_integer()?).ok()?;
            let name = self.columns.get(place).filter(|_| !self.hides(place))?.name.clone();
            Some((name, text.as_text()?.into()))
        });
        crate::fidelity::exact_header(shown.collect())
    }

    /// Turns a row into `before` or `after`: applies masks and drops excluded key columns.
    pub(crate) fn publish(&self, row: &mut RowValues) {
        row.truncate(self.columns.len());
        if self.has_digest() {
            row.push(keyless::digest(row));
        }
        for (place, mask) in &self.masks {
            // Hashed or truncated, the placeholder would pass for a new value.
            let is_placeholder = match &row[*place] {
                Value::String(text) => text.as_bytes() == &*self.placeholder,
                Value::Bytes(bytes) => **bytes == *self.placeholder,
                _ => false,
            };
            if !is_placeholder || matches!(mask, Mask::Constant(_)) {
                mask.apply(&mut row[*place]);
            }
        }
        for place in self.excluded.iter().rev() {
            row.remove(*place);
        }
    }
}

/// The target of one copy may be the source of another.
fn asks_for_digest(columns: &[Column], primary: &[String]) -> bool {
    primary == [DIGEST] && columns.iter().all(|it| it.name != DIGEST)
}

fn primary_places(
    table: &str,
    columns: &[Column],
    primary: &[String],
) -> Result<Vec<usize>, SettingError> {
    if asks_for_digest(columns, primary) {
        return Ok((0..columns.len()).collect());
    }
    let place = |name: &String| {
        columns.iter().position(|column| column.name == *name).ok_or_else(|| {
            let reason = format!(
                "is required for {table}: its key column {name} cannot be captured (its type has \
                 no mapping, or the log does not have it), so different rows could get the same key"
            );
            SettingError::new(s::KEY_COLUMNS.name, reason)
        })
    };
    primary.iter().map(place).collect()
}

fn key_fields(options: &Options, columns: &[Column], key: &[usize], is_digest: bool) -> Vec<Field> {
    if is_digest {
        return vec![field(options, DIGEST, keyless::schema())];
    }
    let columns = key.iter().map(|place| &columns[*place]);
    columns.map(|column| field(options, &column.name, column.schema.clone())).collect()
}

/// Applies the policy to key columns that the value hides, and returns the warnings.
fn check_key(
    options: &Options,
    table: &str,
    columns: &[Column],
    key: &[usize],
    masks: &[(usize, Mask)],
) -> Result<Vec<String>, SettingError> {
    let (mut masked, mut excluded) = (None, None);
    for place in key {
        let column = &columns[*place].name;
        let cause = |treatment: &str| {
            format!(
                "{table}.{column} is {treatment} the value, but the record key has it in clear text; \
                 choose other key columns with message.key.columns"
            )
        };
        let mut own = masks.iter().filter(|(at, _)| at == place);
        let transformed = options.columns.transformed_key(table, column);
        if own.any(|(_, mask)| matches!(mask, Mask::Constant(_) | Mask::Hash(_)))
            || transformed == Some(Distortion::MaskedKey)
        {
            masked = Some(cause("masked in"));
        } else if transformed.is_some() || options.columns.excludes(table, column)? {
            if options.columns.has_rule {
                let reason = format!("cannot exclude {table}.{column}, which is part of the key");
                return Err(SettingError::new(connector::rule::EXCLUDED_COLUMNS, reason));
            }
            excluded = Some(cause("excluded from"));
        }
    }
    let mut warnings = Vec::new();
    for (distortion, cause) in
        [(Distortion::MaskedKey, masked), (Distortion::ExcludedKey, excluded)]
    {
        warnings.extend(options.log.distort_table(distortion, table, cause).map_err(stopped)?);
    }
    Ok(warnings)
}

fn check_unique(table: &str, fields: &[Field]) -> Result<(), SettingError> {
    let mut names = HashSet::new();
    let Some(twice) = fields.iter().find(|field| !names.insert(&field.name)) else { return Ok(()) };
    let reason = format!("gives two columns of {table} the name {}; use avro_unicode", twice.name);
    Err(SettingError::new(s::FIELD_NAMES.name, reason))
}

fn field(options: &Options, column: &str, schema: Schema) -> Field {
    Field { name: options.field_names.field_name(column).into(), schema: schema.into() }
}

fn envelope(row: &Arc<Schema>, source: &Arc<Schema>, name: String) -> Schema {
    let shared =
        |name: &str, schema: &Arc<Schema>| Field { name: name.into(), schema: Arc::clone(schema) };
    let number = Arc::new(Schema::new(Kind::Int64).optional());
    let fields = vec![
        shared("before", row),
        shared("after", row),
        shared("source", source),
        shared("transaction", &Arc::new(transaction_block())),
        shared("op", &Arc::new(Schema::new(Kind::String))),
        shared("ts_ms", &number),
        shared("ts_us", &number),
        shared("ts_ns", &number),
    ];
    Schema::new(Kind::Struct(fields)).named(name).version(2)
}

/// The place of a change in its transaction.
pub(crate) fn transaction_block() -> Schema {
    let number = || Schema::new(Kind::Int64);
    let fields = [
        ("id", Schema::new(Kind::String)),
        ("total_order", number()),
        ("data_collection_order", number()),
    ];
    Schema::of_fields(fields).named("event.block").version(1).optional()
}

/// Fields with their names.
type Fields = Vec<(&'static str, Schema)>;

/// The part of `source` that is the same for all databases: the first fields, then the times.
pub(crate) fn source_fields() -> (Fields, Fields) {
    let text = || Schema::new(Kind::String);
    let snapshot = text()
        .named("io.debezium.data.Enum")
        .version(1)
        .parameter(
            "allowed",
            "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental",
        )
        .default_value(Value::text("false"))
        .optional();
    let first = vec![
        ("version", text()),
        ("connector", text()),
        ("name", text()),
        ("ts_ms", Schema::new(Kind::Int64)),
        ("snapshot", snapshot),
        ("db", text()),
        ("sequence", text().optional()),
    ];
    let number = || Schema::new(Kind::Int64).optional();
    (first, vec![("ts_us", number()), ("ts_ns", number())])
}

#[cfg(test)]
mod tests;
