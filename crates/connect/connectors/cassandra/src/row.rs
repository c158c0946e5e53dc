//! Binds the parts of a record to a statement.

use connector::debezium::is_unavailable;
use connector::{Data, Distortion, Errors, Refused, Schema, SinkRecord, Value};
use env::Env;
use scylla::statement::prepared::PreparedStatement;
use scylla::value::{CqlValue, MaybeUnset};

use crate::mapping::Origin;
use crate::session::{TIMESTAMP, TTL, Values, Writer, origin};
use crate::table::Table;
use crate::temporal;
use crate::values::convert;

/// From 1582-10-15, where the times of UUIDs begin, to 1970, in steps of 100 nanoseconds.
const GREGORIAN: i64 = 0x01B2_1DD2_1381_4000;

/// Chooses the statement for a record, and returns its values. `at` is the time of the write unless the
/// mapping has another.
pub(crate) fn bind<'a>(
    env: &Env,
    errors: &dyn Errors,
    table: &Table,
    writer: &'a Writer,
    record: &SinkRecord,
    at: i64,
) -> Result<(&'a PreparedStatement, Values), Refused> {
    let has_values = || {
        let others = table.mapping.iter().filter(|mapped| !writer.key.contains(&mapped.column));
        let mut values = others.map(|mapped| value(record, &mapped.origin));
        values.any(|value| !matches!(value, Ok((Value::Null, _))))
    };
    let statement = match &writer.delete {
        Some(delete) if !has_values() => delete,
        _ => &writer.insert,
    };
    let mut bound = Values::new();
    for variable in statement.get_variable_col_specs().iter() {
        let name = variable.name();
        let wrong = |why: String| Refused(format!("column {name}: {why}"));
        let converted = match (name, origin(table, name)) {
            (TIMESTAMP, _) => {
                Ok(Some(CqlValue::BigInt(written_at(table, record, at).map_err(wrong)?)))
            }
            (TTL, _) => lifetime(table, record),
            (_, Some(Origin::Now)) => {
                convert(variable.typ(), &Value::Bytes(new_uuid(env).into()), None)
            }
            // The cell keeps the TOAST value that an update has not changed.
            (_, Some(origin @ Origin::Value(Some(_))))
                if !writer.key.contains(name)
                    && value(record, origin).is_ok_and(|(value, _)| is_unavailable(value)) =>
            {
                bound.push(MaybeUnset::Unset);
                continue;
            }
            (_, Some(origin)) => value(record, origin).and_then(|(value, schema)| {
                if temporal::is_cut_off(variable.typ(), value, schema) {
                    let subject = format!("{}:{name}", table.topic);
                    let cause = format!("the type of {name} would cut off the end of a time");
                    let accepted = errors.distort(Distortion::Rounding, &subject, &cause);
                    accepted.map_err(|stop| stop.to_string())?;
                }
                convert(variable.typ(), value, schema)
            }),
            (_, None) => Ok(None),
        };
        bound.push(match converted.map_err(wrong)? {
            None if writer.key.contains(name) => {
                return Err(wrong("a primary key column cannot be null".to_owned()));
            }
            None if table.null_is_unset || name == TTL => MaybeUnset::Unset,
            converted => MaybeUnset::Set(converted),
        });
    }
    Ok((statement, bound))
}

/// Finds a part of a record. A record without a value has no fields either, so they are null.
fn value<'a>(
    record: &'a SinkRecord,
    origin: &Origin,
) -> Result<(&'a Value, Option<&'a Schema>), String> {
    let whole = |data: &'a Data| Ok((&data.value, data.schema.as_deref()));
    let field = |data: &'a Data, name: &str, part: &str| match data.field(name) {
        Some((value, schema)) => Ok((value, schema.map(|schema| &**schema))),
        None if data.value.is_null() => Ok((&Value::Null, None)),
        None => match &data.value {
            Value::Map(_) | Value::Struct(_) => {
                Err(format!("the record's {part} has no field {name}"))
            }
            _ => Err(format!(
                "the record {part} is not a struct or map; set {part}.converter to JsonConverter \
                 or another converter that matches its format"
            )),
        },
    };
    let record = &record.record;
    match origin {
        Origin::Key(None) => whole(&record.key),
        Origin::Value(None) => whole(&record.value),
        Origin::Key(Some(name)) => field(&record.key, name, "key"),
        Origin::Value(Some(name)) => field(&record.value, name, "value"),
        Origin::Header(name) => {
            let header = record.headers.iter().rev().find(|header| *header.name == **name);
            header.map_or(Ok((&Value::Null, None)), |header| whole(&header.data))
        }
        Origin::Now => Ok((&Value::Boolean(true), None)),
    }
}

/// The time of the write in microseconds.
fn written_at(table: &Table, record: &SinkRecord, at: i64) -> Result<i64, String> {
    let Some(origin) = origin(table, TIMESTAMP) else { return Ok(at) };
    let (value, schema) = value(record, origin)?;
    match value.as_integer() {
        Some(number) => Ok(temporal::epoch_micros(number, schema)
            .unwrap_or_else(|| table.timestamp_micros(number))),
        // A tombstone has no fields.
        None if value.is_null() => Ok(at),
        None => Err("__timestamp must be an integer".to_owned()),
    }
}

fn lifetime(table: &Table, record: &SinkRecord) -> Result<Option<CqlValue>, String> {
    let seconds = match origin(table, TTL) {
        Some(origin) => match value(record, origin)? {
            (Value::Null, _) => return Ok(None),
            (value, _) => match value.as_integer() {
                Some(number) => table.ttl_seconds(number),
                None => return Err("__ttl must be an integer".to_owned()),
            },
        },
        None => table.ttl.unwrap_or_default(),
    };
    let seconds = i32::try_from(seconds).map_err(|_| "__ttl is too large".to_owned())?;
    Ok(Some(CqlValue::Int(seconds)))
}

/// A UUID with the time in it (version 1), as Cassandra's `now()`.
fn new_uuid(env: &Env) -> Vec<u8> {
    let mut random = [0; 10];
    env.random().fill(&mut random);
    // The clock has milliseconds; what is below them is random.
    let below = i64::from(u16::from_be_bytes([random[8], random[9]]) % 10_000);
    let ticks = env.clock().wall_ms() * 10_000 + GREGORIAN + below;
    let [high0, high1, mid0, mid1, low0, low1, low2, low3] = ticks.to_be_bytes();
    let mut uuid = vec![low0, low1, low2, low3, mid0, mid1, (high0 & 0x0F) | 0x10, high1];
    uuid.extend(&random[..8]);
    uuid[8] = (uuid[8] & 0x3F) | 0x80;
    // An address that no network card has.
    uuid[10] |= 1;
    uuid
}
