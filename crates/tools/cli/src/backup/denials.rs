//! Keeps a branch or a restored copy from those who are denied its source.
//!
//! ACLs go by name, so an ALLOW for a prefix may cover the copy while the source's DENY does not. The
//! DENY is added before the copy has records. It is only about Read: a copy is there to be written to.

use std::collections::BTreeSet;

use backup::{Plan, TargetState};
use client_core::{AclRule, Error as ClientError, ResourcePattern, TOPIC_RESOURCE};
use kafka_tools::error::Error;
use metadata::controller::validate_topic_name;
use wire::acl::{ALL, DENY, LITERAL, READ};
use wire::{ErrorCode, Str};

use super::note;
use crate::Context;
use crate::topic::no_such_topic;
use crate::user::authorization::{self, Rules};

pub(super) async fn add_to_branch(
    context: &mut Context<'_>,
    parent: &str,
    name: &str,
) -> Result<(), Error> {
    let denials = missing(&listed(context).await?, parent, name);
    if denials.is_empty() {
        return Ok(());
    }
    // A mistyped name must not close another topic.
    let names = [Str::copy_from(parent), Str::copy_from(name)];
    let known = context.admin.cluster().snapshot(Some(&names)).await?;
    if let Some(error) = known.errors.into_values().next() {
        return Err(error.into());
    }
    if !known.topics.contains_key(parent) {
        return Err(no_such_topic(parent));
    }
    if known.topics.contains_key(name) {
        return Err(Error::Refused(format!("topic {name} already exists")));
    }
    add(context, &denials, parent).await
}

pub(super) async fn add_to_restored(context: &mut Context<'_>, plan: &Plan) -> Result<(), Error> {
    let mut copies = Vec::from_iter(&plan.topics);
    copies.retain(|it| {
        *it.name != *it.source && it.failure.is_none() && it.state != TargetState::Restored
    });
    if copies.is_empty() {
        return Ok(());
    }
    let acls = listed(context).await?;
    for copy in copies {
        let denials = missing(&acls, &copy.source, &copy.name);
        add(context, &denials, &copy.source).await?;
    }
    Ok(())
}

/// All ACLs; none without an authorizer.
async fn listed(context: &Context<'_>) -> Result<Rules, Error> {
    match authorization::all(context).await {
        Err(Error::Client(ClientError::Refused {
            code: ErrorCode::ClusterAuthorizationFailed,
            ..
        })) => Err(Error::Refused(
            "a copy under another name gets the DENY ACLs of its source, which you may not list; \
             this needs Alter and Describe on the cluster"
                .to_owned(),
        )),
        other => other,
    }
}

/// The ACLs that deny reading `copy` to those who are denied only `source`.
fn missing(acls: &Rules, source: &str, copy: &str) -> Rules {
    // No such topic can be created, and an ACL for the name `*` would close all topics.
    if validate_topic_name(copy).is_err() {
        return Vec::new();
    }
    let name = Str::copy_from(copy);
    let pattern = ResourcePattern { resource_type: TOPIC_RESOURCE, name, pattern_type: LITERAL };
    let lifted = &read_denials(acls, source) - &read_denials(acls, copy);
    lifted.into_iter().map(|rule| (pattern.clone(), rule)).collect()
}

fn read_denials(acls: &Rules, topic: &str) -> BTreeSet<AclRule> {
    let denials = acls.iter().filter(|(pattern, rule)| {
        rule.permission == DENY
            && matches!(rule.operation, ALL | READ)
            && pattern.covers(TOPIC_RESOURCE, topic)
    });
    denials.map(|(_, rule)| AclRule { operation: READ, ..rule.clone() }).collect()
}

async fn add(context: &mut Context<'_>, denials: &Rules, source: &str) -> Result<(), Error> {
    if denials.is_empty() {
        return Ok(());
    }
    context.admin.create_all_acls(denials).await?;
    for (pattern, rule) in denials {
        let text = format!("denied {} Read on {}, as on {source}", rule.principal, pattern.name);
        note(context, &text)?;
    }
    Ok(())
}
