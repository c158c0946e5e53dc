//! The tokens of readers: an encrypted login, which the brokers check again at each use.
//!
//! So a token ends with its password, and the key alone lets nobody in.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hmac::Tag;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use env::Random;
use serde::{Deserialize, Serialize};
use web::{Authorization, BearerToken, Credentials};

use super::sigv4::hmac;

/// Tells these tokens from those of an identity provider.
pub(super) const PREFIX: &str = "ottla-";
/// The scope of a token for the REST API. That of a token for files is their table's location.
pub(super) const CATALOG: &str = "catalog";

#[derive(Serialize, Deserialize)]
struct Grant {
    /// `None` if the secret is a bearer token.
    name: Option<String>,
    secret: String,
    expires_ms: i64,
}

#[derive(Clone, Copy)]
pub(super) struct Key(Tag);

/// Each token has a key of its own, derived from a random salt, so the nonce can be constant.
fn cipher(key: &Tag, salt: &[u8; 16]) -> Option<(LessSafeKey, Nonce)> {
    let key = UnboundKey::new(&AES_256_GCM, hmac(key.as_ref(), salt).as_ref()).ok()?;
    Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN])))
}

/// A token is longer than a salt, so this is never a token's key.
fn secret_access_key(key: &Tag, token: &str) -> String {
    hex::encode(hmac(key.as_ref(), token.as_bytes()))
}

impl Key {
    pub(super) fn new(secret: &[u8]) -> Self {
        Self(hmac(secret, b"tokens"))
    }

    /// Returns a token that only opens with this scope, and its secret access key for S3.
    pub(super) fn seal(
        &self,
        login: &Authorization,
        scope: &str,
        expires_ms: i64,
        random: &Random,
    ) -> Option<(String, String)> {
        let (name, secret) = match login.password() {
            Some(user) => (Some(user.name.clone()), user.password.clone()),
            None => (None, login.token()?.text()),
        };
        let mut sealed = serde_json::to_vec(&Grant { name, secret, expires_ms }).ok()?;
        // Hides the length of the password.
        sealed.resize(sealed.len().next_multiple_of(64), b' ');
        let salt = random.uuid();
        let (cipher, nonce) = cipher(&self.0, &salt)?;
        cipher.seal_in_place_append_tag(nonce, Aad::from(scope), &mut sealed).ok()?;
        sealed.extend(salt);
        let token = format!("{PREFIX}{}", BASE64.encode(sealed));
        let secret = secret_access_key(&self.0, &token);
        Some((token, secret))
    }

    /// Returns the login and the secret access key of a token that is valid now.
    pub(super) fn open(
        &self,
        token: &str,
        scope: &str,
        now_ms: i64,
    ) -> Option<(Authorization, String)> {
        let bytes = BASE64.decode(token.strip_prefix(PREFIX)?).ok()?;
        let (sealed, salt) = bytes.split_last_chunk()?;
        let ((cipher, nonce), mut sealed) = (cipher(&self.0, salt)?, sealed.to_vec());
        let plain = cipher.open_in_place(nonce, Aad::from(scope), &mut sealed).ok()?;
        let Grant { name, secret, expires_ms } = serde_json::from_slice(plain).ok()?;
        let login = match name {
            Some(name) => Authorization::Basic(Credentials { name, password: secret }),
            None => Authorization::Bearer(BearerToken::new(&secret)?),
        };
        (now_ms < expires_ms).then(|| (login, secret_access_key(&self.0, token)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_opens_in_its_cluster_and_scope_until_it_expires() {
        let (first, second, random) = (Key::new(b"a"), Key::new(b"a"), Random::seeded(1));
        let password = Authorization::Basic(Credentials::parse("ann:a:b").unwrap());
        for login in [password, Authorization::Bearer(BearerToken::new("a.b.c").unwrap())] {
            let (token, secret) = first.seal(&login, "table", 100, &random).unwrap();
            assert_eq!(second.open(&token, "table", 99), Some((login.clone(), secret)));
            assert_eq!(second.open(&token, "table", 100), None);
            assert_eq!(second.open(&token, CATALOG, 99), None);
            assert_eq!(Key::new(b"b").open(&token, "table", 99), None);
            assert!((0..token.len()).all(|end| first.open(&token[..end], "table", 99).is_none()));
        }
    }
}
