//! The systems that hold keys, and wrap data keys with them.

mod file;
mod vault;

use std::sync::Arc;

use config::{ENCRYPTION_KEY, EncryptionConfig, check_key_name};
use env::Env;

use self::file::KeyFile;
use self::vault::Vault;
use crate::KeyError;
use crate::key::{DataKey, Secret, WrappedKey};

/// A key store. It caches nothing: every call asks the store.
#[derive(Clone, Debug)]
pub struct KeyStore(Arc<Backend>);

#[derive(Debug)]
enum Backend {
    File(KeyFile),
    Vault(Box<Vault>),
}

impl KeyStore {
    /// The store of a configuration, if it has one. Sends no request.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn open(env: &Env, config: &EncryptionConfig) -> Result<Option<Self>, String> {
        if !config.has_key_store() {
            return Ok(None);
        }
        Ok(Some(match config.key_file.as_str() {
            "" => Self(Arc::new(Backend::Vault(Box::new(Vault::new(env, config)?)))),
            path => Self::of_file(env, path),
        }))
    }

    /// The keys in a file (`encryption.key.file`).
    pub fn of_file(env: &Env, path: &str) -> Self {
        Self(Arc::new(Backend::File(KeyFile::new(env, path))))
    }

    /// Makes a data key under the newest version of a key.
    pub async fn generate(&self, name: &str) -> Result<DataKey, KeyError> {
        check(name)?;
        let (bytes, text) = match &*self.0 {
            Backend::File(file) => file.generate(name).await?,
            Backend::Vault(vault) => vault.generate(name).await?,
        };
        Ok(DataKey::new(Secret::new(&bytes), WrappedKey { name: name.to_owned(), text }))
    }

    pub async fn unwrap_key(&self, wrapped: &WrappedKey) -> Result<DataKey, KeyError> {
        check(&wrapped.name)?;
        let bytes = match &*self.0 {
            Backend::File(file) => file.unwrap_key(wrapped).await?,
            Backend::Vault(vault) => vault.unwrap_key(wrapped).await?,
        };
        Ok(DataKey::new(Secret::new(&bytes), wrapped.clone()))
    }

    /// Wraps a data key with the newest version of its key; `None` if that is its version already.
    /// Success also shows that the store can still unwrap it.
    pub async fn rewrap(&self, key: &DataKey) -> Result<Option<DataKey>, KeyError> {
        let old = key.wrapped();
        let text = match &*self.0 {
            Backend::File(file) => file.rewrap(old).await?,
            Backend::Vault(vault) => vault.rewrap(old).await?,
        };
        let new = WrappedKey { name: old.name.clone(), text };
        Ok((new.version() > old.version()).then(|| DataKey::new(key.secret().clone(), new)))
    }
}

/// Names also come from files and objects.
fn check(name: &str) -> Result<(), KeyError> {
    check_key_name(ENCRYPTION_KEY, name)
        .map_err(|error| KeyError::Refused { name: name.to_owned(), reason: error.to_string() })
}
