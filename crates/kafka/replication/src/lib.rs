//! The replicas of this broker: append, read, wait for the high watermark.
//!
//! A [`Partition`] is one replica, and [`Replicas`] is the table of them, kept in sync with the
//! cluster image. `fetcher` replicates from leaders, `isr_changes` proposes ISR changes, and
//! `isolation` detects network isolation. `flush` syncs logs to disk, `checkpoints` persists their
//! offsets, `moves` moves them between log directories, and `tiered` is tiered storage.
//! `delete_records`, `retention` and the [`Cleaner`] remove records. The [`Scrubber`] finds corrupt
//! batches, which `repair` replaces, and `refill` fetches lost segments. `search` finds keys and
//! headers, `upkeep` runs periodic tasks, and `closing` handles shutdown.

mod broker_context;
mod checkpoints;
mod cleaner;
mod closing;
mod damage;
mod delete_records;
mod digest;
mod erasures;
mod error;
mod feed;
mod fetcher;
mod flush;
mod group_holds;
mod isolation;
mod isr_changes;
mod job_holds;
mod marker;
mod metrics_view;
mod mirror_cuts;
mod moves;
mod partition;
mod producer_budget;
mod producer_expiry;
mod refill;
mod repair;
mod replicas;
mod retention;
mod scrubber;
mod search;
mod settings;
mod table_holds;
#[cfg(test)]
mod testing;
mod throttles;
mod tiered;
mod trashed_records;
mod upkeep;

pub use broker_context::DirectoryAssignment;
pub use cleaner::{Cleaner, CleanerFigures, CleanerSettings, cleanable_bytes, dedupe_buffer_bytes};
pub use damage::Damage;
pub use delete_records::delete_records;
pub use error::{AppendError, LookupError, ReadError};
pub use feed::{LeaderOffsets, ReplicaKey, ReplicaStatus, ReplicaStorage};
pub use fetcher::{
    FetcherId, FetcherSettings, FetcherThread, Fetchers, LeaderAnswer, LeaderChange, LeaderLosses,
    NoAnswer, ToLeaders,
};
pub use group_holds::GroupReaders;
pub use isr_changes::{IsrChanges, Proposed};
pub use metrics_view::PartitionFigures;
pub use moves::{AlterError, Cordoned, DirectorySettings, FuturePlace};
pub use partition::{
    Appended, Awaited, CaughtUp, Changes, ListAsk, Listed, LostEnd, OffsetSpec, Parked, Partition,
    ReadAsk, ReadOutcome, RemoteState, RemoteSync, ReplicaFetch, Subscription, TrafficCounts,
    TrafficSums, TransactionalBatch, Visibility,
};
pub use replicas::{
    DirectorySettingsOf, KeyFigures, Replicas, ReplicasOptions, Staged, TopicReplicas,
    TopicSettingsOf,
};
pub use retention::{ExpiryClock, ExpiryIntervals};
pub use scrubber::{ScrubFigures, Scrubber};
pub use settings::{BrokerDefaults, TieredSettings, TopicSettings};
pub use throttles::{ThrottleSettings, ThrottleSettingsOf};
pub use tiered::{
    Bucket, CheckOptions, RemoteCounts, RemoteError, RemoteFigures, Tiering, TieringFigures,
};
pub use upkeep::UpkeepIntervals;
