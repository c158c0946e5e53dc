//! Answers the requests of the page, and of anybody else who asks for JSON.

pub(crate) mod access;
pub(crate) mod alerts;
pub(crate) mod assistants;
pub(crate) mod audit;
pub(crate) mod authorization;
pub(crate) mod brokers;
pub(crate) mod flow;
pub(crate) mod groups;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod mirrors;
pub(crate) mod moves;
pub(crate) mod other;
pub(crate) mod overview;
pub(crate) mod policies;
pub(crate) mod produce;
pub(crate) mod queues;
mod reason;
pub(crate) mod records;
pub(crate) mod reset;
pub(crate) mod roles;
pub(crate) mod settings;
pub(crate) mod sql;
pub(crate) mod storage;
pub(crate) mod streams_topology;
pub(crate) mod tenants;
pub(crate) mod topics;
