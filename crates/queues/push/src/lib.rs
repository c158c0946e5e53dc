//! Push subscriptions: share groups whose records the brokers POST to a URL.
//!
//! A subscription is the `push.*` settings of a group, and has no other state. One broker runs it
//! as a member of the group. Retries, key order and dead letters are the share group's, so it is
//! safe if two brokers briefly run the same subscription.

mod message;
mod outcome;
mod runner;
mod scheduler;
mod signature;
mod status;
mod subscription;
mod window;

pub use scheduler::{Subscriptions, report, write_metrics};
pub use status::SharedStatus;
pub use subscription::Subscription;
