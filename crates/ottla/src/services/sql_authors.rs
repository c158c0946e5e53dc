//! What the node's ACLs say of the owner of a persistent query, who is not logged in.

use std::sync::Arc;

use node::BrokerView;
use security::{Asked, Resource};
use sql_server::CheckOwner;

/// For the SQL server of a tenant, or for the cluster's own.
pub(crate) fn check_owner(view: &BrokerView, tenant: Option<&str>) -> CheckOwner {
    let (view, prefix) = (view.clone(), tenant.map(|it| format!("{it}.")).unwrap_or_default());
    Arc::new(move |owner, address, operation, topic| {
        view.check_job(
            (owner, address.unwrap_or(Asked::NO_HOST)),
            operation,
            Resource::Topic(&format!("{prefix}{topic}")),
        )
    })
}
