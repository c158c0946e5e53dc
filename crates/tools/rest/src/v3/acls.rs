//! Who may do what.

use client_core::{AclRule, ResourcePattern};
use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;
use web::url::encode;
use wire::Str;

use super::resource::ClusterLinks;
use crate::answer::json as answer;
use crate::call::Call;
use crate::error::Error;

/// Names by the numbers of Kafka's protocol.
const RESOURCES: &[(i8, &str)] = &[
    (2, "TOPIC"),
    (3, "GROUP"),
    (4, "CLUSTER"),
    (5, "TRANSACTIONAL_ID"),
    (6, "DELEGATION_TOKEN"),
    (7, "USER"),
];
const PATTERNS: &[(i8, &str)] = &[(3, "LITERAL"), (4, "PREFIXED")];
const OPERATIONS: &[(i8, &str)] = &[
    (2, "ALL"),
    (3, "READ"),
    (4, "WRITE"),
    (5, "CREATE"),
    (6, "DELETE"),
    (7, "ALTER"),
    (8, "DESCRIBE"),
    (9, "CLUSTER_ACTION"),
    (10, "DESCRIBE_CONFIGS"),
    (11, "ALTER_CONFIGS"),
    (12, "IDEMPOTENT_WRITE"),
    (13, "CREATE_TOKENS"),
    (14, "DESCRIBE_TOKENS"),
    (15, "TWO_PHASE_COMMIT"),
];
const PERMISSIONS: &[(i8, &str)] = &[(2, "DENY"), (3, "ALLOW")];

fn name(names: &[(i8, &'static str)], code: i8) -> &'static str {
    names.iter().find(|(known, _)| *known == code).map_or("UNKNOWN", |(_, name)| name)
}

fn code(names: &[(i8, &str)], what: &str, name: &str) -> Result<i8, Error> {
    let found = names.iter().find(|(_, known)| known.eq_ignore_ascii_case(name));
    let unknown = || Error::bad_request(format!("{what} cannot be {name}"));
    found.map(|(code, _)| *code).ok_or_else(unknown)
}

fn show(place: &ClusterLinks, (pattern, rule): &(ResourcePattern, AclRule)) -> Value {
    let resource_type = name(RESOURCES, pattern.resource_type);
    let pattern_type = name(PATTERNS, pattern.pattern_type);
    let (operation, permission) =
        (name(OPERATIONS, rule.operation), name(PERMISSIONS, rule.permission));
    let (resource, principal, host) = (&*pattern.name, &*rule.principal, &*rule.host);
    let own = place.url(&format!(
        "/acls?resource_type={resource_type}&resource_name={}&pattern_type={pattern_type}\
         &principal={}&host={host}&operation={operation}&permission={permission}",
        encode(resource),
        encode(principal)
    ));
    json!({
        "kind": "KafkaAcl",
        "metadata": {"self": own},
        "cluster_id": place.cluster_id,
        "resource_type": resource_type,
        "resource_name": resource,
        "pattern_type": pattern_type,
        "principal": principal,
        "host": host,
        "operation": operation,
        "permission": permission,
    })
}

/// The rules that fit what follows the question mark.
async fn matching(call: &Call) -> Result<Vec<(ResourcePattern, AclRule)>, Error> {
    let asked = |name: &str| call.query.get(name).filter(|value| !value.is_empty());
    let coded = |field: &str, names: &[(i8, &str)]| match asked(field) {
        None | Some("ANY") => Ok(None),
        Some(value) => code(names, field, value).map(Some),
    };
    let resource_type = coded("resource_type", RESOURCES)?;
    let is_match = asked("pattern_type") == Some("MATCH");
    let pattern_type = if is_match { None } else { coded("pattern_type", PATTERNS)? };
    let operation = coded("operation", OPERATIONS)?;
    let permission = coded("permission", PERMISSIONS)?;
    let named = asked("resource_name");
    let filter = ResourcePattern {
        resource_type: resource_type.unwrap_or(1),
        name: named.map(Str::copy_from).unwrap_or_default(),
        pattern_type: if is_match { 2 } else { pattern_type.unwrap_or(1) },
    };
    // Without a name, the filter would ask for the empty one.
    let found = call.proxy.admin().describe_acls(named.is_some().then_some(&filter)).await?;
    let fits = |(pattern, rule): &(ResourcePattern, AclRule)| {
        resource_type.is_none_or(|code| code == pattern.resource_type)
            && pattern_type.is_none_or(|code| code == pattern.pattern_type)
            && operation.is_none_or(|code| code == rule.operation)
            && permission.is_none_or(|code| code == rule.permission)
            && asked("principal").is_none_or(|principal| *principal == *rule.principal)
            && asked("host").is_none_or(|host| *host == *rule.host)
    };
    Ok(found.into_iter().filter(fits).collect())
}

pub(super) async fn list(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let data = matching(&call).await?.iter().map(|rule| show(&place, rule)).collect();
    Ok(answer(&place.list("Acl", "/acls", data)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRule {
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRules {
    data: Vec<NewRule>,
}

async fn add(call: &Call, new: NewRule) -> Result<(), Error> {
    let pattern = ResourcePattern {
        resource_type: code(RESOURCES, "resource_type", &new.resource_type)?,
        name: new.resource_name.into(),
        pattern_type: code(PATTERNS, "pattern_type", &new.pattern_type)?,
    };
    let rule = AclRule {
        principal: new.principal.into(),
        host: new.host.into(),
        operation: code(OPERATIONS, "operation", &new.operation)?,
        permission: code(PERMISSIONS, "permission", &new.permission)?,
    };
    Ok(call.proxy.admin().add_entered_acls(&[(pattern, rule)]).await?)
}

pub(super) async fn create(mut call: Call) -> Result<Response, Error> {
    ClusterLinks::of(&call).await?;
    let new = call.json().await?;
    add(&call, new).await?;
    Ok(Response::new(201, "", bytes::Bytes::new()))
}

pub(super) async fn create_all(mut call: Call) -> Result<Response, Error> {
    ClusterLinks::of(&call).await?;
    let NewRules { data } = call.json().await?;
    for new in data {
        add(&call, new).await?;
    }
    Ok(Response::new(201, "", bytes::Bytes::new()))
}

/// Deletes rules; what it is about must be said, so that nobody deletes all by mistake.
pub(super) async fn delete(call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    for field in ["resource_type", "pattern_type", "operation", "permission"] {
        if call.query.get(field).is_none_or(str::is_empty) {
            let what = format!("{field} cannot be unspecified or UNKNOWN");
            return Err(Error::bad_request(what));
        }
    }
    let found = matching(&call).await?;
    for (pattern, rule) in &found {
        call.proxy.admin().delete_acls(pattern, std::slice::from_ref(rule)).await?;
    }
    let data: Vec<Value> = found.iter().map(|rule| show(&place, rule)).collect();
    Ok(answer(&json!({"data": data})))
}
