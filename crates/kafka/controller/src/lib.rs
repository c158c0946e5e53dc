//! The active controller: turns requests into metadata records and waits for their commit.
//!
//! Two tasks. The *publisher* ([`follow`]) runs on every node: it applies committed records to the
//! metadata image and publishes each image with its delta. The *controller* ([`start`]) runs where
//! `process.roles` has `controller`. While the node leads the quorum, it handles requests one at a
//! time: the state machine of [`metadata::controller`] decides, the records are appended, and the
//! response is sent once they are committed and in the node's own image.
//!
//! **Boundary.** Wire types of requests stop in `handlers`, one file per API. Nothing here decides.

mod abort_on_drop;
mod active;
mod broker_watch;
mod dispatch;
mod handle;
mod handlers;
mod health;
mod history;
mod listener;
mod liveness;
mod operation;
mod publisher;
mod registration;
mod replay;
mod snapshots;
mod statistics;
mod task;
mod timers;

pub use broker_watch::{BrokerWatch, OFFSET_OF_ENDED_BROKER};
pub use handle::{Handle, start};
pub use handlers::elect_leaders_error;
pub use health::HealthReports;
pub use listener::ControllerHandler;
pub use liveness::Liveness;
pub use publisher::{LeaderChange, Metadata, MetadataEvent, follow};
pub use registration::{Displaced, Introduction, keep_registered};
pub use replay::{MetadataError, check_features, check_stored};
pub use statistics::Statistics;
