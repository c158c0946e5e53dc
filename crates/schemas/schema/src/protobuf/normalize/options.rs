//! Options in their normal form: sorted, with full names, and subfields merged into one value.

use indexmap::IndexMap;
use sorting::SharedSort as _;

use super::Normal;
use crate::protobuf::elements::{Field, Kind, Label, Message, Setting, Value};
use crate::protobuf::names::Extension;

/// The message type of a value, if it is known, and its full name.
type Of<'a> = Option<(String, &'a Message)>;

impl Normal<'_> {
    pub(super) fn options(&self, options: &[Setting], scope: &str) -> Vec<Setting> {
        let mut named: Vec<(Setting, Option<&Extension>)> = Vec::with_capacity(options.len());
        for option in options {
            let extension = self.names.extension(&option.name, scope).filter(|_| option.is_custom);
            let (name, extension) = match extension {
                Some((name, extension)) => (name, Some(extension)),
                None => (option.name.clone(), None),
            };
            let value = self.value(&option.value, scope);
            named.push((Setting { name, is_custom: option.is_custom, value }, extension));
        }
        named.shared_sort_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        let mut normal: Vec<Setting> = Vec::with_capacity(named.len());
        for (option, extension) in named {
            let single = extension.filter(|of| of.field.label != Some(Label::Repeated));
            let before = normal.last_mut().filter(|before| before.name == option.name);
            match (before, single) {
                (Some(before), Some(extension)) => {
                    let of = self.message_of(&extension.field, &extension.scope);
                    self.merge(&mut before.value, option.value, &of);
                }
                _ => normal.push(option),
            }
        }
        normal.iter_mut().for_each(|option| finish(&mut option.value));
        normal
    }

    /// A value whose parts have their full names; `(a).b = 1` becomes `(a) = {b: 1}`.
    fn value(&self, value: &Value, scope: &str) -> Value {
        let name = |written: &str| match written.strip_prefix('[').and_then(|n| n.strip_suffix(']'))
        {
            Some(inside) => match self.names.extension(inside, scope) {
                Some((full, _)) => format!("[{full}]"),
                None => written.to_owned(),
            },
            None => written.to_owned(),
        };
        match value {
            Value::Part(part) => {
                let written =
                    if part.is_custom { format!("[{}]", part.name) } else { part.name.clone() };
                Value::Map([(name(&written), self.value(&part.value, scope))].into_iter().collect())
            }
            Value::Map(map) => {
                Value::Map(map.iter().map(|(key, of)| (name(key), self.value(of, scope))).collect())
            }
            Value::List(values) => {
                Value::List(values.iter().map(|value| self.value(value, scope)).collect())
            }
            Value::Word(word) => Value::Word(number(word.clone())),
            Value::Text(text) => Value::Text(text.clone()),
        }
    }

    fn message_of(&self, field: &Field, scope: &str) -> Of<'_> {
        let Kind::Named(kind) = &field.kind else { return None };
        let (name, known) = self.names.resolve(kind, scope)?;
        Some((name, known.definition.message()?))
    }

    /// Adds a value that was set after another one of the same option.
    fn merge(&self, value: &mut Value, later: Value, of: &Of<'_>) {
        match (value, later) {
            (Value::Map(map), Value::Map(later)) => self.merge_fields(map, later, of),
            (value, later) => *value = later,
        }
    }

    fn merge_fields(
        &self,
        map: &mut IndexMap<String, Value>,
        later: IndexMap<String, Value>,
        of: &Of<'_>,
    ) {
        for (name, value) in later {
            let field = of.as_ref().and_then(|(scope, message)| {
                let mut fields = message.all_fields().map(|(_, field)| field);
                fields.find(|field| field.name == name).map(|field| (scope, field))
            });
            let single = field.filter(|(_, field)| field.label != Some(Label::Repeated));
            match (map.get_mut(&name), single) {
                (Some(before), Some((scope, field))) => {
                    let inner = self.message_of(field, scope);
                    self.merge(before, value, &inner);
                }
                // Values of a repeated field, or of one that is not known, accumulate.
                (Some(before), None) => {
                    let mut all = as_list(std::mem::replace(before, Value::List(Vec::new())));
                    for value in as_list(value) {
                        if !all.contains(&value) {
                            all.push(value);
                        }
                    }
                    *before = Value::List(all);
                }
                (None, _) => {
                    map.insert(name, value);
                }
            }
        }
    }
}

fn as_list(value: Value) -> Vec<Value> {
    if let Value::List(values) = value { values } else { vec![value] }
}

/// Sorts fields, omits empty lists, and unwraps single-element lists.
fn finish(value: &mut Value) {
    if let Value::Map(map) = value {
        map.retain(|_, value| !matches!(value, Value::List(values) if values.is_empty()));
        map.sort_keys();
        for value in map.values_mut() {
            if let Value::List(values) = value
                && values.len() == 1
            {
                *value = values.remove(0);
            }
            finish(value);
        }
    } else if let Value::List(values) = value {
        values.iter_mut().for_each(finish);
    }
}

/// A number without an exponent and needless zeros; other words stay.
pub(super) fn number(word: String) -> String {
    let digits = word.strip_prefix('-').unwrap_or(&word);
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return word;
    }
    if let Some(hexadecimal) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        let sign = if digits.len() < word.len() { "-" } else { "" };
        let value = u64::from_str_radix(hexadecimal, 16);
        return value.map_or_else(|_| word.clone(), |value| format!("{sign}{value}"));
    }
    if digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return word;
    }
    word.parse::<f64>().map_or_else(|_| word.clone(), |value| value.to_string())
}
