//! The secrets of delegation tokens. They are not stored, but derived from the id of the token and a
//! key that all nodes have (`delegation.token.secret.key`).

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use authentication::{ITERATIONS_MIN, ScramCredential, ScramHash};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use metadata::DelegationTokensImage;
use parking_lot::Mutex;
use wire::{Bytes, Str};

/// The most credentials that are kept; hashing one takes a millisecond.
const CREDENTIALS_MAX: usize = 10_000;
/// The bytes in the salt of a credential.
const SALT: usize = 16;

/// Derives the secrets of tokens, and finds tokens by them.
pub struct TokenSecrets {
    key: hmac::Key,
    known: Mutex<Known>,
}

/// What was derived before.
#[derive(Default)]
struct Known {
    /// The tokens that `ids` is complete for.
    tokens: Arc<DelegationTokensImage>,
    ids: HashMap<Bytes, Str>,
    credentials: HashMap<(i8, Str), ScramCredential>,
}

impl TokenSecrets {
    /// With the value of `delegation.token.secret.key`.
    pub fn new(key: &str) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA512, key.as_bytes());
        Self { key, known: Mutex::default() }
    }

    /// The secret of a token.
    pub fn secret(&self, id: &str) -> Bytes {
        Bytes::copy_from_slice(hmac::sign(&self.key, id.as_bytes()).as_ref())
    }

    /// The id of the token with this secret. The first call after a change derives what is new.
    pub fn find(&self, tokens: &Arc<DelegationTokensImage>, secret: &[u8]) -> Option<Str> {
        let mut known = self.known.lock();
        let before = std::mem::replace(&mut known.tokens, Arc::clone(tokens));
        for change in before.tokens.differences(&tokens.tokens) {
            match change.after {
                Some(_) => known.ids.insert(self.secret(change.key), change.key.clone()),
                None => known.ids.remove(&self.secret(change.key)),
            };
        }
        known.ids.get(secret).cloned()
    }

    /// What checks a login by a token, whose secret in base64 is the password.
    pub fn credential(&self, hash: ScramHash, id: &str) -> ScramCredential {
        let key = (hash.code(), Str::copy_from(id));
        let known = || self.known.lock();
        if let Some(credential) = known().credentials.get(&key) {
            return credential.clone();
        }
        let password = BASE64.encode(self.secret(id));
        let salt = hmac::sign(&self.key, format!("salt {} {id}", hash.code()).as_bytes());
        let salt = &salt.as_ref()[..SALT];
        let salted = hash.salted(&password, salt, ITERATIONS_MIN);
        let credential = hash.credential(&salted, salt, ITERATIONS_MIN);
        let mut known = known();
        if known.credentials.len() >= CREDENTIALS_MAX {
            known.credentials.clear();
        }
        known.credentials.insert(key, credential.clone());
        credential
    }
}

impl fmt::Debug for TokenSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenSecrets").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use metadata::DelegationToken;

    use super::*;

    fn image(ids: &[&'static str]) -> Arc<DelegationTokensImage> {
        let token = |id: &&'static str| {
            let token = DelegationToken {
                owner_source: None,
                owner: Str::from_static("User:a"),
                requester: Str::from_static("User:a"),
                renewers: Vec::new(),
                issue_timestamp: 0,
                max_timestamp: 0,
                expiration_timestamp: 0,
            };
            (Str::from_static(id), token)
        };
        Arc::new(DelegationTokensImage { tokens: ids.iter().map(token).collect() })
    }

    #[test]
    fn tokens_are_found_by_their_secrets_while_they_exist() {
        let secrets = TokenSecrets::new("key");
        let (one, two) = (secrets.secret("one"), secrets.secret("two"));
        assert_ne!(one, TokenSecrets::new("other").secret("one"));
        let both = image(&["one", "two"]);
        assert_eq!(secrets.find(&both, &one).as_deref(), Some("one"));
        assert_eq!(secrets.find(&both, &two).as_deref(), Some("two"));
        assert_eq!(secrets.find(&both, b"x"), None);
        let second = image(&["two", "three"]);
        assert_eq!(secrets.find(&second, &one), None);
        assert_eq!(secrets.find(&second, &secrets.secret("three")).as_deref(), Some("three"));
    }
}
