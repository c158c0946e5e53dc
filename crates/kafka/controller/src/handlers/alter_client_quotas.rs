//! AlterClientQuotas.

use std::collections::BTreeSet;
use std::net::IpAddr;

use metadata::controller::{AlterClientQuotas, AlterClientQuotasResult, AlterQuota, Error, Reason};
use metadata::{QuotaEntity, Tenant};
use requests::{Operation, RequestContext, error_map};
use sorting::CollectMap as _;
use wire::Str;
use wire::messages::alter_client_quotas_request::EntryData as AskedEntry;
use wire::messages::alter_client_quotas_response::{EntityData, EntryData};
use wire::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};

use crate::handle::Handle;

impl Handle {
    /// Alters the quotas of users, client IDs and IP addresses.
    pub async fn alter_client_quotas(
        &self,
        context: &RequestContext,
        request: AlterClientQuotasRequest,
    ) -> AlterClientQuotasResponse {
        let mut alterations: Vec<AlterQuota> = request.entries.iter().map(from_wire).collect();
        let tenant = context.access.tenant();
        let rejected = tenant.map(|it| to_stored(it, &mut alterations)).unwrap_or_default();
        let entities: Vec<QuotaEntity> = alterations.iter().map(|a| a.entity.clone()).collect();
        let unresolved = self.unresolved(&entities).await;
        let validate_only = request.validate_only;
        let wanted = AlterClientQuotas { alterations, unresolved, validate_only };
        let altered = if context.may_on_own_cluster(Operation::AlterConfigs) {
            self.ask(None, move |ctx| ctx.machine.alter_client_quotas(&wanted)).await
        } else {
            Err(Error::standard(Reason::ClusterAuthorizationFailed))
        };
        let altered: AlterClientQuotasResult = altered.unwrap_or_else(|error| {
            entities.into_iter().map(|entity| (entity, Err(error.clone()))).collect()
        });
        let altered = altered.into_iter().map(|(entity, result)| {
            (tenant.and_then(|tenant| tenant.local_entity(&entity)).unwrap_or(entity), result)
        });
        let entries = altered.chain(rejected).map(|(entity, result)| {
            let (error_code, error_message) = error_map::result_to_wire(&result);
            let entity = entity.into_iter().map(|(entity_type, entity_name)| EntityData {
                entity_type,
                entity_name,
                ..EntityData::default()
            });
            let entity = entity.collect();
            EntryData { error_code, error_message, entity, ..EntryData::default() }
        });
        AlterClientQuotasResponse {
            entries: entries.collect(),
            ..AlterClientQuotasResponse::default()
        }
    }

    /// The names of `ip` entities that are neither IP addresses nor resolvable host names.
    async fn unresolved(&self, entities: &[QuotaEntity]) -> BTreeSet<Str> {
        let names = entities.iter().filter_map(|entity| entity.get("ip")?.as_ref());
        let names: BTreeSet<&Str> =
            names.filter(|name| !name.is_empty() && name.parse::<IpAddr>().is_err()).collect();
        let mut unresolved = BTreeSet::new();
        for name in names {
            if self.network().resolve(name, 0).await.is_err() {
                unresolved.insert(name.clone());
            }
        }
        unresolved
    }
}

/// Maps a tenant's entities to stored names. Removes disallowed ones and returns their errors.
fn to_stored(
    tenant: &Tenant,
    alterations: &mut Vec<AlterQuota>,
) -> Vec<(QuotaEntity, Result<(), Error>)> {
    let rejected = alterations.extract_if(.., |alteration| {
        tenant.stored_entity(&alteration.entity).map(|stored| alteration.entity = stored).is_none()
    });
    let text = "A tenant can set quotas only for its users and client IDs.";
    rejected.map(|it| (it.entity, Err(Error::new(Reason::InvalidRequest, text)))).collect()
}

/// If an entity type is repeated, the last value wins.
fn from_wire(entry: &AskedEntry) -> AlterQuota {
    let entity = entry.entity.iter();
    let entity =
        entity.map(|part| (part.entity_type.detach(), part.entity_name.as_ref().map(Str::detach)));
    let ops = entry.ops.iter();
    let ops = ops.map(|op| (op.key.detach(), (!op.remove).then_some(op.value)));
    AlterQuota { entity: entity.collect_map(), ops: ops.collect() }
}
