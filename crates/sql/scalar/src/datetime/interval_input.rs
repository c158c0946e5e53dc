//! Reads intervals in PostgreSQL's, the SQL standard's and ISO 8601's notation.

use super::interval::Interval;
use super::tokens::{self, Invalid, Token};
use super::unit::Unit::{self, Days, Micros, Months};
use super::{DAY, HOUR, MINUTE, SECOND};
use crate::{Error, Result, Type, Value, code};

/// Reads `INTERVAL 'text' leading [TO last]`.
///
/// # Errors
/// The text is not an interval, or a field is not one of SQL's six.
pub fn interval_with_fields(text: &str, leading: &str, last: Option<&str>) -> Result<Value> {
    let name = last.unwrap_or(leading);
    let Some(unit @ (Micros(SECOND..) | Days(1) | Months(1 | 12))) = Unit::named(name) else {
        return Err(Error::new(code::SYNTAX_ERROR, format!("syntax error at or near \"{name}\"")));
    };
    let starts_at_minutes = last.is_some() && Unit::named(leading) == Some(Micros(MINUTE));
    let read = match text.strip_prefix('P') {
        Some(rest) => iso_8601(rest),
        None => verbose(&text.to_ascii_lowercase(), unit, starts_at_minutes),
    };
    let value = read.and_then(|interval| {
        interval.value().map_err(|_| Invalid::Field)?;
        let truncated = interval.truncated(unit).filter(|_| unit != Micros(SECOND));
        Ok(truncated.unwrap_or(interval).value()?)
    });
    value.map_err(|invalid| invalid.report(text, &Type::Interval))
}

/// Reads from the right, since a unit follows its number. `unit` is that of a last bare number.
fn verbose(text: &str, mut unit: Unit, starts_at_minutes: bool) -> Result<Interval, Invalid> {
    let (mut sum, mut seen, mut is_ago) = (Interval::default(), Vec::new(), false);
    for (token, text) in tokens::split(text)?.into_iter().rev() {
        let (sign, digits) = tokens::signed(text);
        let part = if text == "ago" {
            is_ago = true;
            continue;
        } else if token == Token::Word {
            unit = Unit::named(text).ok_or(Invalid::Syntax)?;
            continue;
        } else if text.contains(':') {
            let lacks_hours = starts_at_minutes && text.matches(':').count() == 1;
            let prefix = if lacks_hours { "0:" } else { "" };
            let (hours, minutes, micros) = tokens::clock(&format!("{prefix}{digits}"))?;
            seen.extend([1, 1000, SECOND, MINUTE].map(Micros));
            unit = Micros(HOUR);
            Interval::of_micros(
                i128::from(hours) * i128::from(HOUR) + i128::from(minutes * MINUTE + micros),
            )
        } else if let Some((years, months)) = digits.split_once('-') {
            unit = Months(1);
            if tokens::integer(years).and_then(|_| tokens::integer(months))? > 11 {
                return Err(Invalid::Field);
            }
            quantity(years, Months(12))?.plus(quantity(months, unit)?)
        } else {
            quantity(digits, unit)?
        };
        sum = sum.plus(if sign < 0 { part.negated() } else { part });
        seen.push(unit);
        if unit == Micros(HOUR) {
            unit = Days(1);
        }
    }
    if seen.is_empty() || (1..seen.len()).any(|index| seen[..index].contains(&seen[index])) {
        return Err(Invalid::Syntax);
    }
    Ok(if is_ago { sum.negated() } else { sum })
}

/// Reads what follows the `P` of `P1Y2M3DT4H5M6S`.
fn iso_8601(text: &str) -> Result<Interval, Invalid> {
    if text.is_empty() {
        return Err(Invalid::Syntax);
    }
    let (mut sum, mut is_time) = (Interval::default(), false);
    for field in text.split_inclusive(|c: char| c.is_ascii_uppercase()) {
        let unit = match (field.chars().next_back(), is_time) {
            _ if field == "T" => {
                is_time = true;
                continue;
            }
            (Some('Y'), false) => Months(12),
            (Some('M'), false) => Months(1),
            (Some('W'), false) => Days(7),
            (Some('D'), false) => Days(1),
            (Some('H'), true) => Micros(HOUR),
            (Some('M'), true) => Micros(MINUTE),
            (Some('S'), true) => Micros(SECOND),
            _ => return Err(Invalid::Syntax),
        };
        let (sign, digits) = tokens::signed(&field[..field.len() - 1]);
        let part = quantity(digits, unit)?;
        sum = sum.plus(if sign < 0 { part.negated() } else { part });
    }
    Ok(sum)
}

/// A fraction of a year is rounded to months, and any other to microseconds.
fn quantity(number: &str, unit: Unit) -> Result<Interval, Invalid> {
    let (whole, fraction) = tokens::decimal(number)?;
    if fraction > 1.0 {
        return Err(Invalid::Syntax);
    }
    let times = |size: i64| i128::from(whole) * i128::from(size);
    let micros = |micros: f64| micros as i128 + i128::from(micros.fract() > 0.5);
    let days = |days: f64| Interval {
        months: 0,
        days: days as i128,
        micros: micros(days.fract() * DAY as f64),
    };
    Ok(match unit {
        Micros(size) => Interval::of_micros(times(size) + micros(fraction * size as f64)),
        Days(size) => {
            Interval { months: 0, days: times(size), micros: 0 }.plus(days(fraction * size as f64))
        }
        Months(1) => Interval { months: times(1), ..days(fraction * 30.0) },
        Months(size @ 12..) => {
            let months = times(size) + (fraction * size as f64).round_ties_even() as i128;
            Interval { months, days: 0, micros: 0 }
        }
        _ => return Err(Invalid::Syntax),
    })
}
