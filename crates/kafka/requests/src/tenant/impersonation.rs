//! A connection of a node that acts as a user of a tenant, for a connector or a query.

use config::tenant::SERVICE_USER;
use metadata::Image;
use security::{Operation, Principal, Resource};
use wire::Str;

use crate::context::RequestContext;
use crate::identity::is_scram_user;
use crate::logins::Logins;

/// The user that a connection acts as.
#[derive(Debug)]
pub(crate) struct Impersonated {
    pub(crate) principal: Principal,
    /// Whether the user exists as long as the broker runs.
    is_permanent: bool,
}

/// Whether the stored name of a tenant's user is the one that only services act as.
pub(crate) fn is_service_user(stored: &str) -> bool {
    stored.split_once('/').is_some_and(|(_, local)| local == SERVICE_USER)
}

impl Impersonated {
    /// Checks that the sender may act as `user`, which is a stored name. That takes the permission
    /// with which brokers forward requests on behalf of any user.
    pub(crate) fn new(
        context: &RequestContext,
        (image, logins): (&Image, &Logins),
        user: &str,
    ) -> Result<Self, String> {
        if !context.may(Operation::ClusterAction, Resource::Cluster) {
            return Err("acting as another user requires the ClusterAction permission".to_owned());
        }
        if !image.tenants.of_user(user).is_some_and(|tenant| tenant.is_active()) {
            return Err(format!("{user} is not a user of an active tenant"));
        }
        let is_permanent = is_service_user(user) || logins.has_plain_user(user);
        let found = Self { principal: Principal::user(Str::copy_from(user)), is_permanent };
        found.check_exists(image).map(|()| found)
    }

    /// Accepts only SCRAM and permanent users: brokers cannot check that external ones still exist.
    pub(crate) fn check_exists(&self, image: &Image) -> Result<(), String> {
        let name = &self.principal.name;
        if self.is_permanent || is_scram_user(image, name) {
            Ok(())
        } else {
            Err(format!("{name} does not exist as a SCRAM or PLAIN user"))
        }
    }
}
