//! The settings of encryption at rest, and the names of its keys.

use crate::error::Error;
use crate::fields::Values;
use crate::static_config::StaticConfig;
use crate::table;
use crate::typed;
use crate::value::{Password, Value};

/// The topic setting that names the key of an encrypted topic.
pub const ENCRYPTION_KEY: &str = "encryption.key";

const KEY_NAME_BYTES_MAX: usize = 128;

typed! {
    /// Encryption at rest. Empty text means that a setting is not set.
    pub struct EncryptionConfig from BROKER {
        check_interval_ms: i64 = "encryption.key.check.interval.ms",
        default_key: String = "default.encryption.key",
        key_file: String = "encryption.key.file",
        vault_mount: String = "encryption.vault.mount",
        vault_token: Option<Password> = "encryption.vault.token",
        vault_token_file: String = "encryption.vault.token.file",
        vault_truststore: String = "encryption.vault.ssl.truststore.location",
        vault_url: String = "encryption.vault.url",
    }
}

impl EncryptionConfig {
    /// Reads these settings alone, for a program that is not a node.
    ///
    /// # Errors
    /// A value is invalid, or settings contradict each other.
    pub fn of(statics: &StaticConfig) -> Result<Self, Error> {
        let mut values = Values::new();
        for row in table::encryption::ROWS {
            let value = statics.get(row.name).map(|text| row.parse(text)).transpose();
            let value = value.map_err(|error| statics.conceal(error))?;
            values.extend(value.or_else(|| Value::default_of(row)).map(|value| (row.name, value)));
        }
        let config = Self::read(&values)?;
        config.check().map(|()| config)
    }

    pub fn has_key_store(&self) -> bool {
        !self.key_file.is_empty() || !self.vault_url.is_empty()
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        if !self.key_file.is_empty() && !self.vault_url.is_empty() {
            return Err(Error::rejected(
                "encryption.key.file and encryption.vault.url cannot both be set",
            ));
        }
        if self.default_key.is_empty() {
            return Ok(());
        }
        check_key_name("default.encryption.key", &self.default_key)?;
        if self.has_key_store() {
            Ok(())
        } else {
            Err(Error::rejected(
                "default.encryption.key needs a key store: set encryption.key.file or \
                 encryption.vault.url",
            ))
        }
    }
}

/// Checks the name of a key, which becomes part of a URL of Vault's.
///
/// # Errors
/// [`Error::Invalid`] about `setting`.
pub fn check_key_name(setting: &str, name: &str) -> Result<(), Error> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    let is_valid = (1..=KEY_NAME_BYTES_MAX).contains(&name.len())
        && name.chars().all(is_allowed)
        && name.trim_matches(['-', '.']) == name;
    let reason = "the name of a key has up to 128 ASCII letters, digits, '_', '-' and '.', and \
                  neither begins nor ends with '-' or '.'";
    if is_valid { Ok(()) } else { Err(Error::invalid(setting, name, reason)) }
}
