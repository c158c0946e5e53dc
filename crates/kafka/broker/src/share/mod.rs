//! Share groups on this broker.
//!
//! `state` is the share coordinator. `persister` calls share coordinators, local or remote
//! (`state_request`). `partition` is a share partition on its leader; `table` holds them all, and
//! the share sessions. `fetch` acquires records, `acknowledge` applies acknowledgements, and `walk`
//! reads batch headers. `begin` initializes and deletes share state. `settings` holds group
//! settings. `queue` serves groups with dead letters, delays or key ordering. `handover` moves
//! locks to the next leader. `parked` lists, redrives and purges parked records.

mod acknowledge;
mod begin;
mod fetch;
mod handover;
mod loaded;
mod parked;
mod partition;
mod persister;
mod queue;
mod settings;
mod state;
mod state_request;
mod table;
mod waiting;
mod walk;

pub(crate) use acknowledge::{AckResult, PartitionAcks, PendingAcks};
pub(crate) use fetch::{FetchAsk, Found};
pub(crate) use parked::unpark;
pub(crate) use persister::{Attempts, ask_coordinators};
pub(crate) use queue::{
    RemoteConsumers, RemoteDeadLetters, check_dead_letter_topic, queue_offset,
    queues_with_key_order, record_states, sole_queues,
};
pub(crate) use settings::is_enabled;
pub(crate) use state::{StateCall, coordinator, state_key};
pub(crate) use state_request::StateRequests;
pub(crate) use table::Shares;
