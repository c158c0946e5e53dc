//! The decisions of Apache Kafka's StandardAuthorizer (kafka-semantics 184 to 187).

use std::collections::HashSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use metadata::Acl;
use wire::acl::{ALL, ALLOW, PREFIXED};

use crate::groups::Groups;
use crate::prefix_tree::PrefixTree;
use crate::principal::{InvalidPrincipal, Principal};
use crate::resource::{Operation, Resource};
use crate::rules::{AclRules, Rule, WILDCARD};

/// The settings that decisions depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    super_users: Vec<Principal>,
    allows_without_acls: bool,
}

/// A question: may this principal do this?
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    pub principal: &'a Principal,
    pub groups: &'a Groups,
    /// The address that the client connects from.
    pub host: IpAddr,
    pub operation: Operation,
    pub resource: Resource<'a>,
}

impl Asked<'_> {
    /// The host of a job that has no client. An ACL for one host can allow such a job, but not deny it.
    /// No TCP connection comes from this address.
    pub const NO_HOST: IpAddr = IpAddr::V4(Ipv4Addr::BROADCAST);
}

/// An answer, with the rule that it follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    SuperUser,
    /// `super.users` has the group with this name.
    SuperGroup(&'a str),
    /// An ACL allows or denies it.
    Acl(&'a Acl),
    /// The resource has no ACLs: `allow.everyone.if.no.acl.found` decides.
    WithoutAcls {
        allowed: bool,
    },
    /// The resource has ACLs, but none that allows it.
    NotAllowed,
    /// Only an ACL for all topics would allow it, and the topic holds secrets.
    SecretTopic,
}

impl Decision<'_> {
    pub fn is_allowed(&self) -> bool {
        match self {
            Self::SuperUser | Self::SuperGroup(_) => true,
            Self::Acl(acl) => acl.permission_type == ALLOW,
            Self::WithoutAcls { allowed } => *allowed,
            Self::NotAllowed | Self::SecretTopic => false,
        }
    }
}

impl fmt::Display for Decision<'_> {
    /// Writes the rule as Apache Kafka's audit log does, except for the fields of an ACL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => f.write_str("SuperUser"),
            Self::SuperGroup(name) => write!(f, "SuperUser(principal=Group:{name})"),
            Self::Acl(acl) => {
                let Acl { principal, host, resource_name, .. } = acl;
                let pattern = if acl.pattern_type == PREFIXED { "PREFIXED" } else { "LITERAL" };
                let permission = if acl.permission_type == ALLOW { "ALLOW" } else { "DENY" };
                write!(
                    f,
                    "MatchingAcl(principal={principal}, host={host}, resourceName={resource_name}, \
                     patternType={pattern}, permissionType={permission})"
                )
            }
            Self::WithoutAcls { allowed: true } => f.write_str("DefaultAllow"),
            Self::WithoutAcls { allowed: false } | Self::NotAllowed => f.write_str("DefaultDeny"),
            Self::SecretTopic => f.write_str("SecretTopic"),
        }
    }
}

impl Authorizer {
    /// Reads `super.users`, a list of principals with semicolons between them.
    ///
    /// # Errors
    /// One of them is not `type:name`.
    pub fn new(super_users: &str, allows_without_acls: bool) -> Result<Self, InvalidPrincipal> {
        let users = super_users.split(';').map(str::trim).filter(|user| !user.is_empty());
        let super_users = users.map(str::parse).collect::<Result<_, _>>()?;
        Ok(Self { super_users, allows_without_acls })
    }

    pub fn allows_without_acls(&self) -> bool {
        self.allows_without_acls
    }

    /// Decides by the ACLs. One that denies wins over all that allow.
    pub fn decide<'a>(&self, rules: &'a AclRules, asked: &Asked<'a>) -> Decision<'a> {
        if self.super_users.contains(asked.principal) {
            return Decision::SuperUser;
        }
        let mut super_groups = self.super_users.iter().filter(|it| it.kind == Groups::TYPE);
        let own = |group: &Principal| asked.groups.names().iter().find(|name| **name == group.name);
        if let Some(name) = super_groups.find_map(own) {
            return Decision::SuperGroup(name);
        }
        if asked.resource == Resource::AnyTopic {
            return self.decide_for_any(rules, asked);
        }
        let client = rules.client(asked.principal, asked.groups, asked.host);
        let (mut has_acls, mut allowing) = (false, None);
        let mut reaches_secrets = false;
        for pattern in rules.of(asked.resource.type_code(), asked.resource.name()) {
            has_acls = true;
            for Rule { acl, .. } in pattern.of(&client) {
                if !is_about(acl, asked.operation) {
                    continue;
                }
                if acl.permission_type != ALLOW {
                    return Decision::Acl(acl);
                }
                allowing.get_or_insert(&**acl);
                reaches_secrets |= !is_wildcard(acl) || rules.secret_readers.includes(acl);
            }
        }
        match allowing {
            Some(_) if !reaches_secrets && self.withholds(rules, asked) => Decision::SecretTopic,
            Some(acl) => Decision::Acl(acl),
            None if has_acls => Decision::NotAllowed,
            None => Decision::WithoutAcls { allowed: self.allows_without_acls },
        }
    }

    /// Whether the wildcard leaves this out. With Alter on the cluster a user could grant itself the
    /// permission, and with ClusterAction it could fetch as a follower.
    fn withholds(&self, rules: &AclRules, asked: &Asked<'_>) -> bool {
        let Resource::Topic(topic) = asked.resource else { return false };
        let on_cluster = |operation| {
            let asked = Asked { operation, resource: Resource::Cluster, ..*asked };
            self.decide(rules, &asked).is_allowed()
        };
        matches!(asked.operation, Operation::Read | Operation::Write)
            && rules.secret_topics.holds_secrets(topic)
            && ![Operation::Alter, Operation::ClusterAction].into_iter().any(on_cluster)
    }

    /// Decides whether there can be a resource of the type for which it is allowed. As in Apache
    /// Kafka, an operation is not implied by others here.
    fn decide_for_any<'a>(&self, rules: &'a AclRules, asked: &Asked<'a>) -> Decision<'a> {
        let any_name = Asked { resource: Resource::Topic("hardcode"), ..*asked };
        let decision = self.decide(rules, &any_name);
        if decision.is_allowed() {
            return decision;
        }
        let mut allowing = Vec::new();
        let mut denied = HashSet::new();
        let mut denied_prefixes = PrefixTree::<()>::default();
        let client = rules.client(asked.principal, asked.groups, asked.host);
        for pattern in rules.of_type(asked.resource.type_code()) {
            for Rule { acl, .. } in pattern.of(&client) {
                let is_prefix = acl.pattern_type == PREFIXED;
                match acl.permission_type {
                    _ if acl.operation != ALL && acl.operation != asked.operation.code() => {}
                    ALLOW => allowing.push(&**acl),
                    _ if is_prefix => _ = denied_prefixes.get_or_insert_default(&acl.resource_name),
                    _ if acl.resource_name == *WILDCARD => return Decision::Acl(acl),
                    _ => _ = denied.insert(&*acl.resource_name),
                }
            }
        }
        let is_denied = |acl: &Acl| {
            let name = &*acl.resource_name;
            acl.pattern_type != PREFIXED && denied.contains(name)
                || denied_prefixes.prefixes_of(name).next().is_some()
        };
        let found = allowing.into_iter().find(|acl| is_wildcard(acl) || !is_denied(acl));
        found.map_or(Decision::NotAllowed, Decision::Acl)
    }
}

fn is_wildcard(acl: &Acl) -> bool {
    acl.pattern_type != PREFIXED && acl.resource_name == *WILDCARD
}

/// Whether an ACL is about an operation. One that allows reading or changing something also allows
/// describing it; one that denies it does not.
fn is_about(acl: &Acl, operation: Operation) -> bool {
    use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let is = |operations: &[Operation]| operations.iter().any(|it| it.code() == acl.operation);
    let implied = || match operation {
        Describe => is(&[Read, Write, Delete, Alter]),
        DescribeConfigs => is(&[AlterConfigs]),
        _ => false,
    };
    acl.operation == ALL
        || acl.operation == operation.code()
        || acl.permission_type == ALLOW && implied()
}

#[cfg(test)]
mod tests;
