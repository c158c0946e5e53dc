//! Where the database is, who logs in, and how much the connection is protected.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use connector::{SettingError, Settings};
use connector_io::Trust;
use env::Env;

use super::error::PgError;
use super::settings as s;
use crate::settings as common;

/// As `sslrootcert`, libpq's name for the system's CA certificates.
const SYSTEM_ROOTS: &str = "system";

/// What a connection needs.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) database: String,
    pub(crate) encryption: Encryption,
    pub(crate) requires_channel_binding: bool,
    /// Run on each connection that is not for replication.
    pub(crate) initial_statements: Vec<String>,
    /// For each step of connecting.
    pub(crate) timeout: Duration,
    /// Whether a proxy at this address has turned out to be no pooler.
    pub(crate) is_direct: Arc<AtomicBool>,
}

/// Leaves the password out.
impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}:{}/{}", self.user, self.host, self.port, self.database)
    }
}

/// Whether TLS is used.
#[derive(Clone, Debug)]
pub(crate) enum Encryption {
    Never,
    /// Only if the server refuses a login without it.
    IfRefused(Trust),
    IfOffered(Trust),
    Always(Trust),
}

impl Encryption {
    /// What to try after the server refused a login.
    pub(crate) fn other(&self) -> Option<Encryption> {
        match self {
            Encryption::IfRefused(trust) => Some(Encryption::Always(trust.clone())),
            Encryption::IfOffered(_) => Some(Encryption::Never),
            Encryption::Never | Encryption::Always(_) => None,
        }
    }
}

impl Address {
    pub(crate) fn read(env: &Env, settings: &Settings) -> Result<Self, SettingError> {
        let port = settings.integer(&s::PORT)?;
        let bindings =
            [settings.text(&s::CHANNEL_BINDING)?, settings.text(&s::DRIVER_CHANNEL_BINDING)?];
        Ok(Address {
            host: settings.required(&common::HOSTNAME)?.trim().to_owned(),
            port: u16::try_from(port)
                .map_err(|_| SettingError::new(s::PORT.name, "is not a valid port"))?,
            user: settings.required(&common::USER)?.to_owned(),
            password: settings.text(&common::PASSWORD)?.unwrap_or_default().to_owned(),
            database: settings.required(&s::DBNAME)?.to_owned(),
            encryption: encryption(env, settings)?,
            requires_channel_binding: bindings
                .iter()
                .flatten()
                .any(|it| it.trim().eq_ignore_ascii_case("require")),
            initial_statements: statements(
                settings.text(&s::INITIAL_STATEMENTS)?.unwrap_or_default(),
            ),
            timeout: Duration::from_secs(10),
            is_direct: Arc::default(),
        })
    }

    pub(super) fn pooler(&self) -> PgError {
        PgError::Pooler(format!("{}:{}", self.host, self.port))
    }
}

/// Splits at semicolons; two of them are one that belongs to the statement.
fn statements(text: &str) -> Vec<String> {
    let text = text.replace(";;", "\0");
    let statements = text.split(';').map(|statement| statement.trim().replace('\0', ";"));
    statements.filter(|statement| !statement.is_empty()).collect()
}

fn encryption(env: &Env, settings: &Settings) -> Result<Encryption, SettingError> {
    let mode = settings.required(&s::SSL_MODE)?.to_ascii_lowercase();
    let root = settings.text(&s::SSL_ROOT_CERT)?.filter(|path| !path.trim().is_empty());
    if root == Some(SYSTEM_ROOTS) {
        // As in libpq. Anybody gets a certificate from a public CA, so only the name tells.
        if mode != "verify-full" && settings.given(s::SSL_MODE.name).is_some() {
            let reason = format!("must be verify-full with {}=system", s::SSL_ROOT_CERT.name);
            return Err(SettingError::new(s::SSL_MODE.name, reason));
        }
        return Ok(Encryption::Always(checked(env, settings, true)?));
    }
    let trust = match mode.as_str() {
        "disable" => return Ok(Encryption::Never),
        "verify-ca" | "verify-full" => checked(env, settings, mode == "verify-full")?,
        // As PostgreSQL's own clients: with a root certificate the server is checked.
        "require" if root.is_some() => checked(env, settings, false)?,
        _ if settings.text(&s::SSL_CERT)?.is_some_and(|path| !path.is_empty()) => {
            checked(env, settings, false)?.without_verification()
        }
        _ => Trust::anyone(),
    };
    Ok(match mode.as_str() {
        "allow" => Encryption::IfRefused(trust),
        "prefer" => Encryption::IfOffered(trust),
        _ => Encryption::Always(trust),
    })
}

/// Trust in the authorities of the settings, or of this machine, with the own certificate.
fn checked(env: &Env, settings: &Settings, with_name: bool) -> Result<Trust, SettingError> {
    let password = settings.text(&s::SSL_PASSWORD)?.filter(|password| !password.is_empty());
    let content = |setting: &connector::Setting| match settings.text(setting)? {
        None | Some("") => Ok(None),
        Some(SYSTEM_ROOTS) if setting.name == s::SSL_ROOT_CERT.name => Ok(None),
        Some(path) => match env.files().read(path).map(String::from_utf8) {
            Ok(Ok(text)) => Ok(Some(text)),
            Ok(Err(der)) if setting.name == s::SSL_KEY.name => {
                Ok(Some(pem_key(der.as_bytes(), password.is_some())))
            }
            Ok(Err(_)) => {
                Err(SettingError::new(setting.name, format!("{path} is not a valid PEM file")))
            }
            Err(error) => Err(SettingError::new(setting.name, format!("{path}: {error}"))),
        },
    };
    let (root, chain) = (content(&s::SSL_ROOT_CERT)?, content(&s::SSL_CERT)?);
    let key = content(&s::SSL_KEY)?;
    let get = |name: &str| match name {
        "ssl.truststore.certificates" => root.clone(),
        "ssl.keystore.certificate.chain" => chain.clone(),
        "ssl.keystore.key" => key.clone(),
        "ssl.key.password" => password.map(str::to_owned),
        "ssl.endpoint.identification.algorithm" if !with_name => Some(String::new()),
        _ => None,
    };
    let trust = Trust::settings(env.files(), get);
    trust.map_err(|error| SettingError::new(s::SSL_MODE.name, error.to_string()))
}

/// Converts a key in PKCS #8 DER, which the JDBC driver needs and so Debezium's configs have.
fn pem_key(der: &[u8], is_encrypted: bool) -> String {
    let label = if is_encrypted { "ENCRYPTED PRIVATE KEY" } else { "PRIVATE KEY" };
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_doubled_semicolon_is_part_of_an_initial_statement() {
        assert_eq!(super::statements("SET a = ';;'; SET b = 2;"), ["SET a = ';'", "SET b = 2"]);
    }
}
