//! Builders of segments for the tests of this crate.

mod decisions;
mod formats;
mod owners;
mod recovery;
mod updates;

use replica::EpochEntry;
use wire::{Str, Uuid};

use crate::{Catalog, Event, PartitionId, RemoteSegment, SegmentState, Segments};

const PARTITION: PartitionId = (Uuid([7; 16]), 3);

fn history(entries: &[(i32, i64)]) -> Vec<EpochEntry> {
    entries.iter().map(|&(epoch, start_offset)| EpochEntry { epoch, start_offset }).collect()
}

/// A finished segment with ten bytes per offset, whose largest timestamp is its next offset.
fn segment(id: u8, start_offset: i64, next_offset: i64, epochs: &[(i32, i64)]) -> RemoteSegment {
    RemoteSegment {
        id: Uuid([id; 16]),
        topic: Str::from_static("a-b"),
        partition: PARTITION,
        start_offset,
        next_offset,
        max_timestamp_ms: next_offset,
        size: (next_offset - start_offset) as u32 * 10,
        epochs: history(epochs),
        state: SegmentState::CopyFinished,
        ..RemoteSegment::default()
    }
}

fn segments(all: impl IntoIterator<Item = RemoteSegment>) -> Segments {
    let mut catalog = Catalog::default();
    all.into_iter().for_each(|segment| catalog.apply(0, Event::Add(segment)));
    catalog.segments(PARTITION).map(|segments| (**segments).clone()).unwrap_or_default()
}

/// SplitMix64.
fn below(seed: &mut u64, bound: u64) -> u64 {
    *seed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (*seed ^ (*seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (value ^ (value >> 31)) % bound
}
