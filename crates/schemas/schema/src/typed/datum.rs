//! A value that a schema is to encode.

use std::borrow::Cow;
use std::fmt;

use crate::json::{self, Build, Dialect, Json, Members, Number, Value, View};
use crate::limits::MAX_RECORD_BYTES;
use crate::{Error, base64};

pub(crate) type Fields<'a> = Members<'a, Datum<'a>>;

/// A value that a schema is to encode, from a Rust value or from JSON, whose strings it borrows.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum<'a> {
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'a, str>),
    /// A variant without data.
    Symbol(&'static str),
    Bytes(Vec<u8>),
    Array(Vec<Datum<'a>>),
    Object(Members<'a, Datum<'a>>, Origin),
}

/// What an object was in Rust, which chooses the branch of a union.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    Map,
    Struct(&'static str),
    /// The only field has the name and the data of the variant.
    Variant,
}

impl<'a> Datum<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, Error> {
        json::whole(text, Dialect::Verbatim, MAX_RECORD_BYTES, "bytes of a record as JSON")
    }

    pub(crate) fn into_owned(self) -> Datum<'static> {
        match self {
            Self::Null => Datum::Null,
            Self::Bool(value) => Datum::Bool(value),
            Self::Number(number) => Datum::Number(number),
            Self::Text(text) => Datum::Text(Cow::Owned(text.into_owned())),
            Self::Symbol(name) => Datum::Symbol(name),
            Self::Bytes(bytes) => Datum::Bytes(bytes),
            Self::Array(items) => Datum::Array(items.into_iter().map(Self::into_owned).collect()),
            Self::Object(fields, origin) => {
                Datum::Object(fields.into_owned(Self::into_owned), origin)
            }
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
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

    pub(crate) fn as_object(&self) -> Option<&Fields<'a>> {
        if let Self::Object(fields, _) = self { Some(fields) } else { None }
    }

    pub(crate) fn as_variant(&self) -> Option<(&str, &Self)> {
        if let Self::Object(fields, Origin::Variant) = self { fields.iter().next() } else { None }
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

    fn to_view(&self) -> View<'_> {
        match self {
            Self::Null => View::Null,
            Self::Bool(value) => View::Bool(*value),
            Self::Number(number) => View::Number(number.clone()),
            Self::Text(text) => View::Text(Cow::Borrowed(text)),
            Self::Symbol(name) => View::Text(Cow::Borrowed(name)),
            Self::Bytes(bytes) => View::Text(base64::encode(bytes).into()),
            Self::Array(items) => View::Array(items.iter().map(Self::to_view).collect()),
            Self::Object(fields, _) => View::Object(
                fields.iter().map(|(name, value)| (name.into(), value.to_view())).collect(),
            ),
        }
    }
}

impl<'a> Build<'a> for Datum<'a> {
    fn null() -> Self {
        Self::Null
    }

    fn boolean(value: bool) -> Self {
        Self::Bool(value)
    }

    fn number(number: Number) -> Self {
        Self::Number(number)
    }

    fn text(text: Cow<'a, str>) -> Self {
        Self::Text(text)
    }

    fn array(items: Vec<Self>) -> Self {
        Self::Array(items)
    }

    fn object(members: Fields<'a>) -> Self {
        Self::Object(members, Origin::Map)
    }
}

impl<'a> From<&'a Json> for Datum<'a> {
    fn from(json: &'a Json) -> Self {
        match &json.value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) => Self::Number(number.clone()),
            Value::Text(text) => Self::Text(Cow::Borrowed(text)),
            Value::Array(items) => Self::Array(items.iter().map(Self::from).collect()),
            Value::Object(fields) => {
                fields.iter().map(|(name, it)| (name.as_str().into(), Self::from(it))).collect()
            }
        }
    }
}

impl<'a> FromIterator<(Cow<'a, str>, Self)> for Datum<'a> {
    fn from_iter<I: IntoIterator<Item = (Cow<'a, str>, Self)>>(fields: I) -> Self {
        Self::Object(fields.into_iter().collect(), Origin::Map)
    }
}

impl fmt::Display for Datum<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_view().fmt(f)
    }
}
