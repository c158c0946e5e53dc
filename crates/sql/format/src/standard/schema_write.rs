//! Converts values to the data of a given schema. What the schema would change is rejected.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, Value as Data};
use convert::{JsonPayload, Payload};
use sql_scalar::{Datum, Field, Type};
use sql_types::{Decimal, Value};

use super::find_name;
use super::text::{self, INFINITY_DAYS, MINUS_INFINITY_DAYS, Unit};
use crate::debezium::types::{INFINITY_MICROS, MINUS_INFINITY_MICROS};
use crate::registry::infer::scale;
use crate::{Error, Result};

/// Every column needs a field. A field without a column gets its default.
pub(super) fn record(values: &[Value], columns: &[Field], schema: &Schema) -> Result<Data> {
    let fields = schema.fields();
    let mut members: Vec<_> =
        fields.iter().map(|it| it.schema.default.clone().unwrap_or(Data::Null)).collect();
    for (index, (Field { name, ty }, value)) in columns.iter().zip(values).enumerate() {
        let in_place = fields.get(index).filter(|field| *field.name == **name).map(|_| index);
        let at = in_place.or_else(|| find_name(fields.iter().map(|field| &*field.name), name));
        let at =
            at.ok_or_else(|| Error::invalid("the topic's schema has no such field").inside(name))?;
        members[at] = data(value, ty, &fields[at].schema).map_err(|error| error.inside(name))?;
    }
    Ok(Data::Struct(members))
}

pub(super) fn data(value: &Value, ty: &Type, schema: &Arc<Schema>) -> Result<Data> {
    let converted = match (value, ty, &schema.kind) {
        (Value::Null, ..) => Some(Data::Null),
        (Value::Array(items), Type::Array(ty), Kind::Array(item)) => Some(Data::Array(
            items.iter().map(|value| data(value, ty, item)).collect::<Result<_>>()?,
        )),
        (Value::Struct(values), Type::Record(fields), Kind::Struct(_)) => {
            Some(record(values, fields, schema)?)
        }
        (Value::Struct(parts), Type::Interval, Kind::String) => {
            Some(Data::text(iso_interval(parts)))
        }
        (.., Kind::String) => Some(Data::text(text::show(value, ty))),
        (Value::String(json), Type::Json | Type::Jsonb, _) => Some(
            JsonPayload::new(Arc::clone(schema)).read(&Bytes::copy_from_slice(json.as_bytes()))?,
        ),
        _ => scalar(value, ty, schema),
    };
    converted.ok_or_else(unfit)
}

pub(super) fn unfit() -> Error {
    Error::invalid("the topic's schema cannot hold this value")
}

fn scalar(value: &Value, ty: &Type, schema: &Schema) -> Option<Data> {
    let number = match (value, &schema.kind) {
        (Value::Boolean(value), Kind::Boolean) => return Some(Data::Boolean(*value)),
        (Value::Bytes(bytes), Kind::Bytes) => {
            return Some(Data::Bytes(Bytes::copy_from_slice(bytes)));
        }
        (Value::Double(number), Kind::Float32) => return Some(Data::Float32(*number as f32)),
        (Value::Double(number), Kind::Float64) => return Some(Data::Float64(*number)),
        (Value::Decimal(number), Kind::Float64) => return Some(Data::Float64(number.to_f64())),
        (Value::Decimal(number), Kind::Bytes) => {
            return Some(Data::Bytes(number.with_scale(scale(schema))?.to_bytes().into()));
        }
        (Value::Decimal(number), Kind::Struct(_)) => {
            return Some(Data::Struct(vec![
                Data::Int32(number.scale()),
                Data::Bytes(number.to_bytes().into()),
            ]));
        }
        (Value::Date(i32::MAX), _) => INFINITY_DAYS,
        (Value::Date(i32::MIN), _) => MINUS_INFINITY_DAYS,
        (Value::Bigint(micros), _) if text::is_time(ty) => match (*micros, Unit::of(schema)) {
            (i64::MAX, _) => INFINITY_MICROS,
            (i64::MIN, _) => MINUS_INFINITY_MICROS,
            (micros, Unit::Millis) => (micros % 1_000 == 0).then_some(micros / 1_000)?,
            (micros, Unit::Micros) => micros,
            (micros, Unit::Nanos) => micros.checked_mul(1_000)?,
        },
        (Value::Integer(_) | Value::Bigint(_) | Value::Date(_), _) => value.int(),
        _ => return None,
    };
    match schema.kind {
        Kind::Int8 => number.try_into().ok().map(Data::Int8),
        Kind::Int16 => number.try_into().ok().map(Data::Int16),
        Kind::Int32 => number.try_into().ok().map(Data::Int32),
        Kind::Int64 => Some(Data::Int64(number)),
        _ => None,
    }
}

/// Returns `P1Y2M3DT4H5M6.780000S`, the form of Debezium's intervals.
fn iso_interval(parts: &[Value]) -> String {
    let [months, days, micros] = [0, 1, 2].map(|at| parts.get(at).map_or(0, Datum::int));
    let (minutes, seconds) = (micros / 60_000_000, Decimal::new(micros % 60_000_000, 6).plain());
    format!("P{}Y{}M{days}DT{}H{}M{seconds}S", months / 12, months % 12, minutes / 60, minutes % 60)
}
