//! Whether a user is disabled, by an administrator or in the directory, and who may not be.

use std::collections::BTreeSet;
use std::sync::Arc;

use ldap::AccountState;
use metadata::Image;
use metadata::controller::{Error, Reason};
use parking_lot::Mutex;
use security::{Operation, Principal, Resource, Source};
use wire::{Revocation, Str};

use super::Principals;
use crate::context::RequestContext;
use crate::tenant::is_service_user;

/// Each node can have a certificate of its own.
const NODE_USERS_MAX: usize = 10_000;
const OWN_USER_DISABLED: &str = "your own user is disabled";

impl Principals {
    /// Why a user who has logged in from `source` has no access now.
    pub fn revocation(&self, image: &Image, name: &str, source: Source) -> Option<Revocation> {
        if self.is_irrevocable(image, name) {
            return None;
        }
        if let Some(since_ms) = image.scram.disabled.since_ms(name) {
            return Some(Revocation::Disabled { since_ms });
        }
        let directory = self.directory.as_ref().filter(|_| self.settings.has_directory_logins)?;
        if source == Source::Directory {
            return of_account(directory.account_state(account_name(image, name)));
        }
        // A Kerberos principal or a certificate with the name of an LDAP user is that user. But it
        // needs no account, so only one that is disabled revokes it. Nodes log in that way as super
        // users, and a disabled namesake must not split the cluster.
        let has_account = source != Source::Local
            && !self.settings.is_super_user(name)
            && self.local_id(image, name).is_none()
            && self.is_in_directory(image, name);
        let state = has_account.then(|| directory.account_state(account_name(image, name)))?;
        of_account(state).filter(|it| *it == Revocation::DisabledInDirectory)
    }

    /// Like [`Self::revocation`], for whoever has the name. It starts no lookup in the directory.
    pub(super) fn known_revocation(&self, image: &Image, name: &str) -> Option<Revocation> {
        self.revocation(image, name, Source::Local).or_else(|| {
            // An account outside the tenant can have the same name, and is none of its business.
            let is_own_account = self.local_id(image, name).is_none()
                && (image.tenants.of_user(name).is_none() || self.is_in_directory(image, name));
            let directory = self.directory.as_ref().filter(|_| is_own_account);
            of_account(directory?.known_account_state(account_name(image, name))?)
        })
    }

    /// # Errors
    /// Why the user's connection has to be closed.
    pub(crate) fn check_enabled(
        &self,
        image: &Image,
        name: &str,
        source: Source,
    ) -> Result<(), String> {
        self.revocation(image, name, source)
            .map_or(Ok(()), |it| Err(format!("user {name} is {it}")))
    }

    /// Whether the directory has yet to show the user's account. A node does not store which accounts
    /// are revoked, so jobs and delegation tokens, which show no password, wait for its first lookup.
    /// [`Self::revocation`] starts that.
    pub(crate) fn awaits_account(&self, image: &Image, name: &str, source: Source) -> bool {
        source == Source::Directory
            && !self.is_irrevocable(image, name)
            && self.directory.as_ref().is_some_and(|it| it.awaits(account_name(image, name)))
    }

    /// An older controller stores a mark for these too.
    fn is_irrevocable(&self, image: &Image, name: &str) -> bool {
        is_built_in(image, name) || self.settings.node_logins.iter().any(|it| it == name)
    }
}

fn of_account(state: AccountState) -> Option<Revocation> {
    match state {
        AccountState::Active => None,
        AccountState::Disabled => Some(Revocation::DisabledInDirectory),
        AccountState::Deleted => Some(Revocation::DeletedFromDirectory),
    }
}

/// The directory knows the users of a tenant without its prefix.
fn account_name<'a>(image: &Image, stored: &'a str) -> &'a str {
    image.tenants.of_user(stored).and_then(|tenant| tenant.local_user(stored)).unwrap_or(stored)
}

/// Whether `requester` has created a delegation token for `owner`.
fn has_token_from(image: &Image, owner: &str, requester: &str) -> bool {
    image.delegation_tokens.tokens.iter().any(|(_, token)| {
        token.owner.strip_prefix("User:") == Some(owner)
            && token.requester.strip_prefix("User:") == Some(requester)
    })
}

fn is_built_in(image: &Image, name: &str) -> bool {
    Principal::ANONYMOUS.name == name
        || is_service_user(name) && image.tenants.of_user(name).is_some()
}

/// The users as which nodes log in to each other, as far as this node knows them: from its settings,
/// and from requests that only nodes send. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct NodeUsers(Arc<Mutex<BTreeSet<Str>>>);

impl NodeUsers {
    pub(crate) fn add(&self, name: &str) {
        let mut users = self.0.lock();
        if users.len() < NODE_USERS_MAX && !users.contains(name) {
            users.insert(Str::copy_from(name));
        }
    }

    /// Checks that `sender`, an administrator, may disable a user, given by its stored name.
    ///
    /// The sender stays enabled, so a cluster never loses its last administrator. That needs no count
    /// of the others, who may be known only to a directory or an identity provider. Of two who disable
    /// each other, the controller rejects the second.
    ///
    /// # Errors
    /// The user is the sender, or the cluster needs it.
    pub fn check_disabling(
        &self,
        image: &Image,
        sender: &RequestContext,
        user: &str,
    ) -> Result<(), Error> {
        let own = &sender.principal.name;
        let why = if is_built_in(image, user) {
            "it is built in"
        } else if self.0.lock().contains(user) {
            "the nodes log in as that user"
        } else if *own == user {
            "you are logged in as that user, which may be the last administrator; ask another one"
        } else if sender.source == Source::DelegationToken && has_token_from(image, own, user) {
            "that would end the delegation tokens that it has requested for you; log in without one"
        } else if self.is_disabled(image, own) {
            OWN_USER_DISABLED
        } else {
            return Ok(());
        };
        Err(Error::new(Reason::PolicyViolation, format!("cannot disable {user}: {why}")))
    }

    /// Checks that `sender`, an administrator, may enable a user.
    ///
    /// # Errors
    /// The sender is disabled. A broker that has not applied that, or is of an older release, still
    /// forwards its requests.
    pub fn check_enabling(
        &self,
        image: &Image,
        sender: &RequestContext,
        user: &str,
    ) -> Result<(), Error> {
        if self.is_disabled(image, &sender.principal.name) {
            let text = format!("cannot enable {user}: {OWN_USER_DISABLED}");
            return Err(Error::new(Reason::PolicyViolation, text));
        }
        Ok(())
    }

    fn is_disabled(&self, image: &Image, name: &str) -> bool {
        image.scram.disabled.since_ms(name).is_some()
            && !is_built_in(image, name)
            && !self.0.lock().contains(name)
    }

    /// Adds the sender of a request that only nodes send, if it may send that.
    pub(crate) fn note(&self, sender: &RequestContext) {
        if sender.may_unlogged(Operation::ClusterAction, Resource::Cluster) {
            self.add(&sender.principal.name);
        }
    }
}
