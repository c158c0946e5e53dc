//! Gives the columns of a declared table to the Iceberg table of its topic.

use client_core::{Admin, ConfigChange, Error, TOPIC_RESOURCE};
use sql::Catalog;
use system_topics::jobs::ICEBERG_TABLE;
use wire::Str;

use crate::session::Session;
use crate::standard::Severity;

const COLUMNS: &str = "iceberg.columns";

/// The statement has taken effect, so a failure is a warning.
pub(super) async fn declare_columns(
    session: &Session,
    before: &Catalog,
    after: &Catalog,
    topics: &[String],
) {
    for topic in topics {
        let Some(new) = columns(after, topic) else { continue };
        let old = columns(before, topic);
        if old.as_ref() == Some(&new) {
            continue;
        }
        let advice = format!(
            "for these types in an Iceberg table of topic {topic}, set {COLUMNS}=\"{new}\" on the topic"
        );
        match set(session, Str::copy_from(topic), old.as_deref(), &new).await {
            Ok(true) => {}
            Ok(false) => session.notices.push(Severity::Notice, advice),
            Err(error) => session.notices.push(Severity::Warning, format!("{advice}: {error}")),
        }
    }
}

fn columns(catalog: &Catalog, topic: &str) -> Option<String> {
    let mut sources = catalog.sources().filter(|it| it.topic == topic);
    sources.find_map(|it| it.shape.as_ref()?.iceberg_columns())
}

/// Returns false if the user needs advice: the topic has other types, or its table is not enabled.
/// Only a topic with a table gets the setting: Apache Kafka rejects it, and Terraform sees it as drift.
async fn set(session: &Session, topic: Str, old: Option<&str>, new: &str) -> Result<bool, Error> {
    let own = Admin::new(&session.server.own.cluster);
    let entries = own.describe_config_synonyms(TOPIC_RESOURCE, &topic).await?;
    // A broker lists these settings only if somebody has set them.
    if !entries.iter().any(|it| it.name.as_str().starts_with("iceberg.")) {
        return Ok(true);
    }
    let [enabled, current] = [ICEBERG_TABLE.enabled_by, COLUMNS].map(|name| {
        let entry = entries.iter().find(|it| it.name.as_str() == name);
        entry.and_then(|it| it.value.as_deref()).unwrap_or_default().trim()
    });
    if !enabled.eq_ignore_ascii_case("true") || (!current.is_empty() && old != Some(current)) {
        return Ok(current == new);
    }
    let changes = vec![(Str::from_static(COLUMNS), ConfigChange::Set(Str::copy_from(new)))];
    Admin::new(&session.user.cluster).alter_configs(TOPIC_RESOURCE, &topic, changes).await?;
    Ok(true)
}
