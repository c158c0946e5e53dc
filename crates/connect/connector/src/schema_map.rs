//! The cache for what is derived from a schema.
//!
//! Most records share one `Arc<Schema>`, so its address is the fast way to find an entry. But nothing
//! obliges a converter, a transform or a connector to share it, so an unknown address is followed by
//! a lookup by value.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::sync::Arc;

use crate::{Kind, Schema, Value};

const DEFAULT_CAPACITY: usize = 1_000;
/// Producers that allocate a schema for each record must not make the map hold many of them.
const SPARE_ADDRESSES: usize = 64;

/// Values by schema, where [identical](Schema::is_identical) schemas are one key. It forgets all
/// entries when it is full.
///
/// A value must follow from the schema alone: equal schemas may come from different topics.
#[derive(Debug)]
pub struct SchemaMap<T> {
    capacity: usize,
    values: Vec<T>,
    by_value: HashMap<ByValue, usize>,
    by_address: HashMap<usize, Alias>,
}

#[derive(Debug)]
struct Alias {
    /// Keeps the address from being given to another schema.
    _schema: Arc<Schema>,
    index: usize,
}

impl<T> Default for SchemaMap<T> {
    fn default() -> Self {
        Self::new(DEFAULT_CAPACITY)
    }
}

impl<T> SchemaMap<T> {
    pub fn new(capacity: usize) -> Self {
        Self { capacity, values: Vec::new(), by_value: HashMap::new(), by_address: HashMap::new() }
    }

    /// Returns the schema's value, and calls `make` if there is none.
    pub fn get_or_insert(&mut self, schema: &Arc<Schema>, make: impl FnOnce() -> T) -> &mut T {
        let index = self.find(schema).unwrap_or_else(|| self.insert(schema, make()));
        &mut self.values[index]
    }

    /// As [`get_or_insert`](Self::get_or_insert).
    ///
    /// # Errors
    /// That of `make`, which is not remembered.
    pub fn get_or_try_insert<E>(
        &mut self,
        schema: &Arc<Schema>,
        make: impl FnOnce() -> Result<T, E>,
    ) -> Result<&mut T, E> {
        let index = match self.find(schema) {
            Some(index) => index,
            None => self.insert(schema, make()?),
        };
        Ok(&mut self.values[index])
    }

    fn find(&mut self, schema: &Arc<Schema>) -> Option<usize> {
        if let Some(alias) = self.by_address.get(&Arc::as_ptr(schema).addr()) {
            return Some(alias.index);
        }
        let index = *self.by_value.get(&ByValue { schema: Arc::clone(schema) })?;
        self.add_alias(schema, index);
        Some(index)
    }

    fn insert(&mut self, schema: &Arc<Schema>, value: T) -> usize {
        if self.values.len() >= self.capacity {
            *self = Self::new(self.capacity);
        }
        let index = self.values.len();
        self.values.push(value);
        self.by_value.insert(ByValue { schema: Arc::clone(schema) }, index);
        self.add_alias(schema, index);
        index
    }

    fn add_alias(&mut self, schema: &Arc<Schema>, index: usize) {
        if self.by_address.len() >= 2 * self.values.len() + SPARE_ADDRESSES {
            self.by_address.clear();
        }
        let alias = Alias { _schema: Arc::clone(schema), index };
        self.by_address.insert(Arc::as_ptr(schema).addr(), alias);
    }
}

#[derive(Debug)]
struct ByValue {
    schema: Arc<Schema>,
}

impl PartialEq for ByValue {
    fn eq(&self, other: &Self) -> bool {
        self.schema.is_identical(&other.schema)
    }
}

impl Eq for ByValue {}

impl Hash for ByValue {
    /// Only the outer level, which tells most schemas apart.
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.schema.name.hash(state);
        self.schema.version.hash(state);
        discriminant(&self.schema.kind).hash(state);
        for field in self.schema.fields() {
            field.name.hash(state);
            discriminant(&field.schema.kind).hash(state);
        }
    }
}

impl Schema {
    /// Whether either schema can stand for the other in a cache. Unlike `==`, this minds the order of
    /// the parameters, takes a default of NaN for equal to itself, and is immediate for one address.
    pub fn is_identical(&self, other: &Schema) -> bool {
        if std::ptr::eq(self, other) {
            return true;
        }
        let Schema { kind, optional, name, version, doc, parameters, default } = self;
        *optional == other.optional
            && *name == other.name
            && *version == other.version
            && *doc == other.doc
            && parameters.iter().eq(&other.parameters)
            && all_match(default.as_slice(), other.default.as_slice(), is_identical_value)
            && is_identical_kind(kind, &other.kind)
    }
}

fn is_identical_kind(one: &Kind, other: &Kind) -> bool {
    match (one, other) {
        (Kind::Array(one), Kind::Array(other)) => one.is_identical(other),
        (Kind::Map(key, value), Kind::Map(other_key, other_value)) => {
            key.is_identical(other_key) && value.is_identical(other_value)
        }
        (Kind::Struct(one), Kind::Struct(other)) => all_match(one, other, |one, other| {
            one.name == other.name && one.schema.is_identical(&other.schema)
        }),
        _ => one == other,
    }
}

fn is_identical_value(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Float32(one), Value::Float32(other)) => one.to_bits() == other.to_bits(),
        (Value::Float64(one), Value::Float64(other)) => one.to_bits() == other.to_bits(),
        (Value::Array(one), Value::Array(other)) | (Value::Struct(one), Value::Struct(other)) => {
            all_match(one, other, is_identical_value)
        }
        (Value::Map(one), Value::Map(other)) => {
            all_match(one, other, |(key, value), (other_key, other_value)| {
                is_identical_value(key, other_key) && is_identical_value(value, other_value)
            })
        }
        _ => one == other,
    }
}

fn all_match<T>(one: &[T], other: &[T], matches: impl Fn(&T, &T) -> bool) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| matches(one, other))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Schemas that differ in little, some of them only in what `==` ignores.
    fn similar() -> Vec<Arc<Schema>> {
        let number = || Schema::new(Kind::Float64);
        let fields = [
            number(),
            number().optional(),
            number().default_value(Value::Float64(0.0)),
            number().default_value(Value::Float64(-0.0)),
            number().default_value(Value::Float64(f64::NAN)),
            number().parameter("a", "1").parameter("b", "2"),
            number().parameter("b", "2").parameter("a", "1"),
            Schema::new(Kind::Array(number().into())),
            Schema::new(Kind::Array(number().version(2).into())),
        ];
        fields.map(|it| Arc::new(Schema::of_fields([("n", it)]))).into()
    }

    #[test]
    fn each_schema_gets_one_value_at_any_address() {
        let mut map = SchemaMap::new(similar().len());
        let mut made = 0;
        for _ in 0..1_000 {
            for (index, schema) in similar().iter().enumerate() {
                let make = || {
                    made += 1;
                    index
                };
                assert_eq!(*map.get_or_insert(schema, make), index);
            }
        }
        assert_eq!(made, similar().len());
        assert!(map.by_address.len() < 100);
    }

    #[test]
    fn a_full_map_starts_again() {
        let mut map = SchemaMap::new(2);
        let schemas = similar();
        for (index, schema) in schemas.iter().enumerate().cycle().take(50) {
            assert_eq!(*map.get_or_insert(schema, || index), index);
            assert!(map.values.len() <= 2);
        }
    }
}
