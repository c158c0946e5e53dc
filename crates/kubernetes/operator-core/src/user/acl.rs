//! ACLs in the notation of a KafkaUser, and when one includes another.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Field;

/// Each table lists names by their code in Kafka's protocol, which starts at [`FIRST_CODE`].
pub const RESOURCE_TYPES: &[&str] =
    &["topic", "group", "cluster", "transactionalId", "delegationToken", "user"];
pub const PATTERN_TYPES: &[&str] = &["match", "literal", "prefix"];
pub const PERMISSIONS: &[&str] = &["deny", "allow"];
pub const OPERATIONS: &[&str] = &[
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
    "TwoPhaseCommit",
];
pub const FIRST_CODE: i8 = 2;

/// One operation on some resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    pub permission: String,
    pub operation: String,
    pub resource: String,
    pub pattern: String,
    pub name: String,
    pub host: String,
}

/// Reads a list of ACL rules. An unknown field is an error, since it might have been a restriction.
pub(crate) fn read(list: &Field<'_>) -> BTreeSet<Acl> {
    list.clone().strict().items().iter().filter_map(read_rule).flatten().collect()
}

fn read_rule(rule: &Field<'_>) -> Option<Vec<Acl>> {
    // An invalid value must not fall back to the default, which grants more.
    let choice = |field: Field<'_>, choices, default| {
        if field.is_set() { field.one_of(choices) } else { Some(default) }
    };
    let permission = choice(rule.get("type"), PERMISSIONS, "allow");
    let target = rule.get("resource").required();
    let resource = target.get("type").required().one_of(&RESOURCE_TYPES[..4]);
    let pattern = choice(target.get("patternType"), &PATTERN_TYPES[1..], "literal");
    let (name, pattern) = if resource == Some("cluster") {
        target.get("name").raw();
        (Some("kafka-cluster"), Some("literal"))
    } else {
        (target.get("name").required().str(), pattern)
    };
    if name == Some("") {
        target.get("name").error("must not be empty");
    }
    let host = if rule.get("host").is_set() { rule.get("host").str() } else { Some("*") };
    let mut operations = rule.get("operations").items();
    operations.extend(Some(rule.get("operation")).filter(Field::is_set));
    if operations.is_empty() {
        rule.get("operations").error("must name an operation");
    }
    let operations: Vec<&str> =
        operations.into_iter().filter_map(|it| it.required().one_of(OPERATIONS)).collect();
    let acl = |operation: &str| {
        Some(Acl {
            permission: permission?.to_owned(),
            operation: operation.to_owned(),
            resource: resource?.to_owned(),
            pattern: pattern?.to_owned(),
            name: name.filter(|name| !name.is_empty())?.to_owned(),
            host: host?.to_owned(),
        })
    };
    operations.into_iter().map(acl).collect()
}

impl Acl {
    /// Tells whether this ACL allows everything that the other one is about.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let has_operation = match (self.operation.as_str(), other.operation.as_str()) {
            ("All", _)
            | ("Read" | "Write" | "Delete" | "Alter", "Describe")
            | ("AlterConfigs", "DescribeConfigs") => true,
            (own, other) => own == other,
        };
        let has_names = match self.pattern.as_str() {
            "prefix" => !other.is_wildcard() && other.name.starts_with(&self.name),
            _ => self.is_wildcard() || (other.pattern == "literal" && self.name == other.name),
        };
        self.permission == "allow"
            && self.resource == other.resource
            && (self.host == "*" || self.host == other.host)
            && has_operation
            && has_names
    }

    fn is_wildcard(&self) -> bool {
        self.pattern == "literal" && self.name == "*"
    }

    /// Returns the rule for the spec of a KafkaUser.
    pub(crate) fn to_rule(&self) -> Value {
        json!({
            "type": self.permission,
            "resource": {"type": self.resource, "name": self.name, "patternType": self.pattern},
            "operations": [self.operation],
            "host": self.host,
        })
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.pattern == "prefix" { "prefix " } else { "" };
        write!(f, "{} on {} {prefix}{}", self.operation, self.resource, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kafka's rule for a request, which `includes` must never exceed.
    fn allows(acl: &Acl, operation: &str, name: &str) -> bool {
        let implied = operation == "Describe" && ["Read", "Write"].contains(&&*acl.operation);
        let matches = match acl.pattern.as_str() {
            "prefix" => name.starts_with(&acl.name),
            _ => acl.name == "*" || acl.name == name,
        };
        matches && (acl.operation == "All" || acl.operation == operation || implied)
    }

    #[test]
    fn an_acl_includes_another_exactly_if_it_allows_all_its_requests() {
        let operations = ["All", "Read", "Write", "Describe"];
        let mut acls = Vec::new();
        for operation in operations {
            for pattern in ["literal", "prefix"] {
                for name in ["*", "*a", "a", "a.", "a.b", "b"] {
                    let [permission, operation, resource, pattern, name, host] =
                        ["allow", operation, "topic", pattern, name, "*"].map(str::to_owned);
                    acls.push(Acl { permission, operation, resource, pattern, name, host });
                }
            }
        }
        let stems = ["*", "*a", "a", "a.", "a.b", "b", "c"];
        let names: Vec<String> =
            stems.iter().flat_map(|s| [(*s).into(), format!("{s}z")]).collect();
        for (own, other) in acls.iter().flat_map(|own| acls.iter().map(move |it| (own, it))) {
            let is_within = ["Read", "Write", "Describe", "Alter"].iter().all(|operation| {
                names.iter().all(|it| !allows(other, operation, it) || allows(own, operation, it))
            });
            assert_eq!(own.includes(other), is_within, "{own} / {other}");
        }
    }
}
