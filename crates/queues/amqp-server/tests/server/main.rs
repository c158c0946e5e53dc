//! The server beside real nodes, on a simulated clock, disk and network.

mod access;
mod bridge;
mod cluster;
mod delivery;
mod management;
mod memory;
mod parking;
mod peer;
mod prefetch;
mod protocol;
mod queues;
mod restart;
mod tenants;
mod world;
