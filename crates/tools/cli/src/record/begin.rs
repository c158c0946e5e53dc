//! Finds the start offsets for reading.

use std::str::FromStr;

use kafka_tools::time;

/// The position where each partition is read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Begin {
    /// The oldest record.
    Beginning,
    /// Only new records.
    End,
    /// This offset.
    At(i64),
    /// This many records before the end.
    Last(i64),
    /// The first record that is not older than this, in milliseconds.
    Ago(i64),
    /// The first record at or after this time, in milliseconds since 1970.
    Since(i64),
}

impl FromStr for Begin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "beginning" => return Ok(Self::Beginning),
            "end" => return Ok(Self::End),
            _ => {}
        }
        if let Ok(offset) = text.parse::<i64>() {
            return Ok(if offset < 0 {
                Self::Last(offset.saturating_neg())
            } else {
                Self::At(offset)
            });
        }
        ago(text).map(Self::Ago).or_else(|| since(text).map(Self::Since)).ok_or_else(|| {
            "expected beginning, end, an offset, a count from the end (-10), a duration (30s, \
             10m, 2h, 7d) or a UTC time (2026-01-31 or 2026-01-31T12:30)"
                .to_owned()
        })
    }
}

/// Parses a duration with one unit.
pub(crate) fn ago(text: &str) -> Option<i64> {
    let unit = text.chars().last()?;
    let ms = match unit {
        's' => 1000,
        'm' => 60_000,
        'h' => 3_600_000,
        'd' => 86_400_000,
        _ => return None,
    };
    let number: i64 = text.strip_suffix(unit)?.parse().ok()?;
    number.checked_mul(ms).filter(|ms| *ms >= 0)
}

/// Parses a time, whose last parts may be missing.
pub(crate) fn since(text: &str) -> Option<i64> {
    const WHOLE: &str = "0000-00-00T00:00:00.000";
    let (time, zone) = match text.find(['Z', '+']) {
        Some(context) => text.split_at(context),
        None => (text, "Z"),
    };
    if !matches!(time.len(), 10 | 13 | 16 | 19 | 23) || !time.is_ascii() {
        return None;
    }
    time::timestamp(&format!("{time}{}{zone}", &WHOLE[time.len()..])).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_beginning_is_read_as_people_write_it() {
        let day = 1_582_934_400_000;
        let cases = [
            ("beginning", Begin::Beginning),
            ("17", Begin::At(17)),
            ("2020", Begin::At(2020)),
            ("-10", Begin::Last(10)),
            ("2h", Begin::Ago(7_200_000)),
            ("2020-02-29", Begin::Since(day)),
            ("2020-02-29T12:30", Begin::Since(day + 45_000_000)),
            ("2020-02-29T12:30+02:00", Begin::Since(day + 37_800_000)),
        ];
        for (text, expected) in cases {
            assert_eq!(text.parse(), Ok(expected), "{text}");
        }
        for bad in ["", "x", "5w", "2020-02-30", "h", "éééééé", "9223372036854775807d"] {
            assert!(bad.parse::<Begin>().is_err(), "{bad}");
        }
    }
}
