//! Converts BSON to a Connect value of a given schema, for `output.format.*=schema`.

use bson::{RawBsonRef, RawDocument};
use connector::{Decimal, Field, Kind, Schema, Value, logical};

use crate::error::Error;
use crate::json::Writer;

pub(super) fn value(schema: &Schema, bson: RawBsonRef<'_>, writer: Writer) -> Result<Value, Error> {
    let mismatch = || {
        let found = bson.element_type();
        Error::Fatal(format!("a value of the BSON type {found:?} does not fit the schema"))
    };
    Ok(match (&schema.kind, bson) {
        (_, RawBsonRef::Null) if schema.optional => Value::Null,
        (Kind::Boolean, RawBsonRef::Boolean(value)) => Value::Boolean(value),
        (Kind::String, RawBsonRef::String(text)) => Value::text(text),
        (Kind::String, other) => {
            let json = writer.value(other)?;
            Value::text(
                json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(&json),
            )
        }
        (Kind::Bytes, RawBsonRef::String(text)) => bytes(text.as_bytes()),
        (Kind::Bytes, RawBsonRef::Binary(binary)) => bytes(binary.bytes),
        (Kind::Bytes, RawBsonRef::Document(document)) => bytes(document.as_bytes()),
        (Kind::Bytes, RawBsonRef::Decimal128(number)) if schema.is(logical::DECIMAL) => {
            bytes(&number.to_string().parse::<Decimal>().map_err(|_| mismatch())?.to_bytes())
        }
        (Kind::Array(element), RawBsonRef::Array(values)) => {
            let each = values.into_iter().map(|one| value(element, one?, writer));
            Value::Array(each.collect::<Result<_, _>>()?)
        }
        (Kind::Map(_, element), RawBsonRef::Document(document)) => {
            let mut pairs = Vec::new();
            for pair in document {
                let (name, one) = pair?;
                pairs.push((Value::text(name.as_str()), value(element, one, writer)?));
            }
            Value::Map(pairs)
        }
        (Kind::Struct(fields), RawBsonRef::Document(document)) => {
            let each = fields.iter().map(|one| field(one, document, writer));
            Value::Struct(each.collect::<Result<_, _>>()?)
        }
        (kind, other) => number(kind, other).ok_or_else(mismatch)?,
    })
}

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec().into())
}

fn field(field: &Field, document: &RawDocument, writer: Writer) -> Result<Value, Error> {
    let converted = match (lookup(document, &field.name)?, &field.schema.default) {
        (Some(found), _) => value(&field.schema, found, writer),
        (None, Some(default)) => Ok(default.clone()),
        (None, None) if field.schema.optional => Ok(Value::Null),
        (None, None) => Err(Error::Fatal("is required but missing".to_owned())),
    };
    converted.map_err(|error| Error::Fatal(format!("field {}: {error}", field.name)))
}

/// A field's name may be a path, such as `fullDocument.customer`.
fn lookup<'a>(document: &'a RawDocument, path: &str) -> Result<Option<RawBsonRef<'a>>, Error> {
    let found = document.get(path)?;
    let Some((first, rest)) = path.split_once('.').filter(|_| found.is_none()) else {
        return Ok(found);
    };
    let inner = document.get(first)?.and_then(|inner| inner.as_document());
    inner.map_or(Ok(None), |inner| lookup(inner, rest))
}

/// An integer type accepts only values that it represents exactly.
fn number(kind: &Kind, bson: RawBsonRef<'_>) -> Option<Value> {
    let whole = match bson {
        RawBsonRef::Int32(number) => Some(number.into()),
        RawBsonRef::Int64(number) => Some(number),
        RawBsonRef::DateTime(at) => Some(at.timestamp_millis()),
        RawBsonRef::Timestamp(at) => Some(i64::from(at.time) * 1_000),
        RawBsonRef::Double(number) => {
            (number.fract() == 0.0 && number.abs() < i64::MAX as f64).then_some(number as i64)
        }
        _ => None,
    };
    let float = || bson.as_f64().or_else(|| whole.map(|number| number as f64));
    Some(match kind {
        Kind::Int32 => Value::Int32(whole?.try_into().ok()?),
        Kind::Int64 => Value::Int64(whole?),
        Kind::Float32 => Value::Float32(float()? as f32),
        Kind::Float64 => Value::Float64(float()?),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use bson::rawdoc;

    use super::super::{avro, infer};
    use super::*;
    use crate::json::Mode;

    const WRITER: Writer = Writer::new(Mode::Simplified);

    #[test]
    fn fields_follow_paths_and_defaults_and_are_never_truncated() {
        let schema = r#"{"type": "record", "name": "r", "fields": [{"name": "a.b", "type": "int"},
            {"name": "c", "type": "string", "default": "x"}]}"#;
        let schema = avro::parse(schema).expect("valid");
        let convert = |document: &RawDocument| value(&schema, document.into(), WRITER);
        let expected = Value::Struct(vec![Value::Int32(1), Value::text("x")]);
        assert_eq!(convert(&rawdoc! { "a": { "b": 1_i64 } }), Ok(expected));
        for wrong in [rawdoc! { "a.b": 1.5 }, rawdoc! { "a.b": i64::MAX }, rawdoc! {}] {
            assert!(convert(&wrong).is_err());
        }
    }

    #[test]
    fn inferred_fields_are_sorted_and_mixed_arrays_are_strings() {
        let document = rawdoc! { "z": [1, "a"], "B": null, "_id": 1 };
        let schema = infer::schema(&document).expect("BSON");
        let mixed = Value::Array(vec![Value::text("1"), Value::text("a")]);
        let expected = Value::Struct(vec![Value::Int32(1), Value::Null, mixed]);
        assert_eq!(value(&schema, RawBsonRef::Document(&document), WRITER), Ok(expected));
    }
}
