//! A connection of a node that acts as a user, for a connector or a query.

use config::tenant::SERVICE_USER;
use parking_lot::Mutex;
use security::{Groups, Principal, Source};
use wire::Str;

use crate::principals::{KnownUser, Principals};

/// The user that a connection acts as.
#[derive(Debug)]
pub(crate) struct Impersonated {
    pub(crate) principal: Principal,
    pub(crate) source: Source,
    identity: Str,
    /// With the [`Principals::version`] at which the user last existed and was enabled.
    groups: Mutex<(Option<(i64, u64)>, Groups)>,
}

/// Whether the stored name of a tenant's user is the one that only services act as.
pub(crate) fn is_service_user(stored: &str) -> bool {
    stored.split_once('/').is_some_and(|(_, local)| local == SERVICE_USER)
}

impl Impersonated {
    /// Finds a user by its stored name. Without an identity it must be a local one.
    pub(crate) fn new(principals: &Principals, name: &str, identity: &str) -> Result<Self, String> {
        let image = principals.image.load();
        if image.tenants.of_user(name).is_some_and(|tenant| !tenant.is_active()) {
            return Err(format!("{name} is not a user of an active tenant"));
        }
        let found = principals.describe(&image, name, identity);
        let found = found.filter(|it| !identity.is_empty() || it.source == Source::Local);
        let KnownUser { source, identity, groups } = found.ok_or_else(|| match identity {
            "" => format!("{name} does not exist as a SCRAM or PLAIN user"),
            _ => deleted(name),
        })?;
        let groups = Mutex::new((None, groups));
        Ok(Self { principal: Principal::user(Str::copy_from(name)), source, identity, groups })
    }

    /// Checks that the user still exists and is enabled, and updates its groups.
    pub(crate) fn check(&self, principals: &Principals) -> Result<(), String> {
        let (image, name) = (principals.image.load(), &self.principal.name);
        let (version, mut known) = (Some(principals.version(&image)), self.groups.lock());
        if known.0 != version {
            principals.check_enabled(&image, name, self.source)?;
            if principals.awaits_account(&image, name, self.source) {
                return Err(format!("LDAP has not shown the account of {name} yet"));
            }
            let user = principals.describe(&image, name, &self.identity);
            *known = (version, user.ok_or_else(|| deleted(name))?.groups);
        }
        // A job fails at a denial, but retries a closed connection.
        if known.1.is_partial() && principals.awaits_groups(&image, name, self.source) {
            return Err(format!("the groups of {name} are not known: LDAP is unavailable"));
        }
        Ok(())
    }

    pub(crate) fn groups(&self) -> Groups {
        self.groups.lock().1.clone()
    }
}

fn deleted(name: &str) -> String {
    format!("user {name} does not exist any more, or its name now belongs to another user")
}
