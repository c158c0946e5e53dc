//! Reads the items of a source and of its mirror.

use client_core::{Admin, Cluster, QuotaEntity, check};
use feed::AclKey;
use sorting::SharedSort as _;
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::acl::{ANY, TOPIC};
use wire::extension::Extension as _;
use wire::extensions::{ExportCredentialsRequest, ExportCredentialsResponse};
use wire::messages::describe_client_quotas_request::ComponentData;
use wire::messages::{
    AlterReplicaLogDirsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
};
use wire::{ErrorCode, Str};

use super::item::{BROKER_RESOURCE, GROUP_RESOURCE};
use super::{Inventory, Item, Items, Kind, Value};
use crate::error::During as _;
use crate::layout::Describer;
use crate::{Error, LinkOptions};

// How a filter of quotas matches a name.
const EXACT_NAME: i8 = 0;
const DEFAULT_NAME: i8 = 1;

/// A cluster's users, tenants and group settings, or why it does not reveal them.
pub(crate) type Export = Result<Items, String>;

/// See [`unexported`].
pub(crate) type Unexported = Vec<Result<Item, String>>;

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
    (source, of_source): (Describer<'_>, &mut Inventory),
    (mirror, of_mirror): (Describer<'_>, &mut Inventory),
) -> Result<Both, Error> {
    let mut both = Both::default();
    for (kind, what, is_wanted) in
        [(Kind::Acl, "ACLs", options.acls), (Kind::Quota, "quotas", options.quotas)]
    {
        if !is_wanted {
            continue;
        }
        let mut theirs = match of_source.describe(source, kind).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => continue,
            Err(error) if !error.may_pass() => {
                both.not_copied.push(format!("{what}: {error}"));
                continue;
            }
            theirs => theirs.during(format!("read the source's {what}"))?,
        };
        match of_mirror.describe(mirror, kind).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
                let text = format!(
                    "{} ACLs: this cluster has no authorizer, so every client can read its mirrors, \
                     also those with passwords; start it with --secure",
                    theirs.len()
                );
                both.not_copied.extend((!theirs.is_empty()).then_some(text));
            }
            ours => {
                both.mirror.append(&mut ours.during(format!("read this cluster's {what}"))?);
                both.source.append(&mut theirs);
                both.kinds.push(kind);
            }
        }
    }
    if let Ok(theirs) = of_source.export(source).await? {
        match of_mirror.export(mirror).await? {
            Ok(ours) => {
                both.mirror.extend(ours.clone());
                both.source.extend(theirs.clone());
                both.kinds.extend([Kind::Tenant, Kind::User, Kind::Group]);
            }
            Err(reason) => both.not_copied.push(format!("users, tenants and queues: {reason}")),
        }
    }
    Ok(both)
}

pub(super) async fn export(cluster: Describer<'_>) -> Result<Export, Error> {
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
        for (user, id) in
            Admin::new(cluster.cluster).user_ids().await.during("read the IDs of users")?
        {
            items.entry(Item::User(user.to_string())).and_modify(|it| it.user_id = id);
        }
    }
    for it in response.settings {
        let item = match config::tenant::split(&it.name) {
            _ if it.resource_type == GROUP_RESOURCE => Item::Group(it.resource.to_string()),
            Some((tenant, _)) => Item::Tenant(tenant.to_owned()),
            None => match it.name.strip_prefix(DISABLED_USER_PREFIX) {
                Some(user) => Item::Disabled(user.to_owned()),
                None => continue,
            },
        };
        items.entry(item).or_default().settings.insert(it.name.to_string(), it.value.to_string());
    }
    Ok(Ok(items))
}

pub(crate) async fn is_ottla(cluster: &Cluster) -> Result<bool, Error> {
    match request_export(Describer::any(cluster)).await {
        Err(client_core::Error::Refused {
            code: ErrorCode::ClusterAuthorizationFailed, ..
        }) => Ok(true),
        response => Ok(response.during("reach the source")?.is_some()),
    }
}

async fn request_export(
    cluster: Describer<'_>,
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
pub(super) async fn unexported(cluster: &Cluster) -> Unexported {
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
    Ok(acls(Describer::any(cluster), None).await?.keys().any(|it| it.covers(TOPIC, topic)))
}

/// Returns the ACLs of one principal for one pattern, or all.
pub(super) async fn acls(
    cluster: Describer<'_>,
    only: Option<&AclKey>,
) -> Result<Items, client_core::Error> {
    let request = DescribeAclsRequest {
        resource_type_filter: only.map_or(ANY, |it| it.pattern.resource_type),
        resource_name_filter: only.map(|it| it.pattern.name.clone()),
        pattern_type_filter: only.map_or(ANY, |it| it.pattern.pattern_type),
        principal_filter: only.map(|it| it.principal.clone()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    };
    let response = cluster.call(&request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    let mut items = Items::new();
    for on in response.resources {
        for it in on.acls {
            let resource = (on.resource_type, on.resource_name.to_string(), on.pattern_type);
            let rule =
                (it.principal.to_string(), it.host.to_string(), it.operation, it.permission_type);
            items.insert(Item::Acl(resource, rule), Value::default());
        }
    }
    Ok(items)
}

/// Returns the quotas of one entity, or all.
pub(super) async fn quotas(
    cluster: Describer<'_>,
    only: Option<&QuotaEntity>,
) -> Result<Items, client_core::Error> {
    let mut request = DescribeClientQuotasRequest { strict: only.is_some(), ..Default::default() };
    request.components.extend(only.into_iter().flatten().map(|(kind, name)| ComponentData {
        entity_type: kind.clone(),
        match_type: if name.is_some() { EXACT_NAME } else { DEFAULT_NAME },
        r#match: name.clone(),
        ..ComponentData::default()
    }));
    let response = cluster.call(&request).await?;
    check(response.error_code, response.error_message.as_deref())?;
    let mut items = Items::new();
    for entry in response.entries.unwrap_or_default() {
        let entity = entity_of(entry.entity.into_iter().map(|it| (it.entity_type, it.entity_name)));
        for it in entry.values {
            let value = Value { quota: it.value, ..Value::default() };
            items.insert(Item::Quota(entity.clone(), it.key.to_string()), value);
        }
    }
    Ok(items)
}

/// A quota's entity as an [`Item`] has it.
pub(super) fn entity_of(
    parts: impl Iterator<Item = (Str, Option<Str>)>,
) -> Vec<(String, Option<String>)> {
    let parts = parts.map(|(kind, name)| (kind.to_string(), name.map(|it| it.to_string())));
    let mut entity = Vec::from_iter(parts);
    entity.shared_sort();
    entity
}
