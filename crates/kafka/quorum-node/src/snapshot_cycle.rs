//! Snapshot scheduling and retention.

use std::sync::Arc;

use quorum::{Event, SnapshotId};

use crate::error::Error;
use crate::input::Input;
use crate::node::Node;
use crate::settings::SnapshotSettings;
use crate::snapshot::Head;
use crate::snapshot_source::{SnapshotImage, SnapshotSource};

/// The interval of the snapshot retention check, in milliseconds, as in Apache Kafka.
const RETENTION_INTERVAL_MS: u64 = 60_000;
/// The retry backoff if there was no image to snapshot, in milliseconds.
const RETRY_MS: u64 = 1_000;
/// The smallest burst of changes that gets a snapshot. An idle quorum appends less in an hour.
const BURST_BYTES_MIN: u64 = 768 << 10;
/// A burst has ended when the log grows by less than this in [`QUIET_MS`].
const QUIET_BYTES: u64 = 16 << 10;
const QUIET_MS: u64 = 5_000;

/// What has happened since the last snapshot.
pub(crate) struct SnapshotCycle {
    settings: SnapshotSettings,
    source: Option<Arc<dyn SnapshotSource>>,
    /// Bytes appended since the last snapshot.
    new_bytes: u64,
    /// When the last snapshot was taken (or the node started), on the state machine's clock.
    taken_ms: u64,
    /// `new_bytes` when `burst_end_ms` was set.
    burst_bytes: u64,
    /// When the current burst of changes ends, unless it continues.
    burst_end_ms: Option<u64>,
    /// A snapshot is being written.
    is_writing: bool,
    /// The earliest time of the next attempt.
    retry_ms: u64,
    next_retention_ms: u64,
}

impl SnapshotCycle {
    pub(crate) fn new(settings: SnapshotSettings, new_bytes: u64) -> Self {
        Self {
            settings,
            source: None,
            new_bytes,
            taken_ms: 0,
            burst_bytes: 0,
            burst_end_ms: None,
            is_writing: false,
            retry_ms: 0,
            next_retention_ms: RETENTION_INTERVAL_MS,
        }
    }

    pub(crate) fn set_source(&mut self, source: Arc<dyn SnapshotSource>) {
        self.source = Some(source);
    }

    pub(crate) fn appended(&mut self, bytes: usize) {
        self.new_bytes += bytes as u64;
    }

    /// Restarts the cycle after a snapshot that covers all or nearly all of the log.
    pub(crate) fn snapshot_taken(&mut self, now_ms: u64) {
        self.new_bytes = 0;
        self.taken_ms = now_ms;
        self.burst_bytes = 0;
        self.burst_end_ms = None;
    }

    /// Schedules a snapshot for the end of a burst of changes, so that a start does not replay it.
    /// The burst must be as large as the last snapshot, which bounds the write amplification.
    fn track_burst(&mut self, snapshot_size: u64, now_ms: u64) {
        let threshold = BURST_BYTES_MIN.max(snapshot_size).max(self.burst_bytes + QUIET_BYTES);
        if self.new_bytes >= threshold && !self.is_writing {
            self.burst_bytes = self.new_bytes;
            self.burst_end_ms = Some(now_ms + QUIET_MS);
        }
    }

    /// When the next snapshot is due; `None` if elapsed time alone will not trigger one.
    fn due_ms(&self) -> Option<u64> {
        if self.is_writing || self.source.is_none() {
            return None;
        }
        let SnapshotSettings { new_record_bytes_max, interval_ms_max, .. } = self.settings;
        let has_enough = (self.new_bytes >= new_record_bytes_max).then_some(0);
        let interval = (interval_ms_max > 0 && self.new_bytes > 0)
            .then(|| self.taken_ms.saturating_add(interval_ms_max))
            .map(|due| due.min(self.burst_end_ms.unwrap_or(due)));
        has_enough.or(interval).map(|due| due.max(self.retry_ms))
    }

    /// The time of the next snapshot or retention check, on the state machine's clock.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.due_ms().into_iter().chain([self.next_retention_ms]).min()
    }

    /// Records the result of a snapshot write. Returns the size on success.
    pub(crate) fn written(
        &mut self,
        id: SnapshotId,
        result: Result<u64, Error>,
        now_ms: u64,
    ) -> Option<u64> {
        self.is_writing = false;
        match result {
            Ok(size) => {
                tracing::info!(snapshot = %id, size, "wrote a metadata snapshot");
                self.next_retention_ms = now_ms;
                Some(size)
            }
            Err(error) => {
                // The log is still there: nothing is lost, and the next snapshot may succeed.
                tracing::error!(snapshot = %id, "cannot write a metadata snapshot: {error}");
                None
            }
        }
    }
}

/// Returns the oldest snapshot to keep under the time and size limits; the size includes the log.
/// The newest is always kept. `snapshots` holds id, size and modification time, ascending.
fn oldest_to_keep(
    snapshots: &[(SnapshotId, u64, i64)],
    log_size: u64,
    now_ms: i64,
    settings: &SnapshotSettings,
) -> Option<SnapshotId> {
    let mut total = log_size + snapshots.iter().map(|(_, size, _)| size).sum::<u64>();
    let (newest, older) = snapshots.split_last()?;
    for (id, size, written_ms) in older {
        let is_old = settings.retention_ms >= 0
            && now_ms.saturating_sub(*written_ms) > settings.retention_ms;
        let is_too_much = u64::try_from(settings.retention_bytes).is_ok_and(|max| total > max);
        if !is_old && !is_too_much {
            return Some(*id);
        }
        total -= size;
    }
    Some(newest.0)
}

impl Node {
    /// Writes a snapshot if one is due, and applies retention.
    pub(crate) async fn drive_snapshots(&mut self) -> Result<(), Error> {
        let now_ms = self.now().ms;
        if self.cycle.new_bytes >= BURST_BYTES_MIN {
            let latest = self.machine.log().snapshots().max();
            self.cycle.track_burst(latest.map_or(0, |(_, size)| size), now_ms);
        }
        if self.cycle.due_ms().is_some_and(|due| due <= now_ms) {
            self.start_snapshot(now_ms);
        }
        if self.cycle.next_retention_ms <= now_ms {
            self.cycle.next_retention_ms = now_ms + RETENTION_INTERVAL_MS;
            self.remove_old_snapshots().await?;
        }
        Ok(())
    }

    fn start_snapshot(&mut self, now_ms: u64) {
        self.cycle.retry_ms = now_ms + RETRY_MS;
        let image = self.cycle.source.as_ref().and_then(|source| source.image());
        let Some(image) = image else { return };
        let SnapshotImage { end_offset, last_contained_log_timestamp, records } = image;
        let Some((id, kraft_version, voters)) = self.machine.snapshot_at(end_offset) else {
            return;
        };
        let head = Head {
            epoch: id.epoch,
            last_contained_log_timestamp,
            kraft_version,
            voters,
            now_ms: self.env.clock().wall_ms(),
        };
        // The next attempt is a full cycle away, even if this one fails.
        self.cycle.snapshot_taken(now_ms);
        self.cycle.is_writing = true;
        let (store, input_sender, env) =
            (self.store.clone(), self.input_sender.clone(), self.env.clone());
        self.env.spawn("quorum-snapshot", async move {
            let result = env.blocking(move || store.write(id, &head, records)).await;
            // The node may have stopped meanwhile.
            let _ = input_sender.send(Input::SnapshotWritten { id, result }).await;
        });
    }

    async fn remove_old_snapshots(&mut self) -> Result<(), Error> {
        let (store, log_size) = (self.store.clone(), self.log.size());
        let (settings, now_ms) = (self.cycle.settings, self.env.clock().wall_ms());
        let known: Vec<(SnapshotId, u64)> = self.machine.log().snapshots().collect();
        let is_known = known.iter().map(|(id, _)| *id).collect::<Vec<_>>();
        let keep = self
            .env
            .blocking(move || {
                let with_time = known
                    .iter()
                    .map(|(id, size)| Ok((*id, *size, store.modified_ms(*id)?)))
                    .collect::<Result<Vec<_>, Error>>()?;
                let keep = oldest_to_keep(&with_time, log_size, now_ms, &settings);
                for (id, ..) in with_time.iter().take_while(|(id, ..)| Some(*id) < keep) {
                    tracing::info!(snapshot = %id, "removing a metadata snapshot");
                    store.remove(*id)?;
                }
                Ok::<_, Error>(keep)
            })
            .await?;
        if let Some(oldest_snapshot) = keep.filter(|keep| is_known.first() != Some(keep)) {
            let start_offset = oldest_snapshot.offset;
            self.log.advance_start(start_offset)?;
            self.step(Event::LogStartMoved { start_offset, oldest_snapshot }).await?;
            self.keep_log_id().await;
            self.log.delete_covered_segments()?;
        }
        // Without the broker role, no other task removes deleted segments.
        let dir = self.log.dir();
        if dir.has_deleted(now_ms) {
            let env = self.env.clone();
            let remove = async move { env.blocking(move || dir.remove_deleted(now_ms)).await };
            drop(self.env.spawn("metadata segment removal", remove));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct NoImage;

    impl SnapshotSource for NoImage {
        fn image(&self) -> Option<SnapshotImage> {
            None
        }
    }

    #[test]
    fn a_snapshot_is_due_at_the_end_of_a_burst() {
        let settings = SnapshotSettings::default();
        let hour = settings.interval_ms_max;
        let mut cycle = SnapshotCycle::new(settings, 0);
        cycle.set_source(Arc::new(NoImage));
        let append = |cycle: &mut SnapshotCycle, bytes, snapshot_size, now_ms| {
            cycle.appended(bytes);
            cycle.track_burst(snapshot_size, now_ms);
            cycle.due_ms()
        };
        assert_eq!(append(&mut cycle, 600_000, 0, 0), Some(hour), "too small");
        assert_eq!(append(&mut cycle, 600_000, 0, 1_000), Some(6_000));
        assert_eq!(append(&mut cycle, 20_000, 0, 2_000), Some(7_000), "the burst continues");
        assert_eq!(append(&mut cycle, 100, 0, 3_000), Some(7_000), "a trickle does not delay it");
        cycle.snapshot_taken(7_000);
        assert_eq!(append(&mut cycle, 900_000, 1_000_000, 8_000), Some(7_000 + hour));
        assert_eq!(append(&mut cycle, 100_000, 1_000_000, 9_000), Some(14_000));
        cycle.settings.interval_ms_max = 0;
        assert_eq!(cycle.due_ms(), None, "time-based snapshots are disabled");
    }

    #[test]
    fn snapshots_go_by_age_and_size_but_never_the_last() {
        let settings = SnapshotSettings {
            retention_bytes: 1_000,
            retention_ms: 100,
            ..SnapshotSettings::default()
        };
        let id = |offset| SnapshotId::new(offset, 1);
        let check = |snapshots: &[(SnapshotId, u64, i64)], log_size, expected| {
            assert_eq!(oldest_to_keep(snapshots, log_size, 1_000, &settings), expected);
        };
        check(&[], 5_000, None);
        check(&[(id(10), 1, 0)], 5_000, Some(id(10)));
        check(&[(id(10), 1, 990), (id(20), 1, 995)], 100, Some(id(10)));
        check(&[(id(10), 1, 800), (id(20), 1, 995)], 100, Some(id(20)));
        check(&[(id(10), 600, 990), (id(20), 300, 995), (id(30), 300, 999)], 100, Some(id(20)));
        check(&[(id(10), 600, 990), (id(20), 300, 995)], 5_000, Some(id(20)));
    }
}
