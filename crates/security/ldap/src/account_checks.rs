//! Looks up the accounts in use, to learn which are disabled or deleted.

use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Env;
use tokio::sync::{Notify, Semaphore};

use crate::accounts::{
    AccountState, Accounts, Lookup, STATE_ATTRIBUTES, VANISHED_MAX, unreadable_attribute,
};
use crate::client::{LdapClient, LdapError, Purpose};
use crate::settings::Entries;

/// The accounts that one search asks for.
const BATCH_MAX: usize = 100;
/// A round for new accounts waits this long for others, as when a node starts its jobs.
const GATHER: Duration = Duration::from_millis(250);

pub(crate) struct AccountChecks {
    env: Env,
    client: Arc<dyn LdapClient>,
    users: Arc<Entries>,
    pub(crate) accounts: Accounts,
    /// Held during a round.
    turn: Semaphore,
    /// Notified when an account is in use that has not been looked up.
    added: Arc<Notify>,
}

impl AccountChecks {
    /// Runs a round every `interval`, until the result is dropped.
    pub(crate) fn start(
        env: &Env,
        client: &Arc<dyn LdapClient>,
        users: &Arc<Entries>,
        interval: Duration,
    ) -> Arc<Self> {
        let checks = Arc::new(Self {
            env: env.clone(),
            client: Arc::clone(client),
            users: Arc::clone(users),
            accounts: Accounts::default(),
            turn: Semaphore::new(1),
            added: Arc::default(),
        });
        drop(env.spawn("LDAP accounts", keep_checking(Arc::downgrade(&checks), interval)));
        checks
    }

    pub(crate) fn state_of(&self, name: &str) -> AccountState {
        self.accounts.ask(name, self.env.now()).unwrap_or_else(|| {
            self.added.notify_one();
            AccountState::Active
        })
    }

    /// Decides whether a login for which the directory has no entry may be rejected. A service ends a
    /// session when its password is rejected, so that would revoke the account.
    ///
    /// # Errors
    /// The account is in use, and may only seem to be deleted.
    pub(crate) async fn confirm_missing(&self, name: &str) -> Result<(), LdapError> {
        if self.accounts.is_trusted(name) {
            let _turn = self.turn.acquire().await;
            // The round of another login may have decided it.
            if self.accounts.is_trusted(name) {
                self.round().await?;
            }
        }
        if self.accounts.is_held(name) {
            return Err(LdapError(format!("the account {name:?} has vanished with many others")));
        }
        Ok(())
    }

    async fn round(&self) -> Result<(), LdapError> {
        let mut lookups = self.accounts.begin_round(self.env.now());
        match self.look_up_all(&mut lookups).await {
            Ok(shows_users) => {
                self.accounts.end_round(&lookups, shows_users);
                Ok(())
            }
            Err(error) => {
                self.accounts.fail_round(&lookups, format!("the directory has failed: {error}"));
                Err(error)
            }
        }
    }

    /// Returns whether the directory shows any user. That is only asked if it matters.
    async fn look_up_all(&self, lookups: &mut [Lookup]) -> Result<bool, LdapError> {
        for batch in lookups.chunks_mut(BATCH_MAX) {
            self.look_up(batch).await?;
        }
        // Only a search for that one account revokes it. If too many are missing, none is revoked.
        if lookups.iter().filter(|it| it.has_vanished()).count() <= VANISHED_MAX {
            for lookup in lookups.iter_mut().filter(|it| it.has_vanished()) {
                self.look_up(std::slice::from_mut(lookup)).await?;
            }
        }
        let is_found = |it: &Lookup| it.found != AccountState::Deleted;
        if lookups.iter().any(is_found) || !lookups.iter().any(Lookup::has_vanished) {
            return Ok(true);
        }
        match self.client.search(&self.users.search(Purpose::Load, "", &[])).await {
            Err(error) if error.is_size_limit() => Ok(true),
            found => Ok(!found?.is_empty()),
        }
    }

    async fn look_up(&self, lookups: &mut [Lookup]) -> Result<(), LdapError> {
        let names: String = lookups.iter().map(|it| self.users.name_filter(&it.spelling)).collect();
        let search = self.users.search(Purpose::Load, &format!("(|{names})"), &STATE_ATTRIBUTES);
        for entry in self.client.search(&search).await? {
            let state = AccountState::of(&entry, self.env.clock().wall_ms());
            for name in self.users.name.names(&entry)? {
                let name = name.to_lowercase();
                // Of several entries with one name, an active one decides.
                let is_open =
                    |it: &&mut Lookup| it.name == name && it.found != AccountState::Active;
                if let Some(lookup) = lookups.iter_mut().find(is_open) {
                    lookup.found = state;
                    lookup.unreadable = unreadable_attribute(&entry);
                }
            }
        }
        Ok(())
    }
}

async fn keep_checking(checks: Weak<AccountChecks>, interval: Duration) {
    let Some((env, added)) = checks.upgrade().map(|it| (it.env.clone(), Arc::clone(&it.added)))
    else {
        return;
    };
    loop {
        tokio::select! {
            biased;
            () = added.notified() => env.sleep(GATHER).await,
            () = env.sleep(interval) => {}
        }
        let Some(checks) = checks.upgrade() else { return };
        let _turn = checks.turn.acquire().await;
        if let Err(error) = checks.round().await {
            tracing::debug!("cannot look up the LDAP accounts in use: {error}");
        }
    }
}
