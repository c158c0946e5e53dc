//! A source task that starts while its predecessor on a hung worker has not stopped.
//!
//! When that worker resumes, the predecessor stores its last offsets, and its source may then discard
//! what is before them. The new task has to read the offsets again.

use std::collections::HashSet;

use connector::{Error, SourceOffsets};

use crate::store::OffsetStore;

/// The connector's other tasks store offsets too, which must not restart a failing task for ever.
const RESTARTS_MAX: u32 = 3;

#[derive(Default)]
pub(super) struct Handover {
    /// The offsets that the source was given, until it returns its first record.
    given: Option<SourceOffsets>,
    restarts: u32,
}

impl Handover {
    pub(super) fn start_from(&mut self, offsets: SourceOffsets) {
        self.given = (self.restarts < RESTARTS_MAX).then_some(offsets);
    }

    pub(super) fn end(&mut self) {
        self.given = None;
    }

    /// # Errors
    /// [`Error::Retry`] if other offsets are stored by now, or if they cannot be read.
    pub(super) async fn check(
        &mut self,
        store: &OffsetStore,
        connector: &str,
    ) -> Result<(), Error> {
        let Some(given) = &self.given else { return Ok(()) };
        let stored = store.read(connector).await.map_err(|error| Error::Retry(error.message))?;
        if stored.iter().collect::<HashSet<_>>() == given.iter().collect() {
            return Ok(());
        }
        self.restarts += 1;
        Err(Error::Retry("another task has stored newer offsets".to_owned()))
    }
}
