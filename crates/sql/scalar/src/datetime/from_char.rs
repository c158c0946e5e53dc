//! `to_date` and `to_timestamp` with a template.

use super::civil::{MONTHS, WEEKDAYS, monday, valid_date};
use super::template::{self, Field, Node};
use super::tokens::Invalid;
use super::{DATE_MIN, HOUR, MINUTE, SECOND, date, timestamp, zones};
use crate::{Call, Datum, Error, Result, Type, Value, code};

#[derive(Clone, Copy)]
enum Slot {
    Year,
    IsoYear,
    Month,
    Day,
    DayOfYear,
    Week,
    IsoWeek,
    Weekday,
    Julian,
    Hour,
    Minute,
    Second,
    SecondOfDay,
    Micros,
    Pm,
    Bc,
    ZoneHour,
    ZoneMinute,
    Quarter,
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    slots: [Option<i64>; Slot::Quarter as usize + 1],
    is_12_hour: bool,
    is_west: bool,
}

fn invalid(message: impl Into<String>) -> Invalid {
    Error::new(code::INVALID_DATETIME_FORMAT, message).into()
}

pub(super) fn from_char(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let mut reader = Reader { rest: args[0].text(), ..Reader::default() };
    let value = reader.read(&template::parse(args[1].text())?).and_then(|()| reader.value(call));
    value.map_err(|invalid| invalid.report(args[0].text(), call.ty))
}

/// Returns the slot and the width of a numeric pattern.
fn numeric(name: &str) -> Option<(Slot, usize)> {
    Some(match name {
        "YYYY" | "YYY" | "YY" | "Y" => (Slot::Year, name.len()),
        "IYYY" | "IYY" | "IY" | "I" => (Slot::IsoYear, name.len()),
        "MM" => (Slot::Month, 2),
        "DD" => (Slot::Day, 2),
        "DDD" => (Slot::DayOfYear, 3),
        "WW" => (Slot::Week, 2),
        "IW" => (Slot::IsoWeek, 2),
        "D" | "ID" => (Slot::Weekday, 1),
        "J" => (Slot::Julian, 1),
        "Q" => (Slot::Quarter, 1),
        "HH" | "HH12" | "HH24" => (Slot::Hour, 2),
        "MI" => (Slot::Minute, 2),
        "SS" => (Slot::Second, 2),
        "SSSS" | "SSSSS" => (Slot::SecondOfDay, name.len()),
        "MS" => (Slot::Micros, 3),
        "US" => (Slot::Micros, 6),
        "TZH" => (Slot::ZoneHour, 2),
        "TZM" => (Slot::ZoneMinute, 2),
        _ => (Slot::Micros, name.strip_prefix("FF")?.parse().ok()?),
    })
}

impl Reader<'_> {
    fn get(&self, slot: Slot) -> Option<i64> {
        self.slots[slot as usize]
    }

    fn skip(&mut self, is_wanted: fn(char) -> bool) -> bool {
        self.rest.strip_prefix(is_wanted).map(|rest| self.rest = rest).is_some()
    }

    fn skip_spaces(&mut self) -> isize {
        let before = self.rest.len();
        self.rest = self.rest.trim_ascii_start();
        (before - self.rest.len()) as isize
    }

    /// Without `FX`, spaces around fields are skipped, and a separator may be missing.
    fn read(&mut self, nodes: &[Node]) -> Result<(), Invalid> {
        let is_separator = |c: char| c.is_ascii_punctuation() || c.is_ascii_whitespace();
        // `surplus` counts the characters that were skipped beyond those of the template.
        let (input, mut is_exact, mut surplus) = (self.rest, false, 0);
        for (index, node) in nodes.iter().enumerate() {
            match *node {
                _ if self.rest.is_empty() => break,
                Node::Field(Field { name: "FX", .. }) => is_exact = true,
                Node::Literal { letter, is_quoted: false } if !is_exact && is_separator(letter) => {
                    surplus -= isize::from(!self.skip(is_separator));
                }
                Node::Literal { .. } if !is_exact && surplus > 0 => surplus -= 1,
                Node::Literal { .. } => _ = self.skip(|_| true),
                Node::Field(field) => {
                    surplus += if is_exact { 0 } else { self.skip_spaces() };
                    if field.name == "TZH" && !self.skip(|c| c == '+') {
                        let skipped_minus =
                            surplus > 0 && input[..input.len() - self.rest.len()].ends_with('-');
                        self.is_west = self.skip(|c| c == '-') || skipped_minus;
                    }
                    self.read_field(field, nodes.get(index + 1))?;
                    surplus = if is_exact { 0 } else { self.skip_spaces() };
                }
            }
        }
        Ok(())
    }

    fn read_field(&mut self, field: Field, next: Option<&Node>) -> Result<(), Invalid> {
        let name = field.name;
        let (slot, value) = match name {
            "MONTH" | "Month" => (Slot::Month, self.read_word(name, &MONTHS)? + 1),
            "MON" | "Mon" => {
                (Slot::Month, self.read_word(name, &MONTHS.map(|name| &name[..3]))? + 1)
            }
            "DAY" | "Day" => (Slot::Weekday, self.read_word(name, &WEEKDAYS)?),
            "DY" | "Dy" => (Slot::Weekday, self.read_word(name, &WEEKDAYS.map(|name| &name[..3]))?),
            "AM" | "PM" => (Slot::Pm, self.read_word(name, &["am", "pm"])?),
            "A.M." | "P.M." => (Slot::Pm, self.read_word(name, &["a.m.", "p.m."])?),
            "AD" | "BC" => (Slot::Bc, self.read_word(name, &["ad", "bc"])?),
            "A.D." | "B.C." => (Slot::Bc, self.read_word(name, &["a.d.", "b.c."])?),
            _ => self.read_number(field, next)?,
        };
        self.is_12_hour |= matches!(slot, Slot::Pm) || matches!(name, "HH" | "HH12");
        if self.slots[slot as usize].replace(value).is_some_and(|old| old != 0 && old != value) {
            return Err(invalid(format!(
                "conflicting values for \"{name}\" field in formatting string"
            )));
        }
        Ok(())
    }

    fn mismatch(&self, name: &str) -> Invalid {
        let found: String = self.rest.chars().take(name.len()).collect();
        invalid(format!("invalid value \"{found}\" for \"{name}\""))
    }

    fn read_word(&mut self, name: &str, words: &[&str]) -> Result<i64, Invalid> {
        let is_next = |word: &&str| {
            self.rest.get(..word.len()).is_some_and(|next| next.eq_ignore_ascii_case(word))
        };
        let index = words.iter().position(is_next).ok_or_else(|| self.mismatch(name))?;
        self.rest = &self.rest[words[index].len()..];
        Ok(index as i64)
    }

    /// A number has a fixed width only if another follows it directly.
    fn read_number(&mut self, field: Field, next: Option<&Node>) -> Result<(Slot, i64), Invalid> {
        let name = field.name;
        let (slot, width) = numeric(name).ok_or_else(|| {
            Error::unsupported(format!("reading the formatting field \"{name}\""))
        })?;
        let is_fixed = match next {
            _ if field.is_compact || !field.ordinal.is_empty() => false,
            Some(Node::Field(next)) => numeric(next.name).is_some() && next.name != "TZH",
            Some(Node::Literal { letter, .. }) => letter.is_ascii_digit(),
            None => false,
        };
        self.skip_spaces();
        let sign = usize::from(self.rest.starts_with(['+', '-']));
        let available = sign + self.rest[sign..].bytes().take_while(u8::is_ascii_digit).count();
        let length = if is_fixed { width } else { available };
        if length > available || length == sign {
            return Err(self.mismatch(name));
        }
        let number = i64::from(self.rest[..length].parse::<i32>().map_err(|_| Invalid::Field)?);
        self.rest = self.rest.get(length + field.ordinal.len()..).unwrap_or("");
        let scaled = |digits: usize| number * 10_i64.pow(digits.saturating_sub(length) as u32);
        let value = match slot {
            // A short year is the nearest to 2020.
            Slot::Year | Slot::IsoYear if width < 4 && length < 4 => match number {
                70..100 => number + 1900,
                520.. => number + 1000,
                _ => number + 2000,
            },
            Slot::Micros if name == "MS" => scaled(3) * 1000,
            Slot::Micros => {
                let step = 10_i64.pow(6 - width as u32);
                (scaled(6) + step / 2) / step * step
            }
            Slot::Weekday => (number - i64::from(name == "D")) % 7,
            _ => number,
        };
        Ok((slot, value))
    }

    fn days(&self) -> Result<i64, Invalid> {
        let has = |slots: &[Slot]| slots.iter().any(|slot| self.get(*slot).is_some());
        if has(&[Slot::IsoYear, Slot::IsoWeek])
            && has(&[Slot::Year, Slot::Month, Slot::Day, Slot::DayOfYear, Slot::Week])
        {
            return Err(invalid("invalid combination of date conventions"));
        }
        let given = |slot| self.get(slot).filter(|value| *value != 0);
        let year = given(Slot::Year).or_else(|| given(Slot::IsoYear)).unwrap_or(0);
        let year = if given(Slot::Bc).is_some() { -year } else { year };
        let year = year + i64::from(year < 0);
        if let Some(day) = given(Slot::Julian) {
            return Ok(DATE_MIN + day);
        }
        if let Some(week) = given(Slot::IsoWeek) {
            let weekday = self.get(Slot::Weekday).map_or(0, |weekday| (weekday + 6) % 7);
            return Ok(monday(calendar::days(year, 1, 4)) + (week - 1) * 7 + weekday);
        }
        let day_of_year =
            given(Slot::Week).map(|week| week * 7 - 6).or_else(|| given(Slot::DayOfYear));
        match calendar::date(calendar::days(year, 1, day_of_year.unwrap_or(1))) {
            (same, month, day) if same == year => valid_date(
                year,
                given(Slot::Month).unwrap_or(month),
                given(Slot::Day).unwrap_or(day),
            )
            .ok_or(Invalid::Field),
            _ => Err(Invalid::Field),
        }
    }

    fn value(&self, call: &Call<'_>) -> Result<Value, Invalid> {
        let below = |slot, end: i64| {
            Some(self.get(slot).unwrap_or(0))
                .filter(|value| (0..end).contains(value))
                .ok_or(Invalid::Field)
        };
        let hour = match self.get(Slot::Hour).unwrap_or(0) {
            _ if !self.is_12_hour => below(Slot::Hour, 24)?,
            hour @ 1..=12 => hour % 12 + 12 * below(Slot::Pm, 2)?,
            hour => {
                return Err(invalid(format!("hour \"{hour}\" is invalid for the 12-hour clock")));
            }
        };
        let clock =
            hour * HOUR + below(Slot::Minute, 60)? * MINUTE + below(Slot::Second, 60)? * SECOND;
        let time =
            clock.max(below(Slot::SecondOfDay, 86_400)? * SECOND) + below(Slot::Micros, SECOND)?;
        if *call.ty == Type::Date {
            return Ok(date(self.days()?)?);
        }
        let local = timestamp(self.days()?, time)?;
        if self.get(Slot::ZoneHour).is_none() && self.get(Slot::ZoneMinute).is_none() {
            return Ok(Value::Bigint(zones::to_instant(local, Some(&call.env.zone))?));
        }
        let (Ok(hours), Ok(minutes)) = (below(Slot::ZoneHour, 16), below(Slot::ZoneMinute, 60))
        else {
            return Err(Invalid::Offset);
        };
        let offset = hours * HOUR + minutes * MINUTE;
        Ok(Value::Bigint(timestamp(0, if self.is_west { local + offset } else { local - offset })?))
    }
}
