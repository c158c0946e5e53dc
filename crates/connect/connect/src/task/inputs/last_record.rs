//! Checks that a partition still has the last record that a sink has read.

use std::time::Duration;

use checkpoint::{EpochEnd, Fingerprint, Found, Log, Position, Verdict};
use client_core::{
    Admin, Cluster, ConsumedRecord, Consumer, ConsumerConfig, Error, ErrorCode, OffsetReset,
    TopicPartition, end_of_epoch,
};
use system_topics::origin::Gaps;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::task::replay::POLL_TIMEOUT;

const READ_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub(super) struct LastRecord {
    pub(super) fingerprint: Fingerprint,
    pub(super) leader_epoch: i32,
}

/// How a partition has lost a sink's last record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Divergence {
    /// The offset from which the log has other records, if its leader epochs tell.
    pub(super) offset: Option<i64>,
    /// Whether new records get offsets that the sink has seen. A log that has lost its end skips them.
    pub(super) reuses_offsets: bool,
}

fn fingerprint(record: &ConsumedRecord) -> Fingerprint {
    let ConsumedRecord { offset, timestamp, key, value, .. } = record;
    Fingerprint::new(*offset, *timestamp, key.as_deref(), value.as_deref())
}

impl LastRecord {
    pub(super) fn of(record: &ConsumedRecord) -> Self {
        Self { fingerprint: fingerprint(record), leader_epoch: record.leader_epoch }
    }

    /// Returns `None` unless there is evidence of a loss, so that compaction or a rebuilt replica never
    /// disturbs a sink.
    pub(super) async fn divergence(
        self,
        cluster: &Cluster,
        at: &TopicPartition,
    ) -> Result<Option<Divergence>, Error> {
        let offset = self.fingerprint.offset;
        let (start, high_watermark, record) = read_at(cluster, at, offset).await?;
        if record == Some(self.fingerprint) {
            return Ok(None);
        }
        let end = end_of_epoch(cluster, at, self.leader_epoch).await?;
        let epoch_end = (end.end_offset >= 0).then_some(EpochEnd {
            has_epoch: end.leader_epoch == self.leader_epoch,
            end_offset: end.end_offset,
        });
        let gaps = Gaps::default();
        let log = Log { partition: at.1, start, high_watermark, is_same_topic: true, gaps: &gaps };
        let position = Position::after(self.fingerprint);
        let found = record.map_or(Found::Hole(epoch_end), Found::Record);
        let verdict = position.verdict(&log, position.offset_to_read(&log).map(|_| found));
        Ok((verdict == Verdict::Rewound).then(|| Divergence {
            offset: Some(end.end_offset).filter(|it| (start..=offset).contains(it)),
            reuses_offsets: record.is_some() || high_watermark <= offset,
        }))
    }
}

/// Returns the log start offset, the high watermark, and the record at `offset`, also an aborted one.
async fn read_at(
    cluster: &Cluster,
    at: &TopicPartition,
    offset: i64,
) -> Result<(i64, i64, Option<Fingerprint>), Error> {
    let admin = Admin::new(cluster);
    let mut bounds = [EARLIEST, LATEST];
    for bound in &mut bounds {
        let mut found = admin.offsets(vec![at.clone()], *bound, false).await?;
        *bound = found.remove(at).ok_or_else(timed_out)??;
    }
    let [start, high_watermark] = bounds;
    if !(start..high_watermark).contains(&offset) {
        return Ok((start, high_watermark, None));
    }
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        auto_commit_interval: None,
        may_create_topics: false,
        poll_records_max: 1,
        partition_bytes_max: 1,
        fetch_wait_max: POLL_TIMEOUT,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(std::slice::from_ref(at));
    consumer.seek(at, offset);
    let deadline = cluster.env().now() + READ_TIMEOUT;
    while cluster.env().now() < deadline {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        if consumer.position(at) > Some(offset) {
            let record = records.first().filter(|it| it.offset == offset).map(fingerprint);
            return Ok((start, high_watermark, record));
        }
    }
    Err(timed_out())
}

fn timed_out() -> Error {
    let message = "the partition's leader has not responded".to_owned();
    Error::Refused { code: ErrorCode::RequestTimedOut, message }
}
