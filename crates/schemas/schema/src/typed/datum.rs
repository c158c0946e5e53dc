//! A value that a schema is to encode.

use std::borrow::Cow;
use std::fmt;

use indexmap::IndexMap;

use crate::json::{self, Dialect, Json, Number, Value};
use crate::limits::MAX_RECORD_BYTES;
use crate::{Error, base64};

pub(crate) type Fields = IndexMap<String, Datum>;

/// A value that a schema is to encode, from a Rust value or from JSON.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum {
    Null,
    Bool(bool),
    Number(Number),
    Text(String),
    /// A variant without data.
    Symbol(&'static str),
    Bytes(Vec<u8>),
    Array(Vec<Datum>),
    Object(Box<Fields>, Origin),
}

/// What an object was in Rust, which chooses the branch of a union.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Map,
    Struct(&'static str),
    /// The only field has the name and the data of the variant.
    Variant,
}

impl Datum {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let what = "bytes of a record as JSON";
        json::read_at_most(text, Dialect::Verbatim, MAX_RECORD_BYTES, what).map(Self::from)
    }

    /// Whether it contains no NaN and no infinity, which JSON cannot express.
    pub fn is_finite(&self) -> bool {
        match self {
            Self::Number(Number::Float(value)) => value.is_finite(),
            Self::Array(items) => items.iter().all(Self::is_finite),
            Self::Object(fields, _) => fields.values().all(Self::is_finite),
            _ => true,
        }
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Symbol(name) => Some(name),
            _ => None,
        }
    }

    /// Serde presents a `Vec<u8>` as an array of numbers.
    pub(crate) fn to_bytes(&self) -> Option<Vec<u8>> {
        let byte = |item: &Self| u8::try_from(item.as_number()?.as_i64()?).ok();
        match self {
            Self::Bytes(bytes) => Some(bytes.clone()),
            Self::Array(items) => items.iter().map(byte).collect(),
            _ => None,
        }
    }

    pub(crate) fn as_array(&self) -> Option<Cow<'_, [Self]>> {
        let number = |byte: &u8| Self::Number(Number::Int((*byte).into()));
        match self {
            Self::Array(items) => Some(Cow::Borrowed(items)),
            Self::Bytes(bytes) => Some(bytes.iter().map(number).collect()),
            _ => None,
        }
    }

    pub(crate) fn as_object(&self) -> Option<&Fields> {
        if let Self::Object(fields, _) = self { Some(fields) } else { None }
    }

    pub(crate) fn as_variant(&self) -> Option<(&String, &Self)> {
        if let Self::Object(fields, Origin::Variant) = self { fields.first() } else { None }
    }

    pub(crate) fn as_number(&self) -> Option<&Number> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    pub(crate) fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    pub(crate) fn get(&self, field: &str) -> Option<&Self> {
        self.as_object()?.get(field)
    }

    /// The name of the value's type, for error messages.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::Text(_) | Self::Symbol(_) => "a string",
            Self::Bytes(_) => "bytes",
            Self::Array(_) => "an array",
            Self::Object(..) => "an object",
        }
    }

    fn to_json(&self) -> Json {
        Json::from(match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(*value),
            Self::Number(number) => Value::Number(number.clone()),
            Self::Text(text) => Value::Text(text.clone()),
            Self::Symbol(name) => Value::Text((*name).to_owned()),
            Self::Bytes(bytes) => Value::Text(base64::encode(bytes)),
            Self::Array(items) => Value::Array(items.iter().map(Self::to_json).collect()),
            Self::Object(fields, _) => {
                let fields = fields.iter().map(|(name, value)| (name.clone(), value.to_json()));
                Value::Object(Box::new(fields.collect()))
            }
        })
    }
}

impl From<Json> for Datum {
    fn from(json: Json) -> Self {
        match json.value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(number) => Self::Number(number),
            Value::Text(text) => Self::Text(text),
            Value::Array(items) => Self::Array(items.into_iter().map(Self::from).collect()),
            Value::Object(fields) => {
                fields.into_iter().map(|(name, it)| (name, it.into())).collect()
            }
        }
    }
}

impl FromIterator<(String, Self)> for Datum {
    fn from_iter<I: IntoIterator<Item = (String, Self)>>(fields: I) -> Self {
        Self::Object(Box::new(fields.into_iter().collect()), Origin::Map)
    }
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_json().fmt(f)
    }
}
