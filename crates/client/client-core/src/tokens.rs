//! Where a client gets its tokens for OAUTHBEARER from: itself, a file, or an identity provider.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use authentication::{JaasError, Login, LoginModule, UnsecuredLogin, token_expiry_ms};
use env::{Backoff, Env};
use tls::Connector;
use tokio::sync::Mutex;
use web::Credentials;
use web::client::Target;
use web::oauth::{ClientCredentials, NoToken};

use crate::security::SecurityError;

/// The fraction of a token's lifetime after which it is refreshed.
const USED: f64 = 0.8;
/// The default timeout for requests to an identity provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const HANDLER: &str = "sasl.login.callback.handler.class";
const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";

/// Provides tokens. `Debug` prints no secret.
pub(crate) struct Tokens {
    source: Source,
    extensions: BTreeMap<String, String>,
    newest: Mutex<Option<Token>>,
}

enum Source {
    Own(UnsecuredLogin),
    File(String),
    Provider(Box<Provider>),
}

struct Provider {
    credentials: ClientCredentials,
    tls: Connector,
    limit: Duration,
    backoff: Duration,
    backoff_max: Duration,
}

struct Token {
    login: Arc<Login>,
    /// When the token is refreshed, in ms since the Unix epoch.
    renewed_ms: i64,
    expires_ms: i64,
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

impl Tokens {
    /// Reads the settings; `get` looks up a client property by name.
    pub(crate) fn new(
        setting: &str,
        module: &LoginModule,
        get: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, SecurityError> {
        let get = |name: &str| get(name).filter(|value| !value.trim().is_empty());
        let jaas = |source| SecurityError::Jaas { setting: setting.to_owned(), source };
        for (name, known) in [
            (
                HANDLER,
                &["OAuthBearerLoginCallbackHandler", "OAuthBearerUnsecuredLoginCallbackHandler"][..],
            ),
            (
                RETRIEVER,
                &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"][..],
            ),
        ] {
            let class = get(name).unwrap_or_default();
            if !class.is_empty() && !known.iter().any(|known| class.ends_with(known)) {
                return Err(SecurityError::Class { setting: name, class });
            }
        }
        let is_own = get(HANDLER).is_some_and(|class| class.contains("Unsecured"));
        let Some(url) = get(URL).filter(|_| !is_own) else {
            if get(HANDLER).is_some() && !is_own {
                return Err(SecurityError::NoLogin(URL.to_owned()));
            }
            let own = UnsecuredLogin::new(module).map_err(jaas)?;
            let extensions = own.extensions.clone();
            return Ok(Self { source: Source::Own(own), extensions, newest: Mutex::default() });
        };
        let mut extensions = BTreeMap::new();
        for (name, value) in &module.options {
            if let Some(key) = name.strip_prefix("extension_") {
                if !authentication::is_token_extension(key, value) {
                    return Err(jaas(JaasError::InvalidOption("extension_")));
                }
                extensions.insert(key.to_owned(), value.clone());
            }
        }
        let source = match url.trim().strip_prefix("file:") {
            Some(path) => {
                let path = web::url::decode(path.strip_prefix("//").unwrap_or(path));
                let path = path.ok_or_else(|| SecurityError::TokenUrl(url.clone()))?;
                Source::File(path.into_owned())
            }
            None => Source::Provider(Box::new(Provider::new(&url, setting, module, &get)?)),
        };
        Ok(Self { source, extensions, newest: Mutex::default() })
    }

    /// A login with a token that is still valid for a while.
    pub(crate) async fn login(&self, env: &Env) -> Result<Arc<Login>, NoToken> {
        let now = env.clock().wall_ms();
        let mut newest = self.newest.lock().await;
        if let Some(token) = newest.as_ref().filter(|token| now < token.renewed_ms) {
            return Ok(Arc::clone(&token.login));
        }
        let text = match &self.source {
            Source::Own(own) => Ok(own.token(now)),
            Source::File(path) => match env.files().read(path) {
                Ok(content) => Ok(String::from_utf8_lossy(&content).trim().to_owned()),
                Err(error) => Err(NoToken::Refused(format!("{URL}=file:{path}: {error}"))),
            },
            Source::Provider(provider) => provider.fetch(env).await,
        };
        let text = match (text, newest.as_ref()) {
            (Ok(text), _) => text,
            // The old token is used until the provider is available again.
            (Err(_), Some(token)) if now < token.expires_ms => return Ok(Arc::clone(&token.login)),
            (Err(error), _) => return Err(error),
        };
        let expires_ms = token_expiry_ms(&text).ok_or_else(|| {
            NoToken::Refused(
                "the identity provider's token is not a JWT with an expiry time".to_owned(),
            )
        })?;
        let life = expires_ms.saturating_sub(now).max(0) as f64;
        let login = Arc::new(Login::bearer(text, self.extensions.clone()));
        let renewed_ms = now.saturating_add((life * USED) as i64);
        *newest = Some(Token { login: Arc::clone(&login), renewed_ms, expires_ms });
        Ok(login)
    }
}

impl Provider {
    fn new(
        url: &str,
        setting: &str,
        module: &LoginModule,
        get: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, SecurityError> {
        let target = Target::parse(url).ok_or_else(|| SecurityError::TokenUrl(url.to_owned()))?;
        let either = |own: &str, option: &'static str| {
            get(own).or_else(|| module.option(option).map(str::to_owned))
        };
        let needed = |own: &str, option: &'static str| {
            either(own, option).ok_or_else(|| SecurityError::Jaas {
                setting: setting.to_owned(),
                source: JaasError::NoOption(option),
            })
        };
        let id = needed("sasl.oauthbearer.client.credentials.client.id", "clientId")?;
        let secret = needed("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")?;
        let (mut id, mut secret) = (id.trim().to_owned(), secret.trim().to_owned());
        if get("sasl.oauthbearer.header.urlencode").is_some_and(|it| it.trim() == "true") {
            (id, secret) = (web::url::encode(&id), web::url::encode(&secret));
        }
        let scope = either("sasl.oauthbearer.scope", "scope");
        let millis = |name: &str| {
            let number = get(name).and_then(|text| text.trim().parse().ok());
            number.map(Duration::from_millis)
        };
        let limits =
            [millis("sasl.login.connect.timeout.ms"), millis("sasl.login.read.timeout.ms")];
        let limit: Duration = limits.into_iter().flatten().sum();
        let of_tls = |name: &str| module.option(name).map(str::to_owned);
        Ok(Self {
            credentials: ClientCredentials {
                target,
                client: Credentials { name: id, password: secret },
                in_header: true,
                scope: scope.map(|scope| scope.trim().to_owned()),
                property: ClientCredentials::PROPERTY.to_owned(),
            },
            tls: Connector::new(tls::Settings::new(of_tls)),
            limit: if limit.is_zero() { REQUEST_TIMEOUT } else { limit },
            backoff: millis("sasl.login.retry.backoff.ms").unwrap_or(Duration::from_millis(100)),
            backoff_max: millis("sasl.login.retry.backoff.max.ms")
                .unwrap_or(Duration::from_secs(10)),
        })
    }

    /// Requests a token, and retries while the error is retriable and
    /// `sasl.login.retry.backoff.max.ms` has not passed.
    async fn fetch(&self, env: &Env) -> Result<String, NoToken> {
        let end = env.now() + self.backoff_max;
        let mut backoff = Backoff::new(self.backoff.max(Duration::from_millis(1)), Duration::MAX);
        let mut connection = self.credentials.connection(env, &self.tls, self.limit);
        loop {
            let pause = backoff.next(env.random());
            match self.credentials.ask(&mut connection).await {
                Err(NoToken::Unreachable(_)) if env.now() + pause < end => {}
                other => return other,
            }
            env.sleep(pause).await;
        }
    }
}
