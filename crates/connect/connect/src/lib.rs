//! Kafka Connect's runtime: runs connectors, and serves its REST interface.
//!
//! A [`Worker`] has everything that the tasks of connectors share. A [`Herder`] decides which of
//! them run, from what is stored in Kafka's topics or in this process. [`Api`] answers requests.
//! Tasks run on other threads than the worker, and one that panics stops nothing else.

mod adoption;
mod api;
mod attached;
mod catalogue;
mod client_settings;
mod conflicts;
mod connector_file;
mod connector_settings;
mod copy;
mod error;
mod exactly_once;
mod file;
mod group;
mod herder;
mod internal_topics;
mod java;
mod java_order;
mod json_config;
mod loggers;
mod meters;
mod metrics_page;
mod migration;
mod missing_class;
mod original_defaults;
mod owner;
mod providers;
mod registry;
mod review;
mod secrets;
mod services;
mod settings;
mod store;
mod task;
mod tenancy;
mod threads;
mod validate;
mod verify;
mod worker;

pub use adoption::Adoption;
pub use api::{Api, Caller};
pub use attached::{Attached, Remote};
pub use catalogue::Catalogue;
pub use connect_client::RestAddress;
pub use connector_file::ConnectorFile;
pub use error::ApiError;
pub use exactly_once::{BrokerSupport, TransactionSupport};
pub use file::file_connectors;
pub use herder::Herder;
pub use internal_topics::create_internal_topics;
pub use java::{JavaLogin, JavaWorker};
pub use loggers::Loggers;
pub use providers::resolve_worker_settings;
pub use settings::{Mode, WorkerSettings};
pub use tenancy::{CheckSetting, SafeSettings, TENANT_HEADER, Tenancy};
pub use worker::Worker;

/// Settings of a connector as people wrote them, in their order.
pub type Properties = indexmap::IndexMap<String, String>;
