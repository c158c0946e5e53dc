//! Finds a user's tenant by its groups.
//!
//! **Invariant:** only a group lets a user in, also outside tenants. A tenant's group that is not
//! loaded, because it is new or filtered out, thus keeps its members out.

use config::ServerConfig;

use crate::graph::UserGroups;
use crate::settings::{Mode, SettingsError, invalid};

const PREFIX: &str = "ldap.tenant.group.prefix";
const CLUSTER_GROUPS: &str = "ldap.cluster.groups";

/// Why the groups of a user do not let it log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TenantError {
    #[error("is in the LDAP group of no tenant, and in none of {CLUSTER_GROUPS}")]
    NoGroup,
    #[error("is in the LDAP groups of several tenants")]
    Several,
    #[error("is in a tenant's LDAP group whose name several entries have")]
    Ambiguous,
}

/// All names are in lower case, since directories ignore case.
pub(crate) struct TenantGroups {
    prefix: String,
    of_cluster: Vec<String>,
}

impl TenantGroups {
    /// `None` if LDAP users belong to no tenant.
    pub(crate) fn read(config: &ServerConfig, mode: Mode) -> Result<Option<Self>, SettingsError> {
        let prefix = config.text_of(PREFIX).to_lowercase();
        let names = config.text_of(CLUSTER_GROUPS).split(',').map(|it| it.trim().to_lowercase());
        let of_cluster: Vec<String> = names.filter(|name| !name.is_empty()).collect();
        match (prefix.is_empty(), mode) {
            (true, _) if of_cluster.is_empty() => Ok(None),
            (true, _) => Err(invalid(CLUSTER_GROUPS, format!("needs {PREFIX}"))),
            (_, Mode::None) => Err(invalid(PREFIX, "needs groups, but ldap.search.mode is NONE")),
            _ => Ok(Some(Self { prefix, of_cluster })),
        }
    }

    /// Whether the groups make a user a tenant's, and none of them admits it outside tenants.
    pub(crate) fn confine(&self, groups: &UserGroups) -> bool {
        let mut all = groups.names.iter().chain(&groups.ambiguous);
        all.any(|group| group.to_lowercase().starts_with(&self.prefix))
            && !groups.names.iter().any(|group| self.of_cluster.contains(&group.to_lowercase()))
    }

    pub(crate) fn tenant_of(&self, groups: &UserGroups) -> Result<Option<String>, TenantError> {
        if groups.ambiguous.iter().any(|group| group.to_lowercase().starts_with(&self.prefix)) {
            return Err(TenantError::Ambiguous);
        }
        let groups: Vec<String> = groups.names.iter().map(|group| group.to_lowercase()).collect();
        let mut tenants = groups.iter().filter_map(|group| group.strip_prefix(&self.prefix));
        match (tenants.next(), tenants.next()) {
            (Some(tenant), None) => Ok(Some(tenant.to_owned())),
            (Some(_), Some(_)) => Err(TenantError::Several),
            (None, _) if groups.iter().any(|group| self.of_cluster.contains(group)) => Ok(None),
            (None, _) => Err(TenantError::NoGroup),
        }
    }
}
