//! The types of format version 2.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The type of a field. Times and timestamps are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Type {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time,
    Timestamp,
    Timestamptz,
    String,
    Uuid,
    Fixed(u32),
    Binary,
    Struct(Vec<Field>),
    /// The field is named `element`.
    List(Box<Field>),
    /// The fields are named `key` and `value`.
    Map(Box<Field>, Box<Field>),
}

/// A column, or a part of a nested type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    pub id: i32,
    pub name: String,
    pub required: bool,
    #[serde(rename = "type")]
    pub ty: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
}

impl Field {
    pub fn optional(id: i32, name: impl Into<String>, ty: Type) -> Self {
        Field { id, name: name.into(), required: false, ty, doc: None }
    }

    pub fn required(id: i32, name: impl Into<String>, ty: Type) -> Self {
        Field { required: true, ..Field::optional(id, name, ty) }
    }
}

impl Type {
    /// A list whose elements may be null.
    pub fn list(element_id: i32, element: Type) -> Self {
        Type::List(Box::new(Field::optional(element_id, "element", element)))
    }

    /// A map whose values may be null.
    pub fn map(key_id: i32, key: Type, value_id: i32, value: Type) -> Self {
        let key = Field::required(key_id, "key", key);
        Type::Map(Box::new(key), Box::new(Field::optional(value_id, "value", value)))
    }

    pub fn is_primitive(&self) -> bool {
        !matches!(self, Type::Struct(_) | Type::List(_) | Type::Map(..))
    }

    /// Whether a column of this type may be promoted to `wider`, which is another type.
    pub fn widens_to(&self, wider: &Type) -> bool {
        match (self, wider) {
            (Type::Int, Type::Long) | (Type::Float, Type::Double) => true,
            (
                Type::Decimal { precision, scale },
                Type::Decimal { precision: more, scale: same },
            ) => precision < more && scale == same,
            _ => false,
        }
    }

    pub fn children(&self) -> Vec<&Field> {
        match self {
            Type::Struct(fields) => fields.iter().collect(),
            Type::List(element) => vec![element],
            Type::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    pub fn children_mut(&mut self) -> Vec<&mut Field> {
        match self {
            Type::Struct(fields) => fields.iter_mut().collect(),
            Type::List(element) => vec![element],
            Type::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    pub(super) fn primitive(name: &str) -> Option<Type> {
        if let Some(rest) = name.strip_prefix("decimal(") {
            let (precision, scale) = rest.strip_suffix(')')?.split_once(',')?;
            let precision = precision.trim().parse().ok().filter(|it| (1..=38).contains(it))?;
            return Some(Type::Decimal { precision, scale: scale.trim().parse().ok()? });
        }
        if let Some(rest) = name.strip_prefix("fixed[") {
            return rest.strip_suffix(']')?.trim().parse().ok().map(Type::Fixed);
        }
        NAMES.iter().find(|it| it.0 == name).map(|it| it.1.clone())
    }
}

/// The types without parameters.
static NAMES: [(&str, Type); 12] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("time", Type::Time),
    ("timestamp", Type::Timestamp),
    ("timestamptz", Type::Timestamptz),
    ("string", Type::String),
    ("uuid", Type::Uuid),
    ("binary", Type::Binary),
];

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Type::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Type::Fixed(length) => write!(f, "fixed[{length}]"),
            Type::Struct(fields) => {
                let fields: Vec<_> =
                    fields.iter().map(|it| format!("{}: {}", it.name, it.ty)).collect();
                write!(f, "struct<{}>", fields.join(", "))
            }
            Type::List(element) => write!(f, "list<{}>", element.ty),
            Type::Map(key, value) => write!(f, "map<{}, {}>", key.ty, value.ty),
            _ => f.write_str(NAMES.iter().find(|it| it.1 == *self).map_or("", |it| it.0)),
        }
    }
}
