//! The state of a consumer in one partition.

use std::ops::Range;

use env::Instant;
use wire::{Str, Uuid};

use super::config::{ConsumerConfig, OffsetReset};
use super::fetched::Fetched;
use super::record::ConsumedRecord;
use crate::error::Error;

/// The number of replaced topics whose position a partition remembers.
const FORMER_MAX: usize = 4;

/// What a poll may still return.
pub(super) struct Room {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

impl Room {
    pub(super) fn is_used_up(&self) -> bool {
        self.records == 0 || self.bytes == 0
    }
}

#[derive(Debug, Default)]
pub(super) struct PartitionState {
    /// True once the caller has been notified that the next poll revokes the partition.
    pub(super) is_revoking: bool,
    /// The offset of the next record to return; `None` until it is known.
    pub(super) position: Option<i64>,
    /// The requested start position, which has priority over the committed offset.
    pub(super) reset: Option<OffsetReset>,
    /// True if `reset` was chosen for lack of a committed offset.
    pub(super) is_default_reset: bool,
    /// The position to continue at, unless the committed offset is higher.
    pub(super) resume_at: Option<i64>,
    /// The position that the log did not have, until `reset` has found the next one.
    out_of_range: Option<i64>,
    /// From that position to the next one, until the caller takes it.
    pub(super) jump: Option<Range<i64>>,
    /// The last positions in deleted topics of this name, the most recent first.
    former: Vec<(Uuid, i64)>,
    pub(super) fetched: Option<Fetched>,
    /// The leader epoch of the record before the position.
    pub(super) epoch: Option<i32>,
    /// The epoch of the last leader whose log is known to agree with the position.
    pub(super) validated: Option<i32>,
    /// The end of what the consumer may read, by the last response.
    pub(super) end_offset: Option<i64>,
    /// The epoch of the leader that sent `end_offset`.
    pub(super) end_epoch: i32,
    /// True from the first response of a follower until the leader serves the partition again.
    pub(super) is_at_follower: bool,
    pub(super) paused_since: Option<Instant>,
}

impl PartitionState {
    /// Seeks to an offset, or resets the position. The pause and the end offset stay.
    pub(super) fn restart(&mut self, position: Option<i64>, reset: Option<OffsetReset>) {
        (self.position, self.reset) = (position, reset);
        (self.fetched, self.epoch, self.validated) = (None, None, None);
        (self.is_default_reset, self.resume_at) = (false, None);
        (self.out_of_range, self.jump) = (None, None);
    }

    /// Continues at the offset that `reset` stands for.
    pub(super) fn complete_reset(&mut self, offset: i64) {
        let jump = self.out_of_range.map(|position| position..offset);
        self.restart(Some(offset), None);
        self.jump = jump;
    }

    /// Remembers the position in a topic that another one has replaced.
    pub(super) fn leave_topic(&mut self, id: Uuid) {
        if let Some(position) = self.position {
            self.former.insert(0, (id, position));
            self.former.truncate(FORMER_MAX);
        }
    }

    /// Continues in a topic that was restored.
    pub(super) fn return_to_topic(&mut self, id: Uuid) {
        self.restart(None, None);
        self.resume_at = self.former.iter().find(|it| it.0 == id).map(|it| it.1);
    }

    pub(super) fn lag(&self) -> Option<i64> {
        Some((self.end_offset? - self.position?).max(0))
    }

    /// Returns whether the log of the leader with this epoch may have been truncated before the
    /// position.
    pub(super) fn needs_validation(&self, leader_epoch: i32) -> bool {
        self.epoch.is_some_and(|epoch| self.validated.unwrap_or(epoch) < leader_epoch)
    }

    /// Follows `auto.offset.reset` from a position that the log does not have.
    pub(super) fn reset_out_of_range(
        &mut self,
        (topic, partition): &(Str, i32),
        position: i64,
        config: &ConsumerConfig,
    ) -> Result<(), Error> {
        let target = match config.offset_reset {
            OffsetReset::Earliest => "earliest",
            OffsetReset::Latest => "latest",
            OffsetReset::None => return Err(Error::NoOffset(format!("{topic}-{partition}"))),
        };
        tracing::warn!(
            group = config.group_id.as_deref(),
            "offset {position} of {topic}-{partition} is out of range, so records may have been \
             deleted unread; continuing at the {target} offset"
        );
        self.restart(None, Some(config.offset_reset));
        self.out_of_range = Some(position);
        Ok(())
    }

    /// Moves the position past fetched records.
    pub(super) fn advance(&mut self, position: i64) {
        self.position = Some(position);
        if let Some(fetched) = &self.fetched {
            self.epoch = Some(fetched.leader_epoch()).filter(|epoch| *epoch >= 0);
        }
        self.fetched.take_if(|fetched| fetched.is_exhausted());
    }

    /// Moves fetched records to `records`, until no room is left.
    pub(super) fn take_into(
        &mut self,
        at: (&Str, i32),
        config: &ConsumerConfig,
        records: &mut Vec<ConsumedRecord>,
        room: &mut Room,
    ) -> Result<(), Error> {
        while let Some(fetched) = &mut self.fetched
            && self.paused_since.is_none()
            && !room.is_used_up()
        {
            let (record, position) = fetched.next(at, config)?;
            self.advance(position);
            if let Some(record) = record {
                room.records -= 1;
                room.bytes = room.bytes.saturating_sub(record.size());
                records.push(record);
            }
        }
        Ok(())
    }
}
