//! The SQL servers of a node's tenants, behind the listeners of the node's own.
//!
//! Such a server works inside its tenant as the service user, so the brokers isolate it. Only its
//! command topic is outside, where no user of the tenant can forge the author of a query.

/// The stored names that a tenant's server works with.
pub struct TenantNames {
    pub tenant: String,
    pub command_topic: String,
    pub service_user: String,
}
