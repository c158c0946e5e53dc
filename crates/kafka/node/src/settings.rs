//! What the configuration means for each part of the node.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use client_core::{Sasl, Security};
use config::endpoint::{self, Endpoint};
use config::{FlushBeforeAck, NodeKeys, ServerConfig, StaticConfig, Value};
use env::Env;
use log::LogDirsOptions;
use metadata::{ClientQuotasImage, Image, ResourceType};
use net::{Limits, ListenerLimits, ListenerSpec, SecurityProtocol};
use parking_lot::Mutex;
use quorum_node::{Settings as QuorumSettings, SnapshotSettings, static_voters};
use replication::{
    BrokerDefaults, CleanerSettings, Cordoned, DirectorySettings, ExpiryIntervals, FetcherSettings,
    ThrottleSettings, TopicSettings, TopicSettingsOf, UpkeepIntervals,
};
use security::quota::{QuotaWindow, connection_rates};
use system_topics::Names;
use web::RotatingPassword;
use wire::Uuid;
use wire::topic_change::TopicMark;

use crate::error::StartError;

/// How often certificates are looked at again.
const RENEWAL: Duration = Duration::from_secs(10);

/// The files and connections that this process may have open. The limit is raised as far as the
/// system allows, as Java does.
fn open_files(env: &Env) -> usize {
    usize::try_from(env.raise_open_files_limit()).unwrap_or(usize::MAX)
}

/// The settings of log directories. The cluster id is only told where it was given from outside.
pub(crate) fn log_dirs(
    env: &Env,
    config: &ServerConfig,
    cluster_id: Option<String>,
) -> LogDirsOptions {
    let mut dirs: Vec<PathBuf> = config.log_manager.dirs().iter().map(PathBuf::from).collect();
    dirs.extend(metadata_only_dir(config));
    let threads = config.log_manager.num_recovery_threads_per_data_dir;
    LogDirsOptions {
        dirs,
        node_id: config.node.node_id,
        cluster_id,
        // A file that is opened anew for each record costs as much as the record. The other half
        // is for connections.
        open_files_max: open_files(env) / 2,
        min_free_bytes: u64::try_from(config.log_manager.dirs_min_free_bytes).ok(),
        recovery_threads_per_dir: usize::try_from(threads).unwrap_or(1),
    }
}

fn metadata_only_dir(config: &ServerConfig) -> Option<PathBuf> {
    let dir = PathBuf::from(config.metadata_log.dir.as_ref()?);
    config.log_manager.dirs().iter().all(|it| dir != std::path::Path::new(it)).then_some(dir)
}

/// Where the metadata log is.
pub fn metadata_dir(config: &ServerConfig) -> PathBuf {
    match &config.metadata_log.dir {
        Some(dir) => PathBuf::from(dir),
        None => config.log_manager.dirs().first().map(PathBuf::from).unwrap_or_default(),
    }
}

/// A duration from a setting in ms; negative counts as none.
pub fn ms(value: impl TryInto<u64>) -> Duration {
    Duration::from_millis(value.try_into().unwrap_or(0))
}

/// As good as for ever.
const NEVER: Duration = Duration::from_secs(u32::MAX as u64);

/// How often something is done; as in Kafka not at all if the setting is not above 0.
fn every_ms(value: impl TryInto<u64>) -> Duration {
    match ms(value) {
        Duration::ZERO => NEVER,
        every => every,
    }
}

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

fn non_negative(value: impl TryInto<u64>) -> u64 {
    value.try_into().unwrap_or(0)
}

/// The listeners to open: those of controllers, or those of clients and brokers.
pub(crate) async fn listeners(
    env: &Env,
    config: &ServerConfig,
    of_controllers: bool,
) -> Result<Vec<ListenerSpec>, StartError> {
    let bound = config.listeners.bound.iter();
    let mut specs = Vec::new();
    for endpoint in bound.filter(|e| config.listeners.is_controller(&e.listener) == of_controllers)
    {
        let address = resolve(env, endpoint).await?;
        let network = &config.network;
        let mut spec = ListenerSpec::new(&endpoint.listener, protocol(endpoint), address);
        spec.backlog = u32::try_from(network.socket_listen_backlog_size).unwrap_or(50);
        spec.receive_buffer = socket_buffer(network.socket_receive_buffer_bytes);
        spec.send_buffer = socket_buffer(network.socket_send_buffer_bytes);
        let on_port = config.listeners.bound.iter().filter(|it| it.port == endpoint.port);
        let has_own_port = endpoint.port == 0 || on_port.count() == 1;
        spec.both_loopbacks = !of_controllers && has_own_port && config.uses_both_loopbacks();
        spec.limits = listener_limits(config, &endpoint.listener);
        if let SecurityProtocol::Ssl | SecurityProtocol::SaslSsl = spec.protocol {
            let settings = ssl_settings(config, &endpoint.listener);
            spec.tls = Some(acceptor(env, settings, &endpoint.listener)?);
        }
        specs.push(spec);
    }
    Ok(specs)
}

/// The size of a socket's buffer, or `None` for one that the system lets grow with its connection.
/// Kafka's default is in every copied `server.properties`. It would hold a connection to a distant
/// node to that many bytes a round trip, and make large requests dearer on a near one.
fn socket_buffer(bytes: i32) -> Option<usize> {
    const KAFKA_DEFAULT: usize = 102_400;
    usize::try_from(bytes).ok().filter(|bytes| *bytes != KAFKA_DEFAULT)
}

/// The settings `ssl.*` of a listener, or those of all.
pub fn ssl_settings(config: &ServerConfig, listener: &str) -> tls::Settings {
    let (statics, prefix) = (config.static_config(), listener.to_lowercase());
    tls::Settings::new(|name| {
        let own = format!("listener.name.{prefix}.{name}");
        let dynamic = config.broker_settings().get(&own).map(String::as_str);
        let of_file = || statics.get(&own).or_else(|| statics.get(name));
        dynamic.or_else(of_file).map(str::to_owned)
    })
}

/// The keys of a listener. Files that change are read again while the node runs.
pub fn acceptor(
    env: &Env,
    settings: tls::Settings,
    listener: &str,
) -> Result<Arc<tls::Acceptor>, StartError> {
    let acceptor = tls::Acceptor::new(env, settings);
    let acceptor = acceptor
        .map_err(|error| StartError::Unsupported(format!("listener {listener}: {error}")))?;
    let acceptor = Arc::new(acceptor);
    let (renewed, own, name) = (Arc::downgrade(&acceptor), env.clone(), listener.to_owned());
    drop(env.spawn("renew certificates", async move {
        loop {
            own.tick(RENEWAL).await;
            let Some(acceptor) = renewed.upgrade() else { return };
            renew(&acceptor, &name);
        }
    }));
    Ok(acceptor)
}

/// Takes new keys and certificates for new connections; the old connections go on.
pub fn renew(acceptor: &tls::Acceptor, listener: &str) {
    match acceptor.renew() {
        Ok(true) => tracing::info!("reloaded the TLS certificates of listener {listener}"),
        Ok(false) => {}
        Err(error) => tracing::error!(
            "cannot reload the TLS certificates of listener {listener}, keeping the previous \
             ones: {error}"
        ),
    }
}

/// How this node connects to controllers.
pub fn to_controllers(config: &ServerConfig) -> Result<Security, StartError> {
    match config.listeners.controller_names.first() {
        Some(listener) => security(config, listener, "sasl.mechanism.controller.protocol"),
        None => Ok(Security::default()),
    }
}

/// How this node connects to brokers.
pub fn to_brokers(config: &ServerConfig) -> Result<Security, StartError> {
    let listener = &config.listeners.inter_broker;
    security(config, listener, "sasl.mechanism.inter.broker.protocol")
}

/// How nodes connect to each other through a listener. The line that names the users of a mechanism
/// also says who the node itself is.
fn security(config: &ServerConfig, listener: &str, setting: &str) -> Result<Security, StartError> {
    let protocol = config.listeners.protocol(listener).map_or("PLAINTEXT", |it| it.name());
    let mechanism = match config.value(setting) {
        Some(Value::String(mechanism)) => mechanism.as_str(),
        _ => "",
    };
    let setting = login_setting(listener, mechanism);
    let (name, of) = (listener.to_lowercase(), mechanism.to_lowercase());
    let statics = config.static_config();
    let get = |setting: &str| {
        let own = statics.get(&format!("listener.name.{name}.{of}.{setting}"));
        let own = own.or_else(|| statics.get(&format!("listener.name.{name}.{setting}")));
        own.or_else(|| statics.get(setting)).map(str::to_owned)
    };
    let sasl = Sasl { mechanism, setting: &setting, line: statics.get(&setting), get: &get };
    let security = Security::with_login(protocol, ssl_settings(config, listener), &sasl)
        .map_err(|error| StartError::Unsupported(error.to_string()))?;
    let uses_sasl = protocol.starts_with("SASL_");
    Ok(match generated_password(statics, &setting).filter(|_| uses_sasl) {
        Some(password) => security.with_rotating_password(NodeKeys::USER, password),
        None => security,
    })
}

/// The nodes' password, if `--secure` has generated this JAAS setting.
fn generated_password(statics: &StaticConfig, setting: &str) -> Option<RotatingPassword> {
    let keys = statics.keys_of_login(setting)?.clone();
    Some(RotatingPassword::new(move || keys.current().password.clone()))
}

fn login_setting(listener: &str, mechanism: &str) -> String {
    let (listener, of) = (listener.to_lowercase(), mechanism.to_lowercase());
    format!("listener.name.{listener}.{of}.sasl.jaas.config")
}

/// The line by which this node logs in to brokers.
pub fn own_login(config: &ServerConfig) -> Option<&str> {
    config.static_config().get(&own_login_setting(config))
}

/// The password with which this node logs in to brokers, if `--secure` has generated it.
pub(crate) fn own_generated_password(config: &ServerConfig) -> Option<RotatingPassword> {
    generated_password(config.static_config(), &own_login_setting(config))
}

fn own_login_setting(config: &ServerConfig) -> String {
    let mechanism = match config.value("sasl.mechanism.inter.broker.protocol") {
        Some(Value::String(mechanism)) => mechanism.as_str(),
        _ => "",
    };
    login_setting(&config.listeners.inter_broker, mechanism)
}

async fn resolve(env: &Env, endpoint: &Endpoint) -> Result<SocketAddr, StartError> {
    let port = endpoint.port;
    match endpoint.host.as_deref() {
        None | Some("") => Ok(SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))),
        Some(host) => match address_of(env, host).await {
            Ok(address) => Ok(SocketAddr::from((address, port))),
            Err(source) => Err(StartError::Host {
                listener: endpoint.listener.clone(),
                host: host.to_owned(),
                source,
            }),
        },
    }
}

/// The address of a host, an IPv4 one if there is any: clients that were told "localhost" try that
/// first or fall back to it, and Java prefers it, too.
async fn address_of(env: &Env, host: &str) -> io::Result<IpAddr> {
    if let Ok(address) = host.parse() {
        return Ok(address);
    }
    let found = env.network().resolve(host, 0).await?;
    let v4 = found.iter().find(|address| address.is_ipv4());
    Ok(v4.unwrap_or(&found[0]).ip())
}

fn protocol(endpoint: &Endpoint) -> SecurityProtocol {
    match endpoint.protocol {
        endpoint::SecurityProtocol::Plaintext => SecurityProtocol::Plaintext,
        endpoint::SecurityProtocol::Ssl => SecurityProtocol::Ssl,
        endpoint::SecurityProtocol::SaslPlaintext => SecurityProtocol::SaslPlaintext,
        endpoint::SecurityProtocol::SaslSsl => SecurityProtocol::SaslSsl,
    }
}

fn bound_of(value: Option<i32>) -> usize {
    value.and_then(|value| usize::try_from(value).ok()).unwrap_or(i32::MAX as usize)
}

fn rate(value: Option<i32>) -> u32 {
    value.and_then(|value| u32::try_from(value).ok()).unwrap_or(i32::MAX as u32)
}

/// Bounds on the connections of one listener.
pub(crate) fn listener_limits(config: &ServerConfig, listener: &str) -> ListenerLimits {
    let listeners = &config.listeners;
    let own = listeners.limits(listener);
    // Controllers have a total of their own.
    let sharing = listeners.bound.iter().filter(|e| !listeners.is_controller(&e.listener)).count();
    ListenerLimits {
        connections_max: bound_of(own.max_connections),
        connection_creation_rate: rate(own.max_connection_creation_rate),
        protected: sharing > 1 && listener == listeners.inter_broker,
    }
}

/// Bounds on connections, requests and memory. Hosts with a bound of their own count, as in Apache
/// Kafka, as the address that they have now.
pub(crate) async fn limits(env: &Env, config: &ServerConfig) -> Limits {
    let network = &config.network;
    let defaults = Limits::default();
    let mut overrides = BTreeMap::new();
    for (host, limit) in &network.max_connections_per_ip_overrides.0 {
        match address_of(env, host).await {
            Ok(address) => {
                let limit = usize::try_from(*limit).unwrap_or(0);
                overrides.insert(address.to_canonical(), limit);
            }
            Err(error) => tracing::warn!(
                "max.connections.per.ip.overrides: cannot resolve {host}, ignoring its limit: \
                 {error}"
            ),
        }
    }
    // Without files for logs nothing can be written, whoever connects.
    let room = open_files(env) / 2;
    let queued = usize::try_from(network.queued_max_request_bytes).ok().filter(|max| *max > 0);
    Limits {
        request_bytes_max: u32::try_from(network.socket_request_max_bytes).unwrap_or(0),
        requests_memory_bytes: queued
            .unwrap_or_else(|| env.memory_budget(defaults.requests_memory_bytes)),
        replies_memory_bytes: env.memory_budget(defaults.replies_memory_bytes),
        connections_max: bound_of(Some(network.max_connections)).min(room),
        strangers_max: defaults.strangers_max.min(room / 2),
        connections_per_address_max: bound_of(Some(network.max_connections_per_ip)),
        connections_per_address_overrides: overrides,
        connection_creation_rate: rate(Some(network.max_connection_creation_rate)),
        idle_max: match u64::try_from(network.connections_max_idle_ms) {
            Ok(idle_ms) => Duration::from_millis(idle_ms),
            Err(_) => NEVER,
        },
        ..defaults
    }
}

/// Adds the quotas of addresses to the bounds on connections.
pub(crate) async fn limit_addresses(
    env: &Env,
    quotas: &ClientQuotasImage,
    config: &ServerConfig,
    limits: &mut Limits,
) {
    let quota = &config.quota;
    limits.connection_rate_window =
        QuotaWindow::new(quota.quota_window_num, quota.quota_window_size_seconds);
    for (host, rate) in connection_rates(quotas) {
        // The conversion saturates.
        let rate = rate as u32;
        match host {
            None => limits.connection_rate_of_address = rate,
            Some(host) => match address_of(env, &host).await {
                Ok(address) => {
                    limits.connection_rate_overrides.insert(address.to_canonical(), rate);
                }
                Err(error) => {
                    tracing::warn!("cannot resolve {host}, ignoring its connection quota: {error}");
                }
            },
        }
    }
}

/// Settings of log directories and of moves between them.
pub(crate) fn directories(config: &ServerConfig) -> DirectorySettings {
    let replication = &config.replication;
    let limit = config.throttle.replica_alter_log_dirs_io_max_bytes_per_second;
    let sample_seconds =
        non_negative(replication.alter_log_dirs_replication_quota_window_size_seconds);
    DirectorySettings {
        cordoned: Cordoned::of_setting(&config.log_manager.cordoned_log_dirs),
        metadata_only: metadata_only_dir(config).map(Into::into),
        lost: config.log_manager.lost_log_dirs.iter().filter_map(|id| id.parse().ok()).collect(),
        deletes_replaced: config.is_self_balancing(),
        trash_retention_ms: config.log_manager.trash_retention_ms,
        trash_max_disk_percent: non_negative(config.log_manager.trash_max_disk_percent),
        move_bytes_per_second_max: non_negative(limit),
        rate_samples: u32::try_from(replication.alter_log_dirs_replication_quota_window_num)
            .unwrap_or(1),
        rate_sample_ms: sample_seconds.saturating_mul(1_000),
        copy_bytes_max: u32::try_from(replication.replica_fetch_max_bytes).unwrap_or(1 << 20),
    }
}

/// How many replicas move between directories at a time: as many as there are directories, unless
/// something else is said.
pub(crate) fn moves_max(config: &ServerConfig, directories: usize) -> usize {
    let threads = config.replication.num_replica_alter_log_dirs_threads;
    threads.and_then(|threads| usize::try_from(threads).ok()).unwrap_or(directories).max(1)
}

/// How often checkpoints are written.
pub(crate) fn upkeep(config: &ServerConfig) -> UpkeepIntervals {
    let log = &config.log_manager;
    UpkeepIntervals {
        high_watermarks: every_ms(config.replication.replica_high_watermark_checkpoint_interval_ms),
        recovery_points: every_ms(log.flush_offset_checkpoint_interval_ms),
        log_start_offsets: every_ms(log.flush_start_offset_checkpoint_interval_ms),
    }
}

/// How often producers not heard of are looked for.
pub(crate) fn producer_expiry(config: &ServerConfig) -> Duration {
    ms(config.log_manager.producer_id_expiration_check_interval_ms)
}

/// When retention looks at the logs.
pub(crate) fn expiry(config: &ServerConfig) -> ExpiryIntervals {
    let log = &config.log_manager;
    ExpiryIntervals {
        first: ms(log.initial_task_delay_ms),
        every: ms(log.retention_check_interval_ms),
    }
}

/// How compaction is done.
pub(crate) fn cleaner(env: &Env, config: &ServerConfig) -> CleanerSettings {
    let log = &config.log_manager;
    let threads = if log.cleaner_enable { log.cleaner_threads } else { 0 };
    CleanerSettings {
        threads: usize::try_from(threads).unwrap_or(0),
        dedupe_buffer_bytes: replication::dedupe_buffer_bytes(env, config),
        load_factor: log.cleaner_io_buffer_load_factor,
        io_buffer_bytes: usize::try_from(log.cleaner_io_buffer_size).unwrap_or(0),
        bytes_per_second: log.cleaner_io_max_bytes_per_second,
        backoff: ms(log.cleaner_backoff_ms),
    }
}

/// Bytes per second that are read in search of bit rot; none with 0.
pub(crate) fn scrubber(config: &ServerConfig) -> f64 {
    config.log_manager.scrub_bytes_per_second
}

/// Tells the settings of topics: what the image says of them over what the broker says. Topics
/// without settings of their own share one object, since there may be tens of thousands.
pub(crate) fn topic_settings(config: Arc<ArcSwap<ServerConfig>>) -> Arc<TopicSettingsOf> {
    // These settings need a restart.
    let statics = config.load_full();
    let names = Names::of(|setting| statics.static_config().get(setting));
    let of_defaults: Mutex<Option<(Arc<ServerConfig>, Arc<TopicSettings>)>> = Mutex::default();
    Arc::new(move |image: &Image, topic: &str| {
        let config = config.load_full();
        let overrides = image.configs.of(ResourceType::Topic, topic);
        let mark = image.topics.id(topic).map(|id| image.topic_mark(id)).unwrap_or_default();
        let holds_definitions = names.holds_definitions(topic);
        let is_special = holds_definitions || topic == tier::METADATA_TOPIC;
        if overrides.is_some() || is_special || mark != TopicMark::default() {
            let overrides = overrides.into_iter().flat_map(|map| map.iter());
            let overrides = overrides.map(|(name, value)| (&**name, &**value));
            return Arc::new(
                settings_of(&config, topic, holds_definitions, overrides).with_mark(mark),
            );
        }
        let mut shared = of_defaults.lock();
        if let Some((of, settings)) = shared.as_ref()
            && Arc::ptr_eq(of, &config)
        {
            return Arc::clone(settings);
        }
        let settings = settings_of(&config, topic, false, std::iter::empty());
        *shared = Some((config, Arc::clone(&settings)));
        settings
    })
}

fn settings_of<'a>(
    config: &ServerConfig,
    topic: &str,
    holds_definitions: bool,
    overrides: impl Iterator<Item = (&'a str, &'a str)>,
) -> Arc<TopicSettings> {
    let log_manager = &config.log_manager;
    let describes_tier = topic == tier::METADATA_TOPIC && config.remote_log.is_enabled();
    let broker = BrokerDefaults {
        producer_id_expiration_ms: i64::from(log_manager.producer_id_expiration_ms),
        // A power loss must not undo what others rely on: a schema's ID, or the record of an upload,
        // after which the local segment is deleted.
        flush_before_ack: if holds_definitions || describes_tier {
            FlushBeforeAck::InSyncReplicas
        } else {
            log_manager.flush_before_ack
        },
    };
    let (mut log_config, unusable) = config.topic_defaults.log_config_of_stored(overrides);
    log_config.remote_storage_enable &= crate::tiered::may_be_tiered(topic);
    if describes_tier {
        // Whatever it was created with or inherits: remote records are lost with their metadata.
        (log_config.retention_ms, log_config.retention_bytes) = (-1, -1);
        log_config.cleanup_policy.compact = false;
    }
    for error in unusable {
        tracing::warn!(topic, "ignoring an invalid stored topic setting: {error}");
    }
    Arc::new(TopicSettings::new(&log_config, broker))
}

/// How replicas are fetched from their leaders.
pub(crate) fn fetchers(config: &ServerConfig) -> FetcherSettings {
    let replication = &config.replication;
    FetcherSettings {
        per_leader: u32::try_from(replication.num_replica_fetchers).unwrap_or(1),
        wait_max: ms(replication.replica_fetch_wait_max_ms),
        min_bytes: replication.replica_fetch_min_bytes,
        response_max_bytes: replication.replica_fetch_response_max_bytes,
        partition_max_bytes: replication.replica_fetch_max_bytes,
        backoff_max: ms(replication.replica_fetch_backoff_ms),
        timeout: ms(replication.replica_socket_timeout_ms),
    }
}

/// How fast throttled replicas may be copied between brokers.
pub(crate) fn throttles(config: &ServerConfig) -> ThrottleSettings {
    let (rates, quota) = (&config.throttle, &config.replication);
    ThrottleSettings {
        leader_rate: non_negative(rates.leader_replication_throttled_rate),
        follower_rate: non_negative(rates.follower_replication_throttled_rate),
        samples: u32::try_from(quota.replication_quota_window_num).unwrap_or(1),
        sample_ms: non_negative(quota.replication_quota_window_size_seconds) * 1_000,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_size_that_somebody_chose_fixes_the_buffer_of_a_socket() {
        assert_eq!([-1, 102_400, 65_536].map(socket_buffer), [None, None, Some(65_536)]);
    }
}
