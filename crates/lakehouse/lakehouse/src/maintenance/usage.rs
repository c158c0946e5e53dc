//! Measures all files of a table. Metadata and earlier snapshots can be much larger than its rows.

use super::cleanup::list;
use super::{DAY_MS, Turn, now_ms};
use crate::error::Error;
use crate::table::Table;

const PAUSE_MS: i64 = 600_000;
/// One request lists 1,000 files, so a table of any size costs one in 100 seconds.
const PAUSE_PER_FILE_MS: i64 = 100;

#[derive(Default)]
pub(super) struct Usage {
    pub(super) bytes: Option<u64>,
    /// The metadata location that `bytes` is up to date with. An idle table is not listed again.
    measured: Option<String>,
    due_ms: i64,
}

impl Usage {
    pub(super) async fn step(
        &mut self,
        table: &Table,
        turn: &Turn<'_>,
        has_changed: bool,
    ) -> Result<(), Error> {
        self.measured.take_if(|it| has_changed || *it != table.metadata_location);
        if self.measured.is_some() || now_ms(table) < self.due_ms {
            return Ok(());
        }
        // These stay after a failure.
        (self.bytes, self.due_ms) = (None, now_ms(table) + DAY_MS / 24);
        // With a short erasure delay, the size shows the erasure in time.
        let mut pause_ms = turn.erasure.map_or(PAUSE_MS, |it| PAUSE_MS.min(it.delay_ms / 2));
        let mut bytes = 0;
        list(table, &mut |object| {
            bytes += object.size;
            pause_ms += PAUSE_PER_FILE_MS;
        })
        .await?;
        (self.bytes, self.due_ms) = (Some(bytes), now_ms(table) + pause_ms);
        self.measured = Some(table.metadata_location.clone());
        Ok(())
    }
}
