//! Encryption at rest: encrypted files, data keys, and the key stores that wrap them.
//!
//! A *key* has a name and versions, and never leaves its [`KeyStore`]. It wraps [`DataKey`]s, which
//! are stored beside the data in their wrapped form, and which a [`Keyring`] holds in memory. A data
//! key and a random salt give the [`KeyStream`] of one file or object.
//!
//! **Invariant:** no position of a key stream ever encrypts two different bytes. [`FileCipher`]
//! enforces this by itself: only the process that drew a salt writes under it, and only forwards.

mod file;
mod key;
mod keyring;
mod store;
#[cfg(test)]
mod tests;

pub use file::{FileCipher, HEADER_BYTES, Undecryptable, is_encrypted};
pub use key::{DataKey, KeyStream, SALT_BYTES, Secret, WrappedKey};
pub use keyring::{Keyring, KeyringFigures, Wanted};
pub use store::KeyStore;

/// Why a key is not available. None of these says anything about the data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("no key store is configured: set encryption.key.file or encryption.vault.url")]
    NoStore,
    /// The keyring does not have it yet.
    #[error("key {0} has not been loaded from the key store")]
    NotLoaded(String),
    /// The store gave no answer, so it will give none for other keys either.
    #[error("the key store is unavailable: {0}")]
    Unreachable(String),
    /// The store's answer does not tell whether the key exists.
    #[error("the key store rejected a request for key {name}: {reason}")]
    Refused { name: String, reason: String },
    /// The store does not have the key, or not the version that is needed.
    #[error("key {name} is not in the key store: {reason}")]
    Gone { name: String, reason: String },
}
