//! Repairs corrupt batches from another replica.
//!
//! Replicas hold byte-identical batches, so a fetched batch can overwrite the corrupt one. Only
//! compaction makes them differ; the records then stay unreadable on this broker.

use std::time::Duration;

use log::RottenBatch;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::PartitionData;
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ErrorCode, Records, Response};

use crate::fetcher::{FetcherId, ToLeaders};
use crate::partition::Partition;

/// The timeout of a fetch from another replica.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);
/// The session epoch of a fetch without a session.
const NO_SESSION: i32 = -1;
/// A separate connection, so that repairs do not queue behind the replica fetchers.
pub(crate) const CONNECTION: u32 = u32::MAX;

/// Repairs the corrupt batches of a partition, and reports those that are left. Blocks on disk I/O.
pub(crate) async fn repair(partition: &Partition, others: &dyn ToLeaders) {
    let mut left = None;
    for rotten in partition.begin_repair() {
        if rotten.is_rejected || !mend(partition, &rotten, others).await {
            left.get_or_insert(rotten.offsets);
        }
    }
    partition.end_repair(left);
}

/// Repairs a batch from the leader or another in-sync replica, or else from what is left of it.
async fn mend(partition: &Partition, rotten: &RottenBatch, others: &dyn ToLeaders) -> bool {
    let path = rotten.path.display();
    let offset = rotten.offsets.start;
    for broker in partition.others_in_sync() {
        let from = FetcherId { leader: broker, number: CONNECTION };
        let Some(batches) = fetch(partition, rotten, from, others).await else { continue };
        if overwrite(partition, rotten, &batches) {
            tracing::info!(
                "repaired {path} with the records of broker {broker} from offset {offset}"
            );
            return true;
        }
    }
    let restored = partition.view.with_reader(|reader| reader.restored(rotten));
    let is_repaired = matches!(restored, Ok(Some(batch)) if overwrite(partition, rotten, &batch));
    if is_repaired {
        tracing::info!("repaired the header of the batch at offset {offset} in {path}");
    }
    is_repaired
}

fn overwrite(partition: &Partition, rotten: &RottenBatch, batches: &[u8]) -> bool {
    let mended = partition.lock().log.mend(rotten, batches);
    // A directory failure is logged where the directory is taken offline.
    mended
        .inspect_err(|error| tracing::debug!("cannot repair {partition:?}: {error}"))
        .unwrap_or(false)
}

/// Fetches batches from another replica that exactly fill the corrupt byte range.
async fn fetch(
    partition: &Partition,
    rotten: &RottenBatch,
    from: FetcherId,
    others: &dyn ToLeaders,
) -> Option<Vec<u8>> {
    let size = usize::try_from(rotten.end - rotten.position).ok()?;
    let (mut bytes, mut offset) = (Vec::with_capacity(size), rotten.offsets.start);
    while bytes.len() < size {
        let request = request(partition, offset, i32::try_from(size - bytes.len()).ok()?);
        let answer = others.send(from, request.into(), TIMEOUT).await;
        let Ok(Response::Fetch(response)) = answer else { return None };
        let records = records_of(response)?;
        let before = bytes.len();
        for batch in records::batches(&records).map_while(Result::ok) {
            if bytes.len() < size {
                bytes.extend_from_slice(batch.bytes());
                offset = batch.next_offset();
            }
        }
        if bytes.len() == before {
            return None;
        }
    }
    (bytes.len() == size).then_some(bytes)
}

/// Builds a consumer fetch. In a follower fetch, the leader would take `offset` as the log end.
pub(crate) fn request(partition: &Partition, offset: i64, bytes_max: i32) -> FetchRequest {
    let wanted = FetchPartition {
        partition: partition.index(),
        fetch_offset: offset,
        partition_max_bytes: bytes_max,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic_id: partition.topic_id(),
        partitions: vec![wanted],
        ..FetchTopic::default()
    };
    FetchRequest {
        max_bytes: bytes_max,
        session_epoch: NO_SESSION,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

fn records_of(response: FetchResponse) -> Option<wire::Bytes> {
    let is_good = |data: &PartitionData| data.error_code == ErrorCode::None.code();
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let data = partitions.next().filter(is_good)?;
    data.records.as_ref().and_then(Records::as_bytes).cloned()
}
