//! The share of the memory pool that an ad hoc query or a subscription holds.

use budget::{Exhausted, Reservation};

/// With this, a query that spills can always go on.
pub(crate) const MEMORY_MIN: usize = 4 << 20;
/// What a query keeps reserved beyond its use, for its next batches and for merging runs.
const SLACK_BYTES: usize = MEMORY_MIN / 8 * 3;
const STEP_BYTES: usize = 64 << 10;

pub(crate) struct Memory {
    reservation: Reservation,
    /// What it was admitted with. It keeps that, since it could not get it back in a full pool.
    floor: usize,
}

impl Memory {
    pub(crate) fn new(reservation: Reservation) -> Self {
        Self { floor: reservation.bytes(), reservation }
    }

    /// Whether a query that uses so much may keep state in memory which it could spill.
    pub(crate) fn has_room(&mut self, bytes: usize) -> bool {
        let lacking = (bytes + SLACK_BYTES).saturating_sub(self.reservation.bytes());
        bytes <= SLACK_BYTES
            || lacking == 0
            || self.reservation.try_grow_spare(lacking + 4 * STEP_BYTES).is_ok()
    }

    /// Makes the reservation follow the use. Up to [`MEMORY_MIN`], it is never refused.
    pub(crate) fn cover(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let (reserved, wanted) = (self.reservation.bytes(), bytes.next_multiple_of(STEP_BYTES));
        if bytes > reserved.max(MEMORY_MIN) {
            return self.reservation.try_resize(wanted);
        }
        let enough = (wanted + SLACK_BYTES).max(self.floor);
        if bytes > reserved {
            self.reservation.resize_anyway(wanted);
        } else if reserved > enough + SLACK_BYTES {
            self.reservation.resize_anyway(enough);
        }
        Ok(())
    }

    /// Gives back all beyond the use, for a subscription that may wait for days.
    pub(crate) fn rest(&mut self, bytes: usize) {
        self.floor = 0;
        let unused = self.reservation.bytes().saturating_sub(bytes.next_multiple_of(STEP_BYTES));
        self.reservation.shrink(unused);
    }
}
