//! A schema's types, which refer to each other by index since records may be recursive.

use std::collections::HashMap;
use std::ops::Index;

use crate::json::{Json, Object};

/// A type's index in [`Types`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TypeId(pub(super) u32);

/// All types of a schema and of those it refers to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Types {
    pub(super) all: Vec<Type>,
}

impl Index<TypeId> for Types {
    type Output = Type;

    fn index(&self, id: TypeId) -> &Type {
        &self.all[id.0 as usize]
    }
}

impl Types {
    pub(super) fn add(&mut self, kind: Kind, properties: Object) -> TypeId {
        // A schema's text is bounded, and every type takes some of it.
        let id = TypeId(u32::try_from(self.all.len()).unwrap_or(u32::MAX));
        self.all.push(Type { kind, properties });
        id
    }
}

/// A type definition; a name that refers to it is the same type.
#[derive(Clone, Debug)]
pub(crate) struct Type {
    pub(crate) kind: Kind,
    /// Custom properties and logical types.
    pub(crate) properties: Object,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Record),
    Enum(Enum),
    Fixed(Fixed),
}

/// The name of a record, an enum or a fixed, or an alias.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Name {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) name: Name,
    pub(crate) aliases: Vec<Name>,
    pub(crate) doc: Option<String>,
    pub(crate) is_error: bool,
    pub(crate) fields: Vec<Field>,
    /// The fields' positions by their names.
    pub(crate) positions: HashMap<String, usize>,
    /// The fields' positions by their aliases.
    pub(crate) aliased: HashMap<String, usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) aliases: Vec<String>,
    pub(crate) doc: Option<String>,
    pub(crate) kind: TypeId,
    pub(crate) default: Option<Json>,
    pub(crate) order: Order,
    pub(crate) properties: Object,
}

/// The sort order of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Ascending,
    Descending,
    Ignore,
}

#[derive(Clone, Debug)]
pub(crate) struct Enum {
    pub(crate) name: Name,
    pub(crate) aliases: Vec<Name>,
    pub(crate) doc: Option<String>,
    pub(crate) symbols: Vec<String>,
    /// The symbols' positions.
    pub(crate) positions: HashMap<String, usize>,
    /// The symbol that a reader substitutes for an unknown one.
    pub(crate) default: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Fixed {
    pub(crate) name: Name,
    pub(crate) aliases: Vec<Name>,
    pub(crate) doc: Option<String>,
    pub(crate) size: usize,
}

/// What a record, an enum and a fixed have in common.
pub(crate) struct Named<'a> {
    pub(crate) name: &'a Name,
    pub(crate) aliases: &'a [Name],
    pub(crate) doc: Option<&'a str>,
}

impl Kind {
    /// The kind's name in a schema.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Kind::Null => "null",
            Kind::Boolean => "boolean",
            Kind::Int => "int",
            Kind::Long => "long",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bytes => "bytes",
            Kind::String => "string",
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Record(_) => "record",
            Kind::Enum(_) => "enum",
            Kind::Fixed(_) => "fixed",
        }
    }

    pub(crate) fn primitive(word: &str) -> Option<Kind> {
        Some(match word {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "int" => Kind::Int,
            "long" => Kind::Long,
            "float" => Kind::Float,
            "double" => Kind::Double,
            "bytes" => Kind::Bytes,
            "string" => Kind::String,
            _ => return None,
        })
    }

    pub(crate) fn named(&self) -> Option<Named<'_>> {
        let (name, aliases, doc) = match self {
            Kind::Record(record) => (&record.name, &record.aliases, &record.doc),
            Kind::Enum(of) => (&of.name, &of.aliases, &of.doc),
            Kind::Fixed(fixed) => (&fixed.name, &fixed.aliases, &fixed.doc),
            _ => return None,
        };
        Some(Named { name, aliases, doc: doc.as_deref() })
    }

    /// The [`branch_name`](Self::branch_name) without its namespace.
    pub(crate) fn short_name(&self) -> &str {
        match self.named() {
            Some(named) => &named.name.name,
            None => self.word(),
        }
    }

    /// Whether this is its [`branch_name`](Self::branch_name).
    pub(crate) fn is_branch(&self, name: &str) -> bool {
        self.named().map_or_else(|| self.word() == name, |named| named.name.is(name))
    }

    /// The name that identifies a union branch, and its tag in Avro's JSON.
    pub(crate) fn branch_name(&self) -> String {
        self.named().map_or_else(|| self.word().to_owned(), |named| named.name.full())
    }
}
