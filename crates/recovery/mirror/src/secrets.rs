//! Encrypts a link's client properties for the brokers.
//!
//! The brokers derive an X25519 key from `mirror.secret.key`, and publish its public half. A command
//! agrees on an AES-256-GCM key with a key pair that it uses once, so it never learns the secret.

use std::collections::BTreeMap;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey, X25519};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use env::Random;

const KEY_BYTES: usize = 32;

type Properties = BTreeMap<String, String>;

/// A new value for `mirror.secret.key`.
pub(crate) fn generate(random: &Random) -> String {
    let mut secret = [0; KEY_BYTES];
    random.fill(&mut secret);
    BASE64_STANDARD.encode(secret)
}

fn key_pair(secret: &str) -> Option<(PrivateKey, Vec<u8>)> {
    let private =
        PrivateKey::from_private_key(&X25519, digest(&SHA256, secret.as_bytes()).as_ref());
    let private = private.ok()?;
    let public = private.compute_public_key().ok()?.as_ref().to_vec();
    Some((private, public))
}

pub(crate) fn public_key(secret: &str) -> Option<String> {
    Some(BASE64_STANDARD.encode(key_pair(secret)?.1))
}

/// The key encrypts one message only, so its nonce is constant.
fn cipher(own: &PrivateKey, peer: &[u8], sender: &[u8]) -> Option<(LessSafeKey, Nonce)> {
    let derive = |shared: &[u8]| {
        let secret = Salt::new(HKDF_SHA256, sender).extract(shared);
        secret.expand(&[b"ottla mirror link"], &AES_256_GCM).map(UnboundKey::from).map_err(drop)
    };
    let key = agreement::agree(own, UnparsedPublicKey::new(&X25519, peer), (), derive).ok()?;
    Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN])))
}

/// The result is bound to `servers`: whoever changes the address cannot have the password sent there.
pub(crate) fn seal(
    random: &Random,
    public_key: &str,
    servers: &str,
    properties: &Properties,
) -> Option<String> {
    let (private, sender) = key_pair(&generate(random))?;
    let (key, nonce) = cipher(&private, &BASE64_STANDARD.decode(public_key).ok()?, &sender)?;
    let mut sealed = serde_json::to_vec(properties).ok()?;
    key.seal_in_place_append_tag(nonce, Aad::from(servers), &mut sealed).ok()?;
    Some(BASE64_STANDARD.encode([sender, sealed].concat()))
}

pub(crate) fn open(secret: &str, servers: &str, sealed: &str) -> Option<Properties> {
    let mut bytes = BASE64_STANDARD.decode(sealed).ok()?;
    let (sender, sealed) = bytes.split_at_mut_checked(KEY_BYTES)?;
    let (key, nonce) = cipher(&key_pair(secret)?.0, sender, sender)?;
    serde_json::from_slice(key.open_in_place(nonce, Aad::from(servers), sealed).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_secret_and_address_open_it() {
        let (random, properties) =
            (Random::seeded(1), Properties::from([("a".into(), "b".into())]));
        let seal = || seal(&random, &public_key("secret").unwrap(), "a:1", &properties).unwrap();
        let sealed = seal();
        assert_ne!(sealed, seal());
        assert_eq!(open("secret", "a:1", &sealed), Some(properties.clone()));
        let wrong =
            [("other", "a:1", &*sealed), ("secret", "b:1", &sealed), ("secret", "a:1", "AAAA")];
        assert!(
            wrong
                .into_iter()
                .all(|(secret, servers, sealed)| open(secret, servers, sealed).is_none())
        );
    }
}
