//! What is told of a schema. Clients that say so get all there is; older ones only know part of it.

use std::borrow::Cow;

use serde::Serialize;

use super::call::{Call, query_format};
use crate::error::Error;
use crate::parsed::Parsed;
use crate::state::{State, Version};
use crate::stored::{Kind, Metadata, Reference, RuleSet, SchemaTags, SchemaValue};
use crate::subject::Subject;

/// A version of a subject.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct VersionAnswer<'a> {
    subject: &'a str,
    version: i32,
    id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    guid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Kind>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ts: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schema_tags: Vec<SchemaTags>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) aliases: Vec<&'a str>,
}

/// The language is not told of Avro, which is what older clients expect.
fn told(kind: Kind, tells_all: bool) -> Option<Kind> {
    (tells_all || kind != Kind::Avro).then_some(kind)
}

/// The text of a schema in the form that is asked for.
pub(super) fn text<'a>(
    state: &State,
    version: &'a Version,
    call: &Call,
) -> Result<Cow<'a, str>, Error> {
    super::references::check_resolvable(state, version, call)?;
    Ok(match query_format(call) {
        Some(format) => Parsed::stored(state, version)?.formatted(format)?.into(),
        None => Cow::Borrowed(&version.schema),
    })
}

/// The tags in a schema, if `findTags` names one of them or `*`.
fn tags(version: &Version, call: &Call) -> Result<Vec<SchemaTags>, Error> {
    let wanted: Vec<&str> = call.query.all("findTags").collect();
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = Parsed::tags(version.kind, &version.schema)?;
    found.retain(|tagged| wanted.iter().any(|tag| *tag == "*" || tagged.tags.contains(*tag)));
    Ok(found.into_iter().map(SchemaTags::from).collect())
}

/// References, with their contexts if `referenceFormat=qualified` asks for them.
fn references(version: &Version, call: &Call) -> Vec<Reference> {
    let mut references = version.references.to_vec();
    if call.query.get("referenceFormat") == Some("qualified") {
        for reference in &mut references {
            let subject = Subject::read(&reference.subject).within(&version.subject).qualified();
            reference.subject = subject;
        }
    }
    references
}

pub(super) fn version<'a>(
    state: &State,
    version: &'a Version,
    call: &Call,
) -> Result<VersionAnswer<'a>, Error> {
    let all = call.tells_all;
    Ok(VersionAnswer {
        subject: &version.subject,
        version: version.version,
        id: version.id,
        guid: all.then(|| version.identity.to_string()),
        schema_type: told(version.kind, all),
        references: references(version, call),
        metadata: version.metadata.as_deref(),
        rule_set: version.rule_set.as_deref(),
        schema: text(state, version, call)?,
        ts: all.then_some(version.timestamp),
        deleted: all.then_some(version.is_deleted),
        schema_tags: tags(version, call)?,
        aliases: Vec::new(),
    })
}

/// What an id stands for.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaAnswer<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    guid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Kind>,
    schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ts: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schema_tags: Vec<SchemaTags>,
}

/// `with_place`: whether subject and version are told.
pub(super) fn schema<'a>(
    state: &State,
    version: &'a Version,
    call: &Call,
    with_place: bool,
) -> Result<SchemaAnswer<'a>, Error> {
    let (all, with_place) = (call.tells_all, with_place && call.tells_all);
    // A schema that the user may read can also belong to a subject that they may not.
    let with_place = with_place && call.shows(&version.subject);
    Ok(SchemaAnswer {
        subject: with_place.then_some(&*version.subject),
        version: with_place.then_some(version.version),
        guid: all.then(|| version.identity.to_string()),
        schema_type: told(version.kind, all),
        schema: text(state, version, call)?,
        references: references(version, call),
        metadata: version.metadata.as_deref(),
        rule_set: version.rule_set.as_deref(),
        max_id: None,
        ts: all.then_some(version.timestamp),
        deleted: all.then_some(version.is_deleted),
        schema_tags: tags(version, call)?,
    })
}

/// A schema that was registered.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RegisteredAnswer {
    id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    guid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Kind>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<String>,
}

impl RegisteredAnswer {
    pub(super) fn new(value: SchemaValue, guid: schema::Identity, tells_all: bool) -> Self {
        let mut answer = Self {
            id: value.id,
            version: None,
            guid: None,
            schema_type: None,
            references: Vec::new(),
            metadata: None,
            rule_set: None,
            schema: None,
        };
        if tells_all {
            answer.guid = Some(guid.to_string());
            answer.version = Some(value.version);
            answer.schema_type = Some(value.schema_type);
            answer.references = value.references;
            (answer.metadata, answer.rule_set) = (value.metadata, value.rule_set);
            answer.schema = Some(value.schema);
        }
        answer
    }
}
