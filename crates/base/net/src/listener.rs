//! Listener configuration.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;

/// A named listener to start.
#[derive(Clone, Debug)]
pub struct ListenerSpec {
    /// The name in `listeners`.
    pub name: String,
    pub protocol: SecurityProtocol,
    /// The keys for SSL and SASL_SSL.
    pub tls: Option<Arc<tls::Acceptor>>,
    /// The bind address; port 0 picks a free port.
    pub address: SocketAddr,
    /// See [`env::ListenOptions::both_loopbacks`].
    pub both_loopbacks: bool,
    pub limits: ListenerLimits,
    /// Whether it is a controller's. Its connections come first if file descriptors run out.
    pub is_of_controller: bool,
    /// The length of the accept queue (`socket.listen.backlog.size`).
    pub backlog: u32,
    /// `socket.receive.buffer.bytes`; `None` uses the OS default.
    pub receive_buffer: Option<usize>,
    /// `socket.send.buffer.bytes`; `None` uses the OS default.
    pub send_buffer: Option<usize>,
}

impl ListenerSpec {
    /// A listener with Kafka's default backlog and no limits of its own.
    #[must_use]
    pub fn new(name: &str, protocol: SecurityProtocol, address: SocketAddr) -> Self {
        Self {
            name: name.to_owned(),
            protocol,
            tls: None,
            address,
            both_loopbacks: false,
            limits: ListenerLimits::default(),
            is_of_controller: false,
            backlog: 50,
            receive_buffer: None,
            send_buffer: None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerLimits {
    /// Connections at a time (`listener.name.X.max.connections`). Above it none is accepted.
    pub connections_max: usize,
    /// Connections per second (`listener.name.X.max.connection.creation.rate`). Further ones wait.
    /// `i32::MAX` is unlimited, 0 accepts none.
    pub connection_creation_rate: u32,
    /// Whether the listener is exempt from the total limit, as the inter-broker listener is unless
    /// it is the only one. The longest-idle connection of another listener is closed instead.
    pub protected: bool,
}

impl Default for ListenerLimits {
    fn default() -> Self {
        Self {
            connections_max: i32::MAX as usize,
            connection_creation_rate: i32::MAX as u32,
            protected: false,
        }
    }
}

/// The encryption and authentication of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    /// No encryption or authentication.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL authentication.
    SaslPlaintext,
    /// SASL authentication over TLS.
    SaslSsl,
}

/// A name that is not a Kafka security protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid security protocol; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")]
pub struct UnknownSecurityProtocol(pub String);

impl FromStr for SecurityProtocol {
    type Err = UnknownSecurityProtocol;

    /// Case-insensitive, as in Kafka.
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Ok(Self::Plaintext),
            "SSL" => Ok(Self::Ssl),
            "SASL_PLAINTEXT" => Ok(Self::SaslPlaintext),
            "SASL_SSL" => Ok(Self::SaslSsl),
            _ => Err(UnknownSecurityProtocol(name.to_owned())),
        }
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        })
    }
}
