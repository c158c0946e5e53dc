//! Some of the newest records of a topic, and the columns that were inferred from them.

use parking_lot::Mutex;

use crate::table::Shape;
use crate::{Facts, InputRecord};

/// The most records in a sample.
pub const SAMPLE_RECORDS: usize = 100;

/// These are users' data, so they are never stored. Statements share a sample until its topic changes.
#[derive(Debug, Default)]
pub struct Sample {
    /// The newest last.
    pub records: Vec<InputRecord>,
    /// Whether a key is in another partition than murmur2 chooses.
    pub has_misplaced_keys: bool,
    /// Whether the topic's `cleanup.policy` has `compact`.
    pub is_compacted: bool,
    /// Whether the topic's first records were deleted.
    pub is_trimmed: bool,
    pub inferred: Inferences,
}

/// The last result for each [`Variant`].
#[derive(Debug, Default)]
pub struct Inferences(Mutex<Vec<Inferred>>);

/// What an inference depends on besides facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Variant {
    pub(crate) reads_unframed: bool,
    pub(crate) is_definition: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Inferred {
    pub(crate) variant: Variant,
    /// The other facts that it has used.
    pub(crate) facts: Facts,
    pub(crate) shape: Shape,
}

impl Inferences {
    pub(crate) fn get(&self, variant: Variant) -> Option<Inferred> {
        self.0.lock().iter().find(|it| it.variant == variant).cloned()
    }

    pub(crate) fn set(&self, inferred: Inferred) {
        let mut all = self.0.lock();
        all.retain(|it| it.variant != inferred.variant);
        all.push(inferred);
    }
}
