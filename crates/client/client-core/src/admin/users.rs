//! Sets the passwords of local users and deletes such users, for every tool.

use std::slice;

use authentication::{Mechanism, ScramHash};
use sorting::SharedSort as _;
use wire::acl::{LITERAL, USER};
use wire::extension::SERVICE_ACCOUNT_PREFIX;
use wire::{ErrorCode, Str};

use super::{AclRule, Admin, QuotaEntry, QuotaMatch, QuotaOp, ResourcePattern, ScramChange};
use crate::{CallFuture, Error};

/// The PBKDF2 iterations of a credential.
const ITERATIONS: i32 = 8_192;
const SALT_BYTES: usize = 24;
const ACLS_PER_REQUEST: usize = 500;

impl Admin {
    /// Checks that a local user of this name would not lock out a user of the directory.
    ///
    /// # Errors
    /// `PolicyViolation` if it would.
    pub fn check_user_name<'a>(&'a self, user: &'a Str) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let found = self.describe_principals(&[(user.clone(), Str::new())]).await?;
            if found.iter().flatten().all(|it| !it.is_reserved) {
                return Ok(());
            }
            let message = format!("{user} is a user of the LDAP directory; choose another name");
            Err(Error::Refused { code: ErrorCode::PolicyViolation, message })
        })
    }

    /// Sets a user's password for both SCRAM mechanisms, which creates the user if necessary.
    ///
    /// # Errors
    /// The server rejects a request.
    pub fn set_password<'a>(&'a self, user: &'a Str, password: &'a str) -> CallFuture<'a, ()> {
        Box::pin(async move {
            // A request may name a user only once, and a change of this client's own credential can
            // end its session. So its mechanism comes last.
            let own = self.whoami().await?.unwrap_or_default().mechanism;
            let mut hashes = [ScramHash::Sha256, ScramHash::Sha512];
            hashes.shared_sort_by_key(|hash| own == Mechanism::Scram(*hash).name());
            for hash in hashes {
                let mut salt = vec![0; SALT_BYTES];
                self.cluster.env().random().fill(&mut salt);
                let change = ScramChange::Upsert {
                    mechanism: hash.code(),
                    iterations: ITERATIONS,
                    salted_password: hash.salted(password, &salt, ITERATIONS),
                    salt,
                };
                self.alter_scram(user, vec![change]).await?;
            }
            Ok(())
        })
    }

    /// Deletes a user's credentials, ACLs, role bindings and quotas, and the permissions of others to
    /// act as it. Returns whether there were any. The credentials go first, which ends the user's
    /// access; after a failure the call can be repeated.
    ///
    /// # Errors
    /// The user is this client's own, which could not finish, or the server rejects a request.
    pub fn delete_user<'a>(&'a self, user: &'a Str) -> CallFuture<'a, bool> {
        Box::pin(async move {
            if self.whoami().await?.is_some_and(|own| match &*own.tenant {
                "" => own.name == *user,
                tenant => *own.name == format!("{tenant}/{user}"),
            }) {
                let message = format!("cannot delete {user}: you are logged in as that user");
                return Err(Error::Refused { code: ErrorCode::PolicyViolation, message });
            }
            let credentials = self.describe_scram(Some(slice::from_ref(user))).await?.pop();
            let mut acls = match self.describe_acls(None).await {
                Err(Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => Vec::new(),
                described => described?,
            };
            acls.retain(|(pattern, rule)| is_held_by(rule, user) || is_about(pattern, user));
            let is_found = credentials.is_some() || !acls.is_empty();
            for (mechanism, _) in credentials.unwrap_or_default().1 {
                self.alter_scram(user, vec![ScramChange::Delete { mechanism }]).await?;
            }
            for some in acls.chunks(ACLS_PER_REQUEST) {
                self.delete_all_acls(some).await?;
            }
            Ok(self.delete_quotas(user).await? || is_found)
        })
    }

    /// Grants the ACLs and role bindings that name a user again, and returns them. They then no longer
    /// count as left by a deleted user of that name.
    ///
    /// # Errors
    /// The server rejects a request.
    pub fn adopt_acls<'a>(
        &'a self,
        user: &'a Str,
    ) -> CallFuture<'a, Vec<(ResourcePattern, AclRule)>> {
        Box::pin(async move {
            let mut acls = self.describe_acls(None).await?;
            acls.retain(|(pattern, rule)| is_held_by(rule, user) || is_about(pattern, user));
            for some in acls.chunks(ACLS_PER_REQUEST) {
                self.create_all_acls(some).await?;
            }
            Ok(acls)
        })
    }

    async fn delete_quotas(&self, user: &Str) -> Result<bool, Error> {
        let filter = [("user", QuotaMatch::Exact(user.clone()))];
        let quotas = match self.describe_quotas(&filter, false).await {
            // Managing users takes no permission on quotas, and a quota grants nothing.
            Err(Error::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => Vec::new(),
            described => described?,
        };
        let is_found = !quotas.is_empty();
        for QuotaEntry { entity, values } in quotas {
            let ops = values.into_iter().map(|(key, _)| QuotaOp { key, value: None }).collect();
            self.alter_quotas(entity, ops).await?;
        }
        Ok(is_found)
    }
}

/// The principal of a role binding is `ROLE@User:NAME`.
fn is_held_by(rule: &AclRule, user: &str) -> bool {
    let parts = rule.principal.split_once(':');
    parts.is_some_and(|(kind, name)| name == user && kind.rsplit('@').next() == Some("User"))
}

/// Whether the resource is the user itself, as a service account or as the owner of tokens.
fn is_about(pattern: &ResourcePattern, user: &str) -> bool {
    let is_named = |kind: &str| {
        let stored = user.split_once('/').map(|(tenant, name)| format!("{tenant}.{kind}{name}"));
        pattern.name.strip_prefix(kind) == Some(user) || stored.as_deref() == Some(&*pattern.name)
    };
    (pattern.resource_type, pattern.pattern_type) == (USER, LITERAL)
        && (is_named(SERVICE_ACCOUNT_PREFIX) || is_named("User:"))
}
