//! Roles, stored as ordinary ACLs so that they need no state of their own.
//!
//! A binding of a predefined role is the role's ACLs with the role in the type of their principal:
//! `DeveloperRead@Group:billing`. So revoking one role leaves the permissions of another, and the
//! ACL that decides names its role. A custom role is the principal `Role:name`; its members are
//! those with the ACL that allows Read on the resource of type User named `Role:name`.

mod assignment;
mod predefined;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use metadata::Acl;
use wire::Str;
use wire::acl::{ALLOW, CLUSTER, GROUP, LITERAL, PREFIXED, READ, TOPIC, TRANSACTIONAL_ID, USER};

use crate::groups::Groups;
use crate::resource::Resource;
use crate::rules::WILDCARD;
use crate::service_resource::ServiceResource;

pub use assignment::RoleAssignment;
pub use predefined::ROLES;

/// The type of principal that a custom role is.
pub(crate) const CUSTOM: &str = "Role";

/// A predefined role, with the name that it has in Confluent Platform.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Role {
    pub name: &'static str,
    pub summary: &'static str,
    /// Whether it is granted on the cluster rather than on resources.
    pub is_cluster_wide: bool,
    /// The operations by resource type.
    operations: &'static [(i8, &'static [i8])],
    on_services: &'static [(ServiceResource, &'static [i8])],
}

/// Why a role cannot be granted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RoleError {
    #[error("unknown role {0}; the predefined roles are {all}", all = names())]
    Unknown(String),
    #[error("AuditAdmin is not supported: the audit log is configured in each node's own file")]
    AuditAdmin,
    #[error("{0:?} is not a valid principal here; expected {1}")]
    Principal(String, &'static str),
    #[error("{0} applies to the whole cluster, so it takes no resources")]
    TakesNoResources(&'static str),
    #[error("{0} needs resources, such as a prefix, a topic, a subject or a connector")]
    NeedsResources(&'static str),
    #[error("{0} has no permissions on this type of resource")]
    NoPermissions(&'static str),
    #[error("{0:?} is not a valid name or prefix; it must not be empty or contain * ? or ,")]
    Name(String),
    #[error("{0} is a predefined role, which is granted and has no members")]
    Predefined(&'static str),
}

fn names() -> String {
    ROLES.each_ref().map(|role| role.name).join(", ")
}

impl Role {
    /// Finds a role, whatever the case of its name.
    ///
    /// # Errors
    /// There is none.
    pub fn named(name: &str) -> Result<&'static Self, RoleError> {
        ROLES.iter().find(|role| role.name.eq_ignore_ascii_case(name)).ok_or_else(|| {
            if name.eq_ignore_ascii_case("AuditAdmin") {
                RoleError::AuditAdmin
            } else {
                RoleError::Unknown(name.to_owned())
            }
        })
    }

    /// Splits the principal of an ACL into the role that it is a part of, and whom it is for.
    pub fn split(principal: &str) -> (Option<&'static Self>, &str) {
        let bound = principal.split_once('@').and_then(|(name, rest)| {
            Some((Some(ROLES.iter().find(|role| role.name == name)?), rest))
        });
        bound.unwrap_or((None, principal))
    }
}

/// What a role is granted on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    Cluster,
    /// The topics, consumer groups and transactional IDs that start with it.
    Prefix(String),
    /// `*` is all of them, also below.
    Topic(String),
    Group(String),
    TransactionalId(String),
    /// A name, or a prefix followed by `*`.
    Service(ServiceResource, String),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Prefix(prefix) => write!(f, "prefix:{prefix}"),
            Self::Topic(name) => write!(f, "topic:{name}"),
            Self::Group(name) => write!(f, "group:{name}"),
            Self::TransactionalId(name) => write!(f, "transactional-id:{name}"),
            Self::Service(kind, name) => write!(f, "{}:{name}", kind.word()),
        }
    }
}

impl FromStr for Scope {
    type Err = RoleError;

    /// Reads what `Display` writes.
    fn from_str(text: &str) -> Result<Self, RoleError> {
        Ok(match text.split_once(':') {
            None if text == "cluster" => Self::Cluster,
            Some(("prefix", name)) => Self::Prefix(name.to_owned()),
            Some(("topic", name)) => Self::Topic(name.to_owned()),
            Some(("group", name)) => Self::Group(name.to_owned()),
            Some(("transactional-id", name)) => Self::TransactionalId(name.to_owned()),
            other => {
                let (word, name) = other.unwrap_or_default();
                let kind = ServiceResource::ALL.into_iter().find(|kind| kind.word() == word);
                Self::Service(
                    kind.ok_or_else(|| RoleError::Name(text.to_owned()))?,
                    name.to_owned(),
                )
            }
        })
    }
}

/// A predefined role that somebody has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoleBinding {
    /// A user, a group or a custom role.
    pub principal: String,
    pub role: &'static Role,
    pub scope: Scope,
}

impl RoleBinding {
    /// # Errors
    /// The parts are invalid, or do not fit together.
    pub fn new(role: &'static Role, principal: &str, scope: Scope) -> Result<Self, RoleError> {
        check_principal(principal, true)?;
        match (&scope, role.is_cluster_wide) {
            (Scope::Cluster, true) => {}
            (Scope::Cluster, false) => return Err(RoleError::NeedsResources(role.name)),
            (_, true) => return Err(RoleError::TakesNoResources(role.name)),
            // A pattern of service accounts could match an administrator.
            (Scope::Prefix(name) | Scope::Service(ServiceResource::ServiceAccount, name), _) => {
                check_name(name)?
            }
            (Scope::Service(_, name), _) if name == WILDCARD => {}
            (Scope::Service(_, name), _) => check_name(name.strip_suffix('*').unwrap_or(name))?,
            (Scope::Topic(name) | Scope::Group(name) | Scope::TransactionalId(name), _) => {
                if name != WILDCARD {
                    check_name(name)?;
                }
            }
        }
        let binding = Self { principal: principal.to_owned(), role, scope };
        if binding.acls().is_empty() {
            return Err(RoleError::NoPermissions(role.name));
        }
        Ok(binding)
    }

    /// The ACLs that it consists of.
    pub fn acls(&self) -> Vec<Acl> {
        let principal = format!("{}@{}", self.role.name, self.principal);
        if let Scope::Service(kind, name) = &self.scope {
            let (name, pattern_type) = name
                .strip_suffix('*')
                .map_or((name.as_str(), LITERAL), |prefix| (prefix, PREFIXED));
            let name = kind.acl_name(name);
            let operations =
                self.role.on_services.iter().filter(|it| it.0 == *kind).flat_map(|it| it.1);
            return operations
                .map(|it| allow(&principal, *it, (USER, &name, pattern_type)))
                .collect();
        }
        let mut acls = Vec::new();
        for &(resource_type, operations) in self.role.operations {
            let (name, pattern_type) = match (&self.scope, resource_type) {
                (Scope::Cluster, CLUSTER) => (Resource::CLUSTER_NAME, LITERAL),
                (Scope::Cluster, _) => (WILDCARD, LITERAL),
                (Scope::Prefix(prefix), _) => (prefix.as_str(), PREFIXED),
                (Scope::Topic(name), TOPIC)
                | (Scope::Group(name), GROUP)
                | (Scope::TransactionalId(name), TRANSACTIONAL_ID) => (name.as_str(), LITERAL),
                _ => continue,
            };
            let pattern = (resource_type, name, pattern_type);
            acls.extend(operations.iter().map(|operation| allow(&principal, *operation, pattern)));
        }
        acls
    }

    /// The binding that an ACL is a part of.
    pub fn of(acl: &Acl) -> Option<Self> {
        let (Some(role), principal) = Role::split(&acl.principal) else { return None };
        let name = acl.resource_name.to_string();
        let scope = match acl.resource_type {
            _ if role.is_cluster_wide => Scope::Cluster,
            USER => {
                let (kind, name) = ServiceResource::parse(&name)?;
                let rest = if acl.pattern_type == PREFIXED { WILDCARD } else { "" };
                Scope::Service(kind, format!("{name}{rest}"))
            }
            _ if acl.pattern_type == PREFIXED => Scope::Prefix(name),
            TOPIC => Scope::Topic(name),
            GROUP => Scope::Group(name),
            _ => Scope::TransactionalId(name),
        };
        let binding = Self { principal: principal.to_owned(), role, scope };
        binding.acls().contains(acl).then_some(binding)
    }

    /// The bindings among ACLs, each with whether all of its ACLs are there.
    pub fn all(acls: &[Acl]) -> Vec<(Self, bool)> {
        let mut parts = BTreeMap::<Self, BTreeSet<(i8, i8)>>::new();
        for (binding, acl) in acls.iter().filter_map(|acl| Some((Self::of(acl)?, acl))) {
            parts.entry(binding).or_default().insert((acl.resource_type, acl.operation));
        }
        let judged = |(binding, parts): (Self, BTreeSet<_>)| {
            let is_complete = binding.acls().len() == parts.len();
            (binding, is_complete)
        };
        parts.into_iter().map(judged).collect()
    }
}

/// A user or a group in a custom role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoleMember {
    /// The name of the role, without `Role:`.
    pub role: String,
    pub principal: String,
}

impl RoleMember {
    /// # Errors
    /// A name is invalid. Roles cannot be members of roles.
    pub fn new(role: &str, principal: &str) -> Result<Self, RoleError> {
        let role = custom_name(role).unwrap_or(role);
        if let Ok(predefined) = Role::named(role) {
            return Err(RoleError::Predefined(predefined.name));
        }
        check_name(role)?;
        check_principal(principal, false)?;
        Ok(Self { role: role.to_owned(), principal: principal.to_owned() })
    }

    /// The ACL that it is stored as.
    pub fn acl(&self) -> Acl {
        allow(&self.principal, READ, (USER, &format!("{CUSTOM}:{}", self.role), LITERAL))
    }

    /// The membership that an ACL stands for.
    pub fn of(acl: &Acl) -> Option<Self> {
        let role = custom_role(acl)?.to_owned();
        Some(Self { role, principal: acl.principal.to_string() })
    }
}

/// The custom role that an ACL makes its principal a member of.
pub(crate) fn custom_role(acl: &Acl) -> Option<&str> {
    let Acl { resource_type, pattern_type, operation, permission_type, .. } = *acl;
    let is_membership =
        (resource_type, pattern_type, operation, permission_type) == (USER, LITERAL, READ, ALLOW);
    custom_name(&acl.resource_name).filter(|_| is_membership)
}

fn custom_name(principal: &str) -> Option<&str> {
    principal.strip_prefix(CUSTOM)?.strip_prefix(':')
}

fn allow(principal: &str, operation: i8, pattern: (i8, &str, i8)) -> Acl {
    let (resource_type, name, pattern_type) = pattern;
    Acl {
        resource_type,
        resource_name: Str::copy_from(name),
        pattern_type,
        principal: Str::copy_from(principal),
        host: Str::from_static(WILDCARD),
        operation,
        permission_type: ALLOW,
    }
}

/// Wildcards and lists would be stored as they are, and match nothing.
fn check_name(name: &str) -> Result<(), RoleError> {
    if name.is_empty() || name.contains(['*', '?', ',']) {
        Err(RoleError::Name(name.to_owned()))
    } else {
        Ok(())
    }
}

fn check_principal(principal: &str, may_be_role: bool) -> Result<(), RoleError> {
    match principal.split_once(':') {
        Some((_, "") | (Groups::TYPE | CUSTOM, WILDCARD)) | None => {}
        Some(("User" | Groups::TYPE, _)) => return Ok(()),
        Some((CUSTOM, _)) if may_be_role => return Ok(()),
        Some(_) => {}
    }
    let expected =
        if may_be_role { "User:NAME, Group:NAME or Role:NAME" } else { "User:NAME or Group:NAME" };
    Err(RoleError::Principal(principal.to_owned(), expected))
}

#[cfg(test)]
mod tests;
