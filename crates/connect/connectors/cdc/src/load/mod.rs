//! Loads tables: reads all their rows in chunks, beside the stream. That is how any connector reads a
//! table again, and how a database copy reads it for the first time.
//!
//! This is DBLog's algorithm with positions of the log as its watermarks, so it writes nothing to the
//! database:
//!
//! 1. Between two transactions, a *window* opens and a connection is asked for a chunk. Its query sees
//!    all that was streamed, and is followed by one for the end of the log.
//! 2. The stream goes on, and the window notes the keys that change.
//! 3. Once the stream has passed that end, the chunk's other rows are written. They are then what the
//!    table had at the stream's position, so no row is ever older or newer than the changes around it.
//! 4. After the last chunk, a sweep deletes the keys that the topic had before and has not had since.
//!
//! A table's rest is split into ranges of keys, one for each connection. The ranges are stored in the
//! offset. A restart reads them from there, and the stream repeats the changes since that offset.

pub(crate) mod chunk;
mod job;
mod signaled;
mod turn;
mod window;

use std::sync::Arc;
use std::time::Duration;

use connector::converge::{Converge as _, Reread, Step, StepOutcome};
use connector::{SettingError, Settings, TablePhase};
use env::{Env, Instant};
use serde_json::{Value as Json, json};
use tokio::sync::oneshot;

use self::chunk::{CHUNK_BYTES_MAX, ChunkReader, ChunkRequest, LogMark};
use self::job::{Flight, Job, Stage};
pub(crate) use self::signaled::{SignalChunks, SignalStep};
pub(crate) use self::turn::{Turn, Unreadable};
use crate::converge::{self, SIGNAL};
use crate::feed::Outbox;
use crate::incremental::PendingTable;
use crate::options::{Options, SnapshotMode};
use crate::records::RowValues;
use crate::table::Table;
use crate::{parking, settings as s};

/// The key of a stored [`PendingTable`] that has how far its load is.
pub(crate) const PROGRESS: &str = "load";
const CONNECTIONS: usize = 4;
const CHUNK_ROWS: usize = 32_768;
/// While the memory pool has no room to spare, one chunk is read at a time, so many times smaller.
const SHORTAGE_DIVISOR: usize = 16;
/// How often the stream wakes up for pauses and deadlines while a table is loading.
const TICK: Duration = Duration::from_millis(100);

/// How much a connector reads at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadLimits {
    connections: usize,
    chunk_rows: usize,
}

impl LoadLimits {
    /// `None` unless the connector is a copy whose topics get every row and every change.
    pub(crate) fn of_copy(options: &Options, settings: &Settings) -> Option<Self> {
        let skipped = options.skipped;
        let skips = skipped.inserts || skipped.updates || skipped.deletes || options.skip_unchanged;
        let is_possible = options.converge.is_enabled
            && options.snapshot != SnapshotMode::InitialOnly
            && options.statements.is_empty()
            && !skips;
        let limits = Self {
            connections: match settings.given(s::SNAPSHOT_THREADS.name) {
                Some(_) => options.snapshot_connections,
                None => CONNECTIONS,
            },
            chunk_rows: settings.given(s::CHUNK.name).map_or(CHUNK_ROWS, |_| options.chunk),
        };
        (options.is_copy && is_possible).then_some(limits)
    }

    fn of(options: &Options) -> Self {
        options.load.unwrap_or(Self {
            connections: options.snapshot_connections,
            chunk_rows: options.chunk,
        })
    }
}

/// The tables that are loading.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    /// `None` before the stream starts.
    reader: Option<Arc<dyn ChunkReader>>,
    /// Whether the blocking snapshots of whole tables become loads too.
    is_copy: bool,
    jobs: Vec<Job>,
    generation: u64,
    turns: u64,
    /// Until then, changes that have arrived come first.
    yields_until: Option<Instant>,
    stored_at: Option<Instant>,
    is_changed: bool,
    /// How many loads have ended since none was running.
    ended: usize,
    /// Dropping it ends the task that wakes the stream.
    ticker: Option<oneshot::Receiver<()>>,
    /// The streamed transactions that the last chunk could not see.
    pub(crate) hidden: Vec<u32>,
}

/// Returns the offset's list of pending tables for a first read of these. `out` has nothing yet.
pub(crate) async fn first_read<P>(
    options: &Options,
    out: &mut Outbox<P>,
    mut paths: Vec<[String; 2]>,
) -> Result<Option<Arc<str>>, SettingError> {
    converge::set_captured(options, &paths);
    if let Some(names) = &options.snapshot_tables {
        for path in std::mem::take(&mut paths) {
            paths.extend(names.matches(&path.join("."))?.then_some(path));
        }
    }
    // Asked later, the topics of busy tables would have records, and so need a sweep.
    let check = Step::Check(options.converge.captured());
    let is_empty = options.converge.run(out, check).await == StepOutcome::Clean;
    let mut loads = Loads::default();
    for path in paths {
        parking::queued(options, &path);
        let mut job = Job::new(path);
        if is_empty {
            job.save();
        }
        loads.jobs.push(job);
    }
    let stored = Vec::from_iter(loads.stored());
    Ok((!stored.is_empty()).then(|| Json::Array(stored).to_string().into()))
}

/// A load of a table whose topic has no stale keys.
pub(crate) fn without_sweep(path: [String; 2]) -> PendingTable {
    let mut job = Job::new(path.clone());
    job.save();
    let mut table = PendingTable::new(SIGNAL, path);
    table.load = job.stored;
    table
}

impl Loads {
    /// Has tables loaded from now on, beginning with the `pending` ones of the offset.
    pub(crate) fn start(
        &mut self,
        options: &Options,
        reader: Arc<dyn ChunkReader>,
        pending: &mut Vec<PendingTable>,
    ) {
        self.reader = Some(reader);
        self.is_copy = options.load.is_some();
        let is_unwanted =
            |it: &mut PendingTable| it.signal == SIGNAL && !options.converge.is_enabled;
        for table in pending.extract_if(.., is_unwanted) {
            let reason = "the settings have changed before it was read again";
            converge::report_difference(options, &table.path.join("."), reason);
        }
        self.adopt(options, pending);
        // A state is stored before the offset that has its load.
        for (_, state) in options.log.status().tables().in_phase(TablePhase::Loading) {
            if self.jobs.iter().all(|job| job.name() != state.table) {
                let request = Reread { table: state.table.clone(), keys: None };
                if let Err(error) = options.converge.reread(request) {
                    tracing::warn!("cannot load {} again: {error}", state.table);
                    if !options.converge.is_enabled {
                        parking::forget_stale(options, &state.table);
                    }
                }
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(crate) fn has(&self, path: &[String; 2]) -> bool {
        self.jobs.iter().any(|job| job.path == *path)
    }

    /// Returns whether a pending table gets a load, and not a blocking snapshot.
    pub(crate) fn takes(&self, table: &PendingTable) -> bool {
        table.signal == SIGNAL || self.is_copy && table.condition.is_none()
    }

    /// Takes its tables out of the pending ones. A table that is loading begins again.
    pub(crate) fn adopt(&mut self, options: &Options, pending: &mut Vec<PendingTable>) {
        for PendingTable { path, load, .. } in
            Vec::from_iter(pending.extract_if(.., |it| self.takes(it)))
        {
            self.generation += 1;
            self.jobs.retain(|job| job.path != path);
            let job = Job::restore(path.clone(), &load).unwrap_or_else(|| {
                parking::queued(options, &path);
                Job::new(path)
            });
            parking::loading(options, &job.path);
            self.jobs.push(job);
            self.is_changed = true;
        }
    }

    /// The loads as entries of the offset's list of pending tables.
    pub(crate) fn stored(&self) -> impl Iterator<Item = Json> {
        self.jobs.iter().map(|Job { path: [schema, table], stored, .. }| {
            json!({"signal": SIGNAL, "schema": schema, "table": table, "after": [],
                "blocking": true, PROGRESS: stored})
        })
    }

    /// Returns whether a chunk of the table is on its way.
    pub(crate) fn is_reading(&self, path: &[impl AsRef<str>; 2]) -> bool {
        self.jobs.iter().any(|job| !job.flights.is_empty() && job.is_of(path))
    }

    /// Notes a row of a published change.
    pub(crate) fn changed(&mut self, table: &Table, row: &RowValues) {
        let is_read = |job: &&mut Job| !job.flights.is_empty() && job.is_of(&table.path);
        if let Some(job) = self.jobs.iter_mut().find(is_read) {
            job.flights.iter_mut().for_each(|flight| flight.window.note(table, row));
        }
    }

    /// Has the chunks read again that are on their way, because the table has changed as a whole.
    pub(crate) fn discard_chunks(&mut self, path: &[impl AsRef<str>; 2]) {
        let jobs = self.jobs.iter_mut().filter(|job| job.is_of(path));
        jobs.flat_map(|job| &mut job.flights).for_each(|flight| flight.window.spoil());
    }

    /// Returns whether a chunk was read that the stream has not caught up with.
    pub(crate) fn waits_for_stream(&self, read: LogMark) -> bool {
        self.jobs.iter().flat_map(|job| &job.flights).any(|it| it.waits_for_stream(read))
    }

    /// Has the next chunk look at the list of tables again.
    pub(crate) fn forget_tables(&mut self) {
        self.generation += 1;
    }

    /// Closes the idle connections, unless a load needs them.
    pub(crate) fn disconnect(&self) {
        if let Some(reader) = self.reader.as_ref().filter(|_| self.jobs.is_empty()) {
            reader.disconnect();
        }
    }

    /// Notes that no change is waiting.
    pub(crate) fn stream_is_idle(&mut self) {
        self.yields_until = None;
    }

    /// Gives each free connection a chunk. Tables take turns, so a small one never waits for a large one.
    fn request_chunks(&mut self, env: &Env, options: &Options, streamed: &[u32]) {
        let Some(reader) = &self.reader else { return };
        let limits = LoadLimits::of(options);
        let now = env.now();
        let busy: usize = self.jobs.iter().map(|job| job.flights.len()).sum();
        for flights in busy..limits.connections {
            let waiting = self.jobs.iter_mut().filter(|job| job.wants_chunk(now));
            let Some(job) = waiting.min_by_key(|job| job.last_turn) else { return };
            // A wait for memory would hold up the stream, and with it the chunks that have some.
            let mut memory = options.account.lock().reservation();
            let mut divisor = 1;
            if memory.try_grow_spare(CHUNK_BYTES_MAX).is_err() {
                if flights > 0 {
                    return;
                }
                divisor = SHORTAGE_DIVISOR;
            }
            self.turns += 1;
            job.last_turn = self.turns;
            // The open range comes first, since only it can be split.
            let open = job.ranges.iter().position(|it| it.until.is_empty());
            let has_room = job.ranges.len() + job.flights.len() < limits.connections;
            let range = job.ranges.remove(open.filter(|_| has_room).unwrap_or(0));
            let request = ChunkRequest {
                path: job.path.clone(),
                generation: self.generation,
                order: job.order.clone(),
                limit: job.limit.div_ceil(divisor).min(limits.chunk_rows),
                bytes_max: CHUNK_BYTES_MAX / divisor,
                splits: has_room && range.until.is_empty(),
                range,
                streamed: streamed.to_vec(),
                horizon: job.horizon,
                signal: None,
            };
            job.flights.push(Flight::start(env, options, reader, request, Duration::ZERO, memory));
        }
    }

    fn start_ticker(&mut self, env: &Env, options: &Options) {
        let (sender, receiver) = oneshot::channel();
        self.ticker = Some(receiver);
        let clock = env.clone();
        let converge = Arc::clone(&options.converge);
        env.spawn("cdc load timer", async move {
            while !sender.is_closed() {
                clock.sleep(TICK).await;
                converge.requested.notify_one();
            }
        });
    }

    fn has_complete(&self) -> bool {
        self.jobs.iter().any(|job| matches!(job.stage, Stage::Complete))
    }
}

#[cfg(test)]
mod tests {
    use super::chunk::{Chunk, ChunkError};
    use super::*;
    use crate::incremental::Incremental;

    #[derive(Debug)]
    struct NoDatabase;

    #[async_trait::async_trait]
    impl ChunkReader for NoDatabase {
        async fn read(&self, _: ChunkRequest) -> Result<Chunk, ChunkError> {
            Err(ChunkError::Reordered)
        }

        fn disconnect(&self) {}
    }

    #[test]
    fn a_stored_read_of_a_table_resumes_as_a_load_unless_rows_are_now_messages() {
        let stored =
            r#"[{"signal":"converge","schema":"d","table":"t","after":[],"blocking":true}]"#;
        for (mode, is_loaded) in [("initial", true), ("no_data", false)] {
            let given = Settings::from_iter([("topic.prefix", "p"), ("snapshot.mode", mode)]);
            let options = Options::read(&Env::sim(1), &given, "mysql").unwrap();
            let mut restored = Incremental::restore(Some(stored), &options.log);
            restored.start_loads(&options, Arc::new(NoDatabase));
            assert_eq!(restored.loads.has(&["d", "t"].map(str::to_owned)), is_loaded);
            assert_eq!(restored.state().is_some(), is_loaded);
            assert!(!restored.is_blocked());
        }
    }
}
