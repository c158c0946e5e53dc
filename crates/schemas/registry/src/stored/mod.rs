//! The records of the topic `_schemas`, byte for byte as Confluent's registry writes them.

mod config;
mod contract;
mod json;
mod key;
mod value;

pub(crate) use config::{Config, Level, Mode, Policy};
pub(crate) use contract::{Metadata, RuleSet, SchemaTags};
pub(crate) use json::{or_default, to_string};
pub(crate) use key::Key;
pub(crate) use value::{IdValue, Kind, Reference, SchemaValue, Value, identity};

/// A record; without a value it takes back what was said under its key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    pub(crate) key: Key,
    pub(crate) value: Option<Value>,
}

impl Record {
    pub(crate) fn tombstone(key: Key) -> Self {
        Self { key, value: None }
    }
}
