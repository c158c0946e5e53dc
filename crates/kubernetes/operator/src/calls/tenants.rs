//! The requests about tenants, through the library of `ottla tenant`.

use operator_core::Failure;
use operator_core::tenant::calls::{Alter, Create, Delete, Describe, Tenant};
use tenant_admin::{Creation, DELETED, NewTenant};

use super::{Io, Replies, kafka_error};

pub(super) async fn describe(io: &Io, calls: Vec<Describe>) -> Replies<Option<Tenant>> {
    let Some(first) = calls.first() else { return Ok(Vec::new()) };
    let all = io.admin(&first.cluster)?.describe_tenants().await.map_err(kafka_error)?;
    let find = |call: &Describe| {
        let found = all.iter().find(|it| it.name == call.name && it.state != DELETED).cloned();
        Ok(found.map(|it| Tenant { state: it.state, settings: it.settings }))
    };
    Ok(calls.iter().map(find).collect())
}

pub(super) async fn create(io: &Io, call: Create) -> Result<Option<String>, Failure> {
    let (admin, name, super_users) = (io.admin(&call.cluster)?, &call.name, &call.super_users);
    let new = NewTenant { name, super_users, adopts: call.adopts, adopt_advice: "set spec.adopt" };
    let creation = Creation::plan(&admin, &new).await.map_err(kafka_error)?;
    let settings = call.settings.into_iter().map(|(key, value)| (key, Some(value))).collect();
    creation.execute(&admin, settings).await.map_err(kafka_error)?;
    Ok(creation.outsiders)
}

pub(super) async fn alter(io: &Io, call: Alter) -> Result<(), Failure> {
    let changes = call.changes.into_iter().collect();
    tenant_admin::alter(&io.admin(&call.cluster)?, &call.name, changes).await.map_err(kafka_error)
}

pub(super) async fn delete(io: &Io, call: Delete) -> Result<(), Failure> {
    let admin = io.admin(&call.cluster)?;
    let found = tenant_admin::find(&admin, &call.name).await.map_err(kafka_error)?;
    let Some(tenant) = found else { return Ok(()) };
    tenant_admin::delete(&admin, tenant, |text| tracing::info!("{text}")).await.map_err(kafka_error)
}
