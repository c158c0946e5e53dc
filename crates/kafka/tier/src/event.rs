//! The records of `__remote_log_metadata` (kafka-storage 8.4).

use bytes::Bytes;
use replica::EpochEntry;
use sorting::SharedSort as _;
use wire::stored::remote::remote_log_segment_metadata_record as add;
use wire::stored::remote::remote_log_segment_metadata_update_record as update;
use wire::stored::remote::remote_partition_delete_metadata_record as delete;
use wire::stored::remote::{
    RemoteLogRecord, RemoteLogSegmentMetadataRecord, RemoteLogSegmentMetadataUpdateRecord,
    RemotePartitionDeleteMetadataRecord,
};
use wire::{EncodeError, Reader, Str, TaggedFields, Uuid, Writer};

use crate::owner::Claim;
use crate::{Cleaned, Error, PartitionId, RemoteSegment, SegmentState};

/// The topic that holds the metadata of all remote segments.
pub const METADATA_TOPIC: &str = system_topics::REMOTE_LOG_METADATA;

// Tagged fields of Ottla, which Apache Kafka ignores.
const IMAGE_OFFSET: u32 = 10_000;
const CLEANED: u32 = 10_001;
const UNLESS_FINISHED: u32 = 10_000;
const LOG_START: u32 = 10_001;
const KEY_VERSION: u32 = 10_002;
const ARRIVED: u32 = 10_003;
const LOCATION: u32 = 10_000;
const IS_ADOPTION: u32 = 10_001;

/// A claim is stored as the deletion of a topic with this name, which no topic can have, and with
/// the token as its ID. Apache Kafka skips the records of partitions that it has no replica of.
const CLAIM_TOPIC: &str = "ottla:claim";

/// A change of the segments of a partition, or of the owner of the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Add(RemoteSegment),
    Update(Update),
    Claim(Claim),
}

/// Moves a segment to another state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    pub topic: Str,
    pub partition: PartitionId,
    pub id: Uuid,
    pub state: SegmentState,
    pub broker_id: i32,
    pub event_timestamp_ms: i64,
    pub custom_metadata: Option<Bytes>,
    /// Has no effect on a finished segment. A leader abandons the uploads of its predecessor this
    /// way, because replicas may already rely on one that has just finished.
    pub unless_finished: bool,
    /// In a deletion, the leader's log start offset. Apache Kafka does not write it.
    pub log_start: Option<i64>,
    /// Repeating `CopyFinished` with a key version records that the data key was rewrapped.
    pub key_version: Option<u32>,
}

impl Event {
    /// Moves a segment to another state. The deletion of an unfinished one is conditional.
    pub fn update(
        segment: &RemoteSegment,
        state: SegmentState,
        broker_id: i32,
        now_ms: i64,
    ) -> Self {
        Self::Update(Update {
            topic: segment.topic.clone(),
            partition: segment.partition,
            id: segment.id,
            state,
            broker_id,
            event_timestamp_ms: now_ms,
            custom_metadata: segment.custom_metadata.clone(),
            unless_finished: state == SegmentState::DeleteStarted
                && segment.state == SegmentState::CopyStarted,
            log_start: None,
            key_version: segment.key_version,
        })
    }

    /// Sets [`Update::log_start`].
    #[must_use]
    pub fn with_log_start(self, log_start: Option<i64>) -> Self {
        match self {
            Self::Update(update) => Self::Update(Update { log_start, ..update }),
            other => other,
        }
    }

    /// Returns the value of its record.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        match self {
            Self::Add(segment) => encode_add(segment),
            Self::Update(update) => encode_update(update),
            Self::Claim(claim) => encode_claim(claim),
        }
    }

    /// Reads the value of a record; `None` for the types that no broker writes.
    pub fn decode(value: Bytes) -> Result<Option<Self>, Error> {
        Ok(Some(match RemoteLogRecord::decode(value)?.0 {
            RemoteLogRecord::RemoteLogSegmentMetadata(record) => Self::Add(decode_add(&record)?),
            RemoteLogRecord::RemoteLogSegmentMetadataUpdate(record) => {
                let place = &record.remote_log_segment_id.topic_id_partition;
                let tags = &record.unknown_tagged_fields;
                Self::Update(Update {
                    topic: place.name.clone(),
                    partition: (place.id, place.partition),
                    id: record.remote_log_segment_id.id,
                    state: state(record.remote_log_segment_state)?,
                    broker_id: record.broker_id,
                    event_timestamp_ms: record.event_timestamp_ms,
                    custom_metadata: record.custom_metadata.as_deref().map(Bytes::copy_from_slice),
                    unless_finished: tag(tags, UNLESS_FINISHED).is_some(),
                    log_start: tag(tags, LOG_START).map(|mut field| field.i64()).transpose()?,
                    key_version: tag(tags, KEY_VERSION).map(|mut field| field.u32()).transpose()?,
                })
            }
            RemoteLogRecord::RemotePartitionDeleteMetadata(record)
                if &*record.topic_id_partition.name == CLAIM_TOPIC =>
            {
                Self::Claim(decode_claim(&record)?)
            }
            RemoteLogRecord::RemotePartitionDeleteMetadata(_)
            | RemoteLogRecord::RemoteLogSegmentMetadataSnapshot(_) => return Ok(None),
        }))
    }
}

pub(crate) fn encode_claim(claim: &Claim) -> Result<Bytes, EncodeError> {
    let mut tags = TaggedFields::new();
    if let Some(location) = &claim.location {
        tags.push(LOCATION, Bytes::copy_from_slice(location.as_bytes()));
    }
    if claim.is_adoption {
        tags.push(IS_ADOPTION, Bytes::from_static(&[1]));
    }
    let record = RemotePartitionDeleteMetadataRecord {
        topic_id_partition: delete::TopicIdPartitionEntry {
            name: Str::from_static(CLAIM_TOPIC),
            id: claim.token,
            ..Default::default()
        },
        broker_id: claim.broker_id,
        event_timestamp_ms: claim.event_timestamp_ms,
        remote_partition_delete_state: 0,
        unknown_tagged_fields: tags,
    };
    RemoteLogRecord::from(record).encode(0)
}

fn decode_claim(record: &RemotePartitionDeleteMetadataRecord) -> Result<Claim, Error> {
    let tags = &record.unknown_tagged_fields;
    let location = tag(tags, LOCATION).map(|mut field| String::from_utf8(field.rest().to_vec()));
    Ok(Claim {
        token: record.topic_id_partition.id,
        broker_id: record.broker_id,
        event_timestamp_ms: record.event_timestamp_ms,
        location: location.transpose().map_err(Error::corrupt)?,
        is_adoption: tag(tags, IS_ADOPTION).is_some(),
    })
}

fn encode_update(event: &Update) -> Result<Bytes, EncodeError> {
    let mut tags = TaggedFields::new();
    if event.unless_finished {
        tags.push(UNLESS_FINISHED, Bytes::from_static(&[1]));
    }
    if let Some(offset) = event.log_start {
        tags.push(LOG_START, Bytes::copy_from_slice(&offset.to_be_bytes()));
    }
    if let Some(version) = event.key_version {
        tags.push(KEY_VERSION, Bytes::copy_from_slice(&version.to_be_bytes()));
    }
    let record = RemoteLogSegmentMetadataUpdateRecord {
        remote_log_segment_id: update::RemoteLogSegmentIdEntry {
            topic_id_partition: update::TopicIdPartitionEntry {
                name: event.topic.clone(),
                id: event.partition.0,
                partition: event.partition.1,
                ..Default::default()
            },
            id: event.id,
            ..Default::default()
        },
        broker_id: event.broker_id,
        event_timestamp_ms: event.event_timestamp_ms,
        custom_metadata: event.custom_metadata.clone(),
        remote_log_segment_state: event.state as i8,
        unknown_tagged_fields: tags,
    };
    RemoteLogRecord::from(record).encode(0)
}

pub(crate) fn encode_add(segment: &RemoteSegment) -> Result<Bytes, EncodeError> {
    let mut tags = TaggedFields::new();
    if let Some(offset) = segment.image_offset {
        tags.push(IMAGE_OFFSET, Bytes::copy_from_slice(&offset.to_be_bytes()));
    }
    if let Some(cleaned) = segment.cleaned {
        let mut writer = Writer::contiguous();
        writer.i32(cleaned.leader_epoch);
        writer.i32(cleaned.generation);
        writer.i64(cleaned.clean_offset);
        tags.push(CLEANED, writer.into_bytes());
    }
    if let Some(version) = segment.key_version {
        tags.push(KEY_VERSION, Bytes::copy_from_slice(&version.to_be_bytes()));
    }
    if segment.arrived_ms != segment.event_timestamp_ms {
        tags.push(ARRIVED, Bytes::copy_from_slice(&segment.arrived_ms.to_be_bytes()));
    }
    let epochs = segment.epochs.iter().map(|entry| add::SegmentLeaderEpochEntry {
        leader_epoch: entry.epoch,
        offset: entry.start_offset,
        ..Default::default()
    });
    let record = RemoteLogSegmentMetadataRecord {
        remote_log_segment_id: add::RemoteLogSegmentIdEntry {
            topic_id_partition: add::TopicIdPartitionEntry {
                name: segment.topic.clone(),
                id: segment.partition.0,
                partition: segment.partition.1,
                ..Default::default()
            },
            id: segment.id,
            ..Default::default()
        },
        start_offset: segment.start_offset,
        end_offset: segment.next_offset - 1,
        broker_id: segment.broker_id,
        max_timestamp_ms: segment.max_timestamp_ms,
        event_timestamp_ms: segment.event_timestamp_ms,
        segment_leader_epochs: epochs.collect(),
        segment_size_in_bytes: i32::try_from(segment.size).unwrap_or(i32::MAX),
        custom_metadata: segment.custom_metadata.clone(),
        remote_log_segment_state: segment.state as i8,
        txn_index_empty: segment.txn_index_empty,
        unknown_tagged_fields: tags,
    };
    RemoteLogRecord::from(record).encode(0)
}

fn decode_add(record: &RemoteLogSegmentMetadataRecord) -> Result<RemoteSegment, Error> {
    let place = &record.remote_log_segment_id.topic_id_partition;
    let (start, end) = (record.start_offset, record.end_offset);
    if start < 0 || end < start || end == i64::MAX {
        return Err(Error::Corrupt(format!("invalid segment offsets {start} to {end}")));
    }
    let epochs = record.segment_leader_epochs.iter();
    let mut epochs: Vec<EpochEntry> = epochs
        .map(|entry| EpochEntry { epoch: entry.leader_epoch, start_offset: entry.offset })
        .collect();
    epochs.shared_sort_by_key(|entry| entry.epoch);
    let tags = &record.unknown_tagged_fields;
    let cleaned = |mut field: Reader| -> Result<Cleaned, Error> {
        let (leader_epoch, generation) = (field.i32()?, field.i32()?);
        Ok(Cleaned { leader_epoch, generation, clean_offset: field.i64()? })
    };
    Ok(RemoteSegment {
        id: record.remote_log_segment_id.id,
        topic: place.name.detach(),
        partition: (place.id, place.partition),
        start_offset: start,
        next_offset: end + 1,
        max_timestamp_ms: record.max_timestamp_ms,
        arrived_ms: tag(tags, ARRIVED).map_or(Ok(record.event_timestamp_ms), |mut it| it.i64())?,
        size: u32::try_from(record.segment_size_in_bytes)
            .map_err(|_| Error::corrupt("negative segment size"))?,
        epochs,
        txn_index_empty: record.txn_index_empty,
        broker_id: record.broker_id,
        event_timestamp_ms: record.event_timestamp_ms,
        custom_metadata: record.custom_metadata.as_deref().map(Bytes::copy_from_slice),
        state: state(record.remote_log_segment_state)?,
        image_offset: tag(tags, IMAGE_OFFSET).map(|mut field| field.i64()).transpose()?,
        cleaned: tag(tags, CLEANED).map(cleaned).transpose()?,
        key_version: tag(tags, KEY_VERSION).map(|mut field| field.u32()).transpose()?,
    })
}

fn tag(fields: &TaggedFields, wanted: u32) -> Option<Reader> {
    let found = fields.as_slice().iter().find(|(tag, _)| *tag == wanted);
    found.map(|(_, value)| Reader::new(value.clone()))
}

fn state(code: i8) -> Result<SegmentState, Error> {
    Ok(match code {
        0 => SegmentState::CopyStarted,
        1 => SegmentState::CopyFinished,
        2 => SegmentState::DeleteStarted,
        3 => SegmentState::DeleteFinished,
        _ => return Err(Error::Corrupt(format!("unknown segment state {code}"))),
    })
}

/// Which of the `count` partitions of the metadata topic has the events of a partition: murmur2 of
/// Java's `Objects.hash` of the topic ID's halves and the index.
pub fn metadata_partition((topic_id, index): PartitionId, count: usize) -> i32 {
    const MIX: u32 = 0x5bd1_e995;
    let id = topic_id.as_u128();
    let fold = |half: u64| (half ^ (half >> 32)) as u32;
    let fields = [fold(id as u64), fold((id >> 64) as u64), index as u32];
    let key = fields.iter().fold(1_u32, |hash, field| hash.wrapping_mul(31).wrapping_add(*field));
    // murmur2 of one big-endian word.
    let mut word = key.swap_bytes().wrapping_mul(MIX);
    word ^= word >> 24;
    let mut hash = (0x9747_b28c_u32 ^ 4).wrapping_mul(MIX) ^ word.wrapping_mul(MIX);
    hash = (hash ^ (hash >> 13)).wrapping_mul(MIX);
    hash ^= hash >> 15;
    ((hash & 0x7fff_ffff) as usize % count.max(1)) as i32
}
