//! Verifies the certificates of servers and clients: with webpki, and if that rejects one, by
//! Java's rules.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use crate::certificate::Role;
use crate::chain::{Requirements, Truststore};
use crate::rejection::Rejection;
use crate::settings::{Settings, TlsError, unusable};
use crate::signatures;

/// Verifies servers.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    truststore: Truststore,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    verifies_host_name: bool,
    /// Names that are accepted besides the one that was dialed.
    pub(crate) aliases: Vec<ServerName<'static>>,
}

impl ServerVerifier {
    pub(crate) fn new(
        truststore: Truststore,
        provider: &CryptoProvider,
        settings: &Settings,
    ) -> Self {
        Self {
            roots: truststore.roots(),
            truststore,
            algorithms: provider.signature_verification_algorithms,
            verifies_host_name: settings.verifies_host_name(),
            aliases: Vec::new(),
        }
    }

    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<(), Rejection> {
        let host = host.filter(|_| self.verifies_host_name);
        let (roots, algorithms) = (&self.roots, &self.algorithms);
        let strict = ParsedCertificate::try_from(leaf).and_then(|leaf| {
            let all = algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, all)?;
            host.map_or(Ok(()), |host| verify_server_name(&leaf, host))
        });
        let now = now.as_secs().cast_signed();
        let required = Requirements { role: Role::Server, host, now, algorithms };
        strict.or_else(|_| self.truststore.verify(leaf, intermediates, required))
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verify = |host| self.verify(leaf, intermediates, Some(host), now);
        match verify(host) {
            Err(rejection) if self.aliases.iter().all(|alias| verify(alias).is_err()) => {
                Err(rejection.into())
            }
            _ => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify_tls12(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify_tls13(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies clients (mTLS).
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    truststore: Truststore,
    /// `None` if the truststore has no CA.
    strict: Option<Arc<dyn ClientCertVerifier>>,
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    is_required: bool,
}

impl ClientVerifier {
    pub(crate) fn new(
        truststore: Truststore,
        provider: Arc<CryptoProvider>,
        is_required: bool,
    ) -> Result<Self, TlsError> {
        let algorithms = provider.signature_verification_algorithms;
        let roots = Some(truststore.roots()).filter(|roots| !roots.is_empty());
        let strict = roots.map(|roots| {
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build()
        });
        let strict = strict.transpose().map_err(unusable)?;
        Ok(Self { subjects: truststore.subjects(), truststore, strict, algorithms, is_required })
    }

    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Rejection> {
        let strict = self.strict.as_ref();
        if strict.is_some_and(|strict| strict.verify_client_cert(leaf, intermediates, now).is_ok())
        {
            return Ok(());
        }
        let (now, algorithms) = (now.as_secs().cast_signed(), &self.algorithms);
        let required = Requirements { role: Role::Client, host: None, now, algorithms };
        self.truststore.verify(leaf, intermediates, required)
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(leaf, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify_tls12(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify_tls13(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
