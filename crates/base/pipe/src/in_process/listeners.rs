//! The listeners of this process that accept connections without a socket. Only code that has the
//! node's [`Network`] can find them.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use env::{Env, Executor, Network};
use parking_lot::Mutex;

use crate::Halves;

/// A listener of a server in this process.
pub trait Listener: Send + Sync {
    /// Opens a connection. Returns `None` unless both sides or neither use TLS: a socket then gets
    /// the error that explains it.
    ///
    /// # Errors
    /// The listener rejects the client's certificate.
    fn connect(&self, caller: &Caller<'_>) -> io::Result<Option<Halves>>;

    /// A data thread of the server, and the server's environment.
    fn data_thread(&self) -> (Executor, Env);
}

/// A client that connects.
#[derive(Debug)]
pub struct Caller<'a> {
    /// Where the client's task runs.
    pub env: &'a Env,
    /// The server's name, as in its certificate.
    pub host: &'a str,
    /// Where a socket would connect.
    pub address: SocketAddr,
    pub tls: Option<&'a tls::Connector>,
}

impl Caller<'_> {
    /// The address that such a socket would have, which ACLs may name. It has no port.
    #[must_use]
    pub fn source_address(&self) -> SocketAddr {
        match self.address.ip() {
            IpAddr::V4(ip) if ip.is_loopback() => (Ipv4Addr::LOCALHOST, 0).into(),
            ip => (ip, 0).into(),
        }
    }
}

/// By the address at which each is bound.
#[derive(Default)]
struct Listeners(Mutex<BTreeMap<SocketAddr, Arc<dyn Listener>>>);

/// Clients find a listener until this is dropped.
#[must_use]
pub struct Published {
    listeners: Arc<Listeners>,
    bound: SocketAddr,
}

impl Drop for Published {
    fn drop(&mut self) {
        let listener = self.listeners.0.lock().remove(&self.bound);
        drop(listener);
    }
}

/// Offers the listener that is bound at an address to the clients in this process.
pub fn publish(network: &Network, bound: SocketAddr, listener: Arc<dyn Listener>) -> Published {
    let listeners = network.shared::<Listeners>();
    listeners.0.lock().insert(bound, listener);
    Published { listeners, bound }
}

/// Finds the listener that accepts connections to `address`, which must be one of this machine.
#[must_use]
pub fn listener_at(network: &Network, address: SocketAddr) -> Option<Arc<dyn Listener>> {
    let listeners = network.shared::<Listeners>();
    let listeners = listeners.0.lock();
    let at = |ip: IpAddr| listeners.get(&SocketAddr::new(ip, address.port()));
    let on_all_ipv4 = at(Ipv4Addr::UNSPECIFIED.into()).filter(|_| address.is_ipv4());
    at(address.ip()).or(on_all_ipv4).or_else(|| at(Ipv6Addr::UNSPECIFIED.into())).cloned()
}

/// Returns a listener if a server in this process accepts connections.
#[must_use]
pub fn any_listener(network: &Network) -> Option<Arc<dyn Listener>> {
    network.shared::<Listeners>().0.lock().values().next().cloned()
}
