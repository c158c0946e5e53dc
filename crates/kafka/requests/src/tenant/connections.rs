//! Admits the connections of tenants, and counts them.

use std::collections::HashMap;
use std::sync::Arc;

use metadata::{Image, Tenant, TenantsImage};
use parking_lot::Mutex;
use security::Principal;
use wire::Str;

use crate::access::Access;

/// The connections of each tenant to this broker. A connection counts while it holds a clone of its
/// tenant's `Arc`.
#[derive(Debug, Default)]
pub(crate) struct TenantConnections(Mutex<HashMap<Str, Arc<()>>>);

impl TenantConnections {
    pub(crate) fn count(&self, tenant: &str) -> usize {
        let all = self.0.lock();
        all.get(tenant).map_or(0, |counter| Arc::strong_count(counter) - 1)
    }

    fn admit(&self, tenant: &Tenant) -> Option<Arc<()>> {
        let mut all = self.0.lock();
        let counter = all.entry(tenant.name.clone()).or_default();
        let has_room = |limit| Arc::strong_count(counter) as u64 <= limit;
        tenant.limits.connections.is_none_or(has_room).then(|| Arc::clone(counter))
    }
}

/// The cached tenant state of a connection.
#[derive(Debug)]
pub(crate) struct Member {
    /// The tenants that `access` was made from.
    tenants: Arc<TenantsImage>,
    access: Access,
    counted: Arc<()>,
}

impl Member {
    /// Returns the permissions for a request of `principal`, and updates what is `known`.
    ///
    /// # Errors
    /// Why the connection has to be closed.
    pub(crate) fn access(
        known: &mut Option<Self>,
        (image, connections): (&Image, &TenantConnections),
        of_cluster: &Access,
        principal: &Principal,
    ) -> Result<Access, String> {
        if let Some(known) = known.as_ref().filter(|it| Arc::ptr_eq(&it.tenants, &image.tenants)) {
            return Ok(known.access.clone());
        }
        let tenant = image.tenants.of_user(&principal.name).filter(|tenant| tenant.is_active());
        let tenant = tenant.ok_or_else(|| format!("the tenant of {principal} is not active"))?;
        let counted = known.take().map(|known| known.counted);
        let counted = counted.or_else(|| connections.admit(tenant)).ok_or_else(|| {
            format!("tenant {} has reached its limit max.connections", tenant.name)
        })?;
        let (tenants, access) = (Arc::clone(&image.tenants), of_cluster.within(tenant, principal));
        *known = Some(Self { tenants, access: access.clone(), counted });
        Ok(access)
    }
}
