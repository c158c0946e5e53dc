//! The replicas of this broker: append, read, wait for the high watermark.
//!
//! A [`Partition`] is one replica, [`Replicas`] the table of them, kept in step with the cluster
//! image. Each job on them has a module: `fetcher` follows the leaders on other brokers,
//! `isr_changes` tells the controller who is in sync, `isolation` knows who is heard of, `flush`
//! brings logs onto the disk, `moves` takes replicas to other log directories, `delete_records`,
//! `retention` and the [`Cleaner`] remove records, the [`Scrubber`] looks for bit rot, which
//! `mending` puts right, `checkpoints` tell the next start about them, `upkeep` is done from time
//! to time, `tiered` keeps older records in an object store, `closing` ends it all.

mod broker_context;
mod checkpoints;
mod cleaner;
mod closing;
mod delete_records;
mod error;
mod fetcher;
mod flush;
mod isolation;
mod isr_changes;
mod metrics_view;
mod moves;
mod partition;
mod producer_expiry;
mod repair;
mod replicas;
mod retention;
mod scrubber;
mod settings;
#[cfg(test)]
mod testing;
mod throttles;
mod tiered;
mod upkeep;

pub use broker_context::DirectoryAssignment;
pub use cleaner::{Cleaner, CleanerFigures, CleanerSettings, cleanable_bytes};
pub use delete_records::delete_records;
pub use error::{AppendError, LookupError, ReadError};
pub use fetcher::{
    FetcherId, FetcherSettings, FetcherThread, Fetchers, LeaderAnswer, LeaderChange, LeaderLosses,
    NoAnswer, ToLeaders,
};
pub use isr_changes::{IsrChanges, Proposed};
pub use metrics_view::PartitionFigures;
pub use moves::{AlterError, Cordoned, DirectorySettings, FuturePlace};
pub use partition::{
    Appended, Awaited, Changes, ListAsk, Listed, OffsetSpec, Parked, Partition, ReadAsk,
    ReadOutcome, RemoteState, ReplicaFetch, Subscription, TrafficCounts, TrafficSums,
    TransactionalBatch, Visibility,
};
pub use replicas::{
    DirectorySettingsOf, KeyFigures, Replicas, ReplicasOptions, Staged, TopicSettingsOf,
};
pub use retention::ExpiryIntervals;
pub use scrubber::{ScrubFigures, Scrubber};
pub use settings::{BrokerDefaults, TieredSettings, TopicSettings};
pub use throttles::{ThrottleSettings, ThrottleSettingsOf};
pub use tiered::{Bucket, RemoteCounts, RemoteError, RemoteFigures, Tiering, TieringFigures};
pub use upkeep::UpkeepIntervals;
