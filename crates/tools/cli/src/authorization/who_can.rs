//! `ottla who-can`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use client_core::Error as ClientError;
use kafka_tools::error::Error;
use metadata::Cidr;
use security::{Decision, Principal, Role};
use wire::{ErrorCode, Str};

use super::super::Context;
use super::super::show::{Cell, Tint, titled_table};
use super::{ELSEWHERE, Question, Rights, Tenants, groups_of, reason};

/// No user can have this name, so only rules for everybody are about it.
const NOBODY: &str = "\0";

/// Lists who may do something, and which rule says so.
pub(in super::super) async fn run(
    question: &Question,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let rights = Rights::read(context).await?;
    let (tenants, users) = (Tenants::read(context).await?, users(context).await?);
    let mut rows = Vec::new();
    for principal in principals(&rights, &users) {
        if tenants.of(&principal).is_none() {
            rows.extend(answers(&rights, question, &principal, None));
        }
    }
    if let Some((name, target)) = question.target.in_tenant()
        && let Some(tenant) = tenants.get(name)
    {
        let (rights, question) =
            (rights.inside(tenant)?, Question { operation: question.operation, target });
        let own = users.iter().filter_map(|user| tenants.of(user));
        let own: Vec<_> = own.filter(|(of, _)| of.name == name).map(|(_, user)| user).collect();
        for principal in principals(&rights, &own) {
            rows.extend(answers(&rights, &question, &principal, Some(name)));
        }
        if tenant.state != "active" {
            let state = &tenant.state;
            context
                .terminal
                .print_error(format!("tenant {name} is {state}: its users cannot log in"));
        }
    }
    let is_empty = rows.is_empty();
    let columns =
        [("user", "principal"), ("from", "host"), ("may", "allowed"), ("because", "reason")];
    titled_table(context, &columns, rows)?;
    if is_empty {
        context.terminal.print_error("no known principal is authorized");
    }
    if !rights.knows_settings {
        context.terminal.print_error(
            "The brokers do not expose super.users or allow.everyone.if.no.acl.found, which may \
             authorize more principals.",
        );
    }
    Ok(())
}

/// Returns everybody with a password.
async fn users(context: &Context<'_>) -> Result<Vec<Principal>, Error> {
    let users = match context.admin.describe_scram(None).await {
        // Whoever may see ACLs need not be allowed to see users.
        Err(ClientError::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => Vec::new(),
        users => users?,
    };
    Ok(users.into_iter().map(|(name, _)| Principal::user(name)).collect())
}

/// Returns these users, everybody with a rule, and somebody who stands for all others.
fn principals(rights: &Rights, users: &[Principal]) -> Vec<Principal> {
    let users = users.iter().map(Principal::to_string);
    let named = rights.acls.iter().map(|acl| Role::split(&acl.principal).1.to_owned());
    let super_users = rights.super_users.iter().map(Principal::to_string);
    let all: BTreeSet<String> = users.chain(named).chain(super_users).collect();
    let all = all.iter().filter(|name| *name != "User:*").filter_map(|name| name.parse().ok());
    let others = Principal::user(Str::from_static(NOBODY));
    std::iter::once(others).chain(all).collect()
}

/// Returns a row if it is allowed, and one for each host from which it is otherwise.
fn answers(
    rights: &Rights,
    question: &Question,
    principal: &Principal,
    tenant: Option<&str>,
) -> Vec<Vec<Cell>> {
    let (operation, resource) = (question.operation, question.target.resource());
    let row = |host: &str, decision: &Decision<'_>| {
        let (kind, name) = (&principal.kind, principal.name.replace(NOBODY, "*"));
        let (name, reason) = match (tenant, reason(decision)) {
            (Some(tenant), reason) => {
                (format!("{kind}:{tenant}/{name}"), format!("in tenant {tenant}, {reason}"))
            }
            (None, reason) => (format!("{kind}:{name}"), reason),
        };
        let (may, tint) =
            if decision.is_allowed() { ("yes", Tint::Good) } else { ("no", Tint::Bad) };
        vec![
            Cell::Text(name),
            Cell::from(host),
            Cell::from(may).tinted(Some(tint)),
            Cell::Text(reason),
        ]
    };
    let groups = groups_of(principal, &[]);
    let usual = rights.decide((principal, &groups), operation, resource, ELSEWHERE);
    let mut rows = Vec::new();
    if usual.is_allowed() {
        rows.push(row("*", &usual));
    }
    let hosts: BTreeSet<&str> = rights.acls.iter().map(|acl| acl.host.as_str()).collect();
    let ranges: Vec<Cidr> = hosts.iter().filter_map(|host| host.parse().ok()).collect();
    for host in hosts {
        let range = || host.parse().ok().map(Cidr::address);
        let Some(address) = host.parse::<IpAddr>().ok().or_else(range) else { continue };
        let decision = rights.decide((principal, &groups), operation, resource, address);
        // Within a range that has a row, the usual decision is an exception too.
        let differs = |address| {
            rights.decide((principal, &groups), operation, resource, address).is_allowed()
                != usual.is_allowed()
        };
        let in_listed_range = |range: &Cidr| range.contains(address) && differs(range.address());
        if differs(address) || ranges.iter().any(in_listed_range) {
            rows.push(row(host, &decision));
        }
    }
    rows
}
