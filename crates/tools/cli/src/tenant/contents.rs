//! Everything in a cluster that has the prefix of a tenant.

use std::time::Duration;

use client_core::{ConfigChange, Error as ClientError, QuotaEntry, QuotaOp, ScramChange};
use kafka_tools::error::Error;
use system_topics::tenant_of;
use wire::{ErrorCode, Str};

use crate::Context;
use crate::user::authorization::{self, Rules};

const GROUP_RESOURCE: i8 = 32;
/// The source of a value that was set for the group itself.
const SET_FOR_GROUP: i8 = 8;
/// The default session timeout of consumers, which is 45 seconds, and a margin.
const SESSION_WAIT: Duration = Duration::from_secs(60);
const GROUP_POLL: Duration = Duration::from_secs(1);

/// By stored names.
pub(super) struct Contents {
    topics: Vec<Str>,
    groups: Vec<Str>,
    configured_groups: Vec<Str>,
    /// With their mechanisms.
    users: Vec<(Str, Vec<i8>)>,
    acls: Rules,
    /// The ACLs that let principals outside the tenant use its names.
    pub(super) outside_acls: Rules,
    quotas: Vec<QuotaEntry>,
}

impl Contents {
    pub(super) async fn read(context: &Context<'_>, tenant: &str) -> Result<Self, Error> {
        let admin = &context.admin;
        let (prefix, user_prefix) = (format!("{tenant}."), format!("{tenant}/"));
        let is_own = |name: &Str| name.starts_with(&prefix);
        let is_own_user = |name: &str| name.starts_with(&user_prefix);
        let topics = admin.list_topics().await?.into_iter().filter_map(|topic| topic.name);
        let groups = admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.group_id);
        let configured = admin.list_config_resources(&[GROUP_RESOURCE]).await?;
        let users = admin.describe_scram(None).await?.into_iter();
        let users = users.map(|(user, all)| (user, all.iter().map(|it| it.0).collect()));
        let mut acls = authorization::all(context).await?;
        let outside_acls =
            acls.iter().filter(|it| authorization::opens_tenant(it, tenant)).cloned().collect();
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

    pub(super) fn has_users(&self) -> bool {
        !self.users.is_empty()
    }

    /// Names one of them, if there are any.
    pub(super) fn example(&self) -> Option<String> {
        let all = [
            ("the topic", self.topics.first()),
            ("the group", self.groups.first().or_else(|| self.configured_groups.first())),
            ("the user", self.users.first().map(|(user, _)| user)),
            ("the ACLs of", self.acls.first().map(|(_, rule)| &rule.principal)),
        ];
        all.into_iter().find_map(|(kind, name)| Some(format!("{kind} {}", name?)))
    }

    pub(super) async fn delete(self, context: &mut Context<'_>, tenant: &str) -> Result<(), Error> {
        let admin = &context.admin;
        for (user, mechanisms) in self.users {
            for mechanism in mechanisms {
                match admin.alter_scram(&user, vec![ScramChange::Delete { mechanism }]).await {
                    // The controller has deleted it with the tenant, and the broker was behind.
                    Err(ClientError::Refused { code: ErrorCode::ResourceNotFound, .. }) => {}
                    deleted => deleted?,
                }
            }
        }
        authorization::remove(context, &self.acls).await?;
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
        delete_groups(context, tenant, self.groups).await
    }
}

/// The members of a deleted tenant's groups cannot leave any more, so their sessions have to expire.
async fn delete_groups(
    context: &mut Context<'_>,
    tenant: &str,
    mut groups: Vec<Str>,
) -> Result<(), Error> {
    let deadline = context.env.now() + SESSION_WAIT;
    let mut is_announced = false;
    loop {
        for group in std::mem::take(&mut groups) {
            match context.admin.delete_group(&group).await {
                Ok(()) | Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
                Err(ClientError::Refused { code: ErrorCode::NonEmptyGroup, .. }) => {
                    groups.push(group)
                }
                Err(error) => return Err(error.into()),
            }
        }
        let Some(group) = groups.first() else { return Ok(()) };
        if context.env.now() >= deadline {
            return Err(Error::Refused(format!(
                "tenant {tenant} is deleted, but its group {group} still has members; repeat the \
                 command when their sessions have expired"
            )));
        }
        if !std::mem::replace(&mut is_announced, true) {
            context.terminal.complain(format!(
                "waiting up to {} seconds for the sessions in group {group} to expire",
                SESSION_WAIT.as_secs()
            ));
        }
        context.env.sleep(GROUP_POLL).await;
    }
}
