//! Requests that reach a service without its listeners: in this process, or on another node.

use std::fmt;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;
use env::Env;
use tokio::sync::{mpsc, oneshot};

use crate::client::{
    ClientRequest, ClientResponse, RESPONSE_BYTES_MAX, StreamedResponse, Unreachable,
};
use crate::server::without_panic;
use crate::{Answering, Authorization, Body, Handler, Request, Response};

const THIS_NODE: &str = "this node";
/// The timeout of a route that is used as a [`Handler`].
const HANDLER_TIMEOUT: Duration = Duration::from_secs(30);

type Sending = Pin<Box<dyn Future<Output = Result<StreamedResponse, Unreachable>> + Send>>;

/// Gives `None` for a server that has only its listeners: a standalone one, or an older release.
pub type Lookup<'a> = Pin<Box<dyn Future<Output = Option<Route>> + Send + 'a>>;

/// Finds one service on the other nodes of a cluster.
pub trait Nodes: fmt::Debug + Send + Sync {
    fn by_id(&self, node: i32) -> Lookup<'_>;

    /// Finds the node whose service calls itself `address`, a `host:port`. A node that is down or
    /// starting keeps its address, with a route that fails.
    fn by_address<'a>(&'a self, address: &'a str) -> Lookup<'a>;
}

/// Sends requests to one service, which authenticates their users as it does at a listener.
#[derive(Clone)]
pub struct Route {
    /// Names the service's node in errors.
    host: String,
    send: Arc<dyn Fn(ClientRequest) -> Sending + Send + Sync>,
    login: Option<Authorization>,
}

impl Route {
    pub fn new<F>(host: String, send: impl Fn(ClientRequest) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<StreamedResponse, Unreachable>> + Send + 'static,
    {
        let send = move |request: ClientRequest| -> Sending { Box::pin(send(request)) };
        Self { host, send: Arc::new(send), login: None }
    }

    /// A route to a handler in this process. It runs on `env`, and sees requests from `client`.
    pub fn local(env: Env, handler: Weak<dyn Handler>, client: SocketAddr) -> Self {
        Self::new(THIS_NODE.to_owned(), move |request| {
            let (reply, response) = oneshot::channel();
            if let Some(handler) = handler.upgrade() {
                drop(env.spawn("http request", async move {
                    let serving = pin!(serve(handler, client, request, reply));
                    without_panic(serving).await;
                }));
            }
            async move { response.await.map_err(|_| aborted()) }
        })
    }

    /// The same route, with a login for the requests that have none.
    #[must_use]
    pub fn with_login(&self, login: Option<Authorization>) -> Self {
        Self { host: self.host.clone(), send: Arc::clone(&self.send), login }
    }

    /// Returns when the head of the response has arrived. Dropping the response cancels the request.
    ///
    /// # Errors
    /// There is no response. Whether the request had an effect is then unknown.
    pub async fn send_streaming(
        &self,
        mut request: ClientRequest,
    ) -> Result<StreamedResponse, Unreachable> {
        if let Some(login) = &self.login {
            login.add_to(&mut request.headers);
        }
        (self.send)(request).await
    }

    /// Reads the whole response, without a timeout.
    ///
    /// # Errors
    /// As [`send_streaming`](Self::send_streaming), or the response is incomplete or too large.
    pub async fn exchange(&self, request: ClientRequest) -> Result<ClientResponse, Unreachable> {
        let mut response = self.send_streaming(request).await?;
        let mut body = BytesMut::new();
        while let Some(piece) = response.next().await? {
            if body.len() + piece.len() > RESPONSE_BYTES_MAX {
                let reason = format!("the response is larger than {RESPONSE_BYTES_MAX} bytes");
                return Err(Unreachable::Broken { host: self.host.clone(), reason });
            }
            body.extend_from_slice(&piece);
        }
        Ok(ClientResponse {
            status: response.status,
            headers: response.headers,
            body: body.freeze(),
        })
    }

    /// Reads the whole response within `limit`.
    ///
    /// # Errors
    /// As [`exchange`](Self::exchange), or the time is over.
    pub async fn send(
        &self,
        request: ClientRequest,
        limit: Duration,
    ) -> Result<ClientResponse, Unreachable> {
        let sent = tokio::time::timeout(limit, Box::pin(self.exchange(request))).await;
        sent.map_err(|_| Unreachable::Silent { host: self.host.clone(), limit })?
    }
}

impl Handler for Route {
    fn answer(&self, request: Request) -> Answering {
        let route = self.clone();
        Box::pin(async move {
            let Request { method, path, query, headers, body } = request;
            let body = match body.read(RESPONSE_BYTES_MAX).await {
                Ok(body) => body,
                Err(error) => return Response::error(error.status().into(), &error.to_string()),
            };
            let request =
                ClientRequest { method, target: format!("{path}?{query}"), headers, body };
            match route.send(request, HANDLER_TIMEOUT).await {
                Ok(response) => Response::new(response.status, "", response.body),
                Err(error) => Response::error(503, &error.to_string()),
            }
        })
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Route").field(&self.host).finish()
    }
}

pub(crate) fn aborted() -> Unreachable {
    let reason = "the service has stopped, or has aborted its response".to_owned();
    Unreachable::Broken { host: THIS_NODE.to_owned(), reason }
}

/// Serves one request, for as long as its sender waits.
async fn serve(
    handler: Arc<dyn Handler>,
    client: SocketAddr,
    request: ClientRequest,
    mut reply: oneshot::Sender<StreamedResponse>,
) {
    let ClientRequest { method, target, headers, body } = request;
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let (path, query) = (path.to_owned(), query.to_owned());
    let answering =
        handler.answer_from(client, Request { method, path, query, headers, body: body.into() });
    // A long response must not keep a stopped service open to new requests.
    drop(handler);
    let mut response = tokio::select! {
        biased;
        response = answering => response,
        () = reply.closed() => return,
    };
    response.remove_user();
    let Response { status, headers, body, .. } = response;
    let mut stream = match body {
        Body::Stream(stream) => stream,
        Body::Full(body) => {
            _ = reply.send(ClientResponse { status, headers, body }.into());
            return;
        }
    };
    let (pieces, receiver) = mpsc::channel(1);
    _ = reply.send(StreamedResponse::new(status, headers, receiver));
    loop {
        let piece = tokio::select! {
            biased;
            () = pieces.closed() => return,
            piece = stream.next() => piece,
        };
        let is_last = piece.is_none();
        if stream.is_aborted() || pieces.send(piece).await.is_err() || is_last {
            return;
        }
    }
}
