//! The extensions DescribePrincipals and UserAccess.

use std::net::SocketAddr;

use metadata::Image;
use security::{Operation, Principal, Resource, Source};
use wire::extension::DESCRIBED_PRINCIPALS_MAX;
use wire::extensions::UserAccessResponse;
use wire::extensions::describe_principals_request::NamedUser;
use wire::extensions::describe_principals_response::DescribedPrincipal;
use wire::extensions::user_access_response::{DisabledUser, UserConnection};
use wire::{ErrorCode, Revocation, Str};

use super::{KnownUser, OpenSession, Principals};
use crate::context::RequestContext;
use crate::tenant::is_service_user;

/// The most connections in one response.
const CONNECTIONS_MAX: usize = 1_000;

impl Principals {
    /// Lists the connections of a user, by the name that the sender knows it by. For an empty name, it
    /// lists the disabled users instead.
    pub fn describe_access(
        &self,
        image: &Image,
        sender: &RequestContext,
        user: &Str,
    ) -> UserAccessResponse {
        let tenant = sender.access.tenant();
        if user.is_empty() {
            let visible = image.scram.disabled.iter().filter_map(|(stored, since_ms)| {
                let name = tenant.map_or(Some(stored.as_str()), |it| it.local_user(stored))?;
                Some(DisabledUser { name: Str::copy_from(name), since_ms, ..Default::default() })
            });
            let disabled_users = visible.collect();
            return UserAccessResponse { disabled_users, ..Default::default() };
        }
        let name = tenant.map_or_else(|| user.clone(), |it| it.stored_user(user));
        let (revocation, disabled_ms) = Revocation::to_fields(self.known_revocation(image, &name));
        let (count, sessions) = self.open_sessions(&name, CONNECTIONS_MAX);
        UserAccessResponse {
            revocation,
            disabled_ms,
            connection_count: i32::try_from(count).unwrap_or(i32::MAX),
            connections: sessions.iter().map(connection).collect(),
            ..Default::default()
        }
    }

    /// Describes the sender of a request.
    pub fn describe_sender(&self, image: &Image, sender: &RequestContext) -> DescribedPrincipal {
        DescribedPrincipal {
            identity: self.identity(image, &sender.principal.name, sender.source),
            address: Str::from(sender.client_address.ip().to_canonical().to_string()),
            ..existing(image, sender)
        }
    }

    /// Describes users, by the names that the sender knows them by.
    ///
    /// # Errors
    /// There are too many, or the sender may neither describe the cluster nor act as each of them.
    pub fn describe_users(
        &self,
        image: &Image,
        sender: &RequestContext,
        users: &[NamedUser],
    ) -> Result<Vec<DescribedPrincipal>, ErrorCode> {
        if users.len() > DESCRIBED_PRINCIPALS_MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        let is_allowed = users.iter().all(|user| sender.may_use_account(&user.name))
            || sender.may_unlogged(Operation::ClusterAction, Resource::Cluster)
            || sender.may_on_own_cluster(Operation::Describe);
        if !is_allowed {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        Ok(users.iter().map(|user| self.describe_user(image, sender, user)).collect())
    }

    fn describe_user(
        &self,
        image: &Image,
        sender: &RequestContext,
        user: &NamedUser,
    ) -> DescribedPrincipal {
        let name = sender
            .access
            .tenant()
            .map_or_else(|| user.name.clone(), |it| it.stored_user(&user.name));
        let known = self.describe(image, &name, &user.identity);
        // Only nodes start lookups: names that others make up would count as vanished accounts.
        let may_look_up = !user.identity.is_empty()
            && sender.may_unlogged(Operation::ClusterAction, Resource::Cluster);
        let (revocation, disabled_ms) = Revocation::to_fields(match &known {
            Some(known) if may_look_up => self.revocation(image, &name, known.source),
            _ => self.known_revocation(image, &name),
        });
        let Some(KnownUser { source, identity, groups }) = known else {
            let has_unknown_groups = self.directory.as_ref().is_some_and(|it| !it.is_loaded());
            return DescribedPrincipal {
                has_unknown_groups,
                revocation,
                disabled_ms,
                ..named(image, name)
            };
        };
        let principal = Principal::user(name.clone());
        let access = match image.tenants.of_user(&name) {
            Some(tenant) => sender.access.within(tenant, &principal),
            None => sender.access.clone(),
        };
        let as_user = RequestContext { access, principal, groups, source, ..sender.clone() };
        DescribedPrincipal {
            identity,
            revocation,
            disabled_ms,
            may_use: source == Source::Local
                && !is_service_user(&name)
                && sender.may_use_account(&user.name),
            is_reserved: source == Source::Directory
                && self.settings.has_directory_logins
                && !self.settings.is_shared(source, &name),
            ..existing(image, &as_user)
        }
    }
}

fn connection(session: &OpenSession) -> UserConnection {
    let address = SocketAddr::new(session.address.ip().to_canonical(), session.address.port());
    UserConnection {
        listener: session.listener.clone(),
        address: Str::from(address.to_string()),
        client_id: session.client_id(),
        mechanism: Str::from_static(session.mechanism.map_or("", |it| it.name())),
        source: Str::from_static(session.source.name()),
        origin: Str::from_static(session.origin.name()),
        since_ms: session.since_ms,
        ..UserConnection::default()
    }
}

fn named(image: &Image, name: Str) -> DescribedPrincipal {
    let tenant = image.tenants.of_user(&name).map(|it| it.name.clone()).unwrap_or_default();
    DescribedPrincipal { name, tenant, ..DescribedPrincipal::default() }
}

fn existing(image: &Image, user: &RequestContext) -> DescribedPrincipal {
    DescribedPrincipal {
        source: Str::from_static(user.source.name()),
        exists: true,
        groups: user.groups.names().to_vec(),
        has_unknown_groups: user.groups.is_partial(),
        is_super_user: user.is_super_user(),
        user_id: image.scram.user_id(&user.principal.name).unwrap_or_default(),
        ..named(image, user.principal.name.clone())
    }
}
