//! What a node knows of users beyond the cluster's metadata, and where it records what they do.

use std::sync::Arc;

use ldap::Directory;
use metadata::Image;
use metrics::Text;
use security::Proven;

use crate::audit_events::AuditLog;

/// One for all listeners of a node. By default there is neither LDAP nor an audit topic.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    pub directory: Option<Arc<Directory>>,
    pub audit: AuditLog,
}

impl Identity {
    pub fn write_metrics(&self, text: &mut Text) {
        if let Some(directory) = &self.directory {
            directory.write_metrics(text);
        }
        self.audit.write_metrics(text);
    }
}

/// Whether users can log in to a tenant of this name.
pub(crate) fn has_tenant(image: &Image, name: &str) -> bool {
    image.tenants.get(name).is_some()
}

/// Whether the name of a user or group is one that a tenant's are stored under.
pub(crate) fn is_of_tenant(image: &Image, name: &str) -> bool {
    name.split_once('/').is_some_and(|(tenant, _)| has_tenant(image, tenant))
}

/// The name under which a user of a tenant is stored.
pub(crate) fn stored(tenant: Option<&str>, name: &str) -> String {
    tenant.map_or_else(|| name.to_owned(), |tenant| format!("{tenant}/{name}"))
}

/// The tenant of an LDAP user, by its groups.
///
/// # Errors
/// Why it cannot be told.
pub(crate) fn tenant_of(directory: &Directory, user: &str) -> Result<Option<String>, &'static str> {
    let Some(prefix) = directory.tenant_prefix() else { return Ok(None) };
    let groups = directory.groups_of(user).names;
    let mut tenants = groups.iter().filter_map(|group| group.strip_prefix(prefix));
    match (tenants.next(), tenants.next()) {
        // A tenant's new user must not get in outside it until the next reload.
        _ if groups.is_empty() => Err("no LDAP groups of the user are known yet"),
        (_, Some(_)) => Err("the user is in the LDAP groups of several tenants"),
        (tenant, None) => Ok(tenant.map(str::to_owned)),
    }
}

/// Checks a name that an identity provider or a directory has chosen. Only a configured claim or
/// group puts a user into a tenant, never the name.
///
/// # Errors
/// Why the login is refused.
pub(crate) fn check_tenant(image: &Image, proven: &Proven) -> Result<(), &'static str> {
    match &proven.tenant {
        Some(tenant) if !has_tenant(image, tenant) => Err("the user's tenant does not exist"),
        None if is_of_tenant(image, &proven.name) => Err("the user's name is that of a tenant's"),
        _ => Ok(()),
    }
}
