//! The tenants of a cluster, which are stored as the broker settings `tenant.NAME.SETTING`.

use std::collections::BTreeMap;

use wire::{ErrorCode, Str, Uuid};

use super::{Admin, NewTopic};
use crate::{CallFuture, Error};

const BROKER: i8 = 4;

/// A tenant as the cluster's operator sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TenantDescription {
    pub name: String,
    /// `active`, `suspended` or `deleted`.
    pub state: String,
    /// The tenant's other settings.
    pub settings: BTreeMap<String, String>,
    /// The tenant's topics that the client may describe, and their partitions.
    pub topics: usize,
    pub partitions: usize,
}

/// The topic setting and the tenant's upper bound for it, if that is what an error is about.
fn exceeded_bound(error: &Error) -> Option<(&str, &str)> {
    let Error::Refused { code: ErrorCode::PolicyViolation, message } = error else { return None };
    let (setting, limit) = message.split_once(" must be within the tenant's limit ")?;
    Some((setting.rsplit(' ').next()?, limit.split_once('=')?.1.trim_end_matches('.')))
}

impl Admin {
    /// Creates a topic. Each of the `flexible` settings is lowered to its tenant's limit if it
    /// exceeds that. The limits come from the errors, since most users may not describe them.
    ///
    /// # Errors
    /// The topic is not created.
    pub fn create_topic_within_limits<'a>(
        &'a self,
        mut topic: NewTopic,
        flexible: &'a [&str],
    ) -> CallFuture<'a, Uuid> {
        Box::pin(async move {
            loop {
                let created = self.create_topics(vec![topic.clone()]).await?.pop();
                let error = match created.ok_or_else(super::groups::nothing)?.1 {
                    Ok(id) => return Ok(id),
                    Err(error) => error,
                };
                let bound = exceeded_bound(&error).filter(|(name, _)| flexible.contains(name));
                let Some((name, bound)) = bound else { return Err(error) };
                match topic.configs.iter_mut().find(|it| it.0 == *name && it.1 != *bound) {
                    Some((_, value)) => *value = Str::copy_from(bound),
                    None => return Err(error),
                }
            }
        })
    }

    /// Describes all tenants, sorted by name.
    ///
    /// # Errors
    /// The client may not describe the brokers' settings.
    pub fn describe_tenants(&self) -> CallFuture<'_, Vec<TenantDescription>> {
        Box::pin(async move {
            let mut tenants = BTreeMap::<String, TenantDescription>::new();
            for (_, entries) in self.describe_configs(BROKER, &[Str::new()]).await? {
                for entry in entries? {
                    let named =
                        entry.name.strip_prefix("tenant.").and_then(|it| it.split_once('.'));
                    let (Some((name, key)), Some(value)) = (named, &entry.value) else { continue };
                    let tenant = tenants.entry(name.to_owned()).or_default();
                    name.clone_into(&mut tenant.name);
                    match key {
                        "state" => value.trim().clone_into(&mut tenant.state),
                        _ => _ = tenant.settings.insert(key.to_owned(), value.to_string()),
                    }
                }
            }
            tenants.retain(|_, tenant| !tenant.state.is_empty());
            let topics = if tenants.is_empty() { Vec::new() } else { self.list_topics().await? };
            for topic in topics {
                let owner = topic.name.as_ref().and_then(|name| name.split_once('.'));
                if let Some(tenant) = owner.and_then(|(name, _)| tenants.get_mut(name)) {
                    tenant.topics += 1;
                    tenant.partitions += topic.partitions.len();
                }
            }
            Ok(tenants.into_values().collect())
        })
    }
}
