//! Tiered storage metrics.

use std::collections::BTreeMap;

use metadata::Image;
use metrics::Counter;
use parking_lot::Mutex;
use tier::SegmentState;
use wire::Str;

use super::{Tiering, id_of};
use crate::partition::Partition;

/// Totals since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemoteCounts {
    pub copy_bytes: u64,
    pub copy_requests: u64,
    pub copy_errors: u64,
    pub fetch_bytes: u64,
    pub fetch_requests: u64,
    pub fetch_errors: u64,
    pub delete_requests: u64,
    pub delete_errors: u64,
    pub rebuild_requests: u64,
    pub rebuild_errors: u64,
}

/// A partition's remote log metrics. Computed on demand, so they update while the store hangs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemoteFigures {
    /// Bytes in the store, without unfinished copies.
    pub size: u64,
    /// Remote segments in any state.
    pub segments: u64,
    /// Bytes of closed local segments that are not yet copied.
    pub copy_lag_bytes: u64,
    pub copy_lag_segments: u64,
    /// Time since the oldest uncopied segment was last written, or became due with a copy lag set.
    pub copy_lag_ms: u64,
    pub delete_lag_bytes: u64,
    pub delete_lag_segments: u64,
    pub damaged_ranges: u64,
}

#[derive(Debug, Clone, Default)]
pub struct TieringFigures {
    /// By topic; the empty name has the total.
    pub counts: BTreeMap<Str, RemoteCounts>,
    pub pending_reads: usize,
    pub cache_bytes: u64,
    pub cleanings: u64,
    pub swept_objects: u64,
    pub store_requests: u64,
}

#[derive(Default)]
pub(super) struct Counters {
    by_topic: Mutex<BTreeMap<Str, RemoteCounts>>,
    pub(super) cleanings: Counter,
    pub(super) swept_objects: Counter,
}

impl Counters {
    pub(super) fn add(&self, topic: &Str, count: impl Fn(&mut RemoteCounts)) {
        let mut by_topic = self.by_topic.lock();
        count(by_topic.entry(Str::new()).or_default());
        count(by_topic.entry(topic.clone()).or_default());
    }

    pub(super) fn forget_deleted(&self, image: &Image) {
        self.by_topic.lock().retain(|name, _| name.is_empty() || image.topics.id(name).is_some());
    }
}

impl Tiering {
    pub fn figures(&self) -> TieringFigures {
        let mut counts = self.counters.by_topic.lock().clone();
        counts.entry(Str::new()).or_default();
        let requests = self.bucket.store.requests();
        TieringFigures {
            counts,
            pending_reads: self.loads.count(),
            cache_bytes: self.cache.bytes(),
            cleanings: self.counters.cleanings.get(),
            swept_objects: self.counters.swept_objects.get(),
            store_requests: requests.writes + requests.reads + requests.lists + requests.deletes,
        }
    }
}

impl Partition {
    /// `None` unless the partition is tiered and led by this broker. Reads only memory.
    pub fn remote_figures(&self) -> Option<RemoteFigures> {
        let tiering = self.context.tiering.get()?;
        let tiered = self.settings().tiered?;
        if !self.lock_to_serve().is_ok_and(|state| state.replica.is_leader()) {
            return None;
        }
        let segments = tiering.metadata.segments(id_of(self));
        let mut figures = RemoteFigures {
            size: segments.size(),
            segments: segments.count() as u64,
            damaged_ranges: self.remote_damage().len() as u64,
            ..RemoteFigures::default()
        };
        for segment in segments.pending() {
            let size = u64::from(segment.size);
            if segment.state == SegmentState::CopyStarted {
                figures.size -= size;
            } else {
                figures.delete_lag_segments += 1;
                figures.delete_lag_bytes += size;
            }
        }
        let uncopied = tiering.remote_log(self).first_uncopied(self.local_log_start_offset());
        let (count, bytes) =
            self.view.with_reader(|reader| Ok(reader.closed_above(uncopied))).ok()?;
        if tiered.copies && count > 0 {
            let since_ms =
                tiering.partitions.lock().get(&id_of(self)).and_then(|it| it.uncopied_since_ms);
            let waited_ms =
                since_ms.map_or(0, |since_ms| tiering.now_ms().saturating_sub(since_ms));
            figures.copy_lag_ms = u64::try_from(waited_ms).unwrap_or(0);
            (figures.copy_lag_segments, figures.copy_lag_bytes) = (count as u64, bytes);
        }
        Some(figures)
    }
}
