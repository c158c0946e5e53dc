//! The HTTP proxy that a connector's settings name.

use connector::{Setting, SettingError, Settings};
use web::Proxy;

/// Reads a proxy's host and port, and its user and password if the connector has settings for them.
/// Without a host, the worker's proxy environment variables apply.
///
/// # Errors
/// There is a host, but no valid port.
pub fn read_proxy(
    settings: &Settings,
    (host, port): (&Setting, &Setting),
    login: Option<(&Setting, &Setting)>,
) -> Result<Option<Proxy>, SettingError> {
    let name = settings.text(host)?.unwrap_or_default().trim();
    let name = name.strip_prefix("http://").unwrap_or(name);
    if name.is_empty() {
        return Ok(None);
    }
    if name.contains('/') {
        return Err(SettingError::new(host.name, "must be the host name of a plain HTTP proxy"));
    }
    let number = u16::try_from(settings.integer(port)?).ok().filter(|number| *number > 0);
    let number = number.ok_or_else(|| SettingError::new(port.name, "must be from 1 to 65535"))?;
    let login = match login {
        Some((user, password)) => {
            let password = settings.text(password)?.unwrap_or_default();
            settings.text(user)?.filter(|user| !user.is_empty()).map(|user| (user, password))
        }
        None => None,
    };
    Ok(Some(Proxy::new(name, number, login)))
}
