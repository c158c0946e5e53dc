//! Reads the chunks of an incremental snapshot, with the reader and the window of a load.
//!
//! Such a snapshot has one chunk on its way, and deletes nothing.

use std::sync::Arc;
use std::time::Duration;

use env::{Env, Instant};

use super::Loads;
use super::chunk::{
    CHUNK_BYTES_MAX, Chunk, ChunkError, ChunkRequest, KeyRange, LogMark, SignalRequest,
};
use super::job::Flight;
use super::turn::{self, HIDDEN, OUTDATED, RETRY_PAUSE, Turn, Unreadable, WAIT_WARNING};
use super::window::Window;
use crate::incremental::{NO_KEY, Outcome, PendingTable};
use crate::options::Options;
use crate::records::RowValues;
use crate::table::Table;

/// The key of the warning about a snapshot that waits.
const WAITING: &str = "incremental snapshot";

#[derive(Debug, Default)]
pub(crate) struct SignalChunks {
    open: Option<OpenChunk>,
    /// Since when no chunk could be read.
    waiting_since: Option<Instant>,
}

#[derive(Debug)]
struct OpenChunk {
    path: [String; 2],
    flight: Flight,
    /// Only the chunk tells whether the table has a primary key, or is read by the signal's column.
    surrogate: Option<(String, Window)>,
    /// The rows that the table has after a `TRUNCATE` all have events.
    is_truncated: bool,
}

/// What has become of the chunk.
#[derive(Debug)]
pub(crate) enum SignalStep {
    /// It is on its way, or is read again.
    Waiting,
    /// The same, because queries do not see these PostgreSQL transactions yet.
    Hidden(Vec<u32>),
    /// It had so many `rows`, up to the key `last`.
    Written { rows: u64, last: Vec<String>, has_more: bool },
    /// The table is given up, for this reason.
    Failed(Outcome, String),
}

impl SignalChunks {
    pub(crate) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Drops the chunk that is on its way.
    pub(crate) fn cancel(&mut self) {
        self.open = None;
    }

    pub(crate) fn is_reading(&self, path: &[impl AsRef<str>; 2]) -> bool {
        self.open.as_ref().is_some_and(|it| it.path == path.each_ref().map(|it| it.as_ref()))
    }

    /// Notes a row of a published change.
    pub(crate) fn changed(&mut self, table: &Table, row: &RowValues) {
        let is_reading = self.is_reading(&table.path);
        if let Some(open) = self.open.as_mut().filter(|_| is_reading) {
            open.flight.window.note(table, row);
            if let Some((_, window)) = &mut open.surrogate {
                window.note(table, row);
            }
        }
    }

    pub(crate) fn truncated(&mut self, path: &[impl AsRef<str>; 2]) {
        let is_reading = self.is_reading(path);
        if let Some(open) = &mut self.open {
            open.is_truncated |= is_reading;
        }
    }

    /// Has the chunk read again if it is of this table.
    pub(crate) fn discard(&mut self, path: &[impl AsRef<str>; 2]) {
        if self.is_reading(path) {
            self.cancel();
        }
    }

    pub(crate) fn waits_for_stream(&self, read: LogMark) -> bool {
        self.open.as_ref().is_some_and(|it| it.flight.waits_for_stream(read))
    }

    /// Asks for the next chunk of a table.
    pub(crate) fn request<P>(&mut self, loads: &Loads, job: &PendingTable, turn: &Turn<'_, P>) {
        let Some(reader) = &loads.reader else { return };
        let env = &turn.recorder.env;
        let options = &turn.recorder.options;
        let request = ChunkRequest {
            path: job.path.clone(),
            generation: loads.generation,
            order: None,
            range: KeyRange { after: job.after.clone(), until: Vec::new() },
            limit: options.chunk,
            bytes_max: CHUNK_BYTES_MAX,
            splits: false,
            streamed: turn.streamed.to_vec(),
            horizon: None,
            signal: Some(SignalRequest {
                condition: job.condition.clone(),
                surrogate_key: job.surrogate_key.clone(),
                marks: marks(env),
            }),
        };
        let pause = self.waiting_since.map_or(Duration::ZERO, |_| RETRY_PAUSE);
        let memory = options.account.lock().reservation();
        self.open = Some(OpenChunk {
            path: job.path.clone(),
            flight: Flight::start(env, options, reader, request, pause, memory),
            surrogate: job.surrogate_key.as_ref().map(|it| (it.clone(), Window::by_column(it))),
            is_truncated: false,
        });
    }

    /// Writes the chunk if the stream has passed its query.
    pub(crate) async fn advance<P: Clone>(
        &mut self,
        turn: &mut Turn<'_, P>,
    ) -> Result<SignalStep, Unreadable> {
        let Some(mut open) = self.open.take_if(|it| it.flight.is_due(turn.read)) else {
            return Ok(SignalStep::Waiting);
        };
        let options = Arc::clone(&turn.recorder.options);
        let step = match open.flight.result.take() {
            Some(Ok(chunk)) if open.window(&chunk).fits(&chunk.table) => {
                open.write(chunk, turn).await
            }
            Some(Ok(_) | Err(ChunkError::Reordered)) | None => {
                self.wait(&open, OUTDATED, turn);
                return Ok(SignalStep::Waiting);
            }
            Some(Err(ChunkError::Unavailable(reason) | ChunkError::Writers { reason, .. })) => {
                self.wait(&open, &reason, turn);
                return Ok(SignalStep::Waiting);
            }
            Some(Err(ChunkError::Hidden(transactions))) => {
                self.wait(&open, HIDDEN, turn);
                return Ok(SignalStep::Hidden(transactions));
            }
            Some(Err(ChunkError::Missing { .. })) => {
                SignalStep::Failed(Outcome::UnknownSchema, "the table is not captured".to_owned())
            }
            Some(Err(ChunkError::Unpublished(cause))) => {
                SignalStep::Failed(Outcome::UnknownSchema, cause)
            }
            Some(Err(ChunkError::NoKey)) => {
                SignalStep::Failed(Outcome::NoPrimaryKey, NO_KEY.to_owned())
            }
            Some(Err(ChunkError::Rejected(cause))) => {
                SignalStep::Failed(Outcome::SqlException, cause)
            }
            Some(Err(ChunkError::Failed(cause))) => {
                turn::fail(&options, &open.path, cause.clone())?;
                SignalStep::Failed(Outcome::SqlException, cause)
            }
        };
        self.end_wait(&options);
        Ok(step)
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting_since.is_some()
    }

    pub(crate) fn end_wait(&mut self, options: &Options) {
        if self.waiting_since.take().is_some() {
            options.log.status().clear(WAITING);
        }
    }

    fn wait<P>(&mut self, open: &OpenChunk, reason: &str, turn: &Turn<'_, P>) {
        let now = turn.recorder.env.now();
        if now - *self.waiting_since.get_or_insert(now) >= WAIT_WARNING {
            let warning = format!("the snapshot of {} waits: {reason}", open.path.join("."));
            turn.recorder.options.log.report(WAITING, warning);
        }
    }
}

impl OpenChunk {
    fn window(&self, chunk: &Chunk) -> &Window {
        match &self.surrogate {
            Some((name, window)) if chunk.key == std::slice::from_ref(name) => window,
            _ => &self.flight.window,
        }
    }

    async fn write<P: Clone>(&self, mut chunk: Chunk, turn: &mut Turn<'_, P>) -> SignalStep {
        let has_more = !chunk.rest.is_empty();
        if has_more && chunk.last == self.flight.range.after {
            let reason = "a chunk does not get past the key of the one before";
            return SignalStep::Failed(Outcome::SqlException, reason.to_owned());
        }
        let mut rows = std::mem::take(&mut chunk.rows);
        let count = rows.len() as u64;
        if !self.is_truncated {
            self.window(&chunk).filter(&chunk.table, &mut rows);
            turn::write(&chunk, rows, turn).await;
        }
        SignalStep::Written { rows: count, last: chunk.last, has_more }
    }
}

/// See [`SignalRequest::marks`].
fn marks(env: &Env) -> [[String; 2]; 2] {
    let mut random = [0; 8];
    env.random().fill(&mut random);
    let name = hex::encode(random);
    ["open", "close"].map(|edge| [format!("{name}-{edge}"), format!("snapshot-window-{edge}")])
}
