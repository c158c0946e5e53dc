//! The groups of one connection's client: those of its token, and those that LDAP has for its name.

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
    /// Whether a login can have groups that the name of its user does not lead to.
    pub(crate) has_groups_of_logins: bool,
}

pub(crate) struct ClientGroups {
    sources: Arc<GroupSources>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    login: Proven,
    /// Whether the directory has checked its password.
    is_of_directory: bool,
    /// The result, and the directory's generation that it is for.
    known: Option<(u64, Groups)>,
}

impl ClientGroups {
    pub(crate) fn new(sources: &Arc<GroupSources>) -> Self {
        Self { sources: Arc::clone(sources), state: Mutex::default() }
    }

    /// Takes the groups of a login, in the place of those of the last one.
    pub(crate) fn set(&self, login: &Proven, is_of_directory: bool) {
        *self.lock() = State { login: login.clone(), is_of_directory, known: None };
    }

    /// The present groups. The principal is the same in all calls, unless it is anonymous.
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
        // The directory knows nothing of the users that tenants create.
        let name_in_directory = if *is_of_directory {
            Some(login.name.as_str())
        } else {
            Some(user).filter(|user| !is_of_tenant(user))
        };
        let listed = sources.directory.as_ref().zip(name_in_directory);
        let listed = listed.map(|(directory, name)| directory.groups_of(name)).unwrap_or_default();
        // A delegation token must not lift a DENY that its owner's login is subject to.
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
