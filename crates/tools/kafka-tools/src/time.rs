//! Parses times and durations like Java.

use crate::error::Error;

const SECOND_MS: i64 = 1000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// Parses `YYYY-MM-DDThh:mm:ss.sss` and returns milliseconds since 1970. The time is UTC, unless an
/// offset such as `+02:00` follows. Up to three digits are a number of milliseconds, as for Apache
/// Kafka's tools, which take no more; with more digits, they are a fraction of the second.
///
/// # Errors
/// The text has another format.
pub fn timestamp(text: &str) -> Result<i64, Error> {
    let Some((date, time)) = text.split_once('T') else {
        let problem = "Error parsing timestamp. It does not contain a 'T' according to ISO8601 \
                       format";
        return Err(Error::Refused(format!("java.text.ParseException: {problem}")));
    };
    let zoned = if time.contains(['+', '-', 'Z']) { text.to_owned() } else { format!("{text}Z") };
    let unreadable =
        || Error::Refused(format!("java.text.ParseException: Unparseable date: \"{zoned}\""));
    read(date, zoned.split_once('T').map_or("", |(_, time)| time)).ok_or_else(unreadable)
}

fn read(date: &str, time: &str) -> Option<i64> {
    let mut date = date.splitn(3, '-').map(|part| part.parse::<i64>().ok());
    let (year, month, day) = (date.next()??, date.next()??, date.next()??);
    let zone = time.find(['+', '-', 'Z'])?;
    let (time, zone) = time.split_at(zone);
    let (time, fraction) = time.split_once('.')?;
    let mut time = time.splitn(3, ':').map(|part| part.parse::<i64>().ok());
    let (hour, minute, second) = (time.next()??, time.next()??, time.next()??);
    let fits = (0..10_000).contains(&year)
        && (0..24).contains(&hour)
        && (0..60).contains(&minute)
        && (0..60).contains(&second)
        && (1..=9).contains(&fraction.len())
        && fraction.bytes().all(|byte| byte.is_ascii_digit());
    if !fits {
        return None;
    }
    let ms: i64 = fraction[..fraction.len().min(3)].parse().ok()?;
    let days = calendar::checked_days(year, month, day)?;
    let time = hour * HOUR_MS + minute * MINUTE_MS + second * SECOND_MS + ms;
    Some(days * DAY_MS + time - zone_ms(zone.trim_end())?)
}

/// Parses `Z`, `+hh`, `+hhmm` or `+hh:mm`.
fn zone_ms(zone: &str) -> Option<i64> {
    if zone == "Z" {
        return Some(0);
    }
    let (sign, digits) = zone.split_at(1);
    let digits: String = digits.chars().filter(|letter| *letter != ':').collect();
    if !matches!(digits.len(), 2 | 4) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let (hours, minutes) = digits.split_at(2);
    let (hours, minutes) = (hours.parse::<i64>().ok()?, minutes.parse::<i64>().unwrap_or(0));
    if hours >= 24 || minutes >= 60 {
        return None;
    }
    let ms = hours * HOUR_MS + minutes * MINUTE_MS;
    Some(if sign == "-" { -ms } else { ms })
}

/// Parses a duration, `PnDTnHnMn.nS`, and returns milliseconds.
///
/// # Errors
/// The text has another format.
pub fn duration_ms(text: &str) -> Result<i64, Error> {
    span(text).ok_or_else(|| Error::Refused("Text cannot be parsed to a Duration".to_owned()))
}

fn span(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (sign, rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(&text)),
    };
    let rest = rest.strip_prefix('P')?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        Some((days, time)) => (days, time),
        None => (rest, ""),
    };
    let (mut total, mut found) = (0_i64, false);
    if !days.is_empty() {
        total = days.strip_suffix('D')?.parse::<i64>().ok()?.checked_mul(DAY_MS)?;
        found = true;
    }
    let mut rest = time;
    for (unit, ms) in [('H', HOUR_MS), ('M', MINUTE_MS), ('S', SECOND_MS)] {
        let Some((number, after)) = rest.split_once(unit) else { continue };
        let part = match unit {
            'S' => seconds_ms(number)?,
            _ => number.parse::<i64>().ok()?.checked_mul(ms)?,
        };
        (total, rest, found) = (total.checked_add(part)?, after, true);
    }
    total.checked_mul(sign).filter(|_| found && rest.is_empty())
}

fn seconds_ms(number: &str) -> Option<i64> {
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    if fraction.len() > 9 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let whole_ms = whole.parse::<i64>().ok()?.checked_mul(SECOND_MS)?;
    let ms: i64 = format!("{fraction:0<3}")[..3].parse().ok()?;
    whole_ms.checked_add(if whole.starts_with('-') { -ms } else { ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_in_time_are_utc_unless_said_otherwise() {
        assert_eq!(timestamp("1970-01-01T00:00:00.000").unwrap(), 0);
        assert_eq!(timestamp("2020-02-29T12:30:15.250").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T12:30:15.250Z").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T14:30:15.250+02:00").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T10:30:15.250-0200").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T12:30:15.250999").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T12:30:15.250999999+00:00").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("2020-02-29T05:00:15.250999-07:30").unwrap(), 1_582_979_415_250);
        assert_eq!(timestamp("1970-01-01T00:00:00.5+00").unwrap(), 5, "a number of milliseconds");
        for bad in [
            "",
            "2020-02-30T00:00:00.000",
            "2020-01-01T00:00:00",
            "2020-01-01T00:00:00.",
            "2020-01-01T00:00:00.0000000000",
            "2020-01-01T00:00:00.000+24:00",
            "2020-01-01T00:00:00.000+aéb",
            "2020-01-01T00:00:00.0aéb",
            "999999999999999-01-01T00:00:00.000",
            "2020-01-01Tx",
        ] {
            assert!(timestamp(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn time_spans_are_those_of_iso_8601() {
        assert_eq!(duration_ms("PT1H").unwrap(), HOUR_MS);
        assert_eq!(duration_ms("p1d").unwrap(), DAY_MS);
        let all = DAY_MS + 2 * HOUR_MS + 3 * MINUTE_MS + 4500;
        assert_eq!(duration_ms("P1DT2H3M4.5S").unwrap(), all);
        assert_eq!(duration_ms("PT-1.25S").unwrap(), -1250);
        assert_eq!(duration_ms("-PT5M").unwrap(), -5 * MINUTE_MS);
        for bad in ["", "P", "PT", "1H", "P1H", "PT1D", "PT1M1H", "PT1Hx", "nonsense"] {
            assert!(duration_ms(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_time_span_out_of_range_is_rejected() {
        assert_eq!(duration_ms("PT9223372036854775.807S").unwrap(), i64::MAX);
        for bad in ["PT9223372036854775.808S", "-PT-9223372036854775.808S"] {
            assert!(duration_ms(bad).is_err(), "{bad}");
        }
    }
}
