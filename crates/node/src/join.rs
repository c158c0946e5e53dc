//! `ottla start --join HOST:PORT`: a new node learns what it needs from any node of a cluster.

use std::path::Path;
use std::time::Duration;

use client::{Admin, ClientConfig, Cluster, FeatureChange, Quorum, Security};
use config::{Origin, StaticConfig};
use env::{Env, Files};
use log::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use metadata::features;
use wire::messages::BrokerRegistrationRequest;
use wire::messages::broker_registration_request::{Feature, Listener};
use wire::{ErrorCode, Str, Uuid};

use crate::error::StartError;

/// Pause before a node that does not answer is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often a node says that it still waits.
const REMINDER_TRIES: u32 = 10;
/// Another node that chose the same id at the same time has registered by then.
const CLAIM_PAUSE: Duration = Duration::from_millis(500);
/// The first id that a joining node may get. The node that began the cluster has 1.
const FIRST_ID: i32 = 2;

/// Makes `settings` those of a node of the cluster that has a listener for clients at `address`.
/// Returns the cluster's id. Waits until a node answers there, unless the log directory belongs to
/// the cluster already.
///
/// # Errors
/// The log directory belongs to another cluster, or the cluster cannot be joined from here.
pub async fn join(
    env: &Env,
    address: &str,
    settings: &mut StaticConfig,
) -> Result<String, StartError> {
    let unsupported = |text: String| StartError::Unsupported(format!("--join {address}: {text}"));
    let mut of_client =
        ClientConfig::new(address, "ottla-join").map_err(|error| unsupported(error.to_string()))?;
    of_client.api_timeout = Duration::from_secs(10);
    let security = login(settings)?;
    of_client.security = security.clone();
    let is_local = of_client.bootstrap_servers.iter().all(|(host, _)| is_loopback(host));
    if !is_local && settings.origin("listeners") == Some(&Origin::BuiltIn) {
        settings.listen_on("0.0.0.0")?;
    }
    let stored = stored_identity(env.files(), settings);
    let admin = Admin::new(&Cluster::new(env, of_client));
    let mut tries = 0;
    let cluster = loop {
        match admin.describe_cluster(true).await {
            Ok(cluster) => break cluster,
            Err(error) => {
                if let Some((cluster_id, node_id)) = stored {
                    tracing::warn!(
                        "{address} does not answer, the node starts without it: {error}"
                    );
                    settings.join(node_id, &[address.to_owned()]);
                    return Ok(cluster_id);
                }
                if tries % REMINDER_TRIES == 0 {
                    tracing::warn!("waiting for {address}: {error}");
                }
                tries += 1;
                env.sleep(RETRY_PAUSE).await;
            }
        }
    };
    let cluster_id = cluster.cluster_id.to_string();
    if let Some((other, _)) = stored.as_ref().filter(|(id, _)| *id != cluster_id) {
        return Err(unsupported(format!(
            "the log directory belongs to cluster {other}, not to {cluster_id}; choose an empty \
             one, as with --override log.dirs=DIR"
        )));
    }
    let failed = |error: client::Error| unsupported(error.to_string());
    let quorum = with_voters_in_log(&admin).await.map_err(failed)?;
    let controllers = controllers_of(&quorum);
    if !is_local && controllers.iter().all(|(host, _)| is_loopback(host)) {
        return Err(unsupported(
            "the controller there listens on its own machine only; start that node with --listen \
             0.0.0.0"
                .to_owned(),
        ));
    }
    let servers: Vec<String> =
        controllers.iter().map(|(host, port)| bracketed(host, *port)).collect();
    let node_id = match stored {
        Some((_, node_id)) => node_id,
        None => {
            let voters = quorum.state.current_voters.iter().chain(&quorum.state.observers);
            let brokers = cluster.brokers.iter().map(|broker| broker.broker_id);
            let taken = brokers.chain(voters.map(|voter| voter.replica_id)).collect();
            claim_id(env, &admin, &cluster_id, (&servers, security), taken).await.map_err(failed)?
        }
    };
    settings.join(node_id, &servers);
    tracing::info!(cluster_id, node_id, "joining the cluster of {address}");
    Ok(cluster_id)
}

/// How this node logs in to others of its cluster, also before it has read the metadata: not at all
/// unless it was started with `--secure`.
///
/// # Errors
/// The settings were changed so that it cannot.
pub fn login(settings: &StaticConfig) -> Result<Security, StartError> {
    if settings.origin("listener.security.protocol.map") != Some(&Origin::BuiltIn) {
        return Ok(Security::default());
    }
    let get = |name: &str| settings.get(name).map(str::to_owned);
    let setting = "listener.name.controller.plain.sasl.jaas.config";
    let tls = tls::Settings::new(get);
    let security = Security::new("SASL_SSL", tls, "PLAIN", setting, settings.get(setting));
    security.map_err(|error| StartError::Unsupported(error.to_string()))
}

/// Takes the node id of a node that was started without a file before from its log directory.
pub fn keep_identity(files: &Files, settings: &mut StaticConfig) {
    if settings.origin("node.id") == Some(&Origin::BuiltIn)
        && let Some((_, node_id)) = stored_identity(files, settings)
        && node_id >= FIRST_ID
    {
        // The metadata log knows the controllers.
        let own = settings.get("listeners").unwrap_or_default();
        let own = own.split(',').find_map(|listener| listener.trim().strip_prefix("CONTROLLER://"));
        let own = own.unwrap_or(":9093");
        let host = if own.starts_with(':') { "localhost" } else { "" };
        let own = format!("{host}{own}");
        settings.join(node_id, &[own]);
    }
}

/// Returns cluster id and node id from the first log directory, if it has been in use.
fn stored_identity(files: &Files, settings: &StaticConfig) -> Option<(String, i32)> {
    let dirs = settings.get("log.dirs").or_else(|| settings.get("log.dir")).unwrap_or_default();
    let dir = dirs.split(',').map(str::trim).find(|dir| !dir.is_empty())?;
    // What cannot be read is named when the directory is opened.
    let bytes = files.read(Path::new(dir).join(META_PROPERTIES_FILE)).ok()?;
    let found = MetaProperties::decode(&bytes).ok()?;
    found.cluster_id.zip(found.node_id)
}

/// Describes the quorum. Where a lone voter stands in the settings only, its cluster first gets
/// voters that can change.
async fn with_voters_in_log(admin: &Admin) -> Result<Quorum, client::Error> {
    let quorum = admin.describe_quorum().await?;
    match quorum.state.current_voters.as_slice() {
        [only] if only.replica_directory_id == Uuid::ZERO => {}
        _ => return Ok(quorum),
    }
    let feature = Str::from_static("kraft.version");
    let raise = FeatureChange { feature, level: 1, kind: 1 };
    for (_, result) in admin.update_features(&[raise], false).await? {
        result?;
    }
    admin.describe_quorum().await
}

fn controllers_of(quorum: &Quorum) -> Vec<(String, u16)> {
    let is_voter = |id| quorum.state.current_voters.iter().any(|voter| voter.replica_id == id);
    let nodes = quorum.nodes.iter().filter(|node| is_voter(node.node_id));
    let listeners = nodes.filter_map(|node| node.listeners.first());
    listeners.map(|listener| (listener.host.to_string(), listener.port)).collect()
}

fn bracketed(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Finds an id that no other node has. Two nodes may join at the same time, so the id is registered
/// with a mark first: the last one to do so keeps it.
async fn claim_id(
    env: &Env,
    admin: &Admin,
    cluster_id: &str,
    (controllers, security): (&[String], Security),
    mut taken: Vec<i32>,
) -> Result<i32, client::Error> {
    let mut of_client = ClientConfig::new(&controllers.join(","), "ottla-join")?;
    of_client.controllers = true;
    of_client.security = security;
    let controller = Cluster::new(env, of_client);
    loop {
        let id = (FIRST_ID..).find(|id| !taken.contains(id)).unwrap_or(FIRST_ID);
        let mark = Str::copy_from(&format!("joining-{}", Uuid(env.random().uuid())));
        let request = claim(env, cluster_id, id, &mark);
        let response = controller.call_control(&request).await?;
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {
                env.sleep(CLAIM_PAUSE).await;
                let brokers = admin.describe_cluster(true).await?.brokers;
                let own = brokers.iter().find(|broker| broker.broker_id == id);
                if own.is_some_and(|own| own.rack.as_ref() == Some(&mark)) {
                    return Ok(id);
                }
                taken.extend(brokers.iter().map(|broker| broker.broker_id));
            }
            Some(ErrorCode::DuplicateBrokerRegistration) => {}
            _ => client::check(response.error_code, None)?,
        }
        taken.push(id);
    }
}

fn claim(env: &Env, cluster_id: &str, broker_id: i32, mark: &Str) -> BrokerRegistrationRequest {
    let supported = features::supported().map(|(name, range)| Feature {
        name: Str::copy_from(name),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Feature::default()
    });
    // Brokers show a node only to those who ask through a listener that it has, too.
    let listener = |(name, port, security_protocol)| Listener {
        name: Str::from_static(name),
        host: Str::from_static("localhost"),
        port,
        security_protocol,
        ..Listener::default()
    };
    let listeners = [("PLAINTEXT", 9092, 0), ("SASL_SSL", 9093, 3)].map(listener);
    BrokerRegistrationRequest {
        broker_id,
        cluster_id: Str::copy_from(cluster_id),
        incarnation_id: Uuid(env.random().uuid()),
        listeners: listeners.into(),
        features: supported.collect(),
        rack: Some(mark.clone()),
        log_dirs: vec![Uuid(env.random().uuid())],
        previous_broker_epoch: -1,
        ..BrokerRegistrationRequest::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_has_joined_keeps_its_id_without_being_told() {
        let env = Env::sim(1);
        let settings = |node_id: i32| {
            let identity = MetaProperties::new("cluster", node_id, Uuid([1; 16])).encode();
            env.files().create_dir_all("/data").expect("a folder");
            env.files().write_atomically("/data/meta.properties", &identity).expect("a file");
            let mut settings = StaticConfig::without_file("/data");
            keep_identity(env.files(), &mut settings);
            config::ServerConfig::new(settings).expect("a configuration")
        };
        let joined = settings(3);
        assert_eq!(joined.node.node_id, 3);
        assert!(joined.quorum.voters.is_empty(), "the metadata log knows the voters");
        let first = settings(1);
        assert_eq!((first.node.node_id, first.quorum.voters.len()), (1, 1));
    }
}
