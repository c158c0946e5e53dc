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
use super::{Context, State};
use crate::name::random_uuid;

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
        Holder::Local { user, .. } | Holder::Session { user: Some((user, _)), .. } => {
            act_as(context.state, users, (user.clone(), voucher)).await?
        }
        Holder::Session { user: None, .. } => {
            return Err(Failure::new(
                401,
                "the token is of another node, or from before a restart",
            ));
        }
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

/// Replaces a password by its local user, if the node can act as that, or else by a session.
async fn without_password(
    context: &Context<'_>,
    holder: &Holder,
    expires_ms: i64,
) -> Result<Holder, LoginError> {
    let State { logins, topics, sessions, env, .. } = context.state;
    let (Holder::Login(login), Logins::Users(users)) = (holder, logins) else {
        return Ok(holder.clone());
    };
    let Some(password) = login.password() else { return Ok(holder.clone()) };
    let mut directory_user = None;
    if users.can_act().await {
        let (_, cluster) = users.log_in(login).await?;
        let known = Admin::new(&cluster).whoami().await?.unwrap_or_default();
        let (source, user) =
            (Source::from_name(&known.source), Owner::new(&known.name, &known.identity));
        if source == Some(Source::Directory) {
            let user = Owner::new(&known.name, Source::Directory.name());
            directory_user = topics.verifier(&user).map(|verifier| (user, verifier));
        } else if source == Some(Source::Local)
            && let Some(verifier) = topics.verifier(&user)
        {
            // A cached login with the old password must not get a token for the new one.
            if users.is_rejected(login).await {
                return Err(LoginError::Refused);
            }
            users.log_in(login).await?;
            return Ok(Holder::Local { user, verifier });
        }
    }
    let id = sessions.lock().keep(password, random_uuid(env), context.now_ms, expires_ms);
    Ok(Holder::Session { id, user: directory_user, expires_ms })
}

/// Returns the holder and the secret access key of a token that is valid now.
pub(super) async fn open_token(
    context: &Context<'_>,
    token: &str,
    scope: &str,
) -> Result<Option<(Holder, String)>, Failure> {
    let State { keys, topics, sessions, .. } = context.state;
    let key = keys.key().await?;
    let opened =
        key.and_then(|key| key.open(token, scope, context.now_ms, &|user| topics.verifier(user)));
    let Some((holder, secret)) = opened else { return Ok(None) };
    let kept = match &holder {
        Holder::Session { id, .. } => sessions.lock().login(id),
        _ => None,
    };
    Ok(Some((kept.map_or(holder, |login| Holder::Login(Authorization::Basic(login))), secret)))
}

/// When a reader's new token expires. Only a node that has checked the password extends its access.
fn expiry_ms(context: &Context<'_>, reader: &Reader) -> i64 {
    match &reader.login {
        Some(Holder::Session { expires_ms, .. }) => *expires_ms,
        _ => context.now_ms + TOKEN_SECONDS * 1_000,
    }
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
    let expires_ms = expiry_ms(context, reader);
    let State { keys, env, .. } = context.state;
    let holder = Box::pin(without_password(context, login, expires_ms)).await?;
    let sealed = keys.key_or_create(env).await?.seal(&holder, scope, expires_ms, env.random());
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
    let seconds = ((expiry_ms(&context, &reader) - context.now_ms) / 1_000).max(1);
    let body = json!({
        "access_token": token,
        "token_type": "bearer",
        "expires_in": seconds,
        "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
    });
    Ok(json_response(200, body.to_string()))
}
