//! Which tenant an entry belongs to, and what a caller may see of it.

use std::collections::BTreeMap;

use change_history::{Acl, Author, Change, Entry, Target};
use metadata::{QuotaEntity, ResourceType, Tenant, TenantsImage};
use security::Operation::{Alter, Describe, DescribeConfigs, Read, Write};
use security::{Resource, ServiceResource};
use sorting::CollectMap as _;
use wire::Str;

use super::id_of;
use super::records::{acl_of, entity_of};
use crate::{RequestContext, check_setting, config_resource};

/// How a tenant sees an author from outside.
const OPERATOR: &str = "(operator)";

/// Splits an entry so that each part has one owner, whose deletion erases it.
pub fn by_tenant(tenants: &TenantsImage, mut entry: Entry) -> Vec<Entry> {
    let mut parts = BTreeMap::<Option<String>, Vec<Change>>::new();
    if entry.marks_undo.is_some() {
        parts.insert(tenants.of_user(&entry.author.user).map(|it| it.name.to_string()), Vec::new());
    }
    for change in std::mem::take(&mut entry.changes) {
        parts.entry(owner(tenants, &entry.author, &change.target)).or_default().push(change);
    }
    let parts = parts.into_iter().map(|(tenant, changes)| {
        let id = id_of(&format!("{} {tenant:?}", entry.id));
        Entry { id, tenant, changes, ..entry.clone() }
    });
    parts.collect()
}

fn owner(tenants: &TenantsImage, author: &Author, target: &Target) -> Option<String> {
    let tenant = match target {
        Target::Offset { group, .. } => tenants.owner(group),
        Target::Setting { resource_type, name, .. } => {
            tenants.owner(name).filter(|_| *resource_type == ResourceType::Group.code())
        }
        Target::Acl(acl) => tenants.get(stored_acl(acl).tenant()?),
        Target::Quota { entity, .. } => {
            tenants.of_user(entity.iter().find(|it| it.0 == "user")?.1.as_deref()?)
        }
        _ if target.is_of_service() => tenants.of_user(&author.user),
        _ => tenants.owner(&target.topic()?.name),
    };
    Some(tenant?.name.to_string())
}

/// The part of an entry that the caller may describe, with the caller's names.
pub fn visible(caller: &RequestContext, mut entry: Entry) -> Option<Entry> {
    let tenant = caller.access.tenant();
    let is_inside = entry.tenant.as_deref() == tenant.map(|it| it.name.as_str());
    entry.is_own = entry.author.user == caller.principal.name.as_str();
    let (count, is_own) = (entry.changes.len(), entry.is_own);
    entry.changes.retain_mut(|Change { target, old, new, .. }| {
        if let (Target::TopicName(_), Some(tenant)) = (&*target, tenant) {
            for name in [old, new] {
                *name = name.as_deref().and_then(|it| tenant.local(it)).map(str::to_owned);
            }
        }
        // The operator reaches a tenant's topics, but not its services.
        (is_inside || (tenant.is_none() && !target.is_of_service()))
            && may_describe(caller, target, is_own)
            && tenant.is_none_or(|tenant| localize(tenant, target).is_some())
    });
    entry.is_partial |= entry.changes.len() < count;
    if let Some(tenant) = tenant {
        match tenant.local_user(&entry.author.user).map(str::to_owned) {
            Some(user) => entry.author.user = user,
            None => entry.author = Author { user: OPERATOR.to_owned(), ..Author::default() },
        }
    }
    (!entry.changes.is_empty() || (is_own && entry.marks_undo.is_some())).then_some(entry)
}

fn may_describe(caller: &RequestContext, target: &Target, is_own: bool) -> bool {
    let may_see = |topic: &str| caller.may_unlogged(Describe, Resource::Topic(topic));
    let stored = |name: &str| {
        caller.access.tenant().map_or_else(|| Str::copy_from(name), |it| it.stored(name))
    };
    let may_see_setting = |kind: ResourceType, name: &str, key: &str| {
        caller.may_unlogged(DescribeConfigs, config_resource(kind, name))
            && (caller.access.tenant().is_none() || check_setting(caller, kind, key).is_ok())
    };
    match target {
        Target::Topic(topic)
        | Target::TopicName(topic)
        | Target::Partitioning(topic)
        | Target::Records { topic, .. } => may_see(&topic.name),
        Target::TopicSetting { topic, key } => {
            may_see_setting(ResourceType::Topic, &topic.name, key)
        }
        Target::Setting { resource_type, name, key } => {
            ResourceType::from_code(*resource_type).is_some_and(|it| may_see_setting(it, name, key))
        }
        Target::Offset { group, topic, .. } => {
            caller.may_unlogged(Describe, Resource::Group(group)) && may_see(&topic.name)
        }
        Target::Acl(_) => caller.may_on_own_cluster_unlogged(Describe),
        Target::Quota { .. } | Target::Subject { name: None, .. } => {
            caller.may_on_own_cluster_unlogged(DescribeConfigs)
        }
        // In a tenant, every user has connectors, and only their owner can restore them.
        Target::Connector { name, .. } => caller
            .decided(DescribeConfigs, &ServiceResource::Connector.acl_name(name))
            .unwrap_or_else(|| {
                caller.may_on_own_cluster_unlogged(Alter)
                    || (is_own && caller.access.tenant().is_some())
            }),
        Target::Subject { name: Some(name), .. } => {
            let decided = |it| caller.decided(it, &ServiceResource::Subject.acl_name(name));
            let plain = name.strip_prefix(":.").and_then(|it| it.split_once(':'));
            let mut topics =
                ServiceResource::topics_of_subject(plain.map_or(name.as_str(), |it| it.1));
            decided(Read).or_else(|| decided(Write)).unwrap_or_else(|| {
                !caller.access.has_authorizer()
                    || topics.any(|topic| {
                        let may = |it| caller.may_unlogged(it, Resource::Topic(&stored(topic)));
                        may(Read) || may(Write)
                    })
            })
        }
        Target::Sql { topics, .. } => topics.iter().all(|topic| may_see(&stored(topic))),
    }
}

/// `None` if a name is not the tenant's.
fn localize(tenant: &Tenant, target: &mut Target) -> Option<()> {
    let strip = |name: &mut String| {
        *name = String::from(tenant.local(name)?);
        Some(())
    };
    match target {
        Target::Topic(topic)
        | Target::TopicName(topic)
        | Target::Partitioning(topic)
        | Target::Records { topic, .. }
        | Target::TopicSetting { topic, .. } => {
            strip(&mut topic.name)?;
        }
        Target::Setting { name, .. } => strip(name)?,
        Target::Offset { group, topic, .. } => {
            strip(group)?;
            strip(&mut topic.name)?;
        }
        Target::Acl(acl) => *acl = acl_of(&tenant.local_acl(&stored_acl(acl))?),
        Target::Quota { entity, .. } => {
            let parts = entity
                .iter()
                .map(|it| (Str::copy_from(&it.0), it.1.as_deref().map(Str::copy_from)));
            let stored: QuotaEntity = parts.collect_map();
            *entity = entity_of(&tenant.local_entity(&stored)?);
        }
        Target::Connector { .. } | Target::Subject { .. } | Target::Sql { .. } => {}
    }
    Some(())
}

fn stored_acl(acl: &Acl) -> metadata::Acl {
    metadata::Acl {
        resource_type: acl.resource_type,
        resource_name: Str::copy_from(&acl.resource_name),
        pattern_type: acl.pattern_type,
        principal: Str::copy_from(&acl.principal),
        host: Str::copy_from(&acl.host),
        operation: acl.operation,
        permission_type: acl.permission_type,
    }
}
