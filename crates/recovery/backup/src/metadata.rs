//! Describes settings, and restores settings, ACLs, quotas and SCRAM credentials.
//!
//! A restore only adds: what the new cluster has already, such as its administrator, stays.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client_core::{
    AclRule, Admin, Cluster, ConfigChange, ConfigEntry, QuotaEntry, QuotaOp, ResourcePattern,
    TOPIC_RESOURCE, check,
};
use sorting::{CollectMap as _, SharedSort as _};
use system_topics::settings::is_local;
use wire::extensions::ExportCredentialsResponse;
use wire::messages::DescribeConfigsRequest;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::{ErrorCode, Reader, Str};

use crate::Error;
use crate::manifest::{Acl, Configs, Contents, Quota};

pub(crate) const BROKER_RESOURCE: i8 = 4;
pub(crate) const CLIENT_METRICS_RESOURCE: i8 = 16;
pub(crate) const GROUP_RESOURCE: i8 = 32;
/// The sources of values that were set for a topic, a subscription or a group.
const OWN_SOURCES: [i8; 3] = [TOPIC_SOURCE, 7, 8];
const TOPIC_SOURCE: i8 = 1;
const ALL_BROKERS_SOURCE: i8 = 3;
const DEFAULT_SOURCE: i8 = 5;
/// A topic keeps these even where it has them from its brokers: other values would delete records.
const RETENTION: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];
const RESOURCES_PER_REQUEST: usize = 200;

/// The settings of a topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicSettings(Vec<ConfigEntry>);

impl TopicSettings {
    pub(crate) async fn of(
        cluster: &Cluster,
        topics: &[Str],
    ) -> Result<BTreeMap<Str, Self>, Error> {
        let described = describe(cluster, TOPIC_RESOURCE, topics).await?;
        Ok(described
            .into_iter()
            .map(|(name, entries)| (name, TopicSettings(entries)))
            .collect_map())
    }

    /// Like [`TopicSettings::of`], with a result for each topic, from `broker` or else from any.
    pub(crate) async fn of_each(
        cluster: &Cluster,
        broker: Option<i32>,
        topics: &[Str],
    ) -> Result<Vec<(Str, Result<Self, Error>)>, Error> {
        let described = describe_each(cluster, broker, TOPIC_RESOURCE, topics).await?;
        Ok(described.into_iter().map(|(name, it)| (name, it.map(TopicSettings))).collect())
    }

    /// The value in effect.
    pub(crate) fn get(&self, name: &str) -> &str {
        let entry = self.0.iter().find(|entry| *entry.name == *name);
        entry.and_then(|entry| entry.value.as_deref()).unwrap_or_default()
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.get("cleanup.policy").contains("compact")
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        self.get(name).parse().unwrap_or(-1)
    }

    /// Those that a copy of the topic needs; with `for_other_brokers`, in any cluster.
    pub(crate) fn own(&self, for_other_brokers: bool) -> BTreeMap<String, String> {
        values(&self.0, &|entry| match entry.config_source {
            TOPIC_SOURCE => true,
            DEFAULT_SOURCE => false,
            _ => for_other_brokers && RETENTION.contains(&entry.name.as_str()),
        })
    }
}

/// Whether a value was set for the resource itself. A group also shows what is set for all brokers.
pub(crate) fn is_set_for(resource_type: i8, entry: &ConfigEntry) -> bool {
    if resource_type == BROKER_RESOURCE {
        entry.config_source == ALL_BROKERS_SOURCE
    } else {
        OWN_SOURCES.contains(&entry.config_source)
    }
}

pub(crate) fn values(
    entries: &[ConfigEntry],
    wanted: &dyn Fn(&ConfigEntry) -> bool,
) -> BTreeMap<String, String> {
    let entries = entries.iter().filter(|it| wanted(it) && !is_local(&it.name));
    entries.filter_map(|it| Some((it.name.to_string(), it.value.as_ref()?.to_string()))).collect()
}

async fn describe(
    cluster: &Cluster,
    resource_type: i8,
    names: &[Str],
) -> Result<Vec<(Str, Vec<ConfigEntry>)>, Error> {
    let described = describe_each(cluster, None, resource_type, names).await?;
    described.into_iter().map(|(name, entries)| Ok((name, entries?))).collect()
}

/// Asks `broker`, or else any.
pub(crate) async fn describe_each(
    cluster: &Cluster,
    broker: Option<i32>,
    resource_type: i8,
    names: &[Str],
) -> Result<Vec<(Str, Result<Vec<ConfigEntry>, Error>)>, Error> {
    let resource = |name: &Str| DescribeConfigsResource {
        resource_type,
        resource_name: name.clone(),
        configuration_keys: None,
        ..DescribeConfigsResource::default()
    };
    let mut described = Vec::new();
    for some in names.chunks(RESOURCES_PER_REQUEST) {
        let resources = some.iter().map(resource).collect();
        let request = DescribeConfigsRequest { resources, ..DescribeConfigsRequest::default() };
        let response = match broker {
            Some(id) => cluster.broker(id).await?.call(&request).await?,
            None => cluster.call(&request).await?,
        };
        for result in response.results {
            let name = result.resource_name;
            let checked = check(result.error_code, result.error_message.as_deref());
            let checked = checked.map_err(|it| Error::about(format!("settings of {name:?}"), it));
            described.push((name, checked.map(|()| result.configs)));
        }
    }
    Ok(described)
}

pub(crate) fn stored_quota(mut entry: QuotaEntry) -> Quota {
    entry.entity.shared_sort();
    let name = |(kind, name): (Str, Option<Str>)| (kind.to_string(), name.map(|it| it.to_string()));
    entry.values.shared_sort_by(|a, b| a.0.cmp(&b.0));
    let values = entry.values.into_iter().map(|(key, value)| (key.to_string(), value));
    Quota { entity: entry.entity.into_iter().map(name).collect(), values: values.collect() }
}

/// Adds the decrypted settings to the others, so that a group gets all of its settings at once.
pub(crate) fn add_secret_settings(contents: &mut Contents, exported: &ExportCredentialsResponse) {
    for setting in exported.settings.iter().filter(|setting| !is_local(&setting.name)) {
        let (resource_type, name) = (setting.resource_type, setting.resource.to_string());
        let (key, value) = (setting.name.to_string(), setting.value.to_string());
        let configs = &mut contents.configs;
        match configs.iter_mut().find(|it| it.resource_type == resource_type && it.name == name) {
            Some(known) => _ = known.values.entry(key).or_insert(value),
            None => configs.push(Configs { resource_type, name, values: [(key, value)].into() }),
        }
    }
}

pub(crate) fn decode_credentials(bytes: Bytes) -> Result<ExportCredentialsResponse, Error> {
    Ok(ExportCredentialsResponse::decode(&mut Reader::new(bytes), 0)
        .map_err(client_core::Error::from)?)
}

/// The names of the users that have SCRAM credentials.
pub(crate) async fn users(cluster: &Cluster) -> Result<BTreeSet<Str>, Error> {
    Ok(Admin::new(cluster).describe_scram(None).await?.into_iter().map(|(user, _)| user).collect())
}

pub(crate) async fn restore_credentials(
    cluster: &Cluster,
    exported: &ExportCredentialsResponse,
    existing: &BTreeSet<Str>,
) -> Result<(), Error> {
    for credential in exported.credentials.iter().filter(|it| !existing.contains(&it.user)) {
        let imported = Admin::new(cluster).import_credential(credential).await;
        imported.map_err(|error| Error::about(format!("user {}", credential.user), error))?;
    }
    Ok(())
}

/// Makes users the owners of their restored jobs, also those who are created again only later.
pub(crate) async fn restore_user_ids(cluster: &Cluster, contents: &Contents) -> Result<(), Error> {
    let parse = |(user, id): (&String, &String)| match id.parse() {
        Ok(id) => Ok((Str::copy_from(user), id)),
        Err(_) => Err(Error::Rejected(format!("the backup has an invalid ID for user {user}"))),
    };
    let ids: Vec<_> = contents.user_ids.iter().map(parse).collect::<Result<_, _>>()?;
    Ok(Admin::new(cluster).set_user_ids(&ids).await?)
}

/// Returns a warning for each user that this cluster cannot do without.
pub(crate) async fn restore_disabled_users(
    cluster: &Cluster,
    contents: &Contents,
) -> Result<Vec<String>, Error> {
    let (admin, mut warnings) = (Admin::new(cluster), Vec::new());
    for (user, since_ms) in &contents.disabled_users {
        match admin.copy_disabled_user(&Str::copy_from(user), *since_ms).await {
            Err(client_core::Error::Refused { code: ErrorCode::PolicyViolation, message }) => {
                warnings.push(format!("user {user} is disabled in the backup, but {message}"));
            }
            result => result?,
        }
    }
    Ok(warnings)
}

/// When a setting is restored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    BeforeRecords,
    /// A queue or a push subscription starts with its group's settings, and would handle finished
    /// records again.
    AfterOffsets,
    /// What a tenant has may exceed a limit that was lowered, and topics have no retention while
    /// they are filled.
    Last,
}

impl Stage {
    fn of(resource_type: i8, name: &str) -> Self {
        match config::tenant::split(name) {
            _ if resource_type == GROUP_RESOURCE => Self::AfterOffsets,
            Some((_, setting)) if setting.starts_with("max.") => Self::Last,
            _ => Self::BeforeRecords,
        }
    }
}

/// Restores the settings of one stage, and returns warnings.
pub(crate) async fn restore_configs(
    cluster: &Cluster,
    contents: &Contents,
    stage: Stage,
) -> Result<Vec<String>, Error> {
    let (admin, mut warnings) = (Admin::new(cluster), Vec::new());
    for Configs { resource_type, name, values } in &contents.configs {
        let is_wanted = |key: &str| Stage::of(*resource_type, key) == stage;
        if !values.keys().any(|key| is_wanted(key)) {
            continue;
        }
        let name = Str::copy_from(name);
        let now = describe(cluster, *resource_type, std::slice::from_ref(&name)).await?;
        let now: Vec<_> = now.iter().flat_map(|(_, entries)| entries).collect();
        let is_present = |key: &str, value: &str| {
            now.iter().filter(|it| *it.name == *key).any(|it| {
                // Earlier releases stored with a group what it inherited from all brokers.
                let is_inherited =
                    it.config_source == ALL_BROKERS_SOURCE && it.value.as_deref() == Some(value);
                is_inherited || is_set_for(*resource_type, it)
            })
        };
        let missing =
            values.iter().filter(|(key, value)| !is_present(key.as_str(), value.as_str()));
        let missing = missing.filter(|(key, _)| is_wanted(key));
        let set = |(key, value): (&String, &String)| {
            (Str::copy_from(key), ConfigChange::Set(Str::copy_from(value)))
        };
        match admin.alter_configs(*resource_type, &name, missing.map(set).collect()).await {
            Err(client_core::Error::Refused {
                code: ErrorCode::InvalidConfig | ErrorCode::InvalidRequest,
                message,
            }) if !values.keys().any(|key| config::tenant::row(key).is_some()) => {
                let of = if name.is_empty() { "all brokers" } else { &name };
                warnings.push(format!("the settings of {of} were not restored: {message}"));
            }
            result => result?,
        }
    }
    Ok(warnings)
}

/// Restores ACLs, quotas and the settings of the first stage, and returns warnings.
pub(crate) async fn restore(cluster: &Cluster, contents: &Contents) -> Result<Vec<String>, Error> {
    let mut warnings = restore_configs(cluster, contents, Stage::BeforeRecords).await?;
    let admin = Admin::new(cluster);
    let existing = admin.describe_quotas(&[], false).await?;
    let existing = Vec::from_iter(existing.into_iter().map(stored_quota));
    for quota in
        contents.quotas.iter().filter(|it| existing.iter().all(|now| now.entity != it.entity))
    {
        let name = |(kind, name): &(String, Option<String>)| {
            (Str::copy_from(kind), name.as_deref().map(Str::copy_from))
        };
        let set = |(key, value): &(String, f64)| QuotaOp {
            key: Str::copy_from(key),
            value: Some(*value),
        };
        admin
            .alter_quotas(
                quota.entity.iter().map(name).collect(),
                quota.values.iter().map(set).collect(),
            )
            .await?;
    }
    for (pattern, rules) in by_pattern(&contents.acls) {
        warnings.extend(restore_acls(&admin, &pattern, rules).await?);
    }
    Ok(warnings)
}

/// Returns a warning for each ACL with an invalid host. Earlier releases accepted those, and they
/// match no client.
async fn restore_acls(
    admin: &Admin,
    pattern: &ResourcePattern,
    rules: Vec<AclRule>,
) -> Result<Vec<String>, client_core::Error> {
    let (checked, plain): (Vec<_>, Vec<_>) =
        rules.into_iter().partition(|rule| rule.host.is_empty() || rule.host.contains('/'));
    let mut warnings = Vec::new();
    for rule in checked {
        match admin.create_acls(pattern, std::slice::from_ref(&rule)).await {
            Err(error @ client_core::Error::Refused { code: ErrorCode::InvalidRequest, .. }) => {
                let (principal, name) = (&rule.principal, &pattern.name);
                warnings.push(format!("an ACL of {principal} on {name} was not restored: {error}"));
            }
            result => result?,
        }
    }
    if !plain.is_empty() {
        admin.create_acls(pattern, &plain).await?;
    }
    Ok(warnings)
}

fn by_pattern(acls: &[Acl]) -> BTreeMap<ResourcePattern, Vec<AclRule>> {
    let mut rules = BTreeMap::<_, Vec<_>>::new();
    for Acl { resource_type, name, pattern_type, principal, host, operation, permission } in acls {
        let (resource_type, pattern_type) = (*resource_type, *pattern_type);
        let pattern = ResourcePattern { resource_type, name: Str::copy_from(name), pattern_type };
        let (principal, host) = (Str::copy_from(principal), Str::copy_from(host));
        let rule = AclRule { principal, host, operation: *operation, permission: *permission };
        rules.entry(pattern).or_default().push(rule);
    }
    rules
}
