//! The values that a schema accepts, grouped by kind. Keywords for several kinds, or `type` beside
//! `enum`, make a shape that combines others: that is how the registry compares them.

use std::ops::Index;
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};

use super::pattern::Patterns;
use crate::json::{Json, Number};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ShapeId(pub(super) u32);

#[derive(Clone, Debug, Default)]
pub(super) struct Shapes {
    pub(super) all: Vec<Shape>,
    pub(super) patterns: Arc<Patterns>,
}

impl Index<ShapeId> for Shapes {
    type Output = Shape;

    fn index(&self, id: ShapeId) -> &Shape {
        &self.all[id.0 as usize]
    }
}

#[derive(Clone, Debug)]
pub(super) struct Shape {
    pub(super) kind: Kind,
    pub(super) has_default: bool,
    /// Whether Connect wrote it for bytes, which it has written in two ways.
    pub(super) is_connect_bytes: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Kind {
    /// `true` or `{}`
    Any,
    /// `false`
    Nothing,
    Null,
    Boolean,
    Text(Text),
    Number(Range),
    Array(Box<Array>),
    Object(Box<Object>),
    Enum(Vec<Json>),
    Const(Json),
    Not(ShapeId),
    Combined(Combined),
    /// `if` with `then` and `else`
    Conditional,
    /// The target of a `$ref`.
    Reference(ShapeId),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Text {
    pub(super) min_length: Option<f64>,
    pub(super) max_length: Option<f64>,
    pub(super) pattern: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Range {
    pub(super) minimum: Option<f64>,
    pub(super) maximum: Option<f64>,
    pub(super) exclusive_minimum: Option<f64>,
    pub(super) exclusive_maximum: Option<f64>,
    pub(super) multiple_of: Option<Number>,
    pub(super) is_integer: bool,
}

/// The additional properties of an object, or the additional items of an array.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Others {
    #[default]
    Allowed,
    Refused,
    Fitting(ShapeId),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Array {
    pub(super) items: Option<ShapeId>,
    /// The shapes of the tuple items, by position.
    pub(super) first_items: Vec<ShapeId>,
    pub(super) additional: Others,
    pub(super) unevaluated: Option<ShapeId>,
    pub(super) min_items: Option<f64>,
    pub(super) max_items: Option<f64>,
    pub(super) min_contains: Option<f64>,
    pub(super) max_contains: Option<f64>,
    pub(super) is_unique: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Object {
    pub(super) properties: IndexMap<String, ShapeId>,
    pub(super) patterns: Vec<(String, ShapeId)>,
    pub(super) required: IndexSet<String>,
    pub(super) additional: Others,
    pub(super) unevaluated: Option<ShapeId>,
    pub(super) min_properties: Option<f64>,
    pub(super) max_properties: Option<f64>,
    /// Properties that others require.
    pub(super) dependencies: IndexMap<String, IndexSet<String>>,
    pub(super) schema_dependencies: IndexMap<String, ShapeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    All,
    Any,
    One,
}

#[derive(Clone, Debug)]
pub(super) struct Combined {
    pub(super) rule: Rule,
    pub(super) parts: Vec<ShapeId>,
    /// The parts without duplicates.
    pub(super) distinct: Vec<ShapeId>,
}

impl Rule {
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Rule::All => "allOf",
            Rule::Any => "anyOf",
            Rule::One => "oneOf",
        }
    }
}
