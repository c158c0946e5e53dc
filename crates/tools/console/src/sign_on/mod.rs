//! Single sign-on with OpenID Connect: the authorization code flow with PKCE.
//!
//! Tokens stay in the node, and the browser gets a session cookie. A request with that cookie is
//! passed on with the user's access token, so the brokers decide who the user is and what it may do.

mod cookies;
mod provider;
mod sessions;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use env::Env;
use serde_json::json;
use web::client::Target;
use web::header::{self, HeaderValue};
use web::url::Query;
use web::{Answering, Authorization, BearerToken, Handler, HeaderMap, Method, Request, Response};

use crate::call::JSON;
use crate::console::is_here;
use crate::page;
use cookies::Cookies;
use provider::{Provider, ProviderError};
use sessions::{Session, Sessions};

const CALLBACK: &str = "/auth/callback";
const SIGNED_OUT: &str = "/auth/signed-out";
const SESSION: &str = "/api/session";
/// How long a user may take at the provider.
const ATTEMPT_MAX: Duration = Duration::from_mins(10);
/// After the sign-in, a longer address is not returned to: it has to fit into a cookie.
const ADDRESS_BYTES_MAX: usize = 1_024;

const SIGNED_OUT_PAGE: &str = "<!doctype html><html lang=\"en\"><title>Signed out</title>\
    <p>You are signed out of the console. <a href=\"../\">Sign in</a></p></html>";

/// The settings `console.oidc.*`. `Debug` would print the secret, so there is none.
#[derive(Clone)]
pub struct SignOnSettings {
    pub issuer: String,
    pub client_id: String,
    /// Empty for a public client.
    pub client_secret: String,
    pub redirect_url: String,
    pub scope: String,
    /// Further parameters of the authorization request, as a query string.
    pub parameters: String,
    pub session_max: Duration,
    pub tls: tls::Settings,
}

/// Signs browsers in, in front of a handler that takes bearer tokens.
#[derive(Clone)]
pub struct SignOn(Arc<Inner>);

struct Inner {
    env: Env,
    /// The console as browsers name it in `Origin`.
    origin: String,
    /// The path that a reverse proxy removes from requests, without a final slash.
    base: String,
    provider: Provider,
    cookies: Cookies,
    sessions: Sessions,
    console: Arc<dyn Handler>,
}

/// A sign-in that has begun. The browser keeps it, so strangers take no memory here.
struct Attempt {
    nonce: String,
    verifier: String,
    /// The path and query that the user asked for.
    address: String,
}

/// Reads a URL to which secrets are sent.
fn protected(url: &str) -> Result<Target, String> {
    let target = Target::parse(url).filter(|target| target.is_tls || is_here(&target.host));
    target.ok_or_else(|| format!("{url:?} is not an https URL, or an http URL of localhost"))
}

/// 256 random bits.
fn secret(env: &Env) -> String {
    let mut bytes = [0; 32];
    env.random().fill(&mut bytes);
    URL_SAFE_NO_PAD.encode(bytes)
}

fn redirect(to: &str) -> Response {
    let mut response = Response::empty();
    response.status = 303;
    response.headers.extend(HeaderValue::try_from(to).map(|to| (header::LOCATION, to)));
    response
}

/// The response that ends a request early.
type Refusal = Box<Response>;

fn failed(status: u16, why: impl std::fmt::Display) -> Refusal {
    Response::text(status, format!("Sign-in failed: {why}.\n\nOpen the console again to retry."))
        .into()
}

impl From<ProviderError> for Refusal {
    fn from(error: ProviderError) -> Self {
        tracing::warn!("single sign-on failed: {error}");
        failed(if matches!(error, ProviderError::Refused(_)) { 401 } else { 503 }, error)
    }
}

impl SignOn {
    /// # Errors
    /// A setting is missing or invalid.
    pub fn new(
        env: &Env,
        settings: SignOnSettings,
        console: Arc<dyn Handler>,
    ) -> Result<Self, String> {
        protected(&settings.issuer).map_err(|why| format!("console.oidc.issuer: {why}"))?;
        let own = protected(&settings.redirect_url);
        let own = own.map_err(|why| format!("console.oidc.redirect.url: {why}"))?;
        let Some(base) = own.path.strip_suffix(CALLBACK).filter(|it| !it.contains(['?', '#']))
        else {
            return Err(format!("the path of console.oidc.redirect.url must end with {CALLBACK}"));
        };
        if settings.client_id.is_empty() {
            return Err("console.oidc.issuer needs console.oidc.client.id".to_owned());
        }
        if !settings.scope.split_whitespace().any(|scope| scope == "openid") {
            return Err("console.oidc.scope must include openid".to_owned());
        }
        if !settings.parameters.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#') {
            return Err("console.oidc.authorization.parameters must be URL-encoded".to_owned());
        }
        let origin = settings.redirect_url.trim_end_matches(own.path.as_str()).to_ascii_lowercase();
        let origin = origin.trim_end_matches(if own.is_tls { ":443" } else { ":80" }).to_owned();
        Ok(Self(Arc::new(Inner {
            env: env.clone(),
            origin,
            base: base.to_owned(),
            cookies: Cookies::new(own.is_tls, base),
            sessions: Sessions::new(env, settings.session_max),
            provider: Provider::new(env, settings)?,
            console,
        })))
    }
}

impl Inner {
    async fn serve(&self, mut request: Request) -> Result<Response, Refusal> {
        match request.path.as_str() {
            CALLBACK => return self.finish(&request).await,
            SIGNED_OUT => {
                return Ok(Response::new(
                    200,
                    "text/html; charset=utf-8",
                    SIGNED_OUT_PAGE.to_owned(),
                ));
            }
            _ => {}
        }
        let id = self.cookies.session(&request).unwrap_or_default().to_owned();
        let Some(session) = self.sessions.find(&id) else { return self.begin(&request).await };
        // A cookie is also sent by the pages of sibling domains.
        let is_reading = matches!(request.method, Method::GET | Method::HEAD);
        if !is_reading && request.header("origin") != Some(&self.origin) {
            return Err(
                Response::error(403, &format!("changes must come from {}", self.origin)).into()
            );
        }
        if request.path == SESSION {
            return Ok(self.about(&id, &session, &request.method));
        }
        let token = match session.token(&self.env, &self.provider).await {
            Ok(token) => token,
            Err(ProviderError::Refused(_)) => {
                self.sessions.end(&id);
                return self.begin(&request).await;
            }
            Err(error) => return Err(Response::error(503, &error.to_string()).into()),
        };
        request.headers.remove(header::COOKIE);
        request.headers.insert(header::AUTHORIZATION, Authorization::Bearer(token).header());
        let mut response = self.console.answer(request).await;
        response.headers.remove(header::WWW_AUTHENTICATE);
        // With a user, the token has expired during the request, or another service has refused it.
        if response.status == 401 && response.user().is_none() {
            self.sessions.end(&id);
            return Err(not_signed_in());
        }
        Ok(response)
    }

    /// Says who is signed in, or signs out.
    fn about(&self, id: &str, session: &Session, method: &Method) -> Response {
        let mut response = Response::new(200, JSON, json!({"user": session.user}).to_string());
        if method == Method::DELETE {
            self.sessions.end(id);
            response = Response::empty();
            self.cookies.set_session(&mut response, "", Duration::ZERO);
        }
        response.set_user(&session.user);
        response
    }

    /// Sends a browser that opens a page to the provider.
    async fn begin(&self, request: &Request) -> Result<Response, Refusal> {
        let wants_page = request.header("accept").is_some_and(|it| it.contains("text/html"));
        if request.method != Method::GET || !wants_page {
            return Err(not_signed_in());
        }
        let address = match request.query.as_str() {
            "" => request.path.clone(),
            query => format!("{}?{query}", request.path),
        };
        let address = if address.len() > ADDRESS_BYTES_MAX { "/".to_owned() } else { address };
        let (state, nonce, verifier) = (secret(&self.env), secret(&self.env), secret(&self.env));
        let attempt = Attempt { nonce, verifier, address };
        let mut response = redirect(&self.provider.authorization_url(&state, &attempt).await?);
        self.cookies.set_attempt(&mut response, request, &state, Some(&attempt));
        Ok(response)
    }

    /// Takes the provider's answer, which only the browser that began the sign-in can bring.
    async fn finish(&self, request: &Request) -> Result<Response, Refusal> {
        let query = Query::read(&request.query).unwrap_or_default();
        let state = query.get("state").unwrap_or_default();
        let attempt = self.cookies.attempt(request, state);
        let attempt =
            attempt.ok_or_else(|| failed(401, "it has expired, or began in another browser"))?;
        let mut response = self.start_session(&query, &attempt).await.unwrap_or_else(|it| *it);
        self.cookies.set_attempt(&mut response, request, state, None);
        Ok(response)
    }

    async fn start_session(&self, query: &Query, attempt: &Attempt) -> Result<Response, Refusal> {
        let tokens = self.provider.redeem(query, attempt).await?;
        let user = self.user_of(tokens.access.clone()).await?;
        let id = self.sessions.start(&user, tokens);
        // With the origin in front, no address leads to another site.
        let mut response = redirect(&format!("{}{}{}", self.origin, self.base, attempt.address));
        self.cookies.set_session(&mut response, &id, self.sessions.age_max);
        response.set_user(&user);
        Ok(response)
    }

    /// Tries a token at the brokers. If they refused it later, the browser would go in circles.
    async fn user_of(&self, token: BearerToken) -> Result<String, Refusal> {
        let authorization = Authorization::Bearer(token).header();
        let request = Request {
            method: Method::GET,
            path: SESSION.to_owned(),
            query: String::new(),
            headers: HeaderMap::from_iter([(header::AUTHORIZATION, authorization)]),
            body: Bytes::new().into(),
        };
        let response = self.console.answer(request).await;
        response.user().ok_or_else(|| match response.status {
            401 => {
                failed(401, "the brokers reject the access token; check its issuer and audience")
            }
            403 => failed(403, "this user cannot use the console"),
            status => failed(status, "the brokers are unavailable"),
        })
    }
}

/// Without `Basic`, for which a browser would ask for a password.
fn not_signed_in() -> Refusal {
    Response::error(401, "Not signed in").or_bearer().into()
}

impl Handler for SignOn {
    fn answer(&self, request: Request) -> Answering {
        if request.headers.contains_key(header::AUTHORIZATION) {
            return self.0.console.answer(request);
        }
        let inner = Arc::clone(&self.0);
        Box::pin(async move {
            let mut response = inner.serve(request).await.unwrap_or_else(|refusal| *refusal);
            page::protect(&mut response);
            response
        })
    }
}
