//! The controller listener of a node that has no cluster yet. It says that the node is empty, and
//! notes the nodes that take it for a member of their cluster.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use config::ServerConfig;
use env::{Env, Executor, watch};
use metadata::Image;
use net::{Call, Connection, Handler, Reply, Server};
use quorum_node::Caller;
use requests::Operation::ClusterAction;
use requests::{Access, ClientConnection, Logins, RequestContext, Resource, advertised};
use wire::messages::DescribeClusterResponse;
use wire::{ApiKey, ErrorCode, Request, Response, Str};

use crate::error::StartError;
use crate::progress::Progress;
use crate::settings;

/// The error code with which an empty node answers DescribeCluster.
pub(super) const EMPTY: ErrorCode = ErrorCode::BrokerNotAvailable;

/// Members of a cluster retry every 20 ms, so they fail far more handshakes than a health check.
const FAILED_HANDSHAKES_MIN: u64 = 10;

const SERVED: [ApiKey; 7] = [
    ApiKey::Fetch,
    ApiKey::SaslHandshake,
    ApiKey::ApiVersions,
    ApiKey::SaslAuthenticate,
    ApiKey::Vote,
    ApiKey::BeginQuorumEpoch,
    ApiKey::DescribeCluster,
];

pub(super) struct EmptyListener {
    server: Server,
    callers: watch::Receiver<Option<Caller>>,
}

impl EmptyListener {
    pub(super) async fn open(
        env: &Env,
        config: &ServerConfig,
        thread: &Executor,
    ) -> Result<Self, StartError> {
        let image = Arc::new(ArcSwap::from_pointee(Image::default()));
        let (caller, callers) = watch::channel(None);
        let identity = requests::Identity::default();
        let logins = Logins::new(env, config, &image, &identity);
        let access = Access::new(config, image, &identity.audit);
        let handler = Arc::new(EmptyHandler { access, logins, caller });
        let listeners = settings::listeners(env, config, true).await?;
        let limits = settings::limits(env, config).await;
        let threads = std::slice::from_ref(thread);
        Ok(Self { server: Server::start(env, threads, listeners, limits, handler).await?, callers })
    }

    /// Waits for such a caller.
    pub(super) async fn caller(&mut self, is_meant: impl Fn(&Caller) -> bool) -> Caller {
        let found = self.callers.wait_for(|caller| caller.as_ref().is_some_and(&is_meant)).await;
        match found.ok().flatten() {
            Some(caller) => caller,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn close(self) {
        self.server.release().await;
    }
}

/// Listens for `cluster.bootstrap.delay.ms`. A leader contacts a silent voter within two seconds.
///
/// # Errors
/// A cluster has a controller at this address.
pub(super) async fn expect_no_cluster(
    env: &Env,
    config: &ServerConfig,
    thread: &Executor,
    progress: &Progress,
) -> Result<(), StartError> {
    let delay = settings::ms(config.node.cluster_bootstrap_delay_ms);
    tracing::info!(?delay, "listening for members of an existing cluster at this address");
    progress.wait_for("cluster.bootstrap.delay.ms to pass without a call from an existing cluster");
    let mut listener = EmptyListener::open(env, config, thread).await?;
    let caller = tokio::select! {
        biased;
        caller = listener.caller(|_| true) => Some(caller),
        () = env.sleep(delay) => None,
    };
    let failed: u64 = listener.server.counts().iter().map(|counts| counts.handshakes_failed).sum();
    listener.close().await;
    match caller {
        Some(caller) => Err(StartError::AddressOfMember { caller: caller.to_string() }),
        // With `--secure` the certificate authority was lost with the directory.
        None if failed >= FAILED_HANDSHAKES_MIN => Err(StartError::AddressOfMember {
            caller: "a node that does not trust this node's new certificate".to_owned(),
        }),
        None => Ok(()),
    }
}

struct EmptyHandler {
    access: Access,
    logins: Logins,
    caller: watch::Sender<Option<Caller>>,
}

/// Returns the response to a request; `None` closes the connection.
fn respond(
    context: &RequestContext,
    request: &Request,
    callers: &watch::Sender<Option<Caller>>,
) -> Option<Response> {
    match request {
        Request::ApiVersions(request) => {
            let served = SERVED.map(|api| advertised(api, false)).into();
            let response = requests::api_versions(context, request, served, &Image::default(), 0);
            Some(Response::ApiVersions(response))
        }
        Request::DescribeCluster(_) => Some(Response::DescribeCluster(DescribeClusterResponse {
            error_code: EMPTY.code(),
            error_message: Some(Str::from_static("This node does not belong to a cluster yet.")),
            ..DescribeClusterResponse::default()
        })),
        request => {
            let caller = Caller::of(request)?;
            if context.may(ClusterAction, Resource::Cluster) {
                callers.send_replace(Some(caller));
            }
            None
        }
    }
}

impl Handler for EmptyHandler {
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call {
        let Some(client) = connection.state::<ClientConnection>() else {
            return Reply::close("the connection belongs to another server").into();
        };
        let received = match client.receive(connection, frame, false) {
            Ok(received) => received,
            Err(answer) => return answer,
        };
        let (context, callers) = (client.context(&received), self.caller.clone());
        Call::pending(received.pass_on(context, async move |context, request| {
            Ok(respond(&context, &request, &callers))
        }))
    }

    fn connected(&self, client: SocketAddr, listener: &str) -> Box<dyn Any + Send + Sync> {
        Box::new(ClientConnection::new(client, listener, &self.access, &self.logins))
    }

    fn request_bytes_max(&self, connection: &Connection, api_key: i16) -> usize {
        let client = connection.state::<ClientConnection>();
        client.map_or(0, |client| client.request_bytes_max(api_key))
    }

    fn is_known(&self, connection: &Connection) -> bool {
        connection.state::<ClientConnection>().is_some_and(ClientConnection::is_known)
    }

    fn estimate(&self, api_key: i16, _api_version: i16, length: usize) -> usize {
        requests::request_estimate(api_key, length)
    }
}
