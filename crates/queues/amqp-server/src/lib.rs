//! An AMQP 0-9-1 server for RabbitMQ's clients. It reaches the brokers only over the Kafka protocol.
//!
//! A queue is a topic with a share group, except an exclusive queue, which lives in the memory of
//! its connection's node. Exchanges, queues and bindings are records of a compacted topic that every
//! node replays. `amqp_core` makes the decisions, and this crate does the I/O.

mod account;
mod bridge;
mod catalog;
mod certificates;
mod configure;
mod connection;
mod dead_letters;
mod delayed;
mod error;
mod exchanges;
mod grants;
mod held;
mod import;
mod inbox;
mod janitor;
mod local;
mod management;
mod node;
mod owners;
mod policies;
mod queues;
mod relay;
mod server;
mod statistics;
mod subscriptions;
mod tenants;
mod ticket;
mod topics;

pub use amqp_core::definitions::Definitions;
pub use amqp_core::names;
pub use amqp_core::topology::{OwnedRoute, Permission};
pub use bridge::Registries;
pub use management::Management;
pub use owners::OwnerCheck;
pub use server::{Access, Config, PasswordCheck, RouteSelection, Server};
