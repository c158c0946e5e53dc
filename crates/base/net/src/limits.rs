//! The limits of a server.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use security::quota::QuotaWindow;

/// The limits that all listeners of a server share. The named settings are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The longest request, without its length prefix (`socket.request.max.bytes`).
    pub request_bytes_max: u32,
    /// Memory for requests that are being read, handled or pending (`queued.max.request.bytes`). A
    /// request reserves its full size before it is read, so two partly read requests cannot
    /// deadlock. A request larger than the budget reserves all of it.
    pub requests_memory_bytes: usize,
    /// Memory for replies that clients do not read. Above it no new request is handled.
    pub replies_memory_bytes: usize,
    /// While request or reply memory is exhausted, a connection that holds some of it is closed
    /// after stalling this long on sending a request or reading replies. It counts as stalled if it
    /// would need sixty times this long to transfer as many bytes as it holds.
    pub stall_max: Duration,
    /// Pending requests per connection; further ones are not read.
    pub pending_requests_max: usize,
    /// Connections at a time, on all listeners (`max.connections`). Above it none is accepted,
    /// except on protected listeners.
    pub connections_max: usize,
    /// Connections that have yet to authenticate. One more closes the oldest.
    pub strangers_max: usize,
    /// Connections per IP address (`max.connections.per.ip`). Further ones are closed at once.
    pub connections_per_address_max: usize,
    /// Exceptions from [`connections_per_address_max`](Self::connections_per_address_max)
    /// (`max.connections.per.ip.overrides`).
    pub connections_per_address_overrides: BTreeMap<IpAddr, usize>,
    /// Connections per second, on all listeners (`max.connection.creation.rate`). Further ones
    /// wait. `i32::MAX` is unlimited, 0 accepts none.
    pub connection_creation_rate: u32,
    /// Connections per second per IP address (the quota `connection_creation_rate`). Further ones
    /// are closed after a delay. `i32::MAX` is unlimited.
    pub connection_rate_of_address: u32,
    /// Exceptions from [`connection_rate_of_address`](Self::connection_rate_of_address).
    pub connection_rate_overrides: BTreeMap<IpAddr, u32>,
    /// The quota window for connection rates per IP address.
    pub connection_rate_window: QuotaWindow,
    /// A connection without traffic for this long is closed, unless it has a pending request
    /// (`connections.max.idle.ms`). Checked sixteen times in that span.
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

    /// `None` if the rate is unlimited.
    pub(crate) fn connection_rate_max(&self, address: IpAddr) -> Option<f64> {
        let own = self.connection_rate_overrides.get(&address);
        let rate = own.copied().unwrap_or(self.connection_rate_of_address);
        (rate < i32::MAX as u32).then_some(rate.into())
    }
}
