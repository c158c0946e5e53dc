//! Finds out what a streamed delete leaves in a topic, so that a sweep writes nothing else.

use connector::converge::SnapshotTable;
use connector::{Data, Record};

use super::event;
use crate::task::errors::Failure;
use crate::task::pipeline::Pipeline;

/// The records of a delete that pass the transforms.
#[derive(Clone, Copy)]
pub(super) struct Deletion {
    pub(super) has_event: bool,
    pub(super) has_tombstone: bool,
}

impl Deletion {
    /// Transforms a delete of the table's example, whose row goes to `topic`.
    pub(super) fn of(
        pipeline: &mut Pipeline,
        table: &SnapshotTable,
        topic: &str,
    ) -> Result<Self, Failure> {
        let row = &table.example;
        let delete = if event::is_delete(&row.value) {
            Some(row.value.clone())
        } else {
            event::into_delete(row.value.clone(), &row.value)
        };
        let tombstone = table.has_tombstones.then_some(Data::NULL);
        let mut deletion = Self { has_event: false, has_tombstone: false };
        for value in delete.into_iter().chain(tombstone) {
            let record = pipeline.transform(Record { value, ..row.clone() }, None)?;
            match record.filter(|it| &*it.topic == topic) {
                Some(record) if record.value.value.is_null() => deletion.has_tombstone = true,
                Some(_) => deletion.has_event = true,
                None => {}
            }
        }
        Ok(deletion)
    }

    /// Whether the transforms keep deleted rows in the topic.
    pub(super) fn is_dropped(self) -> bool {
        !self.has_event && !self.has_tombstone
    }
}
