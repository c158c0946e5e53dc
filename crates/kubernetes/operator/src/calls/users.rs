//! The requests about users' ACLs, quotas and credentials.

use std::collections::BTreeMap;

use authentication::{ITERATIONS_MIN, ScramHash};
use client_core::{
    AclRule, Admin, ConfigChange, QuotaMatch, QuotaOp, ResourcePattern, ScramChange,
};
use operator_core::Failure;
use operator_core::pki::CLOCK_SKEW_MS;
use operator_core::user::acl::{
    Acl, FIRST_CODE, OPERATIONS, PATTERN_TYPES, PERMISSIONS, RESOURCE_TYPES,
};
use operator_core::user::calls::{Alter, Change, Describe, User};
use system_topics::hidden::REVOKED_CERTIFICATES_PREFIX;
use wire::Str;

use super::kafka::BROKER_RESOURCE;
use super::{Io, Replies, internal, kafka_error};

const HASH: ScramHash = ScramHash::Sha512;
const ENTITY: &str = "user";

/// Reads all ACLs, quotas and credentials of the cluster once for a whole batch.
pub(super) async fn describe(io: &Io, calls: Vec<Describe>) -> Replies<Vec<User>> {
    let Some(first) = calls.first() else { return Ok(Vec::new()) };
    let admin = io.admin(&first.cluster)?;
    let names = calls.iter().flat_map(|call| &call.names);
    let mut users: BTreeMap<&str, User> = names.map(|it| (it.as_str(), User::default())).collect();
    if first.has_acls {
        for (pattern, rule) in admin.describe_acls(None).await.map_err(kafka_error)? {
            let user = rule.principal.strip_prefix("User:").and_then(|name| users.get_mut(name));
            if let Some(user) = user {
                user.acls.extend(decode(&pattern, &rule));
            }
        }
    }
    let all = [(ENTITY, QuotaMatch::Any)];
    for entry in admin.describe_quotas(&all, true).await.map_err(kafka_error)? {
        let name = entry.entity.first().and_then(|(_, name)| name.as_deref());
        if let Some(user) = name.and_then(|name| users.get_mut(name)) {
            user.quotas.extend(entry.values.iter().map(|(key, value)| (key.to_string(), *value)));
        }
    }
    for (name, credentials) in admin.describe_scram(None).await.map_err(kafka_error)? {
        if let Some(user) = users.get_mut(name.as_str()) {
            user.has_password = credentials.iter().any(|(mechanism, _)| *mechanism == HASH.code());
        }
    }
    let user = |name: &String| users.get(name.as_str()).cloned().unwrap_or_default();
    Ok(calls.iter().map(|call| Ok(call.names.iter().map(user).collect())).collect())
}

pub(super) async fn alter(io: &Io, call: Alter) -> Result<(), Failure> {
    let (admin, name) = (io.admin(&call.cluster)?, Str::from(call.name));
    let mechanism = HASH.code();
    for change in call.changes {
        let result = match change {
            Change::RemovePassword => {
                admin.alter_scram(&name, vec![ScramChange::Delete { mechanism }]).await
            }
            Change::SetPassword(password) => {
                let mut salt = vec![0; 32];
                io.env.random().fill(&mut salt);
                let iterations = ITERATIONS_MIN;
                let salted_password = HASH.salted(&password, &salt, iterations);
                let change = ScramChange::Upsert { mechanism, iterations, salt, salted_password };
                admin.alter_scram(&name, vec![change]).await
            }
            Change::RevokeCertificates => {
                // The validity of a certificate that is issued now begins at this time.
                let since = (io.env.clock().wall_ms() - CLOCK_SKEW_MS) / 1_000;
                let setting = Str::from(format!("{REVOKED_CERTIFICATES_PREFIX}{name}"));
                let changes = vec![(setting, ConfigChange::Set(since.to_string().into()))];
                admin.alter_configs(BROKER_RESOURCE, &Str::new(), changes).await
            }
            Change::AddAcls(acls) => change_acls(&admin, encode(&name, acls)?, true).await,
            Change::RemoveAcls(acls) => change_acls(&admin, encode(&name, acls)?, false).await,
            Change::Quotas(quotas) => {
                let ops = quotas.into_iter().map(|(key, value)| QuotaOp { key: key.into(), value });
                let entity = vec![(Str::from_static(ENTITY), Some(name.clone()))];
                admin.alter_quotas(entity, ops.collect()).await
            }
        };
        result.map_err(kafka_error)?;
    }
    Ok(())
}

/// By permission and pattern.
type Rules = BTreeMap<(i8, ResourcePattern), Vec<AclRule>>;

/// Denials are added first and removed last.
async fn change_acls(
    admin: &Admin,
    rules: Rules,
    is_added: bool,
) -> Result<(), client_core::Error> {
    if is_added {
        for ((_, pattern), rules) in &rules {
            rules.iter().try_for_each(|rule| client_core::check_entered_acl(pattern, rule))?;
        }
        for ((_, pattern), rules) in &rules {
            admin.create_acls(pattern, rules).await?;
        }
    } else {
        for ((_, pattern), rules) in rules.iter().rev() {
            admin.delete_acls(pattern, rules).await?;
        }
    }
    Ok(())
}

fn decode(pattern: &ResourcePattern, rule: &AclRule) -> Option<Acl> {
    let name = |names: &[&str], code: i8| {
        names.get(usize::try_from(code.checked_sub(FIRST_CODE)?).ok()?).map(|it| (*it).to_owned())
    };
    Some(Acl {
        permission: name(PERMISSIONS, rule.permission)?,
        operation: name(OPERATIONS, rule.operation)?,
        resource: name(RESOURCE_TYPES, pattern.resource_type)?,
        pattern: name(PATTERN_TYPES, pattern.pattern_type)?,
        name: pattern.name.to_string(),
        host: rule.host.to_string(),
    })
}

fn encode(user: &str, acls: Vec<Acl>) -> Result<Rules, Failure> {
    let code = |names: &[&str], name: &str| {
        let found = (FIRST_CODE..).zip(names).find(|(_, known)| **known == name);
        found.map(|(code, _)| code).ok_or_else(|| internal(format!("{name} has no code")))
    };
    let mut rules = Rules::new();
    for acl in acls {
        let pattern = ResourcePattern {
            resource_type: code(RESOURCE_TYPES, &acl.resource)?,
            name: acl.name.into(),
            pattern_type: code(PATTERN_TYPES, &acl.pattern)?,
        };
        let rule = AclRule {
            principal: format!("User:{user}").into(),
            host: acl.host.into(),
            operation: code(OPERATIONS, &acl.operation)?,
            permission: code(PERMISSIONS, &acl.permission)?,
        };
        rules.entry((rule.permission, pattern)).or_default().push(rule);
    }
    Ok(rules)
}
