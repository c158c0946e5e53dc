//! The things that a link copies one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use wire::acl::{DENY, LITERAL, PREFIXED, TOPIC, WRITE, covers};
use wire::extensions::export_credentials_response::ExportedCredential;
use wire::queue;

// The numbers of Kafka's protocol.
pub(crate) const BROKER_RESOURCE: i8 = 4;
pub(super) const GROUP_RESOURCE: i8 = 32;
/// Both lists begin with the number 2.
const RESOURCES: &str = "Topic Group Cluster TransactionalId DelegationToken User";
const OPERATIONS: &str = "All Read Write Create Delete Alter Describe ClusterAction DescribeConfigs \
                          AlterConfigs IdempotentWrite CreateTokens DescribeTokens TwoPhaseCommit";

/// Its JSON is part of a stored key. Items are created in this order: without its tenant and its ACLs,
/// a user could do more than in the source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Item {
    Tenant(String),
    /// The mark that disables a user, who need not have a password.
    Disabled(String),
    /// Resource type, name and pattern type; principal, host, operation and permission.
    Acl((i8, String, i8), (String, String, i8, i8)),
    /// The entity and the quota's name.
    Quota(Vec<(String, Option<String>)>, String),
    User(String),
    /// The settings of a group, which may make it a queue or a push subscription.
    Group(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Tenant,
    Acl,
    Quota,
    User,
    Group,
}

/// `Debug` is left out, because values have secrets.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Value {
    pub(super) quota: f64,
    pub(super) credentials: Vec<ExportedCredential>,
    /// Ties a user to its queries and connectors.
    pub(crate) user_id: wire::Uuid,
    pub(super) settings: BTreeMap<String, String>,
}

pub(crate) type Items = BTreeMap<Item, Value>;

impl Value {
    /// The topics that a group's settings name as its input.
    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        let queued = self.settings.get(queue::TOPICS).into_iter().flat_map(|it| it.split(','));
        queued.map(str::trim).filter(|it| !it.is_empty()).chain(self.pushed_topic())
    }

    pub(crate) fn trimmed_topics(&self) -> impl Iterator<Item = &str> {
        let trims =
            self.settings.get(queue::TRIM).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
        self.topics().filter(move |_| trims)
    }

    pub(crate) fn dead_letter_topic(&self) -> Option<&str> {
        self.settings.get(queue::DEAD_LETTER_TOPIC).map(|it| it.trim()).filter(|it| !it.is_empty())
    }

    pub(crate) fn pushed_topic(&self) -> Option<&str> {
        self.settings
            .get("push.topic")
            .filter(|_| self.settings.contains_key("push.url"))
            .map(|it| it.trim())
    }
}

impl Item {
    /// The ACL that keeps producers from a topic of Apache Kafka.
    pub(crate) fn fence(topic: &str) -> Self {
        Item::Acl((TOPIC, topic.to_owned(), LITERAL), ("User:*".into(), "*".into(), WRITE, DENY))
    }

    pub(crate) fn key(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    pub(crate) fn of_keys(keys: &BTreeSet<String>) -> BTreeSet<Self> {
        keys.iter().filter_map(|key| serde_json::from_str(key).ok()).collect()
    }

    pub(crate) fn kind(&self) -> Kind {
        match self {
            Item::Tenant(_) => Kind::Tenant,
            Item::Acl(..) => Kind::Acl,
            Item::Quota(..) => Kind::Quota,
            Item::User(_) | Item::Disabled(_) => Kind::User,
            Item::Group(_) => Kind::Group,
        }
    }

    pub(crate) fn denies(&self) -> bool {
        matches!(self, Self::Acl(_, (.., DENY)) | Self::Disabled(_))
    }

    /// The principal of an ACL or a user. That of a role binding, `ROLE@User:NAME`, is its holder.
    pub(super) fn principal(&self) -> Option<String> {
        match self {
            Item::Acl(_, (principal, ..)) => {
                let bound = principal.split_once('@').filter(|(role, _)| !role.contains(':'));
                Some(bound.map_or(principal.as_str(), |(_, holder)| holder).to_owned())
            }
            Item::User(name) | Item::Disabled(name) => Some(format!("User:{name}")),
            _ => None,
        }
    }

    /// The tenant that a user or an ACL belongs to, if the source has such a tenant.
    pub(crate) fn tenant(&self) -> Option<Item> {
        Some(Item::Tenant(self.principal()?.split_once(':')?.1.split_once('/')?.0.to_owned()))
    }

    /// Whether this is an ACL that applies to the resource.
    pub(super) fn covers(&self, resource_type: i8, resource: &str) -> bool {
        let Item::Acl((kind, name, pattern_type), _) = self else { return false };
        *kind == resource_type && covers(*pattern_type, name, resource)
    }

    /// Whether both are ACLs, and some resource matches the patterns of both.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let (Self::Acl(one, _), Self::Acl(two, _)) = (self, other) else { return false };
        self.covers(two.0, &two.1) || other.covers(one.0, &one.1)
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |words: &'static str, code: i8| {
            (2..).zip(words.split(' ')).find(|it| it.0 == code).map_or("Unknown", |it| it.1)
        };
        match self {
            Item::Tenant(name) => write!(f, "tenant {name}"),
            Item::User(name) => write!(f, "the password of user {name}"),
            Item::Disabled(name) => write!(f, "the mark that disables user {name}"),
            Item::Group(id) => write!(f, "the settings of group or queue {id}"),
            Item::Acl((kind, name, pattern_type), (principal, host, operation, _)) => {
                let permission = if self.denies() { "DENY" } else { "ALLOW" };
                let (operation, kind) = (word(OPERATIONS, *operation), word(RESOURCES, *kind));
                let rest = if *pattern_type == PREFIXED { "*" } else { "" };
                write!(f, "the ACL {permission} {principal} {operation} on {kind}:{name}{rest}")?;
                if host == "*" { Ok(()) } else { write!(f, " from {host}") }
            }
            Item::Quota(entity, key) => {
                write!(f, "the quota {key} of")?;
                entity.iter().try_for_each(|(kind, name)| {
                    write!(f, " {kind} {}", name.as_deref().unwrap_or("<default>"))
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_overlap_if_a_resource_matches_both() {
        let acl = |resource_type, name: &str| {
            let (name, pattern_type) = name.strip_suffix("..").map_or((name, 3), |it| (it, 4));
            Item::Acl((resource_type, name.to_owned(), pattern_type), Default::default())
        };
        for (one, other, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("*", "b..", true),
            ("a..", "ab", true),
            ("ab..", "a", false),
            ("ab..", "a..", true),
            ("acme...", "other...", false),
        ] {
            assert_eq!(acl(2, one).overlaps(&acl(2, other)), expected, "{one} {other}");
            assert_eq!(acl(2, other).overlaps(&acl(2, one)), expected, "{other} {one}");
        }
        assert!(!acl(2, "*").overlaps(&acl(3, "*")));
    }
}
