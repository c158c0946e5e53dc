//! Tells the image's health check how to probe this node.
//!
//! The check cannot read that from its own environment, which lacks what a start script has
//! exported. So a node writes one line to `$OTTLA_HEALTH_DIR/ottla-PID`, which
//! `deploy/container/healthcheck` reads.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use config::ServerConfig;

/// The image sets it.
pub(super) const DIR_VARIABLE: &str = "OTTLA_HEALTH_DIR";

/// Reports that the node is not ready, although it may listen already.
pub(crate) fn starting() {
    write("starting");
}

/// Reports that the node has started, with the addresses of its `metrics.listeners`.
pub(crate) fn started(config: &ServerConfig, metrics: &[SocketAddr]) {
    // The check has no TLS client.
    let is_http = config.metrics.listeners.iter().all(|it| it.starts_with("http://"));
    let Some(mut address) = metrics.first().copied().filter(|_| is_http) else {
        return write("started");
    };
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    write(&format!("http://{address}/ready"));
}

fn write(line: &str) {
    let Some(dir) = std::env::var_os(DIR_VARIABLE).filter(|it| !it.is_empty()) else {
        return;
    };
    let path = Path::new(&dir).join(format!("ottla-{}", std::process::id()));
    if let Err(error) = std::fs::write(&path, line) {
        tracing::warn!("cannot write {} for the health check: {error}", path.display());
    }
}
