//! The groups of one connection's client, from its token and from LDAP.

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ldap::Directory;
use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use security::{Groups, Principal, Proven};
use wire::Str;

/// Where groups come from on a node that has any.
pub(crate) struct GroupSources {
    pub(crate) directory: Option<Arc<Directory>>,
    pub(crate) image: Arc<ArcSwap<Image>>,
    /// Whether authentication can yield groups that cannot be looked up by user name.
    pub(crate) has_groups_of_logins: bool,
}

pub(crate) struct ClientGroups {
    sources: Arc<GroupSources>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    login: Proven,
    /// Whether LDAP verified the client's password.
    is_of_directory: bool,
    /// The cached groups, with the directory generation that they are valid for.
    known: Option<(u64, Groups)>,
}

impl ClientGroups {
    pub(crate) fn new(sources: &Arc<GroupSources>) -> Self {
        Self { sources: Arc::clone(sources), state: Mutex::default() }
    }

    /// Replaces the groups after an authentication or re-authentication.
    pub(crate) fn set(&self, login: &Proven, is_of_directory: bool) {
        *self.lock() = State { login: login.clone(), is_of_directory, known: None };
    }

    /// The current groups. The principal is the same in all calls, unless it is anonymous.
    pub(crate) fn of(&self, principal: &Principal) -> Groups {
        if *principal == Principal::ANONYMOUS {
            return Groups::NONE;
        }
        let generation = self.sources.directory.as_ref().map_or(0, |it| it.generation());
        let mut state = self.lock();
        if let Some((known, groups)) = &state.known
            && *known == generation
        {
            return groups.clone();
        }
        let groups = self.find(&state, &principal.name);
        state.known = Some((generation, groups.clone()));
        groups
    }

    fn find(&self, State { login, is_of_directory, .. }: &State, user: &str) -> Groups {
        let (sources, image) = (&self.sources, self.sources.image.load());
        let is_of_tenant = |name: &str| image.tenants.of_user(name).is_some();
        // Users that tenants create are not in LDAP.
        let name_in_directory = if *is_of_directory {
            Some(login.name.as_str())
        } else {
            Some(user).filter(|user| !is_of_tenant(user))
        };
        let listed = sources.directory.as_ref().zip(name_in_directory);
        let listed = listed.map(|(directory, name)| directory.groups_of(name)).unwrap_or_default();
        // A delegation token must not bypass a DENY on one of its owner's groups.
        let is_partial = listed.is_unknown
            || login.groups.is_partial
            || login.is_by_token && sources.has_groups_of_logins;
        let names = login.groups.names.iter().chain(&listed.names);
        let names = names.filter(|name| login.tenant.is_some() || !is_of_tenant(name));
        Groups::new(names.map(|name| Str::copy_from(name)), is_partial)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl fmt::Debug for ClientGroups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientGroups").finish_non_exhaustive()
    }
}
