//! Points in time and durations as JSON has them.

const DAY: i64 = 86_400;
/// The first second of the year 1 and the last one of 9999, from 1970 on.
const SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
const MAX_DURATION: i64 = 315_576_000_000;

/// `2026-01-31T12:00:00.5Z`, with three, six or nine digits of a second if it has a fraction.
pub(super) fn timestamp(seconds: i64, nanoseconds: i64) -> Option<String> {
    if !SECONDS.contains(&seconds) || !(0..1_000_000_000).contains(&nanoseconds) {
        return None;
    }
    let (days, second) = (seconds.div_euclid(DAY), seconds.rem_euclid(DAY));
    let (year, month, day) = calendar::date(days);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    let fraction = fraction(nanoseconds);
    Some(format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}Z"))
}

pub(super) fn duration(seconds: i64, nanoseconds: i64) -> Option<String> {
    let fits = seconds.checked_abs()? <= MAX_DURATION && nanoseconds.checked_abs()? < 1_000_000_000;
    if !fits || seconds.signum() * nanoseconds.signum() < 0 {
        return None;
    }
    let sign = if seconds < 0 || nanoseconds < 0 { "-" } else { "" };
    Some(format!("{sign}{}{}s", seconds.abs(), fraction(nanoseconds.abs())))
}

fn fraction(nanoseconds: i64) -> String {
    match nanoseconds {
        0 => String::new(),
        n if n % 1_000_000 == 0 => format!(".{:03}", n / 1_000_000),
        n if n % 1_000 == 0 => format!(".{:06}", n / 1_000),
        n => format!(".{n:09}"),
    }
}

/// Seconds and nanoseconds of a point in time with its zone.
pub(super) fn read_timestamp(text: &str) -> Option<(i64, i64)> {
    let part = |from: usize, to: usize| digits(text.get(from..to)?);
    let signs: Vec<_> = [4, 7, 10, 13, 16].iter().map(|&at| text.as_bytes().get(at)).collect();
    if signs != [Some(&b'-'), Some(&b'-'), Some(&b'T'), Some(&b':'), Some(&b':')] {
        return None;
    }
    let (year, month, day) = (part(0, 4)?, part(5, 7)?, part(8, 10)?);
    let (hour, minute, second) = (part(11, 13)?, part(14, 16)?, part(17, 19)?);
    let day_count = calendar::checked_days(year, month, day)?;
    if hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let rest = text.get(19..)?;
    let zone = rest.find(['Z', '+', '-'])?;
    let (fraction, zone) = rest.split_at(zone);
    let offset = match zone.split_at(1) {
        ("Z", "") => 0,
        (sign, offset) => {
            let (hours, minutes) = offset.split_once(':')?;
            let offset = digits(hours)? * 3600 + digits(minutes)? * 60;
            if sign == "-" { -offset } else { offset }
        }
    };
    let seconds = day_count * DAY + hour * 3600 + minute * 60 + second - offset;
    SECONDS.contains(&seconds).then_some((seconds, read_fraction(fraction)?))
}

pub(super) fn read_duration(text: &str) -> Option<(i64, i64)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
    let seconds = digits(seconds).filter(|seconds| *seconds <= MAX_DURATION)?;
    Some((sign * seconds, sign * read_fraction(fraction)?))
}

/// Nanoseconds of a point and up to nine digits, or of nothing.
fn read_fraction(text: &str) -> Option<i64> {
    match text.strip_prefix('.') {
        None => text.is_empty().then_some(0),
        Some(fraction) if fraction.len() > 9 => None,
        Some(fraction) => digits(&format!("{fraction:0<9}")).filter(|_| !fraction.is_empty()),
    }
}

/// A number of digits only, at most 18 of them.
fn digits(text: &str) -> Option<i64> {
    let is_number = text.len() <= 18 && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}
