//! Infers the columns of JSON from some keys or values.

use std::sync::Arc;

use connector::Schema;
use convert::JsonPayload;
use schema::json::{Number, View};

use crate::json::{self, Event, each_member, members};

/// Members beyond these are not inferred from JSON without a schema.
const MEMBERS_MAX: usize = 1_000;
/// A double has every integer up to this one.
pub const EXACT_MAX: u64 = 1 << 53;
/// No program needs more significant digits to write a double.
const DOUBLE_DIGITS: usize = 17;

pub type Members = Vec<(String, Tally)>;

#[derive(Debug, PartialEq)]
pub enum Found {
    /// The newest schema that `JsonConverter` has put into a record.
    Described(Arc<Schema>),
    /// The members of the rows in change events.
    Events(Members),
    Objects(Members),
}

/// In the order in which [`Tally::widest`] moves on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JsonType {
    Null,
    Boolean,
    Integer,
    Number,
    Text,
    Nested,
}

impl JsonType {
    pub fn of(json: &View<'_>) -> Self {
        match json {
            View::Null => Self::Null,
            View::Bool(_) => Self::Boolean,
            View::Number(Number::Int(_)) => Self::Integer,
            View::Number(_) => Self::Number,
            View::Text(_) => Self::Text,
            View::Array(_) | View::Object(_) => Self::Nested,
        }
    }

    fn of_text(raw: &str) -> Self {
        match raw.bytes().next() {
            None | Some(b'n') => Self::Null,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'"') => Self::Text,
            Some(b'[' | b'{') => Self::Nested,
            _ if raw.parse::<i64>().is_ok() => Self::Integer,
            _ => Self::Number,
        }
    }
}

/// Whether a double has the digits of a JSON number.
pub fn fits_double(number: &str) -> bool {
    let unsigned = number.trim_start_matches('-');
    if unsigned.bytes().all(|it| it.is_ascii_digit()) {
        return unsigned.parse::<u64>().is_ok_and(|it| it <= EXACT_MAX);
    }
    let mantissa = unsigned.split(['e', 'E']).next().unwrap_or_default();
    let digits = mantissa.trim_matches(['0', '.']).bytes().filter(u8::is_ascii_digit).count();
    let is_in_range = || number.parse::<f64>().is_ok_and(|it| it.is_finite() && it != 0.0);
    digits == 0 || (digits <= DOUBLE_DIGITS && is_in_range())
}

/// The values that a member has in a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Tally {
    /// By [`JsonType`]. A string that spells a number counts as that number.
    has: [bool; 6],
    /// Whether a number is written without quotes.
    has_bare_number: bool,
    /// Whether there is a number that a double would round.
    pub has_large: bool,
}

impl Tally {
    /// Adds the JSON text of a value.
    pub fn add(&mut self, raw: &str) {
        let quoted = raw.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let numeral = quoted.filter(|it| {
            it.ends_with(|last: char| last.is_ascii_digit())
                && json::raw(it).is_ok_and(|number| number.len() == it.len())
                && it.parse::<f64>().is_ok_and(f64::is_finite)
        });
        let value = numeral.unwrap_or(raw);
        let ty = JsonType::of_text(value);
        self.has[ty as usize] = true;
        if matches!(ty, JsonType::Integer | JsonType::Number) {
            self.has_bare_number |= numeral.is_none();
            self.has_large |= !fits_double(value);
        }
    }

    /// The narrowest type that holds all values. `"12"` is a number only among numbers.
    pub fn widest(&self) -> JsonType {
        let [_, booleans, integers, numbers, texts, nested] = self.has;
        let is_text = texts || ((integers || numbers) && (booleans || !self.has_bare_number));
        let types = [
            (nested, JsonType::Nested),
            (is_text, JsonType::Text),
            (numbers, JsonType::Number),
            (integers, JsonType::Integer),
            (booleans, JsonType::Boolean),
        ];
        types.into_iter().find(|it| it.0).map_or(JsonType::Null, |it| it.1)
    }
}

/// Returns what most of the samples are, if they are JSON objects. The newest is the last.
pub fn json<'a>(samples: &[&'a [u8]]) -> Option<Found> {
    let (mut objects, mut schemas) = (Vec::new(), Vec::new());
    for &bytes in samples {
        match Event::parse(bytes, None) {
            Ok(Event::Described { schema, .. }) => schemas.push(schema),
            Ok(Event::Plain(json)) if json.starts_with('{') => objects.push(json),
            _ => {}
        }
    }
    if 2 * objects.len() <= samples.len() {
        let schema = schemas.last().filter(|_| 2 * schemas.len() >= samples.len())?;
        return Some(Found::Described(JsonPayload::parse(schema).ok()?.schema));
    }
    let row = |json: &&'a str| match members(json, ["op", "source", "after", "before"]).ok()? {
        [Some(_), Some(_), after, before] => {
            [after, before].into_iter().flatten().find(|row| row.starts_with('{'))
        }
        _ => None,
    };
    let rows: Vec<_> = objects.iter().filter_map(row).collect();
    let are_events = 2 * rows.len() > objects.len();
    Some(if are_events { Found::Events(columns(&rows)) } else { Found::Objects(columns(&objects)) })
}

fn columns(rows: &[&str]) -> Members {
    let mut found = Members::new();
    for row in rows {
        // The rows were parsed before.
        _ = each_member(row, &mut |name, raw| {
            match found.iter().position(|(known, _)| known == name) {
                Some(at) => found[at].1.add(raw),
                None if found.len() >= MEMBERS_MAX => {}
                None => {
                    let mut tally = Tally::default();
                    tally.add(raw);
                    found.push((name.to_owned(), tally));
                }
            }
            Ok(())
        });
    }
    found
}
