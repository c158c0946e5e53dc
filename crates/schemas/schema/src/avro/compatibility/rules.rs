//! The individual compatibility rules, and their messages.

use std::collections::BTreeSet;

use super::Comparison;
use crate::avro::{Enum, Kind, Record, TypeId};
use crate::{Error, Incompatibility};

/// A violated rule, with its path and the message of Avro for Java.
#[derive(Clone, Debug)]
pub(super) struct Reason {
    rule: &'static str,
    path: String,
    detail: String,
}

impl Comparison<'_> {
    fn reason(&self, step: &str, rule: &'static str, detail: String) -> Reason {
        let steps = self.location.iter().map(String::as_str).skip(1);
        let steps = steps.chain((!step.is_empty()).then_some(step));
        let path = format!("/{}", steps.collect::<Vec<_>>().join("/"));
        Reason { rule, path, detail }
    }

    /// Namespaces may differ, or the reader has an alias for the writer's name.
    pub(super) fn names(&self, reader: TypeId, writer: TypeId, found: &mut Vec<Reason>) {
        let (reader, writer) = (&self.reader[reader].kind, &self.writer[writer].kind);
        let (Some(reader), Some(writer)) = (reader.named(), writer.named()) else { return };
        let full = writer.name.full();
        let is_alias = reader.aliases.iter().any(|alias| {
            // Java spells an alias without a namespace differently from a name without one.
            let same_space = alias.namespace.is_some() || reader.name.namespace.is_none();
            same_space && alias.full() == full
        });
        if reader.name.name != writer.name.name && !is_alias {
            found.push(self.reason("name", "NAME_MISMATCH", format!("expected: {full}")));
        }
    }

    pub(super) fn sizes(&self, reader: usize, writer: usize, found: &mut Vec<Reason>) {
        if reader != writer {
            let detail = format!("expected: {writer}, found: {reader}");
            found.push(self.reason("size", "FIXED_SIZE_MISMATCH", detail));
        }
    }

    pub(super) fn symbols(
        &mut self,
        reader: &Enum,
        writer: &Enum,
        found: &mut Vec<Reason>,
    ) -> Result<(), Error> {
        self.step(writer.symbols.len())?;
        let unknown = writer.symbols.iter().filter(|s| !reader.positions.contains_key(*s));
        let unknown: BTreeSet<&str> = unknown.map(String::as_str).collect();
        if !unknown.is_empty() && reader.default.is_none() {
            let unknown: Vec<_> = unknown.into_iter().collect();
            let detail = format!("[{}]", unknown.join(", "));
            found.push(self.reason("symbols", "MISSING_ENUM_SYMBOLS", detail));
        }
        Ok(())
    }

    pub(super) fn missing_branch(&self, writer: TypeId, found: &mut Vec<Reason>) {
        let word = self.writer[writer].kind.word().to_uppercase();
        let detail = format!("reader union lacking writer type: {word}");
        found.push(self.reason("", "MISSING_UNION_BRANCH", detail));
    }

    pub(super) fn fields(
        &mut self,
        reader: &Record,
        writer_id: TypeId,
        writer: &Record,
        found: &mut Vec<Reason>,
    ) -> Result<(), Error> {
        self.location.push("fields".to_owned());
        for (at, field) in reader.fields.iter().enumerate() {
            self.step(1 + field.aliases.len())?;
            self.location.push(at.to_string());
            let aliases = field.aliases.iter().filter(|alias| **alias != field.name);
            let names = std::iter::once(&field.name).chain(aliases);
            let mut written = names.filter_map(|name| writer.positions.get(name));
            match (written.next(), written.next()) {
                (Some(&first), None) => {
                    self.part("type", field.kind, writer.fields[first].kind, found)?;
                }
                (Some(_), Some(_)) => {
                    let detail = format!("{} matches several fields of the writer", field.name);
                    found.push(self.reason("", AMBIGUOUS, detail));
                }
                (None, _) if field.default.is_some() => {}
                (None, _) => {
                    // Java compares an enum that has a default with the writer's whole record.
                    let kind = &self.reader[field.kind].kind;
                    if matches!(kind, Kind::Enum(of) if of.default.is_some()) {
                        self.part("type", field.kind, writer_id, found)?;
                    } else {
                        let rule = "READER_FIELD_MISSING_DEFAULT_VALUE";
                        found.push(self.reason("", rule, field.name.clone()));
                    }
                }
            }
            self.location.pop();
        }
        self.location.pop();
        Ok(())
    }

    pub(super) fn primitives(&self, reader: &Kind, writer: &Kind, found: &mut Vec<Reason>) {
        let reads = match reader {
            Kind::Long => matches!(writer, Kind::Int),
            Kind::Float => matches!(writer, Kind::Int | Kind::Long),
            Kind::Double => matches!(writer, Kind::Int | Kind::Long | Kind::Float),
            Kind::Bytes => matches!(writer, Kind::String),
            Kind::String => matches!(writer, Kind::Bytes),
            _ => false,
        };
        let (reader, writer) = (reader.word().to_uppercase(), writer.word().to_uppercase());
        if !reads && reader != writer {
            let detail = format!("reader type: {reader} not compatible with writer type: {writer}");
            found.push(self.reason("", "TYPE_MISMATCH", detail));
        }
    }
}

/// Java fails with an exception here, which has no rule's name.
const AMBIGUOUS: &str = "AMBIGUOUS_FIELD_ALIAS";

impl Reason {
    pub(super) fn in_words(&self) -> Incompatibility {
        let Reason { rule, path, detail } = self;
        let description = match *rule {
            "FIXED_SIZE_MISMATCH" => format!(
                "The size of FIXED type field at path '{path}' in the {{reader}} schema does not \
                 match with the {{writer}} schema"
            ),
            "TYPE_MISMATCH" => format!(
                "The type (path '{path}') of a field in the {{reader}} schema does not match with \
                 the {{writer}} schema"
            ),
            "NAME_MISMATCH" => format!("The name of the schema has changed (path '{path}')"),
            "MISSING_ENUM_SYMBOLS" => format!(
                "The {{reader}} schema is missing enum symbols '{detail}' at path '{path}' in the \
                 {{writer}} schema"
            ),
            "MISSING_UNION_BRANCH" => format!(
                "The {{reader}} schema is missing a type inside a union field at path '{path}' in \
                 the {{writer}} schema"
            ),
            "READER_FIELD_MISSING_DEFAULT_VALUE" => format!(
                "The field '{detail}' at path '{path}' in the {{reader}} schema has no default \
                 value and is missing in the {{writer}} schema"
            ),
            _ => format!(
                "A field of the {{reader}} schema at path '{path}' has a name and an alias that \
                 are two fields in the {{writer}} schema"
            ),
        };
        let (path, detail) = (path.clone(), Some(detail.clone()));
        Incompatibility { rule, path, description, detail }
    }
}
