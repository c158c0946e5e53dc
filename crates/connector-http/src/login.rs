//! The header that says who sends.

use std::time::Duration;

use connector::{Setting, SettingError};
use connector_io::TlsSettings;
use env::Env;
use web::Credentials;
use web::client::{Client, Target};
use web::oauth::{ClientCredentials, NoToken};

use crate::trouble::Trouble;

/// How a task logs in.
#[derive(Clone)]
pub(crate) enum Login {
    None,
    /// The value of the header `Authorization`.
    Header(String),
    OAuth(ClientCredentials),
}

impl Login {
    /// Logs in with user and password.
    pub(crate) fn basic(user: &str, password: &str) -> Self {
        let user = Credentials { name: user.to_owned(), password: password.to_owned() };
        Login::Header(user.header().to_str().unwrap_or_default().to_owned())
    }
}

/// Reads the address that gives tokens.
pub(crate) fn token_target(setting: &Setting, url: &str) -> Result<Target, SettingError> {
    let none = || SettingError::new(setting.name, "is no address with http:// or https://");
    Target::parse(url).ok_or_else(none)
}

/// A login with the token that it has got.
pub(crate) struct Session {
    login: Login,
    provider: Option<Client>,
    token: Option<String>,
}

impl Session {
    pub(crate) fn new(env: &Env, login: Login, tls: &TlsSettings, limit: Duration) -> Self {
        let provider = match &login {
            Login::OAuth(oauth) => {
                Some(oauth.connection(env, &tls::Connector::new(tls.clone()), limit))
            }
            Login::None | Login::Header(_) => None,
        };
        Session { login, provider, token: None }
    }

    /// Returns the value of the header `Authorization`, if one is sent.
    ///
    /// # Errors
    /// There is no token.
    pub(crate) async fn header(&mut self) -> Result<Option<String>, Trouble> {
        let (oauth, provider) = match (&self.login, &mut self.provider) {
            (Login::Header(value), _) => return Ok(Some(value.clone())),
            (Login::OAuth(oauth), Some(provider)) => (oauth, provider),
            (Login::None | Login::OAuth(_), _) => return Ok(None),
        };
        let token = match &self.token {
            Some(token) => token,
            None => self.token.insert(oauth.ask(provider).await.map_err(|error| match error {
                NoToken::Unreachable(why) => Trouble::Away(why),
                NoToken::Refused(why) => Trouble::Hopeless(why),
            })?),
        };
        Ok(Some(format!("Bearer {token}")))
    }

    /// Forgets a token that is not accepted any more. Returns false if there is none to renew.
    pub(crate) fn forget(&mut self) -> bool {
        self.token.take().is_some()
    }
}
