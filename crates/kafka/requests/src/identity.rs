//! A node's LDAP directory and audit log, and the mapping of users to principals.

use std::sync::Arc;

use ldap::Directory;
use metadata::{Image, TenantsImage};
use metrics::{Counter, Text, table};
use security::Proven;
use wire::Str;

use crate::audit_events::AuditLog;
use crate::history::History;
use crate::principals::NodeUsers;
use crate::token_keys::KeySources;

/// Shared by all listeners of a node. By default there is neither LDAP nor an audit topic.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    pub directory: Option<Arc<Directory>>,
    pub audit: AuditLog,
    pub history: History,
    pub token_keys: KeySources,
    /// Connections closed because their user, password or delegation token is no longer valid.
    pub revoked_sessions: Arc<Counter>,
    pub node_users: NodeUsers,
    /// The login at the node's own Schema Registry, if the node has no password for the brokers. It
    /// is random, lasts as long as the process, and is valid nowhere else.
    pub process_login: Option<web::Credentials>,
}

impl Identity {
    /// What the node has not loaded since its start, and needs to decide about its clients.
    pub fn missing(&self) -> Option<String> {
        if self
            .directory
            .as_ref()
            .is_some_and(|directory| directory.generation() == 0 && !directory.is_loaded())
        {
            return Some("the groups of the LDAP directory".to_owned());
        }
        self.token_keys.waiting().map(|listener| format!("the JWKS of listener {listener}"))
    }

    pub fn write_metrics(&self, image: &Image, text: &mut Text) {
        if let Some(directory) = &self.directory {
            directory.write_metrics(text);
        }
        self.token_keys.write_metrics(text);
        self.audit.write_metrics(text);
        self.history.write_metrics(text);
        text.one(&table::identity::DISABLED_USERS, [], image.scram.disabled.count() as u64);
        text.one(&table::identity::REVOKED_SESSIONS, [], self.revoked_sessions.get());
    }
}

/// The principal name of an authenticated user: `acme/ann` in a tenant. If the name comes from an
/// identity provider, LDAP or a KDC, only a configured claim or group puts the user into a tenant.
///
/// # Errors
/// The name is reserved for a tenant, or the tenant is missing or inactive.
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
    if tenant.is_active() { Ok(name) } else { Err(format!("tenant {} is not active", tenant.name)) }
}
