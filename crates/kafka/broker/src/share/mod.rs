//! Share groups on this broker.
//!
//! `state` is the share coordinator, which keeps the state of share partitions. `persister` asks the
//! coordinators of states, here and on other brokers (`state_request`). `partition` is a
//! share partition on its leader, `table` all of them and the share sessions; `fetch` waits for
//! records to acquire, `acknowledge` takes what members say of them, `walk` looks at the batches of a
//! stretch of a log file. `begin` lets the states of a group's share partitions begin and end at their
//! coordinators. `settings` are those of a group. `queue` serves the groups with dead letters, delays
//! or key order.

mod acknowledge;
mod begin;
mod fetch;
mod partition;
mod persister;
mod queue;
mod settings;
mod state;
mod state_request;
mod table;
mod walk;

pub(crate) use acknowledge::{AckResult, PartitionAcks, PendingAcks};
pub(crate) use fetch::{FetchAsk, Found};
pub(crate) use persister::{Attempts, ask_coordinators};
pub(crate) use queue::{RemoteDeadLetters, check_dead_letter_topic, record_states};
pub(crate) use settings::is_enabled;
pub(crate) use state::{StateCall, coordinator, state_key};
pub(crate) use state_request::StateRequests;
pub(crate) use table::Shares;
