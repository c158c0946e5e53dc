//! A copy of the ACLs, quotas, users and settings other than those of topics.
//!
//! It reads what the metadata feed names, at the feed's source. After an error, the same changes can
//! be read again.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{
    Admin, Cluster, ConfigEntry, ConfigResource, QuotaEntity, QuotaEntry, ResourcePattern,
    TOPIC_RESOURCE, check,
};
use env::Env;
use feed::{AclKey, MetadataChanges};
use sorting::SharedSort as _;
use wire::acl::ANY;
use wire::extension::{DESCRIBED_PRINCIPALS_MAX, Extension as _};
use wire::extensions::describe_principals_request::NamedUser;
use wire::extensions::{
    DescribePrincipalsRequest, DescribePrincipalsResponse, ExportCredentialsRequest,
    ExportCredentialsResponse,
};
use wire::messages::describe_client_quotas_request::ComponentData;
use wire::messages::describe_user_scram_credentials_request::UserName;
use wire::messages::{
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest,
    DescribeUserScramCredentialsRequest, ListConfigResourcesRequest,
};
use wire::{ApiRequest, ErrorCode, Str, Writer};

use crate::manifest::{Acl, Configs, Contents, Quota};
use crate::metadata::{
    BROKER_RESOURCE, CLIENT_METRICS_RESOURCE, GROUP_RESOURCE, describe_each, is_set_for,
    stored_quota, values,
};
use crate::secrets::Key;
use crate::{Error, brokers};

/// Precedes the name of a setting among what a backup has omitted. Backups store it.
pub(crate) const OMITTED_SETTING: &str = "the broker setting ";

/// Each changed ACL or quota costs a request, so with more changes than this all are read.
const NAMED_MAX: usize = 100;
/// The broker settings that a topic of a manifest can inherit.
const TOPIC_DEFAULTS: [&str; 4] = [
    "log.cleaner.delete.retention.ms",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
];

#[derive(Default)]
pub(crate) struct ClusterSettings {
    configs: BTreeMap<ConfigResource, ResourceSettings>,
    acls: BTreeMap<AclKey, Vec<Acl>>,
    quotas: BTreeMap<QuotaEntity, Quota>,
    /// The users with SCRAM credentials, and their IDs. Older releases have no IDs.
    users: BTreeMap<Str, Option<String>>,
    disabled_users: BTreeMap<String, i64>,
    /// The SCRAM credentials and the groups' settings, if the backup has a passphrase.
    pub(crate) secrets: ExportCredentialsResponse,
    has_authorizer: bool,
    /// The values of [`TOPIC_DEFAULTS`] at the source.
    topic_defaults: BTreeMap<String, String>,
}

struct ResourceSettings {
    values: BTreeMap<String, String>,
    /// The names of the sensitive ones, whose values brokers do not describe.
    hidden: Vec<String>,
}

/// The broker that has reported the changes.
#[derive(Clone, Copy)]
struct Source<'a> {
    cluster: &'a Cluster,
    broker: i32,
}

impl Source<'_> {
    async fn call<R: ApiRequest + Sync>(self, request: &R) -> Result<R::Response, Error> {
        Ok(self.cluster.broker(self.broker).await?.call(request).await?)
    }
}

impl ClusterSettings {
    pub(crate) fn is_affected(changes: &MetadataChanges) -> bool {
        changes.is_unlisted
            || changes.configs.iter().any(|it| it.kind != TOPIC_RESOURCE)
            || !(changes.acls.is_empty() && changes.quotas.is_empty() && changes.users.is_empty())
    }

    /// Returns whether the settings that topics inherit from the brokers have changed.
    pub(crate) async fn refresh(
        &mut self,
        cluster: &Cluster,
        broker: i32,
        has_key: bool,
        changes: &MetadataChanges,
    ) -> Result<bool, Error> {
        let source = Source { cluster, broker };
        let is_all = changes.is_unlisted;
        let has_configs = |kind: i8| is_all || changes.configs.iter().any(|it| it.kind == kind);
        let has_users = is_all || !changes.users.is_empty();
        if has_key && (has_users || has_configs(GROUP_RESOURCE)) {
            self.secrets = export_secrets(source).await?;
        }
        if has_users {
            self.read_users(source, (!is_all).then_some(&changes.users)).await?;
            self.disabled_users = disabled_users(source).await?;
        }
        self.read_configs(source, (!is_all).then_some(&changes.configs)).await?;
        if is_all || changes.acls.len() > NAMED_MAX {
            self.read_acls(source, None).await?;
        } else {
            for key in &changes.acls {
                self.read_acls(source, Some(key)).await?;
            }
        }
        if is_all || changes.quotas.len() > NAMED_MAX {
            self.read_quotas(source, None).await?;
        } else {
            for entity in &changes.quotas {
                self.read_quotas(source, Some(entity)).await?;
            }
        }
        if !has_configs(BROKER_RESOURCE) {
            return Ok(false);
        }
        let before = std::mem::replace(&mut self.topic_defaults, topic_defaults(source).await?);
        Ok(before != self.topic_defaults)
    }

    /// Returns contents with only the settings, ACLs, quotas and users, and whether secrets are left out
    /// for lack of a key.
    pub(crate) fn contents(&self, env: &Env, key: Option<&Key>) -> Result<(Contents, bool), Error> {
        let mut contents = Contents { has_authorizer: self.has_authorizer, ..Contents::default() };
        let mut lacks_secrets = false;
        if let Some(key) = key {
            let mut writer = Writer::contiguous();
            self.secrets.encode(&mut writer, 0).map_err(client_core::Error::from)?;
            contents.secrets = Some(key.secrets(env, &writer.into_bytes())?);
        } else if !self.users.is_empty() {
            contents.omitted.push("the SCRAM credentials of users".to_owned());
            lacks_secrets = true;
        }
        contents.disabled_users.clone_from(&self.disabled_users);
        for (user, id) in &self.users {
            contents.user_ids.extend(id.clone().map(|id| (user.to_string(), id)));
        }
        let exported = self.secrets.settings.iter().map(|it| (&*it.resource, &*it.name));
        let exported = BTreeSet::from_iter(exported);
        for (ConfigResource { kind, name }, settings) in &self.configs {
            for hidden in &settings.hidden {
                if *kind != GROUP_RESOURCE {
                    // The new cluster generates its own key for mirror links.
                    if !system_topics::settings::is_owned(hidden) {
                        contents.omitted.push(format!("{OMITTED_SETTING}{hidden}"));
                    }
                } else if !exported.contains(&(name.as_str(), hidden.as_str())) {
                    contents.omitted.push(format!("the setting {hidden} of group {name}"));
                    lacks_secrets |= key.is_none();
                }
            }
            contents.configs.extend((!settings.values.is_empty()).then(|| Configs {
                resource_type: *kind,
                name: name.to_string(),
                values: settings.values.clone(),
            }));
        }
        contents.acls = self.acls.values().flatten().cloned().collect();
        contents.quotas = self.quotas.values().cloned().collect();
        Ok((contents, lacks_secrets))
    }

    async fn read_configs(
        &mut self,
        source: Source<'_>,
        named: Option<&BTreeSet<ConfigResource>>,
    ) -> Result<(), Error> {
        let resources = match named {
            Some(named) => Vec::from_iter(named.iter().cloned()),
            None => list_configs(source).await?,
        };
        if named.is_none() {
            self.configs.clear();
        }
        for kind in [BROKER_RESOURCE, CLIENT_METRICS_RESOURCE, GROUP_RESOURCE] {
            // The settings of a single broker are not for another cluster.
            let is_stored = |name: &Str| kind != BROKER_RESOURCE || name.is_empty();
            let names = resources.iter().filter(|it| it.kind == kind).map(|it| it.name.clone());
            let names = Vec::from_iter(names.filter(is_stored));
            let described =
                describe_each(source.cluster, Some(source.broker), kind, &names).await?;
            for (name, entries) in described {
                let resource = ConfigResource { kind, name: name.detach() };
                match ResourceSettings::of(kind, &entries?) {
                    Some(settings) => self.configs.insert(resource, settings),
                    None => self.configs.remove(&resource),
                };
            }
        }
        Ok(())
    }

    /// Reads the ACLs of one pattern and principal, or all.
    async fn read_acls(&mut self, source: Source<'_>, key: Option<&AclKey>) -> Result<(), Error> {
        let request = DescribeAclsRequest {
            resource_type_filter: key.map_or(ANY, |it| it.pattern.resource_type),
            resource_name_filter: key.map(|it| it.pattern.name.clone()),
            pattern_type_filter: key.map_or(ANY, |it| it.pattern.pattern_type),
            principal_filter: key.map(|it| it.principal.clone()),
            host_filter: None,
            operation: ANY,
            permission_type: ANY,
            ..DescribeAclsRequest::default()
        };
        let response = source.call(&request).await?;
        self.has_authorizer = response.error_code != ErrorCode::SecurityDisabled.code();
        if self.has_authorizer {
            check(response.error_code, response.error_message.as_deref())?;
        }
        let mut found = BTreeMap::<AclKey, Vec<Acl>>::new();
        for resource in response.resources {
            let (resource_type, pattern_type) = (resource.resource_type, resource.pattern_type);
            let name = resource.resource_name.detach();
            for rule in resource.acls {
                let pattern = ResourcePattern { resource_type, name: name.clone(), pattern_type };
                let key = AclKey { pattern, principal: rule.principal.detach() };
                found.entry(key).or_default().push(Acl {
                    resource_type,
                    name: name.to_string(),
                    pattern_type,
                    principal: rule.principal.to_string(),
                    host: rule.host.to_string(),
                    operation: rule.operation,
                    permission: rule.permission_type,
                });
            }
        }
        for acls in found.values_mut() {
            acls.shared_sort_by_key(|it| (it.operation, it.permission, it.host.clone()));
        }
        match key {
            Some(key) => _ = self.acls.remove(key),
            None => self.acls.clear(),
        }
        self.acls.extend(found);
        Ok(())
    }

    /// Reads the quotas of one entity, or all.
    async fn read_quotas(
        &mut self,
        source: Source<'_>,
        entity: Option<&QuotaEntity>,
    ) -> Result<(), Error> {
        let component = |(entity_type, name): &(Str, Option<Str>)| ComponentData {
            entity_type: entity_type.clone(),
            // 0 matches the name, and 1 the default entity.
            match_type: i8::from(name.is_none()),
            r#match: name.clone(),
            ..ComponentData::default()
        };
        let request = DescribeClientQuotasRequest {
            components: entity.into_iter().flatten().map(component).collect(),
            strict: entity.is_some(),
            ..DescribeClientQuotasRequest::default()
        };
        let response = source.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        match entity {
            Some(entity) => _ = self.quotas.remove(&sorted(entity.clone())),
            None => self.quotas.clear(),
        }
        for entry in response.entries.unwrap_or_default() {
            let parts = entry.entity.iter();
            let entity =
                parts.map(|it| (it.entity_type.detach(), it.entity_name.as_ref().map(Str::detach)));
            let entity = sorted(entity.collect());
            let values = entry.values.into_iter().map(|it| (it.key, it.value)).collect();
            self.quotas.insert(entity.clone(), stored_quota(QuotaEntry { entity, values }));
        }
        Ok(())
    }

    async fn read_users(
        &mut self,
        source: Source<'_>,
        named: Option<&BTreeSet<Str>>,
    ) -> Result<(), Error> {
        let name = |name: &Str| UserName { name: name.clone(), ..UserName::default() };
        let named = named.filter(|it| it.len() <= DESCRIBED_PRINCIPALS_MAX);
        // An empty list means all users.
        let users = Some(named.into_iter().flatten().map(name).collect());
        let request = DescribeUserScramCredentialsRequest { users, ..Default::default() };
        let response = source.call(&request).await?;
        check(response.error_code, response.error_message.as_deref())?;
        let mut existing = Vec::new();
        for result in response.results {
            if result.error_code != ErrorCode::ResourceNotFound.code() {
                check(result.error_code, result.error_message.as_deref())?;
                existing.push(result.user.detach());
            }
        }
        match named {
            Some(named) => named.iter().for_each(|user| _ = self.users.remove(user)),
            None => self.users.clear(),
        }
        for some in existing.chunks(DESCRIBED_PRINCIPALS_MAX) {
            let mut ids = user_ids(source, some).await?;
            self.users.extend(some.iter().map(|user| (user.clone(), ids.remove(user))));
        }
        Ok(())
    }
}

impl ResourceSettings {
    /// `None` if nothing is set for the resource.
    fn of(kind: i8, entries: &[ConfigEntry]) -> Option<Self> {
        let is_set = |entry: &ConfigEntry| is_set_for(kind, entry);
        let hidden = entries.iter().filter(|entry| is_set(entry) && entry.value.is_none());
        let hidden = hidden.map(|entry| entry.name.to_string()).collect();
        entries.iter().any(is_set).then(|| Self { values: values(entries, &is_set), hidden })
    }
}

fn sorted(mut entity: QuotaEntity) -> QuotaEntity {
    entity.shared_sort();
    entity
}

async fn list_configs(source: Source<'_>) -> Result<Vec<ConfigResource>, Error> {
    let resource_types = vec![CLIENT_METRICS_RESOURCE, GROUP_RESOURCE];
    let request = ListConfigResourcesRequest { resource_types, ..Default::default() };
    let response = source.call(&request).await?;
    check(response.error_code, None)?;
    let listed = response.config_resources.into_iter();
    let listed = listed.map(|it| ConfigResource { kind: it.resource_type, name: it.resource_name });
    Ok(listed.chain([ConfigResource { kind: BROKER_RESOURCE, name: Str::new() }]).collect())
}

async fn topic_defaults(source: Source<'_>) -> Result<BTreeMap<String, String>, Error> {
    let admin = Admin::new(source.cluster);
    let names = [Str::from(source.broker.to_string())];
    let keys = TOPIC_DEFAULTS.map(Str::from_static);
    let mut defaults = BTreeMap::new();
    let described =
        admin.describe_named_configs(Some(source.broker), BROKER_RESOURCE, &names, &keys);
    for (_, entries) in described.await? {
        // A topic keeps an inherited value only if somebody has set it.
        for entry in entries? {
            let value = format!("{:?} from {}", entry.value, entry.config_source);
            defaults.insert(entry.name.to_string(), value);
        }
    }
    Ok(defaults)
}

/// Returns none for Apache Kafka and older releases.
async fn disabled_users(source: Source<'_>) -> Result<BTreeMap<String, i64>, Error> {
    let users = match source.cluster.broker(source.broker).await?.disabled_users().await {
        Err(client_core::Error::Refused { code: ErrorCode::UnsupportedVersion, .. }) => Vec::new(),
        users => users?,
    };
    Ok(users.into_iter().map(|it| (it.name.to_string(), it.since_ms)).collect())
}

/// Returns none for older releases.
async fn user_ids(source: Source<'_>, users: &[Str]) -> Result<BTreeMap<Str, String>, Error> {
    let named = |name: &Str| NamedUser { name: name.clone(), ..NamedUser::default() };
    let users = users.iter().map(named).collect();
    let message = DescribePrincipalsRequest { users, ..DescribePrincipalsRequest::default() };
    let unknown_tagged_fields = message.to_tags().map_err(client_core::Error::from)?;
    let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
    let response = source.call(&request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    let described = DescribePrincipalsResponse::from_tags(&response.unknown_tagged_fields);
    let described = described.transpose().map_err(client_core::Error::from)?;
    let principals = described.into_iter().flat_map(|it| it.principals).filter(|it| it.exists);
    Ok(principals.map(|it| (it.name, it.user_id.to_string())).collect())
}

async fn export_secrets(source: Source<'_>) -> Result<ExportCredentialsResponse, Error> {
    let request = ExportCredentialsRequest::default();
    let mut response = brokers::call(source.cluster, source.broker, &request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    response.settings.retain(|setting| setting.resource_type == GROUP_RESOURCE);
    Ok(response)
}
