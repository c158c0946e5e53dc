//! The URL of an HTTP server, as a setting gives it.

use std::time::Duration;

use connector::{Setting, SettingError};
use env::Env;

use crate::{Http, TlsSettings, Url};

/// Where HTTP requests go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
    pub secure: bool,
    /// The path and query as the user wrote them, not yet percent-encoded.
    pub target: String,
}

impl Endpoint {
    /// Parses a URL. A user and password in it are returned separately.
    ///
    /// # Errors
    /// It is not an HTTP or HTTPS URL.
    pub fn parse(
        setting: &Setting,
        text: &str,
    ) -> Result<(Self, Option<(String, String)>), SettingError> {
        let invalid = |reason: String| SettingError::new(setting.name, reason);
        let url = Url::read(text).map_err(|error| invalid(error.to_string()))?;
        if !["http", "https"].contains(&url.scheme.as_str()) {
            return Err(invalid("must start with http:// or https://".to_owned()));
        }
        let rest = text.trim().split_once("://").map_or("", |(_, rest)| rest);
        let target = rest.find(['/', '?']).map_or("", |at| &rest[at..]);
        let target = target.split('#').next().unwrap_or_default();
        let target = if target.starts_with('/') { target.to_owned() } else { format!("/{target}") };
        let secure = url.is_secure();
        let port = url.port.unwrap_or(if secure { 443 } else { 80 });
        let credentials = url.user.map(|user| (user, url.password.unwrap_or_default()));
        Ok((Endpoint { host: url.host, port, secure, target }, credentials))
    }

    /// Creates a client, which connects on its first request.
    ///
    /// # Errors
    /// The TLS settings are unusable.
    pub fn client(&self, env: &Env, tls: &TlsSettings, timeout: Duration) -> Result<Http, String> {
        let tls = self.secure.then_some(tls);
        Http::new(env, (&self.host, self.port), tls, timeout).map_err(|error| error.to_string())
    }
}
