//! The request path from frame to handler, and the handlers that all listeners share.
//!
//! A listener's [`net::Handler`] reads a frame as [`Received`] and looks up its API in a dispatch
//! table. The message is decoded within the API's limits, the sender is authorized, and the handler
//! runs. [`RequestContext`] identifies the sender, also when a broker forwards the request to the
//! controller through [`ToController`].

mod access;
pub mod acls;
mod actions;
mod allowed;
mod api_versions;
mod audit;
mod audit_delay;
mod audit_events;
mod bearer_tokens;
mod bounds;
mod client_groups;
mod connection;
mod context;
pub mod delegation_tokens;
mod describe_configs;
pub mod error_map;
pub mod history;
mod identity;
mod login;
mod logins;
mod principals;
pub mod queue_owner;
mod quotas;
mod received;
mod reply;
pub mod sasl_apis;
mod tenant;
mod to_controller;
mod token_keys;
mod topic_creator;

pub use access::{Access, AccessError, anyone, authorizer, each_item, on_cluster, on_own_cluster};
pub use api_versions::{advertised, api_versions, is_misrouted};
pub use audit_delay::AuditDelay;
pub use audit_events::{AuditLog, AuditQueue, AuditRecord, HttpExchange};
pub use bearer_tokens::{TokenSettingsError, token_setting};
pub use bounds::{request_bytes_max, request_estimate};
pub use connection::ClientConnection;
pub use context::RequestContext;
pub use describe_configs::{config_entry, config_resource, describe_configs};
pub use history::History;
pub use identity::Identity;
pub use logins::{Logins, LoginsError, check_logins, requires_certificate};
pub use principals::{KnownUser, NodeUsers, Principals};
pub use quotas::{ClientLimits, MutationQuota, QuotaUse, Quotas};
pub use received::Received;
pub use reply::{Handled, Reply};
pub use security::{
    Asked, Groups, JobDenial, Operation, Owner, Ownership, Principal, Resource, Source,
};
pub use tenant::{Mapped, Names, check_setting};
pub use to_controller::{Answer, NoController, ToController};
pub use token_keys::KeySources;
