//! The table of requests.

use std::collections::BTreeSet;

use wire::Str;

use crate::error::Error;
use crate::settings::Settings;
use crate::shard::Shard;
use crate::transaction::{NO_TIMEOUT, ProducerIdAndEpoch, Status, TopicPartition};
use crate::version::TransactionVersion;

coordinator::requests! {
    Shard:
    InitProducerId(InitProducerId) -> Result<ProducerIdAndEpoch, Error>;
    AddPartitions(AddPartitions) -> Result<(), Error>;
    VerifyPartitions(VerifyPartitions) -> Result<Vec<(TopicPartition, bool)>, Error>;
    EndTxn(EndTxn) -> Result<ProducerIdAndEpoch, Error>;
    DescribeTransaction(DescribeTransaction) -> Result<DescribedTransaction, Error>;
    ListTransactions(ListTransactions) -> Vec<ListedTransaction>;
    AwaitSettled(AwaitSettled) -> bool;
    MarkersWritten(MarkersWritten) -> ();
    ProducerIdAllocated(ProducerIdAllocated) -> ();
    VersionChanged(VersionChanged) -> ();
    TimeOut(TimeOut) -> bool;
}

/// InitProducerId (kafka-semantics 136 to 139).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitProducerId {
    pub transactional_id: Str,
    pub timeout_ms: i32,
    /// The transactions are part of two-phase commits (KIP-939).
    pub enable_two_phase_commit: bool,
    /// An open transaction must stay open (KIP-939).
    pub keep_prepared: bool,
    /// The producer that continues after an error (KIP-360).
    pub expected: Option<ProducerIdAndEpoch>,
    /// A new producer id. Without one the answer may be [`Error::ProducerIdNeeded`].
    pub new_producer_id: Option<i64>,
}

/// AddPartitionsToTxn (kafka-semantics 140).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddPartitions {
    pub transactional_id: Str,
    pub producer: ProducerIdAndEpoch,
    pub partitions: BTreeSet<TopicPartition>,
    /// How the client does transactions.
    pub client_version: TransactionVersion,
    /// The number of the connection that carried the request; a newer one has a higher number.
    pub connection: u64,
}

/// Asks which partitions are part of a transaction (kafka-semantics 142).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyPartitions {
    pub transactional_id: Str,
    pub producer: ProducerIdAndEpoch,
    pub partitions: BTreeSet<TopicPartition>,
}

/// EndTxn (kafka-semantics 145 to 147).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndTxn {
    pub transactional_id: Str,
    pub producer: ProducerIdAndEpoch,
    /// Commits the transaction, or else aborts it.
    pub commits: bool,
    /// How the client does transactions.
    pub client_version: TransactionVersion,
    /// The number of the connection that carried the request; a newer one has a higher number.
    pub connection: u64,
    /// A new producer id. Without one the answer may be [`Error::ProducerIdNeeded`].
    pub new_producer_id: Option<i64>,
}

/// DescribeTransactions (kafka-semantics 155).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeTransaction {
    pub transactional_id: Str,
}

/// The description of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedTransaction {
    pub producer: ProducerIdAndEpoch,
    /// The state of the newest transaction.
    pub status: Status,
    pub timeout_ms: i32,
    /// When the transaction started; -1 without one.
    pub start_ms: i64,
    /// The partitions of the transaction; while it ends, those without a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

/// ListTransactions (kafka-semantics 155).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListTransactions {
    /// Only these states; an empty list selects all.
    pub states: Vec<Str>,
    /// Only these producer ids; an empty list selects all.
    pub producer_ids: Vec<i64>,
    /// Only transactions that have taken longer; a negative value selects all.
    pub duration_ms: i64,
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    pub transactional_id: Str,
    pub producer_id: i64,
    /// The state of the newest transaction.
    pub status: Status,
}

/// Waits until a transactional id has no running change. The answer is false if too many requests
/// wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwaitSettled {
    pub transactional_id: Str,
}

/// The result of [`Effect::WriteMarkers`](crate::Effect::WriteMarkers).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkersWritten {
    pub transactional_id: Str,
    /// The producer of the markers.
    pub producer: ProducerIdAndEpoch,
    pub results: Vec<(TopicPartition, MarkerResult)>,
}

/// The result for one marker (kafka-semantics 148).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerResult {
    /// All in-sync replicas have the marker.
    Written,
    /// The partition does not exist; it was probably deleted.
    Gone,
    /// The marker was not written. Another attempt may help.
    Retry,
    /// The producer or this coordinator is fenced: another one ends the transaction.
    Fenced,
}

/// The result of [`Effect::AllocateProducerId`](crate::Effect::AllocateProducerId).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerIdAllocated {
    pub transactional_id: Str,
    /// A new producer id.
    pub producer_id: i64,
}

/// The cluster's `transaction.version` changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionChanged(pub TransactionVersion);

/// Aborts an open transaction as if it had timed out. The answer is whether it did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeOut {
    pub transactional_id: Str,
    /// An unused producer id, in case the epoch is exhausted.
    pub new_producer_id: i64,
}

impl Request {
    /// The answer to a request that is wrong whatever the state of the transaction
    /// (kafka-semantics 136, 156).
    pub(crate) fn refusal(&self, settings: &Settings) -> Option<Response> {
        let no_id = |id: &Str| id.is_empty().then_some(Error::InvalidRequest);
        match self {
            Self::InitProducerId(request) => {
                request.refusal(settings).map(|error| Response::InitProducerId(Err(error)))
            }
            Self::AddPartitions(request) => {
                no_id(&request.transactional_id).map(|error| Response::AddPartitions(Err(error)))
            }
            Self::VerifyPartitions(request) => {
                no_id(&request.transactional_id).map(|error| Response::VerifyPartitions(Err(error)))
            }
            Self::EndTxn(request) => {
                no_id(&request.transactional_id).map(|error| Response::EndTxn(Err(error)))
            }
            Self::DescribeTransaction(request) => no_id(&request.transactional_id)
                .map(|error| Response::DescribeTransaction(Err(error))),
            Self::ListTransactions(_)
            | Self::AwaitSettled(_)
            | Self::MarkersWritten(_)
            | Self::ProducerIdAllocated(_)
            | Self::TimeOut(_)
            | Self::VersionChanged(_) => None,
        }
    }
}

impl InitProducerId {
    fn refusal(&self, settings: &Settings) -> Option<Error> {
        let is_valid_timeout = self.enable_two_phase_commit
            || (1..=settings.max_timeout_ms).contains(&self.timeout_ms);
        if self.transactional_id.is_empty() {
            Some(Error::InvalidRequest)
        } else if self.enable_two_phase_commit && !settings.two_phase_commit {
            Some(Error::TwoPhaseCommitDisabled)
        } else if self.keep_prepared {
            Some(Error::KeepPreparedUnsupported)
        } else if !is_valid_timeout {
            Some(Error::InvalidTransactionTimeout)
        } else {
            None
        }
    }

    /// The timeout, which two-phase commits do not have.
    pub(crate) fn resolved_timeout_ms(&self) -> i32 {
        if self.enable_two_phase_commit { NO_TIMEOUT } else { self.timeout_ms }
    }
}
