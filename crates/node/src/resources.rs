//! What stands of a node before it takes part in a cluster: its log directories, its ports, and
//! how others reach it.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use client::{Admin, ClientConfig, Cluster};
use config::ServerConfig;
use config::endpoint::Endpoint;
use env::{Env, Executor};
use log::LogDirs;
use log::meta_properties::META_PROPERTIES_FILE;
use net::{BoundServer, Server};
use quorum_node::bootstrap::{FRESH_FEATURES, feature_records};
use quorum_node::{FormatOptions, InitialVoters};
use wire::{ErrorCode, Uuid};

use crate::error::StartError;
use crate::settings;

/// The ground a node stands on.
pub(crate) struct Resources {
    pub(crate) dirs: Arc<LogDirs>,
    /// The id of the directory with the metadata log.
    pub(crate) directory_id: Uuid,
    /// The listeners of clients and brokers; none on a node that is no broker.
    pub(crate) client_server: Option<BoundServer>,
    /// The listeners of controllers; none on a node that is no controller.
    pub(crate) controller_server: Option<BoundServer>,
    /// Where others reach the broker.
    pub(crate) advertised: Vec<Endpoint>,
    /// Where others reach the controller.
    pub(crate) controllers: Vec<Endpoint>,
}

impl Resources {
    /// Takes ports and log directories, and makes a cluster of empty directories. Controllers are
    /// served on `quorum_thread`.
    pub(crate) async fn acquire(
        env: &Env,
        config: &ServerConfig,
        cluster_id: Option<String>,
        data_threads: &[Executor],
        quorum_thread: &Executor,
    ) -> Result<Self, StartError> {
        let roles = config.node.process_roles;
        let clients = settings::listeners(env, config, false).await?;
        let client_server = match roles.broker {
            true => Some(Server::bind(env, data_threads, clients)?),
            false => None,
        };
        let controllers = settings::listeners(env, config, true).await?;
        let controller_server = match roles.controller {
            true => Some(Server::bind(env, std::slice::from_ref(quorum_thread), controllers)?),
            false => None,
        };
        let servers = client_server.iter().chain(&controller_server);
        let bound: Vec<_> = servers.flat_map(BoundServer::addresses).collect();
        let mut controllers = with_ports(&config.listeners.advertised_controllers, &bound);
        let mut advertised = with_ports(&config.listeners.advertised, &bound);
        name_hosts(env, advertised.iter_mut().chain(&mut controllers)).await;

        let others = other_controllers(env, config, &controllers).await;
        let joins = !others.is_empty() || has_other_voters(config);
        let cluster_id = match cluster_id {
            None if joins => find_cluster_id(env, config, &others).await,
            known => known,
        };
        let options = settings::log_dirs(env, config, cluster_id);
        let opening = env.clone();
        let dirs = Arc::new(env.blocking(move || LogDirs::open(&opening, options)).await?);
        let metadata_dir = settings::metadata_dir(config);
        let directory_id = match dirs.dirs().iter().find(|dir| dir.path() == metadata_dir) {
            Some(dir) => dir.check_online().map(|()| dir.id())?,
            None => Uuid::ZERO,
        };
        let own: Vec<_> = controllers.iter().map(settings::quorum_endpoint).collect();
        let has_voters = !config.quorum.voters.is_empty();
        let voters = InitialVoters::of_settings(roles.controller, has_voters, &others, &own);
        format(env, config, &dirs, directory_id, voters).await?;
        Ok(Self { dirs, directory_id, client_server, controller_server, advertised, controllers })
    }
}

/// Writes what a new cluster begins with into directories that are new.
async fn format(
    env: &Env,
    config: &ServerConfig,
    dirs: &LogDirs,
    metadata_directory_id: Uuid,
    initial_voters: InitialVoters,
) -> Result<(), StartError> {
    let online = dirs.dirs().iter().filter(|dir| !dir.is_offline());
    let options = FormatOptions {
        node_id: config.node.node_id,
        log_dirs: online.map(|dir| dir.path().to_owned()).collect(),
        metadata_log_dir: settings::metadata_dir(config),
        metadata_directory_id,
        initial_voters,
        bootstrap_records: feature_records(&FRESH_FEATURES).map_err(|error| {
            StartError::Unsupported(format!("the features of a cluster cannot be written: {error}"))
        })?,
    };
    let formatting = env.clone();
    let formatted = env.blocking(move || quorum_node::format(&formatting, &options)).await?;
    for dir in formatted {
        tracing::info!(dir = %dir.display(), cluster_id = dirs.cluster_id(), "formatted");
    }
    Ok(())
}

fn has_other_voters(config: &ServerConfig) -> bool {
    config.quorum.voters.iter().any(|voter| voter.id != config.node.node_id)
}

/// Returns the id of the cluster that a node with new log directories is to join; `None` if the
/// directories know it.
async fn find_cluster_id(
    env: &Env,
    config: &ServerConfig,
    bootstrap_servers: &[quorum_node::Endpoint],
) -> Option<String> {
    let (files, options) = (env.files().clone(), settings::log_dirs(env, config, None));
    let looking = env.blocking(move || {
        options.dirs.iter().any(|dir| files.exists(dir.join(META_PROPERTIES_FILE)).unwrap_or(true))
    });
    if looking.await {
        return None;
    }
    let voters = config.quorum.voters.iter().filter(|voter| voter.id != config.node.node_id);
    let voters = voters.map(|voter| (voter.address.host.clone(), voter.address.port));
    let others = bootstrap_servers.iter().map(|server| (server.host.clone(), server.port));
    let servers: Vec<(String, u16)> = voters.chain(others).collect();
    let mut tries = 0;
    loop {
        let mut reasons = Vec::new();
        for server in &servers {
            match cluster_id_of(env, config, server).await {
                Ok(id) => return Some(id),
                Err(reason) => reasons.push(format!("{}:{}: {reason}", server.0, server.1)),
            }
        }
        // All nodes of a new cluster may start at the same time, with the same list of voters.
        if !config.quorum.voters.is_empty() {
            return Some(id_of_voters(config).to_string());
        }
        if tries % 10 == 0 {
            tracing::warn!("waiting for a controller to tell its cluster; {}", reasons.join("; "));
        }
        tries += 1;
        env.sleep(Duration::from_secs(1)).await;
    }
}

/// Asks a controller for the id of its cluster.
async fn cluster_id_of(
    env: &Env,
    config: &ServerConfig,
    (host, port): &(String, u16),
) -> Result<String, String> {
    let config = ClientConfig {
        security: settings::to_controllers(config).map_err(|error| error.to_string())?,
        bootstrap_servers: vec![(host.clone(), *port)],
        client_id: "ottla-start".to_owned(),
        request_timeout: Duration::from_secs(2),
        api_timeout: Duration::from_secs(2),
        controllers: true,
    };
    let admin = Admin::new(&Cluster::new(env, config));
    match admin.describe_cluster(false).await {
        Ok(cluster) => Ok(cluster.cluster_id.to_string()),
        Err(client::Error::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => {
            Err("this node may not ask there; add the name with which it connects to super.users \
                 of every controller (on a PLAINTEXT listener it is User:ANONYMOUS)"
                .to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Derives the id of a new cluster from `controller.quorum.voters`, which is the same on all nodes.
fn id_of_voters(config: &ServerConfig) -> Uuid {
    let mut voters: Vec<String> =
        config.quorum.voters.iter().map(|v| format!("{}@{}", v.id, v.address)).collect();
    voters.sort_unstable();
    let text = voters.join(",");
    // FNV-1a, with a start of its own for each half.
    let half = |start: u64| {
        text.bytes()
            .fold(start, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
    };
    let halves = [half(0xcbf2_9ce4_8422_2325), half(0x8422_2325_cbf2_9ce4)];
    let mut id = [0; 16];
    for (part, half) in id.chunks_exact_mut(8).zip(halves) {
        part.copy_from_slice(&half.to_be_bytes());
    }
    // An id that starts with a dash looks like a flag on a command line.
    id[0] &= 0x7f;
    Uuid(id)
}

/// The servers of `controller.quorum.bootstrap.servers` that are not this node.
async fn other_controllers(
    env: &Env,
    config: &ServerConfig,
    own: &[Endpoint],
) -> Vec<quorum_node::Endpoint> {
    let listener = config.listeners.controller_names.first().cloned().unwrap_or_default();
    let mut others = Vec::new();
    for server in settings::bootstrap_servers(config, &listener) {
        if !is_own(env, config, own, &server).await {
            others.push(server);
        }
    }
    others
}

/// Whether a server is a controller listener of this node, under whatever name of this machine.
async fn is_own(
    env: &Env,
    config: &ServerConfig,
    own: &[Endpoint],
    server: &quorum_node::Endpoint,
) -> bool {
    for endpoint in own.iter().filter(|endpoint| endpoint.port == server.port) {
        let host = endpoint.host.as_deref().unwrap_or_default();
        if host == server.host {
            return true;
        }
        let bound = config.listeners.bound.iter().find(|e| e.listener == endpoint.listener);
        let listens_at = bound.and_then(|e| e.host.as_deref()).unwrap_or_default();
        if is_this_machine(&server.host) {
            // Whoever listens everywhere, or at home, is reached there.
            return matches!(listens_at, "" | "0.0.0.0" | "::") || is_this_machine(listens_at);
        }
        let found = env.network().resolve(&server.host, server.port).await.unwrap_or_default();
        let known = env.network().resolve(host, server.port).await.unwrap_or_default();
        if found.iter().any(|address| known.contains(address)) {
            return true;
        }
    }
    false
}

fn is_this_machine(host: &str) -> bool {
    let is_loopback = host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    host == "localhost" || is_loopback
}

/// Fills in what others may call this machine where the configuration names no host.
async fn name_hosts(env: &Env, endpoints: impl Iterator<Item = &mut Endpoint>) {
    let nameless: Vec<_> = endpoints.filter(|endpoint| endpoint.host.is_none()).collect();
    if nameless.is_empty() {
        return;
    }
    let name = env.network().own_name().await;
    for endpoint in nameless {
        endpoint.host = Some(name.clone());
    }
}

/// Endpoints with the ports that were taken where the configuration left that open.
fn with_ports(endpoints: &[Endpoint], bound: &[(String, SocketAddr)]) -> Vec<Endpoint> {
    let taken = |endpoint: &Endpoint| {
        let found = bound.iter().find(|(name, _)| *name == endpoint.listener);
        found.map_or(endpoint.port, |(_, address)| address.port())
    };
    let endpoints = endpoints.iter().cloned();
    endpoints
        .map(|mut endpoint| {
            if endpoint.port == 0 {
                endpoint.port = taken(&endpoint);
            }
            endpoint
        })
        .collect()
}
