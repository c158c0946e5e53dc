//! The contract for the services in a broker's process, and what hosts them.
//!
//! A service is a `system_topics::Declaration`, which says what it stores and does, and a [`Service`],
//! which says how it starts. It reaches the broker's data only as a Kafka client.

mod access;
mod audit;
mod changes;
mod cluster_instance;
mod contract;
mod forwarding;
mod held_jobs;
mod holds;
mod hosting;
mod job_host;
mod job_tracking;
mod memory;
mod owned;
mod recovery_hold;
mod relaying;
mod request_counts;
mod running;
mod tenant_instances;
mod users;
mod vouching;

pub use access::{Access, BEARER, own_client, owner_without_login};
pub use changes::tenant_changes;
pub use cluster_instance::{ClusterInstance, ClusterService};
pub use contract::{Host, Interceptor, Service, start_error};
pub use forwarding::{Forwarding, NodeHost, OtherNodes};
pub use holds::{Hold, Holds, Permit};
pub use hosting::Services;
pub use job_host::{publish_jobs, run_jobs};
pub use job_tracking::track_jobs;
pub use memory::open_memory_pool;
pub use owned::{OwnedObjects, publish_owned, publish_queues};
pub use recovery_hold::RecoveryHold;
pub use running::Running;
pub use tenant_instances::{TenantInstances, TenantService};
pub use users::LoggedIn;

/// The realm of a node's HTTP Basic authentication.
pub const REALM: &str = "ottla";
