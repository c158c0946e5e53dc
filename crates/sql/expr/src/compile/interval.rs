//! `INTERVAL '1 day'`. The dialect has no such type, so it can only be added to a time.

use jiff::{Span, Timestamp, tz::Offset};
use sql_syntax::Expr;
use sql_types::time::DAY_MS;
use sql_types::{SqlType, Value};

use super::Builder;
use crate::code::{Code, Node};
use crate::values::Content;
use crate::{Error, EvalError};

impl Builder<'_> {
    pub(super) fn shift(&mut self, time: &Expr, text: &str, is_back: bool) -> Result<Node, Error> {
        let span = if is_back { -parse(text)? } else { parse(text)? };
        let node = self.node(time)?;
        let (ty, unit_ms) = match node.ty {
            Some(SqlType::Timestamp) => (SqlType::Timestamp, 1),
            Some(SqlType::Date) => (SqlType::Timestamp, DAY_MS),
            Some(SqlType::Time) => (SqlType::Time, 1),
            _ => return Err(misplaced()),
        };
        let code = Code::new(move |frame| {
            let value = node.code.get(frame)?;
            if value.is_null() {
                return Ok(Value::Null);
            }
            let millis = add(value.long() * unit_ms, span)
                .map_err(|_| EvalError::new("The timestamp is out of range"))?;
            Ok(match *value {
                Value::Time(_) => Value::Time(millis.rem_euclid(DAY_MS) as i32),
                _ => Value::Timestamp(millis),
            })
        });
        Ok(Node::new(ty, code))
    }
}

fn add(millis: i64, span: Span) -> Result<i64, jiff::Error> {
    let time = Offset::UTC.to_datetime(Timestamp::from_millisecond(millis)?);
    Ok(Offset::UTC.to_timestamp(time.checked_add(span)?)?.as_millisecond())
}

fn parse(text: &str) -> Result<Span, Error> {
    let lower = text.trim().to_lowercase();
    // In standard SQL a sign belongs to its field; here it would apply to all of them.
    let numbers = lower.split(char::is_alphabetic).filter(|part| !part.trim().is_empty());
    let is_ambiguous = lower.starts_with('-') && numbers.count() > 1;
    let is_whole = |span: &Span| span.get_microseconds() % 1000 == 0 && span.get_nanoseconds() == 0;
    lower.parse().ok().filter(|span| !is_ambiguous && is_whole(span)).ok_or_else(|| {
        Error::new(format!(
            "Invalid INTERVAL '{text}': expected whole milliseconds, written as in '1 day 2 hours'."
        ))
    })
}

pub(super) fn misplaced() -> Error {
    Error::new(
        "An INTERVAL can only be added to or subtracted from a TIMESTAMP, DATE or TIME. Convert \
         milliseconds with FROM_UNIXTIME.",
    )
}
