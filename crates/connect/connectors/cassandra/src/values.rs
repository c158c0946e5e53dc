//! Converts the values of records to the types of columns.

use connector::{Decimal, Kind, Schema, Value, logical};
use scylla::frame::response::result::{CollectionType, ColumnType, NativeType, UserDefinedType};
use scylla::value::{Counter, CqlDecimal, CqlTimeuuid, CqlValue, CqlVarint};

use crate::temporal;

const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// Returns `None` for null. `Err` says why the value does not fit.
pub(crate) fn convert(
    column: &ColumnType<'_>,
    value: &Value,
    schema: Option<&Schema>,
) -> Result<Option<CqlValue>, String> {
    match column {
        _ if value.is_null() => Ok(None),
        ColumnType::Native(native) => match scalar(native, value, schema) {
            Some(converted) => Ok(Some(converted)),
            None => unfit(&format!("a value of type {native:?}").to_lowercase(), value),
        },
        _ => compound(column, value, schema).map(Some),
    }
}

fn scalar(column: &NativeType, value: &Value, schema: Option<&Schema>) -> Option<CqlValue> {
    Some(match column {
        NativeType::Text => CqlValue::Text(plain(value, schema)?),
        NativeType::Ascii => CqlValue::Ascii(plain(value, schema).filter(|text| text.is_ascii())?),
        NativeType::TinyInt => CqlValue::TinyInt(integer(value, schema)?.try_into().ok()?),
        NativeType::SmallInt => CqlValue::SmallInt(integer(value, schema)?.try_into().ok()?),
        NativeType::Int => CqlValue::Int(integer(value, schema)?.try_into().ok()?),
        NativeType::BigInt => CqlValue::BigInt(integer(value, schema)?),
        NativeType::Counter => CqlValue::Counter(Counter(integer(value, schema)?)),
        NativeType::Varint => {
            let digits = number(value, schema)?.with_scale(0)?.to_bytes();
            CqlValue::Varint(CqlVarint::from_signed_bytes_be(digits))
        }
        NativeType::Decimal => {
            let number = number(value, schema)?;
            let (digits, scale) = (number.to_bytes(), number.scale());
            CqlValue::Decimal(CqlDecimal::from_signed_be_bytes_and_exponent(digits, scale))
        }
        NativeType::Double => CqlValue::Double(float(value, schema)?),
        NativeType::Float => {
            let wide = float(value, schema)?;
            let nearest = wide as f32;
            (nearest.is_finite() == wide.is_finite()).then_some(CqlValue::Float(nearest))?
        }
        NativeType::Boolean => CqlValue::Boolean(match value {
            Value::Boolean(value) => *value,
            _ => value.as_text()?.parse().ok()?,
        }),
        NativeType::Blob => match (value, part(value, schema, "wkb").0) {
            // Debezium's geometries are structs around their well-known binary form.
            (Value::Bytes(bytes), _) | (_, Value::Bytes(bytes)) => CqlValue::Blob(bytes.to_vec()),
            _ => return None,
        },
        NativeType::Uuid => CqlValue::Uuid(uuid(value)?.into()),
        NativeType::Timeuuid => {
            CqlValue::Timeuuid(uuid(value).filter(|uuid| uuid.as_bytes()[6] >> 4 == 1)?)
        }
        NativeType::Inet => CqlValue::Inet(value.as_text()?.parse().ok()?),
        NativeType::Timestamp => CqlValue::Timestamp(temporal::timestamp(value, schema)?),
        NativeType::Date => CqlValue::Date(temporal::date(value, schema)?),
        NativeType::Time => CqlValue::Time(temporal::time(value, schema)?),
        NativeType::Duration => CqlValue::Duration(temporal::duration(value, schema)?),
        _ => return None,
    })
}

fn unfit<T>(wanted: &str, value: &Value) -> Result<T, String> {
    let found = match value {
        Value::String(text) => {
            format!("the string {:?}", text.chars().take(50).collect::<String>())
        }
        Value::Array(values) => format!("a list of {} elements", values.len()),
        Value::Map(_) | Value::Struct(_) => "an object".to_owned(),
        Value::Bytes(_) => "bytes".to_owned(),
        other => format!("{other:?}"),
    };
    Err(format!("expected {wanted}, found {found}"))
}

/// The text of a single value.
fn plain(value: &Value, schema: Option<&Schema>) -> Option<String> {
    match value {
        Value::String(text) => Some(text.to_string()),
        Value::Boolean(value) => Some(value.to_string()),
        Value::Bytes(bytes) if !is(schema, logical::DECIMAL) => {
            String::from_utf8(bytes.to_vec()).ok()
        }
        _ => number(value, schema).map(|number| number.plain_if_short()),
    }
}

fn is(schema: Option<&Schema>, name: &str) -> bool {
    schema.is_some_and(|schema| schema.is(name))
}

/// Any number, exactly.
fn number(value: &Value, schema: Option<&Schema>) -> Option<Decimal> {
    match value {
        Value::String(text) | Value::Number(text) => text.trim().parse().ok(),
        Value::Float32(number) => number.to_string().parse().ok(),
        Value::Float64(number) => number.to_string().parse().ok(),
        Value::Bytes(bytes) if is(schema, logical::DECIMAL) => {
            Decimal::from_bytes(bytes, schema?.parameters.get("scale")?.parse().ok()?)
        }
        Value::Struct(_) if is(schema, VARIABLE_DECIMAL) => {
            let Value::Bytes(bytes) = part(value, schema, "value").0 else { return None };
            Decimal::from_bytes(
                bytes,
                part(value, schema, "scale").0.as_integer()?.try_into().ok()?,
            )
        }
        _ => value.as_integer()?.to_string().parse().ok(),
    }
}

fn integer(value: &Value, schema: Option<&Schema>) -> Option<i64> {
    value.as_integer().or_else(|| number(value, schema)?.to_i64())
}

fn float(value: &Value, schema: Option<&Schema>) -> Option<f64> {
    match value {
        Value::Float32(number) => Some((*number).into()),
        Value::Float64(number) => Some(*number),
        _ => number(value, schema)?.to_string().parse().ok().filter(|it: &f64| it.is_finite()),
    }
}

fn uuid(value: &Value) -> Option<CqlTimeuuid> {
    match value {
        Value::Bytes(bytes) => CqlTimeuuid::from_slice(bytes).ok(),
        _ => value.as_text()?.parse().ok(),
    }
}

/// Collections, vectors, tuples and user-defined types.
fn compound(
    column: &ColumnType<'_>,
    value: &Value,
    schema: Option<&Schema>,
) -> Result<CqlValue, String> {
    let (key_schema, inner) = match schema.map(|schema| &schema.kind) {
        Some(Kind::Array(inner)) => (None, Some(&**inner)),
        Some(Kind::Map(key, inner)) => (Some(&**key), Some(&**inner)),
        _ => (None, None),
    };
    let elements = |column: &ColumnType<'_>| match value {
        Value::Array(values) => values.iter().map(|value| element(column, value, inner)).collect(),
        _ => unfit::<Vec<CqlValue>>("a list", value),
    };
    match (column, value) {
        (ColumnType::Collection { typ: CollectionType::List(column), .. }, _) => {
            elements(column).map(CqlValue::List)
        }
        (ColumnType::Collection { typ: CollectionType::Set(column), .. }, _) => {
            elements(column).map(CqlValue::Set)
        }
        (ColumnType::Collection { typ: CollectionType::Map(keys, column), .. }, _) => {
            let mut pairs = Vec::new();
            match value {
                Value::Map(given) => {
                    for (key, value) in given {
                        pairs.push((
                            element(keys, key, key_schema)?,
                            element(column, value, inner)?,
                        ));
                    }
                }
                Value::Struct(values) => {
                    for (field, value) in schema.map_or(&[][..], Schema::fields).iter().zip(values)
                    {
                        let key = element(keys, &Value::String(field.name.clone()), None)?;
                        pairs.push((key, element(column, value, Some(&field.schema))?));
                    }
                }
                _ => return unfit("an object", value),
            }
            Ok(CqlValue::Map(pairs))
        }
        (ColumnType::Vector { typ, dimensions }, Value::Array(values))
            if values.len() == usize::from(*dimensions) =>
        {
            elements(typ).map(CqlValue::Vector)
        }
        (ColumnType::Tuple(columns), Value::Array(values)) if columns.len() == values.len() => {
            let parts = columns.iter().zip(values).map(|(of, value)| convert(of, value, inner));
            parts.collect::<Result<_, _>>().map(CqlValue::Tuple)
        }
        (ColumnType::UserDefinedType { definition, .. }, Value::Map(_) | Value::Struct(_)) => {
            user_defined(definition, value, schema)
        }
        (ColumnType::UserDefinedType { .. }, _) => unfit("an object", value),
        _ => unfit("a list of the column's length", value),
    }
}

fn element(
    column: &ColumnType<'_>,
    value: &Value,
    schema: Option<&Schema>,
) -> Result<CqlValue, String> {
    convert(column, value, schema)?.ok_or_else(|| "a collection cannot contain null".to_owned())
}

fn user_defined(
    definition: &UserDefinedType<'_>,
    value: &Value,
    schema: Option<&Schema>,
) -> Result<CqlValue, String> {
    let mut fields = Vec::new();
    for (name, column) in &definition.field_types {
        let (value, schema) = part(value, schema, name);
        let converted = convert(column, value, schema).map_err(|why| format!("{name}: {why}"))?;
        fields.push((name.to_string(), converted));
    }
    let (keyspace, name) = (definition.keyspace.to_string(), definition.name.to_string());
    Ok(CqlValue::UserDefinedType { keyspace, name, fields })
}

/// Finds a field of an object; null if there is none.
fn part<'a>(
    value: &'a Value,
    schema: Option<&'a Schema>,
    name: &str,
) -> (&'a Value, Option<&'a Schema>) {
    let found = match value {
        Value::Struct(values) => schema
            .and_then(|schema| schema.field(name))
            .and_then(|(place, field)| Some((values.get(place)?, Some(&*field.schema)))),
        Value::Map(pairs) => {
            let pair = pairs.iter().find(|(key, _)| key.as_text() == Some(name));
            pair.map(|(_, value)| (value, None))
        }
        _ => None,
    };
    found.unwrap_or((&Value::Null, None))
}

#[cfg(test)]
mod tests {
    use scylla::value::{CqlDate, CqlDuration, CqlTime, CqlTimestamp};

    use super::*;

    fn converted(column: NativeType, value: &Value, name: &str) -> Result<CqlValue, String> {
        let schema = Schema::new(Kind::Int64).named(format!("io.debezium.time.{name}"));
        element(&ColumnType::Native(column), value, Some(&schema))
    }

    fn decimal(digits: u8, scale: i32) -> CqlValue {
        CqlValue::Decimal(CqlDecimal::from_signed_be_bytes_and_exponent(vec![digits], scale))
    }

    #[test]
    fn values_get_the_type_of_their_column() {
        let second = || CqlValue::Timestamp(CqlTimestamp(1_000));
        let cases = [
            (NativeType::Int, Value::Int64(-2), CqlValue::Int(-2)),
            (NativeType::SmallInt, Value::text("300"), CqlValue::SmallInt(300)),
            (NativeType::TinyInt, Value::Float64(5.0), CqlValue::TinyInt(5)),
            (NativeType::Text, Value::Float64(1.5), CqlValue::Text("1.5".to_owned())),
            (NativeType::Decimal, Value::text("-1.28"), decimal(0x80, 2)),
            (NativeType::Date, Value::text("1970-01-02"), CqlValue::Date(CqlDate(0x8000_0001))),
            (NativeType::Date, Value::Int32(-1), CqlValue::Date(CqlDate(0x7fff_ffff))),
            (NativeType::Time, Value::text("00:00:01"), CqlValue::Time(CqlTime(1_000_000_000))),
            (NativeType::Timestamp, Value::text("1970-01-01T00:00:01Z"), second()),
            (NativeType::Timestamp, Value::text("1970-01-01 00:00:01"), second()),
            (NativeType::Timestamp, Value::Int64(1_000), second()),
            (NativeType::Inet, Value::text("10.0.0.1"), CqlValue::Inet([10, 0, 0, 1].into())),
        ];
        for (column, value, wanted) in cases {
            assert_eq!(converted(column, &value, ""), Ok(wanted), "{value:?}");
        }
    }

    #[test]
    fn logical_types_keep_their_unit() {
        let at = |ms| CqlValue::Timestamp(CqlTimestamp(ms));
        let day = |days: u32| CqlValue::Date(CqlDate((1 << 31) + days));
        let time = |nanos| CqlValue::Time(CqlTime(nanos));
        let span = |months, days, nanoseconds| {
            CqlValue::Duration(CqlDuration { months, days, nanoseconds })
        };
        let cases = [
            (NativeType::Timestamp, "MicroTimestamp", Value::Int64(-1), at(-1)),
            (NativeType::Timestamp, "NanoTimestamp", Value::Int64(2_000_000), at(2)),
            (NativeType::Timestamp, "Date", Value::Int32(1), at(86_400_000)),
            (NativeType::Date, "Timestamp", Value::Int64(86_400_001), day(1)),
            (NativeType::Date, "IsoDate", Value::text("1970-01-03Z"), day(2)),
            (NativeType::Time, "Time", Value::Int32(1), time(1_000_000)),
            (NativeType::Time, "MicroTime", Value::Int64(1), time(1_000)),
            (NativeType::Time, "ZonedTime", Value::text("00:00:00.5Z"), time(500_000_000)),
            (NativeType::Duration, "MicroDuration", Value::Int64(3), span(0, 0, 3_000)),
            (
                NativeType::Duration,
                "Interval",
                Value::text("P1Y2M3DT0H0M0.5S"),
                span(14, 3, 500_000_000),
            ),
            (
                NativeType::Duration,
                "Interval",
                Value::text("P0Y-2M0DT0H0M-1S"),
                span(-2, 0, -1_000_000_000),
            ),
        ];
        for (column, name, value, wanted) in cases {
            assert_eq!(converted(column, &value, name), Ok(wanted), "{name}");
        }
        let fields = [("scale", Schema::new(Kind::Int32)), ("value", Schema::new(Kind::Bytes))];
        let schema = Schema::of_fields(fields).named(VARIABLE_DECIMAL);
        let value = Value::Struct(vec![Value::Int32(2), Value::Bytes(vec![125].into())]);
        assert_eq!(scalar(&NativeType::Decimal, &value, Some(&schema)), Some(decimal(125, 2)));
    }

    #[test]
    fn values_that_do_not_fit_are_rejected() {
        let error = converted(NativeType::BigInt, &Value::text("seven"), "").unwrap_err();
        assert_eq!(error, "expected a value of type bigint, found the string \"seven\"");
        let cases = [
            (NativeType::Int, "", Value::Int64(1 << 40)),
            (NativeType::Float, "", Value::Float64(1e300)),
            (NativeType::Boolean, "", Value::Int8(1)),
            (NativeType::Ascii, "", Value::text("ä")),
            (NativeType::Uuid, "", Value::text("ä0112233-4455-6677-8899-aabbccddee")),
            (NativeType::Timeuuid, "", Value::text("00112233-4455-6677-8899-aabbccddeeff")),
            (NativeType::Blob, "", Value::text("x")),
            (NativeType::Time, "MicroTime", Value::Int64(86_400_000_000)),
            (NativeType::Timestamp, "MicroTime", Value::Int64(1)),
            (NativeType::Duration, "Interval", Value::text("P0Y1M-2DT0H0M0S")),
        ];
        for (column, name, value) in cases {
            assert!(converted(column, &value, name).is_err(), "{value:?}");
        }
    }
}
