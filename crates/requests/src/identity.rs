//! What a node knows of users beyond the cluster's metadata, and where it records what they do.

use std::sync::Arc;

use ldap::Directory;
use metadata::{Image, TenantsImage};
use metrics::Text;
use security::{Proven, ScramHash};
use wire::Str;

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

/// The tenant of an LDAP user, by its groups.
///
/// # Errors
/// Why it cannot be told.
pub(crate) fn tenant_of(directory: &Directory, user: &str) -> Result<Option<String>, &'static str> {
    let Some(prefix) = directory.tenant_prefix() else { return Ok(None) };
    let groups = directory.groups_of(user).names;
    // Directories ignore case, and a group that is overlooked would let its members in outside.
    let prefix = prefix.to_lowercase();
    let mut tenants = groups
        .iter()
        .filter_map(|group| Some(group.to_lowercase().strip_prefix(&prefix)?.to_owned()));
    match (tenants.next(), tenants.next()) {
        // A tenant's new user must not get in outside it until the next reload.
        _ if groups.is_empty() => Err("no LDAP groups of the user are known yet"),
        (_, Some(_)) => Err("the user is in the LDAP groups of several tenants"),
        (tenant, None) => Ok(tenant),
    }
}

/// The principal's name for a login: `acme/ann` in a tenant. If an identity provider, a directory or
/// a KDC has chosen the name, only a configured claim or group puts the user into a tenant.
///
/// # Errors
/// Why the login is refused.
pub(crate) fn principal_name(
    tenants: &TenantsImage,
    proven: &Proven,
    is_external: bool,
) -> Result<Str, String> {
    let name = &proven.name;
    let (tenant, name) = match (&proven.tenant, tenants.of_user(name)) {
        (None, None) => return Ok(Str::copy_from(name)),
        (None, Some(_)) if is_external => {
            return Err(format!("the name {name} is reserved for a tenant"));
        }
        (None, Some(tenant)) => (tenant, Str::copy_from(name)),
        (Some(claimed), _) => {
            let missing = || format!("the tenant {claimed:?} of user {name:?} does not exist");
            let tenant = tenants.get(claimed).ok_or_else(missing)?;
            (tenant, tenant.stored_user(name))
        }
    };
    match tenant.is_active() {
        true => Ok(name),
        false => Err(format!("tenant {} is not active", tenant.name)),
    }
}

pub(crate) fn is_scram_user(image: &Image, name: &Str) -> bool {
    let has = |hash: ScramHash| image.scram.credentials.contains_key(&(hash.code(), name.clone()));
    has(ScramHash::Sha512) || has(ScramHash::Sha256)
}
