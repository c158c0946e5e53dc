//! How far the load of one table is, and what is stored of that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use budget::Reservation;
use connector::converge::{SnapshotTable, SweepProgress};
use env::{Env, Instant};
use serde_json::{Value as Json, json};
use tokio::sync::oneshot;

use super::chunk::{Chunk, ChunkError, ChunkReader, ChunkRequest, KeyRange, LogMark};
use super::window::Window;
use crate::options::Options;

/// The rows of a chunk while their size is unknown.
const FIRST_LIMIT: usize = 1_024;

#[derive(Debug)]
pub(super) enum Stage {
    /// Waits for a first chunk, which tells what the table's key is now.
    Describing,
    /// Deletes the keys of an earlier primary key.
    Clearing(Arc<SnapshotTable>, SweepProgress),
    Reading,
    /// Waits until the stream has all that the chunks may have seen, or for the deadline.
    Settling(Arc<SnapshotTable>, Instant),
    /// Deletes the keys that the table no longer has.
    Sweeping(Arc<SnapshotTable>, SweepProgress),
    /// Waits until its records are acknowledged.
    Complete,
}

/// A chunk between its request and its records.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) range: KeyRange,
    pub(super) window: Window,
    /// Dropping it ends the query.
    receiver: oneshot::Receiver<Result<Chunk, ChunkError>>,
    pub(super) result: Option<Result<Chunk, ChunkError>>,
    /// For the largest chunk, until its size is known.
    memory: Reservation,
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) path: [String; 2],
    pub(super) stage: Stage,
    /// What no connection is reading.
    pub(super) ranges: Vec<KeyRange>,
    pub(super) flights: Vec<Flight>,
    pub(super) order: Option<String>,
    /// The end offsets of the topic before the first row, if it had records.
    pub(super) start: Option<BTreeMap<i32, i64>>,
    pub(super) rows_read: u64,
    pub(super) rows_written: u64,
    /// Why no key may be deleted.
    pub(super) refusal: Option<String>,
    pub(super) limit: usize,
    pub(super) visible: LogMark,
    pub(super) not_before: Option<Instant>,
    /// Since when no chunk could be read.
    pub(super) waiting_since: Option<Instant>,
    /// See [`ChunkError::Writers`].
    pub(super) horizon: Option<u64>,
    /// The number of its last request or slice. The job with the lowest is next.
    pub(super) last_turn: u64,
    /// Where a restart resumes; null for the beginning.
    pub(super) stored: Json,
}

impl Flight {
    /// Opens a window, and has the chunk read after a `pause`.
    pub(super) fn start(
        env: &Env,
        options: &Options,
        reader: &Arc<dyn ChunkReader>,
        request: ChunkRequest,
        pause: Duration,
        memory: Reservation,
    ) -> Self {
        let range = request.range.clone();
        let (mut sender, receiver) = oneshot::channel();
        let reader = Arc::clone(reader);
        let converge = Arc::clone(&options.converge);
        let clock = env.clone();
        let account = options.account.lock().clone();
        // The stream runs only while the runtime takes records, and a lock must not wait for that.
        env.spawn("cdc chunk", async move {
            let read = async {
                if !pause.is_zero() {
                    clock.sleep(pause).await;
                }
                reader.read(request).await
            };
            let result = tokio::select! {
                biased;
                () = sender.closed() => return,
                result = clock.metered(&account, read) => result,
            };
            // Without a receiver the load has ended.
            let _ = sender.send(result);
            converge.requested.notify_one();
        });
        Flight { range, window: Window::default(), receiver, result: None, memory }
    }

    /// Returns whether its chunk was read, and the stream has not caught up with it.
    pub(super) fn waits_for_stream(&self, read: LogMark) -> bool {
        matches!(&self.result, Some(Ok(chunk)) if chunk.logged > read)
    }

    /// Returns whether its result can be handled when the stream has read up to `read`.
    pub(super) fn is_due(&mut self, read: LogMark) -> bool {
        if self.result.is_none() {
            self.result = match self.receiver.try_recv() {
                Ok(result) => Some(result),
                Err(oneshot::error::TryRecvError::Empty) => None,
                Err(closed) => Some(Err(ChunkError::Unavailable(closed.to_string()))),
            };
            if let Some(Ok(chunk)) = &self.result {
                self.memory.resize_anyway(chunk.rows.len() * chunk.row_bytes);
            }
        }
        self.result.as_ref().is_some_and(|it| it.as_ref().map_or(true, |it| it.logged <= read))
    }
}

impl Job {
    pub(super) fn new(path: [String; 2]) -> Self {
        Self {
            path,
            stage: Stage::Describing,
            ranges: vec![KeyRange::default()],
            flights: Vec::new(),
            order: None,
            start: None,
            rows_read: 0,
            rows_written: 0,
            refusal: None,
            limit: FIRST_LIMIT,
            visible: (0, 0),
            not_before: None,
            waiting_since: None,
            horizon: None,
            last_turn: 0,
            stored: Json::Null,
        }
    }

    /// Reads what [`save`](Self::save) wrote.
    pub(super) fn restore(path: [String; 2], stored: &Json) -> Option<Self> {
        let ranges: Vec<[Vec<String>; 2]> =
            serde_json::from_value(stored["ranges"].clone()).ok()?;
        let ranges = ranges.into_iter().map(|[after, until]| KeyRange { after, until });
        let job = Self {
            stage: Stage::Reading,
            ranges: ranges.collect(),
            order: stored["order"].as_str().map(str::to_owned),
            start: serde_json::from_value(stored["start"].clone()).ok()?,
            rows_read: stored["read"].as_u64()?,
            rows_written: stored["written"].as_u64()?,
            refusal: stored["refusal"].as_str().map(str::to_owned),
            stored: stored.clone(),
            ..Self::new(path)
        };
        (!job.ranges.is_empty()).then_some(job)
    }

    /// Notes where a restart resumes. That stays before the last chunk, which the sweep follows.
    pub(super) fn save(&mut self) {
        let ranges = self.ranges.iter().chain(self.flights.iter().map(|it| &it.range));
        let ranges: Vec<_> = ranges.map(|it| [&it.after, &it.until]).collect();
        if ranges.is_empty() {
            return;
        }
        self.stored =
            json!({"ranges": ranges, "read": self.rows_read, "written": self.rows_written});
        let optional = [
            ("order", json!(self.order)),
            ("start", json!(self.start)),
            ("refusal", json!(self.refusal)),
        ];
        for (name, value) in optional.into_iter().filter(|it| !it.1.is_null()) {
            self.stored[name] = value;
        }
    }

    pub(super) fn name(&self) -> String {
        self.path.join(".")
    }

    pub(super) fn is_of(&self, path: &[impl AsRef<str>; 2]) -> bool {
        self.path[1] == path[1].as_ref() && self.path[0] == path[0].as_ref()
    }

    pub(super) fn wants_chunk(&self, now: Instant) -> bool {
        matches!(self.stage, Stage::Describing | Stage::Reading)
            && !self.ranges.is_empty()
            && self.not_before.is_none_or(|due| now >= due)
    }

    /// Whether a sweep holds its keys in memory.
    pub(super) fn is_sweeping(&self) -> bool {
        matches!(self.stage, Stage::Clearing(..) | Stage::Sweeping(..))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_resumes_each_range_and_repeats_the_last_chunk() {
        let path = || ["s", "t"].map(str::to_owned);
        let mut job = Job::new(path());
        assert!(Job::restore(path(), &job.stored).is_none());
        job.ranges = KeyRange::default().rest(vec!["5".into()], Some(vec!["9".into()]));
        job.start = Some(BTreeMap::from([(0, 70)]));
        job.rows_written = 5;
        job.save();
        let ranges = std::mem::take(&mut job.ranges);
        job.rows_written = 20;
        job.save();
        let restored = Job::restore(path(), &job.stored).unwrap();
        assert_eq!(restored.ranges, ranges);
        assert_eq!(restored.start, job.start);
        assert_eq!(restored.rows_written, 5);
    }
}
