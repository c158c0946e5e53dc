//! Rejects a new version with a condition that its strict topic could not execute. Once registered,
//! it would make the brokers reject all of that topic's records.

use client_core::{Admin, TOPIC_RESOURCE};
use schema_client::{Part, topic_of_subject};
use wire::Str;

use super::call::{Call, path_subject};
use crate::change::{self, Registering};
use crate::draft::Draft;
use crate::error::Error;
use crate::registry::Registry;
use crate::state::State;
use crate::store::Store;
use crate::stored::{Level, SchemaValue, to_string};
use crate::subject::Subject;

/// Checks a registration. Any other fault of it is left to the leader.
pub(super) async fn check(registry: &Registry, store: &Store, call: &Call) -> Result<(), Error> {
    let subject = path_subject(call);
    let Some((topic, part)) = topic_of_subject(Subject::read(&subject).name) else { return Ok(()) };
    let topic = topic.to_owned();
    let Ok(draft) = call.json::<Draft>() else { return Ok(()) };
    let level = registry.settings().default_level;
    let clock = registry.cluster().env().clock().clone();
    let found = store.look(move |state| {
        let version = new_version_with_rules(state, &subject, draft, level)?;
        let version: schema_client::Schema = serde_json::from_str(&to_string(&version)).ok()?;
        version.condition_beyond_brokers(&clock)
    });
    let Some(rule) = found.await else { return Ok(()) };
    let is_strict = match is_strict(registry, &topic, part).await {
        Err(error) if error.may_pass() => {
            let what = "cannot find out whether the subject's topic is strict";
            return Err(Error::Store { what, source: error.into() });
        }
        // The brokers accept no unchecked record of a topic that is hidden from the registry either.
        described => described.unwrap_or(false),
    };
    if !is_strict {
        return Ok(());
    }
    Err(Error::InvalidRules(format!(
        "topic {topic} is strict, and would reject all records because the broker cannot execute \
         {rule}; change that rule, or leave it to the serializers with \"enableAt\": \"CLIENT\""
    )))
}

/// The version that the draft would become, with the rules that it inherits.
fn new_version_with_rules(
    state: &State,
    subject: &str,
    draft: Draft,
    default_level: Level,
) -> Option<SchemaValue> {
    let config = state.config_in_scope(Some(subject), default_level);
    let has_rules = draft.rule_set.is_some()
        || config.default_rule_set.is_some()
        || config.override_rule_set.is_some()
        || state.latest(subject).is_some_and(|it| it.rule_set.is_some());
    let is_import = state.mode_in_scope(Some(subject)).is_import();
    if !has_rules || is_import || config.validate_rules == Some(false) {
        return None;
    }
    let normalize = config.normalize.unwrap_or(false);
    let how = Registering { normalize, force: true, default_level };
    let registered = change::register(state, subject, draft, how).ok()?;
    (!registered.records.is_empty()).then_some(registered.value)
}

async fn is_strict(
    registry: &Registry,
    topic: &str,
    part: Part,
) -> Result<bool, client_core::Error> {
    let stored = match system_topics::tenant_of(&registry.settings().topic) {
        Some(tenant) => format!("{tenant}.{topic}"),
        None => topic.to_owned(),
    };
    let validation = format!("confluent.{}.schema.validation", part.name());
    let keys = [Str::from_static("schema.validation.strict"), Str::copy_from(&validation)];
    let names = [Str::copy_from(&stored)];
    let admin = Admin::new(registry.cluster());
    let described = admin.describe_named_configs(None, TOPIC_RESOURCE, &names, &keys).await?;
    let Some((_, Ok(entries))) = described.into_iter().next() else { return Ok(false) };
    Ok(keys.iter().all(|key| {
        let value = entries.iter().find(|it| it.name == *key).and_then(|it| it.value.as_deref());
        value.is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }))
}
