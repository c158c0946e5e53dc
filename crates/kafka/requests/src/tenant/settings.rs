//! Which settings a sender may change, and which of the brokers' a tenant sees.

use config::table;
use metadata::controller::{Error, Reason};
use metadata::{ResourceType, Tenant};
use security::{Operation, Resource};
use system_topics::hidden::{self, Writer};

use crate::context::RequestContext;

/// Checks that a sender who may alter the settings of a resource may also alter this one.
///
/// # Errors
/// The setting is closed to tenants, or defines a tenant or disables a user while the sender may not
/// alter the cluster.
pub fn check_setting(
    context: &RequestContext,
    resource_type: ResourceType,
    name: &str,
) -> Result<(), Error> {
    let writer = hidden::writer(name);
    let areas = match resource_type {
        ResourceType::Topic => table::TOPIC,
        ResourceType::Group => table::GROUP,
        _ if name.starts_with(config::tenant::PREFIX)
            && !context.may(Operation::Alter, Resource::Cluster) =>
        {
            let text = "Changing a tenant requires the Alter permission on the cluster.";
            return Err(Error::new(Reason::ClusterAuthorizationFailed, text));
        }
        _ if writer == Some(Writer::Administrator)
            && !context.may_on_own_cluster(Operation::Alter) =>
        {
            let text = "Disabling or enabling a user requires the Alter permission on the cluster.";
            return Err(Error::new(Reason::ClusterAuthorizationFailed, text));
        }
        _ if writer == Some(Writer::ClusterSettings)
            && !context.may_change_cluster_settings()
            && !context.may_unlogged(Operation::ClusterAction, Resource::Cluster) =>
        {
            let text = "Changing a cluster setting requires a super user.";
            return Err(Error::new(Reason::ClusterAuthorizationFailed, text));
        }
        _ => return Ok(()),
    };
    if context.access.tenant().is_some() && config::tenant::is_closed(areas, name) {
        let text = format!("{name} is not available to tenants.");
        return Err(Error::new(Reason::PolicyViolation, text));
    }
    Ok(())
}

/// The name under which a tenant sees a broker setting, if it does: its own are `tenant.SETTING`.
pub(crate) fn visible_broker_setting(tenant: &Tenant, name: &str) -> Option<String> {
    match config::tenant::split(name) {
        Some((owner, _)) if owner != &*tenant.name => None,
        // Tools that explain ACLs look for these.
        Some((_, setting @ ("super.users" | "allow.everyone.if.no.acl.found"))) => {
            Some(setting.to_owned())
        }
        Some((_, setting)) => Some(format!("{}{setting}", config::tenant::PREFIX)),
        None => config::tenant::is_shown(name).then(|| name.to_owned()),
    }
}
