//! Builds shapes from a schema's keywords.

mod families;

use std::collections::{HashMap, HashSet};

use super::documents::{Documents, Found};
use super::draft::Draft;
use super::shape::{Combined, Kind, Rule, Shape, ShapeId, Shapes};
use super::{meta, pattern, uri};
use crate::json::{Json, Object, Value};
use crate::limits::MAX_SCHEMA_LEVELS;
use crate::{Checks, Error};

/// The maximum bytes of subschemas that are compared as texts to find duplicates.
const MAX_COMPARED_BYTES: usize = 64 << 20;
/// The maximum number of distinct regular expressions in a new schema.
const MAX_PATTERNS: usize = 2_000;

pub(super) fn load(
    text: &str,
    documents: &Documents,
    checks: Checks,
) -> Result<(Shapes, ShapeId), Error> {
    let mut loader = Loader {
        text,
        documents,
        checks,
        patterns: HashSet::new(),
        shapes: Shapes::default(),
        references: HashMap::new(),
        depth: 0,
        compared_bytes: 0,
        is_referenced: false,
    };
    let top = loader.schema(&documents.first())?;
    Ok((loader.shapes, top))
}

struct Loader<'a> {
    text: &'a str,
    documents: &'a Documents,
    checks: Checks,
    /// Regular expressions that were found valid.
    patterns: HashSet<&'a str>,
    shapes: Shapes,
    /// The shapes of referenced URIs.
    references: HashMap<String, ShapeId>,
    depth: usize,
    compared_bytes: usize,
    /// Whether offsets belong to the text of a referenced schema.
    is_referenced: bool,
}

impl<'a> Loader<'a> {
    fn error(&self, at: &Json, what: impl Into<String>) -> Error {
        let error = Error::in_text(self.text, at.offset as usize, "", what);
        match error {
            Error::Invalid(mut problem) if self.is_referenced => {
                problem.position = None;
                Error::Invalid(problem)
            }
            other => other,
        }
    }

    /// Rejects an invalid regular expression in a new schema. A stored one must still load.
    fn check_pattern(&mut self, at: &Json, pattern: &'a str) -> Result<(), Error> {
        if self.checks == Checks::Stored || !self.patterns.insert(pattern) {
            return Ok(());
        }
        if self.patterns.len() > MAX_PATTERNS {
            return Err(Error::TooLarge {
                what: "regular expressions in a schema",
                limit: MAX_PATTERNS,
            });
        }
        pattern::compile(pattern).map(drop).map_err(|error| self.error(at, error.to_string()))
    }

    fn add(&mut self, kind: Kind) -> ShapeId {
        // A schema's text is bounded, and every shape takes some of it.
        let id = ShapeId(u32::try_from(self.shapes.all.len()).unwrap_or(u32::MAX));
        self.shapes.all.push(Shape { kind, has_default: false, is_connect_bytes: false });
        id
    }

    fn schema(&mut self, found: &Found<'a>) -> Result<ShapeId, Error> {
        let object = match &found.schema.value {
            Value::Bool(true) => return Ok(self.add(Kind::Any)),
            Value::Bool(false) => return Ok(self.add(Kind::Nothing)),
            Value::Object(object) => object,
            _ => {
                let what =
                    format!("a schema must be an object or a boolean, not {}", found.schema.kind());
                return Err(self.error(found.schema, what));
            }
        };
        if self.depth > MAX_SCHEMA_LEVELS {
            return Err(Error::TooLarge {
                what: "levels of nested schemas",
                limit: MAX_SCHEMA_LEVELS,
            });
        }
        self.depth += 1;
        let base = found.draft.base_inside(found.schema, &found.base);
        let found = Found { schema: found.schema, draft: found.draft, base };
        let mut parts = self.parts(&found, object)?;
        let shape = match parts.len() {
            0 => self.add(Kind::Any),
            1 => parts.remove(0),
            _ => {
                let distinct = parts.clone();
                self.add(Kind::Combined(Combined { rule: Rule::All, parts, distinct }))
            }
        };
        let text = |name: &str| object.get(name).and_then(Json::as_text);
        if let Some(shape) = self.shapes.all.get_mut(shape.0 as usize) {
            shape.has_default = object.contains_key("default");
            shape.is_connect_bytes = text("connect.type") == Some("bytes");
        }
        self.depth -= 1;
        Ok(shape)
    }

    /// Loads a subschema.
    fn inner(&mut self, around: &Found<'a>, schema: &'a Json) -> Result<ShapeId, Error> {
        self.schema(&Found { schema, draft: around.draft, base: around.base.clone() })
    }

    /// The shapes that a value must all match.
    fn parts(&mut self, found: &Found<'a>, object: &'a Object) -> Result<Vec<ShapeId>, Error> {
        let mut parts = Vec::new();
        if let Some(reference) = object.get("$ref") {
            let target = self.reference(found, reference)?;
            parts.push(self.add(Kind::Reference(target)));
            if !found.draft.reads_beside_ref() {
                return Ok(parts);
            }
        }
        if let Some(values) = object.get("enum") {
            let Some(values) = values.as_array() else {
                return Err(self.error(values, "\"enum\" must be an array"));
            };
            parts.push(self.add(Kind::Enum(values.to_vec())));
        }
        for rule in [Rule::All, Rule::Any, Rule::One] {
            if let Some(schemas) = object.get(rule.keyword()) {
                let kind = self.combined(found, rule, schemas)?;
                parts.push(self.add(kind));
            }
        }
        if let Some(schema) = object.get("not") {
            let inner = self.inner(found, schema)?;
            parts.push(self.add(Kind::Not(inner)));
        }
        if let Some(value) = object.get("const").filter(|_| found.draft > Draft::Four) {
            parts.push(self.add(Kind::Const(value.clone())));
        }
        parts.extend(self.typed(found, object)?);
        let conditional = ["if", "then", "else"].into_iter().filter_map(|name| object.get(name));
        let conditional: Vec<_> = conditional.filter(|_| found.draft >= Draft::Seven).collect();
        for schema in &conditional {
            self.inner(found, schema)?;
        }
        if !conditional.is_empty() {
            parts.push(self.add(Kind::Conditional));
        }
        Ok(parts)
    }

    fn combined(
        &mut self,
        found: &Found<'a>,
        rule: Rule,
        schemas: &'a Json,
    ) -> Result<Kind, Error> {
        let Some(schemas) = schemas.as_array() else {
            return Err(self.error(schemas, format!("\"{}\" must be an array", rule.keyword())));
        };
        let (mut parts, mut distinct) = (Vec::new(), Vec::new());
        let mut texts = HashSet::new();
        for schema in schemas {
            let part = self.inner(found, schema)?;
            parts.push(part);
            let text = if schemas.len() > 1 { schema.to_string() } else { String::new() };
            self.compared_bytes += text.len();
            if self.compared_bytes > MAX_COMPARED_BYTES {
                let what = "bytes of nested subschemas";
                return Err(Error::TooLarge { what, limit: MAX_COMPARED_BYTES });
            }
            if texts.insert(text) {
                distinct.push(part);
            }
        }
        Ok(Kind::Combined(Combined { rule, parts, distinct }))
    }

    fn reference(&mut self, found: &Found<'a>, reference: &'a Json) -> Result<ShapeId, Error> {
        let Some(text) = reference.as_text() else {
            return Err(self.error(reference, "\"$ref\" must be a string"));
        };
        let address = uri::join(&found.base, text);
        if let Some(&known) = self.references.get(&address) {
            return Ok(known);
        }
        // Until its target is read, the reference accepts any value.
        let id = self.add(Kind::Any);
        self.references.insert(address.clone(), id);
        let documents = self.documents;
        let plain = || documents.find(text).filter(|_| !text.starts_with('#'));
        let target = documents.find(&address).or_else(plain);
        let Some(target) = target else {
            // For comparisons a meta-schema accepts any value.
            let was_accepted = self.checks == Checks::Stored && meta::is_on_host(&address);
            if was_accepted || meta::find(&address).is_some() {
                return Ok(id);
            }
            let what = format!("cannot resolve '{text}' in the schema or its references");
            return Err(self.error(reference, what));
        };
        let before = std::mem::replace(&mut self.is_referenced, !address.starts_with('#'));
        let target = self.schema(&target)?;
        self.is_referenced = before;
        if let Some(shape) = self.shapes.all.get_mut(id.0 as usize) {
            shape.kind = Kind::Reference(target);
        }
        Ok(id)
    }
}
