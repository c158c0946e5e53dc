//! Lets users of the brokers use what is served over HTTP, each with their own rights.

use std::sync::Arc;

use client::{LoginError, Users};
use web::{Answering, Body, BodyStream, Handler, Request, Response};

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
                Ok(handler) => {
                    let revoked = async move { users.revoked(&user.name, &user.password).await };
                    until_revoked(handler.answer(request), revoked, &realm).await
                }
                Err(LoginError::Refused) => Response::unauthorized(&realm),
                Err(error) => {
                    tracing::warn!("cannot authenticate a user: {error}");
                    Response::error(503, &error.to_string())
                }
            }
        })
    }
}

/// Ends a long poll with 401, and a streamed response early, when its user loses access.
async fn until_revoked(
    answering: Answering,
    revoked: impl Future<Output = ()> + Send + 'static,
    realm: &str,
) -> Response {
    let mut revoked = Box::pin(revoked);
    let mut response = tokio::select! {
        biased;
        () = &mut revoked => return Response::unauthorized(realm),
        response = answering => response,
    };
    if let Body::Stream(mut pieces) = response.body {
        let guarded = BodyStream::made_by(|sender| async move {
            let copying = async {
                while let Some(piece) = pieces.next().await
                    && sender.send(piece).await.is_ok()
                {}
            };
            tokio::select! {
                biased;
                () = revoked => {}
                () = copying => {}
            }
        });
        response.body = guarded.into();
    }
    response
}
