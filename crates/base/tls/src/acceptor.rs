//! The server's side: certificates that can be renewed while connections are accepted.

use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use env::{Clock, Env, Files, Socket, SocketReader, SocketWriter};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, ServerConnection};

use crate::expiry::Expiry;
use crate::inspect::{self, Problem};
use crate::mapping::Mapping;
use crate::session::{Peer, Session};
use crate::settings::{Fingerprint, Settings, TlsError, unusable};
use crate::verifier::ClientVerifier;

/// Makes the server's side of TLS on new connections.
#[derive(Debug)]
pub struct Acceptor {
    pub(crate) files: Files,
    clock: Clock,
    pub(crate) mapping: Arc<Mapping>,
    current: ArcSwap<Current>,
    tried: Mutex<Tried>,
    /// Apart from `tried`, which is locked while files are read.
    expiry: Mutex<Expiry>,
}

/// What new connections get.
#[derive(Debug)]
struct Current {
    config: Arc<ServerConfig>,
    asks_for_certificates: bool,
}

impl Current {
    fn new(config: Arc<ServerConfig>, settings: &Settings) -> Arc<Self> {
        Arc::new(Self { config, asks_for_certificates: client_auth(settings).is_some() })
    }
}

/// `ssl.client.auth`, unless it is `none`.
fn client_auth(settings: &Settings) -> Option<&str> {
    settings.get("ssl.client.auth").filter(|mode| matches!(*mode, "required" | "requested"))
}

/// The settings, and what was there when they were last read.
#[derive(Debug)]
struct Tried {
    settings: Settings,
    fingerprint: Fingerprint,
    /// The certificates in use.
    chain: Vec<CertificateDer<'static>>,
    /// The last warning about their validity period.
    warned: Option<Problem>,
}

impl Tried {
    /// Warns once when a certificate is not valid yet, is about to expire, or has expired.
    fn watch_validity(&mut self, clock: &Clock) {
        let problem = inspect::validity(&self.chain, clock.wall_ms() / 1000);
        if let Some(Problem { text, remedy, .. }) = &problem
            && problem != self.warned
        {
            tracing::warn!("{text}. {remedy}");
        }
        self.warned = problem;
    }
}

impl Acceptor {
    /// Reads keys and certificates.
    ///
    /// # Errors
    /// [`TlsError`].
    pub fn new(env: &Env, settings: Settings) -> Result<Self, TlsError> {
        let files = env.files().clone();
        let setting = "ssl.principal.mapping.rules";
        let rules = settings.get(setting).unwrap_or("DEFAULT");
        let mapping = Mapping::parse(rules).ok_or_else(|| TlsError::Value {
            setting,
            value: rules.to_owned(),
            supported: "DEFAULT or RULE:pattern/replacement/[LU], separated by commas".to_owned(),
        })?;
        // It is taken first: what changes meanwhile is read again.
        let fingerprint = settings.fingerprint(&files);
        let (config, chain) = read(&files, &settings)?;
        let clock = env.clock().clone();
        let expiry = Mutex::new(Expiry::of(&files, &settings, &chain));
        let current = ArcSwap::new(Current::new(config, &settings));
        let mut tried = Tried { settings, fingerprint, chain, warned: None };
        tried.watch_validity(&clock);
        let tried = Mutex::new(tried);
        Ok(Self { files, clock, mapping: Arc::new(mapping), current, tried, expiry })
    }

    /// Of the certificates that new connections get.
    pub fn expiry(&self) -> Expiry {
        self.expiry.lock().clone()
    }

    /// Takes other settings. What they name counts after [`renew`](Self::renew).
    pub fn set(&self, settings: Settings) {
        self.tried.lock().settings = settings;
    }

    /// Reads keys and certificates again if anything about them has changed since the last try; new
    /// connections get them. If they cannot be used, the old ones stay. Returns whether there are
    /// new ones.
    ///
    /// # Errors
    /// [`TlsError`].
    pub fn renew(&self) -> Result<bool, TlsError> {
        let mut tried = self.tried.lock();
        let fingerprint = tried.settings.fingerprint(&self.files);
        if fingerprint == tried.fingerprint {
            tried.watch_validity(&self.clock);
            return Ok(false);
        }
        tried.fingerprint = fingerprint;
        let (config, chain) = read(&self.files, &tried.settings)
            .inspect_err(|error| self.expiry.lock().reload_error = Some(error.to_string()))?;
        self.current.store(Current::new(config, &tried.settings));
        let expiry = Expiry::of(&self.files, &tried.settings, &chain);
        *self.expiry.lock() = expiry;
        tried.chain = chain;
        tried.watch_validity(&self.clock);
        Ok(true)
    }

    pub(crate) fn config_if_asking_for_certificates(&self) -> Option<Arc<ServerConfig>> {
        let current = self.current.load();
        current.asks_for_certificates.then(|| Arc::clone(&current.config))
    }

    /// Begins TLS on a connection. The handshake runs while the connection is read.
    ///
    /// # Errors
    /// The library refuses it.
    pub fn accept(&self, socket: Socket) -> io::Result<(SocketReader, SocketWriter, Peer)> {
        self.accept_with_alpn(socket, &[])
    }

    /// As [`accept`](Self::accept), and negotiates one of `protocols` by ALPN, the preferred first.
    ///
    /// # Errors
    /// The library refuses it.
    pub fn accept_with_alpn(
        &self,
        socket: Socket,
        protocols: &[&[u8]],
    ) -> io::Result<(SocketReader, SocketWriter, Peer)> {
        self.upgrade(socket.split(), protocols)
    }

    /// As [`accept_with_alpn`](Self::accept_with_alpn), for a connection that began in plaintext.
    ///
    /// # Errors
    /// The library refuses it.
    pub fn upgrade(
        &self,
        halves: (SocketReader, SocketWriter),
        protocols: &[&[u8]],
    ) -> io::Result<(SocketReader, SocketWriter, Peer)> {
        let mut config = Arc::clone(&self.current.load().config);
        if !protocols.is_empty() {
            let protocols = protocols.iter().map(|protocol| protocol.to_vec());
            Arc::make_mut(&mut config).alpn_protocols = protocols.collect();
        }
        let connection = ServerConnection::new(config).map_err(io::Error::other)?;
        let mapping = Some(Arc::clone(&self.mapping));
        Ok(Session::new(connection.into(), halves, mapping).split())
    }
}

/// Returns the configuration and its certificate chain.
pub(crate) fn read(
    files: &Files,
    settings: &Settings,
) -> Result<(Arc<ServerConfig>, Vec<CertificateDer<'static>>), TlsError> {
    let own = settings.identity(files)?.ok_or(TlsError::NoKey)?;
    let provider = settings.provider()?;
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_protocol_versions(&settings.versions()?).map_err(unusable)?;
    settings.check_suites(own.key.algorithm())?;
    let builder = match client_auth(settings) {
        Some(mode) => {
            let truststore = settings.truststore(files)?;
            let verifier = ClientVerifier::new(truststore, provider, mode == "required")?;
            builder.with_client_cert_verifier(Arc::new(verifier))
        }
        None => builder.with_no_client_auth(),
    };
    let chain = own.cert.clone();
    let config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    Ok((Arc::new(config), chain))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{files_in, settings};

    #[test]
    fn cipher_suites_that_the_key_cannot_serve_are_rejected() {
        const RSA: &str = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
        const ECDSA: &str = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
        let files = files_in(&Env::sim(1));
        let error = |keystore, suites: &str, versions| {
            let more = [("ssl.cipher.suites", suites), ("ssl.enabled.protocols", versions)];
            read(&files, &settings(keystore, "", &more)).err().map(|error| error.to_string())
        };
        let message = error("v1.pem", RSA, "").expect("an ECDSA key");
        assert!(message.contains("ssl.cipher.suites") && message.contains(ECDSA), "{message}");
        assert!(error("v1-rsa.pem", ECDSA, "").is_some());
        assert_eq!(error("v1-rsa.pem", RSA, ""), None);
        assert_eq!(error("ed25519.pem", ECDSA, ""), None);
        let with_tls13 = format!("{RSA},TLS_AES_256_GCM_SHA384");
        assert_eq!(error("v1.pem", &with_tls13, ""), None);
        assert!(error("v1.pem", &with_tls13, "TLSv1.2").is_some());
    }

    #[test]
    fn an_expired_certificate_causes_a_warning_until_it_is_replaced() {
        let env = Env::sim(1);
        files_in(&env);
        let acceptor = Acceptor::new(&env, settings("expired.pem", "", &[])).expect("a keystore");
        let warned = || acceptor.tried.lock().warned.clone();
        assert!(warned().is_some_and(|problem| problem.text.contains("expired on 2020-01-02")));
        acceptor.set(settings("v1.pem", "", &[]));
        assert!(acceptor.renew().expect("a keystore"));
        assert_eq!(warned(), None);
    }
}
