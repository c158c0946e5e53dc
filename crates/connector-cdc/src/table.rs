//! What a table looks like in records: the schemas of keys, rows and changes.

use std::sync::Arc;

use connector::{Field, Kind, Schema, Value};

use crate::modes::zero;
use crate::names;
use crate::options::Options;

/// The release of Debezium whose records these are.
pub(crate) const RECORDS_OF: &str = "3.6.1.Final";

/// A table that is followed.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    /// The parts of its name, such as schema and table.
    pub(crate) path: [Arc<str>; 2],
    pub(crate) topic: Arc<str>,
    /// The struct of a row.
    pub(crate) row: Arc<Schema>,
    pub(crate) key: Option<Key>,
    pub(crate) envelope: Arc<Schema>,
    /// What columns have where the database did not say their values.
    pub(crate) zeros: Vec<Value>,
}

/// What makes the key of records.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) schema: Arc<Schema>,
    /// The places of its columns in the row.
    pub(crate) places: Vec<usize>,
}

/// A column as records have it.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) schema: Schema,
}

impl Table {
    /// Describes a table. `primary` has the names of the columns that identify a row.
    pub(crate) fn new(
        options: &Options,
        source: &Arc<Schema>,
        path: [&str; 2],
        columns: Vec<Column>,
        primary: &[String],
    ) -> Self {
        let topic = names::topic(&[&options.prefix, path[0], path[1]], &options.delimiter);
        let name = path.join(".");
        let rule = options.keys.iter().find(|rule| rule.table.matches(&name));
        let wanted = rule.map_or(primary, |rule| &rule.columns);
        let place = |name: &String| columns.iter().position(|column| column.name == *name);
        let places: Vec<usize> = wanted.iter().filter_map(place).collect();
        let fields: Vec<Field> = columns.into_iter().map(|column| field(options, column)).collect();
        let schema_name = |end: &str| options.schema_names.schema_name(&format!("{topic}.{end}"));
        let key = (!places.is_empty()).then(|| {
            let of_key = places.iter().map(|place| fields[*place].clone()).collect();
            let schema = Schema::new(Kind::Struct(of_key)).named(schema_name("Key"));
            Key { schema: schema.into(), places }
        });
        let zeros = fields.iter().map(|field| zero(&field.schema)).collect();
        let row = Schema::new(Kind::Struct(fields)).named(schema_name("Value")).optional();
        let row: Arc<Schema> = row.into();
        let envelope = envelope(&row, source, schema_name("Envelope"));
        Table {
            path: path.map(Arc::from),
            topic: topic.into(),
            row,
            key,
            envelope: envelope.into(),
            zeros,
        }
    }

    /// The name by which transactions count changes.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.path[0], self.path[1])
    }
}

fn field(options: &Options, column: Column) -> Field {
    let name = options.field_names.field_name(&column.name);
    Field { name: name.into(), schema: column.schema.into() }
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
