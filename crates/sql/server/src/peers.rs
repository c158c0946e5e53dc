//! Requests to the other servers of the service. Each carries its user's credentials, so the other
//! server checks the permissions again.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use web::client::{Client, ClientRequest, ClientResponse};
use web::{HeaderMap, Method, Nodes};

use crate::error::{ApiError, Code, Result};
use crate::user::User;

const TIMEOUT: Duration = Duration::from_secs(5);
/// Open connections to one server that are kept for the next request.
const IDLE_MAX: usize = 64;
/// For this time after a failure, other servers are tried first.
const SUSPICION: Duration = Duration::from_secs(5);

/// Host and port.
pub(crate) type Address = (String, u16);

/// Addresses as `host:port`.
pub(crate) type Servers = Arc<Mutex<HashSet<String>>>;

pub(crate) fn address_text((host, port): &Address) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

pub(crate) struct Peers {
    env: Env,
    tls: Option<Arc<tls::Connector>>,
    nodes: Option<Arc<dyn Nodes>>,
    own: OnceLock<Address>,
    /// The only listeners that requests go to. A tenant's user can join the group of a query, and so
    /// make up the address of a member.
    trusted: Option<Servers>,
    known: Mutex<HashMap<Address, Peer>>,
}

#[derive(Default)]
struct Peer {
    idle: Vec<Client>,
    failed: Option<Instant>,
}

impl Peers {
    pub(crate) fn new(
        env: &Env,
        tls: Option<Arc<tls::Connector>>,
        nodes: Option<Arc<dyn Nodes>>,
        trusted: Option<Servers>,
    ) -> Self {
        Self {
            env: env.clone(),
            tls,
            nodes,
            trusted,
            own: OnceLock::new(),
            known: Mutex::default(),
        }
    }

    pub(crate) fn set_own(&self, address: Address) {
        _ = self.own.set(address);
    }

    /// `None` for a headless server.
    pub(crate) fn own(&self) -> Option<&Address> {
        self.own.get()
    }

    pub(crate) fn is_suspect(&self, address: &Address) -> bool {
        let failed = self.known.lock().get(address).and_then(|peer| peer.failed);
        failed.is_some_and(|at| self.env.now().saturating_duration_since(at) < SUSPICION)
    }

    /// Only a server that no node offers is called at its listener.
    async fn send(&self, address: &Address, request: ClientRequest) -> Result<ClientResponse> {
        let name = address_text(address);
        let route = match &self.nodes {
            Some(nodes) => nodes.by_address(&name).await,
            None => None,
        };
        let is_trusted = self.trusted.as_ref().is_none_or(|it| it.lock().contains(&name));
        let (response, client) = if let Some(route) = route {
            (route.send(request, TIMEOUT).await, None)
        } else if is_trusted {
            let idle = self.known.lock().get_mut(address).and_then(|peer| peer.idle.pop());
            let mut client = idle.unwrap_or_else(|| {
                let tls = self.tls.as_deref().cloned();
                Client::new(self.env.clone(), &address.0, address.1, tls, TIMEOUT).direct()
            });
            let response = client.send(&request).await;
            (response, Some(client))
        } else {
            let message = format!("{name} is not a server of this cluster");
            return Err(ApiError::new(Code::NotReady, message));
        };
        let mut known = self.known.lock();
        let peer = known.entry(address.clone()).or_default();
        peer.failed = response.is_err().then(|| self.env.now());
        if response.is_ok() && peer.idle.len() < IDLE_MAX {
            peer.idle.extend(client);
        }
        response.map_err(|error| ApiError::new(Code::NotReady, error))
    }

    /// Posts JSON. The error is [`Code::NotReady`] if another server, or a later attempt, may succeed.
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        (address, path): (&Address, &str),
        user: &User,
        body: Bytes,
    ) -> Result<T> {
        let mut headers = HeaderMap::new();
        if let Some(login) = user.authorization() {
            login.add_to(&mut headers);
        }
        let request =
            ClientRequest { method: Method::POST, target: path.to_owned(), headers, body };
        let response = Box::pin(self.send(address, request)).await?;
        if response.is_success() {
            return serde_json::from_slice(&response.body).map_err(ApiError::server);
        }
        let code = match response.status {
            400 => Code::BadStatement,
            401 | 403 => Code::KafkaAccess,
            429 | 503 => Code::NotReady,
            _ => Code::Server,
        };
        let error: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let message = error["message"].as_str().map_or_else(|| response.summary(), str::to_owned);
        Err(ApiError::new(code, message).context(&address_text(address)))
    }
}
