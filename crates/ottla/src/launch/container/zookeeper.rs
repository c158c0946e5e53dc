//! A broker that expects ZooKeeper in its own container, as test kits start it, runs as a KRaft node.

use std::io::Write as _;
use std::path::Path;

use config::endpoint::{is_loopback, parse_host_port};
use config::{Origin, StaticConfig};
use node::StartError;

use super::{DEFAULT_NAME, data_dir};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const VOTERS: &str = "controller.quorum.voters";

/// Gives such a broker a controller, and returns whether it is one. A broker with a ZooKeeper
/// elsewhere may be one of several, each of which would become a cluster of its own.
pub(super) fn replace(root: &Path, settings: &mut StaticConfig) -> Result<bool, StartError> {
    let is_default =
        |name| matches!(settings.origin(name), Some(Origin::File(file, _)) if file == DEFAULT_NAME);
    let listeners = settings.get("listeners").unwrap_or_default().trim().to_owned();
    let lacks_controller = is_default(VOTERS)
        && is_default("controller.listener.names")
        && !listeners.to_ascii_uppercase().contains("CONTROLLER://");
    let Some(zookeeper) = settings.get("zookeeper.connect").filter(|_| lacks_controller) else {
        return Ok(false);
    };
    if !parse_host_port(zookeeper.trim()).is_some_and(|it| is_loopback(&it.host)) {
        return Err(StartError::Unsupported(format!(
            "zookeeper.connect={zookeeper}: ZooKeeper is not supported; configure KRaft, beginning \
             with KAFKA_PROCESS_ROLES"
        )));
    }
    settings.remove("zookeeper.connect");
    // If the volume has a ZooKeeper cluster's data, the node has to find and reject it.
    if settings.origin("log.dirs") == Some(&Origin::BuiltIn) {
        let is_of_bitnami = settings.get("log.dirs").is_some_and(|it| it.contains("/bitnami/"));
        let dir = data_dir(root, is_of_bitnami, true);
        settings.set("log.dirs", dir.to_string_lossy(), Origin::BuiltIn);
    }
    let port = (9094..=u16::MAX).find(|port| !listeners.contains(&format!(":{port}")));
    let controller = format!("127.0.0.1:{}", port.unwrap_or_default());
    let id = settings.get("broker.id").or_else(|| settings.get("node.id"));
    let id = id.unwrap_or_default().trim().to_owned();
    let origin = Origin::Environment("KAFKA_ZOOKEEPER_CONNECT".to_owned());
    if let Some(map) = settings.get(PROTOCOL_MAP) {
        let map = format!("{},CONTROLLER:PLAINTEXT", map.trim());
        settings.set(PROTOCOL_MAP, map, origin.clone());
    }
    settings.set("listeners", format!("{listeners},CONTROLLER://{controller}"), origin.clone());
    settings.set(VOTERS, format!("{id}@{controller}"), origin.clone());
    settings.set("node.id", id, origin);
    Ok(true)
}

/// Prints the line that test kits wait for in ZooKeeper mode.
pub(super) fn report_start(node_id: &str) {
    tracing::warn!("KAFKA_ZOOKEEPER_CONNECT is ignored: this node is a KRaft cluster of its own");
    // A closed stdout is no reason not to serve.
    let _ = writeln!(std::io::stdout(), "[KafkaServer id={node_id}] started");
}
