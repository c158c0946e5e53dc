//! JSON Schema compatibility: the rules of Confluent's registry, which compare keyword by keyword.

mod arrays;
mod combined;
mod matching;
mod objects;
mod values;
mod words;

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use super::Schema;
use super::shape::{Combined, Kind, Rule, ShapeId, Shapes};
use crate::limits::{MAX_REASONS, MAX_SCHEMA_LEVELS, MAX_STEPS};
use crate::{Error, Incompatibility};

/// How strictly properties are judged that one schema lacks (`compatibilityPolicy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// A property must not be added where the old schema allowed any value for it.
    #[default]
    Strict,
    /// A property may be added or removed.
    Lenient,
}

impl Schema {
    /// Returns every incompatibility of this reader schema with `writer`; none if they are
    /// compatible.
    pub fn cannot_read(
        &self,
        writer: &Schema,
        policy: Policy,
    ) -> Result<Vec<Incompatibility>, Error> {
        let mut steps = 0;
        let mut refused = HashMap::new();
        loop {
            let mut comparison = Comparison {
                reader: &self.shapes,
                writer: &writer.shapes,
                policy,
                known: HashMap::new(),
                open: HashSet::new(),
                refused,
                assumed: false,
                steps,
            };
            let reasons = comparison.compare(self.top, writer.top)?;
            steps = comparison.steps;
            refused = comparison.refused;
            let before = refused.len();
            refused.extend(comparison.known.into_iter().filter(|(_, reasons)| !reasons.is_empty()));
            // A recursive pair counts as compatible until a round proves otherwise; the rounds end
            // since each rejects more pairs than the one before.
            if !comparison.assumed || refused.len() == before {
                return Ok(reasons.iter().map(words::in_words).collect());
            }
        }
    }
}

/// A rule that is broken, and the path from the pair that was compared.
#[derive(Clone, Debug)]
struct Reason {
    rule: &'static str,
    path: String,
}

type Pair = (ShapeId, ShapeId);
type Reasons = Rc<Vec<Reason>>;

struct Comparison<'a> {
    reader: &'a Shapes,
    writer: &'a Shapes,
    policy: Policy,
    known: HashMap<Pair, Reasons>,
    /// Pairs that are being compared.
    open: HashSet<Pair>,
    /// The incompatible pairs from earlier rounds.
    refused: HashMap<Pair, Reasons>,
    /// Whether a recursive pair was assumed to be compatible.
    assumed: bool,
    steps: usize,
}

/// The incompatibilities of one pair.
#[derive(Default)]
struct Findings {
    path: Vec<String>,
    reasons: Vec<Reason>,
}

impl Findings {
    fn add(&mut self, policy: Policy, rule: &'static str, step: &str) {
        if self.reasons.len() < MAX_REASONS && !words::is_compatible(rule, policy) {
            let steps = self.path.iter().map(String::as_str);
            let steps = steps.chain((!step.is_empty()).then_some(step));
            self.reasons.push(Reason { rule, path: steps.collect::<Vec<_>>().join("/") });
        }
    }

    /// Adds the incompatibilities of a nested pair.
    fn extend(&mut self, reasons: &[Reason]) {
        let prefix = self.path.join("/");
        let room = MAX_REASONS.saturating_sub(self.reasons.len());
        self.reasons.extend(reasons.iter().take(room).map(|reason| {
            let between = if prefix.is_empty() || reason.path.is_empty() { "" } else { "/" };
            Reason { rule: reason.rule, path: format!("{prefix}{between}{}", reason.path) }
        }));
    }
}

/// The shape that references lead to; a reference to itself accepts any value.
fn target(shapes: &Shapes, mut id: ShapeId) -> ShapeId {
    for _ in 0..MAX_SCHEMA_LEVELS {
        match shapes[id].kind {
            Kind::Reference(target) => id = target,
            _ => break,
        }
    }
    id
}

impl Comparison<'_> {
    fn step(&mut self, steps: usize) -> Result<(), Error> {
        self.steps += steps;
        if self.steps > MAX_STEPS {
            let what = "steps to compare the schemas";
            return Err(Error::TooLarge { what, limit: MAX_STEPS });
        }
        Ok(())
    }

    fn compare(&mut self, reader: ShapeId, writer: ShapeId) -> Result<Reasons, Error> {
        self.step(1)?;
        let pair = (target(self.reader, reader), target(self.writer, writer));
        if let Some(known) = self.known.get(&pair) {
            return Ok(Rc::clone(known));
        }
        if self.open.len() > MAX_SCHEMA_LEVELS {
            let what = "levels of nested schemas to compare";
            return Err(Error::TooLarge { what, limit: MAX_SCHEMA_LEVELS });
        }
        if !self.open.insert(pair) {
            if let Some(refused) = self.refused.get(&pair) {
                return Ok(Rc::clone(refused));
            }
            self.assumed = true;
            return Ok(Reasons::default());
        }
        let mut findings = Findings::default();
        self.shapes(pair.0, pair.1, &mut findings)?;
        self.open.remove(&pair);
        let reasons = Rc::new(findings.reasons);
        self.known.insert(pair, Rc::clone(&reasons));
        Ok(reasons)
    }

    fn reads(&mut self, reader: ShapeId, writer: ShapeId) -> Result<bool, Error> {
        Ok(self.compare(reader, writer)?.is_empty())
    }

    /// Compares two shapes at the current path of the findings.
    fn inner(
        &mut self,
        reader: ShapeId,
        writer: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let reasons = self.compare(reader, writer)?;
        findings.extend(&reasons);
        Ok(())
    }

    /// Compares shapes of which either may be missing.
    fn optional(
        &mut self,
        reader: Option<ShapeId>,
        writer: Option<ShapeId>,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        match (reader, writer) {
            (Some(reader), Some(writer)) => self.inner(reader, writer, findings),
            (Some(_), None) => {
                findings.add(self.policy, "SCHEMA_ADDED", "");
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    fn shapes(
        &mut self,
        reader: ShapeId,
        writer: ShapeId,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        if self.one_fits(reader, writer)? {
            return Ok(());
        }
        let (read, written) = (&self.reader[reader], &self.writer[writer]);
        match (&read.kind, &written.kind) {
            (Kind::Text(read), Kind::Text(written)) => {
                values::texts(self.policy, read, written, findings);
            }
            (Kind::Number(read), Kind::Number(written)) => {
                values::ranges(self.policy, read, written, findings);
            }
            (Kind::Enum(read), Kind::Enum(written)) => {
                self.step(read.len() + written.len())?;
                values::enums(self.policy, read, written, findings);
            }
            (Kind::Const(read), Kind::Const(written)) => {
                if read != written {
                    findings.add(self.policy, "ENUM_ARRAY_CHANGED", "const");
                }
            }
            (Kind::Combined(read), Kind::Combined(written)) => {
                self.combined(read, written, findings)?;
            }
            (Kind::Not(read), Kind::Not(written)) => {
                // The subschemas of `not` are compared with reader and writer swapped.
                let mut turned = self.turned();
                let fits = turned.reads(*written, *read);
                self.steps = turned.steps;
                if !fits? {
                    findings.add(self.policy, "NOT_TYPE_EXTENDED", "not");
                }
            }
            (Kind::Object(read), Kind::Object(written)) => self.objects(read, written, findings)?,
            (Kind::Array(read), Kind::Array(written)) => self.arrays(read, written, findings)?,
            (Kind::Any | Kind::Reference(_), _) | (_, Kind::Nothing) => {}
            (a, b) if std::mem::discriminant(a) == std::mem::discriminant(b) => {}
            _ if read.is_connect_bytes && written.is_connect_bytes => {}
            _ => findings.add(self.policy, "TYPE_CHANGED", ""),
        }
        Ok(())
    }

    /// The comparison with reader and writer swapped.
    fn turned(&self) -> Comparison<'_> {
        Comparison {
            reader: self.writer,
            writer: self.reader,
            policy: self.policy,
            known: HashMap::new(),
            open: HashSet::new(),
            refused: HashMap::new(),
            assumed: false,
            steps: self.steps,
        }
    }

    /// Whether a shape and one part of a combination stand for the whole.
    fn one_fits(&mut self, reader: ShapeId, writer: ShapeId) -> Result<bool, Error> {
        let (reader_shapes, writer_shapes) = (self.reader, self.writer);
        match (&reader_shapes[reader].kind, &writer_shapes[writer].kind) {
            (Kind::Combined(_), Kind::Combined(_)) => {}
            (Kind::Combined(Combined { rule, parts, .. }), _)
                if parts.len() == 1 || *rule != Rule::All =>
            {
                for part in parts {
                    if self.reads(*part, writer)? {
                        return Ok(true);
                    }
                }
            }
            (_, Kind::Combined(Combined { rule, parts, .. }))
                if parts.len() == 1 || *rule == Rule::All =>
            {
                for part in parts {
                    if self.reads(reader, *part)? {
                        return Ok(true);
                    }
                }
            }
            _ => {}
        }
        Ok(false)
    }
}
