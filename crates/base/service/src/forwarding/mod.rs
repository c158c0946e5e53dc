//! Carries HTTP requests between the nodes' instances of a service, over the inter-broker listener.
//!
//! The sender needs ClusterAction. That only admits the request: a listener's handler still
//! authenticates the user in its headers.

mod nodes;

use std::sync::Arc;

use client_core::UserLogins;
use config::endpoint::{SecurityProtocol, is_loopback};
use env::Env;
use node::commands::{Command, Malformed, Rejection, Reply, Row, table};
use web::client::ClientRequest;
use web::header::{HeaderName, HeaderValue};
use web::{Handler, HeaderMap, Nodes, Route};
use wire::extensions::{ServiceRequest, ServiceResponse};
use wire::{Bytes, Reader, Str};

pub use self::nodes::OtherNodes;
use crate::{Host, Running};

/// The host that a node advertises to other brokers.
pub struct NodeHost {
    pub name: String,
    /// Whether all registered brokers have it, so that `localhost` means the same to them.
    pub has_all_brokers: bool,
}

impl NodeHost {
    /// `None` if it is a loopback address.
    pub fn of(host: Host<'_>) -> Option<Self> {
        let (image, listener) = (host.view.image()?, &host.config.listeners.inter_broker);
        let brokers = &image.cluster.brokers;
        let own = &brokers.get(&host.config.node.node_id)?.endpoint(listener)?.host;
        let has_all_brokers =
            brokers.values().filter_map(|it| it.endpoint(listener)).all(|it| it.host == *own);
        (!is_loopback(own)).then(|| Self { name: own.to_string(), has_all_brokers })
    }
}

/// What a service offers to its instances on other nodes.
pub struct Forwarding<'a> {
    /// The `host:port` that they know it by. Nothing has to listen there.
    pub address: &'a str,
    /// The prefixes of the paths that they may request.
    pub paths: &'static [&'static str],
    pub logins: Option<&'a UserLogins>,
}

impl Forwarding<'_> {
    /// Serves other nodes until `running`, which listens already, stops. Returns the way to them,
    /// unless that would send passwords in clear text which otherwise have TLS.
    pub fn start(self, host: Host<'_>, running: &Running) -> Option<Arc<dyn Nodes>> {
        Some(Arc::new(self.start_listed(host, running)?))
    }

    /// The same for a service that also asks which nodes have it.
    pub fn start_listed(self, host: Host<'_>, running: &Running) -> Option<OtherNodes> {
        let (env, handler) = running.served.as_ref()?;
        self.serve(host, running, env, handler)
    }

    /// The same with a handler that no listener has. It serves until it is dropped.
    pub fn start_with(
        self,
        host: Host<'_>,
        running: &Running,
        env: &Env,
        handler: &Arc<dyn Handler>,
    ) -> Option<Arc<dyn Nodes>> {
        Some(Arc::new(self.serve(host, running, env, handler)?))
    }

    fn serve(
        self,
        host: Host<'_>,
        running: &Running,
        env: &Env,
        handler: &Arc<dyn Handler>,
    ) -> Option<OtherNodes> {
        if self.loses_tls(host, running) {
            tracing::info!(
                "{} reaches other nodes at their HTTP listeners, because listener {} has no TLS",
                host.service.declaration.title,
                host.config.listeners.inter_broker
            );
            return None;
        }
        let is_private =
            self.logins.is_some() && running.addresses.iter().all(|it| it.ip().is_loopback());
        let others = OtherNodes::new(host, env, is_private)?;
        let (env, handler) = (env.clone(), Arc::downgrade(handler));
        let (name, paths) = (host.service.declaration.name, self.paths);
        let address = Str::copy_from(self.address);
        host.view.add_command::<Forward>(Box::new(move |sender, request| {
            let is_served = request.service == name
                && (request.method.is_empty()
                    || paths.iter().any(|path| request.target.starts_with(*path)));
            if !is_served {
                return Box::pin(std::future::ready(None));
            }
            let route = Route::local(env.clone(), handler.clone(), sender.client_address);
            Box::pin(serve(request, route, address.clone()))
        }));
        Some(others)
    }

    fn loses_tls(&self, host: Host<'_>, running: &Running) -> bool {
        let listeners = &host.config.listeners;
        let protocol = listeners.protocol(&listeners.inter_broker);
        let is_https = running.urls.iter().any(|url| url.starts_with("https"));
        self.logins.is_some_and(|it| is_https || it.protocol == "SASL_SSL")
            && !matches!(protocol, Some(SecurityProtocol::Ssl | SecurityProtocol::SaslSsl))
            && NodeHost::of(host).is_some()
    }
}

/// An HTTP request to one of the node's services. All of them get it, and the others have no response.
struct Forward;

impl Command for Forward {
    type Request = ServiceRequest;
    type Response = Option<ServiceResponse>;

    const ROW: &'static Row = table::SERVICE;

    fn decode(bytes: &Bytes) -> Result<ServiceRequest, Malformed> {
        Ok(ServiceRequest::decode(&mut Reader::new(bytes.clone()), 0)?)
    }

    fn encode(response: Option<ServiceResponse>) -> Reply {
        response.map_or_else(Reply::empty, |response| Reply::message(&response))
    }

    fn reject(_: Rejection) -> Reply {
        Reply::empty()
    }
}

async fn serve(request: ServiceRequest, route: Route, address: Str) -> Option<ServiceResponse> {
    let mut response = ServiceResponse { address, ..ServiceResponse::default() };
    if !request.method.is_empty() {
        let reply = route.exchange(from_wire(request)?).await.ok()?;
        (response.status, response.body) = (reply.status.into(), reply.body);
    }
    Some(response)
}

fn to_wire(request: ClientRequest) -> ServiceRequest {
    let mut headers = Vec::<u8>::new();
    for (name, value) in &request.headers {
        headers.extend([name.as_str().as_bytes(), b":", value.as_bytes(), b"\n"].concat());
    }
    ServiceRequest {
        method: Str::copy_from(request.method.as_str()),
        target: request.target.into(),
        headers: headers.into(),
        body: request.body,
        ..ServiceRequest::default()
    }
}

fn from_wire(request: ServiceRequest) -> Option<ClientRequest> {
    let mut headers = HeaderMap::new();
    for line in request.headers.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let name = HeaderName::from_bytes(parts.next()?).ok()?;
        headers.try_insert(name, HeaderValue::from_bytes(parts.next()?).ok()?).ok()?;
    }
    let (method, target) = (request.method.parse().ok()?, request.target.to_string());
    Some(ClientRequest { method, target, headers, body: request.body })
}
