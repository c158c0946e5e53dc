//! Reads the URLs of stores and proxies.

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
    object_storage::cloud::endpoint(&url.scheme, subdomain, &url.host, url.port, &url.path)
        .map_err(|reason| wrong(&reason))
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
