//! The settings `ssl.*`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::aws_lc_rs::digest::{Context, SHA256};
use env::Files;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::CertificateDer;
use rustls::{RootCertStore, SupportedCipherSuite, SupportedProtocolVersion, version};

use crate::stores::Stores;

/// Where Linux systems keep the certificates of public authorities.
const SYSTEM_TRUST: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The setting that says whether a server's name has to be in its certificate.
pub(crate) const NAME_CHECK: &str = "ssl.endpoint.identification.algorithm";

/// The settings of one side. `Debug` prints no value.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Settings(BTreeMap<String, String>);

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// What keys and trust were read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint(Vec<u8>);

/// TLS cannot be had as the settings say.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("{setting}={path}: {reason}")]
    File { setting: &'static str, path: String, reason: String },
    /// A text in the settings cannot be read.
    #[error("{setting}: {reason}")]
    Text { setting: &'static str, reason: &'static str },
    /// A server without a key.
    #[error(
        "TLS needs a key and its certificate: set ssl.keystore.location, or ssl.keystore.key and \
         ssl.keystore.certificate.chain"
    )]
    NoKey,
    /// Nobody is trusted.
    #[error("TLS needs to know whom to trust: set ssl.truststore.location")]
    NoTrust,
    /// A value is not supported.
    #[error("{setting}={value} is not supported")]
    Value { setting: &'static str, value: String },
    /// The key does not fit the certificate, or something else that the library refuses.
    #[error("the settings ssl.* do not work together: {0}")]
    Unusable(String),
}

impl Settings {
    /// Takes the settings that `get` knows, by their names without a listener's prefix.
    pub fn new(get: impl Fn(&str) -> Option<String>) -> Self {
        const NAMES: [&str; 13] = [
            "ssl.cipher.suites",
            "ssl.client.auth",
            "ssl.enabled.protocols",
            NAME_CHECK,
            "ssl.key.password",
            "ssl.keystore.certificate.chain",
            "ssl.keystore.key",
            "ssl.keystore.location",
            "ssl.keystore.password",
            "ssl.principal.mapping.rules",
            "ssl.truststore.certificates",
            "ssl.truststore.location",
            "ssl.truststore.password",
        ];
        let known = NAMES.iter().filter_map(|name| Some(((*name).to_owned(), get(name)?)));
        let said = known.filter_map(|(name, value)| match value.trim() {
            // An empty algorithm is the way to say that names are not checked.
            "" if name == NAME_CHECK => Some((name, "none".to_owned())),
            "" => None,
            _ => Some((name, value)),
        });
        Self(said.collect())
    }

    /// Puts other settings in the place of these. A store is one thing: a new file does not go with
    /// the old password.
    pub(crate) fn with(&self, new: Self) -> Self {
        let thing = |name: &str| {
            let stores = ["ssl.truststore.", "ssl.key"];
            stores.into_iter().find(|store| name.starts_with(store)).unwrap_or(name).to_owned()
        };
        let replaced: Vec<String> = new.0.keys().map(|name| thing(name)).collect();
        let mut all = self.0.clone();
        all.retain(|name, _| !replaced.contains(&thing(name)));
        all.extend(new.0);
        Self(all)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The own key with its certificates, if the settings name one.
    pub(crate) fn own(&self, files: &Files) -> Result<Option<Stores>, TlsError> {
        if let Some(key) = self.get("ssl.keystore.key") {
            let chain = self.get("ssl.keystore.certificate.chain").unwrap_or_default();
            let both = format!("{key}\n{chain}");
            let password = self.get("ssl.key.password").unwrap_or_default();
            let read = Stores::pem(both.as_bytes(), password);
            let refused = |reason| TlsError::Text { setting: "ssl.keystore.key", reason };
            return read.map(Some).map_err(refused);
        }
        let password = self.get("ssl.keystore.password").unwrap_or_default();
        let key_password = self.get("ssl.key.password").unwrap_or(password);
        self.file(files, "ssl.keystore.location", password, key_password)
    }

    fn file(
        &self,
        files: &Files,
        setting: &'static str,
        password: &str,
        key_password: &str,
    ) -> Result<Option<Stores>, TlsError> {
        let Some(path) = self.get(setting) else { return Ok(None) };
        let refused = |reason: String| TlsError::File { setting, path: path.to_owned(), reason };
        let content = files.read(path).map_err(|error| refused(error.to_string()))?;
        let read = Stores::read(&content, password, key_password);
        read.map(Some).map_err(|reason| refused(reason.to_owned()))
    }

    /// Whom this side trusts. Without a setting, the authorities that the system trusts.
    pub(crate) fn trusted(&self, files: &Files) -> Result<Arc<RootCertStore>, TlsError> {
        let password = self.get("ssl.truststore.password").unwrap_or_default();
        let stores = match self.get("ssl.truststore.certificates") {
            Some(text) => {
                let setting = "ssl.truststore.certificates";
                let read = Stores::pem(text.as_bytes(), password);
                Some(read.map_err(|reason| TlsError::Text { setting, reason })?)
            }
            None => self.file(files, "ssl.truststore.location", password, password)?,
        };
        let trusted: Vec<CertificateDer<'static>> = match stores {
            Some(stores) => stores.trusted,
            None => {
                let system = files.read(SYSTEM_TRUST).unwrap_or_default();
                Stores::pem(&system, "").map_err(|_| TlsError::NoTrust)?.trusted
            }
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted);
        if roots.is_empty() { Err(TlsError::NoTrust) } else { Ok(Arc::new(roots)) }
    }

    /// Tells whether the settings or the files that they name have changed.
    pub(crate) fn fingerprint(&self, files: &Files) -> Fingerprint {
        let mut hash = Context::new(&SHA256);
        let mut add = |bytes: &[u8]| {
            hash.update(&bytes.len().to_be_bytes());
            hash.update(bytes);
        };
        for (name, value) in &self.0 {
            add(name.as_bytes());
            add(value.as_bytes());
            if name.ends_with(".location") {
                add(&files.read(value).unwrap_or_default());
            }
        }
        Fingerprint(hash.finish().as_ref().to_vec())
    }

    /// The algorithms, of which `ssl.cipher.suites` may allow some only.
    pub(crate) fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut provider = CryptoProvider::clone(&provider());
        let setting = "ssl.cipher.suites";
        if let Some(wanted) = self.get(setting) {
            let wanted: Vec<&str> = wanted.split(',').map(str::trim).collect();
            // Java has no version in the names of TLS 1.3.
            let name = |suite: &SupportedCipherSuite| {
                format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
            };
            provider.cipher_suites.retain(|suite| wanted.contains(&name(suite).as_str()));
            if provider.cipher_suites.is_empty() {
                return Err(TlsError::Value { setting, value: wanted.join(",") });
            }
        }
        Ok(Arc::new(provider))
    }

    /// `ssl.enabled.protocols`
    pub(crate) fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let setting = "ssl.enabled.protocols";
        let names = self.get(setting).unwrap_or("TLSv1.2,TLSv1.3");
        let known = |name: &str| match name.trim() {
            "TLSv1.2" => Ok(&version::TLS12),
            "TLSv1.3" => Ok(&version::TLS13),
            other => Err(TlsError::Value { setting, value: other.to_owned() }),
        };
        names.split(',').map(known).collect()
    }
}

/// The cryptography of all TLS here.
#[allow(deprecated, reason = "the other provider takes three times as long to build")]
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

pub(crate) fn unusable(error: impl ToString) -> TlsError {
    TlsError::Unusable(error.to_string())
}
