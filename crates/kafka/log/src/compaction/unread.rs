//! Keeps tombstones and transaction markers longer for a group that has not read them.

use records::BatchView;

use super::filter::Rules;

/// How long they stay past their delete horizon: 35 days, for a monthly job.
const UNREAD_DELAY_MS: i64 = 35 * 24 * 3_600_000;

impl Rules {
    pub(super) fn of_batch(self, batch: &BatchView<'_>, first_unread_offset: i64) -> Self {
        if batch.last_offset() < first_unread_offset {
            return self;
        }
        Self { horizon_delay_ms: self.horizon_delay_ms.max(UNREAD_DELAY_MS), ..self }
    }
}
