//! How Ottla's own requests travel inside Kafka's protocol.
//!
//! An extension is a tagged field of a request that asks for nothing else: an import of Produce,
//! and the others of AlterReplicaLogDirs. So no API key is advertised that Apache Kafka lacks, and
//! a broker that does not know the tag does nothing and responds without it. The statistics of
//! queues extend DescribeShareGroupOffsets in the same way, and pings ApiVersions.

use crate::generated::extensions::{
    ExportCredentialsRequest, ExportCredentialsResponse, HoldRequest, HoldResponse, ImportRequest,
    ImportResponse, Ping, QueueProbe, QueueStats, QueueStatsRequest, ScramKeys, StageBranchRequest,
    StageBranchResponse,
};
use crate::{DecodeError, EncodeError, Message, Reader, TaggedFields, Writer};

/// In CreateTopics, a pseudo-configuration with the first leader epoch of the partitions. It is not
/// stored, and Apache Kafka rejects it.
pub const INITIAL_LEADER_EPOCH: &str = "ottla.initial.leader.epoch";

/// A tagged field of DescribeCluster. Empty in a request, it asks for the sender's tenant. The
/// response has that tenant's name under the same tag, and the authorized operations within it.
pub const TENANT_TAG: u32 = 10_144;

/// A tagged field of DescribeCluster. Empty in a request, it asks for the name of the sender's
/// principal, which the response has under the same tag. With the stored name of a tenant's user, it
/// makes the connection that user's; this requires ClusterAction.
pub const PRINCIPAL_TAG: u32 = 10_145;

/// Set in the IDs of imported producers. No controller allocates such an ID.
pub const IMPORTED_PRODUCER: i64 = 1 << 62;

/// The ID that a producer of a source has in its mirror. A mirror of that mirror has the original
/// again, so the markers that come back after a failback end the right transactions.
pub fn mirrored_producer_id(id: i64) -> i64 {
    if id < 0 { id } else { id ^ IMPORTED_PRODUCER }
}

/// A message that is sent as a tagged field.
pub trait Extension: Message {
    const TAG: u32;

    /// Returns tagged fields that hold only this message.
    fn to_tags(&self) -> Result<TaggedFields, EncodeError> {
        let mut writer = Writer::contiguous();
        self.encode(&mut writer, 0)?;
        let mut tags = TaggedFields::new();
        tags.push(Self::TAG, writer.into_bytes());
        Ok(tags)
    }

    /// Reads the message, if the tagged fields have it.
    fn from_tags(tags: &TaggedFields) -> Option<Result<Self, DecodeError>> {
        let (_, bytes) = tags.as_slice().iter().find(|(tag, _)| *tag == Self::TAG)?;
        Some(Self::decode(&mut Reader::new(bytes.clone()), 0))
    }
}

/// An extension that gets a response, under the same tag.
pub trait ExtensionRequest: Extension {
    type Response: Extension;
}

macro_rules! requests {
    ($($tag:literal $request:ident -> $response:ident;)*) => {$(
        impl Extension for $request {
            const TAG: u32 = $tag;
        }

        impl Extension for $response {
            const TAG: u32 = $tag;
        }

        impl ExtensionRequest for $request {
            type Response = $response;
        }
    )*};
}

requests! {
    10_100 HoldRequest -> HoldResponse;
    10_101 ImportRequest -> ImportResponse;
    10_102 StageBranchRequest -> StageBranchResponse;
    10_103 ExportCredentialsRequest -> ExportCredentialsResponse;
    10_110 QueueStatsRequest -> QueueStats;
}

impl Extension for QueueProbe {
    const TAG: u32 = 10_111;
}

impl Extension for Ping {
    const TAG: u32 = 10_120;
}

impl Extension for ScramKeys {
    const TAG: u32 = 10_104;
}
