//! The requests of an undo.

use change_history::{Change, Inverse, Target};
use client_core::{
    AclRule, Admin, ConfigChange, GroupOffset, Partitions, QuotaEntity, QuotaOp, ResourcePattern,
};
use futures_util::future::join_all;
use serde_json::{Map, Value};
use web::client::ClientRequest;
use web::header::{CONTENT_TYPE, HeaderValue};
use web::url::encode;
use web::{HeaderMap, Method};
use wire::{ErrorCode, Str, Uuid};

use crate::current::setting_of;
use crate::spans::is_written;
use crate::{Error, Service, Services, records};

/// The fields of a subject's version that make its schema.
const SCHEMA_FIELDS: [&str; 5] = ["schema", "schemaType", "references", "metadata", "ruleSet"];
/// The most topics that are restored at the same time. Each polls the controller.
const PARALLEL_RESTORES: usize = 100;

#[derive(Debug)]
pub(crate) enum Step {
    RestoreTopics(Vec<(Uuid, Str)>),
    AppendTo(Uuid, Str),
    /// From the present name to the earlier one.
    RenameTopic(Str, Str),
    RevertRepartition(Str),
    DeleteTopic(Str),
    /// Fails if the topic has got records since the plan was made.
    DeleteEmptyTopic(Str),
    RestoreRecords(records::Restore),
    /// A resource's settings are validated together, so they are one request.
    Settings((i8, Str), Vec<(Str, Option<Str>)>),
    Offsets(Str, Partitions<GroupOffset>),
    DeleteOffsets(Str, Vec<(Str, i32)>),
    ShareOffsets(Str, Partitions<i64>),
    CreateAcls(Vec<(ResourcePattern, AclRule)>),
    DeleteAcls(Vec<(ResourcePattern, AclRule)>),
    Quota(QuotaEntity, Str, Option<f64>),
    Request {
        to: Service,
        method: Method,
        path: String,
        body: String,
    },
    Register {
        subject: String,
        version: i32,
    },
}

impl Step {
    /// The step that writes the old value of a change, with its description.
    pub(crate) fn inverse(change: &Change) -> Option<(String, Self)> {
        let (target, old) = (&change.target, change.old.as_deref());
        let step = match target {
            Target::Offset { .. } => Self::of_offset(change)?,
            Target::Acl(acl) => {
                let name = Str::copy_from(&acl.resource_name);
                let pattern = ResourcePattern {
                    resource_type: acl.resource_type,
                    name,
                    pattern_type: acl.pattern_type,
                };
                let rule = AclRule {
                    principal: Str::copy_from(&acl.principal),
                    host: Str::copy_from(&acl.host),
                    operation: acl.operation,
                    permission: acl.permission_type,
                };
                let acls = vec![(pattern, rule)];
                if old.is_some() { Self::CreateAcls(acls) } else { Self::DeleteAcls(acls) }
            }
            Target::Quota { entity, key } => {
                let parts = entity
                    .iter()
                    .map(|it| (Str::copy_from(&it.0), it.1.as_deref().map(Str::copy_from)));
                let value = old.map(str::parse::<f64>).transpose().ok()?;
                Self::Quota(parts.collect(), Str::copy_from(key), value)
            }
            Target::Connector { .. } => Self::of_service(Service::Connect, change)?,
            Target::Subject { .. } => Self::of_service(Service::Registry, change)?,
            Target::Sql { .. } => Self::of_service(Service::Sql, change)?,
            _ => {
                let (kind, name, key) = setting_of(target)?;
                Self::Settings(
                    (kind, Str::copy_from(name)),
                    vec![(Str::copy_from(key), old.map(Str::copy_from))],
                )
            }
        };
        let description = match (&step, old) {
            (_, None) => format!("delete {target}"),
            (Self::CreateAcls(_), _) => format!("create {target}"),
            (Self::Register { .. }, _) => format!("register {target} again, as the newest version"),
            (Self::Request { .. }, Some(old)) => format!("restore {target}: {old}"),
            (_, Some(old)) => format!("set {target} to {old}"),
        };
        Some((description, step))
    }

    fn of_offset(change: &Change) -> Option<Self> {
        let Target::Offset { group, is_share, topic, partition } = &change.target else {
            return None;
        };
        let (group, at) = (Str::copy_from(group), (Str::copy_from(&topic.name), *partition));
        let Some(old) = &change.old else { return Some(Self::DeleteOffsets(group, vec![at])) };
        let offset: i64 = old.parse().ok()?;
        if *is_share {
            return Some(Self::ShareOffsets(group, [(at, offset)].into()));
        }
        let metadata = match &change.inverse {
            Some(Inverse::Metadata(text)) => Str::copy_from(text),
            _ => Str::new(),
        };
        Some(Self::Offsets(
            group,
            [(at, GroupOffset { offset, leader_epoch: -1, metadata })].into(),
        ))
    }

    fn of_service(to: Service, change: &Change) -> Option<Self> {
        match (change.inverse.clone()?, &change.target) {
            (Inverse::Request { method, path, body }, _) => {
                Some(Self::Request { to, method: method.parse().ok()?, path, body })
            }
            (Inverse::Register(version), Target::Subject { name, .. }) => {
                Some(Self::Register { subject: name.clone()?, version })
            }
            _ => None,
        }
    }

    /// Joins the last step if both fit into one request, or can run at the same time.
    pub(crate) fn add_to(self, steps: &mut Vec<Self>) {
        use Step as S;
        match (steps.last_mut(), self) {
            (Some(S::RestoreTopics(all)), S::RestoreTopics(more)) => all.extend(more),
            (Some(S::Settings(a, all)), S::Settings(b, more)) if *a == b => all.extend(more),
            (Some(S::Offsets(a, all)), S::Offsets(b, more)) if *a == b => all.extend(more),
            (Some(S::DeleteOffsets(a, all)), S::DeleteOffsets(b, more)) if *a == b => {
                all.extend(more)
            }
            (Some(S::ShareOffsets(a, all)), S::ShareOffsets(b, more)) if *a == b => {
                all.extend(more)
            }
            (Some(S::CreateAcls(all)), S::CreateAcls(more))
            | (Some(S::DeleteAcls(all)), S::DeleteAcls(more)) => all.extend(more),
            (_, step) => steps.push(step),
        }
    }

    pub(crate) async fn execute(
        &self,
        admin: &Admin,
        services: &dyn Services,
    ) -> Result<(), Error> {
        match self {
            Self::RestoreTopics(topics) => restore_topics(admin, topics).await?,
            Self::AppendTo(id, name) => _ = admin.restore_topic_appending(*id, name, false).await?,
            Self::RenameTopic(name, old) => topic_admin::rename(admin, name, old).await?,
            Self::RevertRepartition(name) => topic_admin::revert(admin, name).await?,
            Self::DeleteTopic(name) => {
                admin.forecast_deletion(std::slice::from_ref(name)).await?.check()?;
                delete_topic(admin, name).await?;
            }
            Self::DeleteEmptyTopic(name) => delete_empty_topic(admin, name).await?,
            Self::RestoreRecords(restore) => restore.execute(admin).await?,
            Self::Settings((kind, name), values) => {
                write_settings(admin, *kind, name, values).await?
            }
            Self::Offsets(group, offsets) => {
                admin
                    .alter_group_offsets(group, offsets)
                    .await
                    .map_err(|it| of_group(group, it))?;
            }
            Self::DeleteOffsets(group, partitions) => {
                for result in admin.delete_group_offsets(group, partitions).await?.into_values() {
                    result.map_err(|it| of_group(group, it))?;
                }
            }
            Self::ShareOffsets(group, offsets) => {
                admin
                    .alter_share_group_offsets(group, offsets)
                    .await
                    .map_err(|it| of_group(group, it))?;
            }
            Self::CreateAcls(acls) => admin.create_all_acls(acls).await?,
            Self::DeleteAcls(acls) => admin.delete_all_acls(acls).await?,
            Self::Quota(entity, key, value) => {
                admin
                    .alter_quotas(entity.clone(), vec![QuotaOp { key: key.clone(), value: *value }])
                    .await?;
            }
            Self::Request { to, method, path, body } => {
                call(services, *to, method.clone(), path.clone(), body.clone()).await?;
            }
            Self::Register { subject, version } => {
                let (to, path) =
                    (Service::Registry, format!("/subjects/{}/versions", encode(subject)));
                let deleted = format!("{path}/{version}?deleted=true");
                let mut old = call(services, to, Method::GET, deleted, String::new()).await?;
                old.retain(|name, _| SCHEMA_FIELDS.contains(&name.as_str()));
                call(services, to, Method::POST, path, Value::Object(old).to_string()).await?;
            }
        }
        Ok(())
    }
}

/// A topic that cannot be restored does not stop the others.
async fn restore_topics(admin: &Admin, topics: &[(Uuid, Str)]) -> Result<(), Error> {
    let mut results = Vec::new();
    for some in topics.chunks(PARALLEL_RESTORES) {
        let mut restores = Vec::new();
        for (id, name) in some {
            restores.push(admin.restore_topic(*id, name, false));
        }
        results.extend(join_all(restores).await);
    }
    let is_any_restored = results.iter().any(Result::is_ok);
    match results.into_iter().find_map(Result::err) {
        Some(error) if is_any_restored => Err(Error::Incomplete(Box::new(error.into()))),
        Some(error) => Err(error.into()),
        None => Ok(()),
    }
}

async fn write_settings(
    admin: &Admin,
    kind: i8,
    name: &Str,
    values: &[(Str, Option<Str>)],
) -> Result<(), client_core::Error> {
    let (mut changes, mut of_cluster) = (Vec::new(), cluster_settings::Alteration::default());
    for (key, value) in values {
        match (crate::current::is_cluster_setting(kind, name, key), value) {
            (true, Some(value)) => _ = of_cluster.set.insert(key.to_string(), value.to_string()),
            (true, None) => of_cluster.unset.push(key.to_string()),
            (false, Some(value)) => changes.push((key.clone(), ConfigChange::Set(value.clone()))),
            (false, None) => changes.push((key.clone(), ConfigChange::Delete)),
        }
    }
    if !of_cluster.is_empty() {
        cluster_settings::alter(admin, &of_cluster).await?;
    }
    if !changes.is_empty() {
        admin.alter_configs(kind, name, changes).await?;
    }
    Ok(())
}

async fn delete_topic(admin: &Admin, name: &Str) -> Result<(), client_core::Error> {
    admin.delete_topics(std::slice::from_ref(name)).await?.into_iter().try_for_each(|it| it.1)
}

async fn delete_empty_topic(admin: &Admin, name: &Str) -> Result<(), Error> {
    if is_written(admin, name).await? {
        return Err(Error::Rejected(format!("topic {name} has records now, and was not deleted")));
    }
    Ok(delete_topic(admin, name).await?)
}

fn of_group(group: &str, error: client_core::Error) -> Error {
    use ErrorCode::{GroupSubscribedToTopic, NonEmptyGroup, UnknownMemberId};
    match error {
        client_core::Error::Refused {
            code: UnknownMemberId | NonEmptyGroup | GroupSubscribedToTopic,
            ..
        } => Error::Rejected(format!("group {group} has active members; stop them first")),
        error => error.into(),
    }
}

async fn call(
    services: &dyn Services,
    to: Service,
    method: Method,
    target: String,
    body: String,
) -> Result<Map<String, Value>, Error> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    let response =
        services.send(to, ClientRequest { method, target, headers, body: body.into() }).await?;
    let fields: Map<String, Value> = serde_json::from_slice(&response.body).unwrap_or_default();
    if response.status < 300 {
        return Ok(fields);
    }
    let message = fields.get("message").and_then(Value::as_str).unwrap_or("the request failed");
    Err(Error::Rejected(format!("{message} (HTTP status {})", response.status)))
}
