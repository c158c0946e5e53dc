//! Which part of a record an object holds: its value, its key or its headers.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use connector::{Data, Field, Kind, Record, Refused, Schema, Value};

use crate::format::{Format, Layout, converter};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    Value,
    Key,
    Headers,
}

static HEADERS: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let header = Schema::of_fields(["key", "value"].map(|name| (name, Schema::new(Kind::String))));
    Arc::new(Schema::new(Kind::Array(Arc::new(header))))
});

impl View {
    /// What comes before the extension of the format.
    pub(crate) fn extension(self) -> &'static str {
        match self {
            View::Value => "",
            View::Key => ".keys",
            View::Headers => ".headers",
        }
    }

    /// Returns the data to write, wrapped in a struct where Confluent's sink wraps it.
    pub(crate) fn of<'a>(
        self,
        record: &'a Record,
        value: &'a Data,
        format: &Format,
    ) -> Result<Cow<'a, Data>, Refused> {
        let missing = |what: &str| {
            Err(Refused(format!("the record has no {what}, which its connector must store")))
        };
        Ok(match (self, format) {
            (View::Value, _) => Cow::Borrowed(value),
            (View::Key, _) if record.key.value.is_null() => return missing("key"),
            (View::Key, Format::Parquet { .. }) => {
                Cow::Owned(wrap("RecordKey", "key", &record.key))
            }
            (View::Key, _) => Cow::Borrowed(&record.key),
            (View::Headers, _) if record.headers.is_empty() => return missing("headers"),
            (View::Headers, Format::Parquet { .. } | Format::Lines(Layout::Json { .. }, _)) => {
                Cow::Owned(wrap("RecordHeaders", "headers", &headers(record)?))
            }
            (View::Headers, _) => Cow::Owned(headers(record)?),
        })
    }
}

fn wrap(name: &str, field: &str, data: &Data) -> Data {
    let Some(schema) = data.schema.clone() else { return data.clone() };
    let schema = Schema::new(Kind::Struct(vec![Field { name: field.into(), schema }])).named(name);
    Data::new(Arc::new(schema), Value::Struct(vec![data.value.clone()]))
}

fn headers(record: &Record) -> Result<Data, Refused> {
    let class = "org.apache.kafka.connect.storage.SimpleHeaderConverter";
    let mut to_text = converter(class, &[]).map_err(Refused)?;
    let mut pairs = Vec::with_capacity(record.headers.len());
    for header in &record.headers {
        let text = to_text.write(&record.topic, &header.data);
        let text = text.map_err(|error| Refused(format!("header {}: {error}", header.name)))?;
        let text = text.ok_or_else(|| Refused(format!("header {} is null", header.name)))?;
        let text = Value::text(String::from_utf8_lossy(&text));
        pairs.push(Value::Struct(vec![Value::String(Arc::clone(&header.name)), text]));
    }
    Ok(Data::new(Arc::clone(&HEADERS), Value::Array(pairs)))
}
