//! Changes of settings, which include tenants and push subscriptions.

use std::collections::BTreeMap;

use change_history::HIDDEN;
use config::{Kind, table};
use metadata::ResourceType;
use serde_json::{Value, json};
use wire::Str;
use wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

use super::{Codes, Recorder};

/// The operations of IncrementalAlterConfigs, by their code.
const OPERATIONS: [&str; 4] = ["set", "delete", "append", "subtract"];

fn kind(resource_type: i8) -> &'static str {
    match ResourceType::from_code(resource_type) {
        Some(ResourceType::Topic) => "Topic",
        Some(ResourceType::Broker) => "Broker",
        Some(ResourceType::BrokerLogger) => "BrokerLogger",
        Some(ResourceType::ClientMetrics) => "ClientMetrics",
        Some(ResourceType::Group) => "Group",
        None => "Unknown",
    }
}

/// An unknown setting may be a misspelled password.
fn is_public(resource_type: i8, name: &str) -> bool {
    let row = match ResourceType::from_code(resource_type) {
        Some(ResourceType::Topic) => table::find(table::TOPIC, name),
        Some(ResourceType::Broker) => table::find(table::broker(), name)
            .or_else(|| table::find(table::BROKER_DYNAMIC_ONLY, name))
            .or_else(|| config::tenant::row(name)),
        Some(ResourceType::BrokerLogger) => return true,
        Some(ResourceType::ClientMetrics) => table::find(table::CLIENT_METRICS, name),
        Some(ResourceType::Group) => table::find(table::GROUP, name),
        None => None,
    };
    row.is_some_and(|row| row.kind != Kind::Password)
}

/// Keeps only the scheme and host of a URL: the other parts of a webhook's are often its secret.
fn without_url_secrets(value: &str) -> String {
    let Some((scheme, rest)) = value.split_once("://") else { return value.to_owned() };
    let host = if rest.contains('@') { None } else { rest.split(['/', '?', '#']).next() };
    match host {
        Some(host) if host == rest => value.to_owned(),
        Some(host) => format!("{scheme}://{host}/{HIDDEN}"),
        None => format!("{scheme}://{HIDDEN}"),
    }
}

/// The value of a setting without its secrets.
pub(crate) fn masked(resource_type: i8, name: &str, value: &str) -> String {
    if is_public(resource_type, name) { without_url_secrets(value) } else { HIDDEN.to_owned() }
}

fn value(resource_type: i8, name: &str, value: Option<&str>) -> Value {
    value.map(|it| masked(resource_type, name, it)).into()
}

/// Returns settings as a JSON object, without secrets.
pub(super) fn shown<'a>(
    resource_type: i8,
    configs: impl Iterator<Item = (&'a Str, &'a Option<Str>)>,
) -> Value {
    configs.map(|(name, it)| (name.as_str(), value(resource_type, name, it.as_deref()))).collect()
}

pub(super) fn replace(
    log: &Recorder<'_>,
    request: &AlterConfigsRequest,
    response: Option<&AlterConfigsResponse>,
) {
    let codes = Codes::of(response, |it| {
        (0, it.responses.iter().map(|it| ((it.resource_type, &it.resource_name), it.error_code)))
    });
    for resource in &request.resources {
        let (code, name) = (resource.resource_type, &resource.resource_name);
        let configs = shown(code, resource.configs.iter().map(|it| (&it.name, &it.value)));
        log.add(
            "ReplaceConfigs",
            (kind(code), name),
            json!({"configs": configs}),
            codes.get((code, name)),
        );
    }
}

pub(super) fn alter(
    log: &Recorder<'_>,
    request: &IncrementalAlterConfigsRequest,
    response: Option<&IncrementalAlterConfigsResponse>,
) {
    let codes = Codes::of(response, |it| {
        (0, it.responses.iter().map(|it| ((it.resource_type, &it.resource_name), it.error_code)))
    });
    for resource in &request.resources {
        let (code, name) = (resource.resource_type, &resource.resource_name);
        let mut changes = BTreeMap::<_, Value>::new();
        for change in &resource.configs {
            let (target, setting) = match config::tenant::split(&change.name) {
                Some((tenant, setting)) if code == ResourceType::Broker.code() => {
                    (("Tenant", tenant), setting)
                }
                _ => ((kind(code), name.as_str()), change.name.as_str()),
            };
            let operation = OPERATIONS.get(change.config_operation as usize).unwrap_or(&"unknown");
            changes.entry(target).or_default()[operation][setting] =
                value(code, &change.name, change.value.as_deref());
        }
        for (target, details) in changes {
            log.add("AlterConfigs", target, details, codes.get((code, name)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_unknown_settings_and_the_paths_of_urls_are_hidden() {
        use ResourceType::{Broker, Group, Topic};
        for (kind, name, given, expected) in [
            (Topic, "retention.ms", "5", "5"),
            (Broker, "tenant.acme.state", "active", "active"),
            (Broker, "ssl.key.password", "x", HIDDEN),
            (Broker, "ssl.key.pasword", "x", HIDDEN),
            (Broker, "listener.name.a.plain.sasl.jaas.config", "x", HIDDEN),
            (Group, "push.secret", "x", HIDDEN),
            (Group, "push.url", "https://a:1/x?x", "https://a:1/[hidden]"),
            (Group, "push.url", "https://u:x/x@a", "https://[hidden]"),
        ] {
            assert_eq!(value(kind.code(), name, Some(given)), expected, "{name}");
        }
    }
}
