//! Reads a resource's spec, and remembers what was read, so that no field is skipped silently.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;

use serde_json::Value;

/// A value's address, which identifies it: names may contain dots, so paths are ambiguous.
type Address = *const Value;

#[derive(Default)]
struct Marks {
    /// Objects and lists that were looked into.
    entered: BTreeSet<Address>,
    /// Values that were read with all they contain.
    consumed: BTreeSet<Address>,
    strict: BTreeSet<Address>,
    warnings: Vec<String>,
    errors: Vec<String>,
}

/// Reads one spec. Errors are collected; [`crate::Pass::accept`] reports them all at once.
pub struct Reader<'a> {
    spec: &'a Value,
    marks: RefCell<Marks>,
}

impl<'a> Reader<'a> {
    pub fn new(spec: &'a Value) -> Self {
        Self { spec, marks: RefCell::default() }
    }

    /// Returns the spec as it is, and counts none of it as read.
    pub fn spec(&self) -> &'a Value {
        self.spec
    }

    /// Returns the field `spec`.
    pub fn root(&self) -> Field<'_> {
        self.marks.borrow_mut().entered.insert(self.spec);
        Field { value: self.spec, path: "spec".to_owned(), marks: &self.marks }
    }

    /// Returns the warnings and the errors.
    pub fn findings(&self) -> (Vec<String>, Vec<String>) {
        let marks = self.marks.borrow();
        let mut found = (marks.warnings.clone(), marks.errors.clone());
        unread(&marks, self.spec, "spec", false, &mut found);
        found
    }
}

fn unread(
    marks: &Marks,
    value: &Value,
    path: &str,
    is_strict: bool,
    found: &mut (Vec<String>, Vec<String>),
) {
    let address: Address = value;
    if value.is_null() || marks.consumed.contains(&address) {
        return;
    }
    let is_strict = is_strict || marks.strict.contains(&address);
    match value {
        Value::Object(fields) if marks.entered.contains(&address) => {
            for (name, value) in fields {
                unread(marks, value, &format!("{path}.{name}"), is_strict, found);
            }
        }
        Value::Array(items) if marks.entered.contains(&address) => {
            for (index, value) in items.iter().enumerate() {
                unread(marks, value, &format!("{path}[{index}]"), is_strict, found);
            }
        }
        _ if is_strict => found.1.push(format!("{path} is not supported")),
        _ => found.0.push(format!("{path} is ignored")),
    }
}

/// A field, which may be absent. A getter returns `None` if it is absent or invalid.
#[derive(Clone)]
pub struct Field<'a> {
    value: &'a Value,
    path: String,
    marks: &'a RefCell<Marks>,
}

impl<'a> Field<'a> {
    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// Returns a field of this object.
    pub fn get(&self, name: &str) -> Self {
        self.enter(self.value.is_object(), "an object");
        Self { value: &self.value[name], path: format!("{}.{name}", self.path), marks: self.marks }
    }

    fn enter(&self, has_type: bool, expected: &str) {
        if has_type {
            self.marks.borrow_mut().entered.insert(self.value);
        } else if self.is_set() {
            self.error(format!("must be {expected}"));
        }
    }

    /// Returns this field if it is set, or else the other, such as its name in v1beta2.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        if self.is_set() || !other.is_set() { self } else { other }
    }

    /// Makes it an error if the field is absent.
    #[must_use]
    pub fn required(self) -> Self {
        if !self.is_set() {
            self.error("is required");
        }
        self
    }

    /// Makes unread fields within this one errors. Use it for whatever concerns security.
    #[must_use]
    pub fn strict(self) -> Self {
        self.marks.borrow_mut().strict.insert(self.value);
        self
    }

    /// Makes other fields than these, which spaces separate, errors. Use it where a misspelt name
    /// would turn something off.
    pub fn only(&self, names: &str) {
        for (name, field) in self.entries() {
            if field.is_set() && !names.split_whitespace().any(|known| known == name) {
                field.error("is not a known field");
            }
        }
    }

    /// Returns the value as it is, and counts all of it as read.
    pub fn raw(&self) -> &'a Value {
        self.marks.borrow_mut().consumed.insert(self.value);
        self.value
    }

    /// Records an error. The message follows the path: "must be positive".
    pub fn error(&self, message: impl Display) {
        self.raw();
        let (error, errors) =
            (format!("{} {message}", self.path), &mut self.marks.borrow_mut().errors);
        if !errors.contains(&error) {
            errors.push(error);
        }
    }

    /// Records an error if the field is set.
    pub fn reject(&self, why: impl Display) {
        if self.is_set() {
            self.error(format!("is not supported: {why}"));
        }
    }

    /// Records a warning if the field is set.
    pub fn ignore(&self, why: impl Display) {
        if !self.raw().is_null() {
            self.marks.borrow_mut().warnings.push(format!("{} is ignored: {why}", self.path));
        }
    }

    fn typed<T>(&self, found: Option<T>, expected: impl Display) -> Option<T> {
        if !self.raw().is_null() && found.is_none() {
            self.error(format!("must be {expected}"));
        }
        found
    }

    pub fn str(&self) -> Option<&'a str> {
        self.typed(self.value.as_str(), "a string")
    }

    pub fn string(&self) -> Option<String> {
        self.str().map(str::to_owned)
    }

    pub fn bool(&self) -> Option<bool> {
        self.typed(self.value.as_bool(), "true or false")
    }

    pub fn int(&self, range: RangeInclusive<i64>) -> Option<i64> {
        let found = self.value.as_i64().filter(|number| range.contains(number));
        self.typed(found, format_args!("an integer from {} to {}", range.start(), range.end()))
    }

    pub fn i32(&self, range: RangeInclusive<i32>) -> Option<i32> {
        self.int((*range.start()).into()..=(*range.end()).into())?.try_into().ok()
    }

    pub fn float(&self) -> Option<f64> {
        self.typed(self.value.as_f64(), "a number")
    }

    pub fn one_of(&self, choices: &[&'static str]) -> Option<&'static str> {
        let found = choices.iter().copied().find(|choice| self.value == choice);
        self.typed(found, format_args!("one of {}, not {}", choices.join(", "), self.value))
    }

    /// Returns a string, number or boolean as the text of a Kafka setting.
    pub fn scalar(&self) -> Option<String> {
        let found = match self.value {
            Value::String(text) => Some(text.clone()),
            // YAML tools write large integers as floats.
            Value::Number(number) => match number.as_f64() {
                Some(float) if number.is_f64() && float.fract() == 0.0 => {
                    Some(format!("{float:.0}"))
                }
                _ => Some(number.to_string()),
            },
            Value::Bool(value) => Some(value.to_string()),
            _ => None,
        };
        self.typed(found, "a string, a number or a boolean")
    }

    /// Returns the items of a list.
    pub fn items(&self) -> Vec<Self> {
        self.enter(self.value.is_array(), "a list");
        let item = |(index, value)| Self {
            value,
            path: format!("{}[{index}]", self.path),
            marks: self.marks,
        };
        crate::json::items(self.value).iter().enumerate().map(item).collect()
    }

    pub fn strings(&self) -> Vec<String> {
        self.items().into_iter().filter_map(|item| item.required().string()).collect()
    }

    /// Returns the fields of an object.
    pub fn entries(&self) -> Vec<(&'a str, Self)> {
        self.enter(self.value.is_object(), "an object");
        let names = self.value.as_object().into_iter().flat_map(|fields| fields.keys());
        names.map(|name| (name.as_str(), self.get(name))).collect()
    }

    /// Returns an object of scalars, such as `config` or `labels`.
    pub fn map(&self) -> BTreeMap<String, String> {
        let entries = self.entries().into_iter();
        entries.filter_map(|(name, field)| Some((name.to_owned(), field.scalar()?))).collect()
    }

    /// Returns an object that is passed on to Kubernetes; null if it is absent.
    pub fn object(&self) -> Value {
        let found = self.value.is_object().then(|| self.value.clone());
        self.typed(found, "an object").unwrap_or_default()
    }

    /// Returns a list that is passed on to Kubernetes.
    pub fn list(&self) -> Vec<Value> {
        self.typed(self.value.as_array(), "a list").cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_field_is_read_or_named() {
        let spec = json!({
            "size": "large", "extra": {"a": 1}, "config": {"a.b": 1e10, "c": true, "d": []},
            "list": [{"name": "x", "other": 1}], "auth": {"type": "tls", "issuer": "x"},
        });
        let reader = Reader::new(&spec);
        let root = reader.root();
        assert_eq!(root.get("size").int(1..=3), None);
        assert_eq!(root.get("name").required().str(), None);
        assert_eq!(root.get("config").map()["a.b"], "10000000000");
        assert_eq!(root.get("list").items()[0].get("name").str(), Some("x"));
        assert_eq!(root.get("auth").strict().get("type").one_of(&["tls"]), Some("tls"));
        let (warnings, errors) = reader.findings();
        assert_eq!(warnings, ["spec.extra is ignored", "spec.list[0].other is ignored"]);
        let expected = [
            "spec.size must be an integer from 1 to 3",
            "spec.name is required",
            "spec.config.d must be a string, a number or a boolean",
            "spec.auth.issuer is not supported",
        ];
        assert_eq!(errors, expected);
    }
}
