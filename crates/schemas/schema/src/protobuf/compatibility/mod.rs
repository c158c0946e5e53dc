//! Whether messages of one schema can be read with another: the rules of Confluent's registry.
//!
//! Fields are matched by their numbers, types by their names without the package.

mod fields;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use sorting::CollectMap as _;

use super::Schema;
use super::elements::{Definition, Field, Label, Message};
use super::names::{Names, join};
use crate::limits::{MAX_NESTING, MAX_REASONS, MAX_STEPS};
use crate::{Error, Incompatibility};

impl Schema {
    /// Returns every incompatibility of this reader schema with `writer`; none if they are
    /// compatible.
    pub fn cannot_read(&self, writer: &Schema) -> Result<Vec<Incompatibility>, Error> {
        let mut comparison = Comparison {
            reader: &self.names,
            writer: &writer.names,
            path: Vec::new(),
            reasons: Vec::new(),
            open: HashSet::new(),
            steps: 0,
        };
        if self.file.package != writer.file.package {
            comparison.add("PACKAGE_CHANGED", &[]);
        }
        let package = |schema: &Schema| schema.file.package.clone().unwrap_or_default();
        let scopes = Scopes { reader: package(self), writer: package(writer) };
        comparison.types(&self.file.types, &writer.file.types, &scopes)?;
        Ok(comparison.reasons)
    }
}

/// The enclosing scope of a type in both schemas, as full names.
struct Scopes {
    reader: String,
    writer: String,
}

impl Scopes {
    fn enter(&self, name: &str) -> Self {
        let inside = |scope: &str| join(Some(scope), name);
        Scopes { reader: inside(&self.reader), writer: inside(&self.writer) }
    }
}

struct Comparison<'a> {
    reader: &'a Names,
    writer: &'a Names,
    path: Vec<String>,
    reasons: Vec<Incompatibility>,
    /// Full names of the writer's messages that are being compared: recursive occurrences count as
    /// compatible.
    open: HashSet<String>,
    steps: usize,
}

/// A field and the oneof it is in.
type Placed<'a> = (Option<&'a str>, &'a Field);

impl Comparison<'_> {
    fn step(&mut self, steps: usize) -> Result<(), Error> {
        self.steps += steps;
        if self.steps > MAX_STEPS {
            let what = "steps to compare the schemas";
            return Err(Error::TooLarge { what, limit: MAX_STEPS });
        }
        Ok(())
    }

    fn add(&mut self, rule: &'static str, steps: &[&str]) {
        if self.reasons.len() == MAX_REASONS {
            return;
        }
        let path = self.path.iter().map(String::as_str).chain(steps.iter().copied());
        let path = format!("#/{}", path.collect::<Vec<_>>().join("/"));
        let description = describe(rule, &path);
        self.reasons.push(Incompatibility { rule, path, description, detail: None });
    }

    fn types(
        &mut self,
        reader: &[Definition],
        writer: &[Definition],
        scopes: &Scopes,
    ) -> Result<(), Error> {
        let read: HashMap<&str, &Arc<Message>> = reader
            .iter()
            .filter_map(Definition::message)
            .map(|of| (of.name.as_str(), of))
            .collect();
        for written in writer.iter().filter_map(Definition::message) {
            self.step(1)?;
            match read.get(written.name.as_str()) {
                Some(read) => {
                    self.path.push(written.name.clone());
                    self.message(read, written, &scopes.enter(&written.name))?;
                    self.path.pop();
                }
                None if written.is_map_entry() => {}
                None => self.add("MESSAGE_REMOVED", &[&written.name]),
            }
        }
        Ok(())
    }

    /// Compares two messages; `scopes` are their full names.
    fn message(
        &mut self,
        reader: &Message,
        writer: &Message,
        scopes: &Scopes,
    ) -> Result<(), Error> {
        if self.open.len() > MAX_NESTING {
            let what = "levels of nested messages to compare";
            return Err(Error::TooLarge { what, limit: MAX_NESTING });
        }
        if !self.open.insert(scopes.writer.clone()) {
            return Ok(());
        }
        let by_number = |message: &'_ Message| -> BTreeMap<i32, (Option<String>, Field)> {
            let fields = message.all_fields();
            fields.map(|(oneof, f)| (f.number, (oneof.map(str::to_owned), f.clone()))).collect_map()
        };
        let (read, written) = (by_number(reader), by_number(writer));
        self.step(read.len() + written.len())?;
        self.exclusive_fields(reader, &written);
        for (number, (oneof, field)) in &written {
            let written = (oneof.as_deref(), field);
            match read.get(number) {
                Some((oneof, field)) => self.field((oneof.as_deref(), field), written, scopes)?,
                None => self.removed_field(reader, writer, written, &read),
            }
        }
        for (number, (oneof, field)) in &read {
            let is_new = !written.contains_key(number) && oneof.is_none();
            if is_new && field.label == Some(Label::Required) {
                self.add("REQUIRED_FIELD_ADDED", &[&number.to_string()]);
            }
        }
        self.types(&reader.types, &writer.types, scopes)?;
        self.open.remove(&scopes.writer);
        Ok(())
    }

    /// Finds fields that could be set together and no longer can.
    fn exclusive_fields(
        &mut self,
        reader: &Message,
        written: &BTreeMap<i32, (Option<String>, Field)>,
    ) {
        for oneof in &reader.oneofs {
            let before = oneof.fields.iter().filter_map(|field| written.get(&field.number));
            let (inside, outside): (Vec<_>, Vec<_>) =
                before.partition(|(oneof, _)| oneof.is_some());
            let oneofs: HashSet<_> = inside.iter().map(|(oneof, _)| oneof).collect();
            if oneofs.len() + outside.len() > 1 {
                let rule = match outside.len() {
                    0 | 1 => "FIELD_MOVED_TO_EXISTING_ONEOF",
                    _ => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
                };
                self.add(rule, &[&oneof.name]);
            }
        }
    }

    /// A field that the reader lacks: fine, unless it was required or others of its oneof remain.
    fn removed_field(
        &mut self,
        reader: &Message,
        writer: &Message,
        (oneof, field): Placed<'_>,
        read: &BTreeMap<i32, (Option<String>, Field)>,
    ) {
        let number = field.number.to_string();
        let Some(oneof) = oneof else {
            if field.label == Some(Label::Required) {
                self.add("REQUIRED_FIELD_REMOVED", &[&number]);
            }
            return;
        };
        let kept = reader.oneofs.iter().any(|other| other.name == oneof);
        let mut others = writer.oneofs.iter().filter(|other| other.name == oneof);
        let remains = |field: &Field| read.contains_key(&field.number);
        if kept || others.any(|oneof| oneof.fields.iter().any(remains)) {
            self.add("ONEOF_FIELD_REMOVED", &[oneof, &number]);
        }
    }
}

/// Describes a violated rule, with the paths that the registry reports.
fn describe(rule: &str, path: &str) -> String {
    match rule {
        "PACKAGE_CHANGED" => format!(
            "The package at '{path}' in the {{reader}} schema does not match the package in the \
             {{writer}} schema"
        ),
        "MESSAGE_REMOVED" => format!(
            "The {{reader}} schema is missing a MESSAGE type at path '{path}' in the {{writer}} schema"
        ),
        "FIELD_KIND_CHANGED" => format!(
            "The type of a field at path '{path}' in the {{reader}} schema does not match the \
             {{writer}} schema"
        ),
        "FIELD_SCALAR_KIND_CHANGED" => format!(
            "The kind of a SCALAR field at path '{path}' in the {{reader}} schema does not match \
             its kind in the {{writer}} schema"
        ),
        "FIELD_NAMED_TYPE_CHANGED" => format!(
            "The type of a MESSAGE field at path '{path}' in the {{reader}} schema does not match \
             its type in the {{writer}} schema"
        ),
        "FIELD_NUMERIC_LABEL_CHANGED" => format!(
            "The label for a NUMERIC field at path '{path}' in the {{reader}} schema does not \
             match its label in the {{writer}} schema"
        ),
        "REQUIRED_FIELD_ADDED" => format!(
            "A required field  at path '{path}' in the {{reader}} schema is missing in the \
             {{writer}} schema"
        ),
        "REQUIRED_FIELD_REMOVED" => format!(
            "The {{reader}} schema is missing a required field at path: '{path}' in the {{writer}} \
             schema"
        ),
        "ONEOF_FIELD_REMOVED" => format!(
            "The {{reader}} schema is missing a oneof field at path '{path}' in the {{writer}} schema"
        ),
        "MULTIPLE_FIELDS_MOVED_TO_ONEOF" => format!(
            "Multiple fields in the oneof at path '{path}' in the {{reader}} schema are outside a \
             oneof in the {{writer}} schema"
        ),
        _ => format!(
            "A field in the oneof at path '{path}' in the {{reader}} schema is outside an existing \
             oneof in the {{writer}} schema"
        ),
    }
}
