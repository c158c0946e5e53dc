//! Push subscriptions and the administration of queues, on simulated clusters.

mod admin;
mod delivery;
mod support;
mod targets;
