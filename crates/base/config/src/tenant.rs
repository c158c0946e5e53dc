//! The names of tenants and of their settings, and which other settings their users may access.

use system_topics::jobs::{JobResource, kinds};

use crate::iceberg;
use crate::setting::Setting;
use crate::table::{self, Area};

/// The setting of a tenant that makes it exist.
pub const STATE: &str = "state";

/// What the broker settings of all tenants begin with.
pub const PREFIX: &str = "tenant.";
/// The user as which a node's services work inside a tenant. It is a super user there, and nobody
/// can log in as it.
pub const SERVICE_USER: &str = "_service";
/// The setting of a tenant with the hosts that its connectors may connect to.
pub const CONNECTOR_HOSTS: &str = "connector.hosts";
/// The setting of a tenant that limits the tasks of its connectors.
pub const CONNECTOR_TASKS: &str = "max.connector.tasks";
const NAME_LEN_MAX: usize = 40;

/// Settings whose values are topic names, separated by commas.
const NAMING_TOPICS: [&str; 2] = ["errors.deadletterqueue.topic.name", "queue.topics"];

/// The beginnings of the unlisted topic and group settings that tenants may change, besides those
/// of their jobs. Others are closed, since a setting can make the node act with its own permissions.
const OWN_AND_OPEN: [&str; 5] =
    ["deletion.protection", "key.remapping.enable", "queue.", "streams.", "trash.keep.records"];

/// The broker settings that tenants see, besides the defaults of topic and group settings.
const SHOWN: [&str; 9] = [
    "auto.create.topics.enable",
    "default.replication.factor",
    "delete.topic.enable",
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.topic.name.prefix",
    "group.max.session.timeout.ms",
    "group.min.session.timeout.ms",
    "num.partitions",
    "transaction.max.timeout.ms",
];

/// Checks the name of a tenant. It has no `.` and no `/`, which end it in stored names, and no `_`,
/// which collides with `.` in topic names.
///
/// # Errors
/// The rule, as a message.
pub fn check_name(name: &str) -> Result<(), String> {
    // Dead letter topics and AMQP queues would belong to such a tenant.
    if matches!(name, "dlq" | "amqp") || name.starts_with("amqp-") {
        return Err(format!("The tenant name '{name}' is reserved for the topics of queues"));
    }
    let is_legal = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    let is_valid = (1..=NAME_LEN_MAX).contains(&name.len()) && !name.starts_with('-');
    if is_valid && name.bytes().all(is_legal) {
        return Ok(());
    }
    Err(format!(
        "'{name}' is not a valid tenant name: use 1 to {NAME_LEN_MAX} lowercase ASCII letters, \
         digits and '-', and do not begin with '-'"
    ))
}

/// The broker setting that stores a setting of a tenant.
pub fn setting_name(tenant: &str, setting: &str) -> String {
    format!("{PREFIX}{tenant}.{setting}")
}

/// The tenant and the setting that a broker setting stores. Neither is checked.
pub fn split(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(PREFIX)?.split_once('.')
}

/// The row for a broker setting that stores a setting of a tenant.
pub fn row(name: &str) -> Option<&'static Setting> {
    table::find(table::TENANT, split(name)?.1)
}

/// Whether the value of a topic or group setting is a list of topic names.
pub fn names_topics(name: &str) -> bool {
    NAMING_TOPICS.contains(&name)
        || kinds().any(|it| matches!(it.resource, JobResource::Group { topic } if topic == name))
}

/// Whether only the cluster's operator may change a topic or group setting.
pub fn is_closed(areas: &'static [Area], name: &str) -> bool {
    name.ends_with(".throttled.replicas")
        || name == iceberg::PLAINTEXT_ALLOW
        || table::find(areas, name).is_some_and(|row| {
            let jobs = kinds().filter(|it| it.tenant_limit.is_some()).map(|it| it.prefix);
            !row.is_listed() && !jobs.chain(OWN_AND_OPEN).any(|it| name.starts_with(it))
        })
}

/// Whether tenants may describe a broker setting.
pub fn is_shown(name: &str) -> bool {
    let rows = table::rows(table::TOPIC).chain(table::rows(table::GROUP));
    let mut defaults = rows.filter(|row| row.is_listed()).flat_map(|row| row.synonyms);
    SHOWN.contains(&name) || defaults.any(|synonym| synonym.name == name)
}

/// Whether a topic, group, broker or tenant has a setting of this name.
pub fn is_setting(name: &str) -> bool {
    let tables = [table::TOPIC, table::GROUP, table::broker(), table::TENANT];
    tables.into_iter().any(|areas| table::find(areas, name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_no_separator_and_no_wildcard() {
        assert!(["acme", "a", "7-up"].into_iter().all(|name| check_name(name).is_ok()));
        for name in [
            "",
            "a.b",
            "a/b",
            "a_b",
            "*",
            "Acme",
            "-a",
            "é",
            "a b",
            "dlq",
            "amqp-x",
            &"a".repeat(41),
        ] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }

    #[test]
    fn the_rows_are_sorted() {
        assert!(table::rows(table::TENANT).map(|row| row.name).is_sorted());
    }
}
