//! Verifies partitions in a transaction, or adds them to it (KIP-890, kafka-semantics 141, 142).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use sorting::CollectMap as _;
use tokio::time::Instant;
use txn::{
    AddPartitions, AwaitSettled, ProducerIdAndEpoch, TRANSACTION_TOPIC, TopicPartition,
    TransactionVersion, VerifyPartitions,
};
use wire::{ErrorCode, Str};

use super::membership_request::RemoteMembership;
use crate::error_map;
use crate::state::Broker;

/// The transaction features that a client supports, given its request version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Support {
    /// The client adds partitions, and does not know `TRANSACTION_ABORTABLE`.
    Verify,
    /// The client adds partitions, and knows `TRANSACTION_ABORTABLE`.
    VerifyAbortable,
    /// This broker adds partitions.
    Add,
}

impl Support {
    pub(crate) fn of_produce(version: i16) -> Self {
        match version {
            12.. => Self::Add,
            11 => Self::VerifyAbortable,
            ..11 => Self::Verify,
        }
    }

    pub(crate) fn of_txn_offset_commit(version: i16) -> Self {
        match version {
            5.. => Self::Add,
            4 => Self::VerifyAbortable,
            ..4 => Self::Verify,
        }
    }

    /// Whether every commit or abort bumps the producer epoch.
    pub(crate) fn bumps_epoch(self) -> bool {
        self == Self::Add
    }
}

/// A request to the transaction coordinator to verify or add partitions.
#[derive(Clone, Debug)]
pub(crate) struct MembershipCheck {
    pub(crate) transactional_id: Str,
    pub(crate) producer: ProducerIdAndEpoch,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) support: Support,
}

/// Limits retries of adding partitions while the previous transaction is completing.
struct RetryLimit {
    backoff: Duration,
    until: Instant,
}

impl RetryLimit {
    fn of(broker: &Broker) -> Self {
        let config = broker.config();
        let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        let limit = config.transaction.add_partitions_retry_backoff_max_ms;
        Self {
            backoff: millis(config.transaction.add_partitions_retry_backoff_ms),
            until: broker.env.now() + millis(limit.min(config.node.request_timeout_ms)),
        }
    }

    /// Waits before a retry; returns false after the deadline. Apache Kafka uses a fixed backoff;
    /// here a local coordinator signals when the previous transaction has completed.
    async fn wait(&self, broker: &Broker, transactional_id: &Str) -> bool {
        if broker.env.now() >= self.until {
            return false;
        }
        let settled = AwaitSettled { transactional_id: transactional_id.clone() };
        let settled = broker.transactions.call(transactional_id, settled);
        tokio::select! {
            biased;
            settled = settled => {
                if settled != Ok(true) {
                    broker.env.sleep(self.backoff).await;
                }
            }
            () = broker.env.sleep_until(self.until) => {}
        }
        true
    }
}

impl Broker {
    /// Calls the transaction coordinator, and returns an error for each partition not in the
    /// transaction. Adds are retried briefly on CONCURRENT_TRANSACTIONS (kafka-semantics 141).
    pub(crate) async fn ask_transaction(
        self: &Arc<Self>,
        question: &MembershipCheck,
    ) -> BTreeMap<TopicPartition, ErrorCode> {
        let retry = RetryLimit::of(self);
        loop {
            let missing = self.ask_once(question).await;
            let is_busy = missing.values().any(|code| *code == ErrorCode::ConcurrentTransactions);
            let waits = is_busy && question.support.bumps_epoch();
            if !waits || !retry.wait(self, &question.transactional_id).await {
                return missing;
            }
        }
    }

    async fn ask_once(
        self: &Arc<Self>,
        question: &MembershipCheck,
    ) -> BTreeMap<TopicPartition, ErrorCode> {
        let MembershipCheck { partitions, support, .. } = question;
        let answers = match self.transaction_coordinator(&question.transactional_id) {
            None => Err(ErrorCode::CoordinatorNotAvailable),
            Some(node_id) if node_id == self.node_id => self.ask_here(question).await,
            Some(node_id) => {
                let MembershipCheck { transactional_id, producer, .. } = question;
                let asked = RemoteMembership {
                    transactional_id: transactional_id.clone(),
                    producer: *producer,
                    partitions: partitions.clone(),
                    verify_only: !support.bumps_epoch(),
                };
                self.ask_broker(node_id, asked).await
            }
        };
        let codes = match answers {
            Ok(codes) => codes,
            Err(code) => partitions.iter().map(|partition| (partition.clone(), code)).collect(),
        };
        let told = |code| match code {
            // Producers expect other errors for a partition.
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            ErrorCode::TransactionAbortable if *support == Support::Verify => {
                ErrorCode::InvalidTxnState
            }
            code => code,
        };
        codes.into_iter().map(|(partition, code)| (partition, told(code))).collect_map()
    }

    /// The broker that coordinates a transactional id.
    fn transaction_coordinator(&self, transactional_id: &str) -> Option<i32> {
        let index = self.transactions.partition_for(transactional_id);
        let image = self.image();
        let partition = image.topics.partition(TRANSACTION_TOPIC, index)?;
        partition.has_leader().then_some(partition.leader)
    }

    async fn ask_here(
        &self,
        question: &MembershipCheck,
    ) -> Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode> {
        let MembershipCheck { transactional_id, producer, partitions, support } = question;
        let (producer, partitions) = (*producer, partitions.clone());
        let id = transactional_id.clone();
        if *support == Support::Add {
            // With this version, the epoch identifies the transaction, so the connection is not needed.
            let (client_version, connection) = (TransactionVersion::V2, 0);
            let add = AddPartitions {
                transactional_id: id,
                producer,
                partitions,
                client_version,
                connection,
            };
            let added = self.transactions.call(transactional_id, add).await;
            added.map_err(error_map::coordination)?.map_err(|error| error_map::txn(&error))?;
            return Ok(BTreeMap::new());
        }
        let verify = VerifyPartitions { transactional_id: id, producer, partitions };
        let verified = self.transactions.call(transactional_id, verify).await;
        let verified = verified.map_err(error_map::coordination)?;
        let verified = verified.map_err(|error| error_map::txn(&error))?;
        let missing = verified.into_iter().filter(|(_, is_part)| !is_part);
        Ok(missing.map(|(partition, _)| (partition, ErrorCode::TransactionAbortable)).collect_map())
    }
}
