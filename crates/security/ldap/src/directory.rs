//! A directory as a node uses it.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use env::{Backoff, Env, Instant};
use metrics::table::identity as table;
use metrics::{Counter, Text};
use tokio::sync::{Semaphore, oneshot};

use crate::account_checks::AccountChecks;
use crate::accounts::{AccountState, STATE_ATTRIBUTES, UncheckedAccounts};
use crate::active_directory;
use crate::client::{LdapClient, LdapError, Purpose};
use crate::graph::{Memberships, UserGroups};
use crate::lookups::{Answer, Lookups};
use crate::memberships::load_graph;
use crate::settings::{Mode, Settings};
use crate::tenant_groups::TenantError;

/// A node waits this long for its first groups before it starts without them.
const START_MAX: Duration = Duration::from_secs(10);
/// Passwords that are checked at a time. Each takes a connection.
const LOGINS_MAX: usize = 32;
/// The time limit of a password check. After 30 s, a listener closes the connection.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(28);
/// A login waits only this long for a lookup whose earlier answer is still valid.
const REPEATED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// A longer user name is refused.
const NAME_BYTES_MAX: usize = 256;
/// While reloads fail, the log says so this often.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Checks passwords, and knows the groups of all users. Dropping it ends the reloads.
pub struct Directory {
    env: Env,
    settings: Settings,
    client: Arc<dyn LdapClient>,
    snapshot: ArcSwap<Snapshot>,
    lookups: Lookups,
    checks: Arc<AccountChecks>,
    logins: Semaphore,
    accepted: Counter,
    refused: Counter,
    unavailable: Counter,
    failed_reloads: Counter,
}

/// An entry that a login can mean.
struct Found {
    dn: String,
    /// As the directory spells it.
    name: String,
    state: AccountState,
}

struct Snapshot {
    generation: u64,
    /// `None` before the first load, and once the last one is too old.
    memberships: Option<Memberships>,
    /// When the last load succeeded, or else when the node started.
    loaded: Instant,
}

impl Directory {
    /// Loads the groups from now on. Returns after the first attempt, whether it succeeds or not.
    pub async fn start(env: &Env, settings: Settings, client: Arc<dyn LdapClient>) -> Arc<Self> {
        let has_groups = settings.mode != Mode::None;
        let memberships = (!has_groups).then(Memberships::default);
        let directory = Arc::new(Self {
            env: env.clone(),
            checks: AccountChecks::start(env, &client, &settings.users, settings.refresh),
            settings,
            client,
            snapshot: ArcSwap::from_pointee(Snapshot {
                generation: 0,
                memberships,
                loaded: env.now(),
            }),
            lookups: Lookups::default(),
            logins: Semaphore::new(LOGINS_MAX),
            accepted: Counter::default(),
            refused: Counter::default(),
            unavailable: Counter::default(),
            failed_reloads: Counter::default(),
        });
        if has_groups {
            let (attempted, first) = oneshot::channel();
            drop(env.spawn("LDAP groups", keep_loading(Arc::downgrade(&directory), attempted)));
            _ = tokio::time::timeout(START_MAX, first).await;
        }
        directory
    }

    /// Changes whenever [`groups_of`](Self::groups_of) may have another answer.
    pub fn generation(&self) -> u64 {
        self.snapshot.load().generation
    }

    /// What the directory last said of an account. Asking keeps the account in use for ten minutes,
    /// during which it is looked up regularly.
    pub fn account_state(&self, name: &str) -> AccountState {
        self.checks.state_of(name)
    }

    /// Like [`account_state`](Self::account_state), for a name that need not be an account's.
    pub fn known_account_state(&self, name: &str) -> Option<AccountState> {
        self.checks.accounts.peek(name)
    }

    /// Whether an account is in use, and the directory has not yet said what its state is.
    pub fn awaits(&self, name: &str) -> bool {
        self.checks.accounts.awaits(name)
    }

    /// Changes whenever [`account_state`](Self::account_state) may have another answer.
    pub fn account_generation(&self) -> u64 {
        self.checks.accounts.generation()
    }

    pub fn unchecked_accounts(&self) -> Option<UncheckedAccounts> {
        self.checks.accounts.unchecked()
    }

    pub fn groups_of(&self, user: &str) -> UserGroups {
        match &self.snapshot.load().memberships {
            Some(known) => known.users.get(&user.to_lowercase()).cloned().unwrap_or_default(),
            None => UserGroups { is_unknown: true, ..UserGroups::default() },
        }
    }

    /// The groups of a login outside tenants that LDAP has not checked, such as one with Kerberos.
    /// Those of a tenant's user grant nothing there, while their DENY ACLs still apply.
    pub fn groups_outside_tenants(&self, user: &str) -> UserGroups {
        let mut groups = self.groups_of(user);
        if self.settings.tenant_groups.as_ref().is_some_and(|it| it.confine(&groups)) {
            groups.ambiguous.append(&mut groups.names);
            groups.is_unknown = true;
        }
        groups
    }

    /// Whether this is a known user who can log in without being in a group.
    pub fn admits_without_groups(&self, user: &str) -> bool {
        let is_listed = |all: &Memberships| all.without_groups.contains(&user.to_lowercase());
        !self.has_tenants() && self.snapshot.load().memberships.as_ref().is_some_and(is_listed)
            || self.needs_lookups() && self.lookups.get(user).is_some_and(|answer| answer.is_user)
    }

    /// Whether users can log in who were not read with the groups.
    pub fn needs_lookups(&self) -> bool {
        !self.has_tenants()
            && self.snapshot.load().memberships.as_ref().is_some_and(|all| !all.has_all_users)
    }

    /// Makes a name known to [`Self::admits_without_groups`]. Answers age as the groups do.
    ///
    /// # Errors
    /// The directory cannot say, and there is no earlier answer.
    pub async fn look_up(&self, name: &str) -> Result<(), LdapError> {
        let at = self.env.now();
        let age = self.lookups.get(name).map(|answer| at.saturating_duration_since(answer.at));
        if age.is_some_and(|age| age < self.settings.refresh) {
            return Ok(());
        }
        let is_known = age.is_some_and(|age| age < self.settings.age_max);
        let limit = if is_known { REPEATED_LOOKUP_TIMEOUT } else { LOGIN_TIMEOUT };
        let search = async {
            let _permit = self.logins.acquire().await;
            self.find_named(name).await
        };
        match within(limit, search).await {
            Ok(found) => self.lookups.insert(name, Answer { is_user: !found.is_empty(), at }),
            Err(_) if is_known => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Whether the directory has this group, or its groups are not known.
    pub fn may_have_group(&self, name: &str) -> bool {
        self.snapshot.load().memberships.as_ref().is_none_or(|all| all.groups.contains(name))
    }

    /// Whether the groups have been loaded, and have not expired.
    pub fn is_loaded(&self) -> bool {
        self.snapshot.load().memberships.is_some()
    }

    /// Whether groups put users into tenants.
    pub fn has_tenants(&self) -> bool {
        self.settings.tenant_groups.is_some()
    }

    /// The tenant that a user logs in to; `None` is outside tenants.
    ///
    /// # Errors
    /// The user may not log in.
    pub fn tenant_of(&self, user: &str) -> Result<Option<String>, TenantError> {
        self.settings.tenant_of(&self.groups_of(user))
    }

    /// Checks a password. Returns the user's name as the directory spells it, or `None` if the name
    /// or the password is wrong.
    ///
    /// # Errors
    /// The directory cannot say.
    pub async fn authenticate(
        &self,
        name: &str,
        password: &str,
    ) -> Result<Option<String>, LdapError> {
        let outcome = within(LOGIN_TIMEOUT, self.check(name, password)).await;
        match outcome {
            Ok(Some(_)) => self.accepted.add(1),
            Ok(None) => self.refused.add(1),
            Err(_) => self.unavailable.add(1),
        }
        outcome
    }

    async fn check(&self, name: &str, password: &str) -> Result<Option<String>, LdapError> {
        // RFC 4513, 5.1.2: a bind without a password succeeds on some servers.
        let is_name =
            (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control);
        if password.is_empty() || !is_name {
            return Ok(None);
        }
        if self.has_tenants() && !self.is_loaded() {
            return Err(LdapError("the groups that decide the tenant are not loaded".to_owned()));
        }
        let limit = self.settings.connection.connect_timeout;
        let busy = |_| LdapError(format!("{LOGINS_MAX} other logins are still in progress"));
        let _permit = tokio::time::timeout(limit, self.logins.acquire()).await.map_err(busy)?;
        match self.find_login(name).await?.as_slice() {
            [user] => {
                // Not every server rejects the bind of an account that a round would revoke.
                if !self.client.bind(&user.dn, password).await?
                    || user.state != AccountState::Active
                {
                    return Ok(None);
                }
                self.checks.accounts.note_login(&user.name, self.env.now());
                Ok(Some(user.name.clone()))
            }
            [] => self.checks.confirm_missing(name).await.map(|()| None),
            several => {
                tracing::warn!(
                    "refusing a login: {} LDAP entries are named {name:?}",
                    several.len()
                );
                Ok(None)
            }
        }
    }

    async fn find_login(&self, login: &str) -> Result<Vec<Found>, LdapError> {
        let (users, mut found) = (&self.settings.users, self.find_named(login).await?);
        if found.is_empty() {
            // The principal's own name must be unique too.
            for entry in active_directory::find_login(&*self.client, users, login).await? {
                for name in users.name.names(&entry)? {
                    found.extend(self.find_named(&name).await?);
                }
            }
        }
        Ok(found)
    }

    async fn find_named(&self, name: &str) -> Result<Vec<Found>, LdapError> {
        let users = &self.settings.users;
        let filter = users.name_filter(name);
        // Servers also ignore spaces and normalize Unicode, which ACLs do not.
        let (wanted, mut found) = (name.to_lowercase(), Vec::new());
        let search = users.search(Purpose::Login, &filter, &STATE_ATTRIBUTES);
        for entry in self.client.search(&search).await? {
            let state = AccountState::of(&entry, self.env.clock().wall_ms());
            let own = users.name.names(&entry)?.into_iter().find(|it| it.to_lowercase() == wanted);
            found.extend(own.map(|name| Found { dn: entry.dn, name, state }));
        }
        Ok(found)
    }

    async fn reload(&self) -> Result<(), LdapError> {
        let outcome = load_graph(&*self.client, &self.settings).await;
        let (old, now) = (self.snapshot.load_full(), self.env.now());
        let store = |memberships: Option<Memberships>, loaded| {
            let generation = old.generation + u64::from(memberships != old.memberships);
            self.snapshot.store(Arc::new(Snapshot { generation, memberships, loaded }));
        };
        match outcome {
            Ok(graph) => {
                let memberships = self.env.blocking(move || graph.memberships()).await;
                warn_of_ambiguity(old.memberships.as_ref(), &memberships);
                if old.memberships.is_none() {
                    tracing::info!("loaded the LDAP groups of {} users", memberships.users.len());
                }
                store(Some(memberships), now);
                Ok(())
            }
            Err(error) => {
                self.failed_reloads.add(1);
                let age = now.saturating_duration_since(old.loaded);
                if old.memberships.is_some() && age >= self.settings.age_max {
                    tracing::error!(
                        "the LDAP groups have expired (ldap.retry.timeout.ms): {error}"
                    );
                    store(None, old.loaded);
                }
                Err(error)
            }
        }
    }

    pub fn write_metrics(&self, text: &mut Text) {
        {
            let mut logins = text.family(&table::LDAP_LOGINS);
            logins.sample(["accepted"], self.accepted.get());
            logins.sample(["refused"], self.refused.get());
            logins.sample(["unavailable"], self.unavailable.get());
        }
        let unchecked = self.unchecked_accounts().map_or(0, |it| it.count);
        text.one(&table::LDAP_REVOKED, [], self.checks.accounts.revoked_count() as u64);
        text.one(&table::LDAP_UNCHECKED, [], unchecked as u64);
        if self.settings.mode != Mode::None {
            let snapshot = self.snapshot.load();
            let age = self.env.now().saturating_duration_since(snapshot.loaded);
            let sizes = |all: &Memberships| (all.users.len(), all.ambiguous.len());
            let (members, ambiguous) = snapshot.memberships.as_ref().map_or((0, 0), sizes);
            text.one(&table::LDAP_GROUPS_AGE, [], age.as_secs_f64());
            text.one(&table::LDAP_MEMBERS, [], members as u64);
            text.one(&table::LDAP_AMBIGUOUS, [], ambiguous as u64);
            text.one(&table::LDAP_FAILURES, [], self.failed_reloads.get());
        }
    }
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, LdapError>>,
) -> Result<T, LdapError> {
    let late = |_| Err(LdapError(format!("no response within {limit:?}")));
    tokio::time::timeout(limit, request).await.unwrap_or_else(late)
}

fn warn_of_ambiguity(old: Option<&Memberships>, new: &Memberships) {
    for (name, dns) in &new.ambiguous {
        if old.and_then(|old| old.ambiguous.get(name)) != Some(dns) {
            tracing::warn!(
                "the LDAP group {name:?} grants nothing, because several entries have that name: \
                 {dns:?}; rename them, or exclude all but one from the search"
            );
        }
    }
}

async fn keep_loading(directory: Weak<Directory>, attempted: oneshot::Sender<()>) {
    let (mut attempted, mut backoff, mut warned) = (Some(attempted), None, None);
    while let Some(directory) = directory.upgrade() {
        let (env, settings) = (directory.env.clone(), &directory.settings);
        let pause = match directory.reload().await {
            Ok(()) => {
                (backoff, warned) = (None, None);
                settings.refresh
            }
            Err(error) => {
                if warned.is_none_or(|at: Instant| at + WARNING_INTERVAL <= env.now()) {
                    warned = Some(env.now());
                    let effect = match directory.snapshot.load().memberships {
                        Some(_) => "keeping the previous ones",
                        None => "so no group grants anything",
                    };
                    tracing::warn!("cannot load the LDAP groups, {effect}: {error}");
                }
                let new = || Backoff::new(settings.backoff, settings.backoff_max);
                backoff.get_or_insert_with(new).next(env.random())
            }
        };
        drop((directory, attempted.take()));
        env.sleep(pause).await;
    }
}

impl fmt::Debug for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Directory").finish_non_exhaustive()
    }
}
