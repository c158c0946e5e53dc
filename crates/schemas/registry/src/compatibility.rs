//! Whether a schema may follow those that a subject has.

use std::sync::Arc;

use schema::{Incompatibility, NewSchema};

use crate::draft::Draft;
use crate::error::Error;
use crate::parsed::Parsed;
use crate::state::{State, Version};
use crate::stored::{Config, Level, Metadata};

/// A longer schema is cut off in the reasons.
const SHOWN_SCHEMA_MAX: usize = 10 * 1024;

/// Every reason why a schema must not follow the live ones of `versions`, which are in order.
///
/// # Errors
/// A version cannot be read, or to compare takes too long.
pub(crate) fn problems(
    state: &State,
    config: &Config,
    (draft, parsed): (&Draft, &Parsed),
    versions: &[Arc<Version>],
) -> Result<Vec<String>, Error> {
    let level = config.compatibility_level.unwrap_or_default();
    if level == Level::None {
        return Ok(Vec::new());
    }
    let group = config.compatibility_group.as_deref();
    let in_group = |metadata: Option<&Metadata>| {
        group.and_then(|group| metadata?.properties.get(group).cloned())
    };
    let own_group = in_group(draft.metadata.as_ref());
    let live = versions.iter().rev().filter(|version| !version.is_deleted);
    let compared = live.filter(|v| in_group(v.metadata.as_deref()) == own_group);
    let count = if level.is_transitive() { usize::MAX } else { 1 };
    for version in compared.take(count) {
        let mut reasons = if version.kind == draft.schema_type {
            between(config, parsed, &Parsed::stored(state, version)?, version)?
        } else {
            vec!["Incompatible because of different schema type".to_owned()]
        };
        if !reasons.is_empty() {
            let fields = config.validate_fields.unwrap_or(false);
            let level = level.name();
            reasons.push(format!("{{validateFields: '{fields}', compatibility: '{level}'}}"));
            return Ok(reasons);
        }
    }
    Ok(Vec::new())
}

fn between(
    config: &Config,
    new: &Parsed,
    old: &Parsed,
    version: &Version,
) -> Result<Vec<String>, Error> {
    use Level::{Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive};
    let policy = config.compatibility_policy.unwrap_or_default();
    let level = config.compatibility_level.unwrap_or_default();
    let tell = |reasons: Vec<Incompatibility>, new: NewSchema| -> Vec<String> {
        reasons.iter().map(|reason| reason.message(new)).collect()
    };
    let mut reasons = Vec::new();
    if matches!(level, Forward | ForwardTransitive | Full | FullTransitive) {
        reasons = tell(old.cannot_read(new, policy)?, NewSchema::Writes);
    }
    let is_full = matches!(level, Full | FullTransitive);
    let mut is_told = !reasons.is_empty() && !is_full;
    if is_full || matches!(level, Backward | BackwardTransitive) {
        let backward = tell(new.cannot_read(old, policy)?, NewSchema::Reads);
        is_told |= !backward.is_empty();
        reasons.extend(backward);
    }
    if is_told {
        reasons.push(format!("{{oldSchemaVersion: {}}}", version.version));
        reasons.push(told(old.text()));
    }
    Ok(reasons)
}

fn told(schema: &str) -> String {
    if schema.len() <= SHOWN_SCHEMA_MAX {
        return format!("{{oldSchema: '{schema}'}}");
    }
    let end = (0..=SHOWN_SCHEMA_MAX).rev().find(|end| schema.is_char_boundary(*end));
    format!("{{oldSchema: <truncated> '{}...'}}", &schema[..end.unwrap_or_default()])
}
