//! Connections between the nodes of a cluster.
//!
//! [`Peers`] is the one place that connects to other nodes: [`Peers::dial`] for a dedicated
//! connection, [`Peers::connection`] for a pooled one. The quorum ([`QuorumPeers`]), requests to
//! the active controller ([`ToActiveController`]) and replica fetchers all use it.

mod complaints;
mod controller;
mod envelope;
mod envelope_groups;
mod pool;
mod quorum;

pub use client_core::{Connection, Error};
pub use controller::{ToActiveController, Unanswered};
pub use envelope::{ForwardedRequest, Sender, open, unwrap, wrap};
pub use pool::{Address, Peers, Purpose};
pub use quorum::QuorumPeers;
