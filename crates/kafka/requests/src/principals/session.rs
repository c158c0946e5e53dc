//! Ends a SASL session when the user, password or delegation token behind it is gone or disabled.

use config::NodeKeys;
use metadata::Image;
use security::{Proven, Secret, Source};
use wire::{Str, Uuid};

use super::Principals;
use crate::logins::Offer;

/// What a login relies on.
pub(crate) struct Session {
    name: Str,
    /// For a delegation token, that of its owner, if the token has it.
    source: Source,
    secret: Option<Secret>,
    node_password: Option<(NodeKeys, String)>,
    /// The SCRAM user that last had `secret`.
    user_id: Option<Uuid>,
    /// When the delegation token was to expire at the login.
    expires_ms: Option<i64>,
    /// Whether the login may have a name of another source.
    is_exempt: bool,
    /// The [`Principals::version`] at which it was last valid.
    checked: Option<(i64, u64)>,
}

impl Session {
    /// # Errors
    /// The name belongs to another source, or the user is disabled.
    pub(crate) fn begin(
        offer: &Offer,
        name: Str,
        source: Source,
        proven: &Proven,
    ) -> Result<Self, String> {
        let source = owner_source(&offer.image.load(), proven).unwrap_or(source);
        let is_exempt = Self::is_exempt(offer, &name, source);
        if !is_exempt {
            offer.principals.check_name(&offer.image.load(), &name, source)?;
        }
        let (secret, expires_ms) = (proven.secret.clone(), proven.expires_ms);
        let mut session = Self {
            name,
            source,
            secret,
            node_password: None,
            user_id: None,
            expires_ms,
            is_exempt,
            checked: None,
        };
        session.check_enabled(&offer.principals, &offer.image.load())?;
        // Any other failure closes the connection at its first request, which clients retry.
        _ = session.check(offer);
        Ok(session)
    }

    /// For a delegation token, the source of its owner.
    pub(crate) fn source(&self) -> Source {
        self.source
    }

    /// Whoever has requested a delegation token for another user knows its secret too.
    fn check_enabled(&self, principals: &Principals, image: &Image) -> Result<(), String> {
        principals.check_enabled(image, &self.name, self.source)?;
        let Some(Secret::DelegationToken(id)) = &self.secret else { return Ok(()) };
        let token = image.delegation_tokens.tokens.get(id.as_str());
        match token.and_then(|it| it.requester.strip_prefix("User:")) {
            Some(requester) => principals.check_enabled(image, requester, Source::Local),
            None => Ok(()),
        }
    }

    /// The rules for names must not lock out the nodes. But clients can share their listener, so a
    /// local user's name is exempt only if the settings give it to this node.
    pub(crate) fn is_exempt(offer: &Offer, name: &str, source: Source) -> bool {
        let principals = &offer.principals;
        principals.settings.may_be_node(&offer.listener, source, name)
            && (principals.settings.is_own_name(name)
                || principals.local_id(&offer.image.load(), name).is_none())
    }

    /// Makes the session end when a rotation retires the nodes' password that it has used.
    pub(crate) fn rely_on(&mut self, keys: &NodeKeys, password: String) {
        self.node_password = Some((keys.clone(), password));
    }

    /// # Errors
    /// Why the connection has to be closed.
    pub(crate) fn check(&mut self, offer: &Offer) -> Result<(), String> {
        if self.node_password.as_ref().is_some_and(|(keys, password)| !keys.accepts(password)) {
            return Err("the password of the nodes was rotated".to_owned());
        }
        let (principals, image) = (&offer.principals, offer.image.load());
        let version = Some(principals.version(&image));
        if self.checked == version {
            return Ok(());
        }
        self.check_enabled(principals, &image)?;
        match &self.secret {
            Some(secret @ Secret::Password(hash, _)) => {
                let current = image.scram.credentials.get(&(hash.code(), self.name.clone()));
                if current.is_some_and(|it| hash.secret(&it.stored_key) == *secret) {
                    self.user_id = image.scram.user_id(&self.name);
                } else {
                    self.check_old_password(principals, &image)?;
                }
            }
            Some(Secret::DelegationToken(id)) => {
                let token = image.delegation_tokens.tokens.get(id.as_str());
                // The original expiry follows the monotonic clock, so only an earlier one counts here.
                let passed_ms =
                    offer.env.clock().wall_ms().min(self.expires_ms.unwrap_or(i64::MAX));
                if token.is_none_or(|it| it.expiration_timestamp < passed_ms) {
                    return Err(format!("the delegation token of {} has expired", self.name));
                }
                if principals.awaits_account(&image, &self.name, self.source) {
                    return Err(format!("LDAP has not shown the account of {} yet", self.name));
                }
            }
            None => {}
        }
        if !self.is_exempt {
            if self.checked.is_none() && self.awaits_directory(principals) {
                return Err(format!(
                    "cannot check whether {} is an LDAP user: LDAP is unavailable",
                    self.name
                ));
            }
            principals.check_name(&image, &self.name, self.source)?;
        }
        self.checked = version;
        Ok(())
    }

    fn check_old_password(&self, principals: &Principals, image: &Image) -> Result<(), String> {
        let (name, settings) = (&self.name, &principals.settings);
        // Nodes get a new password one by one, and need their connections meanwhile.
        if settings.node_users.iter().any(|user| *name == user.as_str()) {
            Ok(())
        } else if self.user_id.is_none() || self.user_id != image.scram.user_id(name) {
            Err(format!("user {name} was deleted"))
        } else {
            Err(format!("the password of user {name} was changed"))
        }
    }

    fn awaits_directory(&self, Principals { settings, directory, .. }: &Principals) -> bool {
        self.source == Source::Token
            && settings.has_directory_logins
            && !settings.is_shared(self.source, &self.name)
            && directory.as_ref().is_some_and(|directory| !directory.is_loaded())
    }
}

/// The source of the user who created the delegation token of a login.
fn owner_source(image: &Image, proven: &Proven) -> Option<Source> {
    let Some(Secret::DelegationToken(id)) = &proven.secret else { return None };
    let name = image.delegation_tokens.tokens.get(id.as_str())?.owner_source.as_ref()?;
    Source::from_name(str::from_utf8(name).ok()?)
}
