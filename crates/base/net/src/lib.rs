//! Listeners, framing, ordered replies, limits.
//!
//! A [`Server`] accepts connections on its named listeners and passes every request to a
//! [`Handler`]. A connection is one task on one data thread. Its loop reads frames, calls the
//! handler strictly in request order, parks pending requests, and sends the replies in order.
//!
//! Limits: a frame is read only when the shared budget has room for it ([`Limits`]). A connection
//! has a bounded number of requests in flight and reads no more while its replies cannot be sent.
//! Connections are limited in total, per listener, per IP address and per second.

mod accept;
mod admission;
mod connection;
mod counters;
mod deadlines;
mod end;
mod error;
mod foreign;
mod handler;
mod in_process;
mod input;
mod limits;
mod listener;
mod log_gate;
mod memory;
mod open_connections;
mod output;
mod server;
#[cfg(test)]
mod tests;
mod times;
mod tunnel;
mod turn;
mod unauthenticated;
mod unordered;
mod wakes;

pub use counters::Counts;
pub use error::StartError;
pub use handler::{Call, Connection, Handler, Outcome, Reply, Waiting};
pub use limits::Limits;
pub use listener::{ListenerLimits, ListenerSpec, SecurityProtocol, UnknownSecurityProtocol};
pub use memory::ExtraMemory;
pub use server::{BoundServer, Meter, Server, ThreadCounts};
pub use times::{FOLLOWER_FETCH, RequestTimes, Stage};
