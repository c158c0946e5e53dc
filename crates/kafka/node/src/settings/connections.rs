//! The bounds on connections, requests and their memory.

use std::collections::BTreeMap;
use std::time::Duration;

use config::ServerConfig;
use env::Env;
use metadata::ClientQuotasImage;
use net::{Limits, ListenerLimits};
use security::quota::{QuotaWindow, connection_rates};

use super::listeners::address_of;
use super::{NEVER, open_files};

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
    let queued = usize::try_from(network.queued_max_request_bytes).ok().filter(|max| *max > 0);
    Limits {
        request_bytes_max: u32::try_from(network.socket_request_max_bytes).unwrap_or(0),
        requests_memory_bytes: queued
            .unwrap_or_else(|| env.memory_budget(defaults.requests_memory_bytes)),
        replies_memory_bytes: env.memory_budget(defaults.replies_memory_bytes),
        connections_max: bound_of(Some(network.max_connections)),
        strangers_max: defaults.strangers_max.min(open_files(env).connections / 2),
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
