//! Registers the schema of a version again with other tags, metadata and rules.

use serde::Deserialize;

use super::register::{Registered, Registering, register};
use crate::draft::Draft;
use crate::error::Error;
use crate::state::{State, Version};
use crate::stored::{Metadata, RuleSet, SchemaTags, or_default};

/// What changes.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct TagUpdate {
    #[serde(deserialize_with = "or_default")]
    new_version: i32,
    #[serde(deserialize_with = "or_default")]
    tags_to_add: Vec<SchemaTags>,
    #[serde(deserialize_with = "or_default")]
    tags_to_remove: Vec<SchemaTags>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    rules_to_merge: Option<RuleSet>,
    #[serde(deserialize_with = "or_default")]
    rules_to_remove: Vec<String>,
}

/// Registers a version again with other tags, metadata and rules.
///
/// # Errors
/// As [`register`], or the schema has nothing at the path of a tag.
pub(crate) fn update_tags(
    state: &State,
    version: &Version,
    update: TagUpdate,
    how: Registering,
) -> Result<Registered, Error> {
    let base = update.rule_set.or_else(|| version.rule_set.as_deref().cloned());
    let mut rules = RuleSet::merged(base.as_ref(), update.rules_to_merge.as_ref());
    if let Some(rules) = &mut rules {
        rules.remove(&update.rules_to_remove);
        rules.check().map_err(Error::InvalidRules)?;
    }
    let draft = Draft {
        version: update.new_version,
        schema_type: version.kind,
        references: version.references.to_vec(),
        metadata: update.metadata.or_else(|| version.metadata.as_deref().cloned()),
        rule_set: rules,
        schema: version.schema.to_string(),
        schema_tags_to_add: update.tags_to_add,
        schema_tags_to_remove: update.tags_to_remove,
        ..Draft::default()
    };
    register(state, &version.subject, draft, how)
}
