//! Backup of a running cluster to an object store, restore, and topic branches.
//!
//! All of it is a client of the cluster. A backup reads record batches with Fetch, up to a *cut*:
//! an end offset for each partition, chosen so that no transaction is committed in only some of
//! them. A restore appends the batches with their offsets, through Ottla's import extension.
//!
//! **Invariants.** A backup exists once its manifest does, and all that it names was written before.
//! Nothing is restored that does not match its checksum. A topic accepts no producer until it is
//! complete.

mod arrivals;
mod barrier;
mod branch;
mod brokers;
mod cluster_settings;
mod continuous;
mod copy_access;
mod create;
mod cut;
mod cut_offsets;
mod cuts;
mod error;
mod fence;
mod fetch;
mod gate;
mod groups;
mod history;
mod hold;
mod import;
mod inheritance;
mod lock;
mod manifest;
mod metadata;
mod openness;
mod progress;
mod prune;
mod recovery;
mod repository;
mod restore;
mod saved;
mod schedule;
mod sealed;
mod secrets;
mod selection;
mod status;
mod topic_keys;
mod topics;
mod verify;
mod warehouse;

pub use branch::{Branched, branch};
pub use create::{CreateOptions, Created, create};
pub use cut_offsets::CutReader;
pub use cuts::{last_written, newest_cuts};
pub use error::Error;
pub use fence::{
    FenceSite, FenceState, FenceWatch, Fencing, Notice, Record as FenceRecord, SourceAlive,
    SourceState,
};
pub use fetch::why_unreadable;
pub use inheritance::{HoldingsSource, Inheritance, Inherited, NodeHoldings};
pub use manifest::{Deliveries as StoredDeliveries, FailedTopic, Summary, format_time};
pub use openness::Openness;
pub use progress::Progress;
pub use prune::{Pruned, Retention, prune};
pub use recovery::{Drill, Recovery, RecoveryStatus, sign_of_life};
pub use repository::{Listed, list};
pub use restore::{
    Intent, Plan, RestoreOptions, TargetState, TopicPlan, count_offsets, gaps, offset_before_end,
};
pub use saved::{
    SavedCipher, SavedCiphertext, SavedHeader, SavedLine, SavedState, protected_topics, saved_lines,
};
pub use schedule::{Schedule, ScheduleOptions};
pub use secrets::Passphrase;
pub use selection::{Selection, matches as matches_pattern};
pub use status::{CutStatus, Status};
pub use verify::{Verified, VerifyOptions, verify};
