//! The common subset of RabbitMQ's management HTTP API.
//!
//! A request logs in like an AMQP connection and changes things through the same [`Client`], so it
//! has the same permissions. The topology comes from this node's copy, the depth of queues from their
//! leaders, and connections from the nodes that have them. Nothing is collected between requests.
//!
//! [`Client`]: crate::queues::Client

mod bindings;
mod caller;
mod clients;
mod definitions;
mod directory;
mod exchanges;
mod failure;
mod health;
mod hosts;
mod lists;
mod messages;
mod overview;
mod peers;
mod permissions;
mod policies;
mod queues;
mod rates;
mod routes;
mod users;
mod waiting;

use std::sync::Arc;

use bytes::Bytes;
use client_core::LoginError;
use serde_json::{Value as Json, json};
use tokio::sync::Semaphore;
use web::api::{CallError, Context, Found};
use web::url::{self, Query};
use web::{Answering, Handler, Request, Response};

pub(crate) use directory::{ChannelReport, ConsumerReport, Inquiry, Listing};
pub(crate) use peers::{PEER_HEADER, receive};

use crate::server::{Accounts, Frontend, Server};
use caller::Caller;
use failure::{Failure, Result};

const JSON: &str = "application/json";
const REALM: &str = "ottla";
/// The release of RabbitMQ whose API this is. Tools choose their requests by it.
const API_VERSION: &str = "4.2.5";
const REQUESTS_MAX: usize = 64;
/// The requests at a time whose body may be larger than [`SMALL_BODY_BYTES`].
const UPLOADS_MAX: usize = 8;
const SMALL_BODY_BYTES: usize = 64 << 10;

type Call = web::api::Call<Caller, Bytes>;

/// What a node keeps for the API.
pub(crate) struct State {
    directory: directory::Directory,
    questions: peers::OpenQuestions,
    rates: rates::Rates,
    waiting: waiting::Indexes,
    /// A permit for each request that is being worked on. Further ones wait.
    room: Arc<Semaphore>,
    /// The same for large bodies, from before they are read.
    uploads: Arc<Semaphore>,
}

impl Default for State {
    fn default() -> Self {
        let (directory, questions, rates, waiting) = Default::default();
        let [room, uploads] = [REQUESTS_MAX, UPLOADS_MAX].map(|it| Arc::new(Semaphore::new(it)));
        Self { directory, questions, rates, waiting, room, uploads }
    }
}

pub(crate) fn node_name(id: i32) -> String {
    format!("ottla@{id}")
}

fn ok(body: &Json) -> Result<Response> {
    Ok(Response::new(200, JSON, body.to_string()))
}

/// The response to a `PUT`.
fn saved(is_new: bool) -> Result<Response> {
    Ok(Response::new(if is_new { 201 } else { 204 }, "", Bytes::new()))
}

/// Adds the fields of one object to another.
fn merged(mut object: Json, more: Json) -> Json {
    if let (Some(object), Json::Object(more)) = (object.as_object_mut(), more) {
        object.extend(more);
    }
    object
}

/// Returns the request's JSON object, with the names that its path has.
fn body_with(call: &Call, names: Json) -> Result<Json> {
    let body = if call.body.is_empty() { json!({}) } else { Json::Object(call.json()?) };
    Ok(merged(body, names))
}

/// Serves the API of the server that its function returns.
pub struct Management<F>(pub F);

impl<F: Fn() -> Server + Send + Sync + 'static> Handler for Management<F> {
    fn answer(&self, request: Request) -> Answering {
        let Server(frontend) = self.0();
        Box::pin(async move {
            let caller = match Box::pin(log_in(&frontend, request.authorization())).await {
                Ok(caller) => caller,
                Err(failure) => return failure.challenge(),
            };
            let user = caller.has_login.then(|| caller.user.clone());
            let mut response =
                serve(&frontend, caller, request).await.unwrap_or_else(Response::from);
            user.inspect(|user| response.set_user(user));
            response
        })
    }
}

async fn log_in(frontend: &Frontend, login: Option<web::Authorization>) -> Result<Caller> {
    let credentials = login.as_ref().and_then(|it| it.password());
    let given = credentials.map(|it| it.name.clone());
    let refused = || Failure::denied("Login failed");
    let (proven, account) = match &frontend.accounts {
        Accounts::Open(_) if credentials.is_some_and(|it| !frontend.node.config.accepts(it)) => {
            return Err(refused());
        }
        Accounts::Open(account) => ("guest".to_owned(), Arc::clone(account)),
        Accounts::Users(users) => {
            users.log_in(&login.ok_or_else(refused)?).await.map_err(|error| match error {
                LoginError::Refused => refused(),
                LoginError::Brokers(_) => Failure::unavailable(error),
                _ => Failure::denied(error),
            })?
        }
    };
    let has_login = matches!(frontend.accounts, Accounts::Users(_));
    Ok(Caller {
        node: Arc::clone(&frontend.node),
        account,
        user: given.unwrap_or(proven),
        has_login,
    })
}

async fn serve(frontend: &Frontend, context: Caller, request: Request) -> Result<Response> {
    let decoded = url::segments(&request.path).zip(Query::read(&request.query));
    let (path, mut query) =
        decoded.ok_or_else(|| Failure::invalid("the URL is not valid UTF-8"))?;
    if path == ["api", "openapi.json"] {
        return Ok(Response::new(200, JSON, routes::description()));
    }
    let (route, arguments) = match web::api::find(routes::ROUTES, &request.method, &path) {
        Found::Route(route, arguments) => (route, arguments),
        Found::OtherMethods(others) => return Err(Failure::wrong_method(&others)),
        Found::Nothing => return Err(Failure::unknown_path(request.method.as_str(), path.get(1))),
    };
    request.header("x-reason").inspect(|reason| query.set("reason", (*reason).to_owned()));
    let length = request.header("content-length").and_then(|it| it.parse::<usize>().ok());
    let (upload, bytes_max) =
        if route.about.takes.is_some() && length.is_none_or(|it| it > SMALL_BODY_BYTES) {
            (
                Arc::clone(&frontend.node.management.uploads).acquire_owned().await.ok(),
                Caller::BODY_BYTES_MAX,
            )
        } else {
            (None, SMALL_BODY_BYTES)
        };
    let body = request.body.read(bytes_max).await.map_err(CallError::Body)?;
    let (node, call) = (&frontend.node, Call { context, arguments, query, body });
    frontend.await_start().await?;
    node.check_active()?;
    let permit = Arc::clone(&node.management.room).acquire_owned().await;
    // A task of its own finishes a change, or requeues what it holds, even if the client hangs up.
    let work = web::audit::inherit(async move {
        let _permits = (permit, upload);
        routes::audit(route, &call.arguments);
        let answered = async {
            call.node.catalog.sync().await?;
            if routes::changes_access(route) {
                users::check_own_identity(&call).await?;
            }
            (route.action)(call).await
        };
        answered.await.unwrap_or_else(Response::from)
    });
    node.env.spawn("amqp management", Box::pin(work)).await.map_err(Failure::unavailable)
}
