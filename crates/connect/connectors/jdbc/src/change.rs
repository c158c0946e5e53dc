//! What a record asks of a table.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use connector::debezium::{Envelope, Operation, is_unavailable};
use connector::definition::{Definition, is_announcement};
use connector::fidelity::{EXACT_VALUES, TYPE};
use connector::{Data, Field, Kind, Refused, Schema, SchemaMap, SinkRecord, SinkRow, Value};

use crate::cell::is_vector;
use crate::deletes;
use crate::schemaless::Schemaless;
use crate::settings::{Config, Flavor, InsertMode, KeyMode};
use crate::table::{Column, TableName};

/// What a value asks for, the row, and Debezium's block about the source.
type RequestedChange<'a> = (Action, Option<Cow<'a, Data>>, Option<Data>);

/// One record's effect.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) shape: Arc<Shape>,
    pub(crate) action: Action,
    /// Values of the shape's columns; those of the key alone for a deletion.
    pub(crate) values: Vec<Value>,
    /// The columns that have a placeholder for an unchanged TOAST value.
    pub(crate) unchanged: Vec<usize>,
    /// Whether a snapshot has read the row, or the source has inserted it.
    pub(crate) is_new: bool,
    /// The record's place among those that were put together.
    pub(crate) record: usize,
    /// Its place among those that this record [stands for](SinkRecord::nth).
    pub(crate) row: usize,
}

impl Change {
    /// Whether all that was found for this one's shape holds for the next change too.
    pub(crate) fn is_like(&self, next: &Change) -> bool {
        Arc::ptr_eq(&self.shape, &next.shape) && self.action == next.action
    }

    /// Whether it only asks for the columns of its shape, and writes no row.
    pub(crate) fn is_announcement(&self) -> bool {
        self.action == Action::Write && self.values.is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    Write,
    Delete,
    /// Empties the table.
    Truncate,
}

/// A table and the columns of it that a kind of record has.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Shape {
    pub(crate) table: TableName,
    pub(crate) columns: Vec<Column>,
    /// The first columns are the primary key.
    pub(crate) keys: usize,
    /// That of a copy's rows.
    pub(crate) definition: Option<Arc<Definition>>,
    origins: Vec<Origin>,
}

/// Where a column's value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Origin {
    Topic,
    Partition,
    Offset,
    WholeKey,
    Key(usize),
    Value(usize),
    Header(String),
}

/// What the values of a change are taken from, beside its record.
#[derive(Clone, Copy)]
struct Parts<'a> {
    key: &'a Value,
    row: Option<&'a Value>,
    offset: i64,
}

/// Turns records into changes. It remembers the shapes of schemas, since most records share one.
#[derive(Debug)]
pub(crate) struct Reader {
    config: Arc<Config>,
    shapes: HashMap<ShapeKey, Arc<Shape>>,
    schema_numbers: SchemaNumbers,
    /// Whether a table's name may come from an event's `source`.
    reads_source: bool,
    /// Makes a row of a string value.
    string_row: Option<Arc<Schema>>,
    schemaless: Schemaless,
    /// By topic, a `source` block that names the table for the topic's tombstones.
    sources: HashMap<Arc<str>, Data>,
}

/// The topic, the table if it depends on the record, and the numbers of the schemas of key and row.
type ShapeKey = (Arc<str>, Option<TableName>, Option<u64>, Option<u64>, Action);

/// Gives identical schemas one number, and never gives it to another schema.
#[derive(Debug, Default)]
struct SchemaNumbers {
    known: SchemaMap<u64>,
    last: u64,
}

impl SchemaNumbers {
    fn of(&mut self, data: Option<&Data>) -> Option<u64> {
        let next = || {
            self.last += 1;
            self.last
        };
        Some(*self.known.get_or_insert(data?.schema.as_ref()?, next))
    }
}

/// Shapes are forgotten when there are more.
const SHAPES_MAX: usize = 1000;

impl Reader {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        let field =
            |name: &String| [(name.as_str().to_owned(), Schema::new(Kind::String).optional())];
        let string_row =
            config.string_column.as_ref().map(|name| Schema::of_fields(field(name)).into());
        let reads_source = config.table.contains("${source")
            || config.tables.iter().any(|(_, table)| table.contains("${source"));
        Reader {
            reads_source,
            config,
            shapes: HashMap::new(),
            schema_numbers: SchemaNumbers::default(),
            string_row,
            schemaless: Schemaless::default(),
            sources: HashMap::new(),
        }
    }

    /// Reads one record; `None` if it asks for nothing.
    ///
    /// # Errors
    /// The record cannot become a row; the text says why.
    pub(crate) fn read(
        &mut self,
        record: &SinkRecord,
        at: usize,
    ) -> Result<Option<Change>, Refused> {
        let Some((action, row, mut source)) = self.action(&record.record.value)? else {
            return Ok(None);
        };
        if action == Action::Delete && is_announcement(&record.record.headers) {
            let before = Envelope::by_schema(&record.record.value).and_then(Envelope::before);
            if let Some(row) = before.filter(|_| self.config.migrates) {
                let (action, values, unchanged) = (Action::Write, Vec::new(), Vec::new());
                let shape = self.shape(record, action, Some(&row), source.as_ref())?;
                return Ok(Some(Change {
                    shape,
                    action,
                    values,
                    unchanged,
                    is_new: false,
                    record: at,
                    row: 0,
                }));
            }
        }
        let operation = Envelope::by_schema(&record.record.value).and_then(Envelope::operation);
        if !deletes::applies(&self.config, &record.record, action, operation)? {
            return Ok(None);
        }
        if let Some(source) = source.as_ref().filter(|_| self.config.migrates) {
            self.sources.entry(Arc::clone(&record.record.topic)).or_insert_with(|| source.clone());
        }
        // A tombstone does not name its table. Unless compacted, a delete event before it does.
        if record.record.value.value.is_null() && self.config.table.contains("${source") {
            let Some(known) = self.sources.get(&record.record.topic) else { return Ok(None) };
            source = Some(known.clone());
        }
        let described = self.with_key_schema(record);
        let record = described.as_ref().unwrap_or(record);
        let shape = self.shape(record, action, row.as_deref(), source.as_ref())?;
        let is_new = matches!(operation, Some(Operation::Read | Operation::Create));
        let change = Change {
            shape,
            action,
            values: Vec::new(),
            unchanged: Vec::new(),
            is_new,
            record: at,
            row: 0,
        };
        let key = &record.record.key.value;
        let parts = Parts { key, row: row.as_deref().map(|it| &it.value), offset: record.offset };
        self.filled(change, record, parts).map(Some)
    }

    /// Reads a row that a record carries. `first` is an earlier change of that record.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub(crate) fn read_row(
        &self,
        first: &Change,
        record: &SinkRecord,
        SinkRow { row, offset, .. }: &SinkRow,
    ) -> Result<Change, Refused> {
        let shape = Arc::clone(&first.shape);
        let change = Change { shape, values: Vec::new(), unchanged: Vec::new(), ..*first };
        self.filled(change, record, Parts { key: &row.key, row: Some(&row.after), offset: *offset })
    }

    /// Gives a change its values.
    fn filled(
        &self,
        mut change: Change,
        record: &SinkRecord,
        parts: Parts<'_>,
    ) -> Result<Change, Refused> {
        let shape = &change.shape;
        let count = match change.action {
            Action::Write => shape.columns.len(),
            Action::Delete => shape.keys,
            Action::Truncate => 0,
        };
        let columns = shape.columns.iter().zip(&shape.origins).take(count);
        let mut values = Vec::from_iter(columns.map(|(Column { schema, .. }, origin)| {
            match (origin.value(record, parts), &schema.default) {
                (Value::Null, Some(default)) if !schema.optional || self.config.null_as_default => {
                    default.clone()
                }
                (value, _) => value,
            }
        }));
        if self.config.migrates && change.action == Action::Write {
            shape.restore_exact(record, &mut values);
        }
        if let Some(at) = values.iter().take(shape.keys).position(Value::is_null) {
            let name = &shape.columns[at].name;
            return Err(Refused(format!("primary key field {name} is null")));
        }
        // No vector is empty, so that is the placeholder of one.
        let is_unchanged = |at: &usize| match &values[*at] {
            Value::Array(items) if items.is_empty() && self.config.is_copy => {
                is_vector(&shape.columns[*at].schema)
            }
            value => is_unavailable(value),
        };
        change.unchanged = (shape.keys..count).filter(is_unchanged).collect();
        change.values = values;
        Ok(change)
    }

    /// `None` if the record's key has a schema, or is not used.
    fn with_key_schema(&mut self, record: &SinkRecord) -> Option<SinkRecord> {
        (self.config.key == KeyMode::RecordKey && record.record.key.schema.is_none()).then(|| {
            let mut described = record.clone();
            described.record.key = self.schemaless.describe(&record.record.key.value);
            described
        })
    }

    /// Finds out what a value asks for.
    fn action<'a>(&mut self, value: &'a Data) -> Result<Option<RequestedChange<'a>>, Refused> {
        if value.value.is_null() {
            return Ok(Some((Action::Delete, None, None)));
        }
        let Some(schema) = &value.schema else {
            // The dates and decimals of a change event cannot be read without its schema.
            let is_event =
                Envelope::by_fields(value).is_some_and(|it| it.has_before() || it.has_after());
            if matches!(value.value, Value::Map(_)) && !is_event {
                return Ok(Some((
                    Action::Write,
                    Some(Cow::Owned(self.schemaless.describe(&value.value))),
                    None,
                )));
            }
            let reason = "a change event, or a value that is not an object, needs a schema; use a \
                          converter with schemas, such as Avro, or JSON with schemas.enable=true";
            return Err(Refused(reason.to_owned()));
        };
        if let (Kind::String, Some(row)) = (&schema.kind, &self.string_row) {
            let row = Data::new(Arc::clone(row), Value::Struct(vec![value.value.clone()]));
            return Ok(Some((Action::Write, Some(Cow::Owned(row)), None)));
        }
        if !matches!(schema.kind, Kind::Struct(_)) {
            return Err(Refused(
                "the record value has no fields to map to columns; it must be a struct".to_owned(),
            ));
        }
        let Some(event) = Envelope::by_schema(value) else {
            return Ok(Some((Action::Write, Some(Cow::Borrowed(value)), None)));
        };
        let source = if self.reads_source { event.source() } else { None };
        match event.operation() {
            Some(Operation::Delete) => Ok(Some((Action::Delete, None, source))),
            Some(Operation::Truncate) => Ok(Some((Action::Truncate, None, source))),
            Some(Operation::Message) => Ok(None),
            Some(Operation::Unknown) | None => {
                Err(Refused("the change event has an unknown `op`".to_owned()))
            }
            _ => match event.after() {
                Some(after) => Ok(Some((Action::Write, Some(Cow::Owned(after)), source))),
                None => Err(Refused("the change event has no row in `after`".to_owned())),
            },
        }
    }

    fn shape(
        &mut self,
        record: &SinkRecord,
        action: Action,
        row: Option<&Data>,
        source: Option<&Data>,
    ) -> Result<Arc<Shape>, Refused> {
        let by_source = self.config.table.contains("${source");
        let record_key = (self.config.key == KeyMode::RecordKey).then_some(&record.record.key);
        let table = by_source.then(|| TableName::of(&self.config, &record.record.topic, source));
        let key = (
            Arc::clone(&record.record.topic),
            table.transpose()?,
            self.schema_numbers.of(record_key),
            self.schema_numbers.of(row),
            action,
        );
        let known = self.shapes.get(&key);
        // Headers differ from record to record.
        if let Some(known) = known.filter(|_| self.config.key != KeyMode::RecordHeader) {
            return Ok(Arc::clone(known));
        }
        let made = self.make_shape(record, action, row, source)?;
        if let Some(known) = known.filter(|known| known.is_identical(&made)) {
            return Ok(Arc::clone(known));
        }
        if self.shapes.len() >= SHAPES_MAX {
            self.shapes.clear();
        }
        let made = Arc::new(made);
        self.shapes.insert(key, Arc::clone(&made));
        Ok(made)
    }

    fn make_shape(
        &self,
        record: &SinkRecord,
        action: Action,
        row: Option<&Data>,
        source: Option<&Data>,
    ) -> Result<Shape, Refused> {
        let table = TableName::of(&self.config, &record.record.topic, source)?;
        let mut made =
            Shape { table, columns: Vec::new(), keys: 0, definition: None, origins: Vec::new() };
        if self.config.migrates {
            let schema = row.and_then(|row| row.schema.as_deref());
            made.definition = schema.and_then(Definition::of).map(Arc::new);
        }
        if action == Action::Truncate {
            return Ok(made);
        }
        let row = row.and_then(|row| row.schema.as_ref()).map_or(&[][..], |schema| schema.fields());
        self.add_keys(&mut made, record, row)?;
        made.keys = made.columns.len();
        if self.config.migrates {
            made.take_key_types(row);
        }
        let mut written: HashMap<String, &str> = HashMap::new();
        for (at, field) in row.iter().enumerate() {
            if !self.is_written(&field.name, &record.record.topic) {
                continue;
            }
            let name = self.column(&field.name, &field.schema);
            if let Some(other) = written.insert(name.clone(), &field.name) {
                let reason = format!("fields {other} and {} both map to column {name}", field.name);
                return Err(Refused(format!("{reason}; quote identifiers to keep their case")));
            }
            if !made.columns[..made.keys].iter().any(|column| column.name == name) {
                self.add(&mut made, &field.name, &field.schema, Origin::Value(at));
            }
        }
        if action == Action::Write && made.columns.is_empty() {
            return Err(Refused("no fields are left to write; check the field filters".to_owned()));
        }
        if (action, self.config.insert) == (Action::Write, InsertMode::Update)
            && made.columns.len() == made.keys
        {
            return Err(Refused("there are no non-key fields to update".to_owned()));
        }
        Ok(made)
    }

    fn add_keys(
        &self,
        made: &mut Shape,
        record: &SinkRecord,
        row: &[Field],
    ) -> Result<(), Refused> {
        let wanted = &self.config.key_fields;
        match self.config.key {
            KeyMode::None => Ok(()),
            KeyMode::Kafka => {
                let names = ["__connect_topic", "__connect_partition", "__connect_offset"];
                let kinds = [Kind::String, Kind::Int32, Kind::Int64];
                let origins = [Origin::Topic, Origin::Partition, Origin::Offset];
                for (at, (kind, origin)) in kinds.into_iter().zip(origins).enumerate() {
                    let name = wanted.get(at).map_or(names[at], String::as_str);
                    self.add(made, name, &Arc::new(Schema::new(kind)), origin);
                }
                Ok(())
            }
            KeyMode::RecordKey => self.add_record_key(made, &record.record.key),
            KeyMode::RecordValue => {
                let all = row.iter().map(|field| field.name.to_string()).collect();
                let names: &Vec<String> = if wanted.is_empty() { &all } else { wanted };
                for name in names {
                    let found = row.iter().position(|field| **name == *field.name);
                    let at = found.ok_or_else(|| no_key_field("value", name))?;
                    self.add(made, name, &row[at].schema, Origin::Value(at));
                }
                Ok(())
            }
            KeyMode::RecordHeader => {
                for header in &record.record.headers {
                    let name = header.name.to_string();
                    let is_wanted = wanted.is_empty() || wanted.contains(&name);
                    if let Some(schema) = header.data.schema.as_ref().filter(|_| is_wanted) {
                        self.add(made, &name, schema, Origin::Header(name.clone()));
                    }
                }
                if made.columns.is_empty() {
                    Err(Refused("the record has no header for the primary key".to_owned()))
                } else {
                    Ok(())
                }
            }
        }
    }

    fn add_record_key(&self, made: &mut Shape, key: &Data) -> Result<(), Refused> {
        let wanted = &self.config.key_fields;
        let Some(schema) = key.schema.as_ref().filter(|_| !key.value.is_null()) else {
            let reason = "the primary key comes from the record key, which is null; give the \
                          source table a primary key, or name its key in the source's \
                          message.key.columns";
            return Err(Refused(reason.to_owned()));
        };
        if !matches!(schema.kind, Kind::Struct(_)) {
            let [name] = wanted.as_slice() else {
                let reason = "the record key is a primitive; name exactly one column for it in \
                              primary.key.fields (or pk.fields)";
                return Err(Refused(reason.to_owned()));
            };
            self.add(made, name, schema, Origin::WholeKey);
            return Ok(());
        }
        if schema.fields().is_empty() {
            return Err(Refused("the record key has no fields".to_owned()));
        }
        let all = schema.fields().iter().map(|field| field.name.to_string()).collect();
        let names: &Vec<String> = if wanted.is_empty() { &all } else { wanted };
        for name in names {
            let (at, field) = schema.field(name).ok_or_else(|| no_key_field("key", name))?;
            self.add(made, name, &field.schema, Origin::Key(at));
        }
        Ok(())
    }

    fn add(&self, made: &mut Shape, name: &str, schema: &Arc<Schema>, origin: Origin) {
        made.columns.push(Column { name: self.column(name, schema), schema: Arc::clone(schema) });
        made.origins.push(origin);
    }

    /// Debezium's sink prefers the source column's name, which the field's may only resemble.
    fn column(&self, field: &str, schema: &Schema) -> String {
        let original = schema.parameters.get("__debezium.source.column.name");
        let original = original.filter(|_| self.config.flavor == Flavor::Debezium);
        self.config.fold(original.map_or(field, String::as_str))
    }

    fn is_written(&self, field: &str, topic: &str) -> bool {
        let names = |entry: &String| match entry.rsplit_once(':') {
            Some((of, name)) => of == topic && name == field,
            None => entry == field,
        };
        if self.config.include.is_empty() {
            !self.config.exclude.iter().any(names)
        } else {
            self.config.include.iter().any(names)
        }
    }
}

impl Shape {
    /// Whether both write the same columns of one table. The reader may make a shape more than once.
    pub(crate) fn is_identical(&self, other: &Shape) -> bool {
        let mut pairs = self.columns.iter().zip(&other.columns);
        std::ptr::eq(self, other)
            || (self.keys == other.keys
                && self.origins == other.origins
                && self.table == other.table
                && self.definition == other.definition
                && self.columns.len() == other.columns.len()
                && pairs.all(|(own, other)| {
                    own.name == other.name && own.schema.is_identical(&other.schema)
                }))
    }

    /// Whether both have a key of the same columns and values. Only a row tells all of their types.
    pub(crate) fn has_key_of(&self, other: &Shape) -> bool {
        let is_same = |own: &Column, other: &Column| {
            let (one, two) = (&own.schema, &other.schema);
            own.name == other.name
                && one.kind == two.kind
                && one.name == two.name
                && one.parameters.get("scale") == two.parameters.get("scale")
        };
        let mut pairs = self.columns[..self.keys].iter().zip(&other.columns);
        self.keys == other.keys && pairs.all(|it| is_same(it.0, it.1))
    }

    /// The key of a copy lacks the precision and the source's type, which the row has.
    fn take_key_types(&mut self, row: &[Field]) {
        for column in &mut self.columns[..self.keys] {
            let tells_more = |it: &&Field| {
                let is_decimal = it.schema.is(connector::logical::DECIMAL)
                    && column.schema.name == it.schema.name;
                *it.name == column.name && (is_decimal || it.schema.parameters.contains_key(TYPE))
            };
            if let Some(field) = row.iter().find(tells_more) {
                column.schema = Arc::clone(&field.schema);
            }
        }
    }

    /// Replaces the values of which the event has lost something by the source's texts.
    fn restore_exact(&self, record: &SinkRecord, values: &mut [Value]) {
        let Some(header) = record.record.headers.iter().find(|it| &*it.name == EXACT_VALUES) else {
            return;
        };
        // The default converter of headers would guess the types of the texts.
        let raw = record.original.headers.iter().find(|it| &*it.0 == EXACT_VALUES);
        let forms =
            [raw.and_then(|it| it.1.as_deref()), header.data.value.as_text().map(str::as_bytes)];
        let texts: Option<HashMap<String, String>> =
            forms.into_iter().flatten().find_map(|it| serde_json::from_slice(it).ok());
        for (name, text) in texts.unwrap_or_default() {
            let is_it = |it: &Column| it.name == name && it.schema.parameters.contains_key(TYPE);
            if let Some(at) = self.columns.iter().position(is_it).filter(|at| *at >= self.keys) {
                values[at] = Value::text(text);
            }
        }
    }
}

fn no_key_field(part: &str, name: &str) -> Refused {
    Refused(format!(
        "the record {part} has no field {name} for the primary key; check primary.key.fields (or \
         pk.fields) first"
    ))
}

#[cfg(test)]
impl Shape {
    /// A table of numbers.
    pub(crate) fn for_tests(table: &str, columns: &[&str], keys: usize) -> Self {
        let column = |name: &&str| Column {
            name: (*name).to_owned(),
            schema: Schema::new(Kind::Int64).into(),
        };
        Shape {
            table: TableName { schema: None, name: table.to_owned() },
            columns: columns.iter().map(column).collect(),
            keys,
            definition: None,
            origins: Vec::new(),
        }
    }
}

impl Origin {
    fn value(&self, record: &SinkRecord, Parts { key, row, offset }: Parts<'_>) -> Value {
        let part = |value: Option<&Value>, at: usize| match value {
            Some(Value::Struct(values)) => values.get(at).cloned().unwrap_or(Value::Null),
            _ => Value::Null,
        };
        match self {
            Origin::Topic => Value::String(Arc::clone(&record.origin.topic)),
            Origin::Partition => Value::Int32(record.origin.partition),
            Origin::Offset => Value::Int64(offset),
            Origin::WholeKey => key.clone(),
            Origin::Key(at) => part(Some(key), *at),
            Origin::Value(at) => part(row, *at),
            Origin::Header(name) => {
                let found = record.record.headers.iter().find(|header| *header.name == **name);
                found.map_or(Value::Null, |header| header.data.value.clone())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(config: Config, value: Data) -> Result<Option<Change>, Refused> {
        let origin =
            connector::TopicPartition { topic: "orders".into(), partition: 0, topic_id: None };
        let record = connector::Record {
            topic: "orders".into(),
            partition: None,
            key: Data::NULL,
            value,
            headers: Vec::new(),
            timestamp: None,
        };
        let record = SinkRecord {
            record,
            origin,
            offset: 0,
            original: connector::Original::default(),
            rows: Vec::new(),
        };
        Reader::new(Arc::new(config)).read(&record, 0)
    }

    #[test]
    fn a_missing_key_field_names_the_setting() {
        let mut config = Config::for_tests("jdbc:postgresql://localhost/d");
        (config.key, config.key_fields) = (KeyMode::RecordValue, vec!["idd".to_owned()]);
        let schema = Arc::new(Schema::of_fields([("id", Schema::new(Kind::Int64))]));
        let change = read(config, Data::new(schema, Value::Struct(vec![Value::Int64(1)])));
        assert!(
            change.unwrap_err().0.contains("idd for the primary key; check primary.key.fields")
        );
    }
}
