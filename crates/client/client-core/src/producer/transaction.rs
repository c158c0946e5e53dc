//! Transactions of a producer, and the requests to their coordinator.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use wire::messages::{AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest};
use wire::{ApiKey, Str};

use super::identity::Identity;
use super::{Delivered, Producer, ProducerRecord, Shared};
use crate::CallFuture;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::{Error, check};

/// The feature that decides how partitions are added to a transaction.
pub(super) const FEATURE: &str = "transaction.version";
/// The highest version of Produce that does not add the partition to the transaction.
pub(super) const PRODUCE_BEFORE: i16 = 11;
/// The highest version of EndTxn that does not return a new producer epoch.
const END_BEFORE: i16 = 4;
/// The highest version of AddPartitionsToTxn for clients.
const ADD_OF_CLIENTS: i16 = 3;

/// Returns whether a Produce request adds its partition to the transaction (KIP-890).
pub(super) fn by_producing(connection: &Connection) -> bool {
    let speaks = connection.version(ApiKey::Produce, i16::MAX);
    connection.finalized(FEATURE) >= 2 && speaks.is_ok_and(|version| version > PRODUCE_BEFORE)
}

/// The state of a producer's transactions.
#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) id: Str,
    /// Shared with the producers that have [joined](Producer::joined_by).
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    identity: Option<Identity>,
    is_open: bool,
    /// Set together with `is_open` during [`Producer::send_without_transaction`].
    is_bypassed: bool,
    partitions: BTreeSet<(Str, i32)>,
    /// True if offsets of a group are part of the transaction.
    has_offsets: bool,
    /// The reason why the transaction cannot be committed.
    failed: Option<String>,
}

impl Transaction {
    pub(super) fn new(id: Str) -> Self {
        Self { id, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn is_bypassed(&self) -> bool {
        self.state().is_bypassed
    }

    /// Returns the producer id and epoch.
    pub(super) fn identity(&self) -> Result<Identity, Error> {
        let state = self.state();
        match (state.identity, state.is_open, &state.failed) {
            (Some(_), true, Some(reason)) => Err(Error::Transaction(reason.clone())),
            (Some(identity), true, None) => Ok(identity),
            _ => Err(Error::Transaction("no transaction is open".to_owned())),
        }
    }

    /// Requests a new epoch. With the `current` one, a fenced producer is rejected (KIP-360).
    async fn new_identity(
        &self,
        shared: &Shared,
        current: Option<Identity>,
        timeout: Duration,
    ) -> Result<Identity, Error> {
        let timeout = timeout.as_millis();
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.clone()),
            transaction_timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
            producer_id: current.map_or(records::NO_PRODUCER_ID, |it| it.id),
            producer_epoch: current.map_or(records::NO_PRODUCER_EPOCH, |it| it.epoch),
            ..InitProducerIdRequest::default()
        };
        let ask = || async {
            let coordinator = shared.cluster.transaction_coordinator(&self.id).await?;
            let response = coordinator.call(&request).await?;
            check(response.error_code, None)?;
            Ok(Identity { id: response.producer_id, epoch: response.producer_epoch })
        };
        shared.cluster.retrying(ask).await
    }

    /// Records that a batch of the transaction failed permanently.
    pub(super) fn fail(&self, error: &Error) {
        self.state().failed.get_or_insert_with(|| error.to_string());
    }

    /// Records that the coordinator may know of the transaction because of offsets.
    pub(super) fn add_offsets(&self) {
        self.state().has_offsets = true;
    }

    /// Adds a partition to the transaction, if Produce requests do not do this.
    pub(super) async fn enlist(
        &self,
        shared: &Shared,
        (topic, partition): (&Str, i32),
        leader: &Connection,
    ) -> Result<(), Error> {
        let key = (topic.clone(), partition);
        if self.is_bypassed() || self.state().partitions.contains(&key) {
            return Ok(());
        }
        if !by_producing(leader) {
            self.add_partitions(shared, topic, vec![partition]).await?;
        }
        self.state().partitions.insert(key);
        Ok(())
    }

    async fn add_partitions(
        &self,
        shared: &Shared,
        topic: &Str,
        partitions: Vec<i32>,
    ) -> Result<(), Error> {
        let identity = self.identity()?;
        let topics = vec![AddPartitionsToTxnTopic {
            name: topic.clone(),
            partitions,
            ..AddPartitionsToTxnTopic::default()
        }];
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.clone(),
            v3_and_below_producer_id: identity.id,
            v3_and_below_producer_epoch: identity.epoch,
            v3_and_below_topics: topics,
            ..AddPartitionsToTxnRequest::default()
        };
        let coordinator = shared.cluster.transaction_coordinator(&self.id).await?;
        let response = coordinator.begin(&request, ADD_OF_CLIENTS).await?.wait().await?;
        check(response.error_code, None)?;
        let results = response.results_by_topic_v3_and_below.into_iter();
        for result in results.flat_map(|topic| topic.results_by_partition) {
            check(result.partition_error_code, None)?;
        }
        Ok(())
    }
}

impl Producer {
    pub(super) fn transaction(&self) -> Result<&Transaction, Error> {
        let none = || Error::Transaction("the producer has no transactional.id".to_owned());
        self.shared.transaction.as_ref().ok_or_else(none)
    }

    /// Returns a producer whose records are part of this one's transactions, but are sent with the
    /// login of `cluster`, which knows the transactional id as `id`. The two must write to different
    /// partitions. Flush it before this one ends a transaction.
    ///
    /// # Errors
    /// The producer has no transactional id.
    pub fn joined_by(&self, cluster: &Cluster, id: Str) -> Result<Self, Error> {
        let state = Arc::clone(&self.transaction()?.state);
        let mut config = self.shared.config.clone();
        config.transactional_id = Some(id.clone());
        Ok(Self::with_transaction(cluster, config, Some(Transaction { id, state }), None))
    }

    /// Takes over the transactional id. This fences the producer that used it before, and aborts
    /// its open transaction.
    ///
    /// # Errors
    /// The producer has no transactional id, or the coordinator rejects the request.
    pub fn init_transactions(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let (transaction, shared) = (self.transaction()?, &self.shared);
            let timeout = shared.config.transaction_timeout;
            let identity = transaction.new_identity(shared, None, timeout).await?;
            *transaction.state() = State { identity: Some(identity), ..State::default() };
            *shared.failure() = None;
            Ok(())
        })
    }

    /// Gives the next transactions another timeout. No transaction may be open.
    ///
    /// # Errors
    /// The producer is [fenced](Error::is_fenced), or the brokers do not allow this timeout.
    pub fn set_transaction_timeout(&self, timeout: Duration) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let transaction = self.transaction()?;
            let current = transaction.state().identity;
            let identity = transaction.new_identity(&self.shared, current, timeout).await?;
            transaction.state().identity = Some(identity);
            Ok(())
        })
    }

    /// Aborts an empty transaction in the first `count` partitions of a topic. Once its markers are
    /// written, those partitions reject every batch of an earlier owner of the transactional id.
    ///
    /// # Errors
    /// A transaction is open, or the coordinator rejects a request.
    pub fn fence_partitions<'a>(&'a self, topic: &'a Str, count: i32) -> CallFuture<'a, ()> {
        Box::pin(async move {
            self.begin_transaction()?;
            let transaction = self.transaction()?;
            let add = || transaction.add_partitions(&self.shared, topic, (0..count).collect());
            self.shared.cluster.retrying(add).await?;
            transaction.state().partitions.extend((0..count).map(|index| (topic.clone(), index)));
            self.end(transaction, false).await
        })
    }

    /// Writes one record with the producer's id and epoch, but outside of a transaction, which saves
    /// the coordinator's writes. Only [`fence_partitions`](Self::fence_partitions) keeps an earlier
    /// owner from that. The partition must have the marker of the last transaction.
    ///
    /// # Errors
    /// The record was not delivered, or not acknowledged. After an error, and after the call is
    /// cancelled, the producer begins no further transaction.
    pub fn send_without_transaction(&self, record: ProducerRecord) -> CallFuture<'_, Delivered> {
        Box::pin(async move {
            self.begin_transaction()?;
            let transaction = self.transaction()?;
            transaction.state().is_bypassed = true;
            let delivery = self.send(record).await?;
            let delivered = delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
            let mut state = transaction.state();
            *state = State { identity: state.identity, ..State::default() };
            Ok(delivered)
        })
    }

    /// Returns the producer id and epoch with which it holds its transactional id, if it has taken one.
    pub fn transactional_identity(&self) -> Option<(i64, i16)> {
        self.transaction().ok()?.state().identity.map(|it| (it.id, it.epoch))
    }

    /// Begins a transaction. It contains all records that are sent from now on.
    ///
    /// # Errors
    /// A transaction is open already, or `init_transactions` was not called.
    pub fn begin_transaction(&self) -> Result<(), Error> {
        let mut state = self.transaction()?.state();
        let reason = match (state.identity, state.is_open) {
            (None, _) => "init_transactions must be called first",
            (Some(_), true) => "a transaction is already open",
            (Some(_), false) => {
                state.is_open = true;
                return Ok(());
            }
        };
        Err(Error::Transaction(reason.to_owned()))
    }

    /// Delivers all records of the transaction, then commits it.
    ///
    /// # Errors
    /// A record was not delivered, or the coordinator rejects the commit.
    pub fn commit_transaction(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            self.flush().await;
            let transaction = self.transaction()?;
            let failed = transaction.state().failed.clone();
            match failed {
                Some(reason) => Err(Error::Transaction(reason)),
                None => self.end(transaction, true).await,
            }
        })
    }

    /// Aborts the transaction. Consumers with `read_committed` do not get its records.
    ///
    /// # Errors
    /// The coordinator rejects the request.
    pub fn abort_transaction(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            self.flush().await;
            self.end(self.transaction()?, false).await
        })
    }

    async fn end(&self, transaction: &Transaction, committed: bool) -> Result<(), Error> {
        let (identity, is_empty) = {
            let state = transaction.state();
            (state.identity, state.partitions.is_empty() && !state.has_offsets)
        };
        let mut next = identity;
        if let Some(Identity { id, epoch }) = identity.filter(|_| !is_empty) {
            let request = EndTxnRequest {
                transactional_id: transaction.id.clone(),
                producer_id: id,
                producer_epoch: epoch,
                committed,
                ..EndTxnRequest::default()
            };
            let cluster = &self.shared.cluster;
            let ask = || async {
                let coordinator = cluster.transaction_coordinator(&transaction.id).await?;
                let is_new = coordinator.finalized(FEATURE) >= 2;
                let at_most = if is_new { i16::MAX } else { END_BEFORE };
                let response = coordinator.begin(&request, at_most).await?.wait().await?;
                check(response.error_code, None)?;
                Ok(response)
            };
            let response = cluster.retrying(ask).await?;
            if response.producer_id >= 0 {
                let epoch = response.producer_epoch;
                next = Some(Identity { id: response.producer_id, epoch });
            }
        }
        // A batch that failed permanently leaves a gap in its sequence, which only a new epoch
        // ends. Before KIP-890, the end of a transaction brings none.
        if !is_empty && next == identity && transaction.state().failed.is_some() {
            let timeout = self.shared.config.transaction_timeout;
            next = Some(transaction.new_identity(&self.shared, identity, timeout).await?);
        }
        *transaction.state() = State { identity: next, ..State::default() };
        *self.shared.failure() = None;
        Ok(())
    }
}
