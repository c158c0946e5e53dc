//! The executable and its services, as one test binary.

mod amqp;
mod connect;
mod connect_outages;
mod connect_tables;
mod console;
mod console_actions;
mod container;
mod dek_registry;
mod dev;
mod doctor;
mod failed_requests;
mod guide;
mod libraries;
mod moves;
mod operating;
#[path = "support/process.rs"]
mod process;
mod registry_cluster;
mod releases;
mod rest;
mod schemas;
mod secure;
mod shared_options;
mod short_commands;
mod sql_clients;
mod stored_format;
#[path = "../../kafka/node/tests/support/mod.rs"]
mod support;
mod tables;
mod tools;
#[path = "support/transcript.rs"]
mod transcript;
mod usability;
