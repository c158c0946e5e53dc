//! The address of a broker in a response.
//!
//! It is the registered one, with one exception. If the only broker of a cluster has the container
//! image's default for `advertised.listeners`, the address depends on where the client is, so that
//! one listener serves both the container's host and other containers.

mod routes;

use std::net::{IpAddr, SocketAddr};

use config::Origin;
use metadata::BrokerRegistration;
use requests::Source;
use wire::Str;

use self::routes::Routes;
use crate::connection::ConnectionState;
use crate::request::Request;

/// Where a client is, seen from a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientLocation {
    /// In the container, or on its host behind a published port.
    Host,
    /// On a network of the container, where it has connected to this address.
    Neighbor(SocketAddr),
    /// Perhaps behind NAT, where the container's address is of no use. Docker Desktop, for one,
    /// gives connections from the host arbitrary source addresses.
    Unknown,
}

/// Returns the host and port at which the sender of a request reaches a broker.
pub(crate) fn of(broker: &BrokerRegistration, request: &Request) -> Option<(Str, i32)> {
    let endpoint = broker.endpoint(&request.listener)?;
    let state = request.connection.state::<ConnectionState>();
    // A Kerberos ticket is for a host name.
    let location = state
        .filter(|_| request.image.cluster.brokers.len() == 1 && request.source != Source::Kerberos)
        .map(|state| *state.location.get_or_init(|| locate(request)));
    let (host, port) = match location {
        Some(ClientLocation::Host) => (Str::from_static("localhost"), endpoint.port),
        Some(ClientLocation::Neighbor(local)) => (local.ip().to_string().into(), local.port()),
        Some(ClientLocation::Unknown) | None => (endpoint.host.clone(), endpoint.port),
    };
    Some((host, i32::from(port)))
}

fn locate(request: &Request) -> ClientLocation {
    let (config, connection) = (request.broker.config(), &request.connection);
    let is_default =
        config.static_config().origin("advertised.listeners") == Some(&Origin::BuiltIn);
    let is_wildcard = |host: &str| host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let bound = config.listeners.bound.iter().find(|it| it.listener == connection.listener());
    let is_on_all_interfaces = bound.is_some_and(|it| it.host.as_deref().is_none_or(is_wildcard));
    match connection.local_address() {
        // A certificate is for the registered name.
        Some(local) if is_default && is_on_all_interfaces && !connection.has_tls() => {
            let routes = Routes::read(request.broker.env.files());
            classify(connection.peer_address().ip(), local, &routes)
        }
        _ => ClientLocation::Unknown,
    }
}

fn classify(peer: IpAddr, local: SocketAddr, routes: &Routes) -> ClientLocation {
    let (peer, own) = (peer.to_canonical(), local.ip().to_canonical());
    // Rootless engines forward a published port from inside the container's network namespace.
    if peer.is_loopback() || peer == own || routes.is_gateway(peer) {
        ClientLocation::Host
    } else if routes.is_on_link(peer) {
        ClientLocation::Neighbor(SocketAddr::new(own, local.port()))
    } else {
        ClientLocation::Unknown
    }
}
