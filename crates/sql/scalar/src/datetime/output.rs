//! The text of dates, times and intervals.

use std::fmt::Write;

use super::civil::{Civil, period};
use super::interval::Interval;
use super::{SECOND, infinity, zones};
use crate::{Datum, Env, Type, Value};

pub(crate) fn write(value: &Value, ty: &Type, env: &Env, out: &mut String) {
    match ty {
        Type::Interval => write_interval(Interval::of(value), out),
        Type::Time(_) => write_clock(value.int().unsigned_abs(), out),
        _ => write_timestamp(value, ty, env, ' ', out),
    }
}

/// Writes a timestamp as it appears in JSON.
pub(crate) fn write_iso_8601(value: &Value, ty: &Type, env: &Env, out: &mut String) {
    write_timestamp(value, ty, env, 'T', out);
}

fn write_timestamp(value: &Value, ty: &Type, env: &Env, separator: char, out: &mut String) {
    if let Some(sign) = infinity(value) {
        return out.push_str(if sign < 0 { "-infinity" } else { "infinity" });
    }
    let zone = zones::of(ty, env);
    let civil =
        if *ty == Type::Date { Civil::of_date(value.int()) } else { Civil::of(value.int(), zone) };
    let _ = write!(out, "{:04}-{:02}-{:02}", period(civil.year, 1).abs(), civil.month, civil.day);
    if *ty != Type::Date {
        out.push(separator);
        write_clock(civil.time.unsigned_abs(), out);
    }
    if zone.is_some() {
        let seconds = civil.offset.abs() / SECOND;
        let _ = write!(out, "{}{:02}", if civil.offset < 0 { '-' } else { '+' }, seconds / 3600);
        if seconds % 3600 != 0 || separator == 'T' {
            let _ = write!(out, ":{:02}", seconds / 60 % 60);
        }
        if seconds % 60 != 0 {
            let _ = write!(out, ":{:02}", seconds % 60);
        }
    }
    if civil.year <= 0 {
        out.push_str(" BC");
    }
}

fn write_clock(micros: u64, out: &mut String) {
    let (seconds, fraction) = (micros / 1_000_000, micros % 1_000_000);
    let _ = write!(out, "{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction != 0 {
        let _ = write!(out, ".{fraction:06}");
        out.truncate(out.trim_end_matches('0').len());
    }
}

fn write_interval(Interval { months, days, micros }: Interval, out: &mut String) {
    let prefix = |previous: i128, number: i128| match (previous, number) {
        (0, ..0) => "-",
        (0, _) => "",
        (_, ..0) => " -",
        (..0, _) => " +",
        _ => " ",
    };
    let mut previous = 0;
    for (number, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if number != 0 {
            let plural = if number == 1 { "" } else { "s" };
            let _ = write!(out, "{}{} {unit}{plural}", prefix(previous, number), number.abs());
            previous = number;
        }
    }
    if micros != 0 || previous == 0 {
        out.push_str(prefix(previous, micros));
        write_clock(micros.unsigned_abs() as u64, out);
    }
}
