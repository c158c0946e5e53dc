//! Acknowledgements that a lost session may not have stored. They are repeated if their records return.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;

use super::super::AcknowledgeType;
use super::super::acknowledgements::Waiting;
use super::task::key_of;
use crate::consumer::offsets::TopicPartition;
use crate::consumer::record::ConsumedRecord;

/// A record that has not returned by then is finished, or is with another member.
const AGE_MAX: Duration = Duration::from_secs(60);
const RECORDS_MAX: usize = 200_000;

#[derive(Default)]
pub(super) struct Unconfirmed {
    /// With the newest timestamp at that time. A later record has only reused the offset.
    kinds: BTreeMap<(TopicPartition, i64), (AcknowledgeType, i64)>,
    newest_timestamp: i64,
    expires_at: Option<Instant>,
}

impl Unconfirmed {
    pub(super) fn add(&mut self, acknowledgements: Waiting, now: Instant) {
        for (at, kinds) in acknowledgements {
            for (offset, kind) in kinds {
                if matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject)
                    && self.kinds.len() < RECORDS_MAX
                {
                    self.kinds.insert((at.clone(), offset), (kind, self.newest_timestamp));
                    self.expires_at = Some(now + AGE_MAX);
                }
            }
        }
    }

    /// Sees every acquired record, and returns the acknowledgement that it has had already.
    pub(super) fn take(
        &mut self,
        record: &ConsumedRecord,
        now: Instant,
    ) -> Option<AcknowledgeType> {
        self.newest_timestamp = self.newest_timestamp.max(record.timestamp);
        if self.expires_at? <= now {
            (self.kinds, self.expires_at) = (BTreeMap::new(), None);
        }
        let (kind, newest) = self.kinds.remove(&key_of(record))?;
        (record.timestamp <= newest).then_some(kind)
    }
}
