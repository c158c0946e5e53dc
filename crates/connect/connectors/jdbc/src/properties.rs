//! The driver properties in a JDBC URL that decide on TLS, failover and time limits.

use std::time::Duration;

use connector_io::Url;

use crate::address::{Role, Tls};

/// Properties that ask for security that is not implemented, with the values that ask for none.
const UNSUPPORTED: &[(&str, &[&str])] = &[
    ("sslcert", &[]),
    ("sslkey", &[]),
    ("sslhostnameverifier", &[]),
    ("channelBinding", &["disable", "prefer", "require"]),
    ("gssEncMode", &["disable", "allow", "prefer"]),
    ("authenticationPluginClassName", &[]),
    ("clientCertificateKeyStoreUrl", &[]),
    ("keyStore", &[]),
    ("trustStore", &[]),
    ("credentialType", &[]),
    ("socketFactory", &[]),
    ("socksProxyHost", &[]),
];

/// Rejects the properties that must not be ignored.
pub(crate) fn check(url: &Url) -> Result<(), String> {
    for (name, harmless) in UNSUPPORTED {
        let value = url.parameter(name).unwrap_or_default().to_ascii_lowercase();
        if !value.is_empty() && !harmless.contains(&value.as_str()) {
            return Err(format!("has the property {name}, which is not supported"));
        }
    }
    Ok(())
}

fn flag(url: &Url, name: &str) -> Option<bool> {
    let value = url.parameter(name)?.to_ascii_lowercase();
    Some(["", "true", "yes", "1"].contains(&value.as_str()))
}

pub(crate) fn postgres_tls(url: &Url) -> Result<Tls, String> {
    let root = url.parameter("sslrootcert").map(str::to_owned);
    // libpq's name for the system's CA certificates, with which only the host name tells.
    let is_system = root.as_deref() == Some("system");
    let default =
        if is_system || flag(url, "ssl") == Some(true) { "verify-full" } else { "prefer" };
    let tls = match url.parameter("sslmode").unwrap_or(default).to_ascii_lowercase().as_str() {
        "verify-full" if is_system => Tls::Full(None),
        _ if is_system => {
            return Err("needs sslmode=verify-full with sslrootcert=system".to_owned());
        }
        "disable" => Tls::Never,
        "allow" | "prefer" => Tls::Prefer,
        "require" if root.is_some() => Tls::Authority(root),
        "require" => Tls::Require,
        "verify-ca" => Tls::Authority(root),
        "verify-full" => Tls::Full(root),
        other => return Err(format!("has sslmode={other}, which is not a valid PostgreSQL mode")),
    };
    let factory =
        url.parameter("sslfactory").map(|class| class.trim_start_matches("org.postgresql.ssl."));
    match (factory, tls) {
        (Some("NonValidatingFactory"), Tls::Authority(_) | Tls::Full(_)) => Ok(Tls::Require),
        (Some("DefaultJavaSSLFactory"), Tls::Require) => Ok(Tls::Authority(None)),
        (None | Some("NonValidatingFactory" | "DefaultJavaSSLFactory" | "LibPQFactory"), tls) => {
            Ok(tls)
        }
        _ => Err("has an sslfactory that is not supported".to_owned()),
    }
}

/// MySQL's driver prefers TLS by default. MariaDB's uses none, but verifies when it does.
pub(crate) fn mysql_tls(url: &Url, is_mariadb: bool) -> Result<Tls, String> {
    let root = url.parameter("serverSslCert");
    let root = root.or_else(|| url.parameter("trustCertificateKeyStoreUrl"));
    let root = root.map(|path| path.trim_start_matches("file:").to_owned());
    let is = |name| flag(url, name) == Some(true);
    let legacy = match flag(url, "useSSL") {
        Some(false) => "DISABLED",
        None if is_mariadb => "DISABLED",
        _ if is("verifyServerCertificate") => "VERIFY_CA",
        _ if is_mariadb && is("trustServerCertificate") => "REQUIRED",
        _ if is_mariadb && is("disableSslHostnameVerification") => "VERIFY_CA",
        _ if is_mariadb => "VERIFY_FULL",
        None if !is("requireSSL") => "PREFERRED",
        _ => "REQUIRED",
    };
    let mode = url.parameter("sslMode").unwrap_or(legacy).to_ascii_uppercase().replace('-', "_");
    match mode.as_str() {
        "DISABLED" | "DISABLE" => Ok(Tls::Never),
        "PREFERRED" => Ok(Tls::Prefer),
        "REQUIRED" | "TRUST" => Ok(Tls::Require),
        "VERIFY_CA" => Ok(Tls::Authority(root)),
        "VERIFY_IDENTITY" | "VERIFY_FULL" => Ok(Tls::Full(root)),
        other => Err(format!("has sslMode={other}, which is not a valid MySQL mode")),
    }
}

/// Reads pgjdbc's `targetServerType`.
pub(crate) fn role(url: &Url) -> Result<Role, String> {
    Ok(match url.parameter("targetServerType").unwrap_or("any") {
        "any" => Role::Any,
        "primary" | "master" => Role::Primary,
        "secondary" | "slave" => Role::Standby,
        "preferPrimary" => Role::PreferPrimary,
        "preferSecondary" | "preferSlave" => Role::PreferStandby,
        other => return Err(format!("has targetServerType={other}, which is not a valid type")),
    })
}

/// Reads `socketTimeout`, whose unit depends on the driver. Zero means no limit.
pub(crate) fn socket_timeout(url: &Url, unit: Duration) -> Result<Option<Duration>, String> {
    let count = url.parameter("socketTimeout").map(str::parse::<u32>).transpose();
    let count = count.map_err(|_| "has a socketTimeout that is not a number")?;
    Ok(count.map(|count| unit * count))
}
