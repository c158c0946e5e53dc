//! Fetching records anew that rotted on this broker's disk.
//!
//! Replicas hold the same batches, byte for byte, so what another one has fits into the gap. Only
//! compaction makes them differ: then the records stay unreadable here.

use std::time::Duration;

use log::RottenBatch;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::PartitionData;
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ErrorCode, Records, Response};

use crate::fetcher::{FetcherId, ToLeaders};
use crate::partition::Partition;

/// How long another replica may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The session epoch of a fetch without a session.
const NO_SESSION: i32 = -1;
/// These requests must not wait behind those of the fetchers.
const CONNECTION: u32 = u32::MAX;

/// Puts a rotten batch back as the leader has it, or another replica in sync. If none can give it,
/// the next look at the segment tries again.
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
            // Whoever takes a directory offline says so.
            Err(error) => return tracing::debug!("cannot repair {partition:?}: {error}"),
        }
    }
}

/// As many bytes as are rotten, from another replica.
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

/// A fetch like a consumer's: one with this broker's id would tell the leader that it lacks
/// everything from there on.
fn request(partition: &Partition, offset: i64, bytes_max: i32) -> FetchRequest {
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
