//! Keystores and truststores, in whatever format they are stored.

use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::der::SEQUENCE;
use crate::{encrypted_key, jks, pem};

/// The content of a keystore or truststore.
#[derive(Default)]
pub(crate) struct Store {
    pub(crate) keys: Vec<KeyEntry>,
    /// What it trusts as a truststore. As in Java, that includes the certificates of its keys.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

/// A private key with its certificate chain.
pub(crate) struct KeyEntry {
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

/// The passwords of a store.
#[derive(Clone, Copy)]
pub(crate) struct Passwords<'a> {
    pub(crate) store: &'a str,
    /// `None` for a truststore, whose keys are not read.
    pub(crate) key: Option<&'a str>,
}

/// Why a store cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum StoreError {
    #[error("the file is corrupt, or the password is wrong")]
    Corrupt,
    #[error("it is not valid PEM")]
    InvalidPem,
    #[error(
        "it is not PEM, PKCS#12, JKS or JCEKS; convert a DER certificate with `openssl x509 \
         -inform DER -in FILE -out cert.pem`, and another keystore with `keytool -importkeystore \
         -srckeystore FILE -destkeystore new.p12 -deststoretype PKCS12`"
    )]
    Format,
    #[error(
        "this PKCS#12 file cannot be read ({0}); rewrite it with `keytool -importkeystore \
         -srckeystore FILE -destkeystore new.p12 -deststoretype PKCS12`"
    )]
    Pkcs12(String),
    #[error(
        "it has a secret key entry; copy the private key alone with `keytool -importkeystore \
         -srckeystore FILE -srcstoretype JCEKS -srcalias ALIAS -destkeystore new.p12`"
    )]
    SecretKey,
    #[error("the private key is encrypted, and ssl.key.password is not set")]
    NoKeyPassword,
    #[error("the private key cannot be decrypted; check ssl.key.password")]
    KeyPassword,
    #[error(
        "the private key is encrypted with {0}, which is not supported; convert it with `openssl \
         pkcs8 -topk8 -v2 aes256 -in key.pem -out new-key.pem -provider legacy -provider default`"
    )]
    KeyEncryption(String),
    #[error(
        "the private key is {0}, which is not supported (RSA with 2048 to 8192 bits, ECDSA on \
         P-256, P-384 or P-521, and Ed25519 are); create a new key and certificate request with \
         `openssl req -newkey rsa:2048 -nodes -keyout key.pem -out request.csr`, or with `keytool \
         -genkeypair -keyalg RSA -keysize 2048 -alias ALIAS -keystore new.p12`"
    )]
    KeyType(String),
    #[error(
        "no certificate belongs to the private key; `openssl pkey -in key.pem -pubout` and \
         `openssl x509 -in cert.pem -noout -pubkey` must print the same public key"
    )]
    KeyMismatch,
    #[error(
        "it has no trusted certificate; add one with `keytool -importcert -alias ca -file ca.pem \
         -keystore FILE`, or use the PEM file of the CA as the truststore"
    )]
    NoTrustedCertificate,
}

impl Store {
    /// Reads a file of any format; the content says which it is.
    pub(crate) fn read(content: &[u8], passwords: Passwords<'_>) -> Result<Self, StoreError> {
        if jks::is_jks(content) {
            return jks::read(content, passwords);
        }
        // A PKCS#12 file is longer than 127 bytes, so its second byte is not text.
        if matches!(content, [SEQUENCE, 0x80..=0x84, ..]) {
            return pkcs12(content, passwords.store);
        }
        Self::pem(&String::from_utf8_lossy(content), passwords.key)
    }

    /// Reads certificates and, unless `key_password` is `None`, the first key.
    pub(crate) fn pem(text: &str, key_password: Option<&str>) -> Result<Self, StoreError> {
        let sections = pem::sections(text).ok_or(StoreError::InvalidPem)?;
        if sections.is_empty() {
            return Err(StoreError::Format);
        }
        let certificates = sections
            .iter()
            .filter(|section| matches!(section.label, "CERTIFICATE" | "X509 CERTIFICATE"))
            .map(|section| section.decode().map(CertificateDer::from));
        let trusted: Vec<_> = certificates.collect::<Option<_>>().ok_or(StoreError::InvalidPem)?;
        let key = sections.iter().find(|section| section.label.ends_with("PRIVATE KEY"));
        let mut keys = Vec::new();
        if let Some((key, password)) = key.zip(key_password) {
            keys.push(KeyEntry { key: pem_key(key, password)?, chain: trusted.clone() });
        }
        Ok(Self { keys, trusted })
    }
}

fn pem_key(key: &pem::Section<'_>, password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    if key.has_encryption_header() {
        return Err(StoreError::KeyEncryption("OpenSSL's traditional format".to_owned()));
    }
    let der = key.decode().ok_or(StoreError::InvalidPem)?;
    match key.label {
        "ENCRYPTED PRIVATE KEY" if password.is_empty() => Err(StoreError::NoKeyPassword),
        "ENCRYPTED PRIVATE KEY" => encrypted_key::decrypt(&der, password),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(der.into())),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(der.into())),
        _ => Ok(PrivateKeyDer::Pkcs8(der.into())),
    }
}

fn pkcs12(content: &[u8], password: &str) -> Result<Store, StoreError> {
    let read = KeyStore::from_pkcs12(content, password, Pkcs12ImportPolicy::Relaxed);
    let read = read.map_err(|error| match error {
        Pkcs12Error::MacError(_) => StoreError::Corrupt,
        _ if x509_parser::parse_x509_certificate(content).is_ok() => StoreError::Format,
        error => StoreError::Pkcs12(error.to_string()),
    })?;
    let mut store = Store::default();
    for (_, entry) in read.entries() {
        match entry {
            KeyStoreEntry::Certificate(certificate) => store.trusted.push(der(certificate)),
            KeyStoreEntry::PrivateKeyChain(own) => {
                let key = PrivateKeyDer::Pkcs8(own.key().as_der().to_vec().into());
                store.trusted.extend(own.certs().first().map(der));
                store.keys.push(KeyEntry { key, chain: own.certs().iter().map(der).collect() });
            }
            KeyStoreEntry::Secret(_) => {}
        }
    }
    Ok(store)
}

fn der(certificate: &p12_keystore::Certificate) -> CertificateDer<'static> {
    CertificateDer::from(certificate.as_der().to_vec())
}
