//! Where a connector stands in PostgreSQL's log, as Debezium stores it.

use std::sync::Arc;

use connector::{JsonObject, SourceOffsets};
use serde_json::Value as Json;

use super::shapes;
use super::timeline::Timeline;
use crate::feed::SourcePosition;
use crate::records::Operation;
use crate::{definitions, incremental, progress};

/// How many changes of the last position were handed over, if it has several: a multi-row insert
/// logs its rows at one place. Debezium neither writes nor minds this key.
const CHANGES_AT_LSN: &str = "changes_at_lsn";
const SLOT_LIMIT: &str = "lsn_slot_limit";
const TABLE_FILTER: &str = "table_filter";
const PUBLISHED: &str = "published_tables";
const TIMELINE: &str = "timeline";
const REPLAY_END: &str = "lsn_replay_end";
const READ_UP_TO: &str = "lsn_read";

/// A place in the log.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PgPosition {
    /// Of the last change.
    pub(crate) lsn: u64,
    /// The end of the last transaction that was handed over completely.
    pub(crate) commit: Option<u64>,
    pub(crate) xid: Option<i64>,
    /// When it was committed, in microseconds since 1970.
    pub(crate) at: i64,
    /// What the last message was, such as INSERT.
    pub(crate) message: Option<&'static str>,
    /// How many changes of this place have been handed over; `None` if that is not known.
    pub(crate) changes_at_lsn: Option<u32>,
    pub(crate) snapshot: Option<SnapshotPosition>,
    /// The last mark of an initial snapshot that is running.
    pub(crate) progress: Option<Arc<str>>,
    /// What a snapshot by signal still has to read.
    pub(crate) incremental: Option<Arc<str>>,
    /// Digests of the tables as their topics have them.
    pub(crate) shapes: Option<Arc<str>>,
    /// The columns and types of a copy's tables.
    pub(crate) definitions: Option<Arc<str>>,
    /// The slot is at most here or at [`start`](Self::start), whichever is later. Offsets of
    /// Debezium and of earlier releases make no such promise.
    pub(crate) slot_limit: Option<u64>,
    /// The hash of the settings that selected the tables.
    pub(crate) table_filter: Option<u32>,
    /// The tables of the connector's own publication that need no first read, or have one queued.
    pub(crate) published: Option<Arc<str>>,
    /// When the server sent this position, by its own clock, in microseconds since 1970.
    pub(crate) sent_at: Option<i64>,
    /// `None` in offsets of Debezium and of earlier releases, and on a standby.
    pub(crate) timeline: Option<Timeline>,
    /// Records may show the WAL up to here: the commit of the last change, or the moment of a query.
    pub(crate) read_up_to: u64,
    /// The changes before this LSN follow a snapshot that has them already, and may undo later DDL.
    pub(crate) replay_end: Option<u64>,
    /// Counts what the reader handed over since it started; it is not stored.
    pub(crate) number: u64,
}

/// A record of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotPosition {
    /// More follow.
    Running,
    Complete,
}

const MESSAGES: &[&str] =
    &["BEGIN", "COMMIT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "MESSAGE", "NOOP"];

/// The message type of a change in an offset.
pub(super) fn operation_name(operation: Operation) -> &'static str {
    match operation {
        Operation::Read | Operation::Create => "INSERT",
        Operation::Update => "UPDATE",
        Operation::Delete => "DELETE",
        Operation::Truncate => "TRUNCATE",
    }
}

impl PgPosition {
    /// Reads a stored offset; `None` if it has no place.
    pub(crate) fn read(offset: &JsonObject) -> Option<Self> {
        let number = |name: &str| offset.get(name).and_then(Json::as_i64);
        let is = |name: &str| offset.get(name).and_then(Json::as_bool) == Some(true);
        let message = offset.get("messageType").and_then(Json::as_str);
        let snapshot = match offset.get("snapshot") {
            // Older versions wrote `true` here.
            Some(Json::String(_) | Json::Bool(true)) => {
                let complete = is("last_snapshot_record") || is("snapshot_completed");
                Some(if complete { SnapshotPosition::Complete } else { SnapshotPosition::Running })
            }
            _ => None,
        };
        let commit = number("lsn_commit").or_else(|| number("lsn_proc"));
        Some(PgPosition {
            lsn: number("lsn")?.cast_unsigned(),
            commit: commit.map(i64::cast_unsigned),
            xid: number("txId"),
            at: number("ts_usec").unwrap_or_default(),
            message: MESSAGES.iter().copied().find(|known| message == Some(*known)),
            changes_at_lsn: number(CHANGES_AT_LSN).and_then(|count| u32::try_from(count).ok()),
            snapshot,
            progress: offset.get(progress::OFFSET).and_then(Json::as_str).map(Arc::from),
            incremental: offset.get(incremental::OFFSET).and_then(Json::as_str).map(Arc::from),
            shapes: offset.get(shapes::OFFSET).and_then(Json::as_str).map(Arc::from),
            definitions: offset.get(definitions::OFFSET).and_then(Json::as_str).map(Arc::from),
            slot_limit: number(SLOT_LIMIT).map(i64::cast_unsigned),
            table_filter: number(TABLE_FILTER).and_then(|hash| u32::try_from(hash).ok()),
            published: offset.get(PUBLISHED).and_then(Json::as_str).map(Arc::from),
            sent_at: number(SourceOffsets::ORIGIN),
            timeline: offset.get(TIMELINE).and_then(Json::as_str).and_then(Timeline::parse),
            read_up_to: number(READ_UP_TO).unwrap_or_default().cast_unsigned(),
            replay_end: number(REPLAY_END).map(i64::cast_unsigned),
            number: 0,
        })
    }

    /// Whether the last transaction was handed over only in part.
    pub(crate) fn is_inside_transaction(&self) -> bool {
        self.snapshot.is_none()
            && self.xid.is_some()
            && !matches!(self.message, None | Some("COMMIT"))
    }

    /// The same, but between transactions at `lsn`.
    pub(crate) fn idle_at(&self, lsn: u64) -> Self {
        let (commit, message) = (Some(lsn), Some("COMMIT"));
        PgPosition { lsn, commit, message, snapshot: None, changes_at_lsn: None, ..self.clone() }
    }

    /// Where the server has to start so that nothing is missing.
    pub(crate) fn start(&self) -> u64 {
        self.commit.unwrap_or(self.lsn)
    }

    pub(crate) fn note_read(&mut self, lsn: u64) {
        self.read_up_to = self.read_up_to.max(lsn);
    }

    /// Up to where the server may forget changes once this position is stored.
    pub(crate) fn confirmable(&self) -> u64 {
        self.start().max(self.slot_limit.unwrap_or_default())
    }
}

impl SourcePosition for PgPosition {
    fn offset(&self) -> JsonObject {
        let mut offset = JsonObject::new();
        let mut put = |name: &str, value: Json| offset.insert(name.to_owned(), value);
        put("lsn", self.lsn.cast_signed().into());
        put("ts_usec", self.at.into());
        if let Some(xid) = self.xid {
            put("txId", xid.into());
        }
        if let Some(limit) = self.slot_limit {
            put(SLOT_LIMIT, limit.cast_signed().into());
        }
        if let Some(at) = self.sent_at {
            put(SourceOffsets::ORIGIN, at.into());
        }
        if let Some(timeline) = self.timeline {
            put(TIMELINE, timeline.to_string().into());
            put(READ_UP_TO, self.read_up_to.cast_signed().into());
        }
        if let Some(end) = self.replay_end.filter(|end| *end > self.start()) {
            put(REPLAY_END, end.cast_signed().into());
        }
        if let Some(hash) = self.table_filter {
            put(TABLE_FILTER, hash.into());
        }
        if let Some(tables) = &self.published {
            put(PUBLISHED, (**tables).into());
        }
        if let Some(digests) = &self.shapes {
            put(shapes::OFFSET, (**digests).into());
        }
        if let Some(tables) = &self.definitions {
            put(definitions::OFFSET, (**tables).into());
        }
        if let Some(state) = &self.incremental {
            put(incremental::OFFSET, (**state).into());
        }
        if let Some(snapshot) = self.snapshot {
            let complete = snapshot == SnapshotPosition::Complete;
            if let Some(mark) = self.progress.as_deref().filter(|_| !complete) {
                put(progress::OFFSET, mark.into());
            }
            put("snapshot", "INITIAL".into());
            put("last_snapshot_record", complete.into());
            put("snapshot_completed", complete.into());
            return offset;
        }
        put("lsn_proc", self.lsn.cast_signed().into());
        if let Some(commit) = self.commit {
            put("lsn_commit", commit.cast_signed().into());
        }
        if let Some(message) = self.message {
            put("messageType", message.into());
        }
        if let Some(count @ 2..) = self.changes_at_lsn {
            put(CHANGES_AT_LSN, count.into());
        }
        offset
    }
}

/// Writes a place as PostgreSQL does, such as `16/B374D848`.
pub(crate) fn lsn_text(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn & 0xffff_ffff)
}

/// Reads `16/B374D848`.
pub(crate) fn read_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let part = |part: &str| u32::from_str_radix(part, 16).ok().map(u64::from);
    Some(part(high)? << 32 | part(low)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> PgPosition {
        let offset: JsonObject = serde_json::from_str(text).expect("an object");
        PgPosition::read(&offset).expect("a place")
    }

    /// These texts are what Debezium 3.6.1 stored.
    #[test]
    fn offsets_of_debezium_are_understood() {
        let position = read(
            r#"{"last_snapshot_record":true,"lsn":33029136,"txId":840,"ts_usec":1798043937134394,
                "snapshot":"INITIAL","snapshot_completed":true}"#,
        );
        assert_eq!(position.snapshot, Some(SnapshotPosition::Complete));
        assert_eq!((position.start(), position.is_inside_transaction()), (33_029_136, false));
        let position = read(
            r#"{"transaction_id":"880","lsn_proc":33082832,"messageType":"COMMIT",
                "lsn_commit":33082832,"lsn":33082832,"txId":880,"ts_usec":1798043969502795}"#,
        );
        assert_eq!((position.start(), position.is_inside_transaction()), (33_082_832, false));
    }

    #[test]
    fn an_offset_survives_being_stored() {
        let position = PgPosition {
            sent_at: Some(9),
            timeline: Timeline::parse("7:2:0/10"),
            read_up_to: 250,
            replay_end: Some(240),
            lsn: 200,
            progress: None,
            commit: Some(100),
            xid: Some(7),
            at: 5,
            message: Some("INSERT"),
            changes_at_lsn: Some(3),
            snapshot: None,
            incremental: None,
            shapes: Some("[]".into()),
            definitions: Some("AA==".into()),
            slot_limit: Some(150),
            table_filter: Some(u32::MAX),
            published: Some("16385,7".into()),
            number: 0,
        };
        assert_eq!(PgPosition::read(&position.offset()), Some(position.clone()));
        assert!(position.is_inside_transaction());
        assert_eq!(read_lsn(&lsn_text(0x16_B374_D848)), Some(0x16_B374_D848));
    }
}
