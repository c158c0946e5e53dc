//! A Kafka node: broker and KRaft controller, assembled from a configuration.
//!
//! [`Node`] runs on any `Env`, the operating system's or a simulated one. It knows nothing of the
//! products that the binary starts beside it.

mod active_controller;
mod audit_topic;
mod backlog;
mod bootstrap;
mod broker_view;
mod cluster_metadata;
mod cluster_settings;
mod data_dirs;
mod declared;
mod error;
mod failures;
mod growth;
pub mod http_address;
mod identity;
mod inter_broker;
pub mod join;
mod leader_connections;
mod log_tasks;
pub mod member;
mod metadata_listener;
mod monitoring;
mod node;
mod preflight;
mod progress;
pub mod refusals;
mod resources;
mod running_broker;
pub mod schema_checks;
pub mod settings;
mod symptoms;
pub mod tiered;

pub use broker::{Loggers, commands};
pub use broker_view::BrokerView;
pub use declared::{Declared, DeclaredTopic, InvalidTopic};
pub use error::StartError;
pub use join::join;
pub use monitoring::{Life, MetricsPort, PendingMetrics, VisibleNames, Vitals};
pub use node::{HandlerFactory, Node, NodeOptions};
pub use preflight::check_java_classes;
pub use progress::Progress;

pub use self::cluster_settings::{Inheritance, NotStored};
