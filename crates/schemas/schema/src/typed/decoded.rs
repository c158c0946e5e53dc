//! A value that a schema has decoded.

use super::serializer::integer;
use super::{Datum, widen};
use crate::decimal::Decimal;
use crate::error::Path;
use crate::json::Number;
use crate::limits::{MAX_DECODED_BYTES, MAX_RECORD_LEVELS};
use crate::{Error, base64};

/// A value that a schema has decoded. It is a serde `Deserializer`.
#[derive(Debug)]
pub enum Decoded {
    Null,
    Bool(bool),
    Int(i128),
    Float(f32),
    Double(f64),
    /// The exact digits.
    Decimal(String),
    Text(String),
    Bytes(Vec<u8>),
    Array(Vec<Decoded>),
    /// A record, a message or a map.
    Object(Vec<DecodedField>),
    Branch(Box<Branch>),
    /// One value in two forms, such as a timestamp's text and number. A Rust type gets the first,
    /// unless it requests the kind of the second.
    Either(Box<[Decoded; 2]>),
}

#[derive(Debug)]
pub struct DecodedField {
    pub(crate) key: String,
    /// The name in a `.proto` file, where `key` is the JSON name.
    pub(crate) proto_name: Option<String>,
    pub(crate) oneof: Option<String>,
    pub(crate) value: Decoded,
}

impl DecodedField {
    pub(crate) fn new(key: &str, value: Decoded) -> Self {
        Self { key: key.to_owned(), proto_name: None, oneof: None, value }
    }
}

/// The value of a union or a oneof.
#[derive(Debug)]
pub struct Branch {
    pub(crate) full_name: String,
    /// The name without its namespace, unless another branch has it too.
    pub(crate) short_name: Option<String>,
    /// Whether the value alone would be taken for another branch.
    pub(crate) is_ambiguous: bool,
    pub(crate) value: Decoded,
}

impl Decoded {
    pub(crate) fn or(self, other: Self) -> Self {
        Self::Either(Box::new([self, other]))
    }

    /// Converts the readable form of a logical or well-known type. `proto_name` maps its keys.
    pub(crate) fn of(datum: Datum<'_>, proto_name: fn(&str) -> Option<String>) -> Self {
        let field = |key: &str, value: Datum<'_>| DecodedField {
            proto_name: proto_name(key),
            ..DecodedField::new(key, Self::of(value, proto_name))
        };
        match datum {
            Datum::Null => Self::Null,
            Datum::Bool(value) => Self::Bool(value),
            Datum::Number(number) => Self::Decimal(number.to_string()),
            Datum::Text(text) => Self::Text(text.into_owned()),
            Datum::Symbol(name) => Self::Text(name.to_owned()),
            Datum::Bytes(bytes) => Self::Bytes(bytes),
            Datum::Array(items) => {
                Self::Array(items.into_iter().map(|it| Self::of(it, proto_name)).collect())
            }
            Datum::Object(fields, _) => {
                Self::Object(fields.into_iter().map(|(key, value)| field(&key, value)).collect())
            }
        }
    }

    /// The string that a type such as `serde_json::Value` gets for this value, if it gets one.
    pub(crate) fn untyped_text(&self) -> Option<String> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Bytes(bytes) => Some(base64::encode(bytes)),
            Self::Decimal(digits) => Self::exact_number(digits).is_none().then(|| digits.clone()),
            Self::Float(value) => Self::Double((*value).into()).untyped_text(),
            Self::Double(value) if !value.is_finite() => {
                Some(value.to_string().replace("inf", "Infinity"))
            }
            Self::Either(forms) => forms[0].untyped_text(),
            _ => None,
        }
    }

    /// A decimal as a number of 64 bits, if that keeps all its digits.
    pub(super) fn exact_number(digits: &str) -> Option<Self> {
        let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
        if let Some(whole) = digits.parse().ok().filter(|whole| range.contains(whole)) {
            return Some(Self::Int(whole));
        }
        let (exact, float) = (Decimal::parse(digits)?, digits.parse().ok()?);
        (Decimal::from_float(float)?.with_scale(exact.scale)? == exact)
            .then_some(Self::Double(float))
    }

    /// The value as readable JSON has it. An ambiguous branch keeps its name.
    pub(super) fn into_datum(self) -> Datum<'static> {
        match self {
            Self::Null => Datum::Null,
            Self::Bool(value) => Datum::Bool(value),
            Self::Int(value) => integer(value),
            Self::Float(value) => Datum::Number(Number::Float(widen(value))),
            Self::Double(value) => Datum::Number(Number::Float(value)),
            Self::Decimal(digits) => Datum::Number(Number::Decimal(digits.into())),
            Self::Text(text) => Datum::Text(text.into()),
            Self::Bytes(bytes) => Datum::Bytes(bytes),
            Self::Array(items) => Datum::Array(items.into_iter().map(Self::into_datum).collect()),
            Self::Object(fields) => {
                fields.into_iter().map(|it| (it.key.into(), it.value.into_datum())).collect()
            }
            Self::Branch(it) if it.is_ambiguous => {
                Datum::from_iter([(it.full_name.into(), it.value.into_datum())])
            }
            Self::Branch(_) | Self::Either(_) => self.form(|_| false).into_datum(),
        }
    }

    /// The form that a Rust type wants, or else the first, without the name of its branch.
    pub(super) fn form(self, is_wanted: fn(&Self) -> bool) -> Self {
        match self {
            Self::Branch(branch) => branch.value.form(is_wanted),
            Self::Either(forms) => {
                let [first, second] = forms.map(|form| form.form(is_wanted));
                if is_wanted(&second) { second } else { first }
            }
            other => other,
        }
    }
}

/// Bounds the depth and the memory of a decoded record, in which few bytes can stand for many values.
#[derive(Default)]
pub(crate) struct Budget(usize);

impl Budget {
    /// Counts a value, and the bytes that it copies from the schema.
    pub(crate) fn spend(&mut self, path: &Path, bytes: usize) -> Result<(), Error> {
        self.0 += size_of::<Decoded>() + bytes;
        if path.depth() > MAX_RECORD_LEVELS {
            let what = "levels of nesting in a record";
            return Err(Error::TooLarge { what, limit: MAX_RECORD_LEVELS });
        }
        if self.0 > MAX_DECODED_BYTES {
            let what = "bytes of a decoded record";
            return Err(Error::TooLarge { what, limit: MAX_DECODED_BYTES });
        }
        Ok(())
    }
}
