//! Chooses the version in which each record is written.

use wire::stored::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

use crate::MetadataVersion;

/// The finalized features that decide what records may contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordOptions {
    pub metadata_version: MetadataVersion,
    /// True if `eligible.leader.replicas.version` is on.
    pub is_elr_enabled: bool,
}

/// Returns the version in which a cluster at `metadata_version` writes `record` (kafka-storage 7).
pub fn record_version(record: &MetadataRecord, metadata_version: MetadataVersion) -> i16 {
    match record {
        MetadataRecord::RegisterBroker(_) => metadata_version.register_broker_record_version(),
        MetadataRecord::Partition(_) | MetadataRecord::PartitionChange(_) => {
            metadata_version.partition_record_version()
        }
        MetadataRecord::BrokerRegistrationChange(change) => registration_change_version(change),
        _ => 0,
    }
}

/// Returns the lowest version that has all fields of the change.
fn registration_change_version(change: &BrokerRegistrationChangeRecord) -> i16 {
    if change.cordoned_log_dirs.is_some() {
        3
    } else if !change.log_dirs.is_empty() {
        2
    } else if change.in_controlled_shutdown != 0 {
        1
    } else {
        0
    }
}
