//! The table of settings: names, types, defaults, bounds, docs, and what follows from it.

mod alter;
mod client_metrics;
pub mod cluster;
mod describe;
mod encryption;
pub mod endpoint;
pub mod environment;
mod error;
pub mod fields;
pub mod iceberg;
mod java_classes;
mod log_config;
mod name_pattern;
mod names;
mod node_keys;
pub mod properties;
mod push;
mod server;
pub mod services;
pub mod setting;
mod static_config;
pub mod table;
pub mod tenant;
pub mod text;
mod typos;
mod valid;
mod value;
mod warnings;

pub use alter::{Change, Operation, ROOT_LOGGER, RequestError, check_changes, edit_list};
pub use client_metrics::{ClientMatch, ClientMetricsConfig};
pub use describe::{
    ConfigSource, Entry, EntrySynonym, Query, describe_broker_loggers, describe_client_metrics,
};
pub use encryption::{ENCRYPTION_KEY, EncryptionConfig, check_key_name};
pub use environment::{Mapping, data_dir};
pub use error::Error;
pub use iceberg::IcebergConfig;
pub use java_classes::UnenforcedClass;
pub use log_config::{
    CleanupPolicy, CompressionType, LogConfig, ThrottledReplicas, TimestampType, TopicDefaults,
};
pub use name_pattern::NamePattern;
pub use node_keys::{CurrentKeys, NodeKeys};
pub use push::{PUSH_SECRET_PREFIX, PushUrl};
pub use server::{
    ConnectionOverrides, DynamicSettings, FetchConfig, FlushBeforeAck, GroupCoordinatorConfig,
    ListenerLimits, Listeners, LogManagerConfig, MetadataLogConfig, MetricsConfig, MigrationPolicy,
    NetworkConfig, NodeConfig, ProductsConfig, QuorumConfig, QuotaConfig, RemoteLogConfig,
    ReplicationConfig, Roles, ServerConfig, ShareConfig, ThrottleConfig, TransactionConfig,
    parse_protocol_map,
};
pub use setting::{DefaultValue, Effect, Importance, Kind, Mode, Setting, Synonym};
pub use static_config::{Origin, Sources, StaticConfig, built_in};
pub use typos::Misspelling;
pub use valid::{Items, Valid};
pub use value::{Password, Value};
