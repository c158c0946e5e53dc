//! The user whose permissions a connector has. Without one, it has those of its worker.

use client_core::Cluster;
use connector::SettingError;
use security::Owner;

use crate::Properties;
use crate::settings::WorkerSettings;

/// The owner's name, without its tenant.
pub(crate) const OWNER: &str = Owner::SETTING;
/// [`Owner::identity`]. The worker sets it, whatever a request says.
pub(crate) const OWNER_ID: &str = "ottla.owner.id";
/// The [`OWNER_ID`] of an administrator's connector without an owner, where that makes a difference:
/// see [`WorkerSettings::owner_without_login`].
pub(crate) const OF_NODE: &str = "node";
/// Set if the user's config did not name the owner.
pub(crate) const OWNER_IMPLIED: &str = "ottla.owner.implied";

/// Removes from `config` what the worker has added to the `stored` config of the same connector.
pub(crate) fn remove_marks(config: &mut Properties, stored: &Properties) {
    if stored.contains_key(OWNER_IMPLIED) {
        config.shift_remove(OWNER);
    }
    config.shift_remove(OWNER_ID);
    config.shift_remove(OWNER_IMPLIED);
}

impl WorkerSettings {
    /// The owner of the connector whose settings `get` returns.
    pub(crate) fn owner<'a>(
        &self,
        get: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Option<Owner>, SettingError> {
        let Some(tenancy) = &self.tenancy else {
            // Older releases ignored a name outside tenants, and stored no identity.
            return Ok(match get(OWNER_ID) {
                None => self.owner_without_login.clone(),
                Some(OF_NODE) => None,
                Some(id) => get(OWNER).map(|name| Owner::new(name, id)),
            });
        };
        match get(OWNER) {
            None | Some("" | config::tenant::SERVICE_USER) => {
                Err(SettingError::new(OWNER, "must be a user of the tenant"))
            }
            Some(user) => Ok(Some(Owner::new(
                &format!("{}/{user}", tenancy.name),
                get(OWNER_ID).unwrap_or_default(),
            ))),
        }
    }
}

/// Fails if the brokers do not let a client act as a connector's owner. Other errors say nothing.
pub(crate) async fn check_owner(
    cluster: &Result<Cluster, SettingError>,
) -> Result<(), SettingError> {
    let cluster = cluster.as_ref().map_err(Clone::clone)?;
    // The brokers close the connections of a deleted user, and give the reason to the next one.
    match cluster.retrying(|| cluster.metadata(Some(&[]))).await {
        Err(error) if error.is_denial() => Err(SettingError::new(OWNER, error.to_string())),
        _ => Ok(()),
    }
}
