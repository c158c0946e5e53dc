//! Records of a source and its offsets in one transaction, so that each record is written once.

use std::time::Duration;

use client_core::Producer;
use connector::{Error, SettingError, Settings};
use wire::{ErrorCode, Str};

use crate::connector_settings::{BOUNDARY, BOUNDARY_INTERVAL};
use crate::settings::{Mode, WorkerSettings};
use crate::store::TaskId;

/// How a task ends its transactions.
pub(crate) struct Transactions {
    pub(crate) offsets_topic: Str,
    /// `None` ends one with each poll.
    pub(crate) interval: Option<Duration>,
    pub(crate) is_open: bool,
    /// Whether only some of the records of a poll are in it.
    pub(crate) has_part: bool,
}

impl Transactions {
    /// What the settings say; `None` if the worker writes without transactions.
    pub(crate) fn new(
        worker: &WorkerSettings,
        connector: &Settings,
    ) -> Result<Option<Self>, SettingError> {
        let Mode::Distributed(group) = &worker.mode else { return Ok(None) };
        if !worker.exactly_once {
            return Ok(None);
        }
        let interval = match connector.required(&BOUNDARY)?.to_ascii_lowercase().as_str() {
            "poll" => None,
            "interval" => Some(match connector.text(&BOUNDARY_INTERVAL)? {
                None => worker.flush_interval,
                Some(_) => {
                    Duration::from_millis(connector.integer(&BOUNDARY_INTERVAL)?.unsigned_abs())
                }
            }),
            _ => {
                let reason =
                    "is connector, but this connector does not define transaction boundaries";
                return Err(SettingError::new(BOUNDARY.name, reason));
            }
        };
        let offsets_topic = Str::copy_from(&group.offsets.name);
        Ok(Some(Transactions { offsets_topic, interval, is_open: false, has_part: false }))
    }

    pub(crate) fn ends_with_poll(&self) -> bool {
        self.interval.is_none()
    }

    pub(crate) fn begin(&mut self, producer: &Producer) -> Result<(), Error> {
        if !self.is_open {
            producer.begin_transaction().map_err(|error| failed(&error))?;
            self.is_open = true;
        }
        Ok(())
    }
}

/// The id by which a later task of the same number fences this one, as Kafka Connect has it.
pub(crate) fn transactional_id(group: &str, id: &TaskId) -> Str {
    Str::copy_from(&format!("{group}-{id}"))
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
