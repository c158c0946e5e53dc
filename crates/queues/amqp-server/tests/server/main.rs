//! The server beside real nodes, on a simulated clock, disk and network.

mod access;
mod cluster;
mod peer;
mod protocol;
mod queues;
mod tenants;
mod world;
