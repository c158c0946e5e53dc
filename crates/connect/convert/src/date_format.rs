//! Formats and reads dates like Java's `SimpleDateFormat`, in UTC.

use std::fmt::Write as _;

use calendar::MONTHS;

/// The milliseconds of a day.
const DAY_MS: i64 = 86_400_000;
/// The largest width that `format!` takes.
const WIDTH_MAX: usize = u16::MAX as usize;
const WEEKDAYS: [&str; 7] =
    ["Thursday", "Friday", "Saturday", "Sunday", "Monday", "Tuesday", "Wednesday"];

/// Why a pattern has no meaning.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(String);

/// A pattern of letters.
#[derive(Debug, Clone)]
pub struct DateFormat(Vec<Part>);

#[derive(Debug, Clone)]
enum Part {
    Text(String),
    /// A letter and the number of its repetitions.
    Field(char, usize),
}

impl DateFormat {
    /// Parses a pattern.
    ///
    /// # Errors
    /// A letter has no meaning or is repeated too often, or a quote is not closed.
    pub fn new(pattern: &str) -> Result<Self, PatternError> {
        let mut parts = Vec::new();
        let mut text = String::new();
        let mut letters = pattern.chars().peekable();
        while let Some(letter) = letters.next() {
            match letter {
                '\'' if letters.next_if_eq(&'\'').is_some() => text.push('\''),
                '\'' => loop {
                    match letters.next() {
                        Some('\'') if letters.next_if_eq(&'\'').is_some() => text.push('\''),
                        Some('\'') => break,
                        Some(letter) => text.push(letter),
                        None => return Err(PatternError("Unterminated quote".to_owned())),
                    }
                },
                'A'..='Z' | 'a'..='z' => {
                    if !"GyYMLwWDdFEuaHkKhmsSzZX".contains(letter) {
                        let text = format!("Illegal pattern character '{letter}'");
                        return Err(PatternError(text));
                    }
                    if !text.is_empty() {
                        parts.push(Part::Text(std::mem::take(&mut text)));
                    }
                    let mut count = 1;
                    while letters.next_if_eq(&letter).is_some() {
                        count += 1;
                    }
                    if count > WIDTH_MAX {
                        let text = format!("'{letter}' is repeated more than {WIDTH_MAX} times");
                        return Err(PatternError(text));
                    }
                    parts.push(Part::Field(letter, count));
                }
                other => text.push(other),
            }
        }
        if !text.is_empty() {
            parts.push(Part::Text(text));
        }
        Ok(Self(parts))
    }

    /// Formats a time in milliseconds since 1970.
    pub fn show(&self, ms: i64) -> String {
        let date = Date::of(ms);
        let mut shown = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => shown.push_str(text),
                Part::Field(letter, count) => date.field(*letter, *count, &mut shown),
            }
        }
        shown
    }

    /// Reads a time in milliseconds since 1970; `None` if the text does not have this form. As in
    /// Java, further text may follow.
    pub fn read(&self, text: &str) -> Option<i64> {
        let time = self.fields(text)?;
        time.local_ms()?.checked_sub(time.zone.unwrap_or(0) * 60_000)
    }

    /// Reads the whole text, and rejects what no calendar or clock has, such as 31 February. Returns
    /// the local time in milliseconds since 1970, and the UTC offset in minutes if the text has one.
    pub fn read_strictly(&self, text: &str) -> Option<(i64, Option<i64>)> {
        let time = self.fields(text).filter(|time| time.text.is_empty() && time.is_real())?;
        Some((time.local_ms()?, time.zone))
    }

    fn fields<'a>(&self, text: &'a str) -> Option<PartialTime<'a>> {
        let mut reading = PartialTime { text, ..PartialTime::default() };
        let mut parts = self.0.iter().peekable();
        while let Some(part) = parts.next() {
            match part {
                Part::Text(text) => reading.text = reading.text.strip_prefix(text.as_str())?,
                Part::Field(letter, count) => {
                    // Only where another number follows does the count of letters bound this one.
                    let is_bounded = matches!(parts.peek(), Some(Part::Field(next, _)) if !"EGazXZ".contains(*next));
                    reading.field(*letter, *count, if is_bounded { *count } else { usize::MAX })?;
                }
            }
        }
        Some(reading)
    }
}

/// A time of which a part has been read.
struct PartialTime<'a> {
    text: &'a str,
    year: i64,
    month: i64,
    day: i64,
    day_of_year: Option<i64>,
    hour: i64,
    is_afternoon: bool,
    minute: i64,
    second: i64,
    ms: i64,
    /// Minutes that the clock is ahead of UTC.
    zone: Option<i64>,
    /// A field was read only by Java's leniency, such as a year of two digits for `yyyy`.
    is_doubtful: bool,
}

impl Default for PartialTime<'_> {
    fn default() -> Self {
        let (year, month, day) = (1970, 1, 1);
        let is_afternoon = false;
        PartialTime {
            text: "",
            year,
            month,
            day,
            day_of_year: None,
            hour: 0,
            is_afternoon,
            minute: 0,
            second: 0,
            ms: 0,
            zone: None,
            is_doubtful: false,
        }
    }
}

impl PartialTime<'_> {
    fn field(&mut self, letter: char, count: usize, most: usize) -> Option<()> {
        match letter {
            'M' | 'L' if self.text.starts_with(|first: char| first.is_alphabetic()) => {
                self.month = self.name(&MONTHS)? + 1;
            }
            'E' => _ = self.name(&WEEKDAYS)?,
            'a' => self.is_afternoon = self.name(&["AM", "PM"])? == 1,
            'G' => _ = self.name(&["AD"])?,
            'z' | 'Z' | 'X' => self.zone = Some(self.zone()?),
            'y' | 'Y' => {
                let before = self.text.len();
                let year = self.number(most)?;
                // Two digits mean the nearest such year; Java looks from 80 years ago on.
                let digits = before - self.text.len();
                let is_short = count <= 2 && digits == 2;
                self.is_doubtful |= letter == 'Y' || !(is_short || digits == 4);
                self.year =
                    if is_short { year + if year < 46 { 2_000 } else { 1_900 } } else { year };
            }
            'M' | 'L' => self.month = self.number(most)?,
            'd' => self.day = self.number(most)?,
            'H' | 'K' => self.hour = self.number(most)?,
            'h' | 'k' => {
                let hours = if letter == 'h' { 12 } else { 24 };
                let hour = self.number(most)?;
                self.is_doubtful |= !(1..=hours).contains(&hour);
                self.hour = if hour == hours { 0 } else { hour };
            }
            'm' => self.minute = self.number(most)?,
            's' => self.second = self.number(most)?,
            'S' => {
                let before = self.text.len();
                self.ms = self.number(most)?;
                // Java reads ".5" as 5 milliseconds.
                self.is_doubtful |= before - self.text.len() != 3;
            }
            'D' => self.day_of_year = Some(self.number(most)?),
            'u' => _ = self.number(most)?,
            // Dates by weeks are not implemented.
            _ => return None,
        }
        Some(())
    }

    fn number(&mut self, most: usize) -> Option<i64> {
        let (negative, text) =
            self.text.strip_prefix('-').map_or((false, self.text), |t| (true, t));
        let digits = text.bytes().take(most.min(9)).take_while(u8::is_ascii_digit).count();
        let (digits, rest) = text.split_at(digits);
        let number: i64 = digits.parse().ok()?;
        self.text = rest;
        Some(if negative { -number } else { number })
    }

    fn name(&mut self, names: &[&str]) -> Option<i64> {
        let begins = |name: &str| {
            let head = self.text.get(..name.len());
            head.is_some_and(|head| head.eq_ignore_ascii_case(name)).then_some(name.len())
        };
        let found = names.iter().enumerate().find_map(|(at, name)| {
            let length = begins(name).or_else(|| begins(name.get(..3)?))?;
            Some((at, length))
        });
        let (at, length) = found?;
        self.text = &self.text[length..];
        i64::try_from(at).ok()
    }

    fn zone(&mut self) -> Option<i64> {
        for name in ["UTC", "GMT", "Z"] {
            if let Some(rest) = self.text.strip_prefix(name) {
                self.text = rest;
                if name != "GMT" || !rest.starts_with(['+', '-']) {
                    return Some(0);
                }
            }
        }
        let sign = if self.text.starts_with('-') { -1 } else { 1 };
        self.text = self.text.strip_prefix(['+', '-'])?;
        let hours = self.number(2)?;
        self.text = self.text.strip_prefix(':').unwrap_or(self.text);
        let minutes =
            if self.text.starts_with(|c: char| c.is_ascii_digit()) { self.number(2)? } else { 0 };
        Some(sign * (hours * 60 + minutes))
    }

    fn days(&self) -> i64 {
        // A thirteenth month is the first of the next year, as in Java.
        match self.day_of_year {
            Some(day) => calendar::days(self.year, 1, day),
            None => calendar::days(self.year, self.month, self.day),
        }
    }

    fn is_real(&self) -> bool {
        let (year, month, day) = calendar::date(self.days());
        let is_date = self.day_of_year.is_some() || (month, day) == (self.month, self.day);
        let is_time = (0..if self.is_afternoon { 12 } else { 24 }).contains(&self.hour)
            && [self.minute, self.second].iter().all(|value| (0..60).contains(value))
            && (0..1_000).contains(&self.ms);
        !self.is_doubtful && year == self.year && is_date && is_time
    }

    fn local_ms(&self) -> Option<i64> {
        let days = self.days();
        let hours = self.hour + if self.is_afternoon { 12 } else { 0 };
        let seconds = (hours * 60 + self.minute) * 60 + self.second;
        days.checked_mul(DAY_MS)?.checked_add(seconds * 1_000 + self.ms)
    }
}

struct Date {
    days: i64,
    year: i64,
    month: usize,
    day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    ms: i64,
}

impl Date {
    fn of(ms: i64) -> Self {
        let (days, rest) = (ms.div_euclid(DAY_MS), ms.rem_euclid(DAY_MS));
        let (year, month, day) = calendar::date(days);
        Self {
            days,
            year,
            month: usize::try_from(month - 1).unwrap_or_default(),
            day,
            hour: rest / 3_600_000,
            minute: rest / 60_000 % 60,
            second: rest / 1_000 % 60,
            ms: rest % 1_000,
        }
    }

    fn field(&self, letter: char, count: usize, shown: &mut String) {
        let first_of_year = calendar::days(self.year, 1, 1);
        let weekday = self.days.rem_euclid(7) as usize;
        // Weeks as in Java's root and US locales: they end on Saturday, which gives them their year.
        let saturday = self.days + (2 - self.days).rem_euclid(7);
        let week_year = calendar::date(saturday).0;
        let name = |names: &[&str], at: usize, full: bool| {
            let name = names.get(at).copied().unwrap_or_default();
            if full { name.to_owned() } else { name.chars().take(3).collect() }
        };
        let number = match letter {
            'y' if count == 2 => self.year.rem_euclid(100),
            'Y' if count == 2 => week_year.rem_euclid(100),
            'y' => self.year,
            'Y' => week_year,
            'M' | 'L' if count >= 3 => {
                shown.push_str(&name(&MONTHS, self.month, count > 3));
                return;
            }
            'M' | 'L' => self.month as i64 + 1,
            'w' => (saturday - calendar::days(week_year, 1, 1)) / 7 + 1,
            'W' => (saturday - self.days + self.day - 1) / 7 + 1,
            'F' => (self.day - 1) / 7 + 1,
            'D' => self.days - first_of_year + 1,
            'd' => self.day,
            'E' => {
                shown.push_str(&name(&WEEKDAYS, weekday, count > 3));
                return;
            }
            'u' => (self.days + 3).rem_euclid(7) + 1,
            'H' => self.hour,
            'k' => (self.hour + 23) % 24 + 1,
            'K' => self.hour % 12,
            'h' => (self.hour + 11) % 12 + 1,
            'm' => self.minute,
            's' => self.second,
            'S' => self.ms,
            'G' => return shown.push_str("AD"),
            'a' => return shown.push_str(if self.hour < 12 { "AM" } else { "PM" }),
            'Z' => return shown.push_str("+0000"),
            'X' => return shown.push('Z'),
            _ => return shown.push_str("UTC"),
        };
        let _ = write!(shown, "{number:0count$}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_java() {
        let check = |pattern: &str, ms: i64| DateFormat::new(pattern).unwrap().show(ms);
        let time = 1_709_210_096_007;
        assert_eq!(check("yyyy-MM-dd HH:mm:ss:SSS", time), "2024-02-29 12:34:56:007");
        assert_eq!(check("yy MMM MMMM E EEEE", time), "24 Feb February Thu Thursday");
        assert_eq!(check("D 'at' h a ''X", time), "60 at 12 PM 'Z");
        assert_eq!(check("yyyy-MM-dd", -1), "1969-12-31");
        assert_eq!(check("yyyy-MM-dd u", 0), "1970-01-01 4");
        assert_eq!(check("YYYY-ww W", 1_735_516_800_000), "2025-01 5");
        for (pattern, text, expected) in [
            ("yyyy-DDD HH:mm z", "2024-060 14:34 GMT+02:00", Some(time - 56_007)),
            ("yyyy-MM-dd'T'HH:mm:ss.SSS'Z'", "2024-02-29T12:34:56.007Z", Some(time)),
            ("yyyyMMddHHmmss", "20240229123456", Some(time - 7)),
            ("dd MMM yy hh:mm a Z", "29 Feb 24 02:34 PM +0200", Some(time - 56_007)),
            ("yyyy-MM-dd", "1969-12-31", Some(-DAY_MS)),
            ("yyyy-MM-dd", "yesterday", None),
            ("yyyy-MM-dd", "", None),
        ] {
            assert_eq!(DateFormat::new(pattern).unwrap().read(text), expected, "{text}");
        }
        let strictly = |text| DateFormat::new("yyyy-MM-dd").unwrap().read_strictly(text);
        assert_eq!(strictly("1970-01-02"), Some((DAY_MS, None)));
        for text in ["02-01-2026", "2026-02-31", "2026-13-01", "2026-01-02 10:00"] {
            assert_eq!(strictly(text), None, "{text}");
        }
        assert!(DateFormat::new("b").is_err());
        assert!(DateFormat::new("'x").is_err());
    }

    #[test]
    fn a_field_can_be_as_wide_as_it_can_be_shown() {
        assert_eq!(DateFormat::new(&"d".repeat(WIDTH_MAX)).unwrap().show(0).len(), WIDTH_MAX);
        assert!(DateFormat::new(&"d".repeat(WIDTH_MAX + 1)).is_err());
    }

    #[test]
    fn a_zone_cannot_move_a_time_out_of_range() {
        let format = DateFormat::new("yyyy-MM-dd HH:mm:ss.SSSXXX").unwrap();
        assert_eq!(format.read("292278994-08-17 07:12:55.807Z"), Some(i64::MAX));
        assert_eq!(format.read("292278994-08-17 07:12:55.807-01:00"), None);
    }
}
