//! The names of resource types, pattern types, operations and permissions.

use client_core::{AclRule, ResourcePattern};
use wire::acl::{CLUSTER, DELEGATION_TOKEN, GROUP, TOPIC, TRANSACTIONAL_ID, USER};

/// The names of Java's constants. The index is the number in the protocol.
const RESOURCES: [&str; 8] =
    ["UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"];
const PATTERNS: [&str; 5] = ["UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"];
const PERMISSIONS: [&str; 4] = ["UNKNOWN", "ANY", "DENY", "ALLOW"];
const OPERATIONS: [&str; 16] = [
    "UNKNOWN",
    "ANY",
    "ALL",
    "READ",
    "WRITE",
    "CREATE",
    "DELETE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
    "CREATE_TOKENS",
    "DESCRIBE_TOKENS",
    "TWO_PHASE_COMMIT",
];

fn name_of(names: &[&'static str], number: i8) -> &'static str {
    usize::try_from(number).ok().and_then(|at| names.get(at)).copied().unwrap_or("UNKNOWN")
}

/// Finds a name. Ignores case and underscores.
fn number_of(names: &[&str], text: &str) -> Option<i8> {
    let plain = |text: &str| text.replace('_', "").to_ascii_uppercase();
    let found = names.iter().position(|name| plain(name) == plain(text));
    found.and_then(|at| i8::try_from(at).ok()).filter(|number| *number > 0)
}

/// Parses an operation such as `DescribeConfigs`; 0 if it is unknown.
pub(super) fn operation(text: &str) -> i8 {
    number_of(&OPERATIONS, text).unwrap_or(0)
}

/// Parses a pattern type such as `prefixed`.
pub(super) fn pattern(text: &str) -> Option<i8> {
    number_of(&PATTERNS, text)
}

pub(super) fn pattern_name(number: i8) -> &'static str {
    name_of(&PATTERNS, number)
}

pub(super) fn resource_name(number: i8) -> &'static str {
    name_of(&RESOURCES, number)
}

/// Returns the operations that ACLs for this resource type can have.
pub(super) fn operations_on(resource_type: i8) -> Vec<i8> {
    let operations: &[&str] = match resource_type {
        TOPIC => &[
            "READ",
            "WRITE",
            "CREATE",
            "DESCRIBE",
            "DELETE",
            "ALTER",
            "DESCRIBE_CONFIGS",
            "ALTER_CONFIGS",
        ],
        GROUP => &["READ", "DESCRIBE", "DELETE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
        CLUSTER => &[
            "CREATE",
            "CLUSTER_ACTION",
            "DESCRIBE_CONFIGS",
            "ALTER_CONFIGS",
            "IDEMPOTENT_WRITE",
            "ALTER",
            "DESCRIBE",
        ],
        TRANSACTIONAL_ID => &["DESCRIBE", "WRITE", "TWO_PHASE_COMMIT"],
        DELEGATION_TOKEN => &["DESCRIBE"],
        USER => &["CREATE_TOKENS", "DESCRIBE_TOKENS"],
        _ => &[],
    };
    operations.iter().chain(&["ALL"]).map(|name| operation(name)).collect()
}

/// Returns the names of operations, sorted.
pub(super) fn operation_names(numbers: &[i8]) -> String {
    let mut names: Vec<&str> = numbers.iter().map(|at| name_of(&OPERATIONS, *at)).collect();
    names.sort_unstable();
    names.join(", ")
}

/// Formats resources like Java.
pub(super) fn shown(pattern: &ResourcePattern) -> String {
    format!(
        "ResourcePattern(resourceType={}, name={}, patternType={})",
        resource_name(pattern.resource_type),
        pattern.name,
        pattern_name(pattern.pattern_type)
    )
}

/// Formats an ACL like Java.
pub(super) fn rule(rule: &AclRule) -> String {
    format!(
        "(principal={}, host={}, operation={}, permissionType={})",
        rule.principal,
        rule.host,
        name_of(&OPERATIONS, rule.operation),
        name_of(&PERMISSIONS, rule.permission)
    )
}

/// Formats an ACL with its resources like Apache Kafka's controller.
pub(crate) fn shown_acl(acl: &metadata::Acl) -> String {
    format!(
        "StandardAcl[resourceType={}, resourceName={}, patternType={}, principal={}, host={}, \
         operation={}, permissionType={}]",
        resource_name(acl.resource_type),
        acl.resource_name,
        pattern_name(acl.pattern_type),
        acl.principal,
        acl.host,
        name_of(&OPERATIONS, acl.operation),
        name_of(&PERMISSIONS, acl.permission_type)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_people_write_them() {
        for text in ["DescribeConfigs", "describeconfigs", "DESCRIBE_CONFIGS"] {
            assert_eq!(operation(text), 10, "{text}");
        }
        assert_eq!((operation("unknown"), operation("nonsense")), (0, 0));
        assert_eq!((pattern("prefixed"), pattern("x")), (Some(4), None));
        assert_eq!(operation_names(&operations_on(DELEGATION_TOKEN)), "ALL, DESCRIBE");
    }
}
