//! Reads the URLs of stores and proxies.

use std::net::{Ipv4Addr, Ipv6Addr};

use connector::{Setting, SettingError, Settings};
use connector_io::Url;
use web::Proxy;

use super::optional;

/// Returns a URL without a trailing slash; without a scheme it is HTTPS. With `subdomain`, that
/// comes before the host.
pub(super) fn normalize(
    name: &str,
    text: &str,
    subdomain: Option<&str>,
) -> Result<String, SettingError> {
    let wrong = |reason: &str| SettingError::new(name, reason);
    let text = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let url = Url::read(&text).map_err(|error| wrong(&error.to_string()))?;
    if !matches!(url.scheme.as_str(), "http" | "https") {
        return Err(wrong("must start with http:// or https://"));
    }
    let host = url.host.trim_matches(['[', ']']).to_ascii_lowercase();
    let host = match subdomain {
        Some(subdomain) => format!("{subdomain}.{host}"),
        None => host,
    };
    // `object_store` panics on a URL that it cannot parse.
    let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        && !host.contains("xn--")
        && host.trim_end_matches('.').rsplit('.').next().is_some_and(|last| {
            !last.starts_with("0x") && !last.bytes().all(|byte| byte.is_ascii_digit())
        });
    let host = match host.parse::<Ipv6Addr>() {
        Ok(address) => format!("[{address}]"),
        Err(_) if is_name || host.parse::<Ipv4Addr>().is_ok() => host,
        Err(_) => return Err(wrong(&format!("gives the invalid host name {host:?}"))),
    };
    let port = url.port.map(|port| format!(":{port}")).unwrap_or_default();
    let path = connector_io::encode(url.path.trim_end_matches('/'), b"/%");
    Ok(format!("{}://{host}{port}{path}", url.scheme))
}

/// Reads the settings for the URL, the user and the password of a proxy.
pub(super) fn proxy(
    settings: &Settings,
    [url, user, password]: [&Setting; 3],
) -> Result<Option<Proxy>, SettingError> {
    let Some(text) = optional(settings, url)? else { return Ok(None) };
    let wrong = |reason: String| SettingError::new(url.name, reason);
    let url = Url::read(text).map_err(|error| wrong(error.to_string()))?;
    if url.scheme != "http" {
        return Err(wrong("must start with http://; HTTPS is tunneled through it".to_owned()));
    }
    let user = optional(settings, user)?.or(url.user.as_deref());
    let password = optional(settings, password)?.or(url.password.as_deref());
    let login = user.map(|user| (user, password.unwrap_or_default()));
    Ok(Some(Proxy::new(&url.host, url.port.unwrap_or(80), login)))
}
