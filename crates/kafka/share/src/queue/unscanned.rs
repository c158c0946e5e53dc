//! The stored state of the records that a queue has not scanned yet.

use std::collections::VecDeque;

use crate::batch::StateBatch;
use crate::partition::{RecordState, StartError};

/// The part of the partition that is not scanned yet.
#[derive(Debug)]
pub(super) struct Unscanned {
    offset: i64,
    /// The stored ranges from `offset` on. The first is not finished, or starts later.
    pub(super) stored: VecDeque<StateBatch>,
    /// The number of finished offsets in them.
    finished: i64,
}

pub(crate) fn is_finished(batch: &StateBatch) -> bool {
    [RecordState::Acknowledged.id(), RecordState::Archived.id()].contains(&batch.delivery_state)
}

impl Unscanned {
    pub(super) fn new(offset: i64, batches: &[StateBatch]) -> Result<Self, StartError> {
        let (mut last_offset, mut finished) = (offset - 1, 0);
        for batch in batches {
            if batch.first_offset <= last_offset {
                return Err(StartError::Overlap(batch.first_offset));
            }
            if batch.last_offset < batch.first_offset || batch.last_offset == i64::MAX {
                return Err(StartError::Backwards(batch.first_offset));
            }
            RecordState::from_stored(batch.delivery_state)
                .ok_or(StartError::UnknownState(batch.delivery_state))?;
            last_offset = batch.last_offset;
            if is_finished(batch) {
                finished += batch.last_offset - batch.first_offset + 1;
            }
        }
        let mut unscanned = Self { offset, stored: batches.iter().copied().collect(), finished };
        unscanned.advance(offset);
        Ok(unscanned)
    }

    pub(super) fn offset(&self) -> i64 {
        self.offset
    }

    pub(super) fn finished(&self) -> i64 {
        self.finished
    }

    /// Moves to `offset`, and on over finished ranges.
    pub(super) fn advance(&mut self, offset: i64) {
        self.offset = self.offset.max(offset);
        while let Some(first) = self.stored.front_mut().filter(|it| it.first_offset <= self.offset)
        {
            if is_finished(first) {
                self.finished -= first.last_offset - first.first_offset + 1;
                self.offset = self.offset.max(first.last_offset + 1);
            } else if first.last_offset >= self.offset {
                first.first_offset = self.offset;
                return;
            }
            self.stored.pop_front();
        }
    }

    /// What is stored for the first offset.
    pub(super) fn first(&self) -> Option<StateBatch> {
        self.stored.front().filter(|first| first.first_offset == self.offset).copied()
    }
}
