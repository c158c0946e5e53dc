//! Change data capture for both sources: a snapshot, then a change stream.
//!
//! A source describes what to read with a [`Plan`], and how records and offsets look with a
//! [`Format`].

mod check;
mod reader;
mod task;

use std::sync::Arc;
use std::time::Duration;

use bson::{Document, RawDocument, RawDocumentBuf, Timestamp};
pub(crate) use check::{test, validate_connection};
use connector::{JsonObject, Record, SourceRecord};
pub(crate) use task::Task;

use crate::error::Error;
use crate::uri::Uri;

/// The `_id` of a change event, or a `postBatchResumeToken`.
pub(crate) type ResumeToken = RawDocumentBuf;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Namespace {
    pub(crate) database: String,
    pub(crate) collection: String,
}

/// Where reading starts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Start {
    Now,
    At(Timestamp),
    After(ResumeToken),
    /// A snapshot. The token is the position of an interrupted one: streaming from there also
    /// delivers the deletes of documents that only the interrupted snapshot has published.
    Snapshot(Option<ResumeToken>),
}

/// What to read.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) uri: Uri,
    /// The scope of the change stream; `None` is everything.
    pub(crate) database: Option<String>,
    pub(crate) collection: Option<String>,
    /// Options of the `$changeStream` stage.
    pub(crate) options: Document,
    pub(crate) pipeline: Vec<Document>,
    pub(crate) collation: Option<Document>,
    pub(crate) batch_size: u32,
    pub(crate) wait: Duration,
    pub(crate) snapshot: Arc<dyn Snapshot>,
    /// Whether changes follow the snapshot.
    pub(crate) streams: bool,
    /// Whether to take a snapshot, instead of failing, when the oplog has lost the position.
    pub(crate) snapshots_when_needed: bool,
    pub(crate) heartbeat_interval: Option<Duration>,
}

/// Which documents a snapshot reads.
pub(crate) trait Snapshot: Send + Sync {
    fn includes_database(&self, database: &str) -> Result<bool, Error>;

    /// The `find` or `aggregate` command for a collection; `None` skips it.
    fn command(&self, namespace: &Namespace) -> Result<Option<Document>, Error>;

    /// The number of documents in a batch; 0 leaves it to the server.
    fn batch_size(&self) -> u32;
}

/// A document of a snapshot.
pub(crate) struct Existing<'a> {
    pub(crate) namespace: &'a Namespace,
    pub(crate) document: &'a RawDocument,
    /// Where the change stream continues after the snapshot.
    pub(crate) position: &'a ResumeToken,
    /// The offset of the last document marks the snapshot as complete.
    pub(crate) is_last: bool,
}

/// The records and offsets of one connector class.
pub(crate) trait Format: Send {
    /// What a user can do when the oplog has lost the position.
    fn recovery_hint(&self) -> &'static str;

    fn partition(&self) -> Arc<JsonObject>;

    fn existing(&mut self, existing: &Existing<'_>) -> Result<Option<SourceRecord>, Error>;

    fn change(&mut self, event: &RawDocument, out: &mut Vec<SourceRecord>) -> Result<(), Error>;

    /// What the task's status says about changes that have no record.
    fn warnings(&self) -> connector::Warnings;

    /// The offset of a position without an event.
    fn offset(&self, position: &ResumeToken) -> Result<JsonObject, Error>;

    fn heartbeat(&self, position: &ResumeToken) -> Result<SourceRecord, Error>;
}

pub(crate) fn record(topic: Arc<str>, key: connector::Data, value: connector::Data) -> Record {
    Record { topic, partition: None, key, value, headers: Vec::new(), timestamp: None }
}
