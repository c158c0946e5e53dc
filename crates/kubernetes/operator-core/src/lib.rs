//! The decisions of the Kubernetes operator, as pure state machines.
//!
//! A [`Controller`] reconciles one kind of resource. Its function reads cached objects through a
//! [`Pass`], and asks it for writes and [`Call`]s. Whatever has no answer yet stops the function
//! with [`Stop::Pending`]; the driver performs it and runs the function again from its start, with
//! the answers so far. So the function reads as straight-line code, does no I/O, and cannot tell a
//! restart of the operator from its next round.

pub mod backup;
pub mod binding;
pub mod bridge;
mod call;
mod clients;
pub mod cluster;
pub mod connect;
mod declared;
pub mod finalizers;
pub mod job_queue;
pub mod json;
pub mod kafka;
pub mod kinds;
pub mod labels;
pub mod link;
mod object;
mod outage;
mod pass;
pub mod pki;
pub mod pod;
mod queue;
pub mod rebalance;
mod round;
mod secret_ref;
mod spec;
mod status;
mod store;
pub mod tenant;
#[cfg(test)]
mod testing;
pub mod topic;
pub mod user;

pub use call::{Answers, Call, Effect, Failure, Random, Write};
pub use config::properties;
pub use kinds::Kind;
pub use object::{Key, Object};
pub use pass::{Pass, Settings, Step, Stop, all};
pub use queue::Queue;
pub use round::{Controller, Done, Event, Round, run};
pub use spec::{Field, Reader};
pub use status::timestamp;
pub use store::{Dependency, Store};

/// Every kind of resource that the operator reconciles.
pub static CONTROLLERS: &[Controller] = &[
    // One line for each kind.
    kafka::CONTROLLER,
    kafka::node_pool::CONTROLLER,
    topic::CONTROLLER,
    user::CONTROLLER,
    connect::CONTROLLER,
    connect::connector::CONTROLLER,
    connect::mirror::CONTROLLER,
    bridge::CONTROLLER,
    rebalance::CONTROLLER,
    binding::CONTROLLER,
    binding::policy::CONTROLLER,
    backup::CONTROLLER,
    backup::restore::CONTROLLER,
    link::CONTROLLER,
    job_queue::CONTROLLER,
    tenant::CONTROLLER,
];

/// Returns the controller of a kind.
pub fn controller(kind: Kind) -> Option<&'static Controller> {
    CONTROLLERS.iter().find(|controller| controller.kind == kind)
}
