//! The settings `ssl.*`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::aws_lc_rs::digest::{Context, SHA256};
use env::Files;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::sign::CertifiedKey;
use rustls::{SignatureAlgorithm, SupportedCipherSuite, SupportedProtocolVersion, version};

use crate::chain::Truststore;
use crate::stores::{Passwords, Store, StoreError};
use crate::{identity, p521};

/// The setting that says whether a server's name has to be in its certificate.
const NAME_CHECK: &str = "ssl.endpoint.identification.algorithm";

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
pub struct Fingerprint(Vec<u8>);

/// The TLS settings cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("{setting}={path}: {reason}")]
    File { setting: &'static str, path: String, reason: String },
    /// A text in the settings cannot be read.
    #[error("{setting}: {reason}")]
    Text { setting: &'static str, reason: String },
    /// A server without a key.
    #[error(
        "TLS needs a key and its certificate: set ssl.keystore.location, or ssl.keystore.key and \
         ssl.keystore.certificate.chain"
    )]
    NoKey,
    /// There is no truststore, and the system has none either.
    #[error("TLS needs trusted CA certificates: set ssl.truststore.location")]
    NoTrust,
    /// A value is not supported.
    #[error("{setting}={value} is not supported; use {supported}")]
    Value { setting: &'static str, value: String, supported: String },
    /// The TLS library rejects the combination.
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

    /// The own key with its certificate chain, if the settings name one.
    pub(crate) fn identity(&self, files: &Files) -> Result<Option<CertifiedKey>, TlsError> {
        if let Some(key) = self.get("ssl.keystore.key") {
            let chain = self.get("ssl.keystore.certificate.chain").unwrap_or_default();
            let password = self.get("ssl.key.password").unwrap_or_default();
            let store = Store::pem(&format!("{key}\n{chain}"), Some(password));
            return store.and_then(identity::select).map_err(in_text("ssl.keystore.key"));
        }
        let store = self.get("ssl.keystore.password").unwrap_or_default();
        let passwords = Passwords { store, key: self.get("ssl.key.password").or(Some(store)) };
        let read = self.file(files, "ssl.keystore.location", |content| {
            Store::read(content, passwords).and_then(identity::select)
        });
        read.map(Option::flatten)
    }

    /// Parses the file that a setting names, if it is set.
    pub(crate) fn file<T>(
        &self,
        files: &Files,
        setting: &'static str,
        parse: impl FnOnce(&[u8]) -> Result<T, StoreError>,
    ) -> Result<Option<T>, TlsError> {
        let Some(path) = self.get(setting) else { return Ok(None) };
        let failed = |reason: String| TlsError::File { setting, path: path.to_owned(), reason };
        let content = files.read(path).map_err(|error| failed(error.to_string()))?;
        parse(&content).map(Some).map_err(|reason| failed(reason.to_string()))
    }

    /// The configured truststore, or else the system's.
    pub(crate) fn truststore(&self, files: &Files) -> Result<Truststore, TlsError> {
        let setting = "ssl.truststore.certificates";
        if let Some(text) = self.get(setting) {
            return Store::pem(text, None).and_then(Truststore::new).map_err(in_text(setting));
        }
        let store = self.get("ssl.truststore.password").unwrap_or_default();
        let read = |content: &[u8]| {
            Store::read(content, Passwords { store, key: None }).and_then(Truststore::new)
        };
        if let Some(configured) = self.file(files, "ssl.truststore.location", read)? {
            return Ok(configured);
        }
        let system = read(&files.read(env::SYSTEM_CA_FILE).unwrap_or_default());
        Ok(Truststore { is_system: true, ..system.map_err(|_| TlsError::NoTrust)? })
    }

    /// Whether a server rejects clients that have no certificate.
    pub fn requires_client_certificate(&self) -> bool {
        self.get("ssl.client.auth").is_some_and(|it| it.trim().eq_ignore_ascii_case("required"))
    }

    /// Whether a server's host name has to be in its certificate.
    pub(crate) fn verifies_host_name(&self) -> bool {
        self.get(NAME_CHECK) != Some("none")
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
            let supported: Vec<String> = provider.cipher_suites.iter().map(suite_name).collect();
            provider.cipher_suites.retain(|suite| wanted.contains(&suite_name(suite).as_str()));
            if provider.cipher_suites.is_empty() {
                let supported = format!("one of {}", supported.join(", "));
                return Err(TlsError::Value { setting, value: wanted.join(","), supported });
            }
        }
        Ok(Arc::new(provider))
    }

    /// Checks that a server with such a key can complete a handshake. A suite of TLS 1.2 needs one
    /// type of key.
    pub(crate) fn check_suites(&self, key: SignatureAlgorithm) -> Result<(), TlsError> {
        let versions = self.versions()?;
        let fits = |suite: &SupportedCipherSuite| {
            versions.contains(&suite.version()) && suite.usable_for_signature_algorithm(key)
        };
        if self.provider()?.cipher_suites.iter().any(fits) {
            return Ok(());
        }
        let usable: Vec<String> =
            provider().cipher_suites.iter().filter(|it| fits(it)).map(suite_name).collect();
        Err(unusable(format!(
            "ssl.cipher.suites has no suite for the keystore's {key:?} key; use another type of \
             key, or add one of {}",
            usable.join(", ")
        )))
    }

    /// `ssl.enabled.protocols`
    pub(crate) fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let setting = "ssl.enabled.protocols";
        let names = self.get(setting).unwrap_or("TLSv1.2,TLSv1.3");
        let unsupported = |value: &str| TlsError::Value {
            setting,
            value: value.to_owned(),
            supported: "TLSv1.2 or TLSv1.3".to_owned(),
        };
        let mut versions = Vec::new();
        for name in names.split(',').map(str::trim) {
            match name {
                "TLSv1.2" => versions.push(&version::TLS12),
                "TLSv1.3" => versions.push(&version::TLS13),
                // Java accepts these names too, and has the versions disabled.
                "TLSv1.1" | "TLSv1" | "SSLv3" | "SSLv2Hello" => {}
                other => return Err(unsupported(other)),
            }
        }
        if versions.is_empty() { Err(unsupported(names)) } else { Ok(versions) }
    }
}

/// The cryptography of all TLS here.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups.push(&p521::Secp521r1);
    Arc::new(provider)
}

/// Java has no version in the names of TLS 1.3.
fn suite_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

fn in_text(setting: &'static str) -> impl FnOnce(StoreError) -> TlsError {
    move |reason| TlsError::Text { setting, reason: reason.to_string() }
}

pub(crate) fn unusable(error: impl ToString) -> TlsError {
    TlsError::Unusable(error.to_string())
}
