//! Asks a leader for the offset and timestamp of the next record from some offsets.

use wire::ApiKey;
use wire::extension::Extension as _;
use wire::extensions::{NextRecordsRequest, NextRecordsResponse};
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::offset_spec::LATEST;

use crate::{Cluster, Error, Partitions};

/// The first version of ListOffsets with tagged fields.
const FLEXIBLE: i16 = 6;

/// Returns `None` if the leader lacks the extension. A partition that has failed is left out.
pub(super) async fn request(
    cluster: &Cluster,
    leader: i32,
    offsets: Partitions<Vec<i64>>,
) -> Result<Option<Partitions<NextRecordsResponse>>, Error> {
    let connection = cluster.leader(leader, offsets.keys().cloned().collect()).await?;
    if connection.version(ApiKey::ListOffsets, i16::MAX)? < FLEXIBLE {
        return Ok(None);
    }
    let mut request = ListOffsetsRequest { replica_id: -1, ..ListOffsetsRequest::default() };
    for ((name, partition_index), offsets) in offsets {
        let extension = NextRecordsRequest { offsets, ..NextRecordsRequest::default() };
        let partition = ListOffsetsPartition {
            partition_index,
            current_leader_epoch: -1,
            timestamp: LATEST,
            unknown_tagged_fields: extension.to_tags()?,
        };
        match request.topics.last_mut().filter(|topic| topic.name == name) {
            Some(topic) => topic.partitions.push(partition),
            None => {
                let partitions = vec![partition];
                request.topics.push(ListOffsetsTopic { name, partitions, ..Default::default() });
            }
        }
    }
    let mut responses = Partitions::new();
    for topic in connection.call(&request).await?.topics {
        for partition in topic.partitions.iter().filter(|it| it.error_code == 0) {
            let tags = &partition.unknown_tagged_fields;
            let Some(response) = NextRecordsResponse::from_tags(tags) else { return Ok(None) };
            responses.insert((topic.name.clone(), partition.partition_index), response?);
        }
    }
    Ok(Some(responses))
}
