//! Everything in a cluster that has the prefix of a tenant.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{
    AclRule, Admin, ConfigChange, Error as ClientError, QuotaEntry, QuotaOp, ResourcePattern,
    ScramChange, TOPIC_RESOURCE, TenantDescription,
};
use system_topics::settings::PROTECTION;
use system_topics::tenant_of;
use wire::acl::{ALLOW, GROUP, TOPIC, TRANSACTIONAL_ID};
use wire::{ErrorCode, Str};

use crate::{DELETED, Error, alter, state};

const TYPES: [i8; 3] = [TOPIC, GROUP, TRANSACTIONAL_ID];

const GROUP_RESOURCE: i8 = 32;
/// The source of a value that was set for the group itself.
const SET_FOR_GROUP: i8 = 8;
/// The default session timeout of consumers, which is 45 seconds, and a margin.
const SESSION_WAIT: Duration = Duration::from_secs(60);
const GROUP_POLL: Duration = Duration::from_secs(1);

type Rules = Vec<(ResourcePattern, AclRule)>;

/// Deletes a tenant with everything in it, including its topics and tables. Its users are shut out
/// first, so that nothing new appears. `progress` is told of a long wait.
///
/// # Errors
/// A topic is protected, or a step has failed. The deletion can be repeated.
pub async fn delete(
    admin: &Admin,
    tenant: TenantDescription,
    progress: impl FnMut(String),
) -> Result<(), Error> {
    let name = &tenant.name;
    // Only before the deletion do the topics name their tables in a foreign catalog. So nothing is
    // deleted without this list.
    let mut all_tables = tables(admin, name).await?;
    // The controller lifts the protection of a deleted tenant's topics.
    if tenant.state != DELETED {
        reject_protected(admin, name).await?;
    }
    alter(admin, name, state(DELETED)).await?;
    // An active tenant with topics cannot lose its encryption key, so this is a second request.
    if !tenant.settings.is_empty() {
        alter(admin, name, tenant.settings.into_keys().map(|key| (key, None)).collect()).await?;
    }
    let groups = Contents::read(admin, name).await?.delete(admin).await?;
    all_tables.extend(tables(admin, name).await?);
    for table in all_tables {
        match table_admin::drop_table(admin.cluster(), &table).await {
            Err(ClientError::Refused { code: ErrorCode::ResourceNotFound, .. }) => {}
            dropped => dropped?,
        }
    }
    delete_groups(admin, name, groups, progress).await
}

async fn reject_protected(admin: &Admin, tenant: &str) -> Result<(), Error> {
    let prefix = format!("{tenant}.");
    let topics = admin.list_topics().await?.into_iter().filter_map(|topic| topic.name);
    let topics: Vec<Str> = topics.filter(|name| name.starts_with(&prefix)).collect();
    if topics.is_empty() {
        return Ok(());
    }
    let keys = [Str::from_static(PROTECTION)];
    for (topic, entries) in
        admin.describe_named_configs(None, TOPIC_RESOURCE, &topics, &keys).await?
    {
        let is_protected = entries?
            .iter()
            .any(|it| it.name == PROTECTION && it.value.as_deref().map(str::trim) == Some("true"));
        if is_protected {
            return Err(Error::Rejected(format!(
                "topic {topic} is protected, so nothing was deleted; to lift the protection, run \
                 `ottla config set topic {topic} {PROTECTION}=false`"
            )));
        }
    }
    Ok(())
}

/// Returns the names of a tenant's Iceberg tables, also of those whose topics are gone.
///
/// # Errors
/// The catalog cannot be read.
pub async fn tables(admin: &Admin, tenant: &str) -> Result<BTreeSet<String>, Error> {
    let all = table_admin::list(admin.cluster(), true).await?;
    let prefix = format!("{tenant}.");
    let own =
        all.into_iter().filter(|it| it.topic.starts_with(&prefix) && it.table.starts_with(&prefix));
    Ok(own.map(|it| it.table).collect())
}

/// By stored names.
pub(crate) struct Contents {
    topics: Vec<Str>,
    groups: Vec<Str>,
    configured_groups: Vec<Str>,
    /// With their mechanisms.
    users: Vec<(Str, Vec<i8>)>,
    acls: Rules,
    /// The ACLs that let principals outside the tenant use its names.
    pub(crate) outside_acls: Rules,
    quotas: Vec<QuotaEntry>,
}

impl Contents {
    pub(crate) async fn read(admin: &Admin, tenant: &str) -> Result<Self, Error> {
        let (prefix, user_prefix) = (format!("{tenant}."), format!("{tenant}/"));
        let is_own = |name: &Str| name.starts_with(&prefix);
        let is_own_user = |name: &str| name.starts_with(&user_prefix);
        let topics = admin.list_topics().await?.into_iter().filter_map(|topic| topic.name);
        let groups = admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.group_id);
        let configured = admin.list_config_resources(&[GROUP_RESOURCE]).await?;
        let users = admin.describe_scram(None).await?.into_iter();
        let users = users.map(|(user, all)| (user, all.iter().map(|it| it.0).collect()));
        let mut acls = match admin.describe_acls(None).await {
            Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => Vec::new(),
            described => described?,
        };
        let outside_acls = acls.iter().filter(|it| opens_tenant(it, tenant)).cloned().collect();
        acls.retain(|(_, it)| it.principal.split_once(':').is_some_and(|it| is_own_user(it.1)));
        let mut quotas = admin.describe_quotas(&[], false).await?;
        quotas.retain(|quota| {
            let mut parts = quota.entity.iter();
            parts.any(|(kind, name)| kind == "user" && name.as_deref().is_some_and(is_own_user))
        });
        Ok(Self {
            topics: topics.filter(|name| is_own(name) || tenant_of(name) == Some(tenant)).collect(),
            groups: groups.filter(is_own).collect(),
            configured_groups: configured.into_iter().map(|it| it.name).filter(is_own).collect(),
            users: users.filter(|(user, _)| is_own_user(user)).collect(),
            acls,
            outside_acls,
            quotas,
        })
    }

    pub(crate) fn has_users(&self) -> bool {
        !self.users.is_empty()
    }

    /// Names one of them, if there are any.
    pub(crate) fn example(&self) -> Option<String> {
        let all = [
            ("the topic", self.topics.first()),
            ("the group", self.groups.first().or_else(|| self.configured_groups.first())),
            ("the user", self.users.first().map(|(user, _)| user)),
            ("the ACLs of", self.acls.first().map(|(_, rule)| &rule.principal)),
        ];
        all.into_iter().find_map(|(kind, name)| Some(format!("{kind} {}", name?)))
    }

    /// Returns the groups, which are left.
    async fn delete(self, admin: &Admin) -> Result<Vec<Str>, Error> {
        for (user, mechanisms) in self.users {
            for mechanism in mechanisms {
                match admin.alter_scram(&user, vec![ScramChange::Delete { mechanism }]).await {
                    // The controller has deleted it with the tenant, and the broker was behind.
                    Err(ClientError::Refused { code: ErrorCode::ResourceNotFound, .. }) => {}
                    deleted => deleted?,
                }
            }
        }
        for (pattern, rule) in &self.acls {
            admin.delete_acls(pattern, std::slice::from_ref(rule)).await?;
        }
        for QuotaEntry { entity, values } in self.quotas {
            let ops = values.into_iter().map(|(key, _)| QuotaOp { key, value: None });
            admin.alter_quotas(entity, ops.collect()).await?;
        }
        for group in &self.configured_groups {
            for (_, all) in
                admin.describe_configs(GROUP_RESOURCE, std::slice::from_ref(group)).await?
            {
                let set = all?.into_iter().filter(|entry| entry.config_source == SET_FOR_GROUP);
                let changes = set.map(|entry| (entry.name, ConfigChange::Delete));
                admin.alter_configs(GROUP_RESOURCE, group, changes.collect()).await?;
            }
        }
        for (_, deleted) in admin.delete_topics(&self.topics).await? {
            deleted?;
        }
        Ok(self.groups)
    }
}

/// The members of a deleted tenant's groups cannot leave any more, so their sessions have to expire.
async fn delete_groups(
    admin: &Admin,
    tenant: &str,
    mut groups: Vec<Str>,
    mut progress: impl FnMut(String),
) -> Result<(), Error> {
    let env = admin.cluster().env();
    let deadline = env.now() + SESSION_WAIT;
    let mut is_announced = false;
    loop {
        for group in std::mem::take(&mut groups) {
            match admin.delete_group(&group).await {
                Ok(()) | Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
                Err(ClientError::Refused { code: ErrorCode::NonEmptyGroup, .. }) => {
                    groups.push(group)
                }
                Err(error) => return Err(error.into()),
            }
        }
        let Some(group) = groups.first() else { return Ok(()) };
        if env.now() >= deadline {
            return Err(Error::Rejected(format!(
                "tenant {tenant} is deleted, but its group {group} still has members; repeat the \
                 command when their sessions have expired"
            )));
        }
        if !std::mem::replace(&mut is_announced, true) {
            progress(format!(
                "waiting up to {} seconds for the sessions in group {group} to expire",
                SESSION_WAIT.as_secs()
            ));
        }
        env.sleep(GROUP_POLL).await;
    }
}

/// Whether an ACL gives a principal outside a tenant access to names inside it.
pub fn opens_tenant((pattern, rule): &(ResourcePattern, AclRule), tenant: &str) -> bool {
    let prefix = format!("{tenant}.");
    let holder = rule.principal.split_once(':').and_then(|(_, name)| name.split_once('/'));
    rule.permission == ALLOW
        && TYPES.contains(&pattern.resource_type)
        && holder.is_none_or(|(of, _)| of != tenant)
        && (pattern.covers_prefix(&prefix) || pattern.name.starts_with(&prefix))
}
