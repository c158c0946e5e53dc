//! Dates, times, timestamps and durations in JSON.

const DAY: i64 = 86_400;
/// The first second of the year 1 and the last one of 9999, since the Unix epoch.
const SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
const MAX_DURATION: i64 = 315_576_000_000;
/// The length of the longest timestamp.
const TIMESTAMP_BYTES: usize = 30;

/// `2026-01-31T12:00:00.5Z`, with three, six or nine digits of a second if it has a fraction.
pub(crate) fn timestamp(seconds: i64, nanoseconds: i64) -> Option<String> {
    let mut text = date(seconds.div_euclid(DAY))?;
    text.push('T');
    push_time_of_day(&mut text, seconds.rem_euclid(DAY), nanoseconds)?;
    text.push('Z');
    Some(text)
}

/// `2026-01-31` for days since 1970, in the years 1 to 9999.
pub(crate) fn date(days: i64) -> Option<String> {
    SECONDS.contains(&days.checked_mul(DAY)?).then(|| {
        let (year, month, day) = calendar::date(days);
        let mut text = String::with_capacity(TIMESTAMP_BYTES);
        push_digits::<4>(&mut text, "", year);
        push_digits::<2>(&mut text, "-", month);
        push_digits::<2>(&mut text, "-", day);
        text
    })
}

/// `12:00:00.500` for the time since midnight.
pub(crate) fn time_of_day(seconds: i64, nanoseconds: i64) -> Option<String> {
    let mut text = String::with_capacity(TIMESTAMP_BYTES);
    push_time_of_day(&mut text, seconds, nanoseconds).map(|()| text)
}

fn push_time_of_day(text: &mut String, seconds: i64, nanoseconds: i64) -> Option<()> {
    ((0..DAY).contains(&seconds) && (0..1_000_000_000).contains(&nanoseconds)).then(|| {
        push_digits::<2>(text, "", seconds / 3600);
        push_digits::<2>(text, ":", seconds / 60 % 60);
        push_digits::<2>(text, ":", seconds % 60);
        push_fraction(text, nanoseconds);
    })
}

/// Appends a separator, and the last `N` digits of a number that is not negative.
fn push_digits<const N: usize>(text: &mut String, separator: &str, mut number: i64) {
    let mut digits = [b'0'; N];
    for digit in digits.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    text.push_str(separator);
    text.extend(digits.map(char::from));
}

pub(crate) fn duration(seconds: i64, nanoseconds: i64) -> Option<String> {
    let fits = seconds.checked_abs()? <= MAX_DURATION && nanoseconds.checked_abs()? < 1_000_000_000;
    if !fits || seconds.signum() * nanoseconds.signum() < 0 {
        return None;
    }
    let sign = if seconds < 0 || nanoseconds < 0 { "-" } else { "" };
    let mut text = format!("{sign}{}", seconds.abs());
    push_fraction(&mut text, nanoseconds.abs());
    text.push('s');
    Some(text)
}

fn push_fraction(text: &mut String, nanoseconds: i64) {
    match nanoseconds {
        0 => {}
        n if n % 1_000_000 == 0 => push_digits::<3>(text, ".", n / 1_000_000),
        n if n % 1_000 == 0 => push_digits::<6>(text, ".", n / 1_000),
        n => push_digits::<9>(text, ".", n),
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
    let (mut rest, mut numbers) = (text, [0; N]);
    for (at, width) in widths.into_iter().enumerate() {
        if at > 0 {
            rest = rest.strip_prefix(separator)?;
        }
        let (group, after) = rest.split_at_checked(width)?;
        numbers[at] = digits(group)?;
        rest = after;
    }
    rest.is_empty().then_some(numbers)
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
        Some(fraction) => Some(digits(fraction)? * 10_i64.pow(9 - fraction.len() as u32)),
    }
}

/// A number of digits only, at most 18 of them.
fn digits(text: &str) -> Option<i64> {
    let is_number = text.len() <= 18 && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}
