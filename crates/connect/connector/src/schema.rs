//! Schemas of values, as Kafka Connect has them.

use std::sync::Arc;

use indexmap::IndexMap;

use crate::Value;

/// What a value looks like, and what it means.
#[derive(Clone, Debug, PartialEq)]
pub struct Schema {
    pub kind: Kind,
    /// Whether the value may be null.
    pub optional: bool,
    /// What the value means, such as [`crate::logical::TIMESTAMP`], or the name of a struct.
    pub name: Option<Arc<str>>,
    pub version: Option<i32>,
    pub doc: Option<Arc<str>>,
    /// Details of the meaning, such as the scale of a decimal number, in the order in which they
    /// are written.
    pub parameters: IndexMap<String, String>,
    pub default: Option<Value>,
}

/// The form of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    String,
    Bytes,
    Array(Arc<Schema>),
    /// Keys and values.
    Map(Arc<Schema>, Arc<Schema>),
    Struct(Vec<Field>),
}

/// A part of a struct. Its value has the same place in [`Value::Struct`].
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub name: Arc<str>,
    pub schema: Arc<Schema>,
}

impl Schema {
    /// A schema whose values are never null.
    pub fn new(kind: Kind) -> Self {
        Schema {
            kind,
            optional: false,
            name: None,
            version: None,
            doc: None,
            parameters: IndexMap::new(),
            default: None,
        }
    }

    /// A struct of these fields.
    pub fn of_fields(fields: impl IntoIterator<Item = (impl Into<Arc<str>>, Schema)>) -> Self {
        let field = |(name, schema): (_, Schema)| Field {
            name: Into::into(name),
            schema: Arc::new(schema),
        };
        Schema::new(Kind::Struct(fields.into_iter().map(field).collect()))
    }

    /// The same, but values may be null.
    #[must_use]
    pub fn optional(mut self) -> Self {
        self.optional = true;
        self
    }

    /// The same with a name.
    #[must_use]
    pub fn named(mut self, name: impl Into<Arc<str>>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// The same with a version.
    #[must_use]
    pub fn version(mut self, version: i32) -> Self {
        self.version = Some(version);
        self
    }

    /// The same with one more parameter.
    #[must_use]
    pub fn parameter(mut self, name: &str, value: impl Into<String>) -> Self {
        self.parameters.insert(name.to_owned(), value.into());
        self
    }

    /// The same with a default.
    #[must_use]
    pub fn default_value(mut self, value: Value) -> Self {
        self.default = Some(value);
        self
    }

    /// The fields of a struct; none for anything else.
    pub fn fields(&self) -> &[Field] {
        match &self.kind {
            Kind::Struct(fields) => fields,
            _ => &[],
        }
    }

    /// Finds a field of a struct and its place.
    pub fn field(&self, name: &str) -> Option<(usize, &Field)> {
        self.fields().iter().enumerate().find(|(_, field)| &*field.name == name)
    }

    /// Returns whether this is the schema with that name, such as [`crate::logical::DECIMAL`].
    pub fn is(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }
}
