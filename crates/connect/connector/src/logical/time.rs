//! Dates and times as text, over the whole range that databases have. All units are nanoseconds.

pub const MICROSECOND: i128 = 1_000;
pub const MILLISECOND: i128 = 1_000_000;
pub const SECOND: i128 = 1_000_000_000;
pub const DAY: i128 = 86_400 * SECOND;

/// Parses a date with an optional time, UTC offset and `BC`, in ISO 8601 or as SQL databases print
/// it. Returns the time since 1970 on the text's own clock, and the offset.
pub fn parse_timestamp(text: &str) -> Option<(i128, Option<i128>)> {
    let (text, is_bc) = text.strip_suffix(" BC").map_or((text, false), |text| (text, true));
    let (sign, mut rest) = sign(text);
    let year = sign * digits(&mut rest, 4..=9)?;
    let year = i64::try_from(if is_bc { 1 - year } else { year }).ok()?;
    let mut part = || {
        rest = rest.strip_prefix('-')?;
        i64::try_from(digits(&mut rest, 2..=2)?).ok()
    };
    let (month, day) = (part()?, part()?);
    let days = calendar::days(year, month, day);
    if calendar::date(days) != (year, month, day) {
        return None;
    }
    let (time, offset) = match rest.strip_prefix(['T', ' ']) {
        Some(time) => parse_time(time).filter(|(time, _)| (0..=DAY).contains(time))?,
        None => (0, parse_offset(rest)?),
    };
    Some((i128::from(days) * DAY + time, offset))
}

/// Parses `[-]H:MM[:SS[.f]]` with an optional UTC offset, and returns both.
pub fn parse_time(text: &str) -> Option<(i128, Option<i128>)> {
    let (sign, mut rest) = sign(text);
    let hours = digits(&mut rest, 1..=9)?;
    rest = rest.strip_prefix(':')?;
    let mut nanos = (hours * 3_600 + sixtieth(&mut rest)? * 60) * SECOND;
    if let Some(seconds) = rest.strip_prefix(':') {
        rest = seconds;
        nanos += sixtieth(&mut rest)? * SECOND;
        if let Some(fraction) = rest.strip_prefix('.') {
            rest = fraction;
            let number = digits(&mut rest, 1..=9)?;
            nanos += number * 10_i128.pow(9 - (fraction.len() - rest.len()) as u32);
        }
    }
    Some((sign * nanos, parse_offset(rest)?))
}

/// Parses nothing, `Z` or `±HH[[:]MM[[:]SS]]`.
fn parse_offset(text: &str) -> Option<Option<i128>> {
    match text {
        "" => return Some(None),
        "Z" => return Some(Some(0)),
        _ if !text.starts_with(['+', '-']) => return None,
        _ => {}
    }
    let (sign, mut rest) = sign(text);
    let mut seconds = digits(&mut rest, 2..=2)? * 3_600;
    for unit in [60, 1] {
        if !rest.is_empty() {
            rest = rest.strip_prefix(':').unwrap_or(rest);
            seconds += sixtieth(&mut rest)? * unit;
        }
    }
    rest.is_empty().then_some(Some(sign * seconds * SECOND))
}

fn sign(text: &str) -> (i128, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

fn digits(text: &mut &str, count: std::ops::RangeInclusive<usize>) -> Option<i128> {
    let length = text.bytes().take(*count.end()).take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at(length);
    *text = rest;
    let number = number.bytes().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    count.contains(&length).then_some(number.into())
}

fn sixtieth(text: &mut &str) -> Option<i128> {
    digits(text, 2..=2).filter(|number| *number < 60)
}

/// Appends a number with at least `width` digits, up to 20. That takes a tenth of the time of `write!`.
pub fn push_digits(out: &mut String, mut number: u64, width: usize) {
    let mut digits = [b'0'; 20];
    let mut start = digits.len();
    while number > 0 {
        start -= 1;
        digits[start] += (number % 10) as u8;
        number /= 10;
    }
    let start = start.min(digits.len().saturating_sub(width));
    out.extend(digits[start..].iter().map(|digit| char::from(digit & 0x7f)));
}

/// Appends `2020-01-02`. The year before 1 is 0, and earlier ones have a sign.
pub fn push_date(out: &mut String, days: i64) {
    let (year, month, day) = calendar::date(days);
    if year < 0 {
        out.push('-');
    }
    push_digits(out, year.unsigned_abs(), 4);
    for part in [month, day] {
        out.push('-');
        push_digits(out, part.unsigned_abs(), 2);
    }
}

/// Appends `HH:MM:SS`.
pub fn push_seconds(out: &mut String, seconds: u64) {
    push_digits(out, seconds / 3_600, 2);
    for part in [seconds / 60 % 60, seconds % 60] {
        out.push(':');
        push_digits(out, part, 2);
    }
}

/// Appends `[-]HH:MM:SS`, with no, six or nine fractional digits.
pub fn push_time(out: &mut String, nanos: i128) {
    if nanos < 0 {
        out.push('-');
    }
    // Times have at most 64 bits of milliseconds.
    let seconds = nanos.abs() / SECOND;
    let fraction = (nanos.abs() - seconds * SECOND) as u64;
    push_seconds(out, seconds as u64);
    if fraction > 0 {
        out.push('.');
        if fraction.is_multiple_of(1_000) {
            push_digits(out, fraction / 1_000, 6);
        } else {
            push_digits(out, fraction, 9);
        }
    }
}

/// As [`push_date`].
pub fn format_date(days: i64) -> String {
    let mut text = String::with_capacity(32);
    push_date(&mut text, days);
    text
}

/// As [`push_time`].
pub fn format_time(nanos: i128) -> String {
    let mut text = String::with_capacity(24);
    push_time(&mut text, nanos);
    text
}

/// Date and time with a space between them.
pub fn format_timestamp(nanos: i128) -> String {
    let days = days(nanos);
    let mut text = format_date(days);
    text.push(' ');
    push_time(&mut text, nanos - i128::from(days) * DAY);
    text
}

/// The day of a timestamp.
pub fn days(nanos: i128) -> i64 {
    // Timestamps have at most 64 bits of milliseconds.
    nanos.div_euclid(DAY) as i64
}
