//! Selects the private key and certificate chain that this side presents.

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::CertifiedKey;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use crate::certificate::Certificate;
use crate::stores::{KeyEntry, Store, StoreError};

/// Returns the first usable key of a keystore, or `None` if it has no key.
pub(crate) fn select(store: Store) -> Result<Option<CertifiedKey>, StoreError> {
    let mut first_error = None;
    for entry in store.keys {
        match certified(entry) {
            Ok(key) => return Ok(Some(key)),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    first_error.map_or(Ok(None), Err)
}

/// Puts the key's own certificate first, as TLS requires. rustls has such a check too, but it
/// accepts only X.509 version 3.
fn certified(KeyEntry { key, mut chain }: KeyEntry) -> Result<CertifiedKey, StoreError> {
    let key = any_supported_type(&key).map_err(|_| {
        let own = chain.first().and_then(|der| Certificate::parse(der).ok());
        let unsupported = own.filter(|own| !own.has_supported_key());
        let key_type = unsupported.map(|own| own.key_type());
        StoreError::KeyType(key_type.unwrap_or_else(|| "of an unknown type".to_owned()))
    })?;
    let public = key.public_key().ok_or(StoreError::KeyMismatch)?;
    let (_, public) = SubjectPublicKeyInfo::from_der(&public).or(Err(StoreError::KeyMismatch))?;
    let own = chain.iter().position(|der| {
        Certificate::parse(der).is_ok_and(|it| it.key_bits() == &*public.subject_public_key.data)
    });
    let own = chain.remove(own.ok_or(StoreError::KeyMismatch)?);
    chain.insert(0, own);
    Ok(CertifiedKey::new(chain, key))
}
