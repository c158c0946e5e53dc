//! Gives the columns of a declared table to the Iceberg table that its topic has, or gets later.

use client_core::{Admin, ConfigChange, ConfigEntry, Error, TOPIC_RESOURCE};
use sql::Catalog;
use system_topics::jobs::ICEBERG_TABLE;
use system_topics::settings::inherited;
use wire::Str;
use wire::extension::Extension as _;
use wire::extensions::{PermissionsRequest, PermissionsResponse};
use wire::messages::DescribeClusterRequest;

use crate::session::Session;
use crate::standard::Severity;

const COLUMNS: &str = "iceberg.columns";
/// The source of a setting that a user has put on the topic.
const TOPIC_CONFIG: i8 = 1;

#[derive(Debug, PartialEq)]
enum Step {
    Keep,
    /// The user has chosen other types.
    Advise,
    Set(String),
    Delete,
}

/// The statement has taken effect, so a failure is a warning.
pub(super) async fn declare_columns(
    session: &Session,
    before: &Catalog,
    after: &Catalog,
    topics: &[String],
) {
    for topic in topics {
        let (old, new) = (columns(before, topic), columns(after, topic));
        if old == new {
            continue;
        }
        let outcome = set(session, Str::copy_from(topic), old.as_deref(), new.as_deref()).await;
        // A dropped table may take its topic with it, and the next declaration replaces its types.
        let Some(new) = new else { continue };
        let advice = format!(
            "for these types in an Iceberg table of topic {topic}, set {COLUMNS}=\"{new}\" on the topic"
        );
        match outcome {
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

/// Returns false if the user needs advice.
async fn set(
    session: &Session,
    topic: Str,
    old: Option<&str>,
    new: Option<&str>,
) -> Result<bool, Error> {
    let own = Admin::new(&session.server.own.cluster);
    if !is_ottla(&own).await? {
        return Ok(true);
    }
    let entries = own.describe_public_configs(TOPIC_RESOURCE, &topic).await?;
    let change = match step(&entries, old, new) {
        Step::Keep => return Ok(true),
        Step::Advise => return Ok(false),
        Step::Set(value) => ConfigChange::Set(Str::from(value)),
        Step::Delete => ConfigChange::Delete,
    };
    let changes = vec![(Str::from_static(COLUMNS), change)];
    let user = Admin::new(&session.user.cluster);
    let altered = user.alter_configs(TOPIC_RESOURCE, &topic, changes).await;
    if has_table(&entries) { altered.map(|()| true) } else { Ok(altered.is_ok()) }
}

/// Other brokers ignore this extension, which needs no permission.
async fn is_ottla(admin: &Admin) -> Result<bool, Error> {
    let unknown_tagged_fields = PermissionsRequest::default().to_tags()?;
    let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
    let response = match admin.cluster().call(&request).await {
        Err(Error::Unsupported(_)) => return Ok(false),
        response => response?,
    };
    Ok(PermissionsResponse::from_tags(&response.unknown_tagged_fields).is_some())
}

/// A table that was turned off still has its owner.
fn has_table(entries: &[ConfigEntry]) -> bool {
    let names = [ICEBERG_TABLE.enabled_by, ICEBERG_TABLE.owner[0]];
    entries.iter().any(|it| names.contains(&it.name.as_str()))
}

fn step(entries: &[ConfigEntry], old: Option<&str>, new: Option<&str>) -> Step {
    let entry =
        entries.iter().find(|it| it.name.as_str() == COLUMNS && it.config_source == TOPIC_CONFIG);
    let chosen =
        entry.and_then(|it| it.value.as_deref()).map(str::trim).filter(|it| !it.is_empty());
    match (chosen, new) {
        // An inherited value is no drift for Terraform, and stays when all settings are replaced.
        (None, Some(new)) => Step::Set(inherited(new)),
        // An Iceberg table needs its types for a rebuild, and for the unit of its time partition.
        (None, None) if !has_table(entries) => Step::Delete,
        (Some(_), Some(new)) if chosen == old => Step::Set(new.to_owned()),
        (Some(_), Some(_)) if chosen != new => Step::Advise,
        _ => Step::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_follow_the_declaration_unless_the_user_chose_others() {
        let entry = |name, value, config_source| ConfigEntry {
            name: Str::from_static(name),
            value: Some(Str::from_static(value)),
            config_source,
            ..ConfigEntry::default()
        };
        let (int, long) = (Some("n int"), Some("n long"));
        assert_eq!(step(&[], None, int), Step::Set(inherited("n int")));

        let mut derived = vec![entry(COLUMNS, "n int", 5)];
        assert_eq!(step(&derived, None, long), Step::Set(inherited("n long")));
        assert_eq!(step(&derived, int, None), Step::Delete);
        derived.push(entry(ICEBERG_TABLE.enabled_by, "true", TOPIC_CONFIG));
        assert_eq!(step(&derived, int, None), Step::Keep);

        let chosen = [entry(COLUMNS, "n int", TOPIC_CONFIG)];
        assert_eq!(step(&chosen, None, int), Step::Keep);
        assert_eq!(step(&chosen, None, long), Step::Advise);
        assert_eq!(step(&chosen, int, long), Step::Set("n long".to_owned()));
        assert_eq!(step(&chosen, int, None), Step::Keep);
    }
}
