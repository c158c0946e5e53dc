//! HTTP authentication: a fixed `Authorization` header, or OAuth 2 client credentials.

use std::time::Duration;

use connector::{Setting, SettingError};
use env::Env;
use web::client::{Client, Target};
use web::oauth::{ClientCredentials, NoToken};
use web::{Credentials, Proxy};

use crate::{Error, TlsSettings};

/// How a task authenticates.
#[derive(Clone)]
pub enum Auth {
    None,
    /// The value of the header `Authorization`.
    Header(String),
    OAuth(ClientCredentials),
}

impl Auth {
    /// HTTP basic authentication.
    pub fn basic(user: &str, password: &str) -> Self {
        let user = Credentials { name: user.to_owned(), password: password.to_owned() };
        Auth::Header(user.header().to_str().unwrap_or_default().to_owned())
    }
}

/// Parses the URL of an OAuth token endpoint.
///
/// # Errors
/// It is not an HTTP or HTTPS URL.
pub fn token_target(setting: &Setting, url: &str) -> Result<Target, SettingError> {
    let none = || SettingError::new(setting.name, "must be an http:// or https:// URL");
    Target::parse(url).ok_or_else(none)
}

/// Supplies the `Authorization` header, and caches the OAuth token.
pub struct Authenticator {
    auth: Auth,
    provider: Option<Client>,
    token: Option<String>,
}

impl Authenticator {
    pub fn new(env: &Env, auth: Auth, tls: &TlsSettings, timeout: Duration) -> Self {
        let provider = match &auth {
            Auth::OAuth(oauth) => {
                Some(oauth.connection(env, &tls::Connector::new(tls.clone()), timeout))
            }
            Auth::None | Auth::Header(_) => None,
        };
        Authenticator { auth, provider, token: None }
    }

    /// Requests tokens through a proxy, if there is one.
    #[must_use]
    pub fn with_proxy(mut self, proxy: Option<&Proxy>) -> Self {
        if let Some(proxy) = proxy {
            self.provider = self.provider.map(|client| client.with_proxy(proxy.clone()));
        }
        self
    }

    /// Returns the value of the header `Authorization`, if one is sent.
    ///
    /// # Errors
    /// The token request failed.
    pub async fn header(&mut self) -> Result<Option<String>, Error> {
        let (oauth, provider) = match (&self.auth, &mut self.provider) {
            (Auth::Header(value), _) => return Ok(Some(value.clone())),
            (Auth::OAuth(oauth), Some(provider)) => (oauth, provider),
            (Auth::None | Auth::OAuth(_), _) => return Ok(None),
        };
        let token = match &self.token {
            Some(token) => token,
            None => self.token.insert(oauth.ask(provider).await.map_err(|error| match error {
                NoToken::Unreachable(why) => Error::Retriable(why),
                NoToken::Refused(why) => Error::Auth(why),
            })?),
        };
        Ok(Some(format!("Bearer {token}")))
    }

    /// Forgets a token that is not accepted any more. Returns false if there is none to renew.
    pub fn invalidate(&mut self) -> bool {
        self.token.take().is_some()
    }
}
