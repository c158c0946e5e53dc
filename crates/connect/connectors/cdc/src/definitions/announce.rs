//! Brings a table's definition to its topic without waiting for a change of a row.

use std::sync::Arc;
use std::time::Duration;

use connector::Value;
use connector::converge::{SnapshotTable, Step, StepOutcome};
use env::{Env, Instant};

use super::Path;
use crate::converge;
use crate::feed::Outbox;
use crate::incremental::Incremental;
use crate::options::Options;
use crate::parking;
use crate::records::Recorder;
use crate::table::Table;

/// A busy stream gets this many times as long as an announcement took, before the next one.
const STREAM_FACTOR: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How often a busy stream looks for a table that is due.
const INTERVAL: Duration = Duration::from_millis(100);

/// Keeps the announcements of many tables from holding up the stream.
#[derive(Debug, Default)]
pub(crate) struct Announcer {
    resumes_at: Option<Instant>,
    /// Where the stream was at the last announcement. If it has not moved, the next follows at once.
    position: Option<u64>,
    has_timer: bool,
}

impl Announcer {
    /// Returns the table whose turn it is.
    pub(crate) fn next(
        &mut self,
        env: &Env,
        options: &Options,
        incremental: &Incremental,
        position: u64,
    ) -> Option<Path> {
        let now = env.now();
        if options.definitions.is_settled() {
            return None;
        }
        if let Some(due) = self.resumes_at.filter(|it| now < *it && self.position != Some(position))
        {
            if !std::mem::replace(&mut self.has_timer, true) {
                let (clock, converge) = (env.clone(), Arc::clone(&options.converge));
                env.spawn("cdc announcement timer", async move {
                    clock.sleep_until(due).await;
                    converge.requested.notify_one();
                });
            }
            return None;
        }
        *self = Announcer { resumes_at: Some(now + INTERVAL), ..Self::default() };
        next_due(options, incremental)
    }

    pub(crate) fn end_turn(
        &mut self,
        options: &Options,
        began: Instant,
        now: Instant,
        position: u64,
    ) {
        self.resumes_at = Some(now + ((now - began) * STREAM_FACTOR).min(PAUSE_MAX));
        self.position = Some(position);
        options.converge.requested.notify_one();
    }
}

/// Returns a table that waits for the end of its loading or for an announcement, and not for a read.
/// During a read, an announcement would keep a deleted row from the sweep.
pub(crate) fn next_due(options: &Options, incremental: &Incremental) -> Option<Path> {
    let is_due = |path: &Path| !incremental.is_pending(path) && !parking::is_parked(options, path);
    options.definitions.unsettled().into_iter().find(is_due)
}

/// A table without DDL needs an announcement only if it is empty, so that targets create it.
pub(crate) async fn needs_announcement<P>(
    options: &Options,
    out: &mut Outbox<P>,
    path: &Path,
) -> bool {
    if options.definitions.get(path).is_some_and(|it| it.version > 0) {
        return true;
    }
    let check = Step::Check(Arc::from([converge::topic(options, path)]));
    options.converge.run(out, check).await == StepOutcome::Clean
}

/// Has the runtime write the announcement. The table's rows have so many `columns`.
pub(crate) async fn announce<P>(
    recorder: &mut Recorder,
    out: &mut Outbox<P>,
    table: &Table,
    columns: usize,
    source: Value,
) {
    let row = converge::example_row(table, columns);
    let records = converge::reread_records(recorder, table, row, false, source);
    let Some(example) = records.into_iter().next() else { return };
    let options = &recorder.options;
    let announced =
        SnapshotTable { example, captured: Arc::from([]), has_tombstones: options.tombstones };
    if let StepOutcome::Refused(reason) =
        options.converge.run(out, Step::Announce(Arc::new(announced))).await
    {
        tracing::warn!(
            "the columns of {} reach targets with its next change: {reason}",
            table.name()
        );
    }
}
