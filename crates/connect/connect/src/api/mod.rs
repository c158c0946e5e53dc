//! The REST interface of Kafka Connect.

mod answers;
pub(crate) mod audit;
mod call;
mod caller;
mod connectors;
mod copies;
mod loggers;
mod plugins;
mod reread;
mod routes;
mod schemas;
mod verification;
mod warnings;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use call::{Call, Context};
use web::api::{Found, describe, find};
use web::url::{self, Query};
use web::{Answering, Handler, HeaderMap, Method, Request, Response};

use crate::error::ApiError;
use crate::group::{ALGORITHM_HEADER, Peer, SIGNATURE_HEADER};
use crate::herder::Herder;
pub use caller::Caller;
pub(crate) use caller::{ALL, denied, implied_operations, operation, owner_of};

pub(crate) const JSON: &str = "application/json";
/// A longer request is refused.
pub(crate) const BODY_BYTES_MAX: usize = 4 << 20;
/// How long a change waits for a group that is about to agree on its leader.
const JOIN_MAX: Duration = Duration::from_secs(60);

/// Answers requests about connectors.
#[derive(Clone)]
pub struct Api(Arc<Herder>, Option<Caller>);

impl Api {
    pub fn new(herder: &Herder) -> Self {
        Api(Arc::new(herder.clone()), None)
    }

    /// The same for a user who has logged in. Without one, a tenant's worker must only be given
    /// the requests that workers sign.
    #[must_use]
    pub fn for_caller(&self, caller: Option<Caller>) -> Self {
        Api(Arc::clone(&self.0), caller)
    }

    async fn serve(self, request: Request) -> Result<Response, ApiError> {
        let cannot_decode = || ApiError::bad("the URL is not valid UTF-8");
        let path = url::segments(&request.path).ok_or_else(cannot_decode)?;
        let query = Query::read(&request.query).ok_or_else(cannot_decode)?;
        if path == ["openapi.json"] {
            let text = describe("Kafka Connect", JSON, routes::ROUTES, schemas::all());
            return Ok(Response::new(200, JSON, text));
        }
        let (route, arguments) = match find(routes::ROUTES, &request.method, &path) {
            Found::Route(route, arguments) => (route, arguments),
            Found::OtherMethods(_) => {
                return Err(ApiError::new(405, "HTTP 405 Method Not Allowed"));
            }
            Found::Nothing => return Err(ApiError::new(404, "HTTP 404 Not Found")),
        };
        let body = request.body.read(BODY_BYTES_MAX).await;
        let body = body.map_err(|error| ApiError::new(error.status(), error.to_string()))?;
        audit::begin(route, &arguments, &body);
        let is_change = request.method != Method::GET && request.method != Method::HEAD;
        let of_connectors = path.first().is_some_and(|it| it == "connectors" || it == "copies");
        let needs_leader = is_change && of_connectors;
        let forwarded_headers = forwarded_headers(&request.headers);
        if needs_leader {
            self.0.joined(JOIN_MAX).await;
        }
        // A request for a task goes to the task's worker instead.
        let is_of_task = matches!(&*path, [_, _, tasks, _, _] if tasks == "tasks");
        if needs_leader
            && !is_of_task
            && let Some(leader) = self.0.leader_elsewhere().await?
        {
            let request = (request.method, request.path.as_str(), query);
            return forward(&self.0, &leader, request, (forwarded_headers, body)).await;
        }
        if let Some(caller) = &self.1 {
            caller.authorize(&self.0, &request.method, &path).await?;
        }
        let signature = request.headers.get(SIGNATURE_HEADER);
        let signature = signature.and_then(|value| value.to_str().ok()).map(str::to_owned);
        let context = Context { herder: self.0, caller: self.1, forwarded_headers, signature };
        (route.action)(Call { context, arguments, query, body }).await
    }
}

/// Who asks, and what the body is signed with.
fn forwarded_headers(headers: &HeaderMap) -> HeaderMap {
    let names = ["authorization", SIGNATURE_HEADER, ALGORITHM_HEADER];
    let mut forwarded_headers = HeaderMap::new();
    for (name, value) in headers {
        if names.contains(&name.as_str()) || name == web::VOUCHER {
            forwarded_headers.insert(name, value.clone());
        }
    }
    forwarded_headers
}

/// Has another worker answer. A request that was sent on before comes back only during a rebalance.
async fn forward(
    herder: &Herder,
    peer: &Peer,
    (method, path, query): (Method, &str, Query),
    (headers, body): (HeaderMap, Bytes),
) -> Result<Response, ApiError> {
    if query.get("forward").is_some_and(|it| it != "true") {
        let text =
            "Cannot complete request because of a conflicting operation (e.g. worker rebalance)";
        return Err(ApiError::new(409, text));
    }
    let again = peer.may_forward && query.get("forward").is_none();
    let mut target = format!("{path}?forward={again}");
    for name in ["includeTasks", "onlyFailed", "dryRun", "keepSlot", "attached"] {
        if let Some(value) = query.get(name) {
            target.push_str(&format!("&{name}={}", url::encode(value)));
        }
    }
    let (status, body) = herder.ask(peer, method, (target, headers, body)).await?;
    if body.is_empty() { Ok(answers::empty(status)) } else { Ok(Response::new(status, JSON, body)) }
}

impl Handler for Api {
    fn answer(&self, request: Request) -> Answering {
        let api = self.clone();
        Box::pin(async move {
            api.serve(request).await.unwrap_or_else(|refusal| {
                if refusal.status >= 500 {
                    tracing::warn!("request failed: {refusal}");
                }
                Response::error(refusal.status.into(), &refusal.message)
            })
        })
    }
}
