//! Shows and changes who may do what: access rules, users with passwords, and quotas.

use std::collections::BTreeMap;

use client_core::{AclRule, QuotaOp, ResourcePattern};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use web::Response;
use wire::{ErrorCode, Str};

use super::paging::{Key, Listing, Pager, field, text};
use crate::api::authorization::{Right, has};
use crate::call::Call;
use crate::error::Error;

/// Kafka's names by their numbers.
const RESOURCES: [(i8, &str); 6] = [
    (2, "topic"),
    (3, "group"),
    (4, "cluster"),
    (5, "transactional id"),
    (6, "delegation token"),
    (7, "user"),
];
const OPERATIONS: [(i8, &str); 14] = [
    (2, "all"),
    (3, "read"),
    (4, "write"),
    (5, "create"),
    (6, "delete"),
    (7, "alter"),
    (8, "describe"),
    (9, "cluster action"),
    (10, "describe configs"),
    (11, "alter configs"),
    (12, "idempotent write"),
    (13, "create tokens"),
    (14, "describe tokens"),
    (15, "two phase commit"),
];
const PERMISSIONS: [(i8, &str); 2] = [(2, "deny"), (3, "allow")];
const PATTERNS: [(i8, &str); 2] = [(3, "literal"), (4, "prefixed")];
const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];

fn name(table: &[(i8, &'static str)], code: i8) -> &'static str {
    table.iter().find(|(known, _)| *known == code).map_or("unknown", |(_, name)| name)
}

fn code(table: &[(i8, &'static str)], name: &str) -> Result<i8, Error> {
    let found = table.iter().find(|(_, known)| *known == name).map(|(code, _)| *code);
    found.ok_or_else(|| {
        let all: Vec<&str> = table.iter().map(|(_, name)| *name).collect();
        Error::bad_request(format!("'{name}' is not one of {}", all.join(", ")))
    })
}

/// An access rule in words.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    principal: String,
    permission: String,
    operation: String,
    resource: String,
    name: String,
    pattern: String,
    host: String,
}

impl Rule {
    fn of(pattern: &ResourcePattern, rule: &AclRule) -> Self {
        Self {
            principal: rule.principal.to_string(),
            permission: name(&PERMISSIONS, rule.permission).to_owned(),
            operation: name(&OPERATIONS, rule.operation).to_owned(),
            resource: name(&RESOURCES, pattern.resource_type).to_owned(),
            name: pattern.name.to_string(),
            pattern: name(&PATTERNS, pattern.pattern_type).to_owned(),
            host: rule.host.to_string(),
        }
    }

    fn covers_topic(&self, topic: &str) -> bool {
        let is_match = match self.pattern.as_str() {
            "prefixed" => topic.starts_with(&self.name),
            _ => self.name == "*" || self.name == topic,
        };
        self.resource == "topic" && is_match
    }

    fn read(&self) -> Result<(ResourcePattern, AclRule), Error> {
        let pattern = ResourcePattern {
            resource_type: code(&RESOURCES, &self.resource)?,
            name: Str::copy_from(&self.name),
            pattern_type: code(&PATTERNS, &self.pattern)?,
        };
        let rule = AclRule {
            principal: Str::copy_from(&self.principal),
            host: Str::copy_from(&self.host),
            operation: code(&OPERATIONS, &self.operation)?,
            permission: code(&PERMISSIONS, &self.permission)?,
        };
        Ok((pattern, rule))
    }
}

const RULES: Listing<Rule> = Listing {
    name: "rules",
    sorts: &[
        ("principal", |it| it.principal.as_str().into()),
        ("permission", |it| it.permission.as_str().into()),
        ("operation", |it| it.operation.as_str().into()),
        ("resource", |it| it.resource.as_str().into()),
        ("name", |it| it.name.as_str().into()),
        ("host", |it| it.host.as_str().into()),
    ],
    texts: |it, add| {
        let Rule { principal, permission, operation, resource, name, pattern, host } = it;
        for text in [principal, permission, operation, resource, name, pattern, host] {
            add(text);
        }
    },
    tie: Rule::cmp,
};

const ROLES: Listing<Value> = Listing {
    name: "roles",
    sorts: &[
        ("principal", |it| field(it, "principal")),
        ("role", |it| field(it, "role")),
        ("scope", |it| field(it, "scope")),
    ],
    texts: |it, add| assignment(it).into_iter().for_each(add),
    tie: |a, b| assignment(a).cmp(&assignment(b)),
};

fn assignment(row: &Value) -> [&str; 4] {
    ["principal", "role", "scope", "tenant"].map(|name| text(row, name))
}

const USERS: Listing<Value> = Listing {
    name: "users",
    sorts: &[("name", |it| field(it, "name")), ("acls", |it| field(it, "acls"))],
    texts: |it, add| add(text(it, "name")),
    tie: |a, b| text(a, "name").cmp(text(b, "name")),
};

const QUOTAS: Listing<Value> = Listing {
    name: "quotas",
    sorts: &[
        ("entity", |it| Key::from(entity(it).into_iter().flatten().find_map(Value::as_str))),
        ("producer_byte_rate", |it| quota(it, "producer_byte_rate")),
        ("consumer_byte_rate", |it| quota(it, "consumer_byte_rate")),
        ("request_percentage", |it| quota(it, "request_percentage")),
        ("controller_mutation_rate", |it| quota(it, "controller_mutation_rate")),
        ("connection_creation_rate", |it| quota(it, "connection_creation_rate")),
    ],
    texts: |it, add| entity(it).into_iter().flatten().filter_map(Value::as_str).for_each(add),
    tie: |a, b| {
        let names = |row| entity(row).map(|name| name.map(Value::as_str));
        names(a).cmp(&names(b))
    },
};

/// The parts of a quota's entity. A part is `null` for the default.
fn entity(row: &Value) -> [Option<&Value>; 3] {
    ["user", "client-id", "ip"].map(|kind| row["entity"].get(kind))
}

/// What has no limit sorts last.
fn quota(row: &Value, name: &str) -> Key<'static> {
    row["values"][name].as_f64().unwrap_or(f64::INFINITY).into()
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let rules = match admin.describe_acls(None).await {
        Ok(rules) => Some(rules),
        // Without an authorizer everybody may do everything.
        Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => None,
        Err(error) => return Err(error.into()),
    };
    let mut roles = match &rules {
        Some(rules) => Some(super::roles::describe(&call, rules).await),
        None => None,
    };
    let rules = rules.map(|rules| {
        rules.iter().map(|(pattern, rule)| Rule::of(pattern, rule)).collect::<Vec<_>>()
    });
    let users = admin.describe_scram(None).await?;
    let users = users.into_iter().map(|(user, credentials)| {
        let mechanisms = credentials.iter().map(|(code, _)| name(&MECHANISMS, *code));
        json!({"name": &*user, "mechanisms": mechanisms.collect::<Vec<_>>()})
    });
    let quotas = admin.describe_quotas(&[], false).await?;
    let quotas = quotas.into_iter().map(|entry| {
        let entity = entry.entity.iter().map(|(kind, name)| (kind.to_string(), name.as_deref()));
        let values = entry.values.iter().map(|(name, value)| (name.to_string(), json!(value)));
        json!({
            "entity": entity.map(|(kind, name)| (kind, json!(name))).collect::<serde_json::Map<_, _>>(),
            "values": values.collect::<serde_json::Map<String, Value>>(),
        })
    });
    let mut users: Vec<Value> = users.collect();
    let quotas: Vec<Value> = quotas.collect();
    let mut pager = Pager::new(&call.query, &[RULES.name, ROLES.name, USERS.name, QUOTAS.name]);
    if let Some(roles) = &mut roles {
        let all = roles["assignments"].take();
        let all = all.as_array().map(Vec::as_slice).unwrap_or_default();
        if pager.is_paged() {
            add_grants(&mut users, rules.as_deref().unwrap_or_default(), all);
        }
        roles["assignments"] = json!(pager.select(&ROLES, all)?);
    }
    let topic = call.query.get("topic");
    let is_wanted = |rule: &&Rule| topic.is_none_or(|topic| rule.covers_topic(topic));
    let rules = rules.as_ref().map(|rules| pager.select(&RULES, rules.iter().filter(is_wanted)));
    let body = json!({
        "rules": rules.transpose()?,
        "roles": roles,
        "users": pager.select(&USERS, &users)?,
        "quotas": pager.select(&QUOTAS, &quotas)?,
    });
    pager.answer(body)
}

/// Adds what a reader of pages cannot look up: how many ACLs each user has, and who may use it as a
/// service account.
fn add_grants(users: &mut [Value], rules: &[Rule], assignments: &[Value]) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for user in rules.iter().filter_map(|rule| rule.principal.strip_prefix("User:")) {
        *counts.entry(user).or_default() += 1;
    }
    let mut principals: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for [principal, _, scope, tenant] in assignments.iter().map(assignment) {
        let Some(account) = scope.strip_prefix("service-account:") else { continue };
        let user =
            if tenant.is_empty() { account.to_owned() } else { format!("{tenant}/{account}") };
        principals.entry(user).or_default().push(principal);
    }
    for user in users {
        let name = text(user, "name").to_owned();
        user["acls"] = json!(counts.get(name.as_str()).copied().unwrap_or(0));
        user["service_account_for"] = json!(principals.remove(&name).unwrap_or_default());
    }
}

pub(crate) async fn allow(mut call: Call) -> Result<Response, Error> {
    let (pattern, rule) = call.json::<Rule>().await?.read()?;
    call.admin().add_entered_acls(&[(pattern, rule)]).await?;
    Ok(Response::empty())
}

pub(crate) async fn take_back(mut call: Call) -> Result<Response, Error> {
    let (pattern, rule) = call.json::<Rule>().await?.read()?;
    call.admin().delete_acls(&pattern, &[rule]).await?;
    Ok(Response::empty())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Password {
    password: String,
}

/// Creates a user who logs in with a password, or changes the password.
pub(crate) async fn set_user(mut call: Call) -> Result<Response, Error> {
    let Password { password } = call.json().await?;
    if password.is_empty() {
        return Err(Error::bad_request("the password is empty"));
    }
    let user = Str::copy_from(call.argument(0));
    call.admin().check_user_name(&user).await?;
    call.admin().set_password(&user, &password).await?;
    Ok(Response::empty())
}

pub(crate) async fn delete_user(call: Call) -> Result<Response, Error> {
    let user = Str::copy_from(call.argument(0));
    let is_found = match call.admin().delete_user(&user).await {
        // Alter suffices for all but the last step, which removes the quotas.
        Err(client_core::Error::Refused {
            code: ErrorCode::ClusterAuthorizationFailed, ..
        }) if has(&call, Right::Alter).await? => true,
        deleted => deleted?,
    };
    if !is_found {
        return Err(Error::not_found(format!("User {user} has no SCRAM credentials")));
    }
    Ok(Response::empty())
}

/// New limits of a user or client; `null` takes one back.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Quotas {
    /// `user`, `client-id` or `ip`, with names; `null` is whoever has no limit of their own.
    entity: BTreeMap<String, Option<String>>,
    values: BTreeMap<String, Option<f64>>,
}

pub(crate) async fn set_quotas(mut call: Call) -> Result<Response, Error> {
    let Quotas { entity, values } = call.json().await?;
    let entity = entity.into_iter().map(|(kind, name)| (Str::from(kind), name.map(Str::from)));
    let ops = values.into_iter().map(|(key, value)| QuotaOp { key: key.into(), value });
    call.admin().alter_entered_quotas(entity.collect(), ops.collect()).await?;
    Ok(Response::empty())
}
