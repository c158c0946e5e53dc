//! The field `source` of records: where a change comes from.

use std::sync::Arc;

use connector::{Kind, Schema, Value};

use crate::table::{RECORDS_OF, source_fields};

/// Makes the field for all changes of a connector.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) schema: Arc<Schema>,
    version: Value,
    connector: Value,
    name: Value,
    database: Value,
}

/// What differs from change to change.
#[derive(Debug)]
pub(crate) struct Origin<'a> {
    /// In microseconds since 1970.
    pub(crate) at: i64,
    pub(crate) snapshot: &'static str,
    pub(crate) commit: Option<u64>,
    pub(crate) lsn: u64,
    pub(crate) xid: Option<i64>,
    pub(crate) path: &'a [Arc<str>; 2],
    /// The server from which the transaction was replicated, and its place there.
    pub(crate) replicated: Option<&'a (Arc<str>, u64)>,
}

impl Source {
    pub(crate) fn new(prefix: &Arc<str>, database: &str) -> Self {
        let number = || Schema::new(Kind::Int64).optional();
        let text = || Schema::new(Kind::String);
        let (mut fields, times) = source_fields();
        fields.extend(times);
        fields.extend([
            ("schema", text()),
            ("table", text()),
            ("txId", number()),
            ("lsn", number()),
            ("xmin", number()),
            ("origin", text().optional()),
            ("origin_lsn", number()),
        ]);
        let schema = Schema::of_fields(fields);
        let schema = schema.named("io.debezium.connector.postgresql.Source").version(1);
        Source {
            schema: schema.into(),
            version: Value::text(RECORDS_OF),
            connector: Value::text("postgresql"),
            name: Value::String(Arc::clone(prefix)),
            database: Value::text(database),
        }
    }

    pub(crate) fn value(&self, origin: &Origin<'_>) -> Value {
        let number = |number: Option<i64>| number.map_or(Value::Null, Value::Int64);
        let sequence = match origin.commit {
            Some(commit) => format!("[\"{commit}\",\"{}\"]", origin.lsn),
            None => format!("[null,\"{}\"]", origin.lsn),
        };
        let replicated = origin.replicated;
        Value::Struct(vec![
            self.version.clone(),
            self.connector.clone(),
            self.name.clone(),
            Value::Int64(origin.at.div_euclid(1000)),
            Value::text(origin.snapshot),
            self.database.clone(),
            Value::text(sequence),
            Value::Int64(origin.at),
            Value::Int64(origin.at.saturating_mul(1000)),
            Value::String(Arc::clone(&origin.path[0])),
            Value::String(Arc::clone(&origin.path[1])),
            number(origin.xid),
            Value::Int64(origin.lsn.cast_signed()),
            Value::Null,
            replicated.map_or(Value::Null, |(name, _)| Value::String(Arc::clone(name))),
            number(replicated.map(|(_, lsn)| lsn.cast_signed())),
        ])
    }
}
