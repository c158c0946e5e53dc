//! Converts the command line to ACLs, grouped by resource.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{AclRule, ResourcePattern};
use wire::Str;
use wire::acl::{
    ALLOW, CLUSTER, DELEGATION_TOKEN, DENY, GROUP, LITERAL, TOPIC, TRANSACTIONAL_ID, USER,
};

use super::names::{self, operation};
use crate::error::Error;
use crate::options::{Given, Refused};

pub(super) type Wanted = BTreeMap<ResourcePattern, BTreeSet<AclRule>>;

fn usage<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Usage(Refused(text.into())))
}

fn cluster() -> ResourcePattern {
    ResourcePattern {
        resource_type: CLUSTER,
        name: Str::from("kafka-cluster"),
        pattern_type: LITERAL,
    }
}

/// Returns the requested pattern type.
///
/// # Errors
/// The name is unknown.
pub(super) fn pattern_type(given: &Given) -> Result<i8, Error> {
    let Some(text) = given.one("resource-pattern-type")? else { return Ok(LITERAL) };
    names::pattern(text).ok_or_else(|| {
        Error::Refused(format!("Cannot parse argument '{text}' of option resource-pattern-type"))
    })
}

/// Returns the resources in the options.
///
/// # Errors
/// The pattern type is unknown.
pub(super) fn resources(given: &Given) -> Result<BTreeSet<ResourcePattern>, Error> {
    let pattern_type = pattern_type(given)?;
    let kinds = [
        ("topic", TOPIC),
        ("group", GROUP),
        ("transactional-id", TRANSACTIONAL_ID),
        ("delegation-token", DELEGATION_TOKEN),
        ("user-principal", USER),
    ];
    let mut resources = BTreeSet::new();
    for (option, resource_type) in kinds {
        let named = given.all(option).iter().map(|name| ResourcePattern {
            resource_type,
            name: Str::copy_from(name.trim()),
            pattern_type,
        });
        resources.extend(named);
    }
    if pattern_type == LITERAL && (given.has("cluster") || given.has("idempotent")) {
        resources.insert(cluster());
    }
    Ok(resources)
}

/// Returns the ACLs to add or remove. Without a principal in the options, the resources have no
/// ACLs.
///
/// # Errors
/// There is no resource, or an operation does not apply to it.
pub(super) fn rules(given: &Given) -> Result<Wanted, Error> {
    let resources = resources(given)?;
    if resources.is_empty() {
        return usage(
            "You must provide at least one resource: --topic <topic> or --cluster or --group \
             <group> or --delegation-token <Delegation Token ID>",
        );
    }
    let mut wanted = Wanted::new();
    let mut add = |resource: &ResourcePattern, operations: &[&str]| {
        let rules = for_operations(given, operations)?;
        wanted.entry(resource.clone()).or_default().extend(rules);
        Ok::<_, Error>(())
    };
    let is_producer = given.has("producer");
    if !is_producer && !given.has("consumer") {
        let operations: Vec<&str> = given.all("operation").iter().map(|name| name.trim()).collect();
        let operations = if operations.is_empty() { vec!["All"] } else { operations };
        for resource in &resources {
            add(resource, &operations)?;
        }
    }
    for resource in &resources {
        match resource.resource_type {
            TOPIC if is_producer => add(resource, &["Write", "Describe", "Create"])?,
            TRANSACTIONAL_ID if is_producer => add(resource, &["Write", "Describe"])?,
            _ => {}
        }
        match resource.resource_type {
            TOPIC if given.has("consumer") => add(resource, &["Read", "Describe"])?,
            GROUP if given.has("consumer") => add(resource, &["Read"])?,
            _ => {}
        }
    }
    if is_producer && given.has("idempotent") {
        add(&cluster(), &["IdempotentWrite"])?;
    }
    check_operations(&wanted)?;
    Ok(wanted)
}

fn for_operations(given: &Given, operations: &[&str]) -> Result<Vec<AclRule>, Error> {
    let mut rules = Vec::new();
    for (principals, hosts, permission) in
        [("allow-principal", "allow-host", ALLOW), ("deny-principal", "deny-host", DENY)]
    {
        let named: Vec<&str> = given.all(hosts).iter().map(|host| host.trim()).collect();
        let hosts = if named.is_empty() { vec!["*"] } else { named };
        for name in given.all(principals) {
            let principal = principal(name)?;
            for (host, name) in
                hosts.iter().flat_map(|host| operations.iter().map(move |o| (host, o)))
            {
                rules.push(AclRule {
                    principal: principal.clone(),
                    host: Str::copy_from(host),
                    operation: operation(name),
                    permission,
                });
            }
        }
    }
    Ok(rules)
}

/// Parses `User:name`.
///
/// # Errors
/// The type is missing.
pub(super) fn principal(text: &str) -> Result<Str, Error> {
    let text = text.trim();
    match text.split_once(':') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(Str::copy_from(text)),
        _ => Err(Error::Refused(format!(
            "expected a string in format principalType:principalName but got {text}"
        ))),
    }
}

fn check_operations(wanted: &Wanted) -> Result<(), Error> {
    for (resource, rules) in wanted {
        let known = names::operations_on(resource.resource_type);
        if rules.iter().any(|rule| !known.contains(&rule.operation)) {
            return usage(format!(
                "ResourceType {} only supports operations [{}]",
                names::resource_name(resource.resource_type),
                names::operation_names(&known)
            ));
        }
    }
    Ok(())
}
