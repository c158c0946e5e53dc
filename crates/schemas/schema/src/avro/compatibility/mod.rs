//! Compatibility of a reader schema with a writer schema: the rules of Avro for Java's
//! `SchemaCompatibility`, with its reasons and their paths.

mod rules;

use std::collections::HashMap;
use std::rc::Rc;

use super::{Kind, Schema, TypeId, Types};
use crate::limits::{MAX_NESTING, MAX_REASONS, MAX_STEPS};
use crate::{Error, Incompatibility};

impl Schema {
    /// Returns every incompatibility of this reader schema with `writer`; none if they are
    /// compatible.
    pub fn cannot_read(&self, writer: &Schema) -> Result<Vec<Incompatibility>, Error> {
        let mut comparison = Comparison::new(&self.types, &writer.types);
        let reasons = comparison.compare("", self.top, writer.top)?;
        Ok(reasons.iter().map(rules::Reason::in_words).collect())
    }
}

/// The incompatibilities of one pair of types.
type Reasons = Rc<Vec<rules::Reason>>;

pub(super) struct Comparison<'a> {
    reader: &'a Types,
    writer: &'a Types,
    /// `None` while a pair is being compared: a recursive occurrence counts as compatible.
    known: HashMap<(TypeId, TypeId), Option<Reasons>>,
    location: Vec<String>,
    depth: usize,
    steps: usize,
    compatible: Reasons,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(reader: &'a Types, writer: &'a Types) -> Self {
        Comparison {
            reader,
            writer,
            known: HashMap::new(),
            location: Vec::new(),
            depth: 0,
            steps: 0,
            compatible: Reasons::default(),
        }
    }

    fn step(&mut self, steps: usize) -> Result<(), Error> {
        self.steps += steps;
        if self.steps > MAX_STEPS {
            let what = "steps to compare the schemas";
            return Err(Error::TooLarge { what, limit: MAX_STEPS });
        }
        Ok(())
    }

    /// Compares two types; `step` is the path segment of the reader's type within its parent.
    fn compare(&mut self, step: &str, reader: TypeId, writer: TypeId) -> Result<Reasons, Error> {
        self.step(1)?;
        if let Some(known) = self.known.get(&(reader, writer)) {
            return Ok(Rc::clone(known.as_ref().unwrap_or(&self.compatible)));
        }
        if self.depth > MAX_NESTING {
            let what = "levels of nested types to compare";
            return Err(Error::TooLarge { what, limit: MAX_NESTING });
        }
        self.known.insert((reader, writer), None);
        self.depth += 1;
        self.location.push(step.to_owned());
        let mut found = Vec::new();
        self.kinds(reader, writer, &mut found)?;
        self.location.pop();
        self.depth -= 1;
        let found = if found.is_empty() { Rc::clone(&self.compatible) } else { Rc::new(found) };
        self.known.insert((reader, writer), Some(Rc::clone(&found)));
        Ok(found)
    }

    /// Whether the reader's type reads all that the writer's type writes.
    pub(super) fn reads(&mut self, reader: TypeId, writer: TypeId) -> Result<bool, Error> {
        let location = std::mem::take(&mut self.location);
        let reasons = self.compare("", reader, writer);
        self.location = location;
        Ok(reasons?.is_empty())
    }

    fn part(
        &mut self,
        step: &str,
        reader: TypeId,
        writer: TypeId,
        found: &mut Vec<rules::Reason>,
    ) -> Result<(), Error> {
        let reasons = self.compare(step, reader, writer)?;
        // A type in many places gives its reasons at each of them.
        let room = MAX_REASONS.saturating_sub(found.len());
        found.extend(reasons.iter().take(room).cloned());
        Ok(())
    }

    fn kinds(
        &mut self,
        reader: TypeId,
        writer: TypeId,
        found: &mut Vec<rules::Reason>,
    ) -> Result<(), Error> {
        match (&self.reader[reader].kind, &self.writer[writer].kind) {
            (Kind::Array(r), Kind::Array(w)) => self.part("items", *r, *w, found),
            (Kind::Map(r), Kind::Map(w)) => self.part("values", *r, *w, found),
            (Kind::Record(r), Kind::Record(w)) => {
                self.names(reader, writer, found);
                self.fields(r, writer, w, found)
            }
            (Kind::Enum(r), Kind::Enum(w)) => {
                self.names(reader, writer, found);
                self.symbols(r, w, found)
            }
            (Kind::Fixed(r), Kind::Fixed(w)) => {
                self.names(reader, writer, found);
                self.sizes(r.size, w.size, found);
                Ok(())
            }
            (Kind::Union(_), Kind::Union(branches)) => {
                for (at, branch) in branches.iter().enumerate() {
                    if !self.reads(reader, *branch)? {
                        self.location.push(at.to_string());
                        self.missing_branch(*branch, found);
                        self.location.pop();
                    }
                }
                Ok(())
            }
            (_, Kind::Union(branches)) => {
                for (at, branch) in branches.iter().enumerate() {
                    self.part(&at.to_string(), reader, *branch, found)?;
                }
                Ok(())
            }
            (Kind::Union(branches), _) => {
                for branch in branches {
                    if self.reads(*branch, writer)? {
                        return Ok(());
                    }
                }
                self.missing_branch(writer, found);
                Ok(())
            }
            (r, w) => {
                self.primitives(r, w, found);
                Ok(())
            }
        }
    }
}
