//! Push subscriptions and the administration of queues, on simulated clusters.

mod admin;
mod delivery;
mod job_list;
mod parking;
mod queue_owners;
mod support;
mod targets;
