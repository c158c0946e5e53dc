//! `ottla who-can`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use client::Error as ClientError;
use kafka_tools::error::Error;
use security::{Decision, Principal, Role};
use wire::{ErrorCode, Str};

use super::super::Context;
use super::super::show::{Cell, Tint, titled_table};
use super::{ELSEWHERE, Question, Rights, groups_of, reason};

/// No user can have this name, so only rules for everybody are about it.
const NOBODY: &str = "\0";

/// Lists who may do something, and which rule says so.
pub(in super::super) async fn run(
    question: &Question,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let rights = Rights::read(context).await?;
    let mut rows = Vec::new();
    for principal in principals(&rights, context).await? {
        rows.extend(answers(&rights, question, &principal));
    }
    let is_empty = rows.is_empty();
    let columns =
        [("user", "principal"), ("from", "host"), ("may", "allowed"), ("because", "reason")];
    titled_table(context, &columns, rows)?;
    if is_empty {
        context.terminal.complain("no known principal is authorized");
    }
    if !rights.knows_settings {
        context.terminal.complain(
            "The brokers do not expose super.users or allow.everyone.if.no.acl.found, which may \
             authorize more principals.",
        );
    }
    Ok(())
}

/// Returns everybody with a rule or a password, and somebody who stands for all others.
async fn principals(rights: &Rights, context: &Context<'_>) -> Result<Vec<Principal>, Error> {
    let users = match context.admin.describe_scram(None).await {
        // Whoever may see ACLs need not be allowed to see users.
        Err(ClientError::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => Vec::new(),
        users => users?,
    };
    let users = users.into_iter().map(|(name, _)| format!("User:{name}"));
    let named = rights.acls.iter().map(|acl| Role::split(&acl.principal).1.to_owned());
    let super_users = rights.super_users.iter().map(Principal::to_string);
    let all: BTreeSet<String> = users.chain(named).chain(super_users).collect();
    let all = all.iter().filter(|name| *name != "User:*").filter_map(|name| name.parse().ok());
    let others = Principal::user(Str::from_static(NOBODY));
    Ok(std::iter::once(others).chain(all).collect())
}

/// Returns a row if it is allowed, and one for each host from which it is otherwise.
fn answers(rights: &Rights, question: &Question, principal: &Principal) -> Vec<Vec<Cell>> {
    let (operation, resource) = (question.operation, question.target.resource());
    let row = |host: &str, decision: &Decision<'_>| {
        let name = match &*principal.name {
            NOBODY => "User:*".to_owned(),
            _ => principal.to_string(),
        };
        let (may, tint) =
            if decision.is_allowed() { ("yes", Tint::Good) } else { ("no", Tint::Bad) };
        vec![
            Cell::Text(name),
            Cell::from(host),
            Cell::from(may).tinted(Some(tint)),
            Cell::Text(reason(decision)),
        ]
    };
    let groups = groups_of(principal, &[]);
    let usual = rights.decide((principal, &groups), operation, resource, ELSEWHERE);
    let mut rows = Vec::new();
    if usual.is_allowed() {
        rows.push(row("*", &usual));
    }
    let hosts: BTreeSet<IpAddr> =
        rights.acls.iter().filter_map(|acl| acl.host.parse().ok()).collect();
    for host in hosts {
        let decision = rights.decide((principal, &groups), operation, resource, host);
        if decision.is_allowed() != usual.is_allowed() {
            rows.push(row(&host.to_string(), &decision));
        }
    }
    rows
}
