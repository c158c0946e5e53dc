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

/// Repairs a corrupt batch from the leader or another in-sync replica. If none can provide it, the
/// next scrub of the segment retries.
pub(crate) async fn mend(partition: &Partition, rotten: &RottenBatch, others: &dyn ToLeaders) {
    for broker in partition.others_in_sync() {
        let from = FetcherId { leader: broker, number: CONNECTION };
        let Some(batches) = fetch(partition, rotten, from, others).await else { continue };
        let mended = partition.lock().log.mend(rotten, &batches);
        match mended {
            Ok(true) => {
                let (path, offset) = (rotten.path.display(), rotten.offset);
                tracing::info!(
                    "repaired {path} with the records of broker {broker} from offset {offset}"
                );
                return;
            }
            Ok(false) => tracing::debug!(
                "cannot repair {partition:?} from broker {broker}: its batches differ"
            ),
            // A directory failure is logged where the directory is taken offline.
            Err(error) => return tracing::debug!("cannot repair {partition:?}: {error}"),
        }
    }
}

/// Fetches batches from another replica that exactly fill the corrupt byte range.
async fn fetch(
    partition: &Partition,
    rotten: &RottenBatch,
    from: FetcherId,
    others: &dyn ToLeaders,
) -> Option<Vec<u8>> {
    let size = usize::try_from(rotten.end - rotten.position).ok()?;
    let (mut bytes, mut offset) = (Vec::with_capacity(size), rotten.offset);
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
