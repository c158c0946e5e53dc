//! Which database a `jdbc:` URL means.

use connector::{Setting, SettingError, Settings};
use connector_io::Url;

/// A database and how to get in.
#[derive(Clone)]
pub(crate) enum Address {
    Postgres(Server),
    Mysql(Server),
    /// The path of the file.
    Sqlite(String),
}

/// Leaves out passwords.
impl std::fmt::Debug for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Address::Postgres(server) => write!(f, "PostgreSQL at {}", server.place()),
            Address::Mysql(server) => write!(f, "MySQL at {}", server.place()),
            Address::Sqlite(path) => write!(f, "the file {path}"),
        }
    }
}

/// A server that listens for connections.
#[derive(Clone)]
pub(crate) struct Server {
    /// Tried one after the other.
    pub(crate) hosts: Vec<(String, u16)>,
    pub(crate) database: Option<String>,
    pub(crate) user: String,
    pub(crate) password: Option<String>,
    pub(crate) tls: Tls,
    /// Other parameters of the URL.
    parameters: Vec<(String, String)>,
}

/// How much TLS is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tls {
    Never,
    /// If the server can.
    Prefer,
    /// Encrypted, whoever the server is.
    Require,
    /// The certificate comes from a trusted authority: one of this file, if there is one.
    Authority(Option<String>),
    /// And it is for this host.
    Full(Option<String>),
}

impl Server {
    /// Where it is, for messages.
    pub(crate) fn place(&self) -> String {
        let hosts = self.hosts.iter().map(|(host, port)| format!("{host}:{port}"));
        hosts.collect::<Vec<_>>().join(", ")
    }

    /// A parameter of the URL.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}

impl Address {
    /// Reads the URL; user and password of their own settings win over those in it.
    ///
    /// # Errors
    /// The URL names no database that this connector writes to.
    pub(crate) fn read(
        settings: &Settings,
        url: &Setting,
        user: &Setting,
        password: &Setting,
    ) -> Result<Self, SettingError> {
        let text = settings.required(url)?.trim();
        let wrong = |reason: String| SettingError::new(url.name, reason);
        let text = text.strip_prefix("jdbc:").unwrap_or(text);
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        let kind = kind.to_ascii_lowercase();
        if kind == "sqlite" {
            let path = rest.strip_prefix("file:").unwrap_or(rest);
            let path = path.split('?').next().unwrap_or_default();
            return match path {
                "" | ":memory:" => Err(wrong("has no file path".to_owned())),
                path => Ok(Address::Sqlite(path.to_owned())),
            };
        }
        let port = match kind.as_str() {
            "postgresql" | "postgres" => 5432,
            "mysql" | "mariadb" => 3306,
            _ => {
                let reason = "is for an unsupported database; use jdbc:postgresql:, jdbc:mysql:, \
                              jdbc:mariadb: or jdbc:sqlite:";
                return Err(wrong(reason.to_owned()));
            }
        };
        // `jdbc:postgresql:db` means this machine.
        let place = match rest.strip_prefix("//") {
            Some(place) => place.to_owned(),
            None => format!("localhost/{rest}"),
        };
        let read = Url::read(&format!("{kind}://{place}"));
        let read = read.map_err(|error| wrong(error.to_string()))?;
        let is_postgres = port == 5432;
        let server = Server {
            hosts: hosts(&read, port).map_err(wrong)?,
            database: Some(read.path.trim_matches('/').to_owned()).filter(|name| !name.is_empty()),
            user: match settings
                .text(user)?
                .or_else(|| read.parameter("user"))
                .or(read.user.as_deref())
            {
                Some(user) => user.to_owned(),
                None if is_postgres => "postgres".to_owned(),
                None => "root".to_owned(),
            },
            password: {
                let own = settings.text(password)?.or_else(|| read.parameter("password"));
                own.or(read.password.as_deref()).map(str::to_owned)
            },
            tls: if is_postgres { postgres_tls(&read) } else { mysql_tls(&read) }.map_err(wrong)?,
            parameters: read.query,
        };
        Ok(if is_postgres { Address::Postgres(server) } else { Address::Mysql(server) })
    }
}

fn hosts(url: &Url, port: u16) -> Result<Vec<(String, u16)>, String> {
    if let Some(port) = url.port {
        return Ok(vec![(url.host.clone(), port)]);
    }
    let each = url.host.split(',').map(|host| match host.rsplit_once(':') {
        Some((name, digits)) if !name.contains(':') => {
            let port = digits.parse().map_err(|_| format!("has an invalid port for {name}"))?;
            Ok((name.to_owned(), port))
        }
        _ => Ok((host.to_owned(), port)),
    });
    each.collect()
}

fn postgres_tls(url: &Url) -> Result<Tls, String> {
    let root = url.parameter("sslrootcert").map(str::to_owned);
    let asked = url.parameter("ssl").is_some_and(|value| value.is_empty() || value == "true");
    match url.parameter("sslmode").unwrap_or(if asked { "verify-full" } else { "prefer" }) {
        "disable" => Ok(Tls::Never),
        "allow" | "prefer" => Ok(Tls::Prefer),
        "require" if root.is_some() => Ok(Tls::Authority(root)),
        "require" => Ok(Tls::Require),
        "verify-ca" => Ok(Tls::Authority(root)),
        "verify-full" => Ok(Tls::Full(root)),
        other => Err(format!("has sslmode={other}, which is not a valid PostgreSQL mode")),
    }
}

fn mysql_tls(url: &Url) -> Result<Tls, String> {
    let root = url.parameter("serverSslCert");
    let root = root.or_else(|| url.parameter("trustCertificateKeyStoreUrl"));
    let root = root.map(|path| path.trim_start_matches("file:").to_owned());
    let is = |name: &str| url.parameter(name).is_some_and(|value| value == "true");
    let old = match (is("useSSL"), is("verifyServerCertificate")) {
        (true, true) => "VERIFY_CA",
        (true, false) => "REQUIRED",
        _ => "DISABLED",
    };
    let mode = url.parameter("sslMode").unwrap_or(old).to_ascii_uppercase().replace('-', "_");
    match mode.as_str() {
        "DISABLED" | "DISABLE" => Ok(Tls::Never),
        "PREFERRED" => Ok(Tls::Prefer),
        "REQUIRED" | "TRUST" => Ok(Tls::Require),
        "VERIFY_CA" => Ok(Tls::Authority(root)),
        "VERIFY_IDENTITY" | "VERIFY_FULL" => Ok(Tls::Full(root)),
        other => Err(format!("has sslMode={other}, which is not a valid MySQL mode")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const URL: Setting = Setting::string("connection.url", "");
    const USER: Setting = Setting::string("connection.user", "").or_nothing();
    const PASSWORD: Setting = Setting::password("connection.password", "").or_nothing();

    fn read(url: &str) -> Result<Address, SettingError> {
        let values = BTreeMap::from([("connection.url".to_owned(), url.to_owned())]);
        Address::read(&Settings::from(values), &URL, &USER, &PASSWORD)
    }

    fn server(url: &str) -> Server {
        match read(url) {
            Ok(Address::Postgres(server) | Address::Mysql(server)) => server,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn urls_as_people_have_them() {
        let both = server("jdbc:postgresql://a,b:5433/shop?user=me&password=p%40&sslmode=require");
        assert_eq!(both.place(), "a:5432, b:5433");
        assert_eq!((both.user.as_str(), both.password.as_deref()), ("me", Some("p@")));
        assert_eq!((both.database.as_deref(), &both.tls), (Some("shop"), &Tls::Require));
        assert_eq!(server("jdbc:postgresql:shop").place(), "localhost:5432");
        let mariadb = server("jdbc:mariadb://db/shop?useSSL=true&verifyServerCertificate=true");
        assert_eq!((mariadb.place().as_str(), mariadb.tls), ("db:3306", Tls::Authority(None)));
        let file = read("jdbc:sqlite:/var/lib/shop.db").expect("a file");
        assert_eq!(format!("{file:?}"), "the file /var/lib/shop.db");
    }

    #[test]
    fn others_are_refused_without_repeating_the_url() {
        for url in ["jdbc:oracle:thin:me/secret@db", "jdbc:sqlite:", "jdbc:mysql://h:secret/d"] {
            let error = read(url).expect_err(url).to_string();
            assert!(error.starts_with("connection.url: ") && !error.contains("secret"), "{error}");
        }
    }
}
