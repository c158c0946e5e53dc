//! The names that would exempt a topic from a guard, and what shows that its service creates it.
//!
//! A name that only one topic can have, such as `_schemas`, makes it the service's topic. A family of
//! names, such as `_confluent-ksql-*`, is open to anybody, so there the name proves nothing.

use crate::{DECLARATIONS, SQL_COMMANDS, SQL_PREFIX, SQL_PROCESSING_LOG, appending, find};

/// Kafka's limit for the name of a topic.
const NAME_MAX: usize = 249;

/// The topics that control a service. Whoever may write to one of them can act as that service.
#[derive(Debug, PartialEq, Eq)]
pub struct ControlTopics {
    pub names: Vec<String>,
    /// Whether the service creates its control topic first, so that a missing one shows there is none.
    pub must_exist: bool,
}

/// Whether the name belongs to a family of system topics, or to the deleted topic of an append.
pub fn is_open_name(name: &str) -> bool {
    appending::restored_name(name).is_some() || control_topics(name).is_some()
}

/// `None` unless the name belongs to a family of system topics.
pub fn control_topics(name: &str) -> Option<ControlTopics> {
    let row = find(name).filter(|row| row.name.contains('*') || row.name != name)?;
    let command_topic = |service_id: &str| SQL_COMMANDS.replace('*', service_id);
    let one = |name: String| Some(ControlTopics { names: vec![name], must_exist: false });
    if row.name == SQL_COMMANDS {
        return one(name.to_owned());
    }
    if row.name == SQL_PROCESSING_LOG {
        return one(command_topic(name.strip_suffix(SQL_PROCESSING_LOG.trim_start_matches('*'))?));
    }
    if let Some(rest) = name.strip_prefix(SQL_PREFIX) {
        // Nothing separates the service ID from the rest of the name, which nobody has validated yet.
        let candidates = rest.char_indices().map(|(end, _)| command_topic(&rest[..end]));
        let names = candidates.take_while(|name| name.len() <= NAME_MAX).collect();
        return Some(ControlTopics { names, must_exist: !is_of_headless_server(rest) });
    }
    let service = DECLARATIONS.iter().find(|it| it.topics.iter().any(|it| it.name == row.name))?;
    one(service.topics.first()?.name.to_owned())
}

/// A headless server has no command topic. It creates only the internal topics of persistent queries,
/// and in ksqlDB's case a topic for its config.
fn is_of_headless_server(name: &str) -> bool {
    let is_internal = ["-changelog", "-repartition", "-topic"].iter().any(|it| name.ends_with(it));
    (is_internal && name.contains("query_")) || name.ends_with("_configs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_family_has_a_control_topic_and_a_fixed_name_needs_none() {
        for row in crate::all() {
            let name = row.name.replace('*', "x");
            assert_eq!(is_open_name(&name), row.name.contains('*'), "{name}");
            assert!(row.per_tenant.is_none_or(|it| is_open_name(&crate::for_tenant(it, "acme"))));
        }
        for (name, expected) in [
            ("_confluent-ksql-shop_query_1-changelog", "_confluent-ksql-shop__command_topic"),
            ("shop_ksql_processing_log", "_confluent-ksql-shop__command_topic"),
            ("_dek_registry_keys-eu", "_schemas"),
            ("_ottla_amqp_inbox_1", "_ottla_amqp"),
            ("_connect-offsets.tenant.acme", "connect-configs"),
        ] {
            assert!(control_topics(name).unwrap().names.iter().any(|it| it == expected), "{name}");
        }
        assert!(is_open_name("orders.ottla-old") && !is_open_name("orders"));
    }

    #[test]
    fn an_overlong_name_has_only_control_topics_that_can_exist() {
        let name = format!("{SQL_PREFIX}{}", "a".repeat(2_000));
        let names = control_topics(&name).unwrap().names;
        assert_eq!(names.iter().map(String::len).max(), Some(NAME_MAX));
    }
}
