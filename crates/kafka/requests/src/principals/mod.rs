//! Which user a name stands for.
//!
//! ACLs have only `User:name`, so a name belongs to one source unless `principal.shared.names` says
//! otherwise. An *identity* is what a job stores beside its owner's name: the source, and for a local
//! user the ID that ends with its deletion.

mod describe;
mod open_sessions;
mod revocation;
mod services;
mod session;
mod settings;

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use env::Env;
use ldap::{Directory, LdapError, UserGroups};
use metadata::{Image, TenantState};
use metrics::Counter;
use security::{Groups, Principal, Proven, Source};
use wire::{Str, Uuid};

pub(crate) use open_sessions::{OpenSession, OpenSessions, Origin, Peer, Registration};
pub use revocation::NodeUsers;
pub(crate) use session::Session;
pub(crate) use settings::NameSettings;

use crate::tenant::is_service_user;

/// The users of all sources, as far as this node knows them. All names are stored names.
pub struct Principals {
    pub(crate) env: Env,
    pub(crate) settings: NameSettings,
    pub(crate) image: Arc<ArcSwap<Image>>,
    pub(crate) directory: Option<Arc<Directory>>,
    /// Whether authentication can yield groups that cannot be looked up by user name.
    pub(crate) has_groups_of_logins: bool,
    pub(crate) revoked_sessions: Arc<Counter>,
    pub(crate) node_users: NodeUsers,
    pub(crate) sessions: OpenSessions,
}

/// A user who need not be logged in.
#[derive(Clone, Debug)]
pub struct KnownUser {
    pub source: Source,
    pub identity: Str,
    pub groups: Groups,
}

impl Principals {
    /// The identity of a user who has logged in from `source`.
    pub fn identity(&self, image: &Image, name: &str, source: Source) -> Str {
        match self.local_id(image, name) {
            Some(id) => Str::from(format!("{}:{id}", Source::Local)),
            None if source != Source::Local && self.logs_in_with_directory(image, name) => {
                Str::from_static(Source::Directory.name())
            }
            None => Str::from_static(source.name()),
        }
    }

    /// Finds the user with this identity, or with an empty one whoever has the name. Users of other
    /// systems count as existing while they could log in under the name.
    pub fn describe(&self, image: &Image, name: &str, identity: &str) -> Option<KnownUser> {
        if image.tenants.of_user(name).is_some_and(|it| it.state == TenantState::Deleted) {
            return None;
        }
        let is_local = self.local_id(image, name).is_some();
        let source = match Source::from_name(identity) {
            Some(Source::Local) => return None,
            // The owner of that token was not a local user.
            Some(Source::DelegationToken) if is_local => return None,
            Some(source) => source,
            None if is_local => Source::Local,
            None if identity.is_empty() && self.is_in_directory(image, name) => Source::Directory,
            None => return None,
        };
        let current = self.identity(image, name, source);
        let is_recreated = source == Source::Local && !identity.is_empty() && current != identity;
        if is_recreated || self.check_name(image, name, source).is_err() {
            return None;
        }
        let listed = self.directory_groups(image, name, source);
        let lacks_claims =
            matches!(source, Source::Token | Source::DelegationToken) && self.has_groups_of_logins;
        let is_of_tenant = |name: &str| image.tenants.of_user(name).is_some();
        let names = listed.names.into_iter().filter(|it| is_of_tenant(name) || !is_of_tenant(it));
        let groups = Groups::new(names.map(Str::from), listed.is_unknown || lacks_claims)
            .ignoring_case(source == Source::Directory);
        Some(KnownUser { source, identity: current, groups })
    }

    /// The ID of a local user. It is zero for those that exist as long as the settings have them.
    fn local_id(&self, image: &Image, name: &str) -> Option<Uuid> {
        let is_permanent = self.settings.is_plain_user(name)
            || is_service_user(name) && image.tenants.of_user(name).is_some();
        if is_permanent {
            Some(Uuid::default())
        } else {
            image.scram.user_id(&Str::copy_from(name))
        }
    }

    /// Checks that a login from `source` does not pass for a user of another source.
    fn check_name(&self, image: &Image, name: &str, source: Source) -> Result<(), String> {
        let settings = &self.settings;
        let login = match source {
            _ if settings.is_shared(source, name) => return Ok(()),
            Source::Token => "a token",
            Source::Directory => "LDAP",
            Source::Kerberos => "Kerberos",
            _ => return Ok(()),
        };
        let owner = if settings.is_plain_user(name) {
            "a PLAIN user"
        } else if image.scram.user_id(&Str::copy_from(name)).is_some() {
            "a SCRAM user"
        } else if Principal::ANONYMOUS.name == name {
            "the name of unauthenticated clients"
        } else if settings.is_foreign_super_user(source, name) {
            "a super user"
        } else if source == Source::Token && self.logs_in_with_directory(image, name) {
            "an LDAP user"
        } else {
            return Ok(());
        };
        Err(format!(
            "{name} is {owner}, and cannot log in with {login} unless principal.shared.names has {source}:{name}"
        ))
    }

    /// The directory's groups that count for a user from `source`.
    pub(crate) fn directory_groups(&self, image: &Image, name: &str, source: Source) -> UserGroups {
        let Some(directory) = &self.directory else { return UserGroups::default() };
        let is_local = source == Source::Local
            || source == Source::DelegationToken && self.local_id(image, name).is_some();
        let listed = match image.tenants.of_user(name) {
            Some(tenant) if source == Source::Directory => tenant.local_user(name).filter(|user| {
                !directory.is_loaded()
                    || directory
                        .tenant_of(user)
                        .is_ok_and(|it| it.as_deref() == Some(&*tenant.name))
            }),
            // Users that tenants create are not in LDAP.
            Some(_) => None,
            None if source == Source::Anonymous => None,
            None if is_local && !self.settings.is_shared(Source::Local, name) => None,
            None if source == Source::Directory => Some(name),
            None => return directory.groups_outside_tenants(name),
        };
        listed.map(|name| directory.groups_of(name)).unwrap_or_default()
    }

    /// Whether a group in a token would pass for an LDAP group of super users.
    pub(crate) fn is_reserved_group(&self, group: &str) -> bool {
        self.settings.is_unshared_super_group(group)
            && self.directory.as_ref().is_some_and(|it| it.may_have_group(group))
    }

    /// The directory, if the names in tokens have to be looked up in it.
    pub(crate) fn directory_for_lookups(&self) -> Option<&Arc<Directory>> {
        self.directory
            .as_ref()
            .filter(|it| self.settings.has_directory_logins && it.needs_lookups())
    }

    /// Asks the directory about the name in a token, unless the answer does not matter.
    pub(crate) async fn look_up(&self, token: &Proven) -> Result<(), LdapError> {
        let is_free = token.tenant.is_some() || self.settings.is_shared(Source::Token, &token.name);
        match self.directory_for_lookups() {
            Some(directory) if !is_free => directory.look_up(&token.name).await,
            _ => Ok(()),
        }
    }

    /// Whether a user's groups are unknown because of an outage. Ambiguous names are not one.
    pub(crate) fn awaits_groups(&self, image: &Image, name: &str, source: Source) -> bool {
        let groups = self.directory_groups(image, name, source);
        groups.is_unknown && groups.ambiguous.is_empty()
    }

    /// Knows the users that were read with the groups, or looked up at a login.
    fn is_in_directory(&self, image: &Image, name: &str) -> bool {
        let groups = self.directory_groups(image, name, Source::Directory);
        !groups.names.is_empty()
            || !groups.ambiguous.is_empty()
            || image.tenants.of_user(name).is_none()
                && self.directory.as_ref().is_some_and(|it| it.admits_without_groups(name))
    }

    fn logs_in_with_directory(&self, image: &Image, name: &str) -> bool {
        self.settings.has_directory_logins && self.is_in_directory(image, name)
    }

    /// Changes whenever the directory's groups do.
    pub(crate) fn directory_generation(&self) -> u64 {
        self.directory.as_ref().map_or(0, |directory| directory.generation())
    }

    /// Changes whenever the state of a directory's account does.
    fn account_generation(&self) -> u64 {
        self.directory.as_ref().map_or(0, |directory| directory.account_generation())
    }

    /// Changes whenever a result for `image` can.
    pub(crate) fn version(&self, image: &Image) -> (i64, u64) {
        let of_directory = self.directory_generation() + self.account_generation();
        (image.provenance.last_contained_offset, of_directory)
    }
}

impl fmt::Debug for Principals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Principals").finish_non_exhaustive()
    }
}
