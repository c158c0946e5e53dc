//! The state of the accounts that a node's connections and jobs depend on.
//!
//! An account is *in use* while somebody asks for its state. The directory looks those up in rounds.
//! An entry that says it is disabled is believed. A missing entry can also be a wrong ACL of the search
//! account or an empty replica, so many missing entries revoke nobody: their accounts are *held*.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;

use crate::active_directory::SID;
use crate::client::Entry;

/// Further accounts are not looked up, and count as unchecked.
const ACCOUNTS_MAX: usize = 100_000;
/// Whoever depends on an account has to ask for its state more often than this.
const IDLE_MAX: Duration = Duration::from_mins(10);
/// A revoked account is kept longer, so that a paused job does not resume until the next round.
const REVOKED_IDLE_MAX: Duration = Duration::from_hours(7 * 24);
/// So many accounts may vanish at once, however few are in use.
const VANISHED_FEW: usize = 2;
/// More accounts than this never vanish at once, however many are in use.
pub(crate) const VANISHED_MAX: usize = 20;

const ACCOUNT_CONTROL: &str = "userAccountControl";
const ACCOUNT_EXPIRES: &str = "accountExpires";
const LOCKED_TIME: &str = "pwdAccountLockedTime";
const ACCOUNT_LOCK: &str = "nsAccountLock";
const ACCOUNT_NAME: &str = "sAMAccountName";
/// The attributes that [`AccountState::of`] and [`unreadable_attribute`] read.
pub(crate) const STATE_ATTRIBUTES: [&str; 6] =
    [ACCOUNT_CONTROL, ACCOUNT_EXPIRES, LOCKED_TIME, ACCOUNT_LOCK, ACCOUNT_NAME, SID];

/// Active Directory's flag ACCOUNTDISABLE.
const DISABLE_FLAG: i64 = 2;
/// Active Directory counts time in 100 ns since 1601.
const TICKS_PER_MS: i64 = 10_000;
const UNIX_EPOCH_MS: i64 = 11_644_473_600_000;
/// OpenLDAP's value for a lock that only an administrator sets and lifts. Any other is a lockout after
/// wrong passwords, which anybody can cause.
const LOCKED_FOR_EVER: &str = "000001010000Z";

/// What the directory last said of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountState {
    /// Also if it has said nothing yet.
    Active,
    Disabled,
    Deleted,
}

impl AccountState {
    pub(crate) fn of(entry: &Entry, wall_ms: i64) -> Self {
        let number = |name| entry.values(name).find_map(|it| it.parse::<i64>().ok());
        let has_expired = |ticks: i64| ticks > 0 && ticks / TICKS_PER_MS - UNIX_EPOCH_MS <= wall_ms;
        let is_disabled = number(ACCOUNT_CONTROL).is_some_and(|flags| flags & DISABLE_FLAG != 0)
            || number(ACCOUNT_EXPIRES).is_some_and(has_expired)
            || entry.values(LOCKED_TIME).any(|it| it == LOCKED_FOR_EVER)
            || entry.values(ACCOUNT_LOCK).any(|it| it.eq_ignore_ascii_case("true"));
        if is_disabled { Self::Disabled } else { Self::Active }
    }
}

/// Returns an attribute of the state that a user of Active Directory lacks. Every such user has both,
/// and the server leaves out what the search account may not read, without an error.
pub(crate) fn unreadable_attribute(entry: &Entry) -> Option<&'static str> {
    let has = |name: &'static str| entry.values(name).next().is_some();
    let is_of_active_directory = has(SID) && has(ACCOUNT_NAME);
    [ACCOUNT_CONTROL, ACCOUNT_EXPIRES].into_iter().find(|it| is_of_active_directory && !has(it))
}

fn unreadable_accounts(lookups: &[Lookup]) -> Option<UncheckedAccounts> {
    let active = lookups.iter().filter(|it| it.found == AccountState::Active);
    let mut attributes = active.filter_map(|it| it.unreadable);
    let attribute = attributes.next()?;
    let reason = format!(
        "Active Directory does not show {attribute}; give the search account the permission to \
         read it, and use a domain controller's port, not the global catalog's"
    );
    Some(UncheckedAccounts { count: 1 + attributes.count(), reason })
}

/// Accounts in use that keep their access although the directory has not confirmed them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncheckedAccounts {
    pub count: usize,
    pub reason: String,
}

struct Account {
    /// What the directory is asked for. The matching rule of the name's attribute can be case-exact.
    spelling: String,
    state: AccountState,
    is_held: bool,
    /// Whether `state` is from the directory.
    is_known: bool,
    asked: Instant,
    /// A login during a round is newer than what that round has read.
    logins: u64,
}

/// One account in a round.
pub(crate) struct Lookup {
    /// In lower case.
    pub(crate) name: String,
    pub(crate) spelling: String,
    was_held: bool,
    pub(crate) before: AccountState,
    pub(crate) found: AccountState,
    /// See [`unreadable_attribute`].
    pub(crate) unreadable: Option<&'static str>,
    logins: u64,
}

impl Lookup {
    pub(crate) fn has_vanished(&self) -> bool {
        self.before == AccountState::Active && self.found == AccountState::Deleted
    }
}

#[derive(Default)]
pub(crate) struct Accounts {
    /// By name in lower case.
    in_use: Mutex<BTreeMap<String, Account>>,
    generation: AtomicU64,
    unchecked: Mutex<Option<UncheckedAccounts>>,
}

impl Accounts {
    /// Changes whenever the state of an account does.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Keeps the account in use. Returns `None` if it was not in use before.
    pub(crate) fn ask(&self, name: &str, now: Instant) -> Option<AccountState> {
        let key = name.to_lowercase();
        let mut in_use = self.in_use.lock();
        if let Some(account) = in_use.get_mut(&key) {
            account.asked = now;
            return Some(account.state);
        }
        let state = AccountState::Active;
        if in_use.len() >= ACCOUNTS_MAX {
            return Some(state);
        }
        let spelling = name.to_owned();
        let account =
            Account { spelling, state, is_held: false, is_known: false, asked: now, logins: 0 };
        in_use.insert(key, account);
        None
    }

    /// The directory has accepted the account's password, and spells its name so.
    pub(crate) fn note_login(&self, name: &str, now: Instant) {
        let is_new = self.ask(name, now).is_none();
        if let Some(account) = self.in_use.lock().get_mut(&name.to_lowercase()) {
            // Nobody waits for it, so that is no change.
            account.is_known |= is_new;
            name.clone_into(&mut account.spelling);
            account.logins += 1;
            account.is_held = false;
            self.set_state(name, account, AccountState::Active);
        }
    }

    pub(crate) fn peek(&self, name: &str) -> Option<AccountState> {
        self.in_use.lock().get(&name.to_lowercase()).map(|it| it.state)
    }

    /// Whether the account is in use, and neither revoked nor held.
    pub(crate) fn is_trusted(&self, name: &str) -> bool {
        let in_use = self.in_use.lock();
        let account = in_use.get(&name.to_lowercase());
        account.is_some_and(|it| it.state == AccountState::Active && !it.is_held)
    }

    pub(crate) fn awaits(&self, name: &str) -> bool {
        self.in_use.lock().get(&name.to_lowercase()).is_some_and(|it| !it.is_known)
    }

    pub(crate) fn is_held(&self, name: &str) -> bool {
        self.in_use.lock().get(&name.to_lowercase()).is_some_and(|it| it.is_held)
    }

    pub(crate) fn revoked_count(&self) -> usize {
        self.in_use.lock().values().filter(|it| it.state != AccountState::Active).count()
    }

    pub(crate) fn unchecked(&self) -> Option<UncheckedAccounts> {
        self.unchecked.lock().clone()
    }

    /// Forgets the accounts that are no longer in use. The others count as deleted until they are found.
    pub(crate) fn begin_round(&self, now: Instant) -> Vec<Lookup> {
        let mut in_use = self.in_use.lock();
        in_use.retain(|_, it| {
            let limit = if it.state == AccountState::Active { IDLE_MAX } else { REVOKED_IDLE_MAX };
            now.saturating_duration_since(it.asked) < limit
        });
        let lookups = in_use.iter().map(|(name, account)| Lookup {
            name: name.clone(),
            spelling: account.spelling.clone(),
            was_held: account.is_held,
            before: account.state,
            found: AccountState::Deleted,
            unreadable: None,
            logins: account.logins,
        });
        lookups.collect()
    }

    /// Revokes nobody.
    pub(crate) fn fail_round(&self, lookups: &[Lookup], reason: String) {
        let count = lookups.iter().filter(|it| it.before == AccountState::Active).count();
        self.set_unchecked((count > 0).then_some(UncheckedAccounts { count, reason }));
    }

    /// `shows_users` is whether the search account sees any user at all.
    pub(crate) fn end_round(&self, lookups: &[Lookup], shows_users: bool) {
        let active = lookups.iter().filter(|it| it.before == AccountState::Active).count();
        let vanished = lookups.iter().filter(|it| it.has_vanished()).count();
        let reason = if vanished > 0 && !shows_users {
            Some("the directory shows no user at all".to_owned())
        } else if vanished > VANISHED_MAX || vanished > VANISHED_FEW && 2 * vanished > active {
            Some(format!("{vanished} of {active} accounts in use have vanished at once"))
        } else {
            None
        };
        // Held accounts get fewer as their users disconnect, which says nothing about the directory.
        // Only the return of one does.
        let has_recovered = lookups.iter().any(|it| it.was_held && !it.has_vanished());
        let is_held =
            |it: &Lookup| it.has_vanished() && (reason.is_some() || it.was_held && !has_recovered);
        let held = lookups.iter().filter(|it| is_held(it)).count();
        let mut in_use = self.in_use.lock();
        for lookup in lookups {
            let unchanged = in_use.get_mut(&lookup.name).filter(|it| it.logins == lookup.logins);
            let Some(account) = unchanged else { continue };
            account.is_held = is_held(lookup);
            if !account.is_held {
                self.set_state(&lookup.name, account, lookup.found);
            }
        }
        let is_full = in_use.len() >= ACCOUNTS_MAX;
        drop(in_use);
        let overflow = || format!("more than {ACCOUNTS_MAX} accounts are in use");
        let remainder = || "none of the accounts that vanished at once has returned".to_owned();
        let reason = reason.or_else(|| (held > 0).then(remainder));
        let reason = reason.or_else(|| is_full.then(overflow));
        let unchecked = reason.map(|reason| UncheckedAccounts { count: held.max(1), reason });
        self.set_unchecked(unchecked.or_else(|| unreadable_accounts(lookups)));
    }

    fn set_state(&self, name: &str, account: &mut Account, state: AccountState) {
        if !std::mem::replace(&mut account.is_known, true) {
            self.generation.fetch_add(1, Ordering::Release);
        }
        if account.state == state {
            return;
        }
        match state {
            AccountState::Active => tracing::info!("the LDAP account {name:?} is active again"),
            AccountState::Disabled => tracing::info!("the LDAP account {name:?} is disabled"),
            AccountState::Deleted => tracing::info!("the LDAP account {name:?} was deleted"),
        }
        account.state = state;
        self.generation.fetch_add(1, Ordering::Release);
    }

    fn set_unchecked(&self, new: Option<UncheckedAccounts>) {
        let mut unchecked = self.unchecked.lock();
        if let (None, Some(UncheckedAccounts { count, reason })) = (&*unchecked, &new) {
            tracing::warn!("{count} LDAP accounts keep their access unchecked: {reason}");
        }
        *unchecked = new;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_an_administrator_sets_disables_an_account() {
        let wall_ms = 1_800_000_000_000;
        for (attribute, value, is_disabled) in [
            ("userAccountControl", "512", false),
            ("useraccountcontrol", "514", true),
            ("userAccountControl", "66050", true),
            ("accountExpires", "0", false),
            ("accountExpires", "9223372036854775807", false),
            ("accountExpires", "134444736000010000", false),
            ("accountExpires", "134444736000000000", true),
            ("pwdAccountLockedTime", "20270105034000Z", false),
            ("pwdAccountLockedTime", "000001010000Z", true),
            ("nsAccountLock", "false", false),
            ("nsAccountLock", "TRUE", true),
        ] {
            let attributes = vec![(attribute.to_owned(), vec![value.to_owned()])];
            let state = AccountState::of(&Entry { dn: String::new(), attributes }, wall_ms);
            assert_eq!(state == AccountState::Disabled, is_disabled, "{attribute}: {value}");
        }
    }

    /// How many accounts a round revokes in which `missing` of `in_use` are not found.
    fn revoked(in_use: usize, missing: usize, shows_users: bool) -> usize {
        let (accounts, now) = (Accounts::default(), Instant::now());
        (0..in_use).for_each(|number| accounts.note_login(&format!("u{number}"), now));
        let mut lookups = accounts.begin_round(now);
        lookups.iter_mut().skip(missing).for_each(|it| it.found = AccountState::Active);
        accounts.end_round(&lookups, shows_users);
        let revoked = accounts.revoked_count();
        assert_eq!(accounts.unchecked().map_or(0, |it| it.count), missing - revoked);
        revoked
    }

    #[test]
    fn many_accounts_that_vanish_at_once_are_held() {
        assert_eq!([revoked(1, 1, true), revoked(2, 2, true), revoked(6, 3, true)], [1, 2, 3]);
        assert_eq!([revoked(1, 1, false), revoked(3, 3, true), revoked(5, 3, true)], [0, 0, 0]);
        assert_eq!([revoked(1_000, 20, true), revoked(1_000, 21, true)], [20, 0]);
    }

    #[test]
    fn a_held_account_is_not_revoked_when_the_others_fall_out_of_use() {
        let (accounts, now) = (Accounts::default(), Instant::now());
        for name in ["ann", "bob", "cy"] {
            accounts.note_login(name, now);
        }
        accounts.end_round(&accounts.begin_round(now), true);
        let later = now + IDLE_MAX;
        accounts.ask("ann", later);
        accounts.note_login("dee", later);
        accounts.end_round(&accounts.begin_round(later), true);
        assert_eq!(accounts.peek("ann"), Some(AccountState::Active));
        assert_eq!(accounts.peek("dee"), Some(AccountState::Deleted));
        assert_eq!(accounts.unchecked().map(|it| it.count), Some(1));
    }

    #[test]
    fn accounts_that_are_missing_from_the_start_stay_awaited() {
        let (accounts, now) = (Accounts::default(), Instant::now());
        for name in ["ann", "bob", "cy", "dee"] {
            accounts.ask(name, now);
        }
        assert!(accounts.awaits("ann"));
        let mut lookups = accounts.begin_round(now);
        lookups[0].found = AccountState::Active;
        accounts.end_round(&lookups, true);
        assert!(!accounts.awaits("ann") && accounts.awaits("bob"));
    }

    #[test]
    fn a_login_during_a_round_outweighs_it_and_an_idle_account_is_forgotten() {
        let (accounts, now) = (Accounts::default(), Instant::now());
        assert_eq!([accounts.ask("Ann", now), accounts.ask("bob", now)], [None, None]);
        let lookups = accounts.begin_round(now);
        accounts.note_login("ann", now);
        accounts.end_round(&lookups, true);
        assert_eq!(accounts.ask("ann", now), Some(AccountState::Active));
        assert_eq!(accounts.ask("BOB", now), Some(AccountState::Deleted));
        let later = accounts.begin_round(now + IDLE_MAX);
        assert_eq!(later.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["bob"]);
    }
}
