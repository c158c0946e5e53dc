//! Checks a record, which is JSON, against a schema.

mod compile;
mod containers;
mod formats;
mod keywords;
mod tree;
mod values;

pub(super) use self::keywords::Compiled;
use self::keywords::{Base, Combined, Id, Keywords, ROOT, Reference, Subschema};
use super::Schema;
use super::draft::Draft;
use super::pattern::Patterns;
use crate::Error;
use crate::error::Path;
use crate::json::{self, Dialect, View};
use crate::limits::{MAX_RECORD_BYTES, MAX_SCHEMA_LEVELS};

/// The maximum number of checks of a value against a schema for one record, including repeated
/// ones.
const MAX_CHECKS: usize = 16_000_000;

impl Schema {
    /// Checks a record; the error names the field that is wrong.
    pub fn check_record(&self, text: &str) -> Result<(), Error> {
        let record = view(text)?;
        if self.checker()?.fits(ROOT, &record)?.is_some() {
            return Ok(());
        }
        // Only a record that is invalid pays for the path and the message.
        let mut checker = Checker { path: Some(Path::default()), ..self.checker()? };
        match checker.check(ROOT, &record) {
            Err(Failure::Error(error)) => Err(*error),
            _ => Err(Error::in_record(&Path::default(), "the record does not match the schema")),
        }
    }

    fn checker(&self) -> Result<Checker<'_>, Error> {
        let compiled = self.compiled.get_or_init(|| compile::compile(&self.documents));
        Ok(Checker {
            compiled: compiled.as_ref().map_err(Error::clone)?,
            patterns: &self.shapes.patterns,
            path: None,
            tries: 0,
            scope: Vec::new(),
            depth: 0,
            checks: 0,
        })
    }
}

fn view(text: &str) -> Result<View<'_>, Error> {
    json::view_at_most(text, Dialect::Plain, MAX_RECORD_BYTES, "bytes of a record as JSON")
}

/// Whether a string has a `format` of draft 7.
pub(crate) fn has_format(text: &str, format: &str) -> bool {
    formats::has_format(text, format, Draft::Seven)
}

/// The positions of the members or items that some keyword has evaluated, for `unevaluatedProperties`
/// and `unevaluatedItems`. It stays empty for a schema without those.
#[derive(Default)]
struct Seen(Vec<bool>);

impl Seen {
    /// Returns whether the position is new.
    fn insert(&mut self, at: usize) -> bool {
        if self.0.len() <= at {
            self.0.resize(at + 1, false);
        }
        !std::mem::replace(&mut self.0[at], true)
    }

    fn extend(&mut self, other: &Seen) {
        for (at, _) in other.0.iter().enumerate().filter(|(_, is_seen)| **is_seen) {
            self.insert(at);
        }
    }
}

enum Failure {
    /// The value does not match, and nobody asks why.
    Mismatch,
    Error(Box<Error>),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Error(Box::new(error))
    }
}

type Verdict<T = ()> = Result<T, Failure>;

struct Checker<'a> {
    compiled: &'a Compiled,
    patterns: &'a Patterns,
    /// `None` if no message is wanted.
    path: Option<Path>,
    /// The number of enclosing checks for which a mismatch is not an error.
    tries: usize,
    /// The schema resources that were entered, the outermost first.
    scope: Vec<Base>,
    depth: usize,
    checks: usize,
}

impl<'a> Checker<'a> {
    #[cold]
    fn mismatch(&self, what: impl FnOnce() -> String) -> Failure {
        match &self.path {
            Some(path) if self.tries == 0 => Error::in_record(path, what()).into(),
            _ => Failure::Mismatch,
        }
    }

    /// Changes the path, if a message may need it.
    #[inline]
    fn track(&mut self, step: impl FnOnce(&mut Path)) {
        if let Some(path) = self.path.as_mut().filter(|_| self.tries == 0) {
            step(path);
        }
    }

    /// Validates a value where a mismatch is not an error.
    fn fits(&mut self, id: Id, value: &View<'_>) -> Result<Option<Seen>, Error> {
        self.tries += 1;
        let verdict = self.check(id, value);
        self.tries -= 1;
        match verdict {
            Ok(seen) => Ok(Some(seen)),
            Err(Failure::Mismatch) => Ok(None),
            Err(Failure::Error(error)) => Err(*error),
        }
    }

    fn check(&mut self, id: Id, value: &View<'_>) -> Verdict<Seen> {
        let compiled = self.compiled;
        let keywords: &'a Keywords = match &compiled.all[id] {
            Subschema::Any => return Ok(Seen::default()),
            Subschema::Nothing => {
                return Err(self.mismatch(|| "the schema allows no value here".to_owned()));
            }
            Subschema::Keywords(keywords) => keywords,
        };
        self.count_steps(1)?;
        if self.depth > MAX_SCHEMA_LEVELS {
            let what = "levels of nested schema references";
            return Err(Error::TooLarge { what, limit: MAX_SCHEMA_LEVELS }.into());
        }
        let resources = self.scope.len();
        if !compiled.anchors.is_empty()
            && keywords.draft >= Draft::Draft2019
            && self.scope.last() != Some(&keywords.base)
        {
            self.scope.push(keywords.base);
        }
        self.depth += 1;
        let mut seen = Seen::default();
        let verdict = self.keywords(keywords, value, &mut seen);
        self.depth -= 1;
        self.scope.truncate(resources);
        verdict.map(|()| seen)
    }

    fn keywords(&mut self, keywords: &Keywords, value: &View<'_>, seen: &mut Seen) -> Verdict {
        for reference in &keywords.references {
            let target = self.target(reference)?;
            seen.extend(&self.check(target, value)?);
            if !keywords.draft.reads_beside_ref() {
                return Ok(());
            }
        }
        self.value(keywords, value)?;
        if let Some(combined) = &keywords.combined {
            self.combined(combined, value, seen)?;
        }
        match (value, &keywords.array, &keywords.object) {
            (View::Array(items), Some(array), _) => self.items(keywords.draft, array, items, seen),
            (View::Object(_), _, Some(object)) => self.fields(keywords.draft, object, value, seen),
            _ => Ok(()),
        }
    }

    fn target(&self, reference: &Reference) -> Result<Id, Error> {
        let target = reference.target.ok_or_else(|| {
            let text = &reference.text;
            Error::Undecidable(format!("the schema refers to '{text}', which is missing"))
        })?;
        // Of the resources in the dynamic scope, the outermost with the same anchor replaces the
        // target.
        let outermost = reference.anchor.and_then(|anchor| {
            self.scope.iter().find_map(|base| self.compiled.anchors[anchor].get(base))
        });
        Ok(outermost.copied().unwrap_or(target))
    }

    fn combined(&mut self, combined: &Combined, value: &View<'_>, seen: &mut Seen) -> Verdict {
        for schema in &combined.all_of {
            seen.extend(&self.check(*schema, value)?);
        }
        for (keyword, schemas) in [("anyOf", &combined.any_of), ("oneOf", &combined.one_of)] {
            let Some(schemas) = schemas else { continue };
            let mut fitting = 0;
            for schema in schemas {
                if let Some(more) = self.fits(*schema, value)? {
                    seen.extend(&more);
                    fitting += 1;
                }
            }
            if fitting == 0 {
                let count = schemas.len();
                return Err(self.mismatch(|| {
                    format!("the value matches none of the {count} schemas of \"{keyword}\"")
                }));
            }
            if fitting > 1 && keyword == "oneOf" {
                return Err(self.mismatch(|| {
                    format!(
                        "the value matches {fitting} schemas of \"oneOf\", expected exactly one"
                    )
                }));
            }
        }
        if let Some(schema) = combined.not
            && self.fits(schema, value)?.is_some()
        {
            let what = "the value must not match the schema of \"not\"";
            return Err(self.mismatch(|| what.to_owned()));
        }
        let Some(condition) = combined.condition else { return Ok(()) };
        let holds = self.fits(condition, value)?;
        let branch = if holds.is_some() { combined.then } else { combined.otherwise };
        seen.extend(&holds.unwrap_or_default());
        if let Some(schema) = branch {
            seen.extend(&self.check(schema, value)?);
        }
        Ok(())
    }

    fn finds(&mut self, pattern: &str, text: &str) -> Verdict<bool> {
        // In the worst case every part of the expression is tried at every character.
        self.count_steps(1 + pattern.len().saturating_mul(text.len()) / 64)?;
        Ok(self.patterns.finds(pattern, text)?)
    }

    #[inline]
    fn count_steps(&mut self, steps: usize) -> Verdict {
        self.checks += steps;
        if self.checks > MAX_CHECKS {
            let what = "validation steps for one record";
            return Err(Error::TooLarge { what, limit: MAX_CHECKS }.into());
        }
        Ok(())
    }
}
