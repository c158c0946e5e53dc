//! Reads JSON by the types of the columns. What no column wants is only skipped.

use base64::Engine as _;
use schema::json::Reader;
use sql_scalar::{Field, Type};
use sql_types::{Decimal, SmolStr, Value};

use super::member_order::MemberOrder;
use super::text::{self, Unit, invalid};
use super::{Convention, EpochUnit, OtherMembers, find_name, ksql_type};
use crate::json::{items, members, parse, string};
use crate::number::{BASE64, parse_decimal, unread, unscaled_decimal};
use crate::{Error, Result, debezium};

const NOT_BIGINT: &str = "the value is not valid for type bigint; declare the column as numeric, \
                          or if its type was inferred, create the view again";

/// The fields of a record, and where their values go.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) fields: &'a [Field],
    /// The position in the row of each field that is wanted. `None` wants all, in their order.
    pub(super) slots: Option<&'a [Option<usize>]>,
    /// Every part of a key needs a column, or different rows would become one.
    pub(super) is_key: bool,
    pub(super) unit: Option<EpochUnit>,
}

impl<'a> Target<'a> {
    pub(super) fn all(fields: &'a [Field]) -> Self {
        Target { fields, slots: None, is_key: false, unit: None }
    }

    pub(super) fn slot(self, field: usize) -> Option<usize> {
        self.slots.map_or(Some(field), |slots| slots[field])
    }

    pub(super) fn find(self, name: &str) -> Option<usize> {
        find_name(self.fields.iter().map(|field| field.name.as_str()), name)
    }
}

/// Returns how many of the members were wanted.
pub(super) fn object(
    json: &str,
    target: Target<'_>,
    order: &MemberOrder,
    convention: Convention,
    others: OtherMembers,
    row: &mut [Value],
) -> Result<usize> {
    let syntax = |error| topic_rows::json::invalid(error, json);
    let mut rest = others.collector(target);
    let mut reader = Reader::new(json);
    reader.begin_object().map_err(syntax)?;
    // One more than the position of the last member's field.
    let mut after = 0;
    let mut wanted = 0;
    loop {
        let predicted = order.predict(after).filter(|at| reader.take_key(&target.fields[*at].name));
        let (at, is_exact) = if let Some(at) = predicted {
            (at, true)
        } else {
            let Some(name) = reader.next_key().map_err(syntax)? else { break };
            let name: &str = &name;
            let is_next = target.fields.get(after).is_some_and(|field| field.name == name);
            let found = is_next.then_some(after).or_else(|| target.find(name));
            let Some(at) = found.filter(|at| Some(*at) != others.field) else {
                let raw = reader.raw().map_err(syntax)?;
                if target.is_key {
                    return Err(unread(name));
                }
                rest.add(name, raw)?;
                continue;
            };
            let is_exact = target.fields[at].name == name;
            if is_exact {
                order.learn(after, at, name);
            }
            (at, is_exact)
        };
        after = at + 1;
        let Some(slot) = target.slot(at).filter(|slot| is_exact || row[*slot].is_null()) else {
            reader.skip().map_err(syntax)?;
            continue;
        };
        let field = &target.fields[at];
        row[slot] = match usual(&mut reader, &field.ty) {
            Some(value) => value,
            None => {
                let raw = reader.raw().map_err(syntax)?;
                let read = match (&field.ty, convention) {
                    (Type::Jsonb, Convention::Own) => text::parse(raw, &field.ty),
                    _ => value(raw, &field.ty, convention, target.unit),
                };
                read.map_err(|error| error.inside(&field.name))?
            }
        };
        wanted += 1;
    }
    reader.finish().map_err(syntax)?;
    rest.finish(row)?;
    Ok(wanted)
}

/// Takes a value that needs no conversion in one pass, and nothing otherwise.
#[inline]
fn usual(reader: &mut Reader<'_>, ty: &Type) -> Option<Value> {
    match ty {
        Type::Text => reader.plain_text().map(|text| Value::String(SmolStr::new(text))),
        Type::Int8 => reader.integer().map(Value::Bigint),
        _ => None,
    }
}

/// Converts `raw`, which is one valid JSON value without white space around it.
pub(super) fn value(
    raw: &str,
    ty: &Type,
    convention: Convention,
    unit: Option<EpochUnit>,
) -> Result<Value> {
    let is_debezium = convention == Convention::Debezium;
    match (raw.bytes().next().unwrap_or(b'n'), ty) {
        (b'n', _) => Ok(Value::Null),
        (b'"', Type::Json | Type::Jsonb) if is_debezium || convention == Convention::Own => {
            text::parse(&string(raw)?, ty)
        }
        (_, Type::Json | Type::Jsonb) => text::parse(raw, ty),
        (b'"', Type::Bytea) => BASE64
            .decode(&*string(raw)?)
            .map(|bytes| Value::Bytes(bytes.into()))
            .map_err(|_| invalid(ty)),
        (b'"', Type::Numeric(Some(_))) if is_debezium => {
            debezium::plain::value(raw, &ksql_type(ty))
        }
        (b'"', _) => text::parse(&string(raw)?, ty),
        (first @ (b't' | b'f'), Type::Bool) => Ok(Value::Boolean(first == b't')),
        (b'[', Type::Array(item)) => items(raw)?
            .into_iter()
            .map(|raw| value(raw, item, convention, unit))
            .collect::<Result<_>>()
            .map(Value::Array),
        (b'{', Type::Record(fields)) => {
            let mut values = vec![Value::Null; fields.len()];
            let target = Target { unit, ..Target::all(fields) };
            let order = &MemberOrder::default();
            object(raw, target, order, convention, OtherMembers::default(), &mut values)?;
            Ok(Value::Struct(values.into()))
        }
        (b'{', Type::Numeric(_)) if is_debezium => {
            let [scale, unscaled] =
                members(raw, ["scale", "value"])?.map(Option::unwrap_or_default);
            let bytes = BASE64.decode(&*string(unscaled)?).map_err(|_| invalid(ty))?;
            text::from_decimal(
                unscaled_decimal(&bytes, parse(scale)?).ok_or_else(|| invalid(ty))?,
                ty,
            )
        }
        (b'-' | b'0'..=b'9', _) => match (unit, ty) {
            (Some(unit), Type::Timestamp(_) | Type::Timestamptz(_)) => unit.read(raw, ty),
            _ => number(raw, ty, is_debezium),
        },
        _ if ty.is_string() => text::parse(raw, ty),
        _ => Err(invalid(ty)),
    }
}

fn number(raw: &str, ty: &Type, is_debezium: bool) -> Result<Value> {
    let common = match ty {
        Type::Int8 => raw.parse().ok().map(Value::Bigint),
        Type::Int4 => raw.parse().ok().map(Value::Integer),
        Type::Numeric(None) => raw.parse().ok().map(|it: i64| Value::decimal(Decimal::new(it, 0))),
        Type::Float8 => raw.parse().ok().filter(|it: &f64| it.is_normal()).map(Value::Double),
        _ => None,
    };
    if let Some(value) = common {
        return Ok(value);
    }
    match ty {
        Type::Int2 | Type::Int4 | Type::Int8 | Type::Bytea => {}
        Type::Interval if is_debezium => {}
        _ if text::is_time(ty) => {}
        _ => return text::parse(raw, ty),
    }
    let whole = || parse_decimal(raw)?.to_i64();
    let number = raw.parse().ok().or_else(whole).ok_or_else(|| match ty {
        Type::Int8 if !is_debezium => Error::invalid(NOT_BIGINT),
        _ => invalid(ty),
    })?;
    without_unit(number, ty, is_debezium)
}

/// Reads an integer that has no logical type. Applications write times in milliseconds, and Debezium
/// in a unit that depends on the column's precision.
pub(super) fn without_unit(number: i64, ty: &Type, is_debezium: bool) -> Result<Value> {
    let unit = match ty {
        _ if !is_debezium => Unit::Millis,
        Type::Time(Some(..=3)) | Type::Timestamp(Some(..=3)) => Unit::Millis,
        Type::Time(None) | Type::Timestamp(None) | Type::Timestamptz(_) => {
            debezium::types::time_without_unit(number, &ksql_type(ty)).map(|_| Unit::Micros)?
        }
        _ => Unit::Micros,
    };
    text::from_integer(number, unit, ty)
}
