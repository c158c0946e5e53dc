//! ListOffsets: looks up offsets by timestamp or by name (kafka-semantics 79, 80).

use std::pin::Pin;

use log::TimestampOffset;

use super::Partition;
use super::waiters::Visibility;
use crate::error::ReadError;
use crate::tiered::RemoteError;

/// Which offset is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The end of what the reader may see.
    Latest,
    /// The log start offset.
    Earliest,
    /// The record with the largest timestamp.
    MaxTimestamp,
    /// The first offset on local disk.
    EarliestLocal,
    /// The last offset in remote storage.
    LatestTiered,
    /// The first offset that is not in remote storage yet.
    EarliestPendingUpload,
    /// The first record at or after this time, in ms since the epoch.
    Timestamp(i64),
}

/// A ListOffsets request for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListAsk {
    pub spec: OffsetSpec,
    pub visibility: Visibility,
    /// The leader epoch that the client knows.
    pub current_leader_epoch: Option<i32>,
    /// Whether only the leader may serve the request.
    pub leader_only: bool,
}

type Found = Result<Option<TimestampOffset>, ReadError>;

/// The result of a look-up.
pub enum Listed {
    /// `None` when there is no such offset.
    Now(Option<TimestampOffset>),
    /// A search in remote storage has started.
    Searching(Pin<Box<dyn Future<Output = Found> + Send>>),
}

impl Listed {
    /// Waits for the search, if there is one.
    pub async fn found(self) -> Found {
        match self {
            Self::Now(found) => Ok(found),
            Self::Searching(search) => search.await,
        }
    }
}

/// A named offset has no time.
const NO_TIMESTAMP: i64 = -1;

pub(super) fn find(partition: &Partition, ask: &ListAsk) -> Result<Listed, ReadError> {
    let leader_epoch = {
        let state = partition.lock_to_serve()?;
        state.replica.fence(ask.current_leader_epoch, ask.leader_only)?;
        let is_search = matches!(ask.spec, OffsetSpec::Timestamp(_) | OffsetSpec::MaxTimestamp);
        if is_search && state.log.is_incomplete() {
            return Err(replica::Refusal::OffsetNotAvailable.into());
        }
        state.replica.leader_epoch()
    };
    let view = &partition.view;
    let bound = view.end_for(ask.visibility);
    let is_of_the_end = !matches!(ask.spec, OffsetSpec::Earliest | OffsetSpec::EarliestLocal);
    if is_of_the_end && ask.visibility != Visibility::LogEnd {
        partition.lock().replica.admit_list_offsets()?;
    }
    let timestamp = match ask.spec {
        OffsetSpec::Latest => return Ok(named(bound, leader_epoch)),
        OffsetSpec::EarliestLocal
        | OffsetSpec::LatestTiered
        | OffsetSpec::EarliestPendingUpload
            if partition.is_tiered() =>
        {
            return Ok(of_tiers(partition, ask.spec));
        }
        OffsetSpec::Earliest | OffsetSpec::EarliestLocal => {
            return Ok(named(view.log_start_offset(), epoch_of_log_start(partition)));
        }
        OffsetSpec::LatestTiered | OffsetSpec::EarliestPendingUpload => {
            return Ok(Listed::Now(None));
        }
        OffsetSpec::MaxTimestamp => None,
        OffsetSpec::Timestamp(timestamp) => Some(timestamp),
    };
    let visible = move |found: Option<TimestampOffset>| found.filter(|found| found.offset < bound);
    let is_local =
        || !partition.is_tiered() || view.local_log_start_offset() <= view.log_start_offset();
    if is_local() {
        let found = view.with_reader(|reader| match timestamp {
            Some(timestamp) => reader.offset_for_timestamp(timestamp),
            None => reader.offset_of_max_timestamp(),
        })?;
        // A local segment may have been deleted during the search.
        if is_local() {
            return Ok(Listed::Now(visible(found)));
        }
    }
    let tiering = partition.context.tiering.get().zip(partition.me.upgrade());
    let (tiering, partition) = tiering.ok_or_else(RemoteError::disabled)?;
    let search = tiering.search(partition, timestamp);
    Ok(Listed::Searching(Box::pin(async move { Ok(visible(search.await?)) })))
}

fn named(offset: i64, leader_epoch: i32) -> Listed {
    Listed::Now(Some(TimestampOffset { timestamp: NO_TIMESTAMP, offset, leader_epoch }))
}

/// The offsets at which the tiers of a tiered log begin and end.
fn of_tiers(partition: &Partition, spec: OffsetSpec) -> Listed {
    let (start, local_start) = (partition.log_start_offset(), partition.local_log_start_offset());
    let remote_end = || partition.context.tiering.get()?.remote_log(partition).end_offset();
    let offset = match spec {
        OffsetSpec::LatestTiered => remote_end().map(|end| end - 1),
        OffsetSpec::EarliestPendingUpload => match remote_end() {
            Some(end) => Some(end.max(start)),
            // With records that are only remote, the metadata is still loading.
            None => (start == local_start).then_some(start),
        },
        _ => Some(local_start),
    };
    let Some(offset) = offset else { return Listed::Now(None) };
    named(offset, partition.lock().log.leader_epochs().epoch_for_offset(offset).unwrap_or(-1))
}

/// The epoch of the first record, -1 when the log knows none.
fn epoch_of_log_start(partition: &Partition) -> i32 {
    let state = partition.lock();
    let earliest = state.log.leader_epochs().earliest();
    earliest
        .filter(|entry| entry.start_offset <= state.log.log_start_offset())
        .map_or(-1, |entry| entry.epoch)
}
