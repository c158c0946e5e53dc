//! How much of its topic a table has: the snapshot property `ottla.offsets`.

use std::collections::BTreeMap;

use checkpoint::Position;
use iceberg::{Snapshot, TAG, TableMetadata};
use serde::{Deserialize, Serialize};

use crate::checkpoint::Checkpoint;
use crate::error::Error;

/// In the summary of each snapshot.
pub(crate) const OFFSETS: &str = "ottla.offsets";
/// The table property with the progress before the first snapshot.
pub(crate) const START: &str = "ottla.start";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) topic_id: String,
    /// By partition.
    pub(crate) positions: Vec<Position>,
    /// Every record that could be read at this time is before the positions.
    pub(crate) complete_ms: i64,
    /// For partitions that may still have records from before a TRUNCATE: its timestamp.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) truncated: BTreeMap<i32, i64>,
    /// By partition: a leader epoch in which this topic's log had the records before the position.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) epochs: BTreeMap<i32, i32>,
    /// By field ID: the timestamp of the newest update that left the column out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) copied: BTreeMap<i32, i64>,
    /// A rollback found no snapshot that the topic continues, and nobody has accepted that yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_differ: bool,
}

impl Progress {
    pub(crate) fn of(metadata: &TableMetadata) -> Result<Self, Error> {
        Self::parse(stored(metadata)?.ok_or_else(lost)?)
    }

    pub(crate) fn parse(json: &str) -> Result<Self, Error> {
        serde_json::from_str(json)
            .map_err(|error| Error::Stop(format!("the table's {OFFSETS} is invalid: {error}")))
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers and strings are valid JSON")
    }

    /// Fails unless the table is still at this progress.
    pub(crate) fn check(&self, metadata: &TableMetadata) -> Result<(), Error> {
        if Progress::of(metadata)? == *self {
            return Ok(());
        }
        Err(Error::Conflict(
            "another writer or a rollback has changed the table's offsets".to_owned(),
        ))
    }

    /// The number of offsets before `ends` that are still to be read.
    pub(crate) fn lag(&self, ends: &[i64]) -> i64 {
        self.positions.iter().zip(ends).map(|(position, end)| (end - position.next).max(0)).sum()
    }
}

/// Finds the progress of the current snapshot, which another program may have committed.
pub(crate) fn stored(metadata: &TableMetadata) -> Result<Option<&str>, Error> {
    Ok(find(metadata)?.0)
}

/// Whether the metadata does not show that the current snapshot descends from the one whose progress
/// is [`stored`]. Only the rows can tell then.
pub(crate) fn is_unlinked(metadata: &TableMetadata) -> bool {
    !matches!(find(metadata), Ok((_, true)))
}

/// When a writer has last committed, or else another program.
pub(crate) fn last_commit_ms(metadata: &TableMetadata) -> Option<i64> {
    let own = metadata.snapshots.iter().rfind(|it| offsets(it).is_some());
    own.or_else(|| metadata.snapshots.first()).map(|it| it.timestamp_ms)
}

fn offsets(snapshot: &Snapshot) -> Option<&str> {
    snapshot.summary.get(OFFSETS).map(String::as_str)
}

/// Returns the progress, and whether it is known to be that of an ancestor.
fn find(metadata: &TableMetadata) -> Result<(Option<&str>, bool), Error> {
    let property = |name: &str| metadata.properties.get(name).map(String::as_str);
    let mut oldest = None;
    for snapshot in metadata.ancestors(metadata.current_snapshot().map(|it| it.snapshot_id)) {
        if let Some(found) = offsets(snapshot) {
            return Ok((Some(found), true));
        }
        oldest = Some(snapshot);
    }
    // Nessie shows only the current snapshot, without its parent.
    let is_first = |it: &Snapshot| {
        it.parent_snapshot_id.is_none() && (it.sequence_number == 1 || property(OFFSETS).is_none())
    };
    let Some(oldest) = oldest.filter(|it| !is_first(it)) else {
        return Ok((property(START), true));
    };
    // This release removes the tag with each commit, so one that exists is newer than the checkpoint.
    if let Some(tag) = metadata.snapshot_of(TAG) {
        return may_descend(metadata, oldest, tag).then(|| (offsets(tag), false)).ok_or_else(lost);
    }
    let last = Checkpoint::of(metadata).ok_or_else(lost)?;
    match oldest.parent_snapshot_id {
        Some(parent) if parent == last.snapshot_id => Ok((property(OFFSETS), true)),
        // The parent is older than the checkpoint, so that was rolled back.
        Some(_) if oldest.sequence_number <= last.sequence_number.saturating_add(1) => Err(lost()),
        _ => Ok((property(OFFSETS), false)),
    }
}

/// Whether the expired parent of `oldest` can be newer than the tag. If not, the tag was rolled back.
fn may_descend(metadata: &TableMetadata, oldest: &Snapshot, tag: &Snapshot) -> bool {
    let between = tag.sequence_number.saturating_add(1)..oldest.sequence_number;
    let kept = metadata.snapshots.iter().filter(|it| between.contains(&it.sequence_number)).count();
    let mut before = metadata.ancestors(Some(tag.snapshot_id)).map(|it| it.parent_snapshot_id);
    between.end.saturating_sub(between.start) > kept as i64
        && before.all(|id| id != oldest.parent_snapshot_id)
}

pub(crate) fn lost() -> Error {
    Error::Stop(format!(
        "another program has removed the snapshots with {OFFSETS}, so it is not known which records \
         the table has; run `ottla table rebuild`"
    ))
}

#[cfg(test)]
mod tests {
    use iceberg::{Field, MAIN, PartitionSpec, RefKind, Schema, SnapshotRef, Type};

    use super::*;

    #[test]
    fn a_tag_that_was_rolled_back_is_not_trusted() {
        let snapshot = |id, parent| Snapshot {
            snapshot_id: id,
            sequence_number: id,
            parent_snapshot_id: Some(parent),
            ..Snapshot::default()
        };
        let (schema, spec) =
            (Schema::new(vec![Field::optional(1, "n", Type::Long)]), PartitionSpec::default());
        let mut table =
            TableMetadata::new("id".into(), "s3://t".into(), schema, spec, [].into(), 0).unwrap();
        let tag = Snapshot { summary: [(OFFSETS.into(), "tag".into())].into(), ..snapshot(3, 2) };
        table.refs.insert(TAG.into(), SnapshotRef::new(RefKind::Tag, 3));
        for (id, parent, is_known) in [(4, 3, true), (5, 4, true), (4, 1, false), (5, 2, false)] {
            table.snapshots = vec![tag.clone().into(), snapshot(id, parent).into()];
            table.refs.insert(MAIN.into(), SnapshotRef::new(RefKind::Branch, id));
            assert_eq!(
                stored(&table),
                if is_known { Ok(Some("tag")) } else { Err(lost()) },
                "{id}, {parent}"
            );
        }
    }

    #[test]
    fn the_checkpoint_of_format_19_has_the_offsets_of_an_expired_snapshot() {
        let checkpoint = r#"{"snapshot_id":3,"sequence_number":3,"rows":1,"newest":[0]}"#;
        let properties = [("ottla.checkpoint", checkpoint), (OFFSETS, "last"), (START, "start")];
        let properties = properties.map(|it| (it.0.to_owned(), it.1.to_owned())).into();
        let (schema, spec) =
            (Schema::new(vec![Field::optional(1, "n", Type::Long)]), PartitionSpec::default());
        let mut table =
            TableMetadata::new("id".into(), "s3://t".into(), schema, spec, properties, 0).unwrap();
        for (id, parent_snapshot_id, expected) in [
            (4, Some(3), Ok((Some("last"), true))),
            (5, Some(4), Ok((Some("last"), false))),
            (4, None, Ok((Some("last"), false))),
            (1, None, Ok((Some("start"), true))),
            (4, Some(2), Err(lost())),
        ] {
            let snapshot = Snapshot {
                snapshot_id: id,
                sequence_number: id,
                parent_snapshot_id,
                ..Snapshot::default()
            };
            table.snapshots = vec![snapshot.into()];
            table.refs.insert(MAIN.into(), SnapshotRef::new(RefKind::Branch, id));
            assert_eq!(find(&table), expected, "{id}, {parent_snapshot_id:?}");
        }
    }

    #[test]
    fn the_progress_of_format_13_is_read_and_written_unchanged() {
        let json = r#"{"topic_id":"a","positions":[[7,2,99],[3,0,0]],"complete_ms":5,"truncated":{"1":4}}"#;
        let progress: Progress = serde_json::from_str(json).unwrap();
        assert_eq!(progress.positions, [Position::from((7, 2, 99)), Position::at(3)]);
        assert_eq!(progress.positions[0].last.map(|it| it.offset), Some(5));
        assert_eq!(progress.to_json(), json);
    }

    #[test]
    fn the_progress_of_format_27_is_stable() {
        let json = r#"{"topic_id":"a","positions":[[7,2,99]],"complete_ms":5,"may_differ":true}"#;
        assert_eq!(serde_json::from_str::<Progress>(json).unwrap().to_json(), json);
    }

    #[test]
    fn the_progress_of_format_14_is_stable() {
        let json = r#"{"topic_id":"a","positions":[[7,2,99]],"complete_ms":5,"epochs":{"0":3},"copied":{"2":4}}"#;
        assert_eq!(serde_json::from_str::<Progress>(json).unwrap().to_json(), json);
    }
}
