//! Formats records about segments in tiered storage like Java.

use std::fmt::Write as _;

use wire::stored::remote::RemoteLogRecord;
use wire::stored::remote::remote_log_segment_metadata_record as segment;
use wire::stored::remote::remote_log_segment_metadata_update_record as update;
use wire::{Bytes, DecodeError, Str, Uuid};

/// The states of a segment and of a partition's deletion. The index is the number in the protocol.
const SEGMENT_STATES: [&str; 4] = [
    "COPY_SEGMENT_STARTED",
    "COPY_SEGMENT_FINISHED",
    "DELETE_SEGMENT_STARTED",
    "DELETE_SEGMENT_FINISHED",
];
const DELETE_STATES: [&str; 3] =
    ["DELETE_PARTITION_MARKED", "DELETE_PARTITION_STARTED", "DELETE_PARTITION_FINISHED"];

/// Formats a record.
///
/// # Errors
/// The record is invalid.
pub(crate) fn show(record: Bytes) -> Result<String, DecodeError> {
    let (record, _) = RemoteLogRecord::decode(record)?;
    Ok(match record {
        RemoteLogRecord::RemoteLogSegmentMetadata(segment) => of_segment(&segment),
        RemoteLogRecord::RemoteLogSegmentMetadataUpdate(update) => of_update(&update),
        RemoteLogRecord::RemotePartitionDeleteMetadata(delete) => {
            let at = &delete.topic_id_partition;
            format!(
                "RemotePartitionDeleteMetadata{{topicPartition={}, state={}, eventTimestampMs={}, \
                 brokerId={}}}",
                partition((&at.name, at.id, at.partition)),
                state(&DELETE_STATES, delete.remote_partition_delete_state),
                delete.event_timestamp_ms,
                delete.broker_id
            )
        }
        RemoteLogRecord::RemoteLogSegmentMetadataSnapshot(snapshot) => {
            let epochs = snapshot.segment_leader_epochs.iter();
            let epochs = epochs.map(|epoch| (epoch.leader_epoch, epoch.offset));
            format!(
                "RemoteLogSegmentMetadataSnapshot{{segmentId={}, startOffset={}, endOffset={}, \
                 maxTimestampMs={}, segmentLeaderEpochs={}, segmentSizeInBytes={}, \
                 customMetadata={}, state={}, txnIdxEmpty={}}}",
                snapshot.segment_id,
                snapshot.start_offset,
                snapshot.end_offset,
                snapshot.max_timestamp_ms,
                map(epochs),
                snapshot.segment_size_in_bytes,
                custom(snapshot.custom_metadata.as_ref()),
                state(&SEGMENT_STATES, snapshot.remote_log_segment_state),
                snapshot.txn_index_empty
            )
        }
    })
}

fn of_segment(record: &segment::RemoteLogSegmentMetadataRecord) -> String {
    let id = &record.remote_log_segment_id;
    let at = &id.topic_id_partition;
    let epochs = record.segment_leader_epochs.iter();
    let epochs = epochs.map(|epoch| (epoch.leader_epoch, epoch.offset));
    format!(
        "RemoteLogSegmentMetadata{{remoteLogSegmentId={}, startOffset={}, endOffset={}, \
         brokerId={}, maxTimestampMs={}, eventTimestampMs={}, segmentLeaderEpochs={}, \
         segmentSizeInBytes={}, customMetadata={}, state={}, txnIdxEmpty={}}}",
        segment_id((&at.name, at.id, at.partition), id.id),
        record.start_offset,
        record.end_offset,
        record.broker_id,
        record.max_timestamp_ms,
        record.event_timestamp_ms,
        map(epochs),
        record.segment_size_in_bytes,
        custom(record.custom_metadata.as_ref()),
        state(&SEGMENT_STATES, record.remote_log_segment_state),
        record.txn_index_empty
    )
}

fn of_update(record: &update::RemoteLogSegmentMetadataUpdateRecord) -> String {
    let id = &record.remote_log_segment_id;
    let at = &id.topic_id_partition;
    format!(
        "RemoteLogSegmentMetadataUpdate{{remoteLogSegmentId={}, customMetadata={}, state={}, \
         eventTimestampMs={}, brokerId={}}}",
        segment_id((&at.name, at.id, at.partition), id.id),
        custom(record.custom_metadata.as_ref()),
        state(&SEGMENT_STATES, record.remote_log_segment_state),
        record.event_timestamp_ms,
        record.broker_id
    )
}

fn partition((topic, id, index): (&Str, Uuid, i32)) -> String {
    format!("{id}:{topic}-{index}")
}

fn segment_id(at: (&Str, Uuid, i32), id: Uuid) -> String {
    format!("RemoteLogSegmentId{{topicIdPartition={}, id={id}}}", partition(at))
}

fn custom(bytes: Option<&Bytes>) -> String {
    match bytes {
        Some(bytes) => format!("Optional[CustomMetadata{{{} bytes}}]", bytes.len()),
        None => "Optional.empty".to_owned(),
    }
}

fn state(names: &[&'static str], number: i8) -> &'static str {
    let name = usize::try_from(number).ok().and_then(|at| names.get(at));
    name.copied().unwrap_or("null")
}

/// Formats a sorted map like Java.
fn map(entries: impl Iterator<Item = (i32, i64)>) -> String {
    let sorted: std::collections::BTreeMap<i32, i64> = entries.collect();
    let mut shown = String::from("{");
    for (at, (key, value)) in sorted.into_iter().enumerate() {
        let comma = if at > 0 { ", " } else { "" };
        let _ = write!(shown, "{comma}{key}={value}");
    }
    shown + "}"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_is_shown_as_java_shows_it() {
        let record = update::RemoteLogSegmentMetadataUpdateRecord {
            broker_id: 3,
            event_timestamp_ms: 7,
            custom_metadata: Some(Bytes::from_static(b"abc")),
            remote_log_segment_state: 1,
            ..update::RemoteLogSegmentMetadataUpdateRecord::default()
        };
        let bytes = RemoteLogRecord::from(record).encode(0).unwrap();
        assert_eq!(
            show(bytes).unwrap(),
            "RemoteLogSegmentMetadataUpdate{remoteLogSegmentId=RemoteLogSegmentId{\
             topicIdPartition=AAAAAAAAAAAAAAAAAAAAAA:-0, id=AAAAAAAAAAAAAAAAAAAAAA}, \
             customMetadata=Optional[CustomMetadata{3 bytes}], state=COPY_SEGMENT_FINISHED, \
             eventTimestampMs=7, brokerId=3}"
        );
        assert_eq!(map([(1, 5), (0, 0)].into_iter()), "{0=0, 1=5}");
        assert!(show(Bytes::from_static(b"\x01\x02\x00")).is_err());
    }
}
