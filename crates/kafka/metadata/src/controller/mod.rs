//! The decisions of the active controller.
//!
//! Every request becomes a [`Decision`]: records to append, and a response to send once they are
//! committed. The methods for requests change nothing but the times of heartbeats, which are kept
//! in memory only. Only [`Controller::replay`] changes the image, with the same code that loads it.

#[cfg(test)]
mod access_tests;
mod acls;
mod activation;
mod alter_partition;
mod alter_reassignments;
mod change_topic;
mod client_quotas;
mod configs;
mod crash_loops;
mod create_partitions;
mod create_topics;
mod decision;
mod degradation;
mod delegation_tokens;
mod delete_topics;
mod directories;
mod elections;
mod error;
mod heartbeat;
mod heartbeats;
mod leadership;
mod left_acls;
mod lockouts;
mod marks;
mod names;
mod partition_assignment;
mod partition_change;
mod placement;
mod producer_ids;
mod reassignment;
mod registration;
mod renamed_topic;
#[cfg(test)]
mod replication_tests;
mod restore_topic;
mod scram;
mod settings;
mod tenants;
mod topic_policy;
mod trash;
mod trash_bounds;
mod trashed_records;
mod unclean_recovery;
mod update_features;
mod users;

use std::collections::BTreeMap;

use wire::Uuid;

pub use acls::{CreateAclsResult, DeleteAclsResult};
pub use activation::Bootstrap;
pub use alter_partition::{
    AlterPartition, AlterPartitionResult, AlteredPartition, PartitionProposal,
};
pub use alter_reassignments::{
    AlterReassignments, AlterReassignmentsResult, OngoingReassignment, Reassign,
};
pub use change_topic::ChangeTopic;
pub use client_quotas::{AlterClientQuotas, AlterClientQuotasResult, AlterQuota};
pub use configs::{
    AlterConfigsResult, ConfigOp, ConfigSource, EffectiveConfig, IncrementalAlterConfigs,
    LegacyAlterConfigs, NewConfigs, OpKind,
};
pub use create_partitions::{CreatePartitions, CreatePartitionsResult, GrowTopic};
pub use create_topics::{
    CreateTopics, CreateTopicsResult, CreatedTopic, NewTopic, ReplicaAssignment, TopicDescription,
};
pub use decision::Decision;
pub use delegation_tokens::CreateDelegationToken;
pub use delete_topics::{DeletedTopic, TopicReference, TopicRights};
pub use directories::{AssignReplicas, AssignReplicasResult};
pub use elections::{ELECTIONS_PER_ROUND_MAX, ElectLeaders, ElectLeadersResult, ElectionType};
pub use error::{Error, Message, Reason, Result};
pub use heartbeat::{BrokerHeartbeat, HeartbeatReply};
pub use left_acls::Administrator;
pub use names::validate_topic_name;
pub use producer_ids::{PRODUCER_ID_BLOCK_LEN, ProducerIdBlock};
pub use registration::{QuorumState, RegisterBroker, RegisterController};
pub use renamed_topic::Renamer;
pub use restore_topic::{RestoreStep, RestoreTopic, not_in_trash};
pub use scram::{AlterScram, AlterScramResult};
pub use settings::Settings;
pub use trash_bounds::{TRASH_PARTITIONS_MAX, TrashForecast};
pub use update_features::{
    FeatureUpdate, FeaturesUpdated, QuorumFeatures, UpdateFeatures, UpgradeType,
};

use crate::MetadataVersion;
use crate::error::ReplayError;
use crate::image::{Image, Replayed};
use crash_loops::CrashLoops;
use heartbeats::Heartbeats;
use unclean_recovery::LogReports;
use wire::stored::metadata::MetadataRecord;

/// Milliseconds of the monotonic clock: a point in time or a duration.
pub type Millis = u64;

/// Items grouped by topic, with its name or id as the key.
pub type ByTopic<K, T> = Vec<(K, Vec<T>)>;

/// Counts partitions that a request creates or deletes against the quota of its sender. With an
/// error the topic stays as it is.
pub type PartitionQuota<'a> = dyn Fn(usize) -> Result<()> + 'a;

/// The maximum number of partitions that one request may create (kafka-apis 46).
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// The maximum number of records that one request may cause (kafka-apis 46).
pub const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// A source of random numbers. The driver provides it; in a simulation it has a seed.
pub trait Random {
    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: u64) -> u64;

    /// Returns a new random UUID.
    fn uuid(&mut self) -> Uuid;
}

/// The state of the active controller: the image with all appended records, committed or not, and
/// the brokers' heartbeats.
#[derive(Clone, Debug)]
pub struct Controller {
    settings: Settings,
    image: Image,
    heartbeats: Heartbeats,
    log_reports: LogReports,
    recoveries: BTreeMap<i32, degradation::Recovery>,
    crash_loops: CrashLoops,
}

impl Controller {
    /// Creates the state of a controller that becomes active. `image` must contain all records of
    /// the log.
    ///
    /// No heartbeat has come yet, so the session of every broker that is not fenced starts now. Any
    /// of them may have restarted under the controller before, and wait for its leaderships.
    pub fn new(settings: Settings, image: Image, now: Millis) -> Self {
        let mut heartbeats = Heartbeats::new(settings.broker_session_timeout_ms());
        for broker in image.cluster.brokers.values() {
            heartbeats.register(broker.id, broker.fenced);
            heartbeats.set_returning(broker.id, true);
            if !broker.fenced {
                heartbeats.assume_contact(broker.id, broker.epoch, now);
            }
        }
        Self {
            settings,
            image,
            heartbeats,
            log_reports: LogReports::default(),
            recoveries: BTreeMap::new(),
            crash_loops: CrashLoops::default(),
        }
    }

    /// Returns the image with all appended records, committed or not.
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// Applies a record that is being appended at `offset`.
    ///
    /// # Errors
    /// The record contradicts the records before it: the decision that made it has a bug.
    pub fn replay(&mut self, offset: i64, record: &MetadataRecord) -> Result<(), ReplayError> {
        if let Replayed::Broker(id) = self.image.replay(offset, record)? {
            if matches!(record, MetadataRecord::RegisterBroker(_)) {
                self.heartbeats.remove(id);
                self.log_reports.forget(id);
            }
            match self.image.cluster.broker(id) {
                Some(broker) => self.heartbeats.register(id, broker.fenced),
                None => self.heartbeats.remove(id),
            }
            // A broker that is not demoted any more gets its leaderships back, as after a restart.
            if matches!(record, MetadataRecord::Config(it) if it.value.is_none()) {
                self.heartbeats.set_returning(id, true);
            }
        }
        Ok(())
    }

    /// Checks that records can be applied to the image. The driver does this before it appends
    /// them, since a record that cannot be applied would stop every node that reads it.
    ///
    /// # Errors
    /// The error of the first record that cannot be applied.
    pub fn verify(&self, records: &[MetadataRecord]) -> Result<(), ReplayError> {
        let mut image = self.image.clone();
        records.iter().try_for_each(|record| image.replay(0, record).map(|_| ()))
    }

    /// Replaces the image by an equal one, so that both use the same memory.
    pub fn share(&mut self, image: &Image) {
        self.image = image.clone();
    }

    fn metadata_version(&self) -> MetadataVersion {
        self.image.features.metadata_version_or_minimum()
    }

    fn is_controller(&self, id: i32) -> bool {
        id == self.settings.node_id() || self.image.cluster.controllers.contains_key(&id)
    }
}

fn check_record_count(records: &[MetadataRecord]) -> Result<()> {
    if records.len() > RECORDS_PER_REQUEST_MAX { Err(too_large()) } else { Ok(()) }
}

fn too_large() -> Error {
    Error::new(Reason::PolicyViolation, "Unable to perform excessively large batch operation.")
}
