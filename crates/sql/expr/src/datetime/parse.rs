//! Reads an instant with a pattern, ignoring letter case. Missing fields are those of
//! 1970-01-01T00:00.

use super::zone::NAMES;
use super::{DAY_MS, DateTimePattern, Field, OffsetStyle, Part, Zone, field_value};
use crate::EvalError;
use crate::values::excerpt;

impl DateTimePattern {
    /// Returns milliseconds since the epoch. `zone` applies unless the text names one.
    ///
    /// # Errors
    /// The text does not match the pattern, or a field is out of range.
    pub fn parse(&self, text: &str, zone: &Zone) -> Result<i64, EvalError> {
        let (local, named) = self.read(text)?;
        Ok(named.as_ref().unwrap_or(zone).instant_ms(local))
    }

    /// Returns the local date and time, whatever zone the text names.
    pub(crate) fn parse_local(&self, text: &str) -> Result<i64, EvalError> {
        Ok(self.read(text)?.0)
    }

    fn read(&self, text: &str) -> Result<(i64, Option<Zone>), EvalError> {
        let fail = |reason: String| {
            let (text, pattern) = (excerpt(text), excerpt(&self.text));
            EvalError::new(format!("Failed to parse {text} with pattern {pattern}: {reason}"))
        };
        let mut reader = Reader { rest: text, fields: [None; _], offset: None, zone: None };
        if reader.parts(&self.parts).is_none() || !reader.rest.is_empty() {
            return Err(fail(format!(
                "unexpected text at index {}",
                text.len() - reader.rest.len()
            )));
        }
        Ok((reader.local_ms().map_err(fail)?, reader.offset.or(reader.zone)))
    }
}

#[derive(Clone)]
struct Reader<'a> {
    rest: &'a str,
    fields: [Option<i64>; Field::COUNT],
    offset: Option<Zone>,
    zone: Option<Zone>,
}

impl Reader<'_> {
    fn parts(&mut self, parts: &[Part]) -> Option<()> {
        for (at, part) in parts.iter().enumerate() {
            match part {
                Part::Literal(text) => self.word(text).then_some(())?,
                Part::Number { field, min, max } => {
                    let value = self.number(*field, *min, *max, &parts[at + 1..])?;
                    self.set(*field, value)?;
                }
                Part::ShortYear(field) => {
                    let year = 2000 + self.digits(2)?;
                    self.set(*field, year)?;
                }
                Part::Fraction(digits) => {
                    let nanos = self.digits(*digits)? * 10_i64.pow(9 - *digits as u32);
                    self.set(Field::Nano, nanos)?;
                }
                Part::Name { field, names } => {
                    let index = names.iter().position(|name| self.word(name))?;
                    self.set(*field, index as i64 + 1)?;
                }
                Part::Offset(style) => self.offset = Some(Zone::fixed(self.offset(style)?)?),
                Part::ZoneId => self.zone = Some(self.zone_id()?),
                Part::ZoneName { long } => self.zone = Some(self.zone_name(*long)?),
                Part::Optional(parts) => {
                    let before = self.clone();
                    if self.parts(parts).is_none() {
                        *self = before;
                    }
                }
            }
        }
        Some(())
    }

    fn set(&mut self, field: Field, value: i64) -> Option<()> {
        (*self.fields[field as usize].get_or_insert(value) == value).then_some(())
    }

    fn word(&mut self, word: &str) -> bool {
        let split = self.rest.split_at_checked(word.len());
        let found = split.filter(|(start, _)| start.eq_ignore_ascii_case(word));
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    fn digits_ahead(&self) -> usize {
        self.rest.bytes().take_while(u8::is_ascii_digit).count()
    }

    fn digits(&mut self, count: usize) -> Option<i64> {
        if self.digits_ahead() < count {
            return None;
        }
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        digits.parse().ok()
    }

    /// A number of variable width leaves digits for the fixed-width fields that adjoin it.
    fn number(&mut self, field: Field, min: usize, max: usize, next: &[Part]) -> Option<i64> {
        let reserved = next.iter().map_while(|part| match part {
            Part::Number { min, max, .. } if min == max => Some(*min),
            Part::ShortYear(_) => Some(2),
            Part::Fraction(digits) => Some(*digits),
            _ => None,
        });
        // A year with more digits than its pattern has a sign.
        let needs_sign = min >= 4 && !field.is_time();
        let is_negative = field == Field::Year && self.word("-");
        let has_plus = needs_sign && !is_negative && self.word("+");
        let count = self.digits_ahead().saturating_sub(reserved.sum()).clamp(min, max);
        if needs_sign && !is_negative && has_plus != (count > min) {
            return None;
        }
        self.digits(count).map(|value| if is_negative { -value } else { value })
    }

    fn offset(&mut self, style: &OffsetStyle) -> Option<i64> {
        if style.prefix.is_empty() && style.zero.is_some_and(|zero| self.word(zero)) {
            return Some(0);
        }
        self.word(style.prefix).then_some(())?;
        let sign = if self.word("-") { -1 } else { i64::from(self.word("+")) };
        if sign == 0 {
            return (!style.prefix.is_empty()).then_some(0);
        }
        let hours =
            self.digits(if style.pad_hours { 2 } else { self.digits_ahead().clamp(1, 2) })?;
        let minutes =
            self.sixtieths(style.colon).or_else(|| style.minutes_optional.then_some(0))?;
        let seconds = if style.seconds { self.sixtieths(style.colon).unwrap_or(0) } else { 0 };
        Some(sign * (hours * 3600 + minutes * 60 + seconds))
    }

    /// Reads the minutes or seconds of an offset, or nothing.
    fn sixtieths(&mut self, colon: bool) -> Option<i64> {
        let before = self.rest;
        let value = (!colon || self.word(":")).then(|| self.digits(2)).flatten();
        let value = value.filter(|value| *value < 60);
        if value.is_none() {
            self.rest = before;
        }
        value
    }

    /// Reads the longest ID that is a zone's.
    fn zone_id(&mut self) -> Option<Zone> {
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_+-:".contains(byte);
        let length = self.rest.bytes().take(40).take_while(is_part).count();
        let found = |end| Some((Zone::new(&self.rest[..end].to_ascii_uppercase()).ok()?, end));
        let (zone, end) = (1..=length).rev().find_map(found)?;
        self.rest = &self.rest[end..];
        Some(zone)
    }

    fn zone_name(&mut self, long: bool) -> Option<Zone> {
        let before = self.rest;
        let known =
            NAMES.iter().find(|(short, name, _)| self.word(if long { name } else { short }));
        let continues = |c: char| c.is_ascii_alphanumeric() || c == '+' || c == '-';
        match known {
            Some((_, _, id)) if !self.rest.starts_with(continues) => Zone::new(id).ok(),
            _ => {
                self.rest = before;
                self.zone_id()
            }
        }
    }

    /// Returns a field that was read, if it is in its range.
    fn field(&self, field: Field, min: i64, max: i64) -> Result<Option<i64>, String> {
        match self.fields[field as usize] {
            Some(value) if !(min..=max).contains(&value) => {
                Err(format!("{field:?} must be from {min} to {max}, but is {value}"))
            }
            value => Ok(value),
        }
    }

    fn local_ms(&self) -> Result<i64, String> {
        let (days, ms) = (self.days()?, self.time_ms()?);
        let has = |field: Field| self.fields[field as usize].is_some();
        let has_year = has(Field::Year) || has(Field::YearOfEra) || has(Field::WeekYear);
        let has_day = has(Field::Day) || has(Field::DayOfYear);
        let mut redundant = vec![];
        if has_year && has_day {
            redundant.extend([Field::Weekday, Field::LocalWeekday, Field::Quarter, Field::Month]);
            redundant.extend([Field::WeekOfYear, Field::WeekOfMonth, Field::WeekdayInMonth]);
        }
        redundant.push(Field::HalfDay);
        for field in redundant {
            let actual = field_value(field, days, ms % DAY_MS);
            if self.fields[field as usize].is_some_and(|value| value != actual) {
                return Err(format!("{field:?} contradicts the other fields"));
            }
        }
        Ok(days * DAY_MS + ms)
    }

    fn days(&self) -> Result<i64, String> {
        const YEARS: i64 = 200_000_000;
        let is_bc = self.fields[Field::Era as usize] == Some(1);
        let of_era = self.field(Field::YearOfEra, 1, YEARS)?.map(|y| if is_bc { 1 - y } else { y });
        let year = self.field(Field::Year, -YEARS, YEARS)?.or(of_era);
        let day = self.field(Field::Day, 1, 31)?;
        match (year, self.field(Field::WeekYear, 1, YEARS)?, self.field(Field::WeekOfYear, 1, 53)?)
        {
            (None, Some(year), Some(week)) if day.is_none() => {
                let first = calendar::days(year, 1, 1);
                let by_name = self.fields[Field::Weekday as usize].map(|day| day % 7 + 1);
                let weekday = self.field(Field::LocalWeekday, 1, 7)?.or(by_name).unwrap_or(1);
                return Ok(first - field_value(Field::LocalWeekday, first, 0)
                    + (week - 1) * 7
                    + weekday);
            }
            (None, Some(_), _) => return Err("'Y' is the week-based year; use 'y'".into()),
            _ => {}
        }
        let year = year.unwrap_or(1970);
        let length = calendar::days(year + 1, 1, 1) - calendar::days(year, 1, 1);
        if let Some(day) = self.field(Field::DayOfYear, 1, length)? {
            return Ok(calendar::days(year, 1, day));
        }
        let quarter = self.field(Field::Quarter, 1, 4)?.map(|quarter| quarter * 3 - 2);
        let month = self.field(Field::Month, 1, 12)?.or(quarter).unwrap_or(1);
        // As in Java, 31 April is the last day of April.
        Ok(calendar::days(year, month, day.unwrap_or(1)).min(calendar::days(year, month + 1, 0)))
    }

    fn time_ms(&self) -> Result<i64, String> {
        let of_day =
            self.field(Field::NanoOfDay, 0, DAY_MS * 1_000_000 - 1)?.map(|n| n / 1_000_000);
        if let Some(ms) = self.field(Field::MilliOfDay, 0, DAY_MS - 1)?.or(of_day) {
            return Ok(ms);
        }
        let half_day = self.field(Field::HalfDayClockHour, 0, 12)?.map(|hour| hour % 12);
        let half_day = self.field(Field::HalfDayHour, 0, 11)?.or(half_day).unwrap_or(0);
        let afternoon = if self.fields[Field::HalfDay as usize] == Some(2) { 12 } else { 0 };
        let clock = self.field(Field::ClockHour, 0, 24)?.map(|hour| hour % 24);
        let hour = self.field(Field::Hour, 0, 24)?.or(clock).unwrap_or(half_day + afternoon);
        let minute = self.field(Field::Minute, 0, 59)?.unwrap_or(0);
        let second = self.field(Field::Second, 0, 59)?.unwrap_or(0);
        let nano = self.field(Field::Nano, 0, 999_999_999)?.unwrap_or(0);
        let ms = ((hour * 60 + minute) * 60 + second) * 1000 + nano / 1_000_000;
        // 24:00 is the end of the day.
        if ms > DAY_MS { Err("Hour must be from 0 to 23, but is 24".into()) } else { Ok(ms) }
    }
}
