//! The listeners that a node opens, with their addresses and certificates.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use config::ServerConfig;
use config::endpoint::{self, Endpoint};
use env::Env;
use net::{ListenerSpec, SecurityProtocol};

use super::listener_limits;
use crate::error::StartError;

/// How often certificates are looked at again.
const RENEWAL: Duration = Duration::from_secs(10);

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
        spec.is_of_controller = of_controllers;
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
pub(super) async fn address_of(env: &Env, host: &str) -> io::Result<IpAddr> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_size_that_somebody_chose_fixes_the_buffer_of_a_socket() {
        assert_eq!([-1, 102_400, 65_536].map(socket_buffer), [None, None, Some(65_536)]);
    }
}
