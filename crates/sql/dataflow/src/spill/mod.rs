//! Moves the state of ad hoc queries and subscriptions to temporary files.
//!
//! All files are sorted runs. An operator that waits for a flush writes what it has gathered as a
//! run, and reads the merged runs at the flush: an external sort. The store is a log-structured
//! merge tree of runs. Runs are written once and in whole blocks, so the host can encrypt them,
//! keys included, which the state stores of views do not allow.

mod merge;
mod run;
mod store;

use sql_scalar::Result;

pub(crate) use self::merge::Merge;
use self::merge::Runs;
use self::run::Purpose;
pub(crate) use self::run::{RunWriter, decode};
pub(crate) use self::store::SpillStore;
use crate::operators::Context;

/// Makes temporary files.
pub trait Disk: Send + Sync {
    fn create(&self) -> Result<Box<dyn SpillFile>>;
}

/// A file that is deleted when it is dropped.
pub trait SpillFile: Send + Sync {
    /// May change `block`, to encrypt it in place.
    fn append(&mut self, block: &mut [u8]) -> Result<()>;

    fn read(&self, offset: u64, block: &mut [u8]) -> Result<()>;
}

/// An operator that can keep on disk what it gathers for its flush.
pub(crate) trait Spill {
    /// Returns the memory that [`Self::write`] would free.
    fn gathered_bytes(&self) -> usize;

    /// Moves all that it has gathered into a run, in the order of the keys.
    fn write(&mut self, run: &mut RunWriter) -> Result<()>;

    /// Takes the place of the flush: processes some entries, and returns false if none were left.
    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool>;
}

/// What one operator has spilled since its last flush.
pub(crate) struct Overflow {
    runs: Runs,
    pub(crate) is_flushed: bool,
    merge: Option<Merge>,
}

impl Overflow {
    pub(crate) fn new(disk: std::sync::Arc<dyn Disk>) -> Self {
        Self { runs: Runs::new(disk, Purpose::Sort), is_flushed: false, merge: None }
    }

    pub(crate) fn write(&mut self, operator: &mut dyn Spill) -> Result<()> {
        let mut run = self.runs.writer()?;
        operator.write(&mut run)?;
        self.runs.add(run)
    }

    /// Does a little of the work that is due, and returns false if there was none.
    pub(crate) fn resume(
        &mut self,
        operator: &mut dyn Spill,
        cx: &mut Context<'_>,
    ) -> Result<bool> {
        if let Some(merge) = &mut self.merge {
            return operator.restore(merge, cx);
        }
        if self.is_flushed && !self.runs.is_complete() {
            let mut run = self.runs.writer()?;
            operator.write(&mut run)?;
            self.runs.complete(run)?;
        }
        if self.runs.compact(1)? {
            return Ok(true);
        }
        if self.is_flushed {
            self.merge = Some(self.runs.merge(None, false)?);
        }
        Ok(self.is_flushed)
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        self.runs.memory_bytes() + self.runs.buffer_bytes()
    }
}
