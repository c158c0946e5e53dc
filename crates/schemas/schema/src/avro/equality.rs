//! Type equality, as Avro for Java and the registry define it.

use std::collections::{BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::{Field, Kind, TypeId, Types};
use crate::json::{Json, Number, Value, json_fingerprint, object_fingerprint};
use crate::limits::MAX_NESTING;

/// A type and the schema it is from.
type TypeRef<'a> = (&'a Types, TypeId);

/// Whether both describe the same data; documentation and aliases do not count.
pub(super) fn same(one: TypeRef<'_>, other: TypeRef<'_>) -> bool {
    Comparison { one: one.0, other: other.0, documentation: false, seen: HashSet::new() }
        .types(one.1, other.1, 0)
}

/// Whether both are the same in documentation and aliases, too.
pub(super) fn same_with_documentation(one: TypeRef<'_>, other: TypeRef<'_>) -> bool {
    Comparison { one: one.0, other: other.0, documentation: true, seen: HashSet::new() }
        .types(one.1, other.1, 0)
}

/// A hash that is equal for types that are the [`same_with_documentation`].
pub(super) fn fingerprint(types: &Types, top: TypeId) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut seen = HashSet::new();
    let mut open = vec![top];
    while let Some(next) = open.pop() {
        let next = &types[next];
        (next.kind.word(), object_fingerprint(&next.properties)).hash(&mut hasher);
        if let Some(named) = next.kind.named() {
            (named.name, named.doc).hash(&mut hasher);
            if !seen.insert(named.name) {
                continue;
            }
        }
        match &next.kind {
            Kind::Array(inner) | Kind::Map(inner) => open.push(*inner),
            Kind::Union(branches) => open.extend(branches),
            Kind::Enum(of) => (&of.symbols, &of.default).hash(&mut hasher),
            Kind::Fixed(fixed) => fixed.size.hash(&mut hasher),
            Kind::Record(record) => {
                for field in &record.fields {
                    let default = field.default.as_ref().map(json_fingerprint);
                    let aliases: BTreeSet<_> = field.aliases.iter().collect();
                    let properties = object_fingerprint(&field.properties);
                    (&field.name, &field.doc, default, aliases, properties).hash(&mut hasher);
                    open.push(field.kind);
                }
            }
            _ => {}
        }
    }
    hasher.finish()
}

struct Comparison<'a> {
    one: &'a Types,
    other: &'a Types,
    documentation: bool,
    /// Pairs of records that have been or are being compared.
    seen: HashSet<(TypeId, TypeId)>,
}

impl Comparison<'_> {
    fn types(&mut self, one: TypeId, other: TypeId, depth: usize) -> bool {
        // Only through hundreds of references could equal types be as deep.
        if depth > 2 * MAX_NESTING {
            return false;
        }
        if one == other && std::ptr::eq(self.one, self.other) {
            return true;
        }
        let (a, b) = (&self.one[one], &self.other[other]);
        if a.properties != b.properties {
            return false;
        }
        if let (Some(a), Some(b)) = (a.kind.named(), b.kind.named()) {
            if a.name != b.name || (self.documentation && a.doc != b.doc) {
                return false;
            }
            let aliases: HashSet<_> = a.aliases.iter().collect();
            if self.documentation && aliases != b.aliases.iter().collect() {
                return false;
            }
        }
        match (&a.kind, &b.kind) {
            (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => {
                self.types(*a, *b, depth + 1)
            }
            (Kind::Union(a), Kind::Union(b)) => {
                let mut pairs = a.iter().zip(b);
                a.len() == b.len() && pairs.all(|(a, b)| self.types(*a, *b, depth + 1))
            }
            (Kind::Enum(a), Kind::Enum(b)) => {
                a.symbols == b.symbols && (!self.documentation || a.default == b.default)
            }
            (Kind::Fixed(a), Kind::Fixed(b)) => a.size == b.size,
            (Kind::Record(a), Kind::Record(b)) => {
                if !self.seen.insert((one, other)) {
                    return true;
                }
                let mut pairs = a.fields.iter().zip(&b.fields);
                a.fields.len() == b.fields.len() && pairs.all(|(a, b)| self.fields(a, b, depth))
            }
            (a, b) => a.word() == b.word(),
        }
    }

    fn fields(&mut self, one: &Field, other: &Field, depth: usize) -> bool {
        let aliases = |field: &Field| field.aliases.iter().cloned().collect::<HashSet<_>>();
        one.name == other.name
            && one.order == other.order
            && one.properties == other.properties
            && same_default(one.default.as_ref(), other.default.as_ref())
            && (!self.documentation || (one.doc == other.doc && aliases(one) == aliases(other)))
            && self.types(one.kind, other.kind, depth + 1)
    }
}

/// Whether two defaults are equal. NaN equals NaN.
fn same_default(one: Option<&Json>, other: Option<&Json>) -> bool {
    let is_nan = |default: Option<&Json>| {
        let value = default.map(|default| &default.value);
        matches!(value, Some(Value::Number(Number::Float(number))) if number.is_nan())
    };
    one == other || (is_nan(one) && is_nan(other))
}
