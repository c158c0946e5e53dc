//! The JWKS of an identity provider, refreshed periodically (`sasl.oauthbearer.jwks.endpoint.*`).

use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use env::{Backoff, Env, Files, Instant};
use security::TokenKeys;
use tls::Connector;
use tokio::sync::Notify;
use web::client::{Client, ClientRequest, Target};
use web::{HeaderMap, Method};

/// The minimum interval between refreshes that an unknown key ID triggers.
const EARLY_PAUSE: Duration = Duration::from_secs(10);
/// The timeout of a JWKS request.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// A larger JWKS is rejected.
const BYTES_MAX: usize = 1 << 20;

/// The location and refresh schedule of a JWKS.
#[derive(Debug)]
pub(crate) struct KeySettings {
    pub(crate) location: Location,
    /// `refresh.ms`
    pub(crate) refresh: Duration,
    /// `retry.backoff.ms`, which doubles up to `retry.backoff.max.ms`.
    pub(crate) backoff: Duration,
    pub(crate) backoff_max: Duration,
    /// For `https`.
    pub(crate) tls: Connector,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    File(String),
    Server(Target),
}

impl Location {
    /// Parses a `file`, `http` or `https` URL.
    pub(crate) fn parse(url: &str) -> Option<Self> {
        match url.trim().strip_prefix("file:") {
            Some(path) => {
                let path = path.strip_prefix("//").unwrap_or(path);
                let path = path.strip_prefix("localhost").unwrap_or(path);
                web::url::decode(path)
                    .filter(|path| path.starts_with('/'))
                    .map(|path| Self::File(path.into_owned()))
            }
            None => Target::parse(url).map(Self::Server),
        }
    }
}

/// The latest keys. Dropping the source stops the refresh task.
pub(crate) struct KeySource {
    keys: ArcSwap<TokenKeys>,
    early: Arc<Notify>,
}

impl KeySource {
    /// Starts the refresh task. No token is accepted until the first keys are loaded.
    pub(crate) fn start(env: &Env, settings: KeySettings) -> Arc<Self> {
        let source = Arc::new(Self { keys: ArcSwap::default(), early: Arc::default() });
        if let Location::File(path) = &settings.location {
            match read(env.files(), path) {
                Ok(keys) => source.keys.store(Arc::new(keys)),
                Err(error) => tracing::error!("OAUTHBEARER authentication is unavailable: {error}"),
            }
        }
        let (own, early) = (env.clone(), Arc::clone(&source.early));
        let fetching = keep_fetching(own, settings, Arc::downgrade(&source), early);
        drop(env.spawn("token keys", fetching));
        source
    }

    pub(crate) fn keys(&self) -> Arc<TokenKeys> {
        self.keys.load_full()
    }

    /// Requests an early refresh, because a token has an unknown key ID.
    pub(crate) fn fetch_early(&self) {
        self.early.notify_one();
    }
}

async fn keep_fetching(
    env: Env,
    settings: KeySettings,
    source: Weak<KeySource>,
    early: Arc<Notify>,
) {
    let mut backoff = Backoff::new(settings.backoff, settings.backoff_max);
    let mut fetched: Option<Instant> = None;
    loop {
        let result = fetch(&env, &settings).await;
        let Some(source) = source.upgrade() else { return };
        let pause = match result {
            Ok(keys) => {
                if fetched.replace(env.now()).is_none() {
                    tracing::info!("loaded the identity provider's JWKS");
                }
                source.keys.store(Arc::new(keys));
                backoff.reset();
                settings.refresh
            }
            Err(error) => {
                let effect = if fetched.is_some() {
                    "keeping the previous keys"
                } else {
                    "no keys are available to validate tokens"
                };
                tracing::warn!("cannot refresh the JWKS, {effect}: {error}");
                backoff.next(env.random())
            }
        };
        drop(source);
        let wanted = async {
            env.sleep(EARLY_PAUSE).await;
            early.notified().await;
        };
        tokio::select! {
            biased;
            () = env.sleep(pause) => {}
            () = wanted => {}
        }
    }
}

async fn fetch(env: &Env, settings: &KeySettings) -> Result<TokenKeys, String> {
    let target = match &settings.location {
        Location::File(path) => return read(env.files(), path),
        Location::Server(target) => target,
    };
    let question = ClientRequest {
        method: Method::GET,
        target: target.path.clone(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
    };
    let tls = target.is_tls.then(|| settings.tls.clone());
    let mut client = Client::new(env.clone(), &target.host, target.port, tls, ANSWER_MAX);
    let reply = client.send(&question).await.map_err(|error| error.to_string())?;
    match reply.status {
        200 => parse(&reply.body),
        status => Err(format!("the JWKS endpoint returned HTTP status {status}")),
    }
    .map_err(|error| format!("{}:{}{}: {error}", target.host, target.port, target.path))
}

fn read(files: &Files, path: &str) -> Result<TokenKeys, String> {
    let content = files.read(path).map_err(|error| error.to_string());
    content.and_then(|content| parse(&content)).map_err(|error| format!("{path}: {error}"))
}

fn parse(content: &[u8]) -> Result<TokenKeys, String> {
    if content.len() > BYTES_MAX {
        return Err(format!("the JWKS exceeds the limit of {BYTES_MAX} bytes"));
    }
    TokenKeys::parse(content).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_from_files_and_servers() {
        let file = |path: &str| Some(Location::File(path.to_owned()));
        assert_eq!(Location::parse("file:///etc/my%20keys.json"), file("/etc/my keys.json"));
        assert_eq!(Location::parse("file:/etc/keys"), file("/etc/keys"));
        assert!(matches!(Location::parse("https://a/keys"), Some(Location::Server(_))));
        for none in ["file://other/etc/keys", "keys.json", "ftp://a/keys", ""] {
            assert_eq!(Location::parse(none), None, "{none}");
        }
    }
}
