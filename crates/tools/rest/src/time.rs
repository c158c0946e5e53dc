//! Points in time as `2021-02-05T19:14:42.5Z`.

use crate::error::Error;

const DAY_MS: i64 = 86_400_000;

/// Reads a time with `Z` or an offset, as ms since 1970.
pub(crate) fn read(text: &str) -> Result<i64, Error> {
    let invalid = || Error::bad_request(format!("timestamp {text} is not a valid ISO 8601 time"));
    parse(text).ok_or_else(invalid)
}

fn parse(text: &str) -> Option<i64> {
    let (date, time) = text.split_once(['T', 't', ' '])?;
    let mut date = date.splitn(3, '-').map(number);
    let (year, month, day) = (date.next()??, date.next()??, date.next()??);
    let (time, offset_minutes) = match time.find(['Z', 'z', '+', '-']) {
        Some(at) if matches!(time.get(at..)?, "Z" | "z") => (time.get(..at)?, 0),
        Some(at) => {
            let (hours, minutes) = time.get(at + 1..)?.split_once(':')?;
            let minutes = number(hours)? * 60 + number(minutes)?;
            (time.get(..at)?, if time.get(at..=at)? == "-" { -minutes } else { minutes })
        }
        None => return None,
    };
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let mut time = time.splitn(3, ':').map(number);
    let (hour, minute, second) = (time.next()??, time.next()??, time.next().unwrap_or(Some(0))?);
    let days = calendar::checked_days(year, month, day)?;
    if hour > 23 || minute > 59 || second > 60 || offset_minutes.abs() > 18 * 60 {
        return None;
    }
    let digits: String = fraction.chars().chain("000".chars()).take(3).collect();
    let seconds = (hour * 60 + minute - offset_minutes) * 60 + second;
    Some(days * DAY_MS + seconds * 1_000 + number(&digits)?)
}

fn number(text: &str) -> Option<i64> {
    let is_number = !text.is_empty() && text.len() < 10 && text.bytes().all(|b| b.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}

/// Writes ms since 1970 in UTC.
pub(crate) fn write(ms: i64) -> String {
    let (days, rest) = (ms.div_euclid(DAY_MS), ms.rem_euclid(DAY_MS));
    let (year, month, day) = calendar::date(days);
    let (seconds, ms) = (rest / 1_000, rest % 1_000);
    let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_written() {
        for (text, ms) in [
            ("1970-01-01T00:00:00Z", 0),
            ("2021-02-05T19:14:42Z", 1_612_552_482_000),
            ("2024-02-29T23:59:59.999Z", 1_709_251_199_999),
            ("1969-12-31T23:59:59.500Z", -500),
        ] {
            assert_eq!(parse(text), Some(ms), "{text}");
            assert_eq!(write(ms), text);
        }
        assert_eq!(parse("2021-02-05T20:14:42.0+01:00"), Some(1_612_552_482_000));
        for bad in [
            "",
            "2021",
            "2021-02-05",
            "2021-13-05T00:00:00Z",
            "2021-02-05T00:00:00",
            "a-b-cTd:e:fZ",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
