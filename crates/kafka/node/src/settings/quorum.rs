//! The settings of the metadata quorum.

use config::ServerConfig;
use config::endpoint::Endpoint;
use quorum_node::{Settings as QuorumSettings, SnapshotSettings, static_voters};
use wire::Uuid;

use super::non_negative;

/// The quorum's settings; `controllers` are the controller listeners with the ports they got.
pub(crate) fn quorum(
    config: &ServerConfig,
    cluster_id: &str,
    directory_id: Uuid,
    controllers: &[Endpoint],
) -> QuorumSettings {
    let quorum = &config.quorum;
    let log = &config.metadata_log;
    let listener = config.listeners.controller_names.first().cloned().unwrap_or_default();
    let voters = quorum.voters.iter();
    let voters = voters.map(|v| (v.id, v.address.host.clone(), v.address.port));
    let mut settings = QuorumSettings::new(cluster_id, config.node.node_id, directory_id);
    settings.is_controller = config.node.process_roles.controller;
    settings.controller_endpoints = controllers.iter().map(quorum_endpoint).collect();
    settings.static_voters = static_voters(voters, &listener);
    settings.bootstrap_servers = bootstrap_servers(config, &listener);
    settings.controller_listener = listener;
    settings.auto_join = quorum.auto_join_enable;
    settings.is_loopback_by_default = config.static_config().origin("listeners")
        == Some(&config::Origin::BuiltIn)
        && crate::member::has_no_file(config)
        && controllers
            .iter()
            .all(|it| it.host.as_deref().is_some_and(config::endpoint::is_loopback));
    let timeouts = &mut settings.timeouts;
    timeouts.election = non_negative(quorum.election_timeout_ms);
    timeouts.election_backoff_max = non_negative(quorum.election_backoff_max_ms);
    timeouts.fetch = non_negative(quorum.fetch_timeout_ms);
    timeouts.request = non_negative(quorum.request_timeout_ms);
    timeouts.retry_backoff = non_negative(quorum.retry_backoff_ms);
    settings.fetch_max_bytes = u32::try_from(quorum.fetch_max_bytes).unwrap_or(u32::MAX);
    settings.fetch_snapshot_max_bytes =
        u32::try_from(quorum.fetch_snapshot_max_bytes).unwrap_or(u32::MAX);
    settings.batch_bytes_max = usize::try_from(log.max_batch_size_in_bytes).unwrap_or(8 << 20);
    settings.snapshots = SnapshotSettings {
        new_record_bytes_max: non_negative(log.max_record_bytes_between_snapshots),
        interval_ms_max: non_negative(log.max_snapshot_interval_ms),
        retention_bytes: log.max_retention_bytes,
        retention_ms: log.max_retention_ms,
    };
    let segment_bytes = log.internal_segment_bytes.unwrap_or(log.segment_bytes);
    settings.segment_bytes = u32::try_from(segment_bytes).unwrap_or(1 << 30);
    settings.segment_ms = log.segment_ms;
    settings
}

/// `controller.quorum.bootstrap.servers` as the quorum knows them.
pub(crate) fn bootstrap_servers(
    config: &ServerConfig,
    listener: &str,
) -> Vec<quorum_node::Endpoint> {
    let servers = config.quorum.bootstrap_servers.iter();
    servers
        .map(|server| quorum_node::Endpoint {
            name: listener.to_owned(),
            host: server.host.clone(),
            port: server.port,
        })
        .collect()
}

/// A listener as the quorum knows it.
pub(crate) fn quorum_endpoint(endpoint: &Endpoint) -> quorum_node::Endpoint {
    quorum_node::Endpoint {
        name: endpoint.listener.clone(),
        host: endpoint.host.clone().unwrap_or_else(|| "localhost".to_owned()),
        port: endpoint.port,
    }
}
