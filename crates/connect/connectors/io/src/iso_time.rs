//! Reads a date or a point in time in ISO 8601.
//!
//! The usual forms are those of [`parse_timestamp`], as in all other connectors.

use connector::logical::time::{MILLISECOND, SECOND, parse_timestamp};
use jiff::civil::{self, DateTime, Time};
use jiff::fmt::temporal::Pieces;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsoTime {
    /// Nanoseconds since 1970 in UTC. Without an offset, it is what the text's own clock shows.
    pub nanos: i128,
    pub has_offset: bool,
}

/// As [`parse_timestamp`], for the rest of ISO 8601: no separators, no minutes, a decimal comma, a leap
/// second, letters in lower case, or the name of a time zone.
fn parse_other_forms(text: &str) -> Option<(i128, Option<i128>)> {
    // `jiff::Timestamp` ends a day before 9999-12-31, which many tables have for "never".
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    let offset = pieces.to_numeric_offset().map(|it| i128::from(it.seconds()) * SECOND);
    Some((local.duration_since(EPOCH).as_nanos(), offset))
}

impl IsoTime {
    /// A date alone is its midnight.
    pub fn parse(text: &str) -> Option<Self> {
        let (local, offset) = parse_timestamp(text).or_else(|| parse_other_forms(text))?;
        let nanos = local - offset.unwrap_or(0);
        let fits = i64::try_from(nanos.div_euclid(MILLISECOND)).is_ok();
        fits.then_some(Self { nanos, has_offset: offset.is_some() })
    }

    /// Milliseconds since 1970. [`Self::parse`] has checked that they fit.
    pub fn millis(self) -> i64 {
        i64::try_from(self.nanos.div_euclid(MILLISECOND)).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_day_of_the_year_9999_keeps_its_offset() {
        for (text, millis, has_offset) in [
            ("9999-12-31T00:00:00Z", 253_402_214_400_000, true),
            ("9999-12-31T02:00:00+02:00", 253_402_214_400_000, true),
            ("99991231t020000,0+0200", 253_402_214_400_000, true),
            ("9999-12-31", 253_402_214_400_000, false),
            ("1969-12-31 23:59:59.9995", -1, false),
        ] {
            let time = IsoTime::parse(text).unwrap();
            assert_eq!((time.millis(), time.has_offset), (millis, has_offset), "{text}");
        }
        assert_eq!(IsoTime::parse("9999-12-32"), None);
        assert_eq!(IsoTime::parse("999999999-01-01"), None);
    }
}
