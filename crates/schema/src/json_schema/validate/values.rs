//! Keywords for single values: types, enums, numbers, strings.

use super::Checker;
use crate::Error;
use crate::json::{Json, Number, Object, Value};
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
            Value::Text(text) => self.text(object, text),
            _ => Ok(()),
        }
    }

    fn number(&self, draft: Draft, object: &Object, number: &Number) -> Result<(), Error> {
        let limit = |keyword: &str| object.get(keyword).and_then(Json::as_number);
        let is_set = |keyword: &str| object.get(keyword).and_then(Json::as_bool) == Some(true);
        let value = number.as_f64();
        for (keyword, exclusive, sign) in
            [("minimum", "exclusiveMinimum", 1.0), ("maximum", "exclusiveMaximum", -1.0)]
        {
            let word = if sign > 0.0 { "less" } else { "more" };
            let is_exclusive = draft == Draft::Four && is_set(exclusive);
            if let Some(limit) = limit(keyword) {
                let distance = (value - limit.as_f64()) * sign;
                if distance < 0.0 || (is_exclusive && distance == 0.0) {
                    return Err(self
                        .error(format!("{value} is {word} than the limit of {}", limit.as_f64())));
                }
            }
            if let Some(limit) = limit(exclusive).filter(|_| draft > Draft::Four)
                && (value - limit.as_f64()) * sign <= 0.0
            {
                return Err(self
                    .error(format!("{value} violates the exclusive limit of {}", limit.as_f64())));
            }
        }
        match limit("multipleOf") {
            Some(unit) if !number.is_multiple_of(unit) => {
                Err(self.error(format!("{value} is not a multiple of {}", unit.as_f64())))
            }
            _ => Ok(()),
        }
    }

    fn text(&mut self, object: &Object, text: &str) -> Result<(), Error> {
        let length = text.chars().count();
        self.count(object, ("minLength", "maxLength"), length, "characters")?;
        if let Some(pattern) = object.get("pattern").and_then(Json::as_text)
            && self.finds(pattern, text) == Some(false)
        {
            return Err(self.error(format!("the string does not match the pattern '{pattern}'")));
        }
        Ok(())
    }

    /// Checks how many there are of something.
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

fn is_of_type(value: &Json, word: &str, draft: Draft) -> bool {
    match (&value.value, word) {
        (Value::Null, "null")
        | (Value::Bool(_), "boolean")
        | (Value::Text(_), "string")
        | (Value::Number(_), "number")
        | (Value::Array(_), "array")
        | (Value::Object(_), "object") => true,
        // For draft 4 a number with a point is no integer, whatever follows the point.
        (Value::Number(number), "integer") if draft == Draft::Four => {
            matches!(number, Number::Int(_) | Number::Big(_))
        }
        (Value::Number(number), "integer") => number.is_whole(),
        _ => false,
    }
}

/// Whether two values are equal for JSON Schema: 1 and 1.0 are, the order of fields does not count.
pub(super) fn same(one: &Json, other: &Json) -> bool {
    match (&one.value, &other.value) {
        (Value::Number(one), Value::Number(other)) => {
            one == other
                || (one.as_i64().is_none() || other.as_i64().is_none())
                    && one.as_f64() == other.as_f64()
        }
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
