//! Certificates: the calls that make and inspect them, and when one is renewed.

use serde::{Deserialize, Serialize};

use crate::{Call, Pass, Step};

pub const DAY_MS: i64 = 86_400_000;
/// Certificates are valid from this long ago, since the clocks of clients may be behind.
pub const CLOCK_SKEW_MS: i64 = 3_600_000;

/// A certificate, possibly with its chain, and its private key, in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub certificate: String,
    pub key: String,
}

/// A certificate authority, with the lifetime of what it issues.
#[derive(Clone)]
pub struct Authority {
    pub identity: Identity,
    pub validity_days: i64,
    /// A certificate is renewed this long before it expires.
    pub renewal_days: i64,
}

/// Whom a certificate is for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    pub common_name: String,
    pub organization: Option<String>,
    /// DNS names and IP addresses.
    pub hosts: Vec<String>,
    /// Otherwise its key is ECDSA.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rsa_key: bool,
}

/// Makes a CA certificate, for a new key unless one is given.
#[derive(Serialize, Deserialize)]
pub struct NewAuthority {
    pub subject: Subject,
    pub key: Option<String>,
    /// The CA that cross-signs it; without one it is self-signed.
    pub signer: Option<Identity>,
    pub days: i64,
}

impl Call for NewAuthority {
    const NAME: &'static str = "pki.authority";
    type Reply = Identity;
}

/// Makes a key and a certificate for servers and clients.
#[derive(Serialize, Deserialize)]
pub struct Issue {
    pub authority: Identity,
    pub subject: Subject,
    pub days: i64,
}

impl Call for Issue {
    const NAME: &'static str = "pki.issue";
    type Reply = Identity;
}

/// Reads the first certificate of a PEM text. The call fails if there is none.
#[derive(Serialize, Deserialize)]
pub struct Inspect {
    pub certificate: String,
    /// The certificate of the authority that may have signed it.
    pub authority: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Inspection {
    pub subject: Subject,
    pub not_after_ms: i64,
    pub is_signed_by_authority: bool,
}

impl Call for Inspect {
    const NAME: &'static str = "pki.inspect";
    type Reply = Inspection;
}

/// Makes a PKCS#12 store, in base64: a keystore if there is a key, or else a truststore. Its bytes
/// differ each time, so keep the old one while its content is the same.
#[derive(Serialize, Deserialize)]
pub struct Pkcs12 {
    pub alias: String,
    pub certificates: String,
    pub key: Option<String>,
    pub password: String,
}

impl Call for Pkcs12 {
    const NAME: &'static str = "pki.pkcs12";
    type Reply = String;
}

impl Authority {
    /// Returns `current` if this authority has issued it for this subject and it is not due for
    /// renewal, or else a new identity. The pass wakes up for the renewal.
    pub fn certify(
        &self,
        pass: &Pass<'_>,
        current: Option<Identity>,
        subject: &Subject,
    ) -> Step<Identity> {
        let mut subject = subject.clone();
        subject.hosts.sort_unstable();
        subject.hosts.dedup();
        if let Some(current) = current {
            let inspect = Inspect {
                certificate: current.certificate.clone(),
                authority: self.identity.certificate.clone(),
            };
            if let Ok(mut found) = pass.try_call(&inspect)? {
                found.subject.hosts.sort_unstable();
                let renewal_ms = found.not_after_ms - self.renewal_days * DAY_MS;
                if found.is_signed_by_authority
                    && found.subject == subject
                    && pass.now_ms < renewal_ms
                {
                    pass.wake_at(renewal_ms);
                    return Ok(current);
                }
            }
        }
        pass.call(&Issue { authority: self.identity.clone(), subject, days: self.validity_days })
    }
}
