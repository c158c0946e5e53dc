//! The URL of one end of a copy. No error quotes it, since it may contain a password.

use std::borrow::Cow;

use config::endpoint::parse_host_port;
use web::url::decode;

use super::System;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AddressError {
    #[error("the source URL must start with postgres://, mysql:// or mariadb://")]
    Source,
    #[error("the target must be iceberg, or a URL that starts with postgres:// or clickhouse://")]
    Target,
    #[error("expected the URL {0}://USER@HOST:PORT/DATABASE; percent-encode special characters")]
    Form(&'static str),
    #[error("a {0}:// URL takes only the parameters {1}")]
    Parameter(&'static str, &'static str),
}

/// libpq's parameters that change neither the server, the data nor the protection of a connection, each
/// with the values that do not; none stands for any. A server that takes `sslnegotiation=direct` also
/// takes the usual way to TLS. `pgbouncer` asks a client to keep no state in the session, which a sink
/// never does.
const HARMLESS: &[(&str, &[&str])] = &[
    ("application_name", &[]),
    ("client_encoding", &[]),
    ("connect_timeout", &[]),
    ("fallback_application_name", &[]),
    ("gssencmode", &["disable", "prefer"]),
    ("keepalives", &[]),
    ("keepalives_count", &[]),
    ("keepalives_idle", &[]),
    ("keepalives_interval", &[]),
    ("pgbouncer", &[]),
    ("sslcompression", &[]),
    ("sslnegotiation", &["direct", "postgres"]),
    ("sslsni", &["1"]),
    ("target_session_attrs", &["any"]),
    ("tcp_user_timeout", &[]),
];

fn is_harmless(name: &str, value: &str) -> bool {
    HARMLESS
        .iter()
        .any(|(own, values)| *own == name && (values.is_empty() || values.contains(&value)))
}

pub(super) struct Address {
    pub(super) system: System,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) database: String,
    pub(super) user: String,
    pub(super) password: Option<String>,
    /// `sslmode`, or ClickHouse's `ssl`.
    pub(super) tls: Option<String>,
    pub(super) root_certificate: Option<String>,
    pub(super) channel_binding: Option<String>,
}

impl System {
    pub(super) fn scheme(self) -> &'static str {
        match self {
            System::Postgres => "postgres",
            System::MySql => "mysql",
            System::MariaDb => "mariadb",
            System::ClickHouse => "clickhouse",
            System::Iceberg => "iceberg",
            System::Topics => "no target",
        }
    }

    fn url_parameters(self) -> &'static str {
        match self {
            System::Postgres => {
                "sslmode, sslrootcert and channel_binding, and harmless ones such as connect_timeout"
            }
            System::MySql | System::MariaDb => "ssl-mode and sslrootcert",
            _ => "ssl and sslrootcert",
        }
    }
}

impl Address {
    pub(super) fn source(url: &str, password: Option<&str>) -> Result<Self, AddressError> {
        match url.trim().split_once("://") {
            Some(("postgres" | "postgresql", rest)) => {
                let at = Self::parse(System::Postgres, rest, password)?;
                Ok(Self { host: direct_host(&at.host), ..at })
            }
            Some(("mysql", rest)) => Self::parse(System::MySql, rest, password),
            Some(("mariadb", rest)) => Self::parse(System::MariaDb, rest, password),
            _ => Err(AddressError::Source),
        }
    }

    /// Iceberg has no address.
    pub(super) fn target(url: &str, password: Option<&str>) -> Result<Option<Self>, AddressError> {
        let (system, rest) = match url.trim().split_once("://") {
            Some(("postgres" | "postgresql", rest)) => (System::Postgres, rest),
            Some(("clickhouse", rest)) => (System::ClickHouse, rest),
            None if url.trim() == "iceberg" => return Ok(None),
            _ => return Err(AddressError::Target),
        };
        Self::parse(system, rest, password).map(Some)
    }

    pub(super) fn parse(
        system: System,
        rest: &str,
        password: Option<&str>,
    ) -> Result<Self, AddressError> {
        let invalid = || AddressError::Form(system.scheme());
        let decoded = |text: &str| decode(text).map(Cow::into_owned).ok_or_else(invalid);
        let (login, rest) = rest.rsplit_once('@').ok_or_else(invalid)?;
        let (user, password) = match login.split_once(':') {
            Some((user, own)) => (user, Some(decoded(own)?)),
            None => (login, password.map(str::to_owned)),
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (server, database) = rest.split_once('/').ok_or_else(invalid)?;
        let tls_name = if system == System::ClickHouse { "ssl" } else { "sslmode" };
        let (mut tls, mut root_certificate) = (None, None);
        let mut channel_binding = None;
        let is_postgres = system == System::Postgres;
        let is_mysql = matches!(system, System::MySql | System::MariaDb);
        for parameter in query.split('&').filter(|it| !it.is_empty()) {
            match parameter.split_once('=') {
                Some(("sslrootcert", path)) => root_certificate = Some(decoded(path)?),
                Some((name, value)) if name == tls_name => tls = Some(value.to_lowercase()),
                Some(("ssl-mode", value)) if is_mysql => tls = Some(value.to_lowercase()),
                Some(("channel_binding", value)) if is_postgres => {
                    channel_binding = Some(value.to_lowercase());
                }
                Some((name, value)) if is_postgres && is_harmless(name, value) => {}
                _ => return Err(AddressError::Parameter(system.scheme(), system.url_parameters())),
            }
        }
        if system == System::ClickHouse && root_certificate.is_some() {
            tls.get_or_insert_with(|| "true".to_owned());
        }
        if is_postgres && root_certificate.as_deref() == Some("system") {
            tls.get_or_insert_with(|| "verify-full".to_owned());
        }
        let default_port = match system {
            System::Postgres => 5432,
            System::MySql | System::MariaDb => 3306,
            _ if tls.as_deref() == Some("true") => 8443,
            _ => 8123,
        };
        let has_port = server.contains(':') && !server.ends_with(']');
        let server = if has_port { server.to_owned() } else { format!("{server}:{default_port}") };
        let at = parse_host_port(&server).ok_or_else(invalid)?;
        if [at.host.as_str(), user, database].contains(&"") || user.contains(['/', '?']) {
            return Err(invalid());
        }
        Ok(Address {
            system,
            host: at.host,
            port: at.port,
            database: decoded(database)?,
            user: decoded(user)?,
            password,
            tls,
            root_certificate,
            channel_binding,
        })
    }

    /// The URL without its login and parameters.
    pub(super) fn shown(&self) -> String {
        let location = location(&self.host, &self.port.to_string(), &self.database);
        format!("{}://{location}", self.system.scheme())
    }
}

/// Neon's console shows the host of its pooler, which cannot carry replication.
fn direct_host(host: &str) -> String {
    match host.split_once("-pooler.") {
        Some((endpoint, region)) if region.ends_with(".neon.tech") => {
            format!("{endpoint}.{region}")
        }
        _ => host.to_owned(),
    }
}

/// `HOST:PORT/DATABASE`.
pub(super) fn location(host: &str, port: &str, database: &str) -> String {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    format!("{host}:{port}/{database}")
}
