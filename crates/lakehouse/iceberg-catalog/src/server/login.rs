//! Authenticates readers at the brokers, and issues OAuth 2 tokens.

use client_core::{Cluster, Users};
use serde_json::json;
use web::url::Query;
use web::{Authorization, BearerToken, Credentials, HeaderMap, Request, Response, VOUCHER};

use super::failure::{Failure, json_response};
use super::grant::{CATALOG, PREFIX};
use super::reader::Reader;
use super::{Context, State};

/// Long enough for a query, since not every reader renews the keys for a table's files.
const TOKEN_SECONDS: i64 = 12 * 3_600;
const FORM_BYTES_MAX: usize = 128 << 10;
const TOKEN_EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";

/// Whose permissions a request has.
pub enum Logins {
    /// Those of this client, whatever credentials the request has.
    Open(Cluster),
    Users(Box<Users<Cluster>>),
}

/// Checks a password, a token of this server, or one of an identity provider.
pub(super) async fn log_in(
    context: &Context<'_>,
    given: Option<Authorization>,
    headers: &HeaderMap,
) -> Result<Reader, Failure> {
    let users = match &context.state.logins {
        Logins::Open(cluster) => return Ok(Reader { cluster: cluster.clone(), login: None }),
        Logins::Users(users) => users,
    };
    let mut login = given.ok_or_else(|| {
        Failure::new(401, "authentication is required: set the credential USER:PASSWORD")
    })?;
    if let Some(token) = login.token().map(BearerToken::text).filter(|it| it.starts_with(PREFIX)) {
        let opened = open_token(context, &token, CATALOG).await?;
        login = opened.ok_or_else(|| Failure::new(401, "the token is invalid or has expired"))?.0;
    }
    if login.voucher().is_none() {
        login = login.vouched(headers.get(VOUCHER).cloned());
    }
    let (_, cluster) = users.log_in(&login).await?;
    Ok(Reader { cluster, login: Some(login) })
}

/// Returns the login and the secret access key of a token that is valid now.
pub(super) async fn open_token(
    context: &Context<'_>,
    token: &str,
    scope: &str,
) -> Result<Option<(Authorization, String)>, Failure> {
    Ok(context.state.keys.key().await?.and_then(|key| key.open(token, scope, context.now_ms)))
}

/// Returns a token and its secret access key. Clients need both even without authentication.
pub(super) async fn credentials(
    context: &Context<'_>,
    reader: &Reader,
    scope: &str,
) -> Result<(String, String), Failure> {
    let Some(login) = &reader.login else {
        return Ok(("anonymous".to_owned(), "anonymous".to_owned()));
    };
    let expires_ms = context.now_ms + TOKEN_SECONDS * 1_000;
    let State { keys, env, .. } = context.state;
    let sealed = keys.key_or_create(env).await?.seal(login, scope, expires_ms, env.random());
    sealed.ok_or_else(|| Failure::new(500, "cannot encrypt a token"))
}

pub(super) async fn issue_token(state: &State, request: Request) -> Result<Response, Failure> {
    let basic = request.credentials().map(Authorization::Basic);
    let body = request.body.read(FORM_BYTES_MAX).await;
    let body = body.map_err(|error| Failure::new(error.status(), &error.to_string()))?;
    let form = str::from_utf8(&body).ok().and_then(Query::read).unwrap_or_default();
    let in_form = match form.get("grant_type") {
        Some("client_credentials") => {
            form.get("client_id").zip(form.get("client_secret")).map(|(name, secret)| {
                Authorization::Basic(Credentials {
                    name: name.to_owned(),
                    password: secret.to_owned(),
                })
            })
        }
        // How Iceberg's Java client renews a token. If that has expired, it adds its password.
        Some(TOKEN_EXCHANGE) => {
            form.get("subject_token").and_then(BearerToken::new).map(Authorization::Bearer)
        }
        _ => return Err(Failure::new(400, "expected a form with grant_type=client_credentials")),
    };
    let context = state.context().await?;
    let reader = log_in(&context, basic.or(in_form), &request.headers).await?;
    let (token, _) = credentials(&context, &reader, CATALOG).await?;
    let body = json!({
        "access_token": token,
        "token_type": "bearer",
        "expires_in": TOKEN_SECONDS,
        "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
    });
    Ok(json_response(200, body.to_string()))
}
