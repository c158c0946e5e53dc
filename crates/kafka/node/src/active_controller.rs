//! The way to the active controller: in this process, or on another node.

use config::ServerConfig;
use config::endpoint::Endpoint;
use controller::{Displaced, Handle, Introduction, Metadata};
use env::{Env, watch};
use metadata::features;
use peers::{Sender, ToActiveController};
use quorum_node::Status;
use requests::{Answer, History, NoController, RequestContext, ToController};
use wire::messages::controller_registration_request::Listener;
use wire::{Request, Response, Str, Uuid};

use crate::error::StartError;

/// Long enough for a duplicate to see its own registration, and short enough for it to stop before
/// it becomes a verified voter.
const DISPLACED_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);
/// How long the response to a forwarded request waits for this node to fetch its changes.
const METADATA_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Sends requests to the leader of the quorum, which is the active controller.
pub(crate) struct ActiveController {
    /// The controller of this node; none on a node that is only a broker.
    pub(crate) local: Option<Handle>,
    pub(crate) status: watch::Receiver<Status>,
    pub(crate) remote: ToActiveController,
    pub(crate) env: Env,
    pub(crate) history: History,
    /// The offset of this node's metadata.
    pub(crate) reached: watch::Receiver<i64>,
}

impl ToController for ActiveController {
    fn send(&self, request: Request, context: RequestContext) -> Answer {
        let local = self.local.clone().filter(|_| self.status.borrow().is_leader);
        let (remote, env, mut reached) =
            (self.remote.clone(), self.env.clone(), self.reached.clone());
        let history = self.history.clone();
        Box::pin(async move {
            if !context.is_forwarded {
                let answer = match local {
                    Some(local) => local.send(request, context).await,
                    None => remote.ask(&request, context.version).await.map_err(|_| NoController),
                };
                if let Ok(Response::BrokerHeartbeat(response)) = &answer {
                    drop(history.take_over(&response.unknown_tagged_fields));
                }
                return answer;
            }
            // If this node loses the lead meanwhile, the request goes on to its successor.
            if let Some(local) = local
                && let Ok(response) = local.send(request.clone(), context.clone()).await
            {
                return Ok(response);
            }
            let sender = Sender {
                is_of_tenant: context.access.tenant().is_some(),
                principal_type: context.principal.kind,
                principal_name: context.principal.name,
                source: context.source,
                groups: context.groups,
                client_id: context.client_id,
                address: context.client_address.ip(),
            };
            let (response, offset, tags) = remote
                .forward(&request, context.version, &sender)
                .await
                .map_err(|_| NoController)?;
            for stored in history.take_over(&tags) {
                stored.await;
            }
            // The client's next request to this broker has to find what this one has changed.
            tokio::select! {
                biased;
                _ = reached.wait_for(|reached| Some(*reached) >= offset) => {}
                () = env.sleep(METADATA_TIMEOUT) => {}
            }
            Ok(response)
        })
    }
}

impl std::fmt::Debug for ActiveController {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ActiveController").field("remote", &self.remote).finish_non_exhaustive()
    }
}

/// Registers this node's controller at `endpoints`, each with its host. Returns only if another
/// process has the same node id and `is_copy` says that this one is the duplicate.
pub(crate) async fn keep_registered(
    env: &Env,
    config: &ServerConfig,
    endpoints: &[Endpoint],
    metadata: &Metadata,
    controller: &dyn ToController,
    is_copy: bool,
) -> StartError {
    let node_id = config.node.node_id;
    let listeners = endpoints.iter().map(|endpoint| Listener {
        name: Str::copy_from(&endpoint.listener),
        host: Str::copy_from(endpoint.host.as_deref().unwrap_or_default()),
        port: endpoint.port,
        security_protocol: endpoint.protocol.code(),
        ..Listener::default()
    });
    let introduction = Introduction {
        node_id,
        incarnation_id: Uuid(env.random().uuid()),
        listeners: listeners.collect(),
        settings: features::of_settings(config),
    };
    while let Some(Displaced { address }) =
        controller::keep_registered(env, metadata, &introduction, controller).await
    {
        if is_copy {
            return StartError::Duplicate { node_id, address };
        }
        tracing::error!(
            "another process at {address} has registered as controller {node_id}; stop the one \
             whose log directory is a copy"
        );
        env.sleep(DISPLACED_PAUSE).await;
    }
    std::future::pending().await
}
