//! Decides whether a node with empty log directories joins a cluster or forms a new one.
//!
//! An empty directory may be a disk that is lost or not mounted, so it does not prove that there is
//! no cluster. `crates/kafka/README.md` has the whole rule; the quorum's
//! part of it is in `quorum::verification`.

pub(crate) mod dispute;
mod listener;

use std::collections::BTreeSet;
use std::time::Duration;

use config::endpoint::is_loopback;
use config::{Origin, ServerConfig};
use env::{Env, Executor};
use log::meta_properties::META_PROPERTIES_FILE;
use peers::{Address, Peers, Purpose};
use quorum_node::Endpoint;
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Response};

use self::listener::{EMPTY, EmptyListener};
use crate::error::StartError;
use crate::progress::Progress;
use crate::settings;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// DescribeCluster's endpoint type of controllers.
const CONTROLLERS: i8 = 2;

/// Returns the cluster id for the log directories; `None` if they have one, or if this node forms a
/// new cluster. `others` are the bootstrap servers without this node. The controller's ports are
/// free again afterwards.
pub(crate) async fn cluster_id(
    env: &Env,
    config: &ServerConfig,
    given: Option<String>,
    others: &[Endpoint],
    thread: &Executor,
    progress: &Progress,
) -> Result<Option<String>, StartError> {
    let controllers = other_controllers(config, others);
    progress.wait_for("the log directories to open");
    if is_formatted(env, config).await {
        dispute::settle(env, config, thread, progress).await?;
        return Ok(given);
    }
    let may_form = config.node.cluster_bootstrap_enable;
    if controllers.is_empty() {
        if !may_form {
            return Err(StartError::BootstrapDisabled);
        }
        if can_be_joined(config) && is_reachable_from_other_hosts(config) {
            listener::expect_no_cluster(env, config, thread, progress).await?;
        }
        return Ok(given);
    }
    if given.is_some() && may_form {
        return Ok(given);
    }
    let own_id = config.node.node_id;
    if !config.quorum.voters.iter().any(|voter| voter.id == own_id) {
        let found = find(env, config, &controllers, false, progress).await?;
        return Ok(given.or(found));
    }
    // One voter makes up the id, and the others ask for it.
    let is_first = may_form && config.quorum.voters.iter().all(|voter| voter.id >= own_id);
    let mut listener = EmptyListener::open(env, config, thread).await?;
    let is_voter = |id| config.quorum.voters.iter().any(|voter| voter.id == id);
    let found = tokio::select! {
        biased;
        found = find(env, config, &controllers, is_first, progress) => found,
        // Apache Kafka does not answer before it has a quorum, but it asks for votes.
        caller = listener.caller(|caller| caller.is_voter && is_voter(caller.node_id)) => {
            Ok(Some(caller.cluster_id))
        }
    };
    listener.close().await;
    Ok(given.or(found?))
}

/// Tells whether the node is the first one of a cluster that grows by `ottla start --join`.
fn can_be_joined(config: &ServerConfig) -> bool {
    config.static_config().origin("controller.quorum.voters") == Some(&Origin::BuiltIn)
}

fn is_reachable_from_other_hosts(config: &ServerConfig) -> bool {
    let listeners = &config.listeners;
    let mut bound = listeners.bound.iter().filter(|it| listeners.is_controller(&it.listener));
    bound.any(|it| it.port != 0 && !it.host.as_deref().is_some_and(is_loopback))
}

fn other_controllers(config: &ServerConfig, bootstrap_servers: &[Endpoint]) -> Vec<Address> {
    let voters = config.quorum.voters.iter().filter(|voter| voter.id != config.node.node_id);
    let voters = voters.map(|voter| (&voter.address.host, voter.address.port));
    // Static voters make the bootstrap servers superfluous.
    let servers = bootstrap_servers.iter().filter(|_| config.quorum.voters.is_empty());
    let all = voters.chain(servers.map(|server| (&server.host, server.port)));
    all.map(|(host, port)| Address { host: host.clone(), port }).collect()
}

async fn is_formatted(env: &Env, config: &ServerConfig) -> bool {
    let (files, dirs) = (env.files().clone(), settings::log_dirs(env, config, None).dirs);
    // A directory that cannot be read is reported when it is opened.
    let is_used = move |dir: &std::path::PathBuf| {
        files.exists(dir.join(META_PROPERTIES_FILE)).unwrap_or(true)
    };
    env.blocking(move || dirs.iter().any(is_used)).await
}

/// What a controller says of its cluster.
enum Probe {
    Member(String),
    Empty,
    Failed(String),
}

/// Asks the controllers until one names its cluster. With `may_form` it returns `None` once all of
/// them are empty.
async fn find(
    env: &Env,
    config: &ServerConfig,
    controllers: &[Address],
    may_form: bool,
    progress: &Progress,
) -> Result<Option<String>, StartError> {
    let security = settings::to_controllers(config)?;
    let peers = Peers::new(env, config.node.node_id, security, None, PROBE_TIMEOUT);
    progress.wait_for(waiting_for(config));
    loop {
        let (mut clusters, mut states, mut empty) = (BTreeSet::new(), Vec::new(), 0);
        for address in controllers {
            let state = match probe(&peers, address).await {
                Probe::Member(id) => {
                    let state = format!("belongs to cluster {id}");
                    clusters.insert(id);
                    state
                }
                Probe::Empty => {
                    empty += 1;
                    "is empty, too".to_owned()
                }
                Probe::Failed(reason) => reason,
            };
            states.push(format!("{address}: {state}"));
        }
        if clusters.len() == 1 || (may_form && empty == controllers.len()) {
            return Ok(clusters.pop_first());
        }
        progress.explain(format!(
            "The log directories are empty. If this node has run before, is its disk mounted? ({})",
            states.join("; ")
        ));
        env.sleep(PROBE_INTERVAL).await;
    }
}

fn waiting_for(config: &ServerConfig) -> &'static str {
    if config.quorum.voters.is_empty() || !config.node.cluster_bootstrap_enable {
        "a controller to name its cluster"
    } else {
        "a voter to name its cluster, or for all voters to start empty and form a new one"
    }
}

async fn probe(peers: &Peers, address: &Address) -> Probe {
    let request =
        DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() }.into();
    let response = match peers.call(address, Purpose::Quorum, &request, 1, PROBE_TIMEOUT).await {
        Ok(Response::DescribeCluster(response)) => response,
        Ok(_) => return Probe::Failed("unexpected response".to_owned()),
        Err(error) => return Probe::Failed(error.to_string()),
    };
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::None) => Probe::Member(response.cluster_id.to_string()),
        Some(EMPTY) => Probe::Empty,
        Some(ErrorCode::ClusterAuthorizationFailed) => Probe::Failed(
            "this node is not authorized; add its principal to super.users of every controller \
             (on a PLAINTEXT listener it is User:ANONYMOUS)"
                .to_owned(),
        ),
        _ => Probe::Failed(format!("error code {}", response.error_code)),
    }
}
