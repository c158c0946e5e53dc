//! The names of units and fields.

use super::{HOUR, MINUTE, SECOND};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// A unit up to an hour, by its length.
    Micros(i64),
    /// A day or a week.
    Days(i64),
    /// A unit from a month up, by its length.
    Months(i64),
    Zone,
    ZoneHour,
    ZoneMinute,
    Epoch,
    Weekday,
    IsoWeekday,
    DayOfYear,
    IsoYear,
    Julian,
}

impl Unit {
    pub(super) fn named(name: &str) -> Option<Unit> {
        Some(match name {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecond" | "microseconds" => {
                Unit::Micros(1)
            }
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecond" | "milliseconds" => {
                Unit::Micros(1000)
            }
            "s" | "sec" | "secs" | "second" | "seconds" => Unit::Micros(SECOND),
            "m" | "min" | "mins" | "minute" | "minutes" => Unit::Micros(MINUTE),
            "h" | "hr" | "hrs" | "hour" | "hours" => Unit::Micros(HOUR),
            "d" | "day" | "days" => Unit::Days(1),
            "w" | "week" | "weeks" => Unit::Days(7),
            "mon" | "mons" | "month" | "months" => Unit::Months(1),
            "qtr" | "quarter" => Unit::Months(3),
            "y" | "yr" | "yrs" | "year" | "years" => Unit::Months(12),
            "dec" | "decs" | "decade" | "decades" => Unit::Months(120),
            "c" | "cent" | "century" | "centuries" => Unit::Months(1200),
            "mil" | "mils" | "millennium" | "millenniums" | "millennia" => Unit::Months(12_000),
            "timezone" => Unit::Zone,
            "timezone_hour" => Unit::ZoneHour,
            "timezone_minute" => Unit::ZoneMinute,
            "epoch" => Unit::Epoch,
            "dow" => Unit::Weekday,
            "isodow" => Unit::IsoWeekday,
            "doy" => Unit::DayOfYear,
            "isoyear" => Unit::IsoYear,
            "j" | "jd" | "julian" => Unit::Julian,
            _ if name.bytes().any(|byte| byte.is_ascii_uppercase()) => {
                return Unit::named(&name.to_ascii_lowercase());
            }
            _ => return None,
        })
    }

    pub(super) fn is_of_zone(self) -> bool {
        matches!(self, Unit::Zone | Unit::ZoneHour | Unit::ZoneMinute)
    }
}
