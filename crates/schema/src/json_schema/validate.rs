//! Checks a record, which is JSON, against a schema.

mod containers;
mod values;

use std::collections::{HashMap, HashSet};

use super::documents::{Documents, Found};
use super::draft::Draft;
use super::load::is_meta_schema;
use super::pattern::Pattern;
use super::{Schema, uri};
use crate::Error;
use crate::error::Path;
use crate::json::{self, Dialect, Json, Object, Value};
use crate::limits::{MAX_RECORD_BYTES, MAX_SCHEMA_LEVELS};

/// Values that are compared with a schema for one record, each time counted.
const MAX_CHECKS: usize = 16_000_000;

impl Schema {
    /// Checks a record; the error names the field that is wrong.
    pub fn check_record(&self, text: &str) -> Result<(), Error> {
        let what = "bytes of a record as JSON";
        let json = json::read_at_most(text, Dialect::Plain, MAX_RECORD_BYTES, what)?;
        let documents = &self.documents;
        let (path, patterns) = (Path::default(), HashMap::new());
        let mut checker = Checker { documents, path, patterns, depth: 0, checks: 0 };
        checker.check(&documents.first(), &json).map(drop)
    }
}

/// The parts of an object or array that some keyword has looked at, for `unevaluatedProperties` and
/// `unevaluatedItems`.
#[derive(Default)]
struct Seen {
    properties: HashSet<String>,
    items: HashSet<usize>,
}

impl Seen {
    fn extend(&mut self, other: Seen) {
        self.properties.extend(other.properties);
        self.items.extend(other.items);
    }
}

struct Checker<'a> {
    documents: &'a Documents,
    path: Path,
    patterns: HashMap<String, Pattern>,
    depth: usize,
    checks: usize,
}

/// An [`Error::Invalid`] means that the value does not fit.
type Verdict = Result<Seen, Error>;

impl<'a> Checker<'a> {
    fn error(&self, what: impl Into<String>) -> Error {
        Error::in_record(&self.path, what)
    }

    /// Whether a value fits, where it may do so or not.
    fn fits(&mut self, found: &Found<'a>, value: &Json) -> Result<Option<Seen>, Error> {
        let depth = self.path.depth();
        match self.check(found, value) {
            Ok(seen) => Ok(Some(seen)),
            Err(Error::Invalid(_)) => {
                // The check ended where it was.
                while self.path.depth() > depth {
                    self.path.leave();
                }
                Ok(None)
            }
            Err(other) => Err(other),
        }
    }

    fn check(&mut self, found: &Found<'a>, value: &Json) -> Verdict {
        let object = match &found.schema.value {
            Value::Bool(false) => return Err(self.error("the schema allows no value here")),
            Value::Object(object) => object,
            _ => return Ok(Seen::default()),
        };
        self.checks += 1;
        if self.checks > MAX_CHECKS {
            return Err(Error::TooLarge {
                what: "validation steps for one record",
                limit: MAX_CHECKS,
            });
        }
        if self.depth > MAX_SCHEMA_LEVELS {
            let what = "levels of nested schema references";
            return Err(Error::TooLarge { what, limit: MAX_SCHEMA_LEVELS });
        }
        self.depth += 1;
        let seen = self.keywords(found, object, value);
        self.depth -= 1;
        seen
    }

    fn keywords(&mut self, found: &Found<'a>, object: &'a Object, value: &Json) -> Verdict {
        let base = found.draft.base_inside(found.schema, &found.base);
        let found = Found { schema: found.schema, draft: found.draft, base };
        let mut seen = Seen::default();
        for keyword in ["$ref", "$dynamicRef", "$recursiveRef"] {
            if let Some(reference) = object.get(keyword).and_then(Json::as_text) {
                seen.extend(self.reference(&found, reference, value)?);
                if !found.draft.reads_beside_ref() {
                    return Ok(seen);
                }
            }
        }
        self.value(&found, object, value)?;
        self.combined(&found, object, value, &mut seen)?;
        self.conditional(&found, object, value, &mut seen)?;
        match &value.value {
            Value::Array(items) => self.items(&found, object, items, &mut seen)?,
            Value::Object(_) => self.fields(&found, object, value, &mut seen)?,
            _ => {}
        }
        Ok(seen)
    }

    fn reference(&mut self, found: &Found<'a>, reference: &str, value: &Json) -> Verdict {
        let address = uri::join(&found.base, reference);
        let documents = self.documents;
        let plain = || documents.find(reference).filter(|_| !reference.starts_with('#'));
        match documents.find(&address).or_else(plain) {
            Some(target) => self.check(&target, value),
            None if is_meta_schema(&address) => Ok(Seen::default()),
            None => {
                Err(self.error(format!("the schema refers to '{reference}', which is missing")))
            }
        }
    }

    /// A schema inside another one.
    fn inner(found: &Found<'a>, schema: &'a Json) -> Found<'a> {
        Found { schema, draft: found.draft, base: found.base.clone() }
    }

    fn combined(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        value: &Json,
        seen: &mut Seen,
    ) -> Result<(), Error> {
        let schemas = |keyword: &str| object.get(keyword).and_then(Json::as_array);
        for schema in schemas("allOf").unwrap_or_default() {
            seen.extend(self.check(&Self::inner(found, schema), value)?);
        }
        for keyword in ["anyOf", "oneOf"] {
            let Some(schemas) = schemas(keyword) else { continue };
            let mut fitting = 0;
            for schema in schemas {
                if let Some(more) = self.fits(&Self::inner(found, schema), value)? {
                    seen.extend(more);
                    fitting += 1;
                }
            }
            if fitting == 0 {
                let what = format!(
                    "the value matches none of the {} schemas of \"{keyword}\"",
                    schemas.len()
                );
                return Err(self.error(what));
            }
            if fitting > 1 && keyword == "oneOf" {
                let what = format!(
                    "the value matches {fitting} schemas of \"oneOf\", expected exactly one"
                );
                return Err(self.error(what));
            }
        }
        if let Some(schema) = object.get("not")
            && self.fits(&Self::inner(found, schema), value)?.is_some()
        {
            return Err(self.error("the value must not match the schema of \"not\""));
        }
        Ok(())
    }

    fn conditional(
        &mut self,
        found: &Found<'a>,
        object: &'a Object,
        value: &Json,
        seen: &mut Seen,
    ) -> Result<(), Error> {
        let Some(condition) = object.get("if").filter(|_| found.draft >= Draft::Seven) else {
            return Ok(());
        };
        let holds = self.fits(&Self::inner(found, condition), value)?;
        let branch = if holds.is_some() { "then" } else { "else" };
        seen.extend(holds.unwrap_or_default());
        if let Some(schema) = object.get(branch) {
            seen.extend(self.check(&Self::inner(found, schema), value)?);
        }
        Ok(())
    }

    /// Whether a text fits an expression; one that cannot be tried lets every text through.
    fn finds(&mut self, pattern: &str, text: &str) -> Option<bool> {
        if !self.patterns.contains_key(pattern) {
            self.patterns.insert(pattern.to_owned(), Pattern::new(pattern));
        }
        let pattern = self.patterns.get(pattern)?;
        // In the worst case every state of the expression is tried at every character.
        self.checks += pattern.states().saturating_mul(text.len()) / 16;
        pattern.finds(text)
    }
}
