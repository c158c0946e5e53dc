//! Encrypts the `.log` objects of encrypted topics, and the temporary files with their batches.
//!
//! Every upload draws a new salt, so no key stream is used twice. The manifest has the salt and the
//! wrapped data key of the replica that uploaded it.

use encryption::{DataKey, FileCipher, KeyStream, SALT_BYTES, Secret, Wanted, WrappedKey};
use env::{File, Random};
use tier::{Layout, ObjectEncryption};

use super::{Failure, Tiering};

/// The key stream of one object.
#[derive(Debug)]
pub(super) struct ObjectCipher {
    /// Held so that the keyring keeps checking the key.
    pub(super) key: DataKey,
    pub(super) stream: KeyStream,
}

impl Tiering {
    /// The encryption of a new object of a log that has this key.
    pub(super) fn encrypt_object(
        &self,
        key: &DataKey,
    ) -> Result<(ObjectEncryption, KeyStream), Failure> {
        if self.bucket.layout == Layout::Apache {
            let what = "encryption.key together with LocalTieredStorage".to_owned();
            let name = self.bucket.location();
            return Err(Failure::Invalid { name, error: tier::Error::Unsupported(what) });
        }
        let mut salt = [0; SALT_BYTES];
        self.env.random().fill(&mut salt);
        let WrappedKey { name, text } = key.newest().wrapped().clone();
        Ok((ObjectEncryption { key: name, data_key: text, salt }, key.secret().stream(&salt)))
    }

    pub(super) async fn decrypt_object(
        &self,
        encryption: ObjectEncryption,
    ) -> Result<ObjectCipher, Failure> {
        let wanted = Wanted::Wrapped(wrapped_key(&encryption));
        let key = self.keyring.fetch(&wanted).await?;
        Ok(ObjectCipher { stream: key.secret().stream(&encryption.salt), key })
    }
}

pub(super) fn wrapped_key(encryption: &ObjectEncryption) -> WrappedKey {
    WrappedKey { name: encryption.key.clone(), text: encryption.data_key.clone() }
}

/// Encrypts a temporary file, which is written once from its start, with a key that only the result
/// has.
pub(super) fn ephemeral(file: File, random: &Random) -> File {
    FileCipher::new(Secret::ephemeral(random), random).over(file)
}
