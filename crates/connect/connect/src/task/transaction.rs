//! Records of a source and its offsets in one transaction, so that each record is written once.

use std::time::Duration;

use bytes::Bytes;
use client_core::{Producer, ProducerRecord};
use connector::{Error, SettingError, Settings};
use env::Instant;
use system_topics::jobs::TRANSACTIONAL_ID_PREFIX;
use wire::{ErrorCode, Str};

use crate::connector_settings::{BOUNDARY, BOUNDARY_INTERVAL};
use crate::settings::WorkerSettings;
use crate::store::TaskId;

/// The least time between two commits unless a setting says otherwise. A record waits this long at
/// most, and a busy source does not pay a commit for each poll.
pub(super) const COMMIT_PAUSE: Duration = Duration::from_millis(70);

/// When a task ends its transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Boundary {
    Poll,
    Interval(Duration),
    /// After a poll, but no sooner than [`COMMIT_PAUSE`] after the last commit.
    Paced,
}

impl Boundary {
    pub(super) fn new(worker: &WorkerSettings, connector: &Settings) -> Result<Self, SettingError> {
        let is_given = connector.given(BOUNDARY.name).is_some();
        match connector.required(&BOUNDARY)?.to_ascii_lowercase().as_str() {
            "poll" if is_given || worker.exactly_once => Ok(Self::Poll),
            "interval" => Ok(Self::Interval(match connector.text(&BOUNDARY_INTERVAL)? {
                None => worker.flush_interval,
                Some(_) => {
                    Duration::from_millis(connector.integer(&BOUNDARY_INTERVAL)?.unsigned_abs())
                }
            })),
            // In Apache Kafka, `connector` is an error only where a setting demands transactions.
            _ if !worker.exactly_once => Ok(Self::Paced),
            _ => {
                let reason =
                    "is connector, but this connector does not define transaction boundaries";
                Err(SettingError::new(BOUNDARY.name, reason))
            }
        }
    }
}

/// The ID by which a later task of the same number fences this one.
#[derive(Clone)]
pub(crate) struct TransactionalId {
    /// As the task's producer names it.
    pub(super) local: Str,
    /// As the worker names it, which is outside every tenant.
    pub(crate) stored: Str,
}

impl TransactionalId {
    /// It is Apache Kafka's if a setting enables exactly-once, since ACLs may name that.
    pub(crate) fn new(worker: &WorkerSettings, group: &str, id: &TaskId) -> Self {
        let prefix = if worker.exactly_once { "" } else { TRANSACTIONAL_ID_PREFIX };
        let local = Str::from(format!("{prefix}{group}-{id}"));
        let stored = match &worker.tenancy {
            Some(tenant) => Str::from(format!("{}.{local}", tenant.name)),
            None => local.clone(),
        };
        Self { local, stored }
    }
}

/// The transactions of a task's producer.
pub(super) struct Transactions {
    pub(super) boundary: Boundary,
    pub(super) offsets_topic: Str,
    /// Writes the offsets with the worker's login. `None` if the task's own producer may.
    pub(super) offsets_producer: Option<Producer>,
    /// When the last commit began.
    pub(super) committed: Option<Instant>,
    pub(super) is_open: bool,
    /// Whether it cannot be committed as it is: it has only a part of a poll, or its commit has begun.
    pub(super) has_part: bool,
}

impl Transactions {
    /// When the open transaction has to be committed. `None` also if the task's timer decides.
    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        match self.boundary {
            _ if !self.is_open || self.has_part => None,
            Boundary::Poll => Some(now),
            Boundary::Interval(_) => None,
            Boundary::Paced => Some(self.committed.map_or(now, |last| last + COMMIT_PAUSE)),
        }
    }

    pub(super) fn begin(&mut self, producer: &Producer) -> Result<(), Error> {
        if !self.is_open {
            producer.begin_transaction().map_err(|error| failed(&error))?;
            self.is_open = true;
        }
        Ok(())
    }

    /// Adds the keys and values of offsets to the open transaction, and commits it.
    pub(super) async fn commit(
        &mut self,
        producer: &Producer,
        offsets: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<(), client_core::Error> {
        self.has_part = true;
        let writer = self.offsets_producer.as_ref().unwrap_or(producer);
        for (key, value) in offsets {
            let topic = self.offsets_topic.clone();
            let record =
                ProducerRecord { topic, key: Some(key), value, ..ProducerRecord::default() };
            writer.send(record).await?;
        }
        tokio::join!(biased; producer.flush(), writer.flush());
        producer.commit_transaction().await?;
        self.has_part = false;
        self.is_open = false;
        Ok(())
    }

    pub(super) async fn abort(&self, producer: &Producer) -> Result<(), client_core::Error> {
        if let Some(writer) = &self.offsets_producer {
            writer.flush().await;
        }
        producer.abort_transaction().await
    }
}

/// Errors after which a new transaction may do: the old one took too long, or somebody else uses its
/// id.
const OF_TRANSACTION: [ErrorCode; 7] = [
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::InvalidProducerIdMapping,
    ErrorCode::InvalidTxnState,
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::ProducerFenced,
    ErrorCode::TransactionAbortable,
    ErrorCode::UnknownProducerId,
];

/// Tells whether the task can begin again where the last transaction ended.
pub(super) fn failed(error: &client_core::Error) -> Error {
    let text =
        format!("the transaction failed to commit, so none of its records were written: {error}");
    let may_pass = match error {
        client_core::Error::Refused { code, .. } => {
            code.is_retriable() || OF_TRANSACTION.contains(code)
        }
        client_core::Error::RecordTooLarge { .. } | client_core::Error::NoSuchPartition { .. } => {
            false
        }
        _ => true,
    };
    if may_pass { Error::Retry(text) } else { Error::Failed(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fenced_task_begins_again_and_a_record_that_is_too_large_fails_it() {
        let refused = |code: ErrorCode| failed(&client_core::Error::refused(code.code(), None));
        assert!(matches!(refused(ErrorCode::ProducerFenced), Error::Retry(_)));
        assert!(matches!(refused(ErrorCode::NotLeaderOrFollower), Error::Retry(_)));
        assert!(matches!(refused(ErrorCode::MessageTooLarge), Error::Failed(_)));
        assert!(matches!(refused(ErrorCode::TopicAuthorizationFailed), Error::Failed(_)));
    }
}
