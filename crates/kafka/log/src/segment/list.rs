//! The segments of a log as a reader holds them.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::segment::Segment;

/// Segments by base offset, never empty. Immutable: the writer replaces it when a segment is added
/// or removed. The last one is the active one, which still grows.
#[derive(Debug)]
pub(crate) struct Segments {
    list: Vec<Arc<Segment>>,
    /// The list before the last roll, which the next roll reuses.
    previous: Mutex<Option<Arc<Segments>>>,
}

impl Segments {
    pub(crate) fn new(mut segments: Vec<Arc<Segment>>) -> Self {
        assert!(!segments.is_empty(), "a log has at least one segment");
        assert!(
            segments.is_sorted_by(|a, b| a.base_offset < b.base_offset),
            "segments follow each other"
        );
        segments.shrink_to_fit();
        Self { list: segments, previous: Mutex::default() }
    }

    /// Creates a list from a slice; `None` if it is empty.
    pub(crate) fn of(segments: &[Arc<Segment>]) -> Option<Self> {
        (!segments.is_empty()).then(|| Self::new(segments.to_vec()))
    }

    pub(crate) fn all(&self) -> &[Arc<Segment>] {
        &self.list
    }

    pub(crate) fn first(&self) -> &Arc<Segment> {
        &self.list[0]
    }

    pub(crate) fn active(&self) -> &Arc<Segment> {
        &self.list[self.list.len() - 1]
    }

    /// The segments from the one that may hold `offset` on: all of them if it lies before the
    /// first.
    pub(crate) fn starting_at(&self, offset: i64) -> &[Arc<Segment>] {
        let after = self.list.partition_point(|segment| segment.base_offset <= offset);
        &self.list[after.saturating_sub(1)..]
    }

    /// Returns the list with `segment` appended. Two lists take turns, so that nothing is copied
    /// unless a reader still holds the previous one.
    pub(crate) fn rolled(self: &Arc<Self>, segment: Arc<Segment>) -> Self {
        assert!(self.active().base_offset < segment.base_offset, "segments follow each other");
        let previous = self.previous.lock().take().and_then(Arc::into_inner);
        let mut list = previous.map_or_else(Vec::new, |previous| previous.list);
        list.extend_from_slice(&self.list[list.len()..]);
        list.push(segment);
        Self { list, previous: Mutex::new(Some(Arc::clone(self))) }
    }

    /// Returns a copy of the list with `segment` appended.
    pub(crate) fn with(&self, segment: Arc<Segment>) -> Self {
        let mut segments = Vec::with_capacity(self.list.len() + 1);
        segments.extend_from_slice(&self.list);
        segments.push(segment);
        Self::new(segments)
    }
}
