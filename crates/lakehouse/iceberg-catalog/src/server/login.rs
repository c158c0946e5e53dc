//! Authenticates readers at the brokers, and issues OAuth 2 tokens.

use std::collections::HashMap;
use std::time::Duration;

use client_core::{Admin, Cluster, LoginError, Users};
use env::Instant;
use parking_lot::Mutex;
use security::{Owner, Source};
use serde_json::json;
use web::header::HeaderValue;
use web::url::Query;
use web::{Authorization, BearerToken, Credentials, HeaderMap, Request, Response, VOUCHER};

use super::failure::{Failure, json_response};
use super::grant::{CATALOG, Holder, PREFIX};
use super::reader::Reader;
use super::{Context, State, sessions};

/// Long enough for a query, since not every reader renews the keys for a table's files.
const TOKEN_SECONDS: i64 = 12 * 3_600;
const FORM_BYTES_MAX: usize = 128 << 10;
const TOKEN_EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";
/// After this time the brokers check again that a token's user may log in.
const CLIENT_AGE_MAX: Duration = Duration::from_secs(5);
const CLIENTS_MAX: usize = 1_024;

/// A user, and the voucher for its address.
type ClientKey = (Owner, Option<HeaderValue>);
/// The clients that act as the holders of tokens, and when each expires.
pub(super) type Acting = Mutex<HashMap<ClientKey, (Cluster, Instant)>>;

/// Whose permissions a request has.
pub enum Logins {
    /// Those of this client, whatever credentials the request has.
    Open(Cluster),
    Users(Box<Users<Cluster>>),
}

/// Checks a password, a token of this server, or one of an identity provider.
pub(super) async fn log_in(
    context: &Context<'_>,
    given: Option<Holder>,
    headers: &HeaderMap,
) -> Result<Reader, Failure> {
    let users = match &context.state.logins {
        Logins::Open(cluster) => return Ok(Reader { cluster: cluster.clone(), login: None }),
        Logins::Users(users) => users,
    };
    let mut holder = given.ok_or_else(|| {
        Failure::new(401, "authentication is required: set the credential USER:PASSWORD")
    })?;
    if let Holder::Login(login) = &holder
        && let Some(token) =
            login.token().map(BearerToken::text).filter(|it| it.starts_with(PREFIX))
    {
        let opened = open_token(context, &token, CATALOG).await?;
        holder = opened.ok_or_else(|| Failure::new(401, "the token is invalid or has expired"))?.0;
    }
    let voucher = headers.get(VOUCHER).cloned();
    let cluster = match &mut holder {
        Holder::Local { user, .. } => act_as(context.state, users, (user.clone(), voucher)).await?,
        Holder::Session(_) => return Err(Failure::new(401, "the token's session has ended")),
        Holder::Login(login) => {
            if login.voucher().is_none() {
                *login = login.clone().vouched(voucher);
            }
            users.log_in(login).await?.1
        }
    };
    Ok(Reader { cluster, login: Some(holder) })
}

async fn act_as(state: &State, users: &Users<Cluster>, key: ClientKey) -> Result<Cluster, Failure> {
    let now = state.env.now();
    let known = state.acting.lock().get(&key).cloned();
    if let Some((cluster, _)) = known.filter(|it| now < it.1) {
        return Ok(cluster);
    }
    let cluster = Box::pin(users.act_as(&key.0, key.1.as_ref())).await?;
    state.acting.lock().retain(|_, client| now < client.1);
    if state.acting.lock().len() < CLIENTS_MAX {
        state.acting.lock().insert(key, (cluster.clone(), now + CLIENT_AGE_MAX));
    }
    Ok(cluster)
}

/// Replaces the password of a local user by the user itself, if the node can act as that.
async fn without_password(state: &State, holder: &Holder) -> Result<Holder, LoginError> {
    if let (Holder::Login(login), Logins::Users(users)) = (holder, &state.logins)
        && login.password().is_some()
        && users.can_act().await
    {
        let (name, cluster) = users.log_in(login).await?;
        let known = Admin::new(&cluster).whoami().await?;
        let local = known.filter(|it| Source::from_name(&it.source) == Some(Source::Local));
        if let Some((local, verifier)) = local.zip(state.topics.verifier(&name)) {
            // A cached login with the old password must not get a token for the new one.
            if users.is_rejected(login).await {
                return Err(LoginError::Refused);
            }
            users.log_in(login).await?;
            return Ok(Holder::Local { user: Owner::new(&name, &local.identity), verifier });
        }
    }
    Ok(holder.clone())
}

/// Returns the holder and the secret access key of a token that is valid now.
pub(super) async fn open_token(
    context: &Context<'_>,
    token: &str,
    scope: &str,
) -> Result<Option<(Holder, String)>, Failure> {
    let State { keys, topics, .. } = context.state;
    let (stored, now_ms) = (keys.read().await?, context.now_ms);
    Ok(match stored.key.and_then(|key| key.open(token, scope, now_ms, &|it| topics.verifier(it))) {
        Some((Holder::Session(session), secret)) => {
            let node_secret = topics.node_secret().unwrap_or_default();
            stored.sessions.open(&session, &node_secret, now_ms).map(|login| (login, secret))
        }
        opened => opened,
    })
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
    let mut holder = Box::pin(without_password(context.state, login)).await?;
    let key = keys.key_or_create(env).await?;
    if let Holder::Login(login) = &holder
        && let Some(password) = login.password()
    {
        let session = Box::pin(sessions::start(context, password, expires_ms)).await?;
        holder = Holder::Session(session);
    }
    let sealed = key.seal(&holder, scope, expires_ms, env.random());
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
    let reader = log_in(&context, basic.or(in_form).map(Holder::Login), &request.headers).await?;
    let (token, _) = credentials(&context, &reader, CATALOG).await?;
    let body = json!({
        "access_token": token,
        "token_type": "bearer",
        "expires_in": TOKEN_SECONDS,
        "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
    });
    Ok(json_response(200, body.to_string()))
}
