//! Finds the batches that a truncation removes or aborts, with their producers and outcomes.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use client_core::{Cluster, raw_fetch};
use records::EndTxnMarker;
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use crate::Error;
use crate::error::During as _;

const FETCH_BYTES: i32 = 4 << 20;
const WAIT_MS: i32 = 2_000;

/// Consecutive records of one producer.
pub(crate) struct Run {
    pub(crate) offsets: Range<i64>,
    pub(crate) producer_id: i64,
    pub(crate) is_transactional: bool,
    /// `None` while its transaction is open.
    pub(crate) is_committed: Option<bool>,
    /// The time of its marker, if it has one.
    pub(crate) ended_ms: Option<i64>,
}

struct Scan {
    next: i64,
    cut: i64,
    decided: Vec<Run>,
    /// By producer.
    open: BTreeMap<i64, Vec<Run>>,
}

/// Returns the runs in `offsets` that were not decided below `cut`, in order.
pub(crate) async fn read(
    cluster: &Cluster,
    topic: &Str,
    partition: i32,
    offsets: Range<i64>,
    cut: i64,
) -> Result<Vec<Run>, Error> {
    let mut scan = Scan { next: offsets.start, cut, decided: Vec::new(), open: BTreeMap::new() };
    let step = format!("read {topic}-{partition}");
    while scan.next < offsets.end {
        let offset = scan.next;
        let bytes = Box::pin(fetch(cluster, topic, partition, offset)).await.during(&step)?;
        scan.add(&bytes).map_err(|error| Error::Rejected(format!("cannot {step}: {error}")))?;
        if scan.next == offset {
            return Err(Error::Unavailable(format!("cannot {step} at offset {offset}")));
        }
    }
    let mut runs = scan.decided;
    runs.extend(scan.open.into_values().flatten());
    runs.shared_sort_by_key(|it| it.offsets.start);
    Ok(runs)
}

impl Scan {
    fn add(&mut self, bytes: &[u8]) -> Result<(), records::Error> {
        for batch in records::batches(bytes) {
            let batch = batch?;
            let (producer_id, is_transactional) = (batch.producer_id(), batch.is_transactional());
            self.next = batch.next_offset();
            if batch.is_control() {
                let (records, ended) = (batch.records(1 << 20)?, self.open.remove(&producer_id));
                let Some(record) = records.iter().next() else { continue };
                let is_committed = EndTxnMarker::read(&record?)?.map(|it| it.committed);
                if self.next > self.cut {
                    let ended_ms = Some(batch.max_timestamp());
                    let ended = ended.into_iter().flatten();
                    self.decided.extend(ended.map(|run| Run { is_committed, ended_ms, ..run }));
                }
                continue;
            }
            let runs = if is_transactional {
                self.open.entry(producer_id).or_default()
            } else if self.next > self.cut && batch.record_count() != Some(0) {
                &mut self.decided
            } else {
                continue;
            };
            let offsets = batch.base_offset()..self.next;
            match runs.last_mut() {
                Some(last)
                    if last.offsets.end == offsets.start && last.producer_id == producer_id =>
                {
                    last.offsets.end = offsets.end;
                }
                _ => {
                    let is_committed = (!is_transactional).then_some(true);
                    runs.push(Run {
                        offsets,
                        producer_id,
                        is_transactional,
                        is_committed,
                        ended_ms: None,
                    });
                }
            }
        }
        Ok(())
    }
}

async fn fetch(
    cluster: &Cluster,
    topic: &Str,
    partition: i32,
    offset: i64,
) -> Result<Bytes, client_core::Error> {
    let layout = cluster.snapshot(Some(std::slice::from_ref(topic))).await?;
    let Some((leader, _)) = layout.leader(topic, partition) else {
        return Err(client_core::Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
    };
    let mut request = raw_fetch::request(WAIT_MS);
    let position = raw_fetch::position(partition, offset, FETCH_BYTES);
    raw_fetch::add(&mut request, Str::new(), layout.topics[topic].id, position);
    raw_fetch::fetch_one(cluster, leader, request).await
}
