//! Ports, and the connections that they accept.

use std::io;
use std::net::SocketAddr;

use rustix::io::Errno;

use super::os;
#[cfg(feature = "sim")]
use super::sim;
use super::socket::Socket;
use crate::open_files::Priority;
use crate::platform::network::{ADDRESSES_COMMAND, port_owner_command};

/// The options for binding a port.
#[derive(Clone, Debug)]
pub struct ListenOptions {
    /// The maximum number of connections that wait in the kernel to be accepted; at least 1.
    pub backlog: u32,
    /// True if several sockets of this process share the port, and the kernel spreads the
    /// connections over them (`SO_REUSEPORT`). Has no effect in a simulation.
    pub reuse_port: bool,
    /// True if a port of `127.0.0.1` also listens on `::1` where it can, since `localhost` is both.
    /// Has no effect in a simulation.
    pub both_loopbacks: bool,
    /// `SO_RCVBUF` of the connections; `None` keeps the system's default.
    pub receive_buffer: Option<usize>,
    /// `SO_SNDBUF` of the connections; `None` keeps the system's default.
    pub send_buffer: Option<usize>,
    /// Decides which port gives way when the process has no room for more connections.
    pub priority: Priority,
}

impl Default for ListenOptions {
    /// Returns a backlog of 50 (Kafka's default), one socket per port, and the system's buffer
    /// sizes.
    fn default() -> Self {
        Self {
            backlog: 50,
            reuse_port: false,
            both_loopbacks: false,
            receive_buffer: None,
            send_buffer: None,
            priority: Priority::Service,
        }
    }
}

/// The error of listening on an address.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {}", cause(*address, source))]
pub struct ListenError {
    pub address: SocketAddr,
    #[source]
    pub source: io::Error,
}

fn cause(address: SocketAddr, source: &io::Error) -> String {
    let port = address.port();
    match source.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::ADDRINUSE) => format!(
            "the port is in use; stop the process that uses it (`{}` \
             shows which) or choose another port",
            port_owner_command(port)
        ),
        Some(Errno::ADDRNOTAVAIL) => format!(
            "no network interface of this host has that address; use one listed by \
             `{ADDRESSES_COMMAND}`, 0.0.0.0 for all interfaces, or 127.0.0.1 for local connections \
             only"
        ),
        Some(Errno::ACCESS) => {
            format!("{source}; ports below 1024 require privileges, choose a higher port")
        }
        _ => source.to_string(),
    }
}

/// A port that is bound, but does not listen yet.
#[derive(Debug)]
pub struct Port(PortKind);

#[derive(Debug)]
enum PortKind {
    Os(os::OsPort),
    #[cfg(feature = "sim")]
    Sim(sim::SimPort),
}

impl Port {
    pub(super) fn os(port: os::OsPort) -> Self {
        Self(PortKind::Os(port))
    }

    #[cfg(feature = "sim")]
    pub(super) fn sim(port: sim::SimPort) -> Self {
        Self(PortKind::Sim(port))
    }

    /// Returns the address. If port 0 was requested, it has the actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        match &self.0 {
            PortKind::Os(port) => port.address(),
            #[cfg(feature = "sim")]
            PortKind::Sim(port) => port.address(),
        }
    }

    /// Starts to listen. Must be called by a task on the thread that will accept the connections.
    ///
    /// # Errors
    /// The same as [`Network::bind`](super::Network::bind).
    pub fn listen(self) -> Result<Listener, ListenError> {
        let address = self.address();
        match self.0 {
            PortKind::Os(port) => port.listen().map(|listener| Listener(Kind::Os(listener))),
            #[cfg(feature = "sim")]
            PortKind::Sim(port) => Ok(Listener(Kind::Sim(port.listen()))),
        }
        .map_err(|source| ListenError { address, source })
    }
}

/// Accepts connections until it is dropped.
#[derive(Debug)]
pub struct Listener(Kind);

#[derive(Debug)]
enum Kind {
    Os(os::OsListener),
    #[cfg(feature = "sim")]
    Sim(sim::SimListener),
}

impl Listener {
    /// Returns the next connection and the address of the client. All listeners of the process
    /// share [a number of connections](crate::DescriptorShares::connections). Without room this
    /// waits, or evicts a connection, which fails when it next waits. If this future is dropped
    /// while it waits for room, the new connection is closed.
    ///
    /// # Errors
    /// No file descriptor or memory is left. The connection stays in the queue; the caller should
    /// wait before it tries again.
    pub async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match &self.0 {
            Kind::Os(listener) => os::accept(listener).await,
            #[cfg(feature = "sim")]
            Kind::Sim(listener) => Ok(listener.accept().await),
        }
    }
}
