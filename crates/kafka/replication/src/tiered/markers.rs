//! Finds out how transactions ended from their markers, without the transaction indexes.
//!
//! The next marker of a producer ends its transaction. For most transactions that marker is among
//! the same batches. For the others, a *search* reads on through both tiers, up to the high
//! watermark.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use log::ReadRequest;
use records::batches;
use replica::AbortedTransaction;
use tier::RemoteLog;

use super::aborted::{OpenTransaction, Outcomes};
use super::cache::Batches;
use super::trashed_records::is_restored_within;
use super::{Failure, Tiering};
use crate::marker::{Marker, marker_of};
use crate::partition::Partition;

/// The searches that one partition remembers.
const SEARCHES_MAX: usize = 4_096;
/// The bytes of one read from the local log.
const READ_BYTES: u32 = 1 << 20;

#[derive(Debug, Clone, Copy)]
enum Search {
    Found(Marker),
    /// The producer has no marker below this offset.
    Reached(i64),
}

/// The past searches of a partition. Without them, each chunk of a long transaction would download
/// all its later ones.
#[derive(Default)]
pub(super) struct Searches {
    /// The partition's generation, since a truncation can remove a marker.
    generation: u64,
    /// By producer ID and the offset at which the search began.
    by_start: BTreeMap<(i64, i64), Search>,
}

impl Searches {
    /// What is known of the producer's first marker from `offset` on.
    fn get(&self, generation: u64, producer_id: i64, offset: i64) -> Search {
        let mut earlier = self.by_start.range((producer_id, i64::MIN)..=(producer_id, offset));
        match earlier.next_back().filter(|_| generation == self.generation) {
            Some((_, Search::Found(marker))) if marker.offset >= offset => Search::Found(*marker),
            Some((_, Search::Reached(end))) => Search::Reached(offset.max(*end)),
            _ => Search::Reached(offset),
        }
    }

    fn insert(&mut self, generation: u64, producer_id: i64, offset: i64, search: Search) {
        if generation != self.generation || self.by_start.len() >= SEARCHES_MAX {
            *self = Self { generation, by_start: BTreeMap::new() };
        }
        self.by_start.insert((producer_id, offset), search);
    }
}

/// The transactions that have records in some batches.
#[derive(Default)]
struct Transactions {
    /// The first offset of each producer's transaction whose marker is not found yet.
    open: BTreeMap<i64, i64>,
    aborted: Vec<AbortedTransaction>,
}

impl Transactions {
    /// Skips the batches below `log_start`, whose markers compaction may have removed.
    fn of(bytes: &[u8], log_start: i64) -> Result<Self, records::Error> {
        let mut transactions = Self::default();
        for batch in batches(bytes) {
            let batch = batch?;
            if !batch.is_transactional() || batch.last_offset() < log_start {
                continue;
            }
            if !batch.is_control() {
                transactions.open.entry(batch.producer_id()).or_insert_with(|| batch.base_offset());
            } else if let Some(marker) = marker_of(&batch)? {
                transactions.end(batch.producer_id(), marker);
            }
        }
        Ok(transactions)
    }

    fn end(&mut self, producer_id: i64, marker: Marker) {
        let Some(first_offset) = self.open.remove(&producer_id) else { return };
        if !marker.is_commit {
            self.aborted.push(AbortedTransaction {
                producer_id,
                first_offset,
                last_offset: marker.offset,
                // Compaction writes this entry to an index. A lower bound ends no lookup too early.
                last_stable_offset: 0,
            });
        }
    }

    fn into_outcomes(self, offsets: Range<i64>, is_overdue: bool) -> Outcomes {
        let first = self.open.into_iter().min_by_key(|(_, first_offset)| *first_offset);
        let first_open = first.map(|(producer_id, first_offset)| OpenTransaction {
            producer_id,
            first_offset,
            is_overdue,
        });
        let end = first_open.map_or(offsets.end, |open| open.first_offset);
        Outcomes { offsets: offsets.start..end, aborted: self.aborted, first_open }
    }
}

impl Tiering {
    /// How the transactions in `bytes`, the batches of `offsets`, ended.
    pub(super) async fn outcomes_from_markers(
        &self,
        partition: &Arc<Partition>,
        log: &RemoteLog,
        offsets: Range<i64>,
        bytes: Bytes,
    ) -> Result<Outcomes, Failure> {
        let generation = partition.generation();
        let log_start = partition.log_start_offset();
        let scan = self.env.blocking(move || Transactions::of(&bytes, log_start));
        let mut transactions =
            scan.await.map_err(|error| corrupt(partition, offsets.start, error))?;

        let start = offsets.end;
        let known = |id: &i64| {
            (*id, self.track(partition, |it| it.marker_searches.get(generation, *id, start)))
        };
        let mut searches: BTreeMap<i64, Search> = transactions.open.keys().map(known).collect();
        let continued: Vec<i64> = unfinished(&searches).map(|(id, _)| id).collect();
        let result = self.search_markers(partition, log, &mut searches).await;
        // A search that has failed resumes where it was.
        self.track(partition, |tracked| {
            for id in continued {
                tracked.marker_searches.insert(generation, id, start, searches[&id]);
            }
        });
        result?;

        for (producer_id, search) in searches {
            if let Search::Found(marker) = search {
                transactions.end(producer_id, marker);
            }
        }
        let timeout_ms = self.config.load().transaction.max_timeout_ms.unsigned_abs();
        let is_overdue = !is_restored_within(partition, timeout_ms.into());
        Ok(transactions.into_outcomes(offsets.start.max(log_start)..offsets.end, is_overdue))
    }

    /// Continues each producer's search until it has found a marker, or there is no more to read.
    async fn search_markers(
        &self,
        partition: &Arc<Partition>,
        log: &RemoteLog,
        searches: &mut BTreeMap<i64, Search>,
    ) -> Result<(), Failure> {
        while let Some(offset) = unfinished(searches).map(|(_, reached)| reached).min() {
            let batches = if offset < partition.local_log_start_offset() {
                let piece = log.piece_at(offset).ok_or(Failure::NoSegment(offset))?;
                Some(self.remote_batches(piece, offset).await?)
            } else {
                let partition = Arc::clone(partition);
                self.env.blocking(move || local_batches(&partition, offset)).await?
            };
            let Some(Batches { bytes, next_offset }) = batches else { break };
            let markers = self.env.blocking(move || first_markers(&bytes)).await;
            let markers = markers.map_err(|error| corrupt(partition, offset, error))?;
            for (producer_id, search) in &mut *searches {
                let Search::Reached(reached) = *search else { continue };
                *search = match markers.get(producer_id) {
                    Some(marker) => Search::Found(*marker),
                    None => Search::Reached(reached.max(next_offset)),
                };
            }
        }
        Ok(())
    }
}

/// The producers whose marker is not found yet, each with the offset that its search has reached.
fn unfinished(searches: &BTreeMap<i64, Search>) -> impl Iterator<Item = (i64, i64)> {
    searches.iter().filter_map(|(producer_id, search)| match search {
        Search::Reached(offset) => Some((*producer_id, *offset)),
        Search::Found(_) => None,
    })
}

/// The next batches from `offset` on; `None` at the high watermark, and at a missing range, which
/// may have the marker. Blocks on disk I/O.
fn local_batches(partition: &Partition, offset: i64) -> Result<Option<Batches>, Failure> {
    let missing = partition.missing_offsets().into_iter().filter(|range| range.end > offset);
    let bound = missing.map(|range| range.start).fold(partition.high_watermark(), i64::min);
    if offset >= bound {
        return Ok(None);
    }
    let request = ReadRequest { offset, bound, max_bytes: READ_BYTES, at_least_one_batch: true };
    let bytes = partition.view.with_reader(|reader| reader.read(request))?.read_bytes()?;
    let mut next_offset = None;
    for batch in batches(&bytes) {
        let verified = batch.and_then(|batch| batch.verify_crc().map(|()| batch.next_offset()));
        next_offset = Some(verified.map_err(|error| corrupt(partition, offset, error))?);
    }
    Ok(next_offset.map(|next_offset| Batches { bytes, next_offset }))
}

/// The first marker of each producer.
fn first_markers(bytes: &[u8]) -> Result<BTreeMap<i64, Marker>, records::Error> {
    let mut markers = BTreeMap::new();
    for batch in batches(bytes) {
        let batch = batch?;
        if let Some(marker) = marker_of(&batch)? {
            markers.entry(batch.producer_id()).or_insert(marker);
        }
    }
    Ok(markers)
}

fn corrupt(partition: &Partition, offset: i64, error: records::Error) -> Failure {
    Failure::corrupt(format!("a batch near offset {offset} of {partition:?}"), error)
}
