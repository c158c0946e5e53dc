//! Dates, times, timestamps and durations in JSON.

const DAY: i64 = 86_400;
/// The first second of the year 1 and the last one of 9999, since the Unix epoch.
const SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
const MAX_DURATION: i64 = 315_576_000_000;

/// `2026-01-31T12:00:00.5Z`, with three, six or nine digits of a second if it has a fraction.
pub(crate) fn timestamp(seconds: i64, nanoseconds: i64) -> Option<String> {
    let (date, time) = (date(seconds.div_euclid(DAY))?, seconds.rem_euclid(DAY));
    Some(format!("{date}T{}Z", time_of_day(time, nanoseconds)?))
}

/// `2026-01-31` for days since 1970, in the years 1 to 9999.
pub(crate) fn date(days: i64) -> Option<String> {
    SECONDS.contains(&days.checked_mul(DAY)?).then(|| {
        let (year, month, day) = calendar::date(days);
        format!("{year:04}-{month:02}-{day:02}")
    })
}

/// `12:00:00.500` for the time since midnight.
pub(crate) fn time_of_day(seconds: i64, nanoseconds: i64) -> Option<String> {
    ((0..DAY).contains(&seconds) && (0..1_000_000_000).contains(&nanoseconds)).then(|| {
        let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        format!("{hour:02}:{minute:02}:{second:02}{}", fraction(nanoseconds))
    })
}

pub(crate) fn duration(seconds: i64, nanoseconds: i64) -> Option<String> {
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

/// Days since 1970 of `2026-01-31`.
pub(crate) fn read_date(text: &str) -> Option<i64> {
    let [year, month, day] = groups(text, '-', [4, 2, 2])?;
    calendar::checked_days(year, month, day)
}

/// Seconds since midnight and nanoseconds of `12:00:00.5`.
pub(crate) fn read_time_of_day(text: &str) -> Option<(i64, i64)> {
    let (time, fraction) = text.split_at_checked(8)?;
    let [hour @ 0..24, minute @ 0..60, second @ 0..60] = groups(time, ':', [2; 3])? else {
        return None;
    };
    Some((hour * 3600 + minute * 60 + second, read_fraction(fraction)?))
}

/// Seconds that `Z` or `+01:00` is ahead of UTC.
pub(crate) fn read_offset(zone: &str) -> Option<i64> {
    let (sign, offset) = match zone.split_at_checked(1)? {
        ("Z", "") => return Some(0),
        ("+", offset) => (1, offset),
        ("-", offset) => (-1, offset),
        _ => return None,
    };
    let [hours @ 0..24, minutes @ 0..60] = groups(offset, ':', [2; 2])? else { return None };
    Some(sign * (hours * 3600 + minutes * 60))
}

/// Seconds since 1970 and nanoseconds of a timestamp with its offset.
pub(crate) fn read_timestamp(text: &str) -> Option<(i64, i64)> {
    let (date, rest) = text.split_once('T')?;
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let (second, nanoseconds) = read_time_of_day(time)?;
    let seconds = read_date(date)? * DAY + second - read_offset(zone)?;
    SECONDS.contains(&seconds).then_some((seconds, nanoseconds))
}

/// Numbers of exactly these widths between separators.
pub(crate) fn groups<const N: usize>(
    text: &str,
    separator: char,
    widths: [usize; N],
) -> Option<[i64; N]> {
    let (mut parts, mut numbers) = (text.split(separator), [0; N]);
    for (number, width) in numbers.iter_mut().zip(widths) {
        *number = digits(parts.next().filter(|part| part.len() == width)?)?;
    }
    parts.next().is_none().then_some(numbers)
}

pub(crate) fn read_duration(text: &str) -> Option<(i64, i64)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
    let seconds = digits(seconds).filter(|seconds| *seconds <= MAX_DURATION)?;
    Some((sign * seconds, sign * read_fraction(fraction)?))
}

/// Parses an optional fraction, a decimal point and up to nine digits, as nanoseconds.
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
