//! The HTTP interface: from requests to what they ask for, and back.

mod access;
mod answers;
mod call;
mod compatibility;
mod contexts;
mod routes;
mod schemas;
mod server;
mod settings;
mod subjects;
mod versions;

use std::sync::Arc;

use web::api::{Found, describe, find};
use web::client::Question;
use web::header::{HeaderName, HeaderValue};
use web::url::{self, Query};
use web::{HeaderMap, Method, Request, Response, header};

use crate::error::Error;
use crate::exporters::{self, Deed};
use crate::registry::Registry;
use crate::settings::Settings;
use crate::state::State;
use crate::stored::{Record, to_string};
pub(crate) use call::Call;
use call::{Context, follow_alias};
use routes::ROUTES;

/// What answers are; requests may also say `application/json`.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A longer request is refused. A record of the topic is 1 MiB unless a setting says more.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Parts of Confluent's interface that are not here.
const NOT_BUILT: [&str; 3] = ["associations", "catalog", "dek-registry"];

type Look = fn(&State, &Settings, &Call) -> Result<Response, Error>;
type Change = fn(&State, &Settings, &Call) -> Result<(Vec<Record>, Response), Error>;

/// What is done for a request.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// Something that is the same for all.
    Say(fn() -> Response),
    /// Looks at the state for a moment.
    Look(Look),
    /// Reads schemas, which may take long.
    Study(Look),
    Change(Change),
    Exporter(Deed),
    /// Tells which cluster this is.
    ClusterId,
}

pub(crate) async fn answer(registry: &Registry, request: Request) -> Result<Response, Error> {
    let cannot_decode = || Error::BadRequest("the address has signs that are no UTF-8".to_owned());
    let path = url::segments(&request.path).ok_or_else(cannot_decode)?;
    let mut query = Query::read(&request.query).ok_or_else(cannot_decode)?;
    let path = contexts::rewrite(path, &mut query)?;
    if path == ["openapi.json"] {
        let text = describe("Schema Registry", MEDIA_TYPE, ROUTES, routes::schemas());
        return Ok(Response::new(200, "application/json", text));
    }
    let (action, arguments) = match find(ROUTES, &request.method, &path) {
        Found::Route(route, arguments) => (route.action, arguments),
        Found::OtherMethods(methods) => return Ok(wrong_method(&methods)),
        Found::Nothing => return Err(unknown(&path)),
    };
    let writes = matches!(action, Action::Change(_) | Action::Exporter(_));
    let head = writes.then(|| Head::of(&request));
    let method = request.method.clone();
    let tells_all = request.header("confluent-accept-unknown-properties") == Some("true");
    let body = match action {
        Action::Study(_) | Action::Change(_) | Action::Exporter(_) => {
            match request.body.read(BODY_BYTES_MAX).await {
                Ok(body) => body,
                Err(error) => {
                    return Ok(Response::error(u32::from(error.status()), &error.to_string()));
                }
            }
        }
        _ => bytes::Bytes::new(),
    };
    let mut call = Call { context: Context { tells_all, visible: None }, arguments, query, body };
    if let Action::Say(say) = action {
        return Ok(say());
    }
    if matches!(action, Action::ClusterId) {
        return server::cluster_id(registry).await;
    }
    let settings = Arc::clone(registry.settings());
    let store = registry.store().await?;
    follow_alias(&mut call, &store.state(), &path);
    if let Some(rights) = registry.rights() {
        access::check(rights, store, &method, &path, &mut call).await?;
    }
    if let Some(head) = head
        && let Some(answer) = forward(registry, &head, &call.body).await?
    {
        return Ok(answer);
    }
    match action {
        Action::Look(look) => look(&store.state(), &settings, &call),
        Action::Study(look) => store.look(move |state| look(state, &settings, &call)).await,
        Action::Change(change) => {
            let registry = registry.clone();
            let env = registry.cluster().env().clone();
            // A change is carried through even if nobody waits for the answer any more.
            let task = env.spawn("change schemas", async move {
                let store = registry.store().await?;
                let may_write = || registry.term();
                store.change(may_write, move |state| change(state, &settings, &call)).await
            });
            task.await.unwrap_or_else(|error| Err(Error::TimedOut(error.to_string())))
        }
        Action::Exporter(deed) => exporters::answer(registry, deed, &call).await,
        Action::Say(_) | Action::ClusterId => Err(Error::NoSuchPath),
    }
}

fn unknown(path: &[String]) -> Error {
    match path.first() {
        Some(first) if NOT_BUILT.contains(&first.as_str()) => Error::NotBuilt(first.clone()),
        _ => Error::NoSuchPath,
    }
}

/// What of a request goes on to the registry that writes.
struct Head {
    method: Method,
    target: String,
    headers: HeaderMap,
}

/// Marks a request that comes from another registry, which is not sent on again.
const FORWARDED: HeaderName = HeaderName::from_static("x-forward");

impl Head {
    fn of(request: &Request) -> Self {
        let mut target = request.path.clone();
        if !request.query.is_empty() {
            target += "?";
            target += &request.query;
        }
        let known = HeaderName::from_static("confluent-accept-unknown-properties");
        let names = [header::CONTENT_TYPE, header::ACCEPT, header::AUTHORIZATION, known, FORWARDED];
        let headers = names.into_iter().filter_map(|name| {
            let value = request.headers.get(&name)?.clone();
            Some((name, value))
        });
        Self { method: request.method.clone(), target, headers: headers.collect() }
    }
}

/// Lets the registry that writes answer, unless it is this one.
async fn forward(
    registry: &Registry,
    head: &Head,
    body: &bytes::Bytes,
) -> Result<Option<Response>, Error> {
    while let Some(leader) = registry.leader_elsewhere().await? {
        if head.headers.contains_key(&FORWARDED) {
            return Err(Error::UnknownLeader);
        }
        let mut headers = head.headers.clone();
        headers.insert(FORWARDED, HeaderValue::from_static("true"));
        let (method, target) = (head.method.clone(), head.target.clone());
        let question = Question { method, target, headers, body: body.clone() };
        let env = registry.cluster().env();
        let settings = registry.settings();
        let tls = match (&*leader.identity.scheme, &settings.tls) {
            ("http", _) => None,
            (_, Some(tls)) => Some(&**tls),
            (_, None) => {
                let url = leader.identity.url();
                return Err(Error::Forwarding(format!(
                    "{url} needs TLS, which is not set up here"
                )));
            }
        };
        let limit = settings.write_timeout.saturating_mul(2);
        let address = (&*leader.identity.host, leader.identity.port);
        match web::client::ask_over(env, tls, address, question, limit).await {
            Ok(reply) => return Ok(Some(Response::new(reply.status, MEDIA_TYPE, reply.body))),
            // It was not asked if nothing listens there, so another one can be.
            Err(_) if registry.replace_if_gone(&leader).await => {}
            Err(error) => return Err(Error::Forwarding(error)),
        }
    }
    Ok(None)
}

fn wrong_method(methods: &[&str]) -> Response {
    let mut response = Response::error(405, "HTTP 405 Method Not Allowed");
    if let Ok(methods) = methods.join(", ").parse() {
        response.headers.insert(header::ALLOW, methods);
    }
    response
}

/// An answer as JSON.
pub(crate) fn json(value: &impl serde::Serialize) -> Response {
    Response::new(200, MEDIA_TYPE, to_string(value))
}
