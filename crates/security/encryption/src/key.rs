//! Data keys, their wrapped form, and the key streams that follow from them.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::hmac;
use env::Random;

pub const SALT_BYTES: usize = 32;
pub(crate) const KEY_BYTES: usize = 32;
pub(crate) const ID_BYTES: usize = 16;
const BLOCK_BYTES: usize = 16;

/// A data key as it is stored: encrypted by the key store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WrappedKey {
    /// The name of the key that wraps it.
    pub name: String,
    /// `STORE:vVERSION:BASE64`, as Vault writes it.
    pub text: String,
}

impl WrappedKey {
    /// The version of the key that wraps it.
    pub fn version(&self) -> Option<u32> {
        self.text.split(':').nth(1)?.strip_prefix('v')?.parse().ok()
    }
}

/// The key material of a data key. `Debug` does not print it.
#[derive(Clone)]
pub struct Secret(Arc<hmac::Key>);

impl Secret {
    pub(crate) fn new(bytes: &[u8; KEY_BYTES]) -> Self {
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, bytes)))
    }

    /// One that is stored nowhere, for data that need not outlive the process.
    pub fn ephemeral(random: &Random) -> Self {
        let mut bytes = [0; KEY_BYTES];
        random.fill(&mut bytes);
        Self::new(&bytes)
    }

    /// Derives a key: HMAC-SHA256 of the purpose, a zero byte and the context.
    pub fn derive(&self, purpose: &str, context: &[u8]) -> [u8; KEY_BYTES] {
        let mut mac = hmac::Context::with_key(&self.0);
        [purpose.as_bytes(), &[0], context].into_iter().for_each(|part| mac.update(part));
        let mut derived = [0; KEY_BYTES];
        derived.copy_from_slice(mac.sign().as_ref());
        derived
    }

    /// Identifies it in the header of a file.
    pub(crate) fn id(&self) -> [u8; ID_BYTES] {
        let derived = self.derive("id", &[]);
        std::array::from_fn(|nth| derived[nth])
    }

    /// The key stream of the file or object with this salt.
    pub fn stream(&self, salt: &[u8; SALT_BYTES]) -> KeyStream {
        let key = UnboundCipherKey::new(&AES_256, &self.derive("stream", salt));
        KeyStream(key.and_then(EncryptingKey::ctr).expect("AES-256 takes a key of 32 bytes"))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// AES-256-CTR, whose counter is the position divided by 16.
pub struct KeyStream(EncryptingKey);

impl KeyStream {
    /// Encrypts or decrypts the bytes that begin at `position`.
    pub fn apply(&self, position: u64, bytes: &mut [u8]) {
        let (block, skip) = (position / BLOCK_BYTES as u64, position as usize % BLOCK_BYTES);
        if skip == 0 {
            return self.apply_from_block(block, bytes);
        }
        let (head, rest) = bytes.split_at_mut(bytes.len().min(BLOCK_BYTES - skip));
        let (mut first, part) = ([0; BLOCK_BYTES], skip..skip + head.len());
        first[part.clone()].copy_from_slice(head);
        self.apply_from_block(block, &mut first);
        head.copy_from_slice(&first[part]);
        self.apply_from_block(block + 1, rest);
    }

    fn apply_from_block(&self, block: u64, bytes: &mut [u8]) {
        let counter = EncryptionContext::Iv128(u128::from(block).to_be_bytes().into());
        self.0
            .less_safe_encrypt(bytes, counter)
            .expect("CTR takes any length and a 128-bit counter");
    }
}

impl fmt::Debug for KeyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyStream(..)")
    }
}

/// A data key in one wrapping, and what the key store has said about it since. Clones share that.
#[derive(Clone, Debug)]
pub struct DataKey(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    secret: Secret,
    wrapped: WrappedKey,
    /// The same secret, wrapped by a later version of the key.
    successor: OnceLock<DataKey>,
    is_destroyed: AtomicBool,
}

impl DataKey {
    pub(crate) fn new(secret: Secret, wrapped: WrappedKey) -> Self {
        let (successor, is_destroyed) = Default::default();
        Self(Arc::new(Shared { secret, wrapped, successor, is_destroyed }))
    }

    pub fn secret(&self) -> &Secret {
        &self.0.secret
    }

    pub fn wrapped(&self) -> &WrappedKey {
        &self.0.wrapped
    }

    /// The same data key in its newest wrapping.
    pub fn newest(&self) -> &Self {
        self.0.successor.get().map_or(self, Self::newest)
    }

    pub fn is_rotated(&self) -> bool {
        self.0.successor.get().is_some()
    }

    /// Whether the key store can no longer unwrap this wrapping.
    pub fn is_destroyed(&self) -> bool {
        self.0.is_destroyed.load(Ordering::Acquire)
    }

    /// Returns whether this is its first successor.
    pub(crate) fn succeed(&self, successor: &Self) -> bool {
        self.0.successor.set(successor.clone()).is_ok()
    }

    pub(crate) fn destroy(&self) {
        self.0.is_destroyed.store(true, Ordering::Release);
    }

    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}
