//! Protobuf schemas, proto2 and proto3, as Confluent's registry reads, prints and compares them.
//!
//! A schema comes as the text of a `.proto` file, or as its descriptor in Base64, which is what
//! some clients send.

pub mod binary;
mod compatibility;
mod descriptor;
mod elements;
mod names;
mod normalize;
mod parse;
mod print;
mod records;
mod tags;
mod types;
mod well_known;

use std::sync::Arc;

use crate::limits::{MAX_SCHEMA_BYTES, check_references};
use crate::{Checks, Error, ReferencedSchema, base64};

use elements::{Definition, File};
use names::Names;
pub use types::{EnumType, FieldType, MessageType, ValueType};

/// A parsed schema.
#[derive(Clone, Debug)]
pub struct Schema {
    file: File,
    names: Names,
    canonical: String,
    layouts: Arc<records::Known>,
}

impl Schema {
    /// Parses a schema. A reference is named as the import that needs it.
    pub fn parse(
        text: &str,
        references: &[ReferencedSchema<'_>],
        checks: Checks,
    ) -> Result<Self, Error> {
        check_references(references)?;
        let file = read(text)?;
        let mut names = Names::default();
        for reference in references {
            let read =
                read(reference.schema).map_err(|error| error.of_reference(reference.name))?;
            names.add(&read, Some(reference.schema));
        }
        names.add(&file, None);
        if checks == Checks::New {
            names::check(text, &file, &names)?;
        }
        let canonical = print::print(&file);
        Ok(Schema { file, names, canonical, layouts: Arc::default() })
    }

    /// The text that a registry stores and returns.
    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    /// The schema as its descriptor in Base64, which is how some clients request it.
    pub fn serialized(&self) -> String {
        base64::encode(&descriptor::write(&self.file, &self.names))
    }

    /// The schema in the order and spelling that `normalize=true` stores.
    pub fn normalized(&self) -> Result<Self, Error> {
        let file = normalize::normalize(&self.file, &self.names);
        let mut names = self.names.clone();
        names.add(&file, None);
        let canonical = print::print(&file);
        Ok(Schema { file, names, canonical, layouts: Arc::default() })
    }

    /// The full name of the message at a path of message indexes, such as `[0, 1]` for the second
    /// message inside the first: records carry that path.
    pub fn message_name(&self, path: &[usize]) -> Option<String> {
        let (mut types, mut name) = (&self.file.types, self.file.package.clone());
        for at in path {
            let mut messages = types.iter().filter_map(Definition::message);
            let message = messages.nth(*at)?;
            name = Some(names::join(name.as_deref(), &message.name));
            types = &message.types;
        }
        if path.is_empty() { None } else { name }
    }

    /// The full name and the indexes of every message that a record can be, in the file's order.
    pub fn messages(&self) -> Vec<(String, Vec<usize>)> {
        let mut all = Vec::new();
        collect_messages(&self.file.types, self.file.package.as_deref(), &[], &mut all);
        all
    }

    /// The full name of the first message, which stands for the schema.
    pub fn record_name(&self) -> Option<String> {
        self.message_name(&[0])
    }

    /// Whether both are the same when printed.
    pub fn equivalent(&self, other: &Schema) -> bool {
        self.canonical == other.canonical
    }

    /// A hash that is the same for [`equivalent`](Self::equivalent) schemas, within one process.
    pub fn fingerprint(&self) -> u64 {
        crate::json::fingerprint(&self.canonical)
    }
}

fn collect_messages(
    types: &[Definition],
    scope: Option<&str>,
    outer: &[usize],
    all: &mut Vec<(String, Vec<usize>)>,
) {
    let messages = types.iter().filter_map(Definition::message).enumerate();
    for (at, message) in messages.filter(|(_, message)| !message.is_map_entry()) {
        let (name, indexes) = (names::join(scope, &message.name), [outer, &[at]].concat());
        all.push((name.clone(), indexes.clone()));
        collect_messages(&message.types, Some(&name), &indexes, all);
    }
}

fn read(text: &str) -> Result<File, Error> {
    if text.len() > MAX_SCHEMA_BYTES {
        return Err(Error::TooLarge { what: "bytes of a schema", limit: MAX_SCHEMA_BYTES });
    }
    match descriptor::from_base64(text) {
        Some(bytes) => descriptor::read(&bytes),
        None => parse::parse(text),
    }
}
