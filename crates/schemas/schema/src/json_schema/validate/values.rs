//! Keywords for single values: types, enums, numbers, strings.

use super::formats::has_format;
use super::keywords::{self, Bounds, Keywords, Limit, NumberKeywords, TextKeywords};
use super::{Checker, MAX_CHECKS, Verdict};
use crate::json::{Number, View, write_text};
use crate::json_schema::draft::Draft;

impl Checker<'_> {
    pub(super) fn value(&mut self, keywords: &Keywords, value: &View<'_>) -> Verdict {
        if let Some(types) = &keywords.types
            && !is_of_type(value, types.bits, keywords.draft)
        {
            return Err(self.mismatch(|| {
                format!("expected {}, found {}", types.words.join(" or "), value.kind())
            }));
        }
        if let Some(values) = &keywords.allowed {
            self.checks += values.len();
            if !values.iter().any(|allowed| same(allowed, value)) {
                return Err(self.mismatch(|| {
                    let first: Vec<_> = values.iter().take(5).map(View::to_string).collect();
                    let more = if values.len() > 5 { ", …" } else { "" };
                    format!("expected one of {}{more}", first.join(", "))
                }));
            }
        }
        if let Some(constant) = &keywords.constant
            && !same(constant, value)
        {
            return Err(self.mismatch(|| format!("expected {constant}")));
        }
        match (value, &keywords.number, &keywords.text) {
            (View::Number(number), Some(of_numbers), _) => self.number(of_numbers, number),
            (View::Text(text), _, Some(of_texts)) => self.text(keywords.draft, of_texts, text),
            _ => Ok(()),
        }
    }

    fn number(&mut self, keywords: &NumberKeywords, number: &Number) -> Verdict {
        for Limit { value: limit, outside, is_exclusive } in &keywords.limits {
            let order = number.compare(limit);
            if order == *outside || (*is_exclusive && order.is_eq()) {
                let word = if outside.is_lt() { "greater" } else { "less" };
                let equal = if *is_exclusive { "" } else { " or equal to" };
                return Err(self
                    .mismatch(|| format!("{} is not {word} than{equal} {limit}", short(number))));
            }
        }
        let Some((divisor, digits)) = &keywords.divisor else { return Ok(()) };
        // Division takes time for each pair of digits.
        self.count_steps(digits.saturating_mul(digits + number.to_string().len()) / 4)?;
        if !number.is_multiple_of(divisor) {
            return Err(
                self.mismatch(|| format!("{} is not a multiple of {divisor}", short(number)))
            );
        }
        Ok(())
    }

    fn text(&mut self, draft: Draft, keywords: &TextKeywords, text: &str) -> Verdict {
        if keywords.length != Bounds::default() {
            self.count(keywords.length, text.chars().count(), "characters")?;
        }
        if let Some(pattern) = &keywords.pattern
            && !self.finds(pattern, text)?
        {
            return Err(
                self.mismatch(|| format!("the string does not match the pattern '{pattern}'"))
            );
        }
        let Some(format) = &keywords.format else { return Ok(()) };
        // Compiling a regular expression costs as much as many other checks.
        self.checks += if format == "regex" { MAX_CHECKS / 1_000 } else { text.len() / 16 };
        if !has_format(text, format, draft) {
            return Err(self.mismatch(|| format!("the string does not have the format '{format}'")));
        }
        Ok(())
    }

    /// Checks a count against its minimum and maximum.
    pub(super) fn count(&self, bounds: Bounds, count: usize, things: &str) -> Verdict {
        // No count is so large that a float would round it.
        #[allow(clippy::cast_precision_loss)]
        let exact = count as f64;
        if let Some(least) = bounds.least.filter(|least| exact < *least) {
            return Err(
                self.mismatch(|| format!("found {count} {things}, at least {least} required"))
            );
        }
        if let Some(most) = bounds.most.filter(|most| exact > *most) {
            return Err(self.mismatch(|| format!("found {count} {things}, at most {most} allowed")));
        }
        Ok(())
    }
}

/// Formats a number for an error message.
fn short(number: &Number) -> String {
    Some(number.to_string()).filter(|text| text.len() <= 60).unwrap_or_else(|| "the number".into())
}

fn is_of_type(value: &View<'_>, bits: u8, draft: Draft) -> bool {
    let allows = |bit: u8| bits & bit != 0;
    match value {
        View::Null => allows(keywords::NULL),
        View::Bool(_) => allows(keywords::BOOLEAN),
        View::Text(_) => allows(keywords::STRING),
        View::Array(_) => allows(keywords::ARRAY),
        View::Object(_) => allows(keywords::OBJECT),
        View::Number(Number::Int(_) | Number::Big(_)) => {
            allows(keywords::NUMBER | keywords::INTEGER)
        }
        // For draft 4 a number with a decimal point is not an integer, whatever follows the point.
        View::Number(number) => {
            allows(keywords::NUMBER)
                || (allows(keywords::INTEGER) && draft > Draft::Four && number.is_whole())
        }
    }
}

/// Whether two values are equal for JSON Schema: 1 and 1.0 are, the order of fields does not count.
fn same(one: &View<'_>, other: &View<'_>) -> bool {
    match (one, other) {
        (View::Null, View::Null) => true,
        (View::Bool(one), View::Bool(other)) => one == other,
        (View::Text(one), View::Text(other)) => one == other,
        (View::Number(one), View::Number(other)) => one.compare(other).is_eq(),
        (View::Array(one), View::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| same(one, other))
        }
        (View::Object(one), View::Object(other)) => {
            one.len() == other.len()
                && one
                    .iter()
                    .all(|(name, value)| other.get(name).is_some_and(|other| same(value, other)))
        }
        _ => false,
    }
}

/// Appends a text that two values share if and only if they are the [`same`].
pub(super) fn write_canonical(json: &View<'_>, out: &mut String) {
    match json {
        View::Number(number) => out.push_str(&number.canonical()),
        View::Array(items) => {
            out.push('[');
            items.iter().for_each(|item| write_canonical(item, out));
            out.push(']');
        }
        View::Object(object) => {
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
