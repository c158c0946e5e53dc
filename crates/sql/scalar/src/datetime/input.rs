//! Reads dates, times and timestamps.

use jiff::tz::TimeZone;

use super::civil::{Civil, MONTHS, WEEKDAYS, valid_date, valid_time};
use super::tokens::{self, Invalid, Token, integer};
use super::{date, functions, infinite, interval_input, timestamp, zones};
use crate::{Datum, Env, Error, Result, Type, Value};

pub(crate) fn parse(text: &str, ty: &Type, env: &Env) -> Result<Value> {
    let is_time = matches!(ty, Type::Time(_));
    match text.trim_ascii().to_ascii_lowercase().as_str() {
        _ if *ty == Type::Interval => interval_input::interval_with_fields(text, "second", None),
        "now" => relative("now", ty, env),
        "infinity" if !is_time => Ok(infinite(1, ty)),
        "-infinity" if !is_time => Ok(infinite(-1, ty)),
        "epoch" if !is_time => parse("1970-01-01 z", ty, env),
        lower => Fields::read(lower, is_time, env)
            .and_then(|fields| fields.value(ty, env))
            .map_err(|invalid| invalid.report(text, ty)),
    }
}

/// Returns the time of the statement. A materialized view has none, and its `Env::now` is 0.
fn relative(word: &str, ty: &Type, env: &Env) -> Result<Value> {
    if env.now == 0 {
        return Err(Error::unsupported(format!("the time \"{word}\" in a materialized view")));
    }
    functions::now_as(ty, env)
}

fn position(names: &[&str], word: &str) -> Option<usize> {
    names
        .iter()
        .position(|name| word.eq_ignore_ascii_case(name) || word.eq_ignore_ascii_case(&name[..3]))
}

pub(super) fn month(word: &str) -> Option<i64> {
    if word == "sept" { Some(9) } else { position(&MONTHS, word).map(|index| index as i64 + 1) }
}

/// A field may be given only once.
fn set<T>(field: &mut Option<T>, value: T) -> Result<(), Invalid> {
    field.replace(value).map_or(Ok(()), |_| Err(Invalid::Syntax))
}

#[derive(Default)]
struct Fields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    has_short_year: bool,
    has_month_name: bool,
    clock: Option<(i64, i64, i64)>,
    is_pm: Option<bool>,
    is_bc: Option<bool>,
    zone: Option<TimeZone>,
}

impl Fields {
    fn read(text: &str, is_time: bool, env: &Env) -> Result<Fields, Invalid> {
        let mut fields = Fields::default();
        let tokens = tokens::split(text)?;
        for (index, &(token, text)) in tokens.iter().enumerate() {
            let has_day = fields.month.is_some() && fields.day.is_some();
            let is_past_date = is_time || (has_day && fields.year.is_some());
            let is_last = index + 1 == tokens.len();
            match token {
                Token::Time => set(&mut fields.clock, tokens::clock(text)?)?,
                Token::Signed => set(&mut fields.zone, offset(text)?)?,
                Token::Compound if has_day || (is_time && (index > 0 || is_last)) => {
                    fields.read_zone(text)?
                }
                Token::Compound => fields.read_date(text)?,
                Token::Number if is_past_date => fields.read_compact_time(text)?,
                Token::Number if text.contains('.') => fields.read_date(text)?,
                Token::Number if text.len() >= 6 && !has_day => fields.read_compact_date(text)?,
                Token::Number => fields.read_number(text)?,
                Token::Word if text == "t" && is_past_date && !is_last && !(is_time && has_day) => {
                }
                Token::Word => fields.read_word(text, env)?,
            }
        }
        Ok(fields)
    }

    /// Reads `europe/paris` or `040506-08`.
    fn read_zone(&mut self, text: &str) -> Result<(), Invalid> {
        if !text.starts_with(|c: char| c.is_ascii_digit()) {
            return set(&mut self.zone, zones::find(text)?);
        }
        let (time, zone) = text.split_at(text.find('-').ok_or(Invalid::Syntax)?);
        set(&mut self.zone, offset(zone)?)?;
        self.read_compact_time(time)
    }

    fn read_compact_time(&mut self, text: &str) -> Result<(), Invalid> {
        let micros = match text.find('.').unwrap_or(text.len()) {
            4 => tokens::seconds(&format!("0{}", &text[4..]))?,
            6 => tokens::seconds(&text[4..])?,
            _ => return Err(Invalid::Syntax),
        };
        set(&mut self.clock, (integer(&text[..2])?, integer(&text[2..4])?, micros))
    }

    fn read_date(&mut self, text: &str) -> Result<(), Invalid> {
        let parts = text.split(['-', '/', '.']).filter(|part| !part.is_empty());
        for number in parts.clone().filter_map(month) {
            self.has_month_name = true;
            set(&mut self.month, number)?;
        }
        parts.filter(|part| month(part).is_none()).try_for_each(|part| self.read_number(part))?;
        self.year.and(self.month).and(self.day).map(drop).ok_or(Invalid::Syntax)
    }

    /// A number is the next of month, day and year, unless its length shows it to be a year.
    fn read_number(&mut self, text: &str) -> Result<(), Invalid> {
        let (number, length) = (integer(text)?, text.len());
        i32::try_from(number).map_err(|_| Invalid::Field)?;
        let is_year = match (self.year, self.month, self.day) {
            (Some(_), None, None) if length == 3 && (1..=366).contains(&number) => {
                (self.day_of_year, self.month, self.day) = (Some(number), Some(1), Some(1));
                return Ok(());
            }
            (None, None, _) => length > 2,
            (None, Some(_), None) => length > 2 && self.has_month_name,
            (year, ..) => year.is_none(),
        };
        if is_year {
            self.has_short_year = length <= 2;
            return set(&mut self.year, number);
        }
        set(if self.month.is_none() { &mut self.month } else { &mut self.day }, number)
    }

    fn set_date(&mut self, year: i64, month: i64, day: i64) -> Result<(), Invalid> {
        set(&mut self.year, year)?;
        set(&mut self.month, month)?;
        set(&mut self.day, day)
    }

    fn read_compact_date(&mut self, text: &str) -> Result<(), Invalid> {
        let number = integer(text)?;
        i32::try_from(number / 10_000).map_err(|_| Invalid::Field)?;
        self.has_short_year = text.len() == 6;
        self.set_date(number / 10_000, number / 100 % 100, number % 100)
    }

    fn read_word(&mut self, word: &str, env: &Env) -> Result<(), Invalid> {
        if let Some(number) = month(word) {
            // In "8 Jan", the number was taken for the month.
            if !std::mem::replace(&mut self.has_month_name, true) && self.day.is_none() {
                self.day = self.month.take();
            }
            return set(&mut self.month, number);
        }
        if let Some(index) = ["yesterday", "today", "tomorrow"].iter().position(|day| *day == word)
        {
            let day = Civil::of_date(relative(word, &Type::Date, env)?.int() + index as i64 - 1);
            return self.set_date(day.year, day.month, day.day);
        }
        match word {
            "am" | "pm" => set(&mut self.is_pm, word == "pm"),
            "ad" | "bc" => set(&mut self.is_bc, word == "bc"),
            "allballs" => {
                set(&mut self.clock, (0, 0, 0)).and_then(|()| set(&mut self.zone, TimeZone::UTC))
            }
            "at" | "on" | "tues" | "weds" | "thur" | "thurs" => Ok(()),
            _ if position(&WEEKDAYS, word).is_some() => Ok(()),
            _ => set(&mut self.zone, zones::find(word).map_err(|_| Invalid::Syntax)?),
        }
    }

    fn days(&self) -> Result<Option<i64>, Invalid> {
        let exceeds = |field: Option<i64>, max| field.is_some_and(|field| field < 1 || field > max);
        if exceeds(self.month, 12) || exceeds(self.day, 31) {
            return Err(Invalid::Field);
        }
        let (Some(year), Some(month), Some(day)) = (self.year, self.month, self.day) else {
            return Ok(None);
        };
        let year = match (year, self.is_bc == Some(true)) {
            (_, false) if self.has_short_year => year + if year < 70 { 2000 } else { 1900 },
            (0, _) => return Err(Invalid::Field),
            (_, true) => 1 - year,
            (_, false) => year,
        };
        Ok(Some(
            valid_date(year, month, day).ok_or(Invalid::Field)? + self.day_of_year.unwrap_or(1) - 1,
        ))
    }

    fn value(&self, ty: &Type, env: &Env) -> Result<Value, Invalid> {
        let (hour, minute, micros) = self.clock.unwrap_or_default();
        let hour = match self.is_pm {
            Some(_) if hour > 12 => return Err(Invalid::Field),
            Some(is_pm) => hour % 12 + 12 * i64::from(is_pm),
            None => hour,
        };
        let time = valid_time(hour, minute, micros).ok_or(Invalid::Field)?;
        match (ty, self.days()?) {
            (Type::Time(_), _) if self.clock.is_some() => Ok(Value::Bigint(time)),
            (Type::Time(_), _) | (_, None) => Err(Invalid::Syntax),
            (Type::Date, Some(days)) => Ok(date(days)?),
            (_, Some(days)) => {
                let zone = zones::of(ty, env).map(|session| self.zone.as_ref().unwrap_or(session));
                Ok(Value::Bigint(zones::to_instant(timestamp(days, time)?, zone)?))
            }
        }
    }
}

/// Reads `+2`, `+0230` or `+02:30:00`, east of UTC.
pub(super) fn offset(text: &str) -> Result<TimeZone, Invalid> {
    let (sign, text) = tokens::signed(text);
    let parts = text.splitn(4, ':').map(integer).collect::<Result<Vec<_>, _>>()?;
    let (hours, minutes, seconds) = match parts[..] {
        [both] if text.len() > 2 => (both / 100, both % 100, 0),
        [hours] => (hours, 0, 0),
        [hours, minutes] => (hours, minutes, 0),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return Err(Invalid::Syntax),
    };
    if hours > 15 || minutes > 59 || seconds > 59 {
        return Err(Invalid::Offset);
    }
    zones::fixed(sign * (hours * 3600 + minutes * 60 + seconds)).ok_or(Invalid::Offset)
}
