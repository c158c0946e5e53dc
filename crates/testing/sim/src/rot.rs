//! Bit rot: changes a byte of a stored batch.

use std::ops::Range;
use std::path::PathBuf;

use env::{Random, SimDisk};
use records::batches;

use crate::encrypted::read_segment;
use crate::history::Partition;
use crate::logs;
use crate::plan::Plan;

/// The position of the batch's size, which tells where the next batch begins.
const SIZE: Range<u64> = 8..12;
/// The position of the magic byte. The data from there on is either covered by the checksum, or
/// needed to check it. The offset and leader epoch before it are set by the broker; nothing
/// protects them.
const FROM_MAGIC: u64 = 16;

/// A batch that was corrupted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotten {
    pub partition: Partition,
    pub file: PathBuf,
    /// The position of the changed byte in the file.
    pub position: u64,
    /// The base offset of the segment.
    pub segment: i64,
    /// True if there was a later segment.
    pub closed: bool,
    /// The offsets that cannot be read any more: those of the batch, or all up to the end of the
    /// segment if the end of the batch cannot be found any more.
    pub offsets: (i64, i64),
}

/// Changes a byte in a log of one of the plan's topics, if there is a log with a batch.
pub(crate) fn strike(disk: &SimDisk, plan: &Plan, random: &Random) -> Option<Rotten> {
    // In a transaction, one batch decides about others.
    let mut logs = logs::of(disk, plan, |topic| !topic.transactions);
    if logs.is_empty() {
        return None;
    }
    let (partition, segments) = logs.swap_remove(random.below(logs.len() as u64) as usize);
    let nth = random.below(segments.len() as u64) as usize;
    let (segment, file) = segments[nth].clone();
    let segment_end = segments.get(nth + 1).map_or(i64::MAX, |next| next.0 - 1);
    let (bytes, mut position) = read_segment(&disk.files(), &file)?;
    let mut found = Vec::new();
    for batch in batches(&bytes) {
        let Ok(batch) = batch else { break };
        found.push((position, batch.size() as u64, batch.base_offset(), batch.last_offset()));
        position += batch.size() as u64;
    }
    if found.is_empty() {
        return None;
    }
    let (start, size, first, last) = found[random.below(found.len() as u64) as usize];
    let within = if random.chance(1, 8) {
        SIZE.start + random.below(SIZE.end - SIZE.start)
    } else {
        FROM_MAGIC + random.below(size - FROM_MAGIC)
    };
    // Without size or magic byte, the start of the next batch cannot be found.
    let last = if within <= FROM_MAGIC { segment_end } else { last };
    disk.corrupt(&file, start + within).ok()?;
    Some(Rotten {
        partition,
        file,
        position: start + within,
        segment,
        closed: segment_end < i64::MAX,
        offsets: (first, last),
    })
}
