//! A schema compiled for validation: the keywords that count under its draft, with references resolved.

use std::cmp::Ordering;
use std::collections::HashMap;

use crate::json::{Members, Number, View};
use crate::json_schema::draft::Draft;

/// A subschema's position in [`Compiled::all`].
pub(super) type Id = usize;
/// Stands for the URI of a schema resource.
pub(super) type Base = usize;

pub(super) const ROOT: Id = 0;

#[derive(Debug, Default)]
pub(in crate::json_schema) struct Compiled {
    pub(super) all: Vec<Subschema>,
    /// For each dynamic anchor, the subschema that has it in each resource.
    pub(super) anchors: Vec<HashMap<Base, Id>>,
    /// Whether any keyword needs to know which members and items were evaluated.
    pub(super) has_unevaluated: bool,
}

#[derive(Debug, Default)]
pub(super) enum Subschema {
    /// `true`, and whatever is not a schema.
    #[default]
    Any,
    /// `false`
    Nothing,
    Keywords(Box<Keywords>),
}

#[derive(Debug)]
pub(super) struct Keywords {
    pub(super) draft: Draft,
    pub(super) base: Base,
    pub(super) references: Vec<Reference>,
    pub(super) types: Option<Types>,
    /// `enum`
    pub(super) allowed: Option<Vec<View<'static>>>,
    pub(super) constant: Option<Box<View<'static>>>,
    /// Whether it has `enum` or `const`, even where its draft ignores that.
    pub(super) is_enumerated: bool,
    pub(super) combined: Option<Box<Combined>>,
    pub(super) number: Option<Box<NumberKeywords>>,
    pub(super) text: Option<Box<TextKeywords>>,
    pub(super) array: Option<Box<ArrayKeywords>>,
    pub(super) object: Option<Box<ObjectKeywords>>,
    /// For the rules of data contracts.
    pub(super) tags: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Reference {
    pub(super) text: String,
    /// `None` if it is missing, which only matters to the records that get there.
    pub(super) target: Option<Id>,
    /// The position in [`Compiled::anchors`] of what may replace the target.
    pub(super) anchor: Option<usize>,
    /// Whether it is a `$ref` to something other than a meta-schema.
    pub(super) is_plain: bool,
}

#[derive(Debug)]
pub(super) struct Types {
    pub(super) words: Vec<String>,
    /// The union of their [`type_bit`]s.
    pub(super) bits: u8,
}

pub(super) const NULL: u8 = 1;
pub(super) const BOOLEAN: u8 = 1 << 1;
pub(super) const STRING: u8 = 1 << 2;
pub(super) const NUMBER: u8 = 1 << 3;
pub(super) const INTEGER: u8 = 1 << 4;
pub(super) const ARRAY: u8 = 1 << 5;
pub(super) const OBJECT: u8 = 1 << 6;

pub(super) fn type_bit(word: &str) -> u8 {
    match word {
        "null" => NULL,
        "boolean" => BOOLEAN,
        "string" => STRING,
        "number" => NUMBER,
        "integer" => INTEGER,
        "array" => ARRAY,
        "object" => OBJECT,
        _ => 0,
    }
}

#[derive(Debug)]
pub(super) struct Combined {
    pub(super) all_of: Vec<Id>,
    pub(super) any_of: Option<Vec<Id>>,
    pub(super) one_of: Option<Vec<Id>>,
    pub(super) not: Option<Id>,
    /// `if`
    pub(super) condition: Option<Id>,
    pub(super) then: Option<Id>,
    /// `else`
    pub(super) otherwise: Option<Id>,
}

#[derive(Debug)]
pub(super) struct NumberKeywords {
    pub(super) limits: Vec<Limit>,
    /// With the length of its text.
    pub(super) divisor: Option<(Number, usize)>,
}

#[derive(Debug)]
pub(super) struct Limit {
    pub(super) value: Number,
    /// How a number that violates it compares with it.
    pub(super) outside: Ordering,
    pub(super) is_exclusive: bool,
}

/// The bounds of a count.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Bounds {
    pub(super) least: Option<f64>,
    pub(super) most: Option<f64>,
}

#[derive(Debug)]
pub(super) struct TextKeywords {
    pub(super) length: Bounds,
    pub(super) pattern: Option<String>,
    pub(super) format: Option<String>,
}

#[derive(Debug)]
pub(super) struct ArrayKeywords {
    pub(super) count: Bounds,
    pub(super) is_unique: bool,
    /// For the items of a tuple, by position.
    pub(super) first: Vec<Id>,
    pub(super) others: Option<Id>,
    /// `items`, if that is one schema.
    pub(super) items: Option<Id>,
    pub(super) contains: Option<Contains>,
    pub(super) unevaluated: Option<Id>,
}

#[derive(Debug)]
pub(super) struct Contains {
    pub(super) schema: Id,
    /// Whether an item must match, since no `minContains` says otherwise.
    pub(super) needs_one: bool,
    pub(super) count: Bounds,
}

#[derive(Debug)]
pub(super) struct ObjectKeywords {
    pub(super) count: Bounds,
    /// Each with its position among the properties, where a record is likely to have it.
    pub(super) required: Vec<(usize, String)>,
    pub(super) properties: Members<'static, Id>,
    pub(super) patterns: Vec<(String, Id)>,
    pub(super) additional: Option<Id>,
    /// `propertyNames`
    pub(super) names: Option<Id>,
    pub(super) dependencies: Vec<(String, Dependency)>,
    pub(super) unevaluated: Option<Id>,
}

/// What the presence of a property demands.
#[derive(Debug)]
pub(super) enum Dependency {
    Required(Vec<String>),
    Schema(Id),
}
