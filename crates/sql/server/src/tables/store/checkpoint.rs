//! What a store reflects. It is written with each flush, and only the same release reads it.

use std::collections::BTreeSet;

use bytes::Bytes;
use checkpoint::Position;
use schema_client::{Part, Records, SchemaId};
use serde::{Deserialize, Serialize};

/// Another release may decode a record to another row, so it builds its stores again.
const RELEASE: &str = env!("CARGO_PKG_VERSION");

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) topic: String,
    pub(super) topic_id: [u8; 16],
    /// See [`sql::table::StoredShape`].
    pub(super) signature: String,
    pub(super) partitions: Vec<Progress>,
    /// Whether it has once reached the end of its topic.
    pub(super) is_built: bool,
    /// When it last began a read that did, or else when it was created.
    pub(super) read_ms: i64,
    /// Its files have no value that was replaced before this time.
    pub(super) rewritten_ms: i64,
    /// Whether a record has arrived since.
    pub(super) has_changed: bool,
    /// Those of its decoded rows. None of them had a rule for readers.
    pub(super) schemas: BTreeSet<UsedSchema>,
    /// At least the number of its [partial](crate::tables::entry::Kind::Partial) records.
    pub(super) partials: u64,
    /// The identity of the last key that could not be decoded.
    pub(super) unreadable: Option<Vec<u8>>,
}

/// Of one partition.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) position: Position,
    /// The leader epoch of the last batch.
    pub(super) epoch: Option<i32>,
    /// The log start offset. The records before it are no rows.
    pub(super) start: i64,
    /// The files have no record before this offset.
    pub(super) oldest: Option<i64>,
    /// The offset of the last record that has no key, and is an error for a scan.
    pub(super) keyless: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct UsedSchema {
    is_key: bool,
    id: Option<i32>,
    guid: Option<u128>,
}

impl Checkpoint {
    pub(super) fn encode(&self) -> Bytes {
        // An empty one only keeps the store from outliving the process.
        serde_json::to_vec(&(RELEASE, self)).unwrap_or_default().into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (release, checkpoint): (String, Self) = serde_json::from_slice(bytes).ok()?;
        (release == RELEASE).then_some(checkpoint)
    }

    pub(super) fn starts(&self) -> Vec<i64> {
        self.partitions.iter().map(|it| it.start).collect()
    }
}

impl UsedSchema {
    pub(super) fn of(records: Records<'_>) -> Self {
        let mut used = Self { is_key: records.part == Part::Key, id: None, guid: None };
        match records.id {
            Some(SchemaId::Id(id)) => used.id = Some(id),
            Some(SchemaId::Guid(guid)) => used.guid = Some(guid),
            None => {}
        }
        used
    }

    pub(super) fn records(self, topic: &str) -> Records<'_> {
        let part = if self.is_key { Part::Key } else { Part::Value };
        let id = self.id.map(SchemaId::Id).or_else(|| self.guid.map(SchemaId::Guid));
        Records { topic, part, id }
    }
}
