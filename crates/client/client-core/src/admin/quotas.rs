//! Quotas of users, client ids and IP addresses.

use wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use wire::messages::describe_client_quotas_request::ComponentData;
use wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use wire::{ErrorCode, Str};

use super::Admin;
use crate::CallFuture;
use crate::error::{Error, check};

/// The entity of a quota: its types (`user`, `client-id`, `ip`) with their names. `None` stands for
/// the default entity.
pub type QuotaEntity = Vec<(Str, Option<Str>)>;

#[derive(Debug, Clone, Default)]
pub struct QuotaEntry {
    pub entity: QuotaEntity,
    /// The values by key.
    pub values: Vec<(Str, f64)>,
}

/// Selects the entities of one type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuotaMatch {
    /// The entity with this name.
    Exact(Str),
    /// The default entity.
    Default,
    /// Any entity.
    Any,
}

/// A change of one quota.
#[derive(Debug, Clone)]
pub struct QuotaOp {
    /// The name of the quota, such as `producer_byte_rate`.
    pub key: Str,
    /// `None` removes the quota.
    pub value: Option<f64>,
}

impl Admin {
    /// Returns the quotas of the entities that match all of `components`. With `strict`, entities
    /// with additional types are omitted.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_quotas<'a>(
        &'a self,
        components: &'a [(&'a str, QuotaMatch)],
        strict: bool,
    ) -> CallFuture<'a, Vec<QuotaEntry>> {
        Box::pin(async move {
            let component = |(entity_type, matched): &(&str, QuotaMatch)| ComponentData {
                entity_type: Str::copy_from(entity_type),
                match_type: match matched {
                    QuotaMatch::Exact(_) => 0,
                    QuotaMatch::Default => 1,
                    QuotaMatch::Any => 2,
                },
                r#match: match matched {
                    QuotaMatch::Exact(name) => Some(name.clone()),
                    QuotaMatch::Default | QuotaMatch::Any => None,
                },
                ..ComponentData::default()
            };
            let request = DescribeClientQuotasRequest {
                components: components.iter().map(component).collect(),
                strict,
                ..DescribeClientQuotasRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let entries =
                response.entries.unwrap_or_default().into_iter().map(|entry| QuotaEntry {
                    entity: entry
                        .entity
                        .into_iter()
                        .map(|e| (e.entity_type, e.entity_name))
                        .collect(),
                    values: entry
                        .values
                        .into_iter()
                        .map(|value| (value.key, value.value))
                        .collect(),
                });
            Ok(entries.collect())
        })
    }

    /// Changes quotas of one entity.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn alter_quotas(&self, entity: QuotaEntity, ops: Vec<QuotaOp>) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let data = |(entity_type, entity_name)| EntityData {
                entity_type,
                entity_name,
                ..EntityData::default()
            };
            let op = |op: QuotaOp| OpData {
                key: op.key,
                value: op.value.unwrap_or_default(),
                remove: op.value.is_none(),
                ..OpData::default()
            };
            let request = AlterClientQuotasRequest {
                entries: vec![EntryData {
                    entity: entity.into_iter().map(data).collect(),
                    ops: ops.into_iter().map(op).collect(),
                    ..EntryData::default()
                }],
                ..AlterClientQuotasRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            let entry = response.entries.into_iter().next();
            let entry =
                entry.ok_or_else(|| Error::refused(ErrorCode::UnknownServerError.code(), None))?;
            check(entry.error_code, entry.error_message.as_deref())
        })
    }
}
