//! Reads the items of a source and of its mirror.

use client_core::{AclRule, Admin, Cluster, ResourcePattern, check};
use sorting::{CollectMap as _, SharedSort as _};
use wire::extension::Extension as _;
use wire::extensions::{ExportCredentialsRequest, ExportCredentialsResponse};
use wire::messages::AlterReplicaLogDirsRequest;
use wire::{ErrorCode, Str};

use super::item::{BROKER_RESOURCE, GROUP_RESOURCE, TOPIC};
use super::{Item, Items, Kind, Value};
use crate::error::During as _;
use crate::{Error, LinkOptions};

/// A cluster's users, tenants and group settings, or why it does not reveal them.
pub(crate) type Export = Result<Items, String>;

/// The items of the kinds that a link copies, and that both clusters reveal.
#[derive(Default)]
pub(crate) struct Both {
    pub(crate) kinds: Vec<Kind>,
    pub(crate) source: Items,
    pub(crate) mirror: Items,
    pub(crate) not_copied: Vec<String>,
}

pub(crate) async fn read(
    options: &LinkOptions,
    (source, exported): (&Cluster, &Export),
    mirror: &Cluster,
) -> Result<Both, Error> {
    let mut both = Both::default();
    for (kind, what, is_wanted) in
        [(Kind::Acl, "ACLs", options.acls), (Kind::Quota, "quotas", options.quotas)]
    {
        if !is_wanted {
            continue;
        }
        let mut theirs = match describe(source, kind).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => continue,
            Err(error) if !error.may_pass() => {
                both.not_copied.push(format!("{what}: {error}"));
                continue;
            }
            theirs => theirs.during(format!("read the source's {what}"))?,
        };
        match describe(mirror, kind).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
                let text = format!("{} ACLs: this cluster has no authorizer", theirs.len());
                both.not_copied.extend((!theirs.is_empty()).then_some(text));
            }
            ours => {
                both.mirror.append(&mut ours.during(format!("read this cluster's {what}"))?);
                both.source.append(&mut theirs);
                both.kinds.push(kind);
            }
        }
    }
    if let Ok(theirs) = exported {
        match export(mirror).await? {
            Ok(mut ours) => {
                both.mirror.append(&mut ours);
                both.source.extend(theirs.clone());
                both.kinds.extend([Kind::Tenant, Kind::User, Kind::Group]);
            }
            Err(reason) => both.not_copied.push(format!("users, tenants and queues: {reason}")),
        }
    }
    Ok(both)
}

pub(crate) async fn export(cluster: &Cluster) -> Result<Export, Error> {
    let response = match request_export(cluster).await {
        Ok(Some(response)) if response.has_settings => response,
        Ok(Some(_)) => return Ok(Err("a broker runs an older version of Ottla".to_owned())),
        Ok(None) => return Ok(Err("the source is not Ottla".to_owned())),
        Err(client_core::Error::Refused {
            code: ErrorCode::ClusterAuthorizationFailed, ..
        }) => {
            return Ok(Err(
                "the link's user needs Alter and ClusterAction on the cluster".to_owned()
            ));
        }
        Err(error) => return Err(error).during("read users, tenants and group settings"),
    };
    let mut items = Items::new();
    for credential in response.credentials {
        items
            .entry(Item::User(credential.user.to_string()))
            .or_default()
            .credentials
            .push(credential);
    }
    if !items.is_empty() {
        for (user, id) in Admin::new(cluster).user_ids().await.during("read the IDs of users")? {
            items.entry(Item::User(user.to_string())).and_modify(|it| it.user_id = id);
        }
    }
    for it in response.settings {
        let item = match config::tenant::split(&it.name) {
            _ if it.resource_type == GROUP_RESOURCE => Item::Group(it.resource.to_string()),
            Some((tenant, _)) => Item::Tenant(tenant.to_owned()),
            None => continue,
        };
        items.entry(item).or_default().settings.insert(it.name.to_string(), it.value.to_string());
    }
    Ok(Ok(items))
}

pub(crate) async fn is_ottla(cluster: &Cluster) -> Result<bool, Error> {
    match request_export(cluster).await {
        Err(client_core::Error::Refused {
            code: ErrorCode::ClusterAuthorizationFailed, ..
        }) => Ok(true),
        response => Ok(response.during("reach the source")?.is_some()),
    }
}

async fn request_export(
    cluster: &Cluster,
) -> Result<Option<ExportCredentialsResponse>, client_core::Error> {
    let unknown_tagged_fields = ExportCredentialsRequest::default().to_tags()?;
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let tags = match cluster.call(&carrier).await {
        // Old versions of Apache Kafka have no tagged fields, and hosted services lack the request.
        Err(error) if !error.may_pass() => return Ok(None),
        response => response?.unknown_tagged_fields,
    };
    let Some(response) = ExportCredentialsResponse::from_tags(&tags).transpose()? else {
        return Ok(None);
    };
    check(response.error_code, response.error_message.as_deref())?;
    Ok(Some(response))
}

/// Names the users, tenants and groups with settings, as far as Kafka's own requests reveal them.
/// A kind that cannot be listed is an error among them.
pub(crate) async fn unexported(cluster: &Cluster) -> Vec<Result<Item, String>> {
    let admin = Admin::new(cluster);
    let users = admin.describe_scram(None).await;
    let users =
        users.map(|all| Vec::from_iter(all.iter().map(|(it, _)| Item::User(it.to_string()))));
    let groups = admin.list_config_resources(&[GROUP_RESOURCE]).await.map(|all| {
        let groups = all.iter().filter(|it| it.kind == GROUP_RESOURCE);
        groups.map(|it| Item::Group(it.name.to_string())).collect()
    });
    let tenants = admin.describe_config_synonyms(BROKER_RESOURCE, &Str::new()).await.map(|all| {
        let settings = all.iter().filter_map(|it| config::tenant::split(&it.name));
        let states = settings.filter(|(_, setting)| *setting == config::tenant::STATE);
        states.map(|(tenant, _)| Item::Tenant(tenant.to_owned())).collect()
    });
    let mut items = Vec::new();
    for (kind, listed) in [("users", users), ("queues", groups), ("tenants", tenants)] {
        match listed {
            Ok(listed) => items.extend(listed.into_iter().map(Ok)),
            Err(error)
                if error.may_pass()
                    || matches!(
                        error,
                        client_core::Error::Refused {
                            code: ErrorCode::ClusterAuthorizationFailed,
                            ..
                        }
                    ) =>
            {
                items.push(Err(format!("the source's {kind}, if any, cannot be listed: {error}")));
            }
            // The cluster is too old for this request.
            Err(_) => {}
        }
    }
    items
}

pub(crate) async fn has_acl(cluster: &Cluster, topic: &str) -> Result<bool, client_core::Error> {
    Ok(describe(cluster, Kind::Acl).await?.keys().any(|it| it.covers(TOPIC, topic)))
}

async fn describe(cluster: &Cluster, kind: Kind) -> Result<Items, client_core::Error> {
    let admin = Admin::new(cluster);
    if kind == Kind::Acl { acls(&admin).await } else { quotas(&admin).await }
}

async fn acls(admin: &Admin) -> Result<Items, client_core::Error> {
    let item = |(on, rule): (ResourcePattern, AclRule)| {
        let who =
            (rule.principal.to_string(), rule.host.to_string(), rule.operation, rule.permission);
        (Item::Acl((on.resource_type, on.name.to_string(), on.pattern_type), who), Value::default())
    };
    Ok(admin.describe_acls(None).await?.into_iter().map(item).collect_map())
}

async fn quotas(admin: &Admin) -> Result<Items, client_core::Error> {
    let mut items = Items::new();
    for entry in admin.describe_quotas(&[], false).await? {
        let part = |(kind, name): &(Str, Option<Str>)| {
            (kind.to_string(), name.as_ref().map(Str::to_string))
        };
        let mut entity: Vec<_> = entry.entity.iter().map(part).collect();
        entity.shared_sort();
        items.extend(entry.values.iter().map(|(key, value)| {
            (
                Item::Quota(entity.clone(), key.to_string()),
                Value { quota: *value, ..Value::default() },
            )
        }));
    }
    Ok(items)
}
