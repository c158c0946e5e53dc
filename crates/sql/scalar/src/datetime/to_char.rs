//! `to_char` of timestamps and intervals.

use std::fmt::Write;

use super::civil::{Civil, MONTHS, WEEKDAYS, period};
use super::interval::Interval;
use super::template::{self, Field, Node};
use super::{DATE_MIN, HOUR, MINUTE, SECOND, infinity, zones};
use crate::text::template::{push_ordinal, roman};
use crate::{Call, Datum, Error, Result, Type, Value, code};

pub(super) fn to_char(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (value, ty) = (&args[0], &call.args[0].ty);
    if args[1].text().is_empty() || infinity(value).is_some() {
        return Ok(Value::Null);
    }
    let (zone, is_interval) = (zones::of(ty, call.env), *ty == Type::Interval);
    let civil = if is_interval {
        let Interval { months, days, micros } = Interval::of(value);
        let (year, month, day) = (months as i64 / 12, months as i64 % 12, days as i64);
        Civil {
            days: calendar::days(year, month, day),
            year,
            month,
            day,
            time: micros as i64,
            offset: 0,
        }
    } else {
        Civil::of(value.int(), zone)
    };
    let mut out = String::new();
    for node in template::parse(args[1].text())? {
        let field = match node {
            Node::Field(field) => field,
            Node::Literal { letter, .. } => {
                out.push(letter);
                continue;
            }
        };
        if let Some((number, width)) = number(field.name, &civil, is_interval) {
            let is_fraction = matches!(field.name, "MS" | "US") || field.name.starts_with("FF");
            let sign = number < 0 && !is_fraction && !field.name.starts_with('D');
            let width =
                if field.is_compact && !is_fraction { 0 } else { width + usize::from(sign) };
            let _ = write!(out, "{number:0width$}");
            if !field.ordinal.is_empty() {
                push_ordinal(&number.to_string(), field.ordinal == "th", &mut out);
            }
            continue;
        }
        let text = match field.name {
            "TZ" if !is_interval => {
                zone.map(|zone| zones::abbreviation(value.int(), zone)).unwrap_or_default()
            }
            _ => word(field, &civil, is_interval)?,
        };
        out += &match field.name {
            _ if field.is_lower_case => text.to_ascii_lowercase(),
            "Month" | "Mon" | "Day" | "Dy" => text,
            _ => text.to_ascii_uppercase(),
        };
    }
    Ok(Value::string(out))
}

/// Returns a numeric field and its width.
fn number(name: &str, civil: &Civil, is_interval: bool) -> Option<(i64, usize)> {
    let time = civil.time;
    let year = |year: i64| {
        let year = if is_interval { year } else { period(year, 1).abs() };
        (if name.len() < 4 { year % 10_i64.pow(name.len() as u32) } else { year }, name.len())
    };
    let fraction =
        |digits: u8| (time % SECOND / 10_i64.pow(6 - u32::from(digits)), usize::from(digits));
    let day_of_year = || {
        if is_interval {
            (civil.year * 12 + civil.month) * 30 + civil.day
        } else {
            civil.day_of_year()
        }
    };
    Some(match name {
        "YYYY" | "YYY" | "YY" | "Y" => year(civil.year),
        "IYYY" | "IYY" | "IY" | "I" => year(civil.iso_week().0),
        "MM" => (civil.month, 2),
        "DD" => (civil.day, 2),
        "HH24" => (time / HOUR, 2),
        "HH" | "HH12" => (if time / HOUR % 12 == 0 { 12 } else { time / HOUR % 12 }, 2),
        "MI" => (time / MINUTE % 60, 2),
        "SS" => (time / SECOND % 60, 2),
        "SSSS" | "SSSSS" => (time / SECOND, 1),
        "MS" => fraction(3),
        "US" => fraction(6),
        "DDD" => (day_of_year(), 3),
        "IDDD" => ((civil.iso_week().1 - 1) * 7 + civil.iso_weekday(), 3),
        "D" if !is_interval => (civil.iso_weekday() % 7 + 1, 1),
        "ID" if !is_interval => (civil.iso_weekday(), 1),
        "W" => ((civil.day - 1) / 7 + 1, 1),
        "WW" => ((day_of_year() - 1) / 7 + 1, 2),
        "IW" => (civil.iso_week().1, 2),
        "Q" if civil.month != 0 => ((civil.month - 1) / 3 + 1, 1),
        "CC" => (if is_interval { civil.year / 100 } else { period(civil.year, 100) }, 2),
        "J" => (civil.days - DATE_MIN, 1),
        _ => fraction(name.strip_prefix("FF")?.parse().ok()?),
    })
}

fn word(field: Field, civil: &Civil, is_interval: bool) -> Result<String> {
    let width = |width: usize| if field.is_compact { 0 } else { width };
    let month = MONTHS[(civil.month - 1).rem_euclid(12) as usize];
    let weekday = WEEKDAYS[civil.iso_weekday() as usize % 7];
    let dotted =
        |word: &str| if field.name.contains('.') { word.to_owned() } else { word.replace('.', "") };
    let sign = if civil.offset < 0 { '-' } else { '+' };
    let (hours, minutes) = (civil.offset.abs() / HOUR, civil.offset.abs() / MINUTE % 60);
    let year = if is_interval { civil.year } else { period(civil.year, 1).abs() };
    Ok(match field.name {
        "FX" | "Q" => String::new(),
        "AM" | "PM" | "A.M." | "P.M." => {
            dotted(if civil.time / HOUR % 24 >= 12 { "P.M." } else { "A.M." })
        }
        "Y,YYY" => format!("{},{:03}", year / 1000, year % 1000),
        "RM" if is_interval => return Err(Error::unsupported("\"RM\" for an interval")),
        _ if is_interval => {
            let error = Error::new(
                code::INVALID_DATETIME_FORMAT,
                "invalid format specification for an interval value",
            );
            return Err(error.with_hint("Intervals are not tied to specific calendar dates."));
        }
        "MONTH" | "Month" => format!("{month:0$}", width(9)),
        "MON" | "Mon" => month[..3].to_owned(),
        "DAY" | "Day" => format!("{weekday:0$}", width(9)),
        "DY" | "Dy" => weekday[..3].to_owned(),
        "RM" => format!("{:1$}", roman(civil.month), width(4)),
        "TZH" => format!("{sign}{hours:02}"),
        "TZM" => format!("{minutes:02}"),
        "OF" if minutes == 0 => format!("{sign}{hours:00$}", width(2)),
        "OF" => format!("{sign}{hours:00$}:{minutes:02}", width(2)),
        _ => dotted(if civil.year <= 0 { "B.C." } else { "A.D." }),
    })
}
