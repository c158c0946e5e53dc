//! Validates certificate chains that Java accepts and webpki does not.
//!
//! It allows X.509 version 1, a CA certificate as the leaf, a leaf that is itself in the
//! truststore, and the algorithms of [`signatures`]. It does not evaluate name constraints, so it
//! rejects every chain that has them.

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{DistinguishedName, RootCertStore};

use crate::certificate::{Certificate, Role, lookup_key};
use crate::rejection::Rejection;
use crate::stores::{Store, StoreError};
use crate::{host_name, signatures};

/// The peer chooses its chain, so the work for it is bounded.
const INTERMEDIATES_MAX: usize = 16;
const SIGNATURES_MAX: u32 = 32;

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct Truststore {
    /// Each with the [`lookup_key`] of its subject.
    pub(crate) entries: Vec<(String, CertificateDer<'static>)>,
    /// Whether these are the system's public CAs, for which no rule is relaxed.
    pub(crate) is_system: bool,
}

/// What a chain has to prove.
#[derive(Clone, Copy)]
pub(crate) struct Requirements<'a> {
    pub(crate) role: Role,
    pub(crate) host: Option<&'a ServerName<'a>>,
    /// Seconds since the epoch.
    pub(crate) now: i64,
    pub(crate) algorithms: &'a WebPkiSupportedAlgorithms,
}

impl Truststore {
    pub(crate) fn new(store: Store) -> Result<Self, StoreError> {
        let entries = store.trusted.into_iter().filter_map(|der| {
            let key = lookup_key(Certificate::parse(&der).ok()?.x509.subject());
            Some((key, der))
        });
        let entries: Vec<_> = entries.collect();
        if entries.is_empty() {
            return Err(StoreError::NoTrustedCertificate);
        }
        Ok(Self { entries, is_system: false })
    }

    pub(crate) fn certificates(&self) -> impl Iterator<Item = Certificate<'_>> {
        self.entries.iter().filter_map(|(_, der)| Certificate::parse(der).ok())
    }

    fn named<'a>(&'a self, key: &'a str) -> impl Iterator<Item = Certificate<'a>> {
        let named = self.entries.iter().filter(move |(subject, _)| subject == key);
        named.filter_map(|(_, der)| Certificate::parse(der).ok())
    }

    /// The trust anchors for webpki. It lets every anchor issue certificates, so a client or
    /// server that is trusted only as itself must not be among them.
    pub(crate) fn roots(&self) -> RootCertStore {
        let cas =
            self.certificates().filter(|it| self.is_system || it.check_is_trust_anchor().is_ok());
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(cas.map(|ca| CertificateDer::from(ca.der)));
        roots
    }

    /// The names by which clients select their certificate.
    pub(crate) fn subjects(&self) -> Vec<DistinguishedName> {
        self.certificates().map(|it| it.x509.subject().as_raw().to_vec().into()).collect()
    }

    /// Validates a chain. The intermediates may be in any order.
    pub(crate) fn verify(
        &self,
        leaf: &[u8],
        intermediates: &[CertificateDer<'_>],
        required: Requirements<'_>,
    ) -> Result<(), Rejection> {
        let leaf = Certificate::parse(leaf)?;
        let issued = self.verify_issued(&leaf, intermediates, required);
        issued
            .or_else(|rejection| self.verify_pinned(&leaf, required).unwrap_or(Err(rejection)))?;
        if self.is_system {
            return Err(Rejection::NeedsTruststore { subject: leaf.subject() });
        }
        Ok(())
    }

    fn verify_issued(
        &self,
        leaf: &Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
        required: Requirements<'_>,
    ) -> Result<(), Rejection> {
        let intermediates = intermediates.iter().take(INTERMEDIATES_MAX);
        // A root that the peer sends proves nothing.
        let intermediates: Vec<_> = intermediates
            .filter_map(|der| Certificate::parse(der).ok().filter(|it| !it.is_self_issued()))
            .collect();
        let intermediates = &intermediates;
        Search { truststore: self, intermediates, required, budget: SIGNATURES_MAX }
            .find_path(leaf, 0)?;
        leaf.check_signs_handshakes()?;
        check_leaf(leaf, required)
    }

    /// Validates a leaf whose subject and key are in the truststore; `None` if they are not. Only
    /// the truststore's copy counts: the key's owner could write anything into another one.
    fn verify_pinned(
        &self,
        leaf: &Certificate<'_>,
        required: Requirements<'_>,
    ) -> Option<Result<(), Rejection>> {
        let key = lookup_key(leaf.x509.subject());
        let copies = self.named(&key).filter(|copy| {
            copy.x509.subject().as_raw() == leaf.x509.subject().as_raw()
                && copy.x509.public_key().raw == leaf.x509.public_key().raw
        });
        copies.map(|copy| check_leaf(&copy, required)).reduce(Result::or)
    }
}

fn check_leaf(leaf: &Certificate<'_>, required: Requirements<'_>) -> Result<(), Rejection> {
    leaf.check_for(required.role, required.now)?;
    required.host.map_or(Ok(()), |host| host_name::verify(leaf, host))
}

/// A depth-first search for a path to a trust anchor.
struct Search<'a> {
    truststore: &'a Truststore,
    intermediates: &'a [Certificate<'a>],
    required: Requirements<'a>,
    /// The signatures that may still be verified. This also ends cycles.
    budget: u32,
}

impl Search<'_> {
    /// `depth` is the number of intermediates from the leaf up to and including `child`.
    fn find_path(&mut self, child: &Certificate<'_>, depth: u32) -> Result<(), Rejection> {
        let (truststore, intermediates) = (self.truststore, self.intermediates);
        let issuer = lookup_key(child.x509.issuer());
        let mut rejection = Rejection::UnknownIssuer;
        for anchor in truststore.named(&issuer) {
            // As in Java and webpki, the validity period of a trust anchor does not count.
            match self.check_link(child, &anchor).and_then(|()| anchor.check_is_trust_anchor()) {
                Ok(()) => return Ok(()),
                Err(found) => rejection = found,
            }
        }
        for ca in intermediates.iter().filter(|it| lookup_key(it.x509.subject()) == issuer) {
            match self.find_path_through(child, ca, depth) {
                Ok(()) => return Ok(()),
                Err(Rejection::UnknownIssuer) => {}
                Err(found) => rejection = found,
            }
        }
        Err(rejection)
    }

    fn find_path_through(
        &mut self,
        child: &Certificate<'_>,
        ca: &Certificate<'_>,
        depth: u32,
    ) -> Result<(), Rejection> {
        self.check_link(child, ca)?;
        if ca.check_is_ca()?.is_some_and(|allowed| depth > allowed) {
            return Err(Rejection::PathLength { subject: ca.subject() });
        }
        ca.check_for(self.required.role, self.required.now)?;
        self.find_path(ca, depth + 1)
    }

    fn check_link(
        &mut self,
        child: &Certificate<'_>,
        issuer: &Certificate<'_>,
    ) -> Result<(), Rejection> {
        self.budget = self.budget.checked_sub(1).ok_or(Rejection::UnknownIssuer)?;
        signatures::verify_certificate(child, issuer, self.required.algorithms)?;
        if issuer.has_name_constraints() {
            return Err(Rejection::NameConstraints { subject: issuer.subject() });
        }
        Ok(())
    }
}
