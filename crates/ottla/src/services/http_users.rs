//! Lets users of the brokers use what is served over HTTP, each with their own rights.

use std::sync::Arc;

use client::{LoginError, Users};
use web::{Answering, Handler, Request, Response};

/// Asks for a name and a password, and lets the user's own handler answer.
pub(crate) struct LoggedIn<H> {
    users: Arc<Users<H>>,
    realm: Arc<str>,
}

impl<H: Handler + Clone> LoggedIn<H> {
    pub(crate) fn new(users: Users<H>, realm: &str) -> Self {
        Self { users: Arc::new(users), realm: Arc::from(realm) }
    }
}

impl<H: Handler + Clone> Handler for LoggedIn<H> {
    fn answer(&self, request: Request) -> Answering {
        let (users, realm) = (Arc::clone(&self.users), Arc::clone(&self.realm));
        Box::pin(async move {
            let Some(user) = request.credentials() else { return Response::unauthorized(&realm) };
            match users.log_in(&user.name, &user.password).await {
                Ok(handler) => handler.answer(request).await,
                Err(LoginError::Refused) => Response::unauthorized(&realm),
                Err(error) => {
                    tracing::warn!("a user cannot log in: {error}");
                    Response::error(503, &error.to_string())
                }
            }
        })
    }
}
