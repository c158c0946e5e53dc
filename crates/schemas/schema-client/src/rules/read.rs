//! The rules that a reader applies to the records of one schema.
//!
//! They are those of that schema, and the transforms of its subject's latest version. So a new mask
//! also covers the records that are stored already, and a rule that cannot run can be replaced,
//! although no record's schema can change.

use std::collections::HashSet;

use bytes::Bytes;
use env::Clock;
use schema::framing::{self, Frame, Part};
use schema::tags::{self, Tagged};
use schema::tree::Budget;

use super::compile::Unsupported;
use super::{COMPILED_BYTES_MAX, Definition, Role, Rule, RuleError, Rules, Tally};
use crate::parsed::Language;
use crate::{ParsedSchema, Schema};

/// Why a key or value must not be passed on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The rules are unknown. The same record may be readable later.
    #[error("cannot look up the rules for readers: Schema Registry: {0}")]
    Unavailable(String),
    /// The next record would fail too, so the reader stops.
    #[error("{0}")]
    Blocked(String),
    /// A rule rejects this record.
    #[error("{0}")]
    Record(String),
}

/// A rule, and the version that has it.
#[derive(Clone, Copy)]
struct Found<'a> {
    rule: &'a Definition,
    schema: &'a Schema,
    enable_at: Option<&'a str>,
    is_encoding: bool,
}

/// Of two actions, the second is that of readers.
fn is_action(actions: Option<&str>, default: &str, wanted: &str) -> bool {
    let action = actions.and_then(|it| it.rsplit(',').next()).unwrap_or(default);
    action.trim().eq_ignore_ascii_case(wanted)
}

impl<'a> Found<'a> {
    fn all(schema: &'a Schema) -> Vec<Self> {
        let Some(set) = &schema.rule_set else { return Vec::new() };
        let enable_at = set.enable_at.as_deref();
        let domain = set.domain_rules.iter().flatten();
        let domain = domain.map(|rule| Self { rule, schema, enable_at, is_encoding: false });
        let encoding = set.encoding_rules.iter().flatten();
        let encoding = encoding.map(|rule| Self { rule, schema, enable_at, is_encoding: true });
        domain.chain(encoding).collect()
    }

    fn is_off(&self) -> bool {
        self.rule.disabled == Some(true) || self.enable_at == Some("NONE")
    }

    /// Writers leave it to a broker or a gateway, and Ottla transforms nothing there.
    fn is_skipped_by_writers(&self) -> bool {
        matches!(self.enable_at, Some("SERVER" | "GATEWAY"))
    }

    fn is_encryption(&self) -> bool {
        matches!(self.rule.r#type.as_deref(), Some("ENCRYPT" | "ENCRYPT_PAYLOAD"))
    }

    fn has_encrypted(&self) -> bool {
        self.is_encryption() && self.rule.is_active() && !self.is_off() && !self.is_for_readers()
    }

    fn is_for_readers(&self) -> bool {
        match self.rule.mode.as_deref() {
            _ if self.is_off() => false,
            // A field that is not decrypted stays hidden.
            Some("READ") => !self.is_encryption(),
            // Writers have checked it, on the values before their transforms.
            _ if self.rule.is_condition() => false,
            Some("WRITEREAD") if !self.is_encryption() => true,
            _ => self.is_skipped_by_writers(),
        }
    }

    fn ignores_failure(&self) -> bool {
        is_action(self.rule.on_failure.as_deref(), "ERROR", "NONE")
    }

    fn compile(&self, budget: &Budget) -> Result<Rule, Unsupported> {
        let succeeds_with = |action| is_action(self.rule.on_success.as_deref(), "NONE", action);
        if self.is_encoding {
            return Err(Unsupported::Type);
        }
        if !succeeds_with("NONE") && !succeeds_with("ERROR") {
            return Err(Unsupported::Action);
        }
        Ok(Rule {
            ignores_failure: self.ignores_failure(),
            rejects_success: succeeds_with("ERROR"),
            ..Rule::new(self.rule, self.schema, self.rule.compile(self.schema, budget)?)
        })
    }

    fn blocked(&self, reason: &Unsupported) -> ReadError {
        ReadError::Blocked(format!(
            "schema {} has the rule '{}' of type {} for readers, which Ottla cannot apply \
             ({reason}); register a version in which that rule is changed or disabled",
            self.schema.id,
            self.rule.name.as_deref().unwrap_or_default(),
            self.rule.r#type.as_deref().unwrap_or_default(),
        ))
    }
}

/// The rules for readers, in the order of their rule sets.
fn select<'a>(own: &'a Schema, latest: Option<&'a Schema>) -> Vec<Found<'a>> {
    let mut older = Found::all(own);
    if older.iter().any(|it| it.is_encoding && it.has_encrypted()) {
        return Vec::new();
    }
    let mut rules = latest.map(Found::all).unwrap_or_default();
    // A new condition says nothing about older records. A mask that has moved to the writers has not
    // changed those records, so it does not replace the one that they have.
    let is_inherited = |rule: &Definition| older.iter().any(|it| it.rule.name == rule.name);
    rules.retain(|it| it.is_off() || it.is_for_readers());
    rules.retain(|it| !it.rule.is_condition() || is_inherited(it.rule));
    older.retain(|old| rules.iter().all(|new| new.rule.name != old.rule.name));
    rules.append(&mut older);
    let mut seen = HashSet::new();
    rules.retain(|it| {
        let rule = it.rule;
        // Of the transforms with the same tags, only the first counts.
        it.is_for_readers()
            && (rule.is_condition()
                || !rule.has_tagged_fields()
                || seen.insert((&rule.mode, &rule.r#type, &rule.tags)))
    });
    rules
}

/// Whether the records of `own` need [`RecordRules`].
pub(crate) fn has_rules(own: &Schema, latest: Option<&Schema>) -> bool {
    !select(own, latest).is_empty()
}

/// The inline tags of a schema's fields, by patterns for their full names.
fn inline_tags(schema: &Schema, language: &Language) -> Vec<(String, Vec<String>)> {
    let tagged = match language {
        Language::Avro(_) => tags::find_avro(&schema.schema).unwrap_or_default(),
        Language::Json(_) => tags::find_json(&schema.schema).unwrap_or_default(),
        Language::Protobuf(file) => file.tags(),
    };
    let mut found = Vec::new();
    for Tagged { path, tags, .. } in tagged.into_iter().filter(|it| it.is_field) {
        let tags = Vec::from_iter(tags);
        match language {
            Language::Avro(_) => found.push((path, tags)),
            Language::Json(_) => found.push((json_pattern(&path), tags)),
            // Its paths have no package.
            Language::Protobuf(_) => {
                found.extend([(format!("**.{path}"), tags.clone()), (path, tags)]);
            }
        }
    }
    found
}

/// Turns `object.address.oneof.1.object.city` into `$.address.city`.
fn json_pattern(path: &str) -> String {
    let mut pattern = "$".to_owned();
    let mut steps = path.split('.');
    while steps.any(|step| step == "object") {
        match steps.next() {
            // Any property may refer to a definition.
            Some("definitions" | "$defs") if steps.next().is_some() => pattern = "**".to_owned(),
            Some(name) => pattern = format!("{pattern}.{name}"),
            None => {}
        }
    }
    pattern
}

impl Rules {
    /// `latest` is another version than `own`.
    fn of_reader(
        own: &Schema,
        latest: Option<(&Schema, &Language)>,
        clock: &Clock,
    ) -> Result<Self, ReadError> {
        let mut rules = Rules::without_any(own, clock);
        if let Some((latest, language)) = latest {
            rules.tags_by_pattern.extend(latest.tags_by_pattern());
            rules.tags_by_pattern.extend(inline_tags(latest, language));
        }
        let encrypting = Found::all(own).into_iter().filter(Found::has_encrypted);
        rules.transformed_tags = encrypting.flat_map(|it| it.rule.tags()).collect();
        let budget = Budget::new(COMPILED_BYTES_MAX);
        // Like Confluent's deserializers, readers begin with the last rule.
        for found in select(own, latest.map(|(schema, _)| schema)).into_iter().rev() {
            match found.compile(&budget) {
                Ok(rule) => rules.push(rule),
                Err(_) if found.ignores_failure() => {}
                Err(reason) => return Err(found.blocked(&reason)),
            }
        }
        Ok(rules)
    }
}

/// What is known of the records that [`RecordRules`] are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// They name the schema, and their topic has a subject.
    Named,
    /// They seem to name it, but so may any binary data of a topic without a subject.
    Guessed,
    /// They name no known schema, so they must have the subject's latest.
    Latest,
}

/// The rules for the keys or values of one topic that name one schema.
#[derive(Debug)]
pub struct RecordRules {
    schema: ParsedSchema,
    rules: Result<Rules, ReadError>,
    origin: Origin,
    /// Whether they identify rows, which a mask would merge.
    is_row_key: bool,
}

impl RecordRules {
    pub(crate) fn new(
        own: &Schema,
        schema: ParsedSchema,
        latest: Option<(&Schema, &Language)>,
        origin: Origin,
        clock: &Clock,
    ) -> Self {
        Self { schema, rules: Rules::of_reader(own, latest, clock), origin, is_row_key: false }
    }

    pub(crate) fn of_rows(self, part: Part) -> Self {
        Self { is_row_key: part == Part::Key, ..self }
    }

    /// Whether readers may get other values than the stored ones.
    pub(crate) fn has_transforms(&self) -> bool {
        !self.rules.as_ref().is_ok_and(|it| it.rules.iter().all(|rule| rule.is_condition))
    }

    /// Returns the bytes that a reader gets in place of the stored ones, if they differ. `header` is
    /// the value of the record's [`Part::header`].
    ///
    /// # Errors
    /// A rule rejects the record, or cannot be applied.
    pub fn apply(&self, bytes: &[u8], header: Option<&[u8]>) -> Result<Option<Bytes>, ReadError> {
        let prefix = framing::prefix(self.schema.id);
        let header = if self.origin == Origin::Latest { Some(&prefix[..]) } else { header };
        let frame = Frame::read(bytes, header)
            .ok_or_else(|| ReadError::Record(RuleError::Framing.to_string()))?;
        let is_foreign = || self.schema.decode(&frame, schema::Style::Standard).is_err();
        if self.origin == Origin::Latest && is_foreign() {
            return Err(ReadError::Record(format!(
                "it has no known schema ID, and does not match schema {}, whose rules for readers \
                 must be applied",
                self.schema.id
            )));
        }
        let payload = match self.run(&frame) {
            Err(_) if self.origin == Origin::Guessed && is_foreign() => None,
            result => result?.filter(|changed| changed != frame.payload()),
        };
        let Some(payload) = payload else { return Ok(None) };
        if self.is_row_key {
            return Err(ReadError::Blocked(format!(
                "a rule for readers changes the keys of schema {}, so different rows would get the \
                 same key; register a version in which that rule is disabled, or is for writers",
                self.schema.id
            )));
        }
        let id = &bytes[..bytes.len() - frame.payload().len()];
        Ok(Some([id, &payload].concat().into()))
    }

    fn run(&self, frame: &Frame<'_>) -> Result<Option<Vec<u8>>, ReadError> {
        let rules = self.rules.as_ref().map_err(ReadError::clone)?;
        let result = rules.apply(Role::Reader, &self.schema.language, frame, &Tally::new(frame));
        result.map_err(|error| ReadError::Record(error.to_string()))
    }
}
