//! One X.509 certificate of any version, and the checks that need no other certificate.

use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;
use x509_parser::prelude::{ParsedExtension, X509Certificate, X509Error, X509Name, X509Version};
use x509_parser::public_key::PublicKey;

use crate::name;
use crate::rejection::Rejection;

const RSA: &str = "1.2.840.113549.1.1.1";
const EC: &str = "1.2.840.10045.2.1";
const ED25519: &str = "1.3.101.112";
/// P-256, P-384 and P-521.
const CURVES: [&str; 3] = ["1.2.840.10045.3.1.7", "1.3.132.0.34", "1.3.132.0.35"];

/// The side of a connection that a certificate authenticates.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    Server,
    Client,
}

pub(crate) struct Certificate<'a> {
    pub(crate) der: &'a [u8],
    pub(crate) x509: X509Certificate<'a>,
}

/// An extension is invalid, or is there twice.
impl From<X509Error> for Rejection {
    fn from(_: X509Error) -> Self {
        Self::Malformed
    }
}

impl<'a> Certificate<'a> {
    pub(crate) fn parse(der: &'a [u8]) -> Result<Self, Rejection> {
        match x509_parser::parse_x509_certificate(der) {
            Ok(([], x509)) => Ok(Self { der, x509 }),
            _ => Err(Rejection::Malformed),
        }
    }

    /// The subject, for messages. A peer chooses it, so it must not break a log line.
    pub(crate) fn subject(&self) -> String {
        let subject = name::distinguished(self.x509.subject().as_raw()).unwrap_or_default();
        subject.replace(char::is_control, "?")
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        lookup_key(self.x509.subject()) == lookup_key(self.x509.issuer())
    }

    pub(crate) fn key_bits(&self) -> &[u8] {
        &self.x509.public_key().subject_public_key.data
    }

    /// The size of the key, if it is plain RSA.
    pub(crate) fn rsa_bits(&self) -> Option<usize> {
        let Ok(PublicKey::RSA(key)) = self.x509.public_key().parsed() else { return None };
        let first = key.modulus.iter().position(|byte| *byte != 0)?;
        Some((key.modulus.len() - first) * 8 - key.modulus[first].leading_zeros() as usize)
    }

    fn curve(&self) -> Option<String> {
        let parameters = self.x509.public_key().algorithm.parameters.as_ref()?;
        Some(parameters.as_oid().ok()?.to_id_string())
    }

    /// Whether its key can sign a handshake.
    pub(crate) fn has_supported_key(&self) -> bool {
        match self.x509.public_key().algorithm.algorithm.to_id_string().as_str() {
            RSA => self.rsa_bits().is_some_and(|bits| (2048..=8192).contains(&bits)),
            EC => self.curve().is_some_and(|curve| CURVES.contains(&curve.as_str())),
            other => other == ED25519,
        }
    }

    /// The type of the key, for messages.
    pub(crate) fn key_type(&self) -> String {
        match self.x509.public_key().algorithm.algorithm.to_id_string().as_str() {
            RSA => format!("RSA with {} bits", self.rsa_bits().unwrap_or_default()),
            EC => format!("ECDSA on the curve {}", self.curve().as_deref().unwrap_or("it defines")),
            ED25519 => "Ed25519".to_owned(),
            "1.3.101.113" => "Ed448".to_owned(),
            "1.2.840.10040.4.1" => "DSA".to_owned(),
            "1.2.840.113549.1.1.10" => "RSASSA-PSS".to_owned(),
            other => format!("of type {other}"),
        }
    }

    /// `now` is in seconds since the epoch.
    pub(crate) fn check_validity(&self, now: i64) -> Result<(), Rejection> {
        let validity = self.x509.validity();
        let (not_before, not_after) =
            (validity.not_before.timestamp(), validity.not_after.timestamp());
        if now < not_before {
            return Err(Rejection::NotValidYet { now, not_before });
        }
        if now > not_after {
            return Err(Rejection::Expired { now, not_after });
        }
        Ok(())
    }

    /// The checks for every certificate of a chain except the trust anchor.
    pub(crate) fn check_for(&self, role: Role, now: i64) -> Result<(), Rejection> {
        self.check_validity(now)?;
        self.check_critical_extensions()?;
        let Some(usage) = self.x509.extended_key_usage()? else { return Ok(()) };
        let (is_allowed, needed) = match role {
            Role::Server => (usage.value.server_auth, "serverAuth"),
            Role::Client => (usage.value.client_auth, "clientAuth"),
        };
        if is_allowed || usage.value.any {
            return Ok(());
        }
        Err(Rejection::Usage { subject: self.subject(), extension: "extendedKeyUsage", needed })
    }

    fn check_critical_extensions(&self) -> Result<(), Rejection> {
        let unknown = self.x509.extensions().iter().find(|extension| {
            let is_known = matches!(
                extension.parsed_extension(),
                ParsedExtension::BasicConstraints(_)
                    | ParsedExtension::KeyUsage(_)
                    | ParsedExtension::ExtendedKeyUsage(_)
                    | ParsedExtension::SubjectAlternativeName(_)
                    | ParsedExtension::NameConstraints(_)
                    // No particular policy is required, so each one is acceptable.
                    | ParsedExtension::CertificatePolicies(_)
            );
            extension.critical && !is_known
        });
        unknown.map_or(Ok(()), |extension| {
            let id = extension.oid.to_id_string();
            Err(Rejection::CriticalExtension { subject: self.subject(), id })
        })
    }

    /// Checks that its key may sign a handshake.
    pub(crate) fn check_signs_handshakes(&self) -> Result<(), Rejection> {
        if self.x509.key_usage()?.is_none_or(|usage| usage.value.digital_signature()) {
            return Ok(());
        }
        let subject = self.subject();
        Err(Rejection::Usage { subject, extension: "keyUsage", needed: "digitalSignature" })
    }

    /// Checks that it is a CA, and returns how many CAs it allows below itself.
    pub(crate) fn check_is_ca(&self) -> Result<Option<u32>, Rejection> {
        let may_sign = self.x509.key_usage()?.is_none_or(|usage| usage.value.key_cert_sign());
        match self.x509.basic_constraints()? {
            Some(basic) if basic.value.ca && may_sign => Ok(basic.value.path_len_constraint),
            _ => Err(Rejection::NotCa { subject: self.subject() }),
        }
    }

    /// Checks that it may issue certificates when it is in a truststore. Version 1 cannot say that
    /// it is a CA, so there a self-signed certificate counts as one, as in Java.
    pub(crate) fn check_is_trust_anchor(&self) -> Result<(), Rejection> {
        if self.x509.version() == X509Version::V1 && self.is_self_issued() {
            return Ok(());
        }
        self.check_is_ca().map(drop)
    }

    pub(crate) fn has_name_constraints(&self) -> bool {
        self.x509.extensions().iter().any(|it| it.oid == OID_X509_EXT_NAME_CONSTRAINTS)
    }
}

/// The form of a name by which issuers are looked up. As in Java, case, spacing and string type do
/// not matter. It only selects candidates: the signature decides.
pub(crate) fn lookup_key(name: &X509Name<'_>) -> String {
    let name = name::distinguished(name.as_raw()).unwrap_or_default();
    name.to_lowercase().replace("\\ ", "").replace(' ', "")
}
