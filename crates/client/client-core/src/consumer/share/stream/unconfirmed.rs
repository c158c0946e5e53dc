//! Acknowledgements that a lost session may not have stored. They are resent if their records are
//! redelivered.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;
use wire::Str;

use super::super::AcknowledgeType;
use super::Acknowledgement;
use crate::consumer::record::{ConsumedRecord, RecordId};

/// A record that has not been redelivered by then is finished, or is with another member.
const AGE_MAX: Duration = Duration::from_secs(60);
const RECORDS_MAX: usize = 200_000;

#[derive(Default)]
pub(super) struct Unconfirmed {
    kinds: BTreeMap<(Str, RecordId), AcknowledgeType>,
    expires_at: Option<Instant>,
}

impl Unconfirmed {
    pub(super) fn add(&mut self, all: impl IntoIterator<Item = Acknowledgement>, now: Instant) {
        for (topic, id, kind) in all {
            if matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject)
                && self.kinds.len() < RECORDS_MAX
            {
                self.kinds.insert((topic, id), kind);
                self.expires_at = Some(now + AGE_MAX);
            }
        }
    }

    /// Returns the acknowledgement that an acquired record has had already.
    pub(super) fn take(
        &mut self,
        record: &ConsumedRecord,
        now: Instant,
    ) -> Option<AcknowledgeType> {
        if self.expires_at? <= now {
            *self = Self::default();
        }
        self.kinds.remove(&(record.topic.clone(), record.id()))
    }
}
