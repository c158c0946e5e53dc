//! Reads values from the texts that PostgreSQL writes.

use bytes::{BufMut, Bytes, BytesMut};

use crate::modes::unhex;

/// The days and microseconds that stand for infinity, as Debezium has them.
const DATE_INFINITY: i64 = -2_147_472_692;
const DATE_MINUS_INFINITY: i64 = -2_147_472_691;
const TIMESTAMP_INFINITY: i64 = 9_223_372_036_825_200_000;
const TIMESTAMP_MINUS_INFINITY: i64 = -9_223_372_036_832_400_000;

const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
/// A month as part of an interval: 365.25 days by 12.
const MONTH: i128 = 2_629_800 * SECOND as i128;

/// Reads `2020-01-02`, or `0044-03-15 BC`, as days since 1970.
pub(super) fn date(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(DATE_INFINITY),
        "-infinity" => return Some(DATE_MINUS_INFINITY),
        _ => {}
    }
    let (text, before_christ) = match text.strip_suffix(" BC") {
        Some(text) => (text, true),
        None => (text, false),
    };
    let mut parts = text.split('-').map(|part| part.parse::<i64>().ok());
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let fits =
        (0..10_000_000).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day);
    (fits && parts.next().is_none()).then_some(())?;
    Some(calendar::days(if before_christ { 1 - year } else { year }, month, day))
}

/// Reads `04:05:06.789` as microseconds since midnight.
pub(super) fn time(text: &str) -> Option<i64> {
    let mut parts = text.splitn(3, ':');
    let hour: i64 = parts.next()?.parse().ok()?;
    let minute: i64 = parts.next()?.parse().ok()?;
    let (second, fraction) = match parts.next().unwrap_or("0").split_once('.') {
        Some((second, fraction)) => (second.parse::<i64>().ok()?, micros(fraction)?),
        None => (text.splitn(3, ':').nth(2).unwrap_or("0").parse().ok()?, 0),
    };
    let fits = (0..=24).contains(&hour) && (0..60).contains(&minute) && (0..=60).contains(&second);
    fits.then_some((hour * 3600 + minute * 60 + second) * SECOND + fraction)
}

/// Reads the digits after a point as microseconds.
fn micros(fraction: &str) -> Option<i64> {
    let digits = fraction.get(..fraction.len().min(6))?;
    Some(digits.parse::<i64>().ok()? * 10i64.pow(6 - digits.len() as u32))
}

/// Splits an offset such as `+02` or `-05:30` off a time, and returns it in microseconds.
fn zone(text: &str) -> Option<(&str, i64)> {
    let at = text.rfind(['+', '-'])?;
    let (time, zone) = text.split_at(at);
    let mut seconds = 0;
    for (part, unit) in zone[1..].split(':').zip([3600, 60, 1]) {
        seconds += i64::from(part.parse::<i32>().ok()?) * unit;
    }
    Some((time, if zone.starts_with('-') { -seconds * SECOND } else { seconds * SECOND }))
}

/// Reads a time with its zone as microseconds since midnight in UTC.
pub(super) fn zoned_time(text: &str) -> Option<i64> {
    let (text, offset) = zone(text)?;
    Some((time(text)? - offset).rem_euclid(DAY))
}

/// Reads the form that nearly all timestamps have, `2020-01-02 04:05:06[.789][+00]`, by the places of
/// its digits.
fn usual_timestamp(text: &str) -> Option<i64> {
    let text = text.strip_suffix("+00").unwrap_or(text).as_bytes();
    let (head, fraction) = text.split_first_chunk::<19>()?;
    let number = |digits: &[u8]| {
        let push = |sum: i64, it: &u8| it.is_ascii_digit().then(|| sum * 10 + i64::from(it - b'0'));
        digits.iter().try_fold(0, push)
    };
    let fraction = match fraction {
        [] => 0,
        [b'.', digits @ ..] if (1..=6).contains(&digits.len()) => {
            number(digits)? * 10_i64.pow(6 - digits.len() as u32)
        }
        _ => return None,
    };
    let part = |at: usize, separator: u8, end: i64| {
        number(&head[at..at + 2]).filter(|it| head[at - 1] == separator && *it < end)
    };
    let days = calendar::checked_days(number(&head[..4])?, part(5, b'-', 13)?, part(8, b'-', 32)?)?;
    let seconds = part(11, b' ', 24)? * 3_600 + part(14, b':', 60)? * 60 + part(17, b':', 60)?;
    Some(days * DAY + seconds * SECOND + fraction)
}

/// Reads a timestamp, with or without a zone, as microseconds since 1970.
pub(super) fn timestamp(text: &str) -> Option<i64> {
    usual_timestamp(text).or_else(|| any_timestamp(text))
}

fn any_timestamp(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(TIMESTAMP_INFINITY),
        "-infinity" => return Some(TIMESTAMP_MINUS_INFINITY),
        _ => {}
    }
    let (text, era) = match text.strip_suffix(" BC") {
        Some(text) => (text, " BC"),
        None => (text, ""),
    };
    let (day, of_day) = text.split_once(' ').unwrap_or((text, "00:00:00"));
    let (of_day, offset) = zone(of_day).unwrap_or((of_day, 0));
    let days = if era.is_empty() { date(day)? } else { date(&format!("{day}{era}"))? };
    days.checked_mul(DAY)?.checked_add(time(of_day)? - offset)
}

/// An interval in the parts that PostgreSQL keeps; seconds are in microseconds.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Interval {
    pub(super) years: i64,
    pub(super) months: i64,
    pub(super) days: i64,
    pub(super) hours: i64,
    pub(super) minutes: i64,
    pub(super) micros: i64,
}

impl Interval {
    /// Reads `P1Y2M3DT4H5M6.789S`; any part may be missing or negative.
    pub(super) fn read(text: &str) -> Option<Self> {
        let mut interval = Interval::default();
        let (mut rest, mut in_time) = (text.strip_prefix('P')?, false);
        while !rest.is_empty() {
            if let Some(time) = rest.strip_prefix('T') {
                (rest, in_time) = (time, true);
                continue;
            }
            let end = rest.find(|c: char| c.is_ascii_alphabetic())?;
            let (number, unit) = (&rest[..end], rest.as_bytes()[end]);
            if unit == b'S' {
                interval.micros = seconds(number)?;
            } else {
                let place = match (unit, in_time) {
                    (b'Y', false) => &mut interval.years,
                    (b'M', false) => &mut interval.months,
                    (b'D', false) => &mut interval.days,
                    (b'H', true) => &mut interval.hours,
                    (b'M', true) => &mut interval.minutes,
                    _ => return None,
                };
                *place = number.parse().ok()?;
            }
            rest = &rest[end + 1..];
        }
        Some(interval)
    }

    /// Whether [`Self::total_micros`] is its length. A month has no fixed one.
    pub(super) fn is_duration(&self) -> bool {
        self.years == 0 && self.months == 0 && !matches!(self.total_micros(), i64::MIN | i64::MAX)
    }

    /// All in microseconds, as far as that fits.
    pub(super) fn total_micros(&self) -> i64 {
        let months = i128::from(self.years) * 12 + i128::from(self.months);
        let minutes = i128::from(self.hours) * 60 + i128::from(self.minutes);
        let total = months * MONTH
            + i128::from(self.days) * i128::from(DAY)
            + minutes * 60 * i128::from(SECOND)
            + i128::from(self.micros);
        total.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// All parts as text.
    pub(super) fn iso(&self) -> String {
        let Interval { years, months, days, hours, minutes, micros } = self;
        let sign = if *micros < 0 { "-" } else { "" };
        let whole = micros.unsigned_abs() / SECOND as u64;
        let fraction = format!(".{:06}", micros.unsigned_abs() % SECOND as u64);
        let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
        format!("P{years}Y{months}M{days}DT{hours}H{minutes}M{sign}{whole}{fraction}S")
    }
}

fn seconds(number: &str) -> Option<i64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let part = micros(fraction)?;
    let whole_micros = whole.parse::<i64>().ok()?.checked_mul(SECOND)?;
    Some(if whole.starts_with('-') {
        whole_micros.saturating_sub(part)
    } else {
        whole_micros.saturating_add(part)
    })
}

/// Reads `\xdead`.
pub(super) fn bytea(text: &str) -> Option<Bytes> {
    unhex(text.strip_prefix("\\x")?)
}

/// Reads `1010` as bits, the last one first, without zero bytes at the end.
pub(super) fn bits(text: &str) -> Option<Bytes> {
    let mut bytes = vec![0u8; text.len().div_ceil(8)];
    for (at, bit) in text.bytes().rev().enumerate() {
        match bit {
            b'1' => bytes[at / 8] |= 1 << (at % 8),
            b'0' => {}
            _ => return None,
        }
    }
    let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(length);
    Some(bytes.into())
}

/// Reads `(1.5,-2)`.
pub(super) fn point(text: &str) -> Option<(f64, f64)> {
    let (x, y) = text.strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    Some((x.parse().ok()?, y.parse().ok()?))
}

/// A point in the form of geographic programs: little-endian, kind 1, both coordinates.
pub(super) fn point_wkb(x: f64, y: f64) -> Bytes {
    let mut wkb = BytesMut::with_capacity(21);
    wkb.put_u8(1);
    wkb.put_u32_le(1);
    wkb.put_f64_le(x);
    wkb.put_f64_le(y);
    wkb.freeze()
}

/// Reads what PostGIS writes: hexadecimal, with the reference system inside. Returns it apart.
pub(super) fn geometry(text: &str) -> Option<(Bytes, Option<i32>)> {
    const WITH_SYSTEM: u32 = 0x2000_0000;
    let bytes = unhex(text)?;
    let little = *bytes.first()? == 1;
    let word = |at: usize| -> Option<u32> {
        let word: [u8; 4] = bytes.get(at..at + 4)?.try_into().ok()?;
        Some(if little { u32::from_le_bytes(word) } else { u32::from_be_bytes(word) })
    };
    let kind = word(1)?;
    if kind & WITH_SYSTEM == 0 {
        return Some((bytes, None));
    }
    let system = word(5)?.cast_signed();
    let mut plain = BytesMut::with_capacity(bytes.len() - 4);
    plain.put_u8(bytes[0]);
    if little {
        plain.put_u32_le(kind & !WITH_SYSTEM)
    } else {
        plain.put_u32(kind & !WITH_SYSTEM)
    }
    plain.extend_from_slice(&bytes[9..]);
    Some((plain.freeze(), Some(system)))
}

/// Reads an array such as `{1,NULL,"a \"b\""}`. Elements of inner arrays follow one another.
pub(super) fn array(text: &str) -> Option<Vec<Option<String>>> {
    // Bounds may come first, as in `[0:1]={1,2}`.
    let text = if text.starts_with('[') { text.split_once('=')?.1 } else { text };
    let mut elements = Vec::new();
    let mut characters = text.chars().peekable();
    let mut depth = 0usize;
    while let Some(character) = characters.next() {
        match character {
            '{' => depth += 1,
            '}' => depth = depth.checked_sub(1)?,
            ',' => {}
            '"' => elements.push(Some(quoted(&mut characters)?)),
            first => {
                let mut element = String::from(first);
                while let Some(next) = characters.next_if(|next| !matches!(next, ',' | '}')) {
                    element.push(next);
                }
                elements.push((element != "NULL").then_some(element));
            }
        }
    }
    (depth == 0).then_some(elements)
}

/// Reads up to the closing quote.
fn quoted(characters: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    loop {
        match characters.next()? {
            '"' => return Some(text),
            '\\' => text.push(characters.next()?),
            other => text.push(other),
        }
    }
}

/// Reads `"a"=>"1", "b"=>NULL`.
pub(super) fn hstore(text: &str) -> Option<Vec<(String, Option<String>)>> {
    let mut pairs = Vec::new();
    let mut characters = text.chars().peekable();
    while characters.peek().is_some() {
        (characters.next()? == '"').then_some(())?;
        let key = quoted(&mut characters)?;
        (characters.next()? == '=' && characters.next()? == '>').then_some(())?;
        let value = match characters.next()? {
            '"' => Some(quoted(&mut characters)?),
            _ => {
                while characters.next_if(|next| *next != ',').is_some() {}
                None
            }
        };
        pairs.push((key, value));
        while characters.next_if(|next| matches!(next, ',' | ' ')).is_some() {}
    }
    Some(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_readers_of_timestamps_agree() {
        for day in ["0001-01-01", "1969-12-31", "2024-02-29", "9999-12-31"] {
            for time in ["00:00:00", "23:59:59.999999", "04:05:06.7", "04:05:06.007+00"] {
                let text = format!("{day} {time}");
                assert_eq!(usual_timestamp(&text), Some(any_timestamp(&text).unwrap()), "{text}");
            }
        }
        for other in ["2020-01-02 04:05:06+02", "0044-03-15 00:00:00 BC", "12020-01-02 04:05:06"] {
            assert_eq!(usual_timestamp(other), None, "{other}");
        }
    }

    #[test]
    fn times_and_zones() {
        assert_eq!(date("2020-01-02"), Some(18_263));
        assert_eq!(date("0044-03-15 BC"), Some(-735_160));
        assert_eq!(date("2020-13-02"), None);
        assert_eq!(time("04:05:06.789012"), Some(14_706_789_012));
        assert_eq!(time("24:00:00"), Some(86_400_000_000));
        assert_eq!(zoned_time("23:59:59.99-05:30"), Some(19_799_990_000));
        assert_eq!(timestamp("2020-01-02 03:04:05.678901+02"), Some(1_577_927_045_678_901));
        assert_eq!(timestamp("0044-03-15 12:00:00+00 BC"), Some(-63_517_780_800_000_000));
    }

    #[test]
    fn intervals_have_parts_and_a_sum() {
        let interval = Interval::read("P1Y2M3DT4H5M6.789S").expect("an interval");
        assert_eq!(interval.total_micros(), 37_091_106_789_000);
        assert_eq!(interval.iso(), "P1Y2M3DT4H5M6.789S");
        let interval = Interval::read("P-1M2DT-1.5S").expect("an interval");
        assert_eq!(interval.total_micros(), -2_457_001_500_000);
        assert_eq!(interval.iso(), "P0Y-1M2DT0H0M-1.5S");
        assert_eq!(Interval::read("PT0S").expect("an interval").total_micros(), 0);
        assert_eq!(Interval::read("PT-0.5S").expect("an interval").total_micros(), -500_000);
        assert_eq!(Interval::read("1 day"), None);
    }

    #[test]
    fn elements_of_arrays_may_be_quoted() {
        let read = array(r#"{a,"b \"c\" \\ d","NULL",NULL,"",{z}}"#).expect("an array");
        let expected = ["a", r#"b "c" \ d"#, "NULL"].map(|text| Some(text.to_owned()));
        assert_eq!(read[..3], expected);
        assert_eq!(read[3..], [None, Some(String::new()), Some("z".to_owned())]);
        assert_eq!(array("{}"), Some(Vec::new()));
        assert_eq!(array("{\"a"), None);
    }

    #[test]
    fn pairs_bits_and_bytes() {
        let pairs = hstore(r#""a"=>"1", "b c"=>NULL, "d\"e"=>"x, y""#).expect("pairs");
        let names: Vec<_> =
            pairs.iter().map(|(key, value)| (key.as_str(), value.as_deref())).collect();
        assert_eq!(names, [("a", Some("1")), ("b c", None), ("d\"e", Some("x, y"))]);
        assert_eq!(&bits("110110110").expect("bits")[..], [0xb6, 0x01]);
        assert_eq!(&bytea("\\xdead").expect("bytes")[..], [0xde, 0xad]);
        assert_eq!(bytea("\\xdea"), None);
    }
}
