//! Why a certificate is rejected, and what to do about it.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use rustls::pki_types::{ServerName, UnixTime};
use rustls::{CertificateError, Error, OtherError};
use x509_parser::time::ASN1Time;

/// The command that issues a certificate which Ottla, Java and OpenSSL all accept.
pub(crate) const ISSUE: &str = "`openssl x509 -req -in request.csr -CA ca.pem -CAkey ca.key -sha256 \
                                -days 365 -extfile <(echo subjectAltName=DNS:HOST) -out cert.pem`";
/// The command that creates a CA.
pub(crate) const NEW_CA: &str = "`openssl req -x509 -newkey rsa:3072 -days 3650 -subj /CN=ca \
                                 -addext keyUsage=keyCertSign -keyout ca.key -out ca.pem`";

/// Why a certificate is rejected. Times are seconds since the epoch.
#[derive(Clone, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("the certificate is not valid X.509")]
    Malformed,
    #[error("the certificate is not signed by a CA in the truststore")]
    UnknownIssuer,
    #[error("the certificate's signature does not match the key of its CA")]
    BadSignature,
    #[error("the certificate expired on {}", date(*not_after))]
    Expired { now: i64, not_after: i64 },
    #[error("the certificate is not valid before {}", date(*not_before))]
    NotValidYet { now: i64, not_before: i64 },
    #[error("the certificate is not valid for name {}, only for [{}]", host.to_str(), names.join(", "))]
    Name { host: ServerName<'static>, names: Vec<String> },
    #[error("{subject} has signed a certificate, but is not a CA")]
    NotCa { subject: String },
    #[error("the path length constraint of {subject} does not allow so many CAs below it")]
    PathLength { subject: String },
    #[error("the {extension} of {subject} does not include {needed}")]
    Usage { subject: String, extension: &'static str, needed: &'static str },
    #[error("{subject} has the critical extension {id}, which is not supported")]
    CriticalExtension { subject: String, id: String },
    #[error(
        "{subject} has name constraints, and the certificate is outside them or has no \
         subjectAltName"
    )]
    NameConstraints { subject: String },
    #[error("{subject} is signed with {algorithm} and a key that is {key}, which is not supported")]
    SignatureAlgorithm { subject: String, algorithm: String, key: String },
    #[error("the key of {subject} is {key}, which is not supported")]
    Key { subject: String, key: String },
    #[error("{subject} is a legacy certificate, which the system's CA certificates cannot verify")]
    NeedsTruststore { subject: String },
}

impl Rejection {
    /// What to do, as a sentence.
    pub(crate) fn remedy(&self) -> String {
        match self {
            Self::UnknownIssuer | Self::BadSignature => {
                "Add its CA to ssl.truststore.location (`keytool -importcert -alias ca -file ca.pem \
                 -keystore FILE`), and any intermediate CA to the keystore."
                    .to_owned()
            }
            Self::NotValidYet { .. } => {
                format!("Check the clock, or issue a new certificate: {ISSUE}.")
            }
            Self::Name { .. } => {
                format!("Use one of its names, or issue a new certificate: {ISSUE}.")
            }
            Self::NotCa { .. } | Self::PathLength { .. } => {
                format!("Issue the certificate from a CA, which this creates: {NEW_CA}.")
            }
            Self::SignatureAlgorithm { .. } => {
                format!("Issue a new certificate from a CA with an RSA or ECDSA key: {ISSUE}.")
            }
            Self::Key { .. } => "Create a new key and certificate request: `openssl req -newkey \
                                 rsa:2048 -nodes -keyout key.pem -out request.csr`."
                .to_owned(),
            Self::NeedsTruststore { .. } => {
                format!("Set ssl.truststore.location to its CA, or issue a new one: {ISSUE}.")
            }
            _ => format!("Issue a new certificate: {ISSUE}."),
        }
    }

    /// The reverse of the conversion to [`Error`].
    fn of(error: &CertificateError) -> Option<Self> {
        let seconds = |time: &UnixTime| time.as_secs().cast_signed();
        Some(match error {
            CertificateError::BadEncoding => Self::Malformed,
            CertificateError::UnknownIssuer => Self::UnknownIssuer,
            CertificateError::ExpiredContext { time, not_after } => {
                Self::Expired { now: seconds(time), not_after: seconds(not_after) }
            }
            CertificateError::NotValidYetContext { time, not_before } => {
                Self::NotValidYet { now: seconds(time), not_before: seconds(not_before) }
            }
            CertificateError::NotValidForNameContext { expected, presented } => {
                Self::Name { host: expected.clone(), names: presented.clone() }
            }
            CertificateError::Other(OtherError(other)) => other.downcast_ref::<Self>()?.clone(),
            _ => return None,
        })
    }
}

/// rustls prints errors that are not its own with `Debug`.
impl fmt::Debug for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}. {}", self.remedy())
    }
}

/// Uses the errors of rustls where they select the TLS alert that the peer receives.
impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        let time = |seconds: i64| {
            UnixTime::since_unix_epoch(Duration::from_secs(seconds.max(0).cast_unsigned()))
        };
        Self::InvalidCertificate(match rejection {
            Rejection::Malformed => CertificateError::BadEncoding,
            Rejection::UnknownIssuer => CertificateError::UnknownIssuer,
            Rejection::Expired { now, not_after } => {
                CertificateError::ExpiredContext { time: time(now), not_after: time(not_after) }
            }
            Rejection::NotValidYet { now, not_before } => {
                let (time, not_before) = (time(now), time(not_before));
                CertificateError::NotValidYetContext { time, not_before }
            }
            Rejection::Name { host, names } => {
                CertificateError::NotValidForNameContext { expected: host, presented: names }
            }
            other => CertificateError::Other(OtherError(Arc::new(other))),
        })
    }
}

/// Converts the error of a handshake, and adds the remedy if a certificate was rejected.
pub(crate) fn explain(error: Error) -> io::Error {
    let rejection = match &error {
        Error::InvalidCertificate(invalid) => Rejection::of(invalid),
        _ => None,
    };
    match rejection {
        Some(rejection) => io::Error::other(format!("invalid peer certificate: {rejection:?}")),
        None => io::Error::other(error),
    }
}

/// Formats seconds since the epoch.
pub(crate) fn date(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds) else { return seconds.to_string() };
    let time = time.to_datetime();
    format!("{} {:02}:{:02} UTC", time.date(), time.hour(), time.minute())
}
