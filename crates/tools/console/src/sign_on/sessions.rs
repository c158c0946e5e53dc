//! The users who are signed in, in the memory of one node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::{Mutex, MutexGuard};
use web::BearerToken;

use super::provider::{Provider, ProviderError, Tokens};
use super::secret;

/// Beyond these numbers, the oldest session ends.
const SESSIONS_MAX: usize = 10_000;
const SESSIONS_OF_USER_MAX: usize = 16;
/// While the provider is unreachable, a token that is still valid is used without asking this long.
const RETRY_DELAY_MS: i64 = 10_000;

pub(super) struct Sessions {
    env: Env,
    pub(super) age_max: Duration,
    /// By their ids. The map's hash has a secret, so its time tells nothing of them.
    known: Mutex<HashMap<String, Arc<Session>>>,
}

pub(super) struct Session {
    pub(super) user: String,
    began: Instant,
    /// Locked during a refresh, since a refresh token may work only once.
    tokens: tokio::sync::Mutex<Tokens>,
}

impl Sessions {
    pub(super) fn new(env: &Env, age_max: Duration) -> Self {
        Self { env: env.clone(), age_max, known: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<Session>>> {
        self.known.lock()
    }

    fn is_valid(&self, session: &Session) -> bool {
        self.env.now().saturating_duration_since(session.began) < self.age_max
    }

    /// Returns the id of a new session.
    pub(super) fn start(&self, user: &str, tokens: Tokens) -> String {
        let mut known = self.lock();
        known.retain(|_, session| self.is_valid(session));
        let has_many = known.values().filter(|it| it.user == user).count() >= SESSIONS_OF_USER_MAX;
        if has_many || known.len() >= SESSIONS_MAX {
            let candidates = known.iter().filter(|(_, it)| !has_many || it.user == user);
            let oldest =
                candidates.min_by_key(|(id, it)| (it.began, *id)).map(|(id, _)| id.clone());
            known.remove(&oldest.unwrap_or_default());
        }
        let session =
            Session { user: user.to_owned(), began: self.env.now(), tokens: tokens.into() };
        let id = secret(&self.env);
        known.insert(id.clone(), Arc::new(session));
        id
    }

    pub(super) fn find(&self, id: &str) -> Option<Arc<Session>> {
        self.lock().get(id).filter(|session| self.is_valid(session)).cloned()
    }

    pub(super) fn end(&self, id: &str) {
        self.lock().remove(id);
    }
}

impl Session {
    /// An access token that has not expired.
    ///
    /// # Errors
    /// [`ProviderError::Refused`] if the session is over.
    pub(super) async fn token(
        self: &Arc<Self>,
        env: &Env,
        provider: &Provider,
    ) -> Result<BearerToken, ProviderError> {
        {
            let tokens = self.tokens.lock().await;
            if env.clock().wall_ms() < tokens.refresh_ms {
                return Ok(tokens.access.clone());
            }
        }
        // In a task, so that a browser which leaves the page does not lose the new refresh token.
        let (session, provider, own) = (Arc::clone(self), provider.clone(), env.clone());
        let refreshing =
            env.spawn("token refresh", async move { session.refresh(&own, &provider).await });
        refreshing.await.map_err(|error| ProviderError::Unavailable(error.to_string()))?
    }

    async fn refresh(&self, env: &Env, provider: &Provider) -> Result<BearerToken, ProviderError> {
        let mut tokens = self.tokens.lock().await;
        if env.clock().wall_ms() >= tokens.refresh_ms {
            match provider.refresh(&tokens).await {
                Ok(newer) => *tokens = newer,
                Err(ProviderError::Unavailable(why))
                    if env.clock().wall_ms() < tokens.expires_ms =>
                {
                    tracing::warn!("cannot refresh a token yet: {why}");
                    tokens.refresh_ms =
                        tokens.expires_ms.min(env.clock().wall_ms() + RETRY_DELAY_MS);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(tokens.access.clone())
    }
}
