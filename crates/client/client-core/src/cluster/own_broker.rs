//! How a client recognizes and reaches the broker in its own process. The advertised address may lead
//! there only from outside, as it does behind a port mapping.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::OnceLock;

use env::Env;

/// A listener of the broker in the client's process.
#[derive(Debug)]
pub struct OwnBroker {
    advertised: (String, u16),
    bound: (String, u16),
    /// This machine's name, once it was needed.
    own_name: OnceLock<String>,
    /// Where the advertised address leads, once that is known.
    resolved: OnceLock<Vec<SocketAddr>>,
}

impl OwnBroker {
    /// Each address is a host and a port. `advertised` is the one in the metadata, and an empty host is
    /// this machine's name. For `bound`, an empty host is every interface.
    pub fn new(advertised: (String, u16), bound: (String, u16)) -> Self {
        Self { advertised, bound, own_name: OnceLock::new(), resolved: OnceLock::new() }
    }

    /// The host and port in the metadata. TLS and Kerberos verify this name.
    pub fn advertised(&self) -> &(String, u16) {
        &self.advertised
    }

    /// Returns the addresses at which the listener is bound; `None` if `host` and `port` are those of
    /// another server.
    pub(crate) async fn addresses_of(
        &self,
        env: &Env,
        host: &str,
        port: u16,
    ) -> Option<io::Result<Vec<SocketAddr>>> {
        let direct = self.bound_address(host, port);
        if (direct.is_none() || host == self.advertised.0) && self.advertises(env, host, port).await
        {
            return Some(self.resolve(env, host).await);
        }
        direct.map(|address| Ok(vec![address]))
    }

    /// Returns the address that `host` and `port` name without a lookup, if the listener is bound there.
    fn bound_address(&self, host: &str, port: u16) -> Option<SocketAddr> {
        let parse = |host: &str| match host {
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            host => host.parse().ok(),
        };
        let ip = parse(host).filter(|_| port == self.bound.1)?;
        let is_bound = match parse(&self.bound.0) {
            _ if self.is_on_all_interfaces() => ip.is_loopback(),
            bound => bound == Some(ip),
        };
        is_bound.then_some(SocketAddr::new(ip, port))
    }

    fn is_on_all_interfaces(&self) -> bool {
        let host = &self.bound.0;
        host.is_empty() || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    }

    async fn advertises(&self, env: &Env, host: &str, port: u16) -> bool {
        if port != self.advertised.1 || !self.advertised.0.is_empty() {
            return port == self.advertised.1 && host == self.advertised.0;
        }
        if self.own_name.get().is_none() {
            _ = self.own_name.set(env.network().own_name().await);
        }
        self.own_name.get().is_some_and(|name| name == host)
    }

    /// An advertised address among the bound ones is first, because the choice decides the client's
    /// address, which ACLs may name.
    async fn resolve(&self, env: &Env, advertised_host: &str) -> io::Result<Vec<SocketAddr>> {
        let network = env.network();
        let port = self.bound.1;
        if !self.is_on_all_interfaces() {
            return network.resolve(&self.bound.0, port).await;
        }
        // A network with an allow list connects only to what it has resolved itself.
        if let Some(addresses) = self.resolved.get().filter(|_| !network.is_restricted()) {
            return Ok(addresses.clone());
        }
        let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if self.advertised.1 != port {
            return Ok(vec![loopback]);
        }
        let Ok(mut addresses) = network.resolve(advertised_host, port).await else {
            return Ok(vec![loopback]);
        };
        // Only an address of this machine can be bound.
        addresses.retain(|it| network.bind_datagrams(SocketAddr::new(it.ip(), 0), None).is_ok());
        addresses.push(loopback);
        _ = self.resolved.set(addresses.clone());
        Ok(addresses)
    }
}
