//! How a client reaches the broker in its own process. The advertised address may lead there only
//! from outside, as it does behind a port mapping.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use env::Env;

/// A listener of the broker in the client's process.
#[derive(Debug)]
pub struct OwnBroker {
    /// The host and port in the metadata. TLS and Kerberos verify this name.
    pub advertised: (String, u16),
    /// The host and port that the listener is bound to. An empty host is every interface.
    pub bound: (String, u16),
}

impl OwnBroker {
    pub(super) fn advertises(&self, host: &str, port: u16) -> bool {
        self.advertised.0 == host && self.advertised.1 == port
    }

    /// Returns the addresses at which the listener is bound. An advertised one among them is first,
    /// because the choice decides the client's address, which ACLs may name.
    pub(crate) async fn resolve(&self, env: &Env) -> io::Result<Vec<SocketAddr>> {
        let (network, host, port) = (env.network(), &self.bound.0, self.bound.1);
        if !host.is_empty() && !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
            return network.resolve(host, port).await;
        }
        let mut addresses = if self.advertised.1 == port {
            network.resolve(&self.advertised.0, port).await.unwrap_or_default()
        } else {
            Vec::new()
        };
        // Only an address of this machine can be bound.
        addresses.retain(|it| network.bind_datagrams(SocketAddr::new(it.ip(), 0), None).is_ok());
        addresses.push(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        Ok(addresses)
    }
}
