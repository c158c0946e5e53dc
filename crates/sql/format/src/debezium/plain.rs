//! Change events as JSON without a schema, which only the columns' types can interpret.

use base64::Engine as _;
use sql_types::{SqlType, Value};
use topic_rows::debezium::{Changes, json_row, no_row};

use super::read::{Target, missing_column};
use super::{has_all_columns, types};
use crate::number::{BASE64, from_decimal, parse_decimal, unread, unscaled_decimal};
use crate::{Error, Result, Strictness, json};

/// Returns the JSON object with the columns of a key or a value; `None` for a delete.
///
/// # Errors
/// It is not a change event of a row.
pub fn plain_row(json: &str, is_value: bool) -> Result<Option<&str>> {
    match json {
        "null" => Ok(None),
        _ if is_value => json_row(json, Changes::All),
        _ => json.starts_with('{').then_some(Some(json)).ok_or_else(no_row),
    }
}

pub(super) fn read(target: Target<'_>, event: &str, row: &mut [Value]) -> Result<bool> {
    let Some(object) = plain_row(event, target.is_value)? else { return Ok(false) };
    let mut count = 0;
    json::each_member(object, &mut |name, raw| {
        let find = |name: &str| target.wanted.iter().find(|&&at| target.columns[at].name == name);
        match find(name).or_else(|| find(&name.to_uppercase())) {
            Some(&at) => {
                count += 1;
                let column = &target.columns[at];
                row[at] = value(raw, &column.ty).map_err(|error| error.inside(&column.name))?;
            }
            None if target.is_value => {}
            None => return Err(unread(name)),
        }
        Ok(())
    })?;
    if target.needs_columns && count < target.wanted.len() && has_all_columns(event) {
        require_columns(target, object)?;
    }
    Ok(true)
}

#[cold]
fn require_columns(target: Target<'_>, object: &str) -> Result<()> {
    let mut missing = Vec::from_iter(target.wanted.iter().map(|&at| &target.columns[at]));
    json::each_member(object, &mut |name, _| {
        let upper = name.to_uppercase();
        missing.retain(|it| it.name != name && it.name != upper);
        Ok(())
    })?;
    missing.first().map_or(Ok(()), |column| Err(missing_column(column)))
}

pub(crate) fn value(raw: &str, ty: &SqlType) -> Result<Value> {
    match (raw.bytes().next(), ty) {
        (Some(b'['), SqlType::Array(item)) => {
            let items = json::items(raw)?.into_iter().map(|raw| value(raw, item));
            items.collect::<Result<_>>().map(Value::Array)
        }
        (Some(b'{'), SqlType::Decimal { .. } | SqlType::Double) => {
            let [scale, unscaled] =
                json::members(raw, ["scale", "value"])?.map(Option::unwrap_or_default);
            decimal(&json::string(unscaled)?, json::parse(scale)?, ty)
        }
        (Some(b'"'), SqlType::Decimal { scale, .. }) => {
            let text = json::string(raw)?;
            if !text.len().is_multiple_of(4) || text.contains(['.', '-']) {
                return from_decimal(&parse_decimal(&text).ok_or_else(invalid_decimal)?, ty);
            }
            if text.bytes().all(|byte| byte.is_ascii_digit()) {
                return Err(Error::invalid(
                    "the text can be a number or base64; set decimal.handling.mode=precise in the connector, and decimal.format=NUMERIC in its converter",
                ));
            }
            decimal(&text, scale.cast_signed(), ty)
        }
        (Some(b'"'), _) if ty.is_time() => types::time_of_text(&json::string(raw)?, ty),
        (Some(b'"'), _) => json::value(raw, ty, Strictness::Lenient),
        (Some(b'-' | b'0'..=b'9'), SqlType::Time | SqlType::Timestamp) => {
            types::time_without_unit(json::parse(raw)?, ty)
        }
        _ => json::value(raw, ty, Strictness::Exact),
    }
}

fn decimal(base64: &str, scale: i32, ty: &SqlType) -> Result<Value> {
    let number = BASE64.decode(base64).ok().and_then(|bytes| unscaled_decimal(&bytes, scale));
    from_decimal(&number.ok_or_else(invalid_decimal)?, ty)
}

fn invalid_decimal() -> Error {
    Error::invalid("the decimal is invalid")
}
