//! Records of statements that change tables.

use std::sync::Arc;

use connector::{Data, Kind, Record, Schema, Value};
use serde_json::Value as Json;

use super::Flavor;
use super::history::Entry;
use crate::records::plain;

#[derive(Debug)]
pub(crate) struct ChangeSchemas {
    topic: Arc<str>,
    key: Arc<Schema>,
    value: Arc<Schema>,
}

impl ChangeSchemas {
    pub(crate) fn new(topic: &Arc<str>, source: &Schema, flavor: Flavor) -> Self {
        let text = || Schema::new(Kind::String);
        let named = |schema: Schema, name: &str| {
            schema.named(format!("io.debezium.connector.{}.{name}", flavor.name())).version(1)
        };
        let value = Schema::of_fields([
            ("source", source.clone()),
            ("ts_ms", Schema::new(Kind::Int64)),
            ("databaseName", text().optional()),
            ("schemaName", text().optional()),
            ("ddl", text().optional()),
            ("tableChanges", Schema::new(Kind::Array(change().into()))),
        ]);
        let key = Schema::of_fields([("databaseName", text())]);
        ChangeSchemas {
            topic: Arc::clone(topic),
            key: named(key, "SchemaChangeKey").into(),
            value: named(value, "SchemaChangeValue").into(),
        }
    }

    pub(crate) fn record(&self, source: Value, now_ms: i64, entry: &Entry<'_>) -> Record {
        let Entry { database, ddl, .. } = *entry;
        let list = Schema::new(Kind::Array(change().into()));
        let value = Value::Struct(vec![
            source,
            Value::Int64(now_ms),
            Value::text(database),
            Value::Null,
            Value::text(ddl),
            of_json(&entry.table_changes(), &list),
        ]);
        let key = Value::Struct(vec![Value::text(database)]);
        let (key, value) =
            (Data::new(Arc::clone(&self.key), key), Data::new(Arc::clone(&self.value), value));
        plain(Arc::clone(&self.topic), key, value)
    }
}

fn change() -> Schema {
    let text = || Schema::new(Kind::String);
    let number = || Schema::new(Kind::Int32);
    let flag = || Schema::new(Kind::Boolean).optional();
    let texts = || Schema::new(Kind::Array(text().into())).optional();
    let named = |schema: Schema, name: &str| {
        schema.named(format!("io.debezium.connector.schema.{name}")).version(1)
    };
    let column = Schema::of_fields([
        ("name", text()),
        ("jdbcType", number()),
        ("nativeType", number().optional()),
        ("typeName", text()),
        ("typeExpression", text().optional()),
        ("charsetName", text().optional()),
        ("length", number().optional()),
        ("scale", number().optional()),
        ("position", number()),
        ("optional", flag()),
        ("autoIncremented", flag()),
        ("generated", flag()),
        ("comment", text().optional()),
        ("defaultValueExpression", text().optional()),
        ("enumValues", texts()),
    ]);
    let table = Schema::of_fields([
        ("defaultCharsetName", text().optional()),
        ("primaryKeyColumnNames", texts()),
        ("columns", Schema::new(Kind::Array(named(column, "Column").into()))),
        ("comment", text().optional()),
    ]);
    let table = named(table, "Table").optional();
    named(Schema::of_fields([("type", text()), ("id", text()), ("table", table)]), "Change")
}

/// Makes a value of JSON that has the fields of a schema; others are left out.
fn of_json(json: &Json, schema: &Schema) -> Value {
    match (&schema.kind, json) {
        (_, Json::Null) => Value::Null,
        (Kind::Array(_), Json::Array(items)) if items.is_empty() && schema.optional => Value::Null,
        (Kind::Array(of), Json::Array(items)) => {
            Value::Array(items.iter().map(|item| of_json(item, of)).collect())
        }
        (Kind::Struct(fields), _) => {
            let value = |field: &connector::Field| of_json(&json[&*field.name], &field.schema);
            Value::Struct(fields.iter().map(value).collect())
        }
        (Kind::Int32, json) => json.as_i64().map_or(Value::Null, |n| Value::Int32(n as i32)),
        (Kind::Boolean, json) => json.as_bool().map_or(Value::Null, Value::Boolean),
        (_, json) => json.as_str().map_or(Value::Null, Value::text),
    }
}
