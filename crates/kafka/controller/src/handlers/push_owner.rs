//! Records the owner of a push subscription, which reads with that principal's permissions.
//!
//! **Invariant:** `push.url`, `push.topic` and the principal are only ever set together. So a user
//! cannot combine their own URL or topic with another principal's permissions.

use metadata::{ConfigResource, ResourceType};
use requests::{Operation, RequestContext, Resource};
use wire::{ErrorCode, Str};

use super::incremental_alter_configs::Refused;

const URL: &str = "push.url";
const TOPIC: &str = "push.topic";
const PRINCIPAL: &str = "push.principal";
const HOST: &str = "push.principal.host";

/// A setting, and its new value unless it is deleted.
pub(super) type Change = (Str, Option<Str>);

/// Returns the changes that replace those of the same names in `changes`.
pub(super) fn stamp(
    context: &RequestContext,
    resource: &ConfigResource,
    changes: &[Change],
) -> Result<Vec<Change>, Refused> {
    let refuse = |error, message: String| Refused {
        resource_type: resource.resource_type.code(),
        resource_name: resource.name.clone(),
        error,
        message: Str::from(message),
    };
    let value = |name: &str| {
        let (_, value) = changes.iter().find(|(changed, _)| *changed == *name)?;
        value.as_deref().map(str::trim).filter(|value| !value.is_empty())
    };
    if resource.resource_type != ResourceType::Group
        || [URL, TOPIC, PRINCIPAL, HOST].into_iter().all(|name| value(name).is_none())
    {
        // Deleting is safe: a subscription that lacks any of these settings does not run.
        return Ok(Vec::new());
    }
    let (Some(_), Some(topic)) = (value(URL), value(TOPIC)) else {
        let message = format!("{URL} and {TOPIC} must be set together, in one request.");
        return Err(refuse(ErrorCode::InvalidConfig, message));
    };
    let (own, own_host) = (context.principal.to_string(), context.client_address.ip().to_string());
    let (principal, host) = (value(PRINCIPAL).unwrap_or(&own), value(HOST).unwrap_or(&own_host));
    if principal.ends_with(|last: char| last.is_whitespace() || last.is_control()) {
        // Settings are trimmed when they are read, which would name another principal.
        let message = "A principal whose name ends in white space cannot own a push subscription.";
        return Err(refuse(ErrorCode::InvalidConfig, message.to_owned()));
    }
    // A user who may alter the cluster's ACLs can get any principal's permissions anyway.
    let needs = if principal == own && host == own_host {
        vec![
            (Operation::Read, Resource::Topic(topic), format!("Read on topic {topic}")),
            (Operation::Read, Resource::Group(&resource.name), "Read on its group".to_owned()),
        ]
    } else {
        let what = format!("Alter on the cluster if it sets {PRINCIPAL} or {HOST}");
        vec![(Operation::Alter, Resource::Cluster, what)]
    };
    match needs.into_iter().find(|(operation, resource, _)| !context.may(*operation, *resource)) {
        Some((_, resource, what)) => {
            Err(refuse(resource.denied(), format!("A push subscription requires {what}.")))
        }
        None => Ok([(PRINCIPAL, principal), (HOST, host)]
            .map(|(name, value)| (Str::from_static(name), Some(Str::copy_from(value))))
            .into()),
    }
}
