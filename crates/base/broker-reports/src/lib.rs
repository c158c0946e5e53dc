//! The reports that Ottla's brokers return for the reserved keys of DescribeConfigs.
//!
//! Each is a struct that implements [`Report`], so that its text is written and read in one file.
//! `Admin::read_reports` requests one from several brokers. Two reports are beside the code that
//! uses them: `client_core::ClusterHealth`, and the balancer's `reassignment::status::Status`.

mod backups;
mod load;
mod push;
mod queue_records;
mod recovery;
mod services;
mod storage;
#[cfg(test)]
mod tests;
mod traffic;
mod words;
mod writers;

pub use client_core::report::{Entries, InvalidEntry, Report};

pub use self::backups::{BackupSchedule, Cuts, ListedBackup};
pub use self::load::{LoadReport, ReplicaLoad};
pub use self::push::PushReport;
pub use self::queue_records::{QueueRecordsReport, StateRange};
pub use self::recovery::RecoveryReport;
pub use self::services::ServicesReport;
pub use self::storage::{
    DamagedRange, FailedShards, LocalDamage, Remote, StorageReport, Stray, Unenforced,
};
pub use self::traffic::{Histogram, TopicTraffic, TrafficReport};
pub use self::writers::{WriterCount, WritersReport};
