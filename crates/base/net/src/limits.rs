//! The bounds of a server.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use security::quota::QuotaWindow;

/// The bounds all listeners of a server share. The named settings are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The longest request, without its length prefix (`socket.request.max.bytes`).
    pub request_bytes_max: u32,
    /// Memory for requests that are being read, handled or waited for (`queued.max.request.bytes`).
    /// A request is read only if there is room for it, which it gets as soon as its length is
    /// known; so two half-read requests can never wait for each other. A request longer than this
    /// counts as all of it.
    pub requests_memory_bytes: usize,
    /// Memory for replies that clients do not read. Above it no new request is handled.
    pub replies_memory_bytes: usize,
    /// While connections wait for memory of either kind, one that holds some of that kind is closed
    /// if it has moved next to nothing for this long: it does not send the rest of its request, or
    /// does not read its replies. Next to nothing means that it would need sixty times as long for
    /// as many bytes as it holds.
    pub stall_max: Duration,
    /// Requests of one connection that wait at a time; further ones are not read.
    pub pending_requests_max: usize,
    /// Connections at a time, on all listeners (`max.connections`). Above it none is accepted,
    /// except on protected listeners.
    pub connections_max: usize,
    /// Connections at a time whose clients have not said who they are yet, where they have to. One
    /// more closes the one that has waited longest.
    pub strangers_max: usize,
    /// Connections at a time from one address (`max.connections.per.ip`). A further one is closed
    /// at once.
    pub connections_per_address_max: usize,
    /// Exceptions from [`connections_per_address_max`](Self::connections_per_address_max)
    /// (`max.connections.per.ip.overrides`).
    pub connections_per_address_overrides: BTreeMap<IpAddr, usize>,
    /// Connections per second, on all listeners (`max.connection.creation.rate`). Further ones
    /// wait. `i32::MAX` is no bound, 0 lets none in.
    pub connection_creation_rate: u32,
    /// Connections per second from each address (the quota `connection_creation_rate`). A further
    /// one is closed after a pause. `i32::MAX` is no bound.
    pub connection_rate_of_address: u32,
    /// Exceptions from [`connection_rate_of_address`](Self::connection_rate_of_address).
    pub connection_rate_overrides: BTreeMap<IpAddr, u32>,
    /// What the rates of addresses are measured over.
    pub connection_rate_window: QuotaWindow,
    /// A connection is closed that neither sends nor takes a byte for this long, unless a request
    /// of it is waiting (`connections.max.idle.ms`). Checked sixteen times in that span.
    pub idle_max: Duration,
}

impl Default for Limits {
    /// Kafka's defaults, and 256 MiB each for requests and replies.
    fn default() -> Self {
        Self {
            request_bytes_max: 104_857_600,
            requests_memory_bytes: 256 << 20,
            replies_memory_bytes: 256 << 20,
            stall_max: Duration::from_secs(10),
            pending_requests_max: 64,
            connections_max: i32::MAX as usize,
            strangers_max: 10_000,
            connections_per_address_max: i32::MAX as usize,
            connections_per_address_overrides: BTreeMap::new(),
            connection_creation_rate: i32::MAX as u32,
            connection_rate_of_address: i32::MAX as u32,
            connection_rate_overrides: BTreeMap::new(),
            connection_rate_window: QuotaWindow::new(11, 1),
            idle_max: Duration::from_mins(10),
        }
    }
}

impl Limits {
    pub(crate) fn connections_of_address_max(&self, address: IpAddr) -> usize {
        let own = self.connections_per_address_overrides.get(&address);
        own.copied().unwrap_or(self.connections_per_address_max)
    }

    /// `None` if there is no bound.
    pub(crate) fn connection_rate_max(&self, address: IpAddr) -> Option<f64> {
        let own = self.connection_rate_overrides.get(&address);
        let rate = own.copied().unwrap_or(self.connection_rate_of_address);
        (rate < i32::MAX as u32).then_some(rate.into())
    }
}
