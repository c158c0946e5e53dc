//! Lets users of the brokers use what is served over HTTP, each with their own permissions.

use std::sync::Arc;

use client_core::{LoginError, Users};
use web::{Answering, Body, Handler, Request, Response};

/// Asks for a password or a token, and lets the user's own handler answer.
pub struct LoggedIn<H> {
    users: Arc<Users<H>>,
    realm: Arc<str>,
}

impl<H: Handler + Clone> LoggedIn<H> {
    pub fn new(users: Users<H>, realm: &str) -> Self {
        Self { users: Arc::new(users), realm: Arc::from(realm) }
    }
}

impl<H: Handler + Clone> Handler for LoggedIn<H> {
    fn answer(&self, request: Request) -> Answering {
        let (users, realm) = (Arc::clone(&self.users), Arc::clone(&self.realm));
        Box::pin(async move {
            let takes_tokens = users.takes_tokens();
            let challenge = || {
                if takes_tokens {
                    Response::unauthorized(&realm).or_bearer()
                } else {
                    Response::unauthorized(&realm)
                }
            };
            let Some(login) = request.authorization() else { return challenge() };
            match users.log_in(&login).await {
                Ok((name, handler)) => {
                    let watched = (Arc::clone(&users), login.clone());
                    let revoked = async move { watched.0.revoked(&watched.1).await };
                    let answered = until_revoked(handler.answer(request), revoked).await;
                    let mut response = answered.unwrap_or_else(challenge);
                    // The brokers close a deleted user's connections while its login is still cached.
                    if response.status >= 500 && users.is_rejected(&login).await {
                        response = challenge();
                    }
                    response.set_user(&name);
                    response
                }
                Err(LoginError::Refused) => challenge(),
                Err(error @ (LoginError::Tenant(_) | LoginError::Address(_))) => {
                    Response::error(403, &error.to_string())
                }
                Err(error) => {
                    tracing::warn!("cannot authenticate a user: {error}");
                    Response::error(503, &error.to_string())
                }
            }
        })
    }
}

/// Ends a long poll without a response, and aborts a streamed response, when its user loses access.
async fn until_revoked(
    answering: Answering,
    revoked: impl Future<Output = ()> + Send + 'static,
) -> Option<Response> {
    let mut revoked = Box::pin(revoked);
    let mut response = tokio::select! {
        biased;
        () = &mut revoked => return None,
        response = answering => response,
    };
    if let Body::Stream(pieces) = &mut response.body {
        pieces.abort_on(revoked);
    }
    Some(response)
}
