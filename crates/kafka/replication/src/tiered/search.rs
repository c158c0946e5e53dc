//! Finds offsets by timestamp in both tiers (kafka-semantics 79, 80).

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use log::{LogReader, TimestampOffset};
use records::batches;
use sorting::SharedSort as _;
use tier::{ObjectKind, Piece, RemoteLog};

use super::{Failure, RemoteError, Tiering, id_of};
use crate::partition::Partition;

/// A batch that is larger than this once decompressed cannot be searched.
const DECOMPRESSED_MAX: usize = 256 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wanted {
    /// The first record with this timestamp or a later one.
    From(i64),
    /// The first record with the largest timestamp.
    Largest,
}

impl Tiering {
    /// Starts to look for the first record at or after a timestamp; without one, for the first
    /// record with the largest timestamp.
    pub(crate) fn search(
        self: &Arc<Self>,
        partition: Arc<Partition>,
        timestamp: Option<i64>,
    ) -> impl Future<Output = Result<Option<TimestampOffset>, RemoteError>> + Send + use<> {
        let (tiering, wanted) = (Arc::clone(self), timestamp.map_or(Wanted::Largest, Wanted::From));
        let timeout =
            super::milliseconds(self.config.load().remote_log.list_offsets_request_timeout_ms);
        let task = self.spawn("remote offset search", async move {
            let found = tokio::select! {
                biased;
                found = tiering.search_both(&partition, wanted) => found,
                () = tiering.env.sleep(timeout) => return Err(RemoteError::TimedOut),
            };
            found.map_err(|failure| {
                failure.report(format_args!("search {partition:?} in remote storage"));
                failure.for_client()
            })
        });
        async move { task.await.ok().flatten().unwrap_or(Err(RemoteError::TimedOut)) }
    }

    async fn search_both(
        &self,
        partition: &Arc<Partition>,
        wanted: Wanted,
    ) -> Result<Option<TimestampOffset>, Failure> {
        let (local_start, local) = self.search_local(partition, wanted).await?;
        let offsets = partition.log_start_offset()..local_start;
        let log = self.covering_log(partition, &offsets).await?;
        let mut pieces: Vec<&Piece> = log.pieces_in(offsets.clone()).collect();
        if let Wanted::From(timestamp) = wanted {
            for piece in pieces.into_iter().filter(|it| it.segment.max_timestamp_ms >= timestamp) {
                if let Some(found) = self.scan(piece, &offsets, wanted).await? {
                    return Ok(Some(found));
                }
            }
            return Ok(local);
        }
        let rank = |found: &TimestampOffset| (found.timestamp, Reverse(found.offset));
        pieces.shared_sort_by_key(|piece| Reverse(piece.segment.max_timestamp_ms));
        let mut best = local;
        for piece in pieces {
            let largest = piece.segment.max_timestamp_ms;
            if best.is_some_and(|best| rank(&best) > (largest, Reverse(piece.offsets.start))) {
                break;
            }
            // The record with the segment's largest timestamp may be outside of the log by now.
            let found = match self.scan(piece, &offsets, Wanted::From(largest)).await? {
                None => self.scan(piece, &offsets, Wanted::Largest).await?,
                found => found,
            };
            best = best.into_iter().chain(found).filter(|it| it.timestamp >= 0).max_by_key(rank);
        }
        Ok(best)
    }

    /// Returns the local log start, and what the segments from there on have.
    async fn search_local(
        &self,
        partition: &Arc<Partition>,
        wanted: Wanted,
    ) -> Result<(i64, Option<TimestampOffset>), log::Error> {
        let partition = Arc::clone(partition);
        let search = move |reader: &LogReader| {
            let found = match wanted {
                Wanted::From(timestamp) => reader.offset_for_timestamp(timestamp)?,
                Wanted::Largest => reader.offset_of_max_timestamp()?,
            };
            // Read afterwards: a segment that is deleted meanwhile is searched in both tiers.
            Ok((reader.local_log_start_offset(), found))
        };
        self.env.blocking(move || partition.view.with_reader(search)).await
    }

    /// A remote log that has all of the offsets.
    async fn covering_log(
        &self,
        partition: &Partition,
        offsets: &Range<i64>,
    ) -> Result<Arc<RemoteLog>, Failure> {
        let log = self.remote_log(partition);
        if log.first_uncopied(offsets.start) >= offsets.end {
            return Ok(log);
        }
        let log = self.remote_log_of(partition, &self.sync(id_of(partition)).await?);
        match log.first_uncopied(offsets.start) {
            end if end >= offsets.end => Ok(log),
            end => {
                self.due.notify_one();
                Err(Failure::NoSegment(end))
            }
        }
    }

    async fn scan(
        &self,
        piece: &Piece,
        offsets: &Range<i64>,
        wanted: Wanted,
    ) -> Result<Option<TimestampOffset>, Failure> {
        let offsets = offsets.start.max(piece.offsets.start)..offsets.end.min(piece.offsets.end);
        let index = self.segment_index(&piece.segment).await?;
        let first = match wanted {
            Wanted::From(timestamp) => index.chunks.first_for_timestamp(timestamp),
            Wanted::Largest => 0,
        };
        let mut best = None;
        for number in index.chunks.first_for_offset(offsets.start).max(first)..index.chunks.count()
        {
            let (bytes, table) = {
                let _permit = self.loads.downloads.acquire().await;
                self.download(&piece.segment, &index, number).await?
            };
            let range = offsets.clone();
            let found = self.env.blocking(move || find(&bytes, &range, wanted, best)).await;
            best = found.map_err(|error| {
                self.bucket.invalid(&piece.segment, ObjectKind::Log, error.into())
            })?;
            if best.is_some() && wanted != Wanted::Largest || table.next_offset() >= offsets.end {
                break;
            }
        }
        Ok(best)
    }
}

fn find(
    bytes: &[u8],
    offsets: &Range<i64>,
    wanted: Wanted,
    mut best: Option<TimestampOffset>,
) -> Result<Option<TimestampOffset>, records::Error> {
    let is_better = |timestamp: i64, best: Option<TimestampOffset>| match wanted {
        Wanted::From(least) => best.is_none() && timestamp >= least,
        Wanted::Largest => best.is_none_or(|best| timestamp > best.timestamp),
    };
    for batch in batches(bytes) {
        let batch = batch?;
        if !is_better(batch.max_timestamp(), best) {
            continue;
        }
        for record in &batch.records(DECOMPRESSED_MAX)? {
            let record = record?;
            if offsets.contains(&record.offset) && is_better(record.timestamp, best) {
                let leader_epoch = batch.partition_leader_epoch();
                best = Some(TimestampOffset {
                    timestamp: record.timestamp,
                    offset: record.offset,
                    leader_epoch,
                });
            }
        }
    }
    Ok(best)
}
