//! Converts between the values of AMQP tables and Connect's.

use std::sync::{Arc, LazyLock};

use amqp_codec::{Malformed, Reader, SHORT_BYTES_MAX, Table, Value as Field};
use connector::{Data, Kind, Refused, Schema, Value, logical};

/// The headers of a message.
pub(crate) type Headers = Vec<(Arc<str>, Data)>;

/// Schemas of single values, which all records share.
struct Schemas {
    boolean: Arc<Schema>,
    int8: Arc<Schema>,
    int16: Arc<Schema>,
    int32: Arc<Schema>,
    int64: Arc<Schema>,
    float32: Arc<Schema>,
    float64: Arc<Schema>,
    text: Arc<Schema>,
    bytes: Arc<Schema>,
    timestamp: Arc<Schema>,
}

static SCHEMAS: LazyLock<Schemas> = LazyLock::new(|| {
    let of = |kind| Arc::new(Schema::new(kind).optional());
    Schemas {
        boolean: of(Kind::Boolean),
        int8: of(Kind::Int8),
        int16: of(Kind::Int16),
        int32: of(Kind::Int32),
        int64: of(Kind::Int64),
        float32: of(Kind::Float32),
        float64: of(Kind::Float64),
        text: of(Kind::String),
        bytes: of(Kind::Bytes),
        timestamp: Arc::new(
            Schema::new(Kind::Int64).optional().named(logical::TIMESTAMP).version(1),
        ),
    }
});

/// Gives a value the schema of its form; lists and tables have none.
pub(crate) fn typed(value: Value) -> Data {
    let schema = match value {
        Value::Boolean(_) => &SCHEMAS.boolean,
        Value::Int8(_) => &SCHEMAS.int8,
        Value::Int16(_) => &SCHEMAS.int16,
        Value::Int32(_) => &SCHEMAS.int32,
        Value::Int64(_) => &SCHEMAS.int64,
        Value::Float32(_) => &SCHEMAS.float32,
        Value::Float64(_) => &SCHEMAS.float64,
        Value::Null | Value::String(_) => &SCHEMAS.text,
        Value::Bytes(_) => &SCHEMAS.bytes,
        Value::Number(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            return Data::plain(value);
        }
    };
    Data::new(Arc::clone(schema), value)
}

/// A time, which AMQP has in seconds.
pub(crate) fn time(seconds: u64) -> Data {
    let ms = i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1_000);
    Data::new(Arc::clone(&SCHEMAS.timestamp), Value::Int64(ms))
}

/// Reads a short string, whose bytes need not be UTF-8.
pub(crate) fn read_text(reader: &mut Reader<'_>) -> Result<Arc<str>, Malformed> {
    reader.short().map(text)
}

pub(crate) fn text(bytes: &[u8]) -> Arc<str> {
    String::from_utf8_lossy(bytes).into()
}

/// Converts the headers of a message.
pub(crate) fn from_table(table: Table) -> Headers {
    table.0.into_iter().map(|(name, value)| (name.into(), from_field(value))).collect()
}

fn from_field(field: Field) -> Data {
    typed(match field {
        Field::Void => Value::Null,
        Field::Bool(value) => Value::Boolean(value),
        Field::I8(number) => Value::Int8(number),
        Field::U8(number) => Value::Int16(number.into()),
        Field::I16(number) => Value::Int16(number),
        Field::U16(number) => Value::Int32(number.into()),
        Field::I32(number) => Value::Int32(number),
        Field::U32(number) => Value::Int64(number.into()),
        Field::I64(number) => Value::Int64(number),
        Field::F32(number) => Value::Float32(number),
        Field::F64(number) => Value::Float64(number),
        Field::Decimal(places, digits) => {
            Value::Float64(f64::from(digits) / 10_f64.powi(places.into()))
        }
        Field::Text(bytes) => match std::str::from_utf8(&bytes) {
            Ok(text) => Value::text(text),
            Err(_) => Value::Bytes(bytes.into()),
        },
        Field::Bytes(bytes) => Value::Bytes(bytes.into()),
        Field::Timestamp(seconds) => return time(seconds),
        Field::Array(fields) => {
            Value::Array(fields.into_iter().map(|field| from_field(field).value).collect())
        }
        Field::Table(table) => {
            let pairs = from_table(table).into_iter();
            Value::Map(pairs.map(|(name, data)| (Value::String(name), data.value)).collect())
        }
    })
}

/// Converts the headers of a record.
///
/// # Errors
/// A name is too long, or a value has no form in AMQP.
pub(crate) fn to_table<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a Value, Option<&'a Schema>)>,
) -> Result<Table, Refused> {
    let field = |(name, value, schema): (&str, _, _)| {
        if name.len() > SHORT_BYTES_MAX {
            return Err(Refused("a header name exceeds the AMQP limit of 255 bytes".to_owned()));
        }
        Ok((name.to_owned(), to_field(value, schema)?))
    };
    pairs.into_iter().map(field).collect::<Result<_, _>>().map(Table)
}

fn to_field(value: &Value, schema: Option<&Schema>) -> Result<Field, Refused> {
    let inner = match schema.map(|schema| &schema.kind) {
        Some(Kind::Array(inner) | Kind::Map(_, inner)) => Some(&**inner),
        _ => None,
    };
    Ok(match value {
        Value::Null => Field::Void,
        Value::Boolean(value) => Field::Bool(*value),
        Value::Int8(number) => Field::I8(*number),
        Value::Int16(number) => Field::I16(*number),
        Value::Int32(number) => Field::I32(*number),
        Value::Int64(ms) if schema.is_some_and(|schema| schema.is(logical::TIMESTAMP)) => {
            Field::Timestamp(ms.div_euclid(1_000).cast_unsigned())
        }
        Value::Int64(number) => Field::I64(*number),
        Value::Float32(number) => Field::F32(*number),
        Value::Float64(number) => Field::F64(*number),
        Value::String(text) | Value::Number(text) => Field::text(text),
        Value::Bytes(bytes) => Field::Bytes(bytes.to_vec()),
        Value::Array(values) => {
            let fields = values.iter().map(|value| to_field(value, inner));
            Field::Array(fields.collect::<Result<_, _>>()?)
        }
        Value::Map(pairs) => {
            let named = pairs.iter().map(|(key, value)| {
                let text =
                    "a header contains a map with non-string keys, which AMQP does not support";
                let name = key.as_text().ok_or_else(|| Refused(text.to_owned()))?;
                Ok((name, value, inner))
            });
            Field::Table(to_table(named.collect::<Result<Vec<_>, Refused>>()?)?)
        }
        Value::Struct(values) => {
            let named = schema.map_or(&[][..], Schema::fields).iter().zip(values);
            let named = named.map(|(field, value)| (&*field.name, value, Some(&*field.schema)));
            Field::Table(to_table(named)?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(value: &Value, schema: Option<&Schema>) -> Headers {
        let fields = to_table([("name", value, schema)]).expect("it has a form").to_fields();
        from_table(Table::from_fields(&fields).expect("a table"))
    }

    #[test]
    fn values_come_back_as_they_were_written() {
        let nested = Value::Map(vec![(Value::text("queue"), Value::Array(vec![Value::Int64(-7)]))]);
        let simple = [Value::Null, Value::Boolean(true), Value::Int8(-1), Value::Int16(-300)];
        let more = [Value::Int32(-70_000), Value::Float64(0.5), Value::text("ä"), nested];
        for value in simple.into_iter().chain(more) {
            assert_eq!(round_trip(&value, None), [("name".into(), typed(value))]);
        }
        let at = time(1_700_000_000);
        assert_eq!(round_trip(&at.value, at.schema.as_deref()), [("name".into(), at)]);
    }
}
