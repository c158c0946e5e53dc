//! Encrypts a backup with AES-256-GCM, under a key from PBKDF2-HMAC-SHA256, and the records of
//! encrypted topics under their data keys too.

use std::num::NonZeroU32;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::pbkdf2;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use encryption::DataKey;
use env::Env;

use crate::Error;
use crate::manifest::Secrets;

/// OWASP's advice for this hash.
const ITERATIONS: u32 = 600_000;
const ITERATIONS_MAX: u32 = 20_000_000;
/// The size of an authentication tag of AES-GCM.
const TAG_LEN: usize = 16;

/// `Debug` does not print it.
#[derive(Clone)]
pub struct Passphrase(pub String);

impl std::fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Passphrase(..)")
    }
}

#[derive(Clone)]
pub(crate) struct Key {
    key: Arc<LessSafeKey>,
    salt: String,
    iterations: u32,
}

impl Key {
    /// Derives a key with a new salt.
    pub(crate) fn new_blocking(env: &Env, passphrase: &Passphrase) -> Result<Self, Error> {
        Key::derive_blocking(passphrase, new_salt(env), ITERATIONS).ok_or_else(cannot_encrypt)
    }

    /// Returns the key of `earlier` if the passphrase is the same, and otherwise a new one.
    pub(crate) async fn continuing(
        env: &Env,
        passphrase: &Passphrase,
        earlier: Option<&Secrets>,
    ) -> Result<Self, Error> {
        if let Some(secrets) = earlier
            && let Some((key, _)) = Key::unlock(env, passphrase, secrets).await
        {
            return Ok(key);
        }
        Key::derive(env, passphrase, new_salt(env), ITERATIONS).await.ok_or_else(cannot_encrypt)
    }

    /// The key of the chunks of an encrypted topic. No passphrase leads to it.
    pub(crate) fn of_topic(key: &DataKey) -> Result<Self, Error> {
        let key = UnboundKey::new(&AES_256_GCM, &key.secret().derive("backup", &[]));
        let key = Arc::new(LessSafeKey::new(key.map_err(|_| cannot_encrypt())?));
        Ok(Key { key, salt: String::new(), iterations: 0 })
    }

    /// Returns the key of a backup and its credentials, or `None` if the passphrase is wrong.
    pub(crate) async fn unlock(
        env: &Env,
        passphrase: &Passphrase,
        secrets: &Secrets,
    ) -> Option<(Self, Bytes)> {
        let key = Key::derive(env, passphrase, secrets.salt.clone(), secrets.iterations).await?;
        let credentials = key.credentials(secrets)?;
        Some((key, credentials))
    }

    pub(crate) fn credentials(&self, secrets: &Secrets) -> Option<Bytes> {
        self.decrypt(&BASE64_STANDARD.decode(&secrets.credentials).ok()?)
    }

    async fn derive(
        env: &Env,
        passphrase: &Passphrase,
        salt: String,
        iterations: u32,
    ) -> Option<Self> {
        let passphrase = passphrase.clone();
        env.blocking(move || Key::derive_blocking(&passphrase, salt, iterations)).await
    }

    /// Takes about a tenth of a second.
    pub(crate) fn derive_blocking(
        passphrase: &Passphrase,
        salt: String,
        iterations: u32,
    ) -> Option<Self> {
        let rounds = NonZeroU32::new(iterations).filter(|it| it.get() <= ITERATIONS_MAX)?;
        let salted = BASE64_STANDARD.decode(&salt).ok()?;
        let mut key = [0; 32];
        let secret = passphrase.0.as_bytes();
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salted, secret, &mut key);
        let key = Arc::new(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).ok()?));
        Some(Key { key, salt, iterations })
    }

    /// Whether a manifest with these secrets was written with this key.
    pub(crate) fn is_of(&self, secrets: &Secrets) -> bool {
        self.salt == secrets.salt
    }

    /// What a manifest keeps of this key, with the credentials encrypted.
    pub(crate) fn secrets(&self, env: &Env, credentials: &[u8]) -> Result<Secrets, Error> {
        let credentials = BASE64_STANDARD.encode(self.encrypt(env, credentials)?);
        Ok(Secrets { iterations: self.iterations, salt: self.salt.clone(), credentials })
    }

    /// Returns a random nonce, the ciphertext and the tag.
    pub(crate) fn encrypt(&self, env: &Env, plain: &[u8]) -> Result<Bytes, Error> {
        let mut sealed = BytesMut::with_capacity(encrypted_size(plain.len(), &[self]));
        append_encrypted(env, &[self], plain, &mut sealed)?;
        Ok(sealed.freeze())
    }

    /// Encrypts what `buffer` has from `start` on, and puts the nonce before it and the tag after it.
    fn seal(&self, env: &Env, buffer: &mut BytesMut, start: usize) -> Result<(), Error> {
        let mut nonce = [0; NONCE_LEN];
        env.random().fill(&mut nonce);
        buffer[start - NONCE_LEN..start].copy_from_slice(&nonce);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut buffer[start..]);
        buffer.extend_from_slice(tag.map_err(|_| cannot_encrypt())?.as_ref());
        Ok(())
    }

    pub(crate) fn decrypt(&self, stored: &[u8]) -> Option<Bytes> {
        let (nonce, sealed) = stored.split_first_chunk::<NONCE_LEN>()?;
        let (nonce, mut sealed) = (Nonce::assume_unique_for_key(*nonce), sealed.to_vec());
        let size = self.key.open_in_place(nonce, Aad::empty(), &mut sealed).ok()?.len();
        sealed.truncate(size);
        Some(sealed.into())
    }
}

/// How many bytes [`append_encrypted`] appends.
pub(crate) fn encrypted_size(plain_size: usize, keys: &[&Key]) -> usize {
    plain_size + keys.len() * (NONCE_LEN + TAG_LEN)
}

/// Appends what [`Key::encrypt`] with each key in turn would return, and copies `plain` only once.
/// After an error `buffer` is as it was.
pub(crate) fn append_encrypted(
    env: &Env,
    keys: &[&Key],
    plain: &[u8],
    buffer: &mut BytesMut,
) -> Result<(), Error> {
    let before = buffer.len();
    // Each key also encrypts the nonces of those before it, so the first key's nonce comes last.
    let mut start = before + keys.len() * NONCE_LEN;
    buffer.resize(start, 0);
    buffer.extend_from_slice(plain);
    for key in keys {
        key.seal(env, buffer, start).inspect_err(|_| buffer.truncate(before))?;
        start -= NONCE_LEN;
    }
    Ok(())
}

fn new_salt(env: &Env) -> String {
    BASE64_STANDARD.encode(env.random().uuid())
}

fn cannot_encrypt() -> Error {
    Error::Rejected("the cryptographic library cannot encrypt the backup".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> Key {
        let key = Arc::new(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[byte; 32]).unwrap()));
        Key { key, salt: String::new(), iterations: 0 }
    }

    #[test]
    fn encryption_in_place_is_undone_key_by_key() {
        let env = Env::sim(1);
        let both = [&key(1), &key(2)];
        for keys in [&both[..0], &both[..1], &both] {
            let mut buffer = BytesMut::from("before");
            append_encrypted(&env, keys, b"records", &mut buffer).unwrap();
            let stored = buffer.split_off("before".len()).freeze();
            assert_eq!(buffer, "before");
            assert_eq!(stored.len(), encrypted_size("records".len(), keys));
            let plain = keys.iter().rev().try_fold(stored, |bytes, key| key.decrypt(&bytes));
            assert_eq!(plain.unwrap(), "records");
        }
    }
}
