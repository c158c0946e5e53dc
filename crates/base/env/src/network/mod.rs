//! Listening and connecting.

mod allowed_hosts;
mod datagrams;
mod early;
mod layer;
mod listen;
mod os;
mod os_reader;
mod shared;
#[cfg(feature = "sim")]
mod sim;
mod socket;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub use allowed_hosts::AllowedHosts;
use allowed_hosts::Restriction;
pub use datagrams::Datagrams;
pub use early::EarlyListener;
pub use layer::{Layer, layered};
pub use listen::{ListenError, ListenOptions, Listener, Port};
use shared::SharedValues;
#[cfg(feature = "sim")]
pub use sim::{Sent, SimNetwork};
pub use socket::{DetachedSocket, Socket, SocketReader, SocketWriter};

/// The network of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Network(Kind, Option<Arc<Restriction>>, Arc<SharedValues>);

#[derive(Clone, Debug)]
enum Kind {
    Os,
    #[cfg(feature = "sim")]
    Sim(sim::SimHost),
}

impl Network {
    pub(crate) fn os() -> Self {
        Self(Kind::Os, None, Arc::default())
    }

    #[cfg(feature = "sim")]
    pub(crate) fn sim(host: sim::SimHost) -> Self {
        Self(Kind::Sim(host), None, Arc::default())
    }

    pub(crate) fn restricted(&self, hosts: AllowedHosts, setting: &'static str) -> Self {
        Self(self.0.clone(), Some(Arc::new(Restriction::new(hosts, setting))), Arc::clone(&self.2))
    }

    /// Returns the node's one value of a type, which the first call creates.
    #[must_use]
    pub fn shared<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.2.get()
    }

    /// Lets a simulation count a write to a connection that has no socket.
    #[cfg_attr(not(feature = "sim"), expect(unused_variables, reason = "only a simulation counts"))]
    pub fn count_sent(&self, bytes: usize) {
        match &self.0 {
            Kind::Os => {}
            #[cfg(feature = "sim")]
            Kind::Sim(host) => host.count_sent(bytes),
        }
    }

    /// Whether it connects only to the hosts of an allow list.
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.1.is_some()
    }

    /// Whether the kernel spreads connections over the sockets that share a port. If it does not,
    /// [`ListenOptions::reuse_port`] is of no use.
    #[must_use]
    pub fn balances_shared_ports() -> bool {
        crate::platform::network::BALANCES_SHARED_PORTS
    }

    /// Binds a port; 0 chooses a free one. No connection is accepted before [`Port::listen`].
    ///
    /// # Errors
    /// The text has the address, the cause and the remedy.
    pub fn bind(&self, address: SocketAddr, options: &ListenOptions) -> Result<Port, ListenError> {
        match &self.0 {
            Kind::Os => os::bind(address, options).map(Port::os),
            #[cfg(feature = "sim")]
            Kind::Sim(host) => host.bind(address).map(Port::sim),
        }
        .map_err(|source| ListenError { address, source })
    }

    /// Binds a port for datagrams; 0 chooses a free one. `receive_buffer` is `SO_RCVBUF`, of which
    /// the system may give less; `None` keeps its default.
    ///
    /// # Errors
    /// The text has the address, the cause and the remedy.
    pub fn bind_datagrams(
        &self,
        address: SocketAddr,
        receive_buffer: Option<usize>,
    ) -> Result<Datagrams, ListenError> {
        match &self.0 {
            Kind::Os => os::bind_datagrams(address, receive_buffer).map(Datagrams::os),
            #[cfg(feature = "sim")]
            Kind::Sim(host) => host.bind_datagrams(address).map(Datagrams::sim),
        }
        .map_err(|source| ListenError { address, source })
    }

    /// Connects to an address. This function has no timeout.
    ///
    /// # Errors
    /// Refused, unreachable, or another network error.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Socket> {
        self.1.as_ref().map_or(Ok(()), |it| it.check_address(address))?;
        match &self.0 {
            Kind::Os => os::connect(address).await,
            #[cfg(feature = "sim")]
            Kind::Sim(host) => host.connect(address).await,
        }
    }

    /// Returns the addresses of a host name, at least one.
    ///
    /// # Errors
    /// The name is unknown, or the resolver failed.
    pub async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        self.1.as_ref().map_or(Ok(()), |it| it.check_name(host, port))?;
        let addresses: Vec<SocketAddr> = match &self.0 {
            Kind::Os => match tokio::net::lookup_host((host, port)).await {
                Ok(found) => found.collect(),
                // `localhost` always means this machine (RFC 6761), even if no file or name server
                // knows it.
                Err(_) if host == "localhost" => vec![(Ipv4Addr::LOCALHOST, port).into()],
                Err(error) => return Err(error),
            },
            #[cfg(feature = "sim")]
            Kind::Sim(node) => node.resolve(host, port)?,
        };
        if addresses.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                format!("{host} does not resolve to any address"),
            ));
        }
        self.1.as_ref().map_or(Ok(()), |it| it.admit(host, &addresses))?;
        Ok(addresses)
    }

    /// Returns a name that other machines can use for this one: its host name if that resolves to
    /// an address that others can reach; else its address on the way to others; else `localhost`.
    pub async fn own_name(&self) -> String {
        let unknown = "localhost".to_owned();
        #[cfg(feature = "sim")]
        let Kind::Os = &self.0 else { return unknown };
        let name = crate::platform::network::host_name();
        let found = self.resolve(&name, 0).await.unwrap_or_default();
        if found.into_iter().any(os::is_own_to_others) {
            return name;
        }
        os::own_address().map_or(unknown, |address| address.to_string())
    }
}
