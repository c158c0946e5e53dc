//! Finds partitions that are offline, for which clients would retry without a word.

use std::time::Duration;

use client_core::{Admin, Error as ClientError, Partitions};
use kafka_tools::error::Error;
use wire::{ErrorCode, Str};

use crate::advice;
use crate::topic::END;

/// The time in which the controller replaces a leader that has crashed, by default.
pub(crate) const FAILOVER: Duration = Duration::from_secs(15);
const BACKOFF: Duration = Duration::from_millis(100);

/// The result of ListOffsets for some partitions.
#[derive(Default)]
pub(crate) struct Lookup {
    pub(crate) offsets: Partitions<i64>,
    pub(crate) failures: Partitions<ClientError>,
}

impl Lookup {
    /// Looks up the offsets at a timestamp. Retries for up to `timeout` while an error may pass,
    /// as during an election or just after a topic was created.
    pub(crate) async fn of(
        admin: &Admin,
        partitions: impl Iterator<Item = (Str, i32)>,
        timestamp: i64,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let env = admin.cluster().env();
        let deadline = env.now() + timeout;
        let mut wanted: Partitions<i64> = partitions.map(|key| (key, timestamp)).collect();
        let mut lookup = Self::default();
        while !wanted.is_empty() {
            lookup.failures.clear();
            for (key, result) in admin.list_offsets(wanted, false).await? {
                match result {
                    Ok(found) => _ = lookup.offsets.insert(key, found.offset),
                    Err(error) => _ = lookup.failures.insert(key, error),
                }
            }
            if env.now() >= deadline || !lookup.failures.values().any(ClientError::is_retriable) {
                break;
            }
            env.sleep(BACKOFF).await;
            wanted = lookup.failures.keys().map(|key| (key.clone(), timestamp)).collect();
        }
        Ok(lookup)
    }

    /// Returns the offsets, unless a partition has failed.
    pub(crate) fn complete(self) -> Result<Partitions<i64>, Error> {
        self.problem().map_or(Ok(self.offsets), |problem| Err(Error::Refused(problem)))
    }

    /// Describes the first failure.
    pub(crate) fn problem(&self) -> Option<String> {
        let ((topic, partition), error) = self.failures.first_key_value()?;
        let others = match self.failures.len() - 1 {
            0 => String::new(),
            count => format!(" (and {count} more)"),
        };
        let cause = if is_storage_error(error) {
            "its leader cannot open the log (KAFKA_STORAGE_ERROR)\n  The topic's encryption \
                     key is unavailable, or a disk has failed; the broker's log says which."
                .to_owned()
        } else {
            advice::shown(&Error::Client(error.clone()))
        };
        Some(format!("partition {partition} of topic {topic}{others} is unavailable: {cause}"))
    }
}

pub(crate) fn is_storage_error(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { code: ErrorCode::KafkaStorageError, .. })
}

/// Says why one of the partitions is unavailable now, if one is.
pub(crate) async fn outage(admin: &Admin, partitions: &[(Str, i32)]) -> Option<String> {
    match Lookup::of(admin, partitions.iter().cloned(), END, Duration::ZERO).await {
        Ok(lookup) => lookup.problem(),
        Err(error) => Some(advice::shown(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_partition_is_an_error_with_its_cause() {
        let key = |partition| (Str::from_static("t"), partition);
        let complete = |codes: &[ErrorCode]| {
            let errors = codes.iter().map(|code| ClientError::refused(code.code(), None));
            let failures = (1..).map(key).zip(errors).collect();
            let lookup = Lookup { offsets: [(key(0), 7)].into(), failures };
            lookup.complete().map_err(|error| error.to_string())
        };
        assert_eq!(complete(&[]), Ok([(key(0), 7)].into()));
        let text = complete(&[ErrorCode::KafkaStorageError; 2]).unwrap_err();
        assert!(text.starts_with("partition 1 of topic t (and 1 more) is unavailable"), "{text}");
        assert!(text.contains("encryption key"), "{text}");
        let text = complete(&[ErrorCode::LeaderNotAvailable]).unwrap_err();
        assert!(text.contains(ErrorCode::LeaderNotAvailable.text()), "{text}");
    }
}
