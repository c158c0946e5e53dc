//! Keywords for single values: types, enums, numbers, strings.

use std::cmp::Ordering;

use super::formats::has_format;
use super::{Checker, MAX_CHECKS};
use crate::Error;
use crate::json::{Json, Number, Object, Value, write_text};
use crate::json_schema::documents::Found;
use crate::json_schema::draft::Draft;

impl<'a> Checker<'a> {
    pub(super) fn value(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        value: &Json,
    ) -> Result<(), Error> {
        if let Some(types) = object.get("type") {
            let words = types.as_array().unwrap_or_else(|| std::slice::from_ref(types));
            if !words
                .iter()
                .filter_map(Json::as_text)
                .any(|word| is_of_type(value, word, found.draft))
            {
                let words: Vec<_> = words.iter().filter_map(Json::as_text).collect();
                let found = value.kind();
                return Err(self.error(format!("expected {}, found {found}", words.join(" or "))));
            }
        }
        let allowed = object.get("enum").and_then(Json::as_array);
        self.checks += allowed.map_or(0, <[Json]>::len);
        if let Some(values) = allowed
            && !values.iter().any(|allowed| same(allowed, value))
        {
            let first: Vec<_> = values.iter().take(5).map(Json::to_string).collect();
            let more = if values.len() > 5 { ", …" } else { "" };
            return Err(self.error(format!("expected one of {}{more}", first.join(", "))));
        }
        if let Some(constant) = object.get("const").filter(|_| found.draft > Draft::Four)
            && !same(constant, value)
        {
            return Err(self.error(format!("expected {constant}")));
        }
        match &value.value {
            Value::Number(number) => self.number(found.draft, object, number),
            Value::Text(text) => self.text(found.draft, object, text),
            _ => Ok(()),
        }
    }

    fn number(&mut self, draft: Draft, object: &Object, number: &Number) -> Result<(), Error> {
        let limit = |keyword: &str| object.get(keyword).and_then(Json::as_number);
        let is_set = |keyword: &str| object.get(keyword).and_then(Json::as_bool) == Some(true);
        for (keyword, exclusive, outside, word) in [
            ("minimum", "exclusiveMinimum", Ordering::Less, "greater"),
            ("maximum", "exclusiveMaximum", Ordering::Greater, "less"),
        ] {
            // In draft 4 the exclusive keyword is a flag for the other one.
            let limits = [
                (limit(keyword), draft == Draft::Four && is_set(exclusive)),
                (limit(exclusive).filter(|_| draft > Draft::Four), true),
            ];
            for (limit, is_exclusive) in limits {
                let Some(limit) = limit else { continue };
                let order = number.compare(limit);
                if order == outside || (is_exclusive && order.is_eq()) {
                    let equal = if is_exclusive { "" } else { " or equal to" };
                    return Err(
                        self.error(format!("{} is not {word} than{equal} {limit}", short(number)))
                    );
                }
            }
        }
        let Some(divisor) = limit("multipleOf") else { return Ok(()) };
        // Division takes time for each pair of digits.
        let digits = divisor.to_string().len();
        self.checks += digits.saturating_mul(digits + number.to_string().len()) / 4;
        self.check_steps()?;
        if !number.is_multiple_of(divisor) {
            return Err(self.error(format!("{} is not a multiple of {divisor}", short(number))));
        }
        Ok(())
    }

    fn text(&mut self, draft: Draft, object: &Object, text: &str) -> Result<(), Error> {
        let length = text.chars().count();
        self.count(object, ("minLength", "maxLength"), length, "characters")?;
        if let Some(pattern) = object.get("pattern").and_then(Json::as_text)
            && !self.finds(pattern, text)?
        {
            return Err(self.error(format!("the string does not match the pattern '{pattern}'")));
        }
        let Some(format) = object.get("format").and_then(Json::as_text) else { return Ok(()) };
        // Compiling a regular expression costs as much as many other checks.
        self.checks += if format == "regex" { MAX_CHECKS / 1_000 } else { text.len() / 16 };
        if !has_format(text, format, draft) {
            return Err(self.error(format!("the string does not have the format '{format}'")));
        }
        Ok(())
    }

    /// Checks a count against its minimum and maximum.
    pub(super) fn count(
        &self,
        object: &Object,
        (least, most): (&str, &str),
        count: usize,
        things: &str,
    ) -> Result<(), Error> {
        let limit = |keyword: &str| Some(object.get(keyword)?.as_number()?.as_f64());
        // No count is so large that a float would round it.
        #[allow(clippy::cast_precision_loss)]
        let exact = count as f64;
        if let Some(least) = limit(least).filter(|least| exact < *least) {
            return Err(self.error(format!("found {count} {things}, at least {least} required")));
        }
        if let Some(most) = limit(most).filter(|most| exact > *most) {
            return Err(self.error(format!("found {count} {things}, at most {most} allowed")));
        }
        Ok(())
    }
}

/// Formats a number for an error message.
fn short(number: &Number) -> String {
    Some(number.to_string()).filter(|text| text.len() <= 60).unwrap_or_else(|| "the number".into())
}

fn is_of_type(value: &Json, word: &str, draft: Draft) -> bool {
    match (&value.value, word) {
        (Value::Null, "null")
        | (Value::Bool(_), "boolean")
        | (Value::Text(_), "string")
        | (Value::Number(_), "number")
        | (Value::Array(_), "array")
        | (Value::Object(_), "object") => true,
        // For draft 4 a number with a decimal point is not an integer, whatever follows the point.
        (Value::Number(number), "integer") if draft == Draft::Four => {
            matches!(number, Number::Int(_) | Number::Big(_))
        }
        (Value::Number(number), "integer") => number.is_whole(),
        _ => false,
    }
}

/// Whether two values are equal for JSON Schema: 1 and 1.0 are, the order of fields does not count.
fn same(one: &Json, other: &Json) -> bool {
    match (&one.value, &other.value) {
        (Value::Number(one), Value::Number(other)) => one.compare(other).is_eq(),
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| same(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one
                    .iter()
                    .all(|(name, value)| other.get(name).is_some_and(|other| same(value, other)))
        }
        (one, other) => one == other,
    }
}

/// Appends a text that two values share if and only if they are the [`same`].
pub(super) fn write_canonical(json: &Json, out: &mut String) {
    match &json.value {
        Value::Number(number) => out.push_str(&number.canonical()),
        Value::Array(items) => {
            out.push('[');
            items.iter().for_each(|item| write_canonical(item, out));
            out.push(']');
        }
        Value::Object(object) => {
            let mut fields: Vec<_> = object.iter().collect();
            fields.sort_unstable_by_key(|(name, _)| *name);
            out.push('{');
            for (name, value) in fields {
                write_text(out, name);
                write_canonical(value, out);
            }
            out.push('}');
        }
        _ => json.write(out),
    }
    out.push(',');
}
