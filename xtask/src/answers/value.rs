//! What fields hold, without types of their own for each message.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use crate::codegen::model::{Field, Kind, Message, Struct};

/// The value of a field. A text that begins with `$` stands for what that name means to a broker.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    Bytes(Vec<u8>),
    Uuid([u8; 16]),
    List(Vec<Value>),
    Struct(Vec<(String, Value)>),
}

/// What the names in requests mean to one broker.
pub(super) type Names = BTreeMap<String, Value>;

impl Value {
    /// A message as JSON says it; fields that are not there have their default.
    pub(super) fn message(message: &Message, json: &Json) -> Result<Self, String> {
        let Some(root) = message.structs.first() else { return Err("no fields".to_owned()) };
        fields(message, root, json)
    }

    /// The value behind a path of names; in a list the first one.
    pub(super) fn at(&self, path: &str) -> Option<&Self> {
        let (name, rest) =
            path.split_once('.').map_or((path, None), |(name, rest)| (name, Some(rest)));
        let mut here = self;
        while let Self::List(list) = here {
            here = list.first()?;
        }
        let Self::Struct(fields) = here else { return None };
        let found = fields.iter().find(|(field, _)| field == name).map(|(_, value)| value)?;
        rest.map_or(Some(found), |rest| found.at(rest))
    }

    /// The same with names replaced by what they mean.
    pub(super) fn resolved(&self, names: &Names) -> Self {
        match self {
            Self::Text(text) => names.get(text).cloned().unwrap_or_else(|| self.clone()),
            Self::List(list) => {
                Self::List(list.iter().map(|value| value.resolved(names)).collect())
            }
            Self::Struct(fields) => {
                let resolved =
                    |(name, value): &(String, Self)| (name.clone(), value.resolved(names));
                Self::Struct(fields.iter().map(resolved).collect())
            }
            plain => plain.clone(),
        }
    }
}

fn fields(message: &Message, from: &Struct, json: &Json) -> Result<Value, String> {
    let Json::Object(given) = json else { return Err(format!("{} is not an object", from.name)) };
    if let Some(unknown) = given.keys().find(|key| !from.fields.iter().any(|f| f.name == **key)) {
        return Err(format!("{} has no field {unknown}", from.name));
    }
    let value = |field: &Field| {
        let value = given.get(&field.name).map(|json| from_json(message, field, json));
        Ok((field.name.clone(), value.unwrap_or_else(|| Ok(default(message, field)))?))
    };
    from.fields.iter().map(value).collect::<Result<_, String>>().map(Value::Struct)
}

fn from_json(message: &Message, field: &Field, json: &Json) -> Result<Value, String> {
    match (json, field.array) {
        (Json::Null, _) => Ok(Value::Null),
        (Json::Array(list), true) => {
            let element = |json| element_from_json(message, field, json);
            list.iter().map(element).collect::<Result<_, _>>().map(Value::List)
        }
        _ if field.array => Err(format!("{} is a list", field.name)),
        _ => element_from_json(message, field, json),
    }
}

fn element_from_json(message: &Message, field: &Field, json: &Json) -> Result<Value, String> {
    if let (Kind::Struct(name), Json::Object(_)) = (&field.kind, json) {
        let inner = message.find(name).ok_or_else(|| format!("no struct {name}"))?;
        return fields(message, inner, json);
    }
    Ok(match (&field.kind, json) {
        (Kind::Bytes | Kind::Records, Json::String(text)) if !text.starts_with('$') => {
            Value::Bytes(bytes(text).ok_or_else(|| format!("{}: bad bytes", field.name))?)
        }
        (_, Json::String(text)) => Value::Text(text.clone()),
        (_, Json::Bool(flag)) => Value::Bool(*flag),
        (Kind::Float64, Json::Number(number)) => Value::Float(number.as_f64().unwrap_or_default()),
        (_, Json::Number(number)) => Value::Int(number.as_i64().unwrap_or_default()),
        _ => return Err(format!("{} can't be {json}", field.name)),
    })
}

/// Bytes written as `hex:00ff`, or as they are.
pub(super) fn bytes(text: &str) -> Option<Vec<u8>> {
    let Some(digits) = text.strip_prefix("hex:") else { return Some(text.as_bytes().to_vec()) };
    let digits: Vec<char> = digits.chars().filter(|digit| !digit.is_whitespace()).collect();
    let byte = |pair: &[char]| u8::from_str_radix(&pair.iter().collect::<String>(), 16).ok();
    digits.chunks(2).map(byte).collect()
}

/// What a field holds where nothing is said.
pub(super) fn default(message: &Message, field: &Field) -> Value {
    let said = field.default.as_deref();
    if said == Some("null") {
        return Value::Null;
    }
    if field.array {
        return Value::List(Vec::new());
    }
    let number = || said.and_then(|text| text.parse().ok()).unwrap_or_default();
    match &field.kind {
        Kind::Bool => Value::Bool(said == Some("true")),
        Kind::Float64 => Value::Float(0.0),
        Kind::Uuid => Value::Uuid([0; 16]),
        Kind::String => Value::Text(said.unwrap_or_default().trim_matches('"').to_owned()),
        Kind::Records if field.nullable.is_some() => Value::Null,
        Kind::Bytes | Kind::Records => Value::Bytes(Vec::new()),
        Kind::Struct(name) => message.find(name).map_or(Value::Null, |inner| blank(message, inner)),
        _ => Value::Int(number()),
    }
}

/// A struct in which every field has its default.
pub(super) fn blank(message: &Message, inner: &Struct) -> Value {
    let fields = inner.fields.iter().map(|field| (field.name.clone(), default(message, field)));
    Value::Struct(fields.collect())
}
