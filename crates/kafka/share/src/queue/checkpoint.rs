//! The body of a queue's checkpoint. Its size depends on the records in memory, not on the timers.
//!
//! ```text
//! version (0), scan offset, cursor (time, offset), span of the timers (start, end), their count,
//! whether they have keys; then for each range:
//!     distance from the previous range * 4 + 2 (a length follows) + 1 (a state and a count follow)
//! ```
//!
//! All numbers are unsigned LEB128.

use std::ops::Range;

use super::timers::Summary;
use crate::batch::StateBatch;
use crate::checkpoint::Checkpoint;

const VERSION: i64 = 0;
/// A snapshot has to fit into one record. Later ranges are left out, so a new leader repeats them.
pub const CHECKPOINT_BYTES_MAX: usize = 750_000;

/// A record below `scan_offset` that is not `listed` is finished, unless it is in the timer index.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Body {
    pub(super) scan_offset: i64,
    pub(super) timers: Summary,
    /// In order, without overlaps.
    pub(super) listed: Vec<StateBatch>,
}

fn put(bytes: &mut Vec<u8>, number: i64) {
    let mut rest = number.cast_unsigned();
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}

fn take(bytes: &mut &[u8]) -> Option<i64> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number.cast_signed());
        }
    }
    None
}

fn take_size(bytes: &mut &[u8]) -> Option<i64> {
    take(bytes).filter(|size| *size >= 0)
}

impl Body {
    pub(super) fn encode(&self, generation: i64) -> Checkpoint {
        let (mut ranges, mut scan_offset) = (Vec::new(), self.scan_offset);
        let (mut next, mut previous) = (0, (0, 0));
        for batch in &self.listed {
            let distance = (batch.first_offset - next).checked_mul(4);
            let Some(distance) = distance.filter(|_| ranges.len() < CHECKPOINT_BYTES_MAX) else {
                scan_offset = scan_offset.min(batch.first_offset);
                break;
            };
            let (length, state) = (
                batch.last_offset - batch.first_offset,
                (batch.delivery_state, batch.delivery_count),
            );
            put(&mut ranges, distance + 2 * i64::from(length > 0) + i64::from(state != previous));
            if length > 0 {
                put(&mut ranges, length);
            }
            if state != previous {
                put(&mut ranges, i64::from(state.1) * 8 + i64::from(state.0));
            }
            (next, previous) = (batch.last_offset + 1, state);
        }
        let Summary { cursor, span, count, has_keys } = self.timers.clone();
        let timers = [cursor.0, cursor.1, span.start, span.end, count as i64, has_keys.into()];
        let mut body = Vec::new();
        [VERSION, scan_offset].into_iter().chain(timers).for_each(|number| put(&mut body, number));
        body.append(&mut ranges);
        Checkpoint { generation, end_offset: scan_offset.max(next), body: body.into() }
    }

    /// `None` if the body is malformed, or of a later version.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        take(bytes).filter(|version| *version == VERSION)?;
        let scan_offset = take_size(bytes)?;
        let timers = Summary {
            cursor: (take(bytes)?, take(bytes)?),
            span: take_size(bytes)?..take_size(bytes)?,
            count: u32::try_from(take(bytes)?).ok()? as usize,
            has_keys: take(bytes)? != 0,
        };
        let (mut listed, mut next, mut state) = (Vec::new(), 0_i64, 0);
        while !bytes.is_empty() {
            let head = take_size(bytes)?;
            let first_offset = next.checked_add(head / 4)?;
            let last_offset =
                first_offset.checked_add(if head & 2 == 0 { 0 } else { take_size(bytes)? })?;
            if head & 1 != 0 {
                state = take(bytes)?;
            }
            let (delivery_state, delivery_count) =
                ((state & 7) as i8, i16::try_from(state >> 3).ok()?);
            listed.push(StateBatch { first_offset, last_offset, delivery_state, delivery_count });
            next = last_offset.checked_add(1)?;
        }
        Some(Self { scan_offset, timers, listed })
    }

    /// The offsets from `start_offset` up to the scan offset that are not listed.
    pub(super) fn unlisted(&self, start_offset: i64) -> Vec<Range<i64>> {
        let starts =
            std::iter::once(start_offset).chain(self.listed.iter().map(|it| it.last_offset + 1));
        let ends = self.listed.iter().map(|it| it.first_offset).chain([self.scan_offset]);
        let gaps = starts.zip(ends).map(|(start, end)| start..end.min(self.scan_offset));
        gaps.filter(|gap| !gap.is_empty()).collect()
    }
}

/// The ranges in a checkpoint. A checkpoint that cannot be read has none.
pub(crate) fn listed(checkpoint: &Checkpoint) -> Vec<StateBatch> {
    Body::decode(&checkpoint.body).map(|body| body.listed).unwrap_or_default()
}

/// A checkpoint with other ranges, which must be in order and without overlaps.
pub(crate) fn with_listed(
    checkpoint: &Checkpoint,
    change: impl FnOnce(Vec<StateBatch>) -> Vec<StateBatch>,
) -> Checkpoint {
    let Some(body) = Body::decode(&checkpoint.body) else { return checkpoint.clone() };
    Body { listed: change(body.listed), ..body }.encode(checkpoint.generation)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::ReadState;
    use crate::queue::{Now, Queue, Settings};

    fn available(first_offset: i64, last_offset: i64, delivery_count: i16) -> StateBatch {
        StateBatch { first_offset, last_offset, delivery_state: 0, delivery_count }
    }

    #[test]
    fn version_0_is_read_and_written() {
        let bytes = [0, 200, 1, 9, 8, 1, 99, 50, 1, 12, 7, 2, 16];
        let body = Body {
            scan_offset: 200,
            timers: Summary { cursor: (9, 8), span: 1..99, count: 50, has_keys: true },
            listed: vec![available(3, 3, 0), available(5, 7, 2)],
        };
        assert_eq!(body.encode(1).body, bytes[..]);
        assert_eq!(body.unlisted(1), [1..3, 4..5, 8..200]);
        assert_eq!(Body::decode(&bytes), Some(body));
        assert_eq!(Body::decode(&bytes[..12]), None);
        assert_eq!(Body::decode(&[&[1], &bytes[1..]].concat()), None);
    }

    #[test]
    fn any_numbers_are_loaded_or_rejected() {
        let mut random = 1_u64;
        for length in (0..20_000).map(|nth| nth % 16) {
            let mut body = vec![0];
            for _ in 0..length {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                put(
                    &mut body,
                    [0, 1, 2, 3, 4, 7, 200, 1 << 62, i64::MAX, -1][(random >> 33) as usize % 10],
                );
            }
            let checkpoint =
                Some(Checkpoint { generation: i64::MAX, end_offset: 9, body: body.into() });
            let state = ReadState {
                state_epoch: 0,
                start_offset: 1,
                batches: vec![available(5, 7, 1)],
                checkpoint,
            };
            if let Ok(mut queue) = Queue::new(&state, 1, Settings::default(), Now::default()) {
                assert!(queue.stats(9).depth >= 0);
                assert!(queue.take_write().is_some());
            }
        }
    }

    #[test]
    fn records_that_do_not_fit_stay_unfinished() {
        let listed = (0..150_000).map(|nth| available(nth << 40, nth << 40, 0)).collect();
        let checkpoint = Body { scan_offset: 1 << 60, listed, ..Body::default() }.encode(1);
        assert!(checkpoint.body.len() < CHECKPOINT_BYTES_MAX + 100);
        let read = Body::decode(&checkpoint.body).unwrap();
        assert_eq!(read.scan_offset, (read.listed.len() as i64) << 40);
    }
}
