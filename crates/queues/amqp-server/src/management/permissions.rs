//! A user's permissions in a virtual host, which are its ACLs on that host's topics and groups.
//!
//! Nothing else is stored, so a response shows ACLs whichever tool has made them. Without an
//! authorizer everybody has all permissions: granting them succeeds, and restricting them fails.

use std::collections::BTreeSet;

use amqp_core::names;
use amqp_core::permissions::{self, Scope};
use client_core::{AclRule, ErrorCode, ResourcePattern, Str};
use serde_json::{Value as Json, json};
use web::Response;
use wire::acl::{ALL, ALLOW, GROUP, LITERAL, PREFIXED, TOPIC};

use super::caller::Privilege;
use super::{Call, Failure, Result, body_with, lists, saved, users};
use crate::account::Operation;
use crate::error::is_code;

/// The most names and prefixes in one pattern.
const SCOPES_MAX: usize = 100;

type Acl = (ResourcePattern, AclRule);

/// One of RabbitMQ's three permissions.
struct Kind {
    name: &'static str,
    /// Resource types with an operation. The first shows that a user has the permission.
    grants: &'static [(i8, Operation)],
}

const KINDS: [Kind; 3] = [
    Kind { name: "configure", grants: &[(TOPIC, Operation::Create), (TOPIC, Operation::Delete)] },
    Kind { name: "write", grants: &[(TOPIC, Operation::Write)] },
    Kind { name: "read", grants: &[(TOPIC, Operation::Read), (GROUP, Operation::Read)] },
];

/// Returns all ACLs, or `None` without an authorizer.
pub(super) async fn acls(call: &Call) -> Result<Option<Vec<Acl>>> {
    match call.account.admin.describe_acls(None).await {
        Err(error) if is_code(&error, ErrorCode::SecurityDisabled) => Ok(None),
        described => Ok(Some(described?)),
    }
}

/// A user in a virtual host.
struct Subject {
    user: Str,
    vhost: Str,
    /// What the names of the virtual host's topics begin with, as the caller sees them.
    prefix: Str,
}

impl Subject {
    fn new(call: &Call, vhost: &Str, user: &str) -> Self {
        let prefix = call.account.name(&names::prefix(vhost));
        Self { user: Str::copy_from(user), vhost: vhost.clone(), prefix }
    }

    fn of_path(call: &Call) -> Result<Self> {
        Ok(Self::new(call, &call.host(call.argument(0))?, &users::named(call, 1)?))
    }

    /// Returns what an ACL allows this user in the virtual host, if anything.
    fn scope(&self, acl: &Acl) -> Option<Scope> {
        let (resource, rule) = acl;
        let is_own = rule.principal.strip_prefix("User:") == Some(&*self.user);
        if !is_own || rule.permission != ALLOW || ![TOPIC, GROUP].contains(&resource.resource_type)
        {
            return None;
        }
        let is_prefix = resource.pattern_type == PREFIXED;
        match resource.name.strip_prefix(&*self.prefix) {
            Some(name) => Some(Scope { name: name.to_owned(), is_prefix }),
            None => resource.covers_prefix(&self.prefix).then_some(Scope::ALL),
        }
    }

    fn row(&self, call: &Call, acls: Option<&[Acl]>) -> Json {
        let mut row = json!({"user": &*self.user});
        for Kind { name, grants } in KINDS {
            let (resource_type, operation) = grants[0];
            let shows = |(resource, rule): &&Acl| {
                resource.resource_type == resource_type
                    && [operation as i8, ALL].contains(&rule.operation)
            };
            let scopes = match acls {
                Some(acls) => acls.iter().filter(shows).filter_map(|it| self.scope(it)).collect(),
                None => BTreeSet::from([Scope::ALL]),
            };
            row[name] = permissions::pattern(&scopes).into();
        }
        call.in_host(&self.vhost, row)
    }

    fn acl(&self, scope: &Scope, resource_type: i8, operation: Operation) -> Acl {
        let resource = ResourcePattern {
            resource_type,
            name: format!("{}{}", self.prefix, scope.name).into(),
            pattern_type: if scope.is_prefix { PREFIXED } else { LITERAL },
        };
        let rule = AclRule {
            principal: format!("User:{}", self.user).into(),
            host: "*".into(),
            operation: operation as i8,
            permission: ALLOW,
        };
        (resource, rule)
    }

    /// Returns the ACLs for a request's patterns, and whether they allow everything.
    fn wanted(&self, body: &Json) -> Result<(BTreeSet<Acl>, bool)> {
        let mut acls = BTreeSet::new();
        let mut is_everything = true;
        for Kind { name, grants } in KINDS {
            let scopes = body[name].as_str().and_then(permissions::parse);
            let scopes = scopes.filter(|it| it.len() <= SCOPES_MAX).ok_or_else(|| {
                Failure::invalid(format!(
                    "{name}: {} cannot be expressed as ACLs; use \"\", .*, ^prefix.* or ^name$, or \
                     up to {SCOPES_MAX} of them joined by |",
                    body[name]
                ))
            })?;
            is_everything &= scopes.contains(&Scope::ALL);
            for scope in &scopes {
                acls.extend(
                    grants
                        .iter()
                        .map(|&(resource, operation)| self.acl(scope, resource, operation)),
                );
            }
        }
        Ok((acls, is_everything))
    }

    fn is_inside(&self, acl: &Acl) -> bool {
        let (resource, _) = acl;
        resource.name.starts_with(&*self.prefix)
    }

    /// The ACLs that are about this virtual host only.
    fn own(&self, acls: Vec<Acl>) -> BTreeSet<Acl> {
        let is_own = |acl: &Acl| self.is_inside(acl) && self.scope(acl).is_some();
        acls.into_iter().filter(is_own).collect()
    }

    /// Fails if the user would keep access that the request is to take away.
    fn check_restriction(&self, call: &Call, acls: &[Acl]) -> Result<()> {
        if !call.has_login {
            return Err(Failure::invalid(
                "permissions cannot be restricted, because AMQP clients of this node need no \
                 login; give it a SASL listener",
            ));
        }
        let is_wider = |acl: &&Acl| {
            let (_, rule) = acl;
            let is_described = rule.operation == Operation::Describe as i8;
            !is_described && !self.is_inside(acl) && self.scope(acl).is_some()
        };
        let Some((resource, _)) = acls.iter().find(is_wider) else { return Ok(()) };
        Err(Failure::invalid(format!(
            "the ACL of {} on {} covers more than this vhost; remove it first",
            self.user, resource.name
        )))
    }

    /// Returns whether the user had no ACLs here. New ones come first, so that access which is to
    /// stay is never interrupted.
    async fn replace(&self, call: &Call, acls: Vec<Acl>, wanted: &BTreeSet<Acl>) -> Result<bool> {
        let admin = &call.account.admin;
        let present = self.own(acls);
        if !wanted.is_empty() {
            admin.create_all_acls(&Vec::from_iter(wanted.iter().cloned())).await?;
        }
        let surplus = Vec::from_iter(present.difference(wanted).cloned());
        if !surplus.is_empty() {
            admin.delete_all_acls(&surplus).await?;
        }
        let is_shown =
            || async { Ok(self::acls(call).await?.is_some_and(|it| self.own(it) == *wanted)) };
        call.await_change(is_shown).await;
        Ok(present.is_empty())
    }
}

fn not_enforced() -> Failure {
    Failure::invalid(
        "permissions cannot be restricted, because the cluster has no authorizer; grant .* or set \
         authorizer.class.name",
    )
}

async fn rows(call: &Call, vhost: Option<&String>, user: Option<Str>) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let acls = acls(call).await?;
    let users: BTreeSet<Str> = match (user, &acls) {
        (Some(user), _) => [user].into(),
        (None, Some(acls)) => {
            let names = acls.iter().filter_map(|(_, rule)| rule.principal.strip_prefix("User:"));
            names.map(Str::copy_from).collect()
        }
        (None, None) => {
            let users = call.account.admin.describe_scram(None).await?;
            users.into_iter().map(|(name, _)| name).collect()
        }
    };
    let mut rows = Vec::new();
    for vhost in call.hosts(vhost)? {
        let subjects = users.iter().map(|user| Subject::new(call, &vhost, user));
        let all = subjects.map(|subject| subject.row(call, acls.as_deref()));
        rows.extend(all.filter(|row| KINDS.iter().any(|kind| row[kind.name] != "")));
    }
    lists::list(call, rows)
}

pub(super) async fn list(call: Call) -> Result<Response> {
    rows(&call, call.arguments.first(), None).await
}

pub(super) async fn of_user(call: Call) -> Result<Response> {
    rows(&call, None, Some(users::named(&call, 0)?)).await
}

/// Any user can connect to any virtual host, so one without ACLs has three empty patterns.
pub(super) async fn show(call: Call) -> Result<Response> {
    call.require(Privilege::Describe).await?;
    let subject = Subject::of_path(&call)?;
    let acls = acls(&call).await?;
    lists::one(&call, Some(subject.row(&call, acls.as_deref())))
}

pub(super) async fn set(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let subject = Subject::of_path(&call)?;
    let (wanted, is_everything) = subject.wanted(&body_with(&call, json!({}))?)?;
    let Some(acls) = acls(&call).await? else {
        return if is_everything { saved(false) } else { Err(not_enforced()) };
    };
    if !is_everything {
        subject.check_restriction(&call, &acls)?;
    }
    saved(subject.replace(&call, acls, &wanted).await?)
}

/// Without an authorizer no grant was stored, so there is none to find. Tools that clean up accept
/// that.
pub(super) async fn delete(call: Call) -> Result<Response> {
    call.require(Privilege::Alter).await?;
    let subject = Subject::of_path(&call)?;
    let acls = acls(&call).await?.ok_or_else(Failure::missing)?;
    if call.has_login {
        subject.check_restriction(&call, &acls)?;
    }
    if subject.replace(&call, acls, &BTreeSet::new()).await? {
        return Err(Failure::missing());
    }
    Ok(Response::empty())
}
