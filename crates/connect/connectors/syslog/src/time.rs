//! Times in messages, in the forms that devices write.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// What is needed to understand times without a year or a zone.
#[derive(Clone, Debug)]
pub(crate) struct Calendar {
    pub(crate) zone: TimeZone,
    /// In milliseconds since 1970.
    pub(crate) now: i64,
}

/// Takes the next word, and the spaces after it.
pub(crate) fn word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    (word, rest.trim_start_matches(' '))
}

/// Reads a time as in `2003-10-11T22:14:15.003Z`; without a zone it is that of the calendar.
pub(crate) fn standard(text: &str, calendar: &Calendar) -> Option<i64> {
    // Other texts that the library understands are no times here.
    if !text.get(..4)?.bytes().all(|byte| byte.is_ascii_digit()) || text.contains('[') {
        return None;
    }
    let at = text.parse::<Timestamp>();
    let at = at.or_else(|_| calendar.zone.to_timestamp(text.parse::<DateTime>()?));
    at.ok().map(Timestamp::as_millisecond)
}

/// Takes a time from the beginning of a text: as `Oct 11 22:14:15`, also with a year, a fraction or a
/// zone, or as [`standard`] has it. Returns it with what follows, which may begin with a colon.
pub(crate) fn leading<'a>(text: &'a str, calendar: &Calendar) -> Option<(i64, &'a str)> {
    let (first, rest) = word(text);
    let Some(month) = MONTHS.iter().position(|month| month.eq_ignore_ascii_case(first)) else {
        return Some((standard(first.trim_end_matches(':'), calendar)?, rest));
    };
    let (day, rest) = word(rest);
    let day: i8 = day.parse().ok()?;
    let (second, after) = word(rest);
    let (year, rest) = match second.parse::<i16>() {
        Ok(year) if second.len() == 4 => (Some(year), after),
        _ => (None, rest),
    };
    let is_of_time = |sign: char| sign.is_ascii_digit() || matches!(sign, ':' | '.');
    let end = rest.find(|sign| !is_of_time(sign)).unwrap_or(rest.len());
    // A colon after the time does not belong to it.
    let time = rest[..end].trim_end_matches(':');
    let rest = &rest[time.len()..];
    let time: jiff::civil::Time = time.parse().ok()?;
    let (zone, rest) = zone(rest).unwrap_or_else(|| (calendar.zone.clone(), rest));
    let month = i8::try_from(month + 1).ok()?;
    let at = |year: i16| {
        let date = Date::new(year, month, day).ok()?;
        Some(zone.to_timestamp(date.to_datetime(time)).ok()?.as_millisecond())
    };
    let at = match year {
        Some(year) => at(year)?,
        None => {
            // The nearest: a message of 31 December may come in January, and clocks differ.
            let now = Timestamp::from_millisecond(calendar.now)
                .ok()?
                .to_zoned_datetime(zone.clone())
                .year();
            let years = [now.checked_sub(1)?, now, now.checked_add(1)?];
            years.into_iter().filter_map(at).min_by_key(|at| at.abs_diff(calendar.now))?
        }
    };
    Some((at, rest.trim_start_matches(' ')))
}

/// Takes the name of a zone that stands before a colon, as Cisco's devices write it.
fn zone(text: &str) -> Option<(TimeZone, &str)> {
    let (name, _) = text.strip_prefix(' ')?.split_once(':')?;
    let is_name =
        (3..=4).contains(&name.len()) && name.bytes().all(|sign| sign.is_ascii_uppercase());
    // Other short names mean several zones.
    (is_name && matches!(name, "UTC" | "GMT")).then(|| (TimeZone::UTC, &text[name.len() + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calendar(now: &str) -> Calendar {
        let now = now.parse::<Timestamp>().expect("a timestamp").as_millisecond();
        Calendar { zone: TimeZone::fixed(jiff::tz::offset(1)), now }
    }

    #[test]
    fn times_of_devices() {
        let calendar = calendar("2024-08-01T12:00:00Z");
        let check = |text: &str, expected: Option<(&str, &str)>| {
            let found = leading(text, &calendar);
            let shown = found.map(|(at, rest)| {
                (Timestamp::from_millisecond(at).expect("a timestamp").to_string(), rest)
            });
            assert_eq!(shown, expected.map(|(at, rest)| (at.to_owned(), rest)), "{text}");
        };
        check("Aug  1 12:33:22 host x", Some(("2024-08-01T11:33:22Z", "host x")));
        check("Aug 01 2023 12:33:22 host x", Some(("2023-08-01T11:33:22Z", "host x")));
        check("Mar  1 18:46:11.123: %SYS", Some(("2024-03-01T17:46:11.123Z", ": %SYS")));
        check("Mar  1 18:46:11 UTC: %SYS", Some(("2024-03-01T18:46:11Z", ": %SYS")));
        check("2024-08-01T12:33:22.5+02:00 h", Some(("2024-08-01T10:33:22.5Z", "h")));
        check("2024-08-01T12:33:22 h", Some(("2024-08-01T11:33:22Z", "h")));
        check("Aug 41 12:33:22 h", None);
        check("Aug 1 62:33:22 h", None);
        check("August 1 12:33:22 h", None);
        check("ä", None);
        check("", None);
    }

    #[test]
    fn a_time_without_a_year_is_the_nearest() {
        let year = |now: &str, text: &str| {
            let (at, _) = leading(text, &calendar(now)).expect("a timestamp");
            Timestamp::from_millisecond(at)
                .expect("a timestamp")
                .to_zoned_datetime(calendar(now).zone)
                .year()
        };
        assert_eq!(year("2025-01-01T00:00:05Z", "Dec 31 23:59:59 h"), 2024);
        assert_eq!(year("2024-12-31T22:59:58Z", "Jan  1 00:59:59 h"), 2025);
        assert_eq!(year("2025-01-01T00:00:05Z", "Feb 29 12:00:00 h"), 2024);
    }
}
