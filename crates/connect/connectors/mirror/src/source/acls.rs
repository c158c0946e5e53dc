//! Chooses the ACLs that a remote topic gets.

use std::collections::BTreeMap;

use client_core::{AclRule, ResourcePattern, Str, TOPIC_RESOURCE};
use wire::acl::{ALL, ALLOW, LITERAL, READ, WRITE};

/// Returns the rules of literal topic names, without the permission to write.
///
/// A topic with a grant also gets each wildcard or prefixed DENY that covers it. Apache Kafka leaves
/// those out, so that its target allows what the source denies.
pub(super) fn by_topic(acls: &[(ResourcePattern, AclRule)]) -> BTreeMap<Str, Vec<AclRule>> {
    let of_topics = || acls.iter().filter(|(pattern, _)| pattern.resource_type == TOPIC_RESOURCE);
    let mut topics = BTreeMap::<Str, Vec<AclRule>>::new();
    for (pattern, rule) in of_topics().filter(|(pattern, _)| pattern.pattern_type == LITERAL) {
        let operation = match (rule.permission, rule.operation) {
            (ALLOW, WRITE) => continue,
            (ALLOW, ALL) => READ,
            (_, operation) => operation,
        };
        topics.entry(pattern.name.clone()).or_default().push(AclRule { operation, ..rule.clone() });
    }
    for (pattern, denial) in of_topics().filter(|(_, rule)| rule.permission != ALLOW) {
        let prefix = match (pattern.pattern_type, &*pattern.name) {
            (LITERAL, "*") => "",
            (LITERAL, _) => continue,
            (_, prefix) => prefix,
        };
        for (_, rules) in topics.iter_mut().filter(|(topic, _)| topic.starts_with(prefix)) {
            if rules.iter().any(|rule| rule.permission == ALLOW) && !rules.contains(denial) {
                rules.push(denial.clone());
            }
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use wire::acl::{DENY, PREFIXED};

    use super::*;

    fn rule(principal: &str, permission: i8, operation: i8) -> AclRule {
        AclRule { principal: Str::copy_from(principal), host: "*".into(), operation, permission }
    }

    #[test]
    fn a_grant_comes_with_the_denials_that_cover_its_topic() {
        let (of_all, of_prefix) = (rule("User:a", DENY, ALL), rule("User:b", DENY, READ));
        let acls = [
            ("orders", LITERAL, rule("User:*", ALLOW, ALL)),
            ("clicks", LITERAL, rule("User:*", ALLOW, READ)),
            ("input", LITERAL, rule("User:*", ALLOW, WRITE)),
            ("*", LITERAL, of_all.clone()),
            ("ord", PREFIXED, of_prefix.clone()),
            ("ord", PREFIXED, rule("User:c", ALLOW, READ)),
        ];
        let acls = acls.map(|(name, pattern_type, rule)| {
            (
                ResourcePattern { resource_type: TOPIC_RESOURCE, name: name.into(), pattern_type },
                rule,
            )
        });
        let read = rule("User:*", ALLOW, READ);
        let expected = [
            ("*".into(), vec![of_all.clone()]),
            ("clicks".into(), vec![read.clone(), of_all.clone()]),
            ("orders".into(), vec![read, of_all, of_prefix]),
        ];
        assert_eq!(by_topic(&acls), BTreeMap::from(expected));
    }
}
