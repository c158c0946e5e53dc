//! Bit rot: the known corrupt ranges of a segment. Reads stop before them.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use sorting::SharedSort as _;

use crate::segment::Segment;
use crate::{Error, SegmentFile};

/// The size of the batch of a transaction marker.
pub(crate) const MARKER_BYTES: u32 = 78;

/// A range of a segment file that holds no batches, or batches that must not be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stretch {
    pub(crate) position: u32,
    pub(crate) end: u32,
}

/// A corrupt range, with what is known of it.
#[derive(Debug, Clone)]
pub(crate) struct Flaw {
    pub(crate) stretch: Stretch,
    /// From the end of the intact batch before to the start of the one after.
    pub(crate) offsets: Range<i64>,
    pub(crate) reason: String,
    /// See [`RottenBatch::is_rejected`].
    pub(crate) is_rejected: bool,
}

/// The known corrupt ranges of a segment, by position. Allocates nothing if there are none.
#[derive(Debug, Default)]
pub(crate) struct Rot(OnceLock<Box<Mutex<Vec<Flaw>>>>);

impl Rot {
    /// The first corrupt range that ends above `position`.
    pub(crate) fn from(&self, position: u32) -> Option<Stretch> {
        let known = self.0.get()?.lock();
        known.iter().map(|flaw| flaw.stretch).find(|stretch| stretch.end > position)
    }

    /// The corrupt range that contains `position`.
    pub(crate) fn at(&self, position: u32) -> Option<Stretch> {
        self.from(position).filter(|stretch| stretch.position <= position)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.get().is_none_or(|known| known.lock().is_empty())
    }

    pub(crate) fn all(&self) -> Vec<Flaw> {
        self.0.get().map(|known| known.lock().clone()).unwrap_or_default()
    }

    /// Removes a range that was repaired.
    pub(crate) fn remove(&self, mended: Stretch) {
        if let Some(known) = self.0.get() {
            known.lock().retain(|flaw| flaw.stretch != mended);
        }
    }

    /// Records a corrupt range. Returns whether it is new.
    fn add(&self, flaw: Flaw) -> bool {
        let mut known = self.0.get_or_init(Box::default).lock();
        let is_new = known.iter().all(|it| it.stretch.position != flaw.stretch.position);
        if is_new {
            known.push(flaw);
            known.shared_sort_by_key(|flaw| flaw.stretch.position);
        }
        is_new
    }
}

impl Clone for Rot {
    fn clone(&self) -> Self {
        let copy = Self::default();
        for flaw in self.all() {
            copy.add(flaw);
        }
        copy
    }
}

/// A batch that was found to be corrupt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RottenBatch {
    pub path: PathBuf,
    /// The position of the batch in the file.
    pub position: u64,
    /// The position of the next readable batch.
    pub end: u64,
    /// The offsets that cannot be read.
    pub offsets: Range<i64>,
    pub reason: String,
    /// Whether the batch is intact, but its reader cannot decode it. No replica has a better copy.
    pub is_rejected: bool,
}

impl RottenBatch {
    pub(crate) fn new(segment: &Segment, flaw: Flaw) -> Self {
        Self {
            path: segment.path(SegmentFile::Log),
            position: flaw.stretch.position.into(),
            end: flaw.stretch.end.into(),
            offsets: flaw.offsets,
            reason: flaw.reason,
            is_rejected: flaw.is_rejected,
        }
    }

    pub(crate) fn stretch(&self) -> Stretch {
        Stretch { position: self.position as u32, end: self.end as u32 }
    }
}

/// Records, logs and counts a corrupt range. Returns `None` if it was already known.
pub(crate) fn note(segment: &Segment, flaw: Flaw) -> Option<RottenBatch> {
    if !segment.rot.add(flaw.clone()) {
        return None;
    }
    segment.home.dir.count_corrupt_batch();
    let rotten = RottenBatch::new(segment, flaw);
    let RottenBatch { path, position, end, offsets, reason, .. } = &rotten;
    tracing::error!(
        "{} is corrupt at byte {position}: {reason}; records from offset {} up to byte {end} will \
         not be served",
        path.display(),
        offsets.start
    );
    Some(rotten)
}

/// Whether a corrupt range looks like a transaction marker. Without it, the transaction index may
/// be wrong about the records before.
pub(crate) fn may_be_marker(segment: &Arc<Segment>, stretch: Stretch) -> Result<bool, Error> {
    const ATTRIBUTES_AT: u64 = 22;
    /// A marker has both bits, and one flip leaves one.
    const TRANSACTIONAL_OR_CONTROL: u8 = 0x30;
    if stretch.end - stretch.position != MARKER_BYTES {
        return Ok(false);
    }
    let mut attributes = [0];
    segment.log().read_exact_at(&mut attributes, u64::from(stretch.position) + ATTRIBUTES_AT)?;
    Ok(attributes[0] & TRANSACTIONAL_OR_CONTROL != 0)
}
