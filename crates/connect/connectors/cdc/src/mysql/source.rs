//! The field `source` of records: where a change comes from.

use std::sync::Arc;

use connector::{Kind, Schema, Value};

use super::Flavor;
use crate::table::{RECORDS_OF, source_fields};

/// Makes the field for all changes of a connector.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) schema: Arc<Schema>,
    version: Value,
    connector: Value,
    name: Value,
}

/// What differs from change to change.
#[derive(Debug, Default)]
pub(crate) struct Origin<'a> {
    /// In microseconds since 1970.
    pub(crate) at: i64,
    pub(crate) snapshot: &'static str,
    pub(crate) database: &'a str,
    pub(crate) table: Option<&'a str>,
    pub(crate) server_id: u32,
    pub(crate) gtid: Option<&'a str>,
    pub(crate) file: &'a str,
    pub(crate) position: u64,
    pub(crate) row: usize,
    pub(crate) thread: Option<u32>,
    pub(crate) query: Option<&'a str>,
}

impl Source {
    pub(crate) fn new(prefix: &Arc<str>, flavor: Flavor) -> Self {
        let number = || Schema::new(Kind::Int64);
        let text = || Schema::new(Kind::String);
        let (mut fields, times) = source_fields();
        fields.extend(times);
        fields.extend([
            ("table", text().optional()),
            ("server_id", number()),
            ("gtid", text().optional()),
            ("file", text()),
            ("pos", number()),
            ("row", Schema::new(Kind::Int32)),
            ("thread", number().optional()),
            ("query", text().optional()),
        ]);
        let name = format!("io.debezium.connector.{}.Source", flavor.name());
        Source {
            schema: Schema::of_fields(fields).named(name).version(1).into(),
            version: Value::text(RECORDS_OF),
            connector: Value::text(flavor.name()),
            name: Value::String(Arc::clone(prefix)),
        }
    }

    pub(crate) fn value(&self, origin: &Origin<'_>) -> Value {
        let text = |text: Option<&str>| text.map_or(Value::Null, Value::text);
        Value::Struct(vec![
            self.version.clone(),
            self.connector.clone(),
            self.name.clone(),
            Value::Int64(origin.at.div_euclid(1000)),
            Value::text(origin.snapshot),
            Value::text(origin.database),
            Value::Null,
            Value::Int64(origin.at),
            Value::Int64(origin.at.saturating_mul(1000)),
            text(origin.table),
            Value::Int64(origin.server_id.into()),
            text(origin.gtid),
            Value::text(origin.file),
            Value::Int64(origin.position.cast_signed()),
            Value::Int32(origin.row as i32),
            origin.thread.map_or(Value::Null, |thread| Value::Int64(thread.into())),
            text(origin.query),
        ])
    }
}
