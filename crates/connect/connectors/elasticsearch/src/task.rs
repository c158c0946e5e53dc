//! A task: bulk requests, of which each document has an outcome of its own.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{
    Assigned, Distortion, Error, Errors, OffsetUse, Placeholders, Refused, SchemaMap, SinkRecord,
    SinkTask, TopicPartition, Value,
};
use connector_io::{Error as RemoteError, Method, Retries, encode};
use convert::JsonCodec;
use env::Env;
use serde_json::{Map, Value as Json};

use super::config::{Config, Handling, Ids};
use super::document::{self, Destination};
use super::mapping::{Rewrite, mapping};
use super::server::{Outcome, Server};
use super::version;

const ROLLED_OVER: &str = "has several indices, and updates and deletes would miss the documents \
    outside its write index. Write to one index, or set key.ignore=true if documents never change";

pub(crate) struct Task {
    env: Env,
    config: Arc<Config>,
    server: Server,
    writer: JsonCodec,
    errors: Arc<dyn Errors>,
    retries: Retries,
    /// Indices that are there.
    known: HashMap<String, Index>,
    /// Records of the current batch that need nothing more if it is repeated.
    done: HashSet<(TopicPartition, i64)>,
}

/// What is known of an index, an alias or a data stream.
struct Index {
    /// Those that decide which fields keep their physical form.
    mappings: Json,
    rewrites: SchemaMap<Rewrite>,
    /// Whether it is an alias with keyed documents, which each batch checks for a rollover.
    may_roll_over: bool,
}

/// A record that has to replace the document with this version.
struct Override<'a> {
    record: &'a SinkRecord,
    version: i64,
}

/// Lines for some records.
#[derive(Default)]
struct Bulk<'a> {
    records: Vec<&'a SinkRecord>,
    lines: Vec<Vec<u8>>,
    bytes: usize,
}

/// Why a batch is not written.
enum Failed {
    Remote(RemoteError),
    Reported(Error),
}

impl From<RemoteError> for Failed {
    fn from(error: RemoteError) -> Self {
        Failed::Remote(error)
    }
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        Ok(Task {
            env: env.clone(),
            server: Server::new(env, &config).map_err(Error::Failed)?,
            writer: JsonCodec::new(false),
            errors,
            retries: Retries::new(env, config.retries),
            known: HashMap::new(),
            done: HashSet::new(),
            config: Arc::new(config),
        })
    }

    /// A sink that ran before the upgrade keeps the physical forms, also in its next index.
    fn has_logical_types(&self) -> bool {
        self.config.has_logical_types.unwrap_or_else(|| !self.errors.is_upgraded())
    }

    /// Creates the index of a record if it is missing, and maps its schema if it has no mappings.
    async fn prepare(&mut self, index: &str, record: &SinkRecord) -> Result<(), Failed> {
        if self.known.contains_key(index) {
            return Ok(());
        }
        let config = Arc::clone(&self.config);
        let topic = &record.record.topic;
        let ignores =
            config.ignore_schemas || config.schemaless.iter().any(|known| **known == **topic);
        let schema = record.record.value.schema.as_ref().filter(|_| !ignores);
        let rewrite =
            schema.filter(|_| self.has_logical_types()).map(|it| Rewrite::new(it, &Json::Null));
        let schema = rewrite.as_ref().map(|it| &it.to).or(schema);
        let types = schema.and_then(|schema| mapping(schema, config.compact_maps));
        let mut indices = self.server.indices(index).await?;
        if indices.is_empty() {
            self.create(index).await?;
            // A template may have given it mappings.
            if record.record.value.schema.is_some() {
                indices = self.server.indices(index).await?;
            }
        }
        let is_unmapped = indices.values().next().is_some_and(|it| {
            it["mappings"]["properties"].is_null() && it["mappings"]["dynamic_templates"].is_null()
        });
        if let Some(types) = types.filter(|_| is_unmapped) {
            let path = format!("/{}/_mapping", encode(index, b""));
            self.server.call(Method::PUT, path, Some(types.to_string().into())).await?;
        }
        self.remember(index, &indices, config.is_keyed(topic)).map_err(Failed::Reported)
    }

    /// Takes the indices that a name stands for. It fails if keyed documents would be in several.
    fn remember(
        &mut self,
        name: &str,
        indices: &Map<String, Json>,
        is_keyed: bool,
    ) -> Result<(), Error> {
        if is_keyed && indices.len() > 1 {
            let cause = format!("alias {name} {ROLLED_OVER}");
            self.errors.distort(Distortion::Rollover, name, &cause)?;
        }
        // The names of rolled-over indices ascend. A setting that is given holds for every field.
        let newest = indices.values().next_back();
        let deciding = newest.filter(|_| self.config.has_logical_types.is_none());
        let index = Index {
            mappings: deciding.map_or(Json::Null, |it| it["mappings"].clone()),
            rewrites: SchemaMap::default(),
            may_roll_over: is_keyed && indices.len() == 1 && !indices.contains_key(name),
        };
        self.known.insert(name.to_owned(), index);
        Ok(())
    }

    /// Sends no mappings, since those would override an index template's.
    async fn create(&mut self, index: &str) -> Result<(), RemoteError> {
        if self.config.is_external {
            return Err(RemoteError::Fatal(format!("{index} does not exist; create it")));
        }
        let prefix = if self.config.stream.is_some() { "/_data_stream" } else { "" };
        let path = format!("{prefix}/{}", encode(index, b""));
        match self.server.call(Method::PUT, path, None).await {
            // Another task was faster.
            Err(RemoteError::Fatal(text)) if text.contains("already_exists") => Ok(()),
            created => created.map(drop),
        }
    }

    /// Notes that a record needs nothing more.
    fn finish(&mut self, record: &SinkRecord) {
        self.done.insert((record.origin.clone(), record.offset));
    }

    /// The index and the ID of a record's document.
    fn document_id(&self, record: &SinkRecord) -> Option<(String, String)> {
        Some((self.config.index(&record.record.topic), document::id(&record.record.key).ok()?))
    }

    /// Returns the version that has rejected a record, unless the record has to yield to it.
    fn overridable(&self, record: &SinkRecord, reason: &str) -> Option<i64> {
        let now = self.env.clock().wall_ms();
        let stored = version::stored(reason).filter(|_| self.config.overrides_versions())?;
        (!version::is_of_other_partition(stored, record, now)).then_some(stored)
    }

    /// Unlike a version conflict, this leaves the index without the record's data.
    async fn reject(
        &mut self,
        record: &SinkRecord,
        handling: Handling,
        reason: String,
    ) -> Result<(), Failed> {
        if !matches!(handling, Handling::Report) {
            self.errors.dropped(&reason);
        }
        self.refuse(record, handling, reason).await
    }

    async fn refuse(
        &mut self,
        record: &SinkRecord,
        handling: Handling,
        reason: String,
    ) -> Result<(), Failed> {
        let TopicPartition { topic, partition, .. } = &record.origin;
        match handling {
            Handling::Ignore => {}
            Handling::Warn => {
                let offset = record.offset;
                tracing::warn!(%topic, partition, offset, "skipping rejected document: {reason}");
            }
            Handling::Report => {
                self.errors.report(record, Refused(reason)).await.map_err(Failed::Reported)?;
            }
        }
        self.finish(record);
        Ok(())
    }

    /// Returns the lines for a record; none if it is ignored or rejected.
    async fn lines(
        &mut self,
        record: &SinkRecord,
        overridden: Option<i64>,
    ) -> Result<Vec<u8>, Failed> {
        let config = Arc::clone(&self.config);
        let index = config.index(&record.record.topic);
        let value = &record.record.value;
        let is_default_delete = value.value.is_null()
            && config.nulls.is_none()
            && config.is_keyed(&record.record.topic);
        if is_default_delete && self.errors.is_upgraded() {
            return Err(Failed::Reported(Error::undecided_delete(
                "behavior.on.null.values=delete",
                "behavior.on.null.values=ignore",
            )));
        }
        let mut rewrite = None;
        let is_object = matches!(value.value, Value::Struct(_) | Value::Map(_));
        if let Some(schema) =
            value.schema.as_ref().filter(|_| is_object && self.has_logical_types())
        {
            self.prepare(&index, record).await?;
            rewrite = self.known.get_mut(&index).map(|Index { mappings, rewrites, .. }| {
                rewrites.get_or_insert(schema, || Rewrite::new(schema, mappings)).clone()
            });
        }
        let to = Destination { index: &index, rewrite, overridden };
        let mut lines = Vec::new();
        match document::append(&mut lines, &config, &to, record, &mut self.writer) {
            Ok(true) => self.prepare(&index, record).await?,
            Ok(false) => {}
            Err(Refused(reason)) => self.reject(record, config.invalid, reason).await?,
        }
        Ok(lines)
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<(), Failed> {
        self.known.retain(|_, index| !index.may_roll_over);
        let mut bulk = Bulk::default();
        for record in records {
            if self.done.contains(&(record.origin.clone(), record.offset)) {
                continue;
            }
            let lines = self.lines(record, None).await?;
            if lines.is_empty() {
                continue;
            }
            let is_full = bulk.records.len() >= self.config.batch_records
                || bulk.bytes.saturating_add(lines.len()) > self.config.batch_bytes;
            if is_full && !bulk.records.is_empty() {
                self.send(std::mem::take(&mut bulk)).await?;
            }
            bulk.bytes += lines.len();
            bulk.records.push(record);
            bulk.lines.push(lines);
        }
        if bulk.records.is_empty() { Ok(()) } else { self.send(bulk).await }
    }

    /// Sends a bulk request. One that is refused as a whole, as for its size, is halved until it is
    /// taken or has a single document.
    async fn send(&mut self, bulk: Bulk<'_>) -> Result<(), Failed> {
        let mut waiting = vec![(0, bulk.records.len())];
        while let Some((from, to)) = waiting.pop() {
            let body = Bytes::from(bulk.lines[from..to].concat());
            let outcomes = match self.server.bulk(body).await {
                Err(RemoteError::Rejected(reason)) if to - from == 1 => {
                    vec![Outcome::Malformed(reason)]
                }
                Err(RemoteError::Rejected(_)) => {
                    let middle = from + (to - from) / 2;
                    waiting.extend([(middle, to), (from, middle)]);
                    continue;
                }
                outcomes => outcomes?,
            };
            let overrides = self.settle(&bulk.records[from..to], outcomes).await?;
            if !overrides.is_empty() {
                Box::pin(self.send_overrides(overrides)).await?;
            }
        }
        Ok(())
    }

    /// Repeats writes with the versions that have rejected them, before any later request.
    async fn send_overrides(&mut self, overrides: Vec<Override<'_>>) -> Result<(), Failed> {
        let mut body = Vec::new();
        for Override { record, version } in &overrides {
            body.extend(self.lines(record, Some(*version)).await?);
        }
        let outcomes = self.server.bulk(body.into()).await?;
        let records: Vec<&SinkRecord> = overrides.iter().map(|it| it.record).collect();
        if self.settle(&records, outcomes).await?.is_empty() {
            return Ok(());
        }
        let reason = "another client has changed a document between two requests".to_owned();
        Err(RemoteError::Retriable(reason).into())
    }

    /// Acts on the outcome of each document of a request. Returns the writes that are to be repeated.
    async fn settle<'a>(
        &mut self,
        records: &[&'a SinkRecord],
        outcomes: Vec<Outcome>,
    ) -> Result<Vec<Override<'a>>, Failed> {
        if outcomes.len() != records.len() {
            let (items, documents) = (outcomes.len(), records.len());
            let reason = format!("the bulk response has {items} items for {documents} documents");
            return Err(RemoteError::Fatal(reason).into());
        }
        let mut later = None;
        // Only the last record of a document may override its version.
        let mut overrides: BTreeMap<_, Override<'a>> = BTreeMap::new();
        for (record, outcome) in records.iter().copied().zip(outcomes) {
            let version = match &outcome {
                Outcome::Conflict(reason) => self.overridable(record, reason),
                _ => None,
            };
            if version.is_some() || (outcome == Outcome::Done && !overrides.is_empty()) {
                let id = self.document_id(record);
                let superseded = match version {
                    Some(version) => overrides.insert(id, Override { record, version }),
                    None => overrides.remove(&id),
                };
                superseded.into_iter().for_each(|it| self.finish(it.record));
            }
            match outcome {
                // A record that is retried could undo later ones, unless they are repeated after it: an update
                // has no version, and a conflict may be overridden.
                Outcome::Done
                    if later.is_some()
                        && (self.config.upsert || self.config.overrides_versions()) => {}
                Outcome::Done => self.finish(record),
                Outcome::Later(reason) => later = Some(reason),
                Outcome::Conflict(_) if version.is_some() => {}
                Outcome::Conflict(reason) => {
                    self.refuse(record, self.config.conflicts, reason).await?
                }
                Outcome::Malformed(reason) => {
                    self.reject(record, self.config.malformed, reason).await?
                }
                Outcome::InFailureStore(reason) => {
                    self.reject(record, Handling::Warn, reason).await?
                }
                Outcome::Fatal(reason) => return Err(RemoteError::Fatal(reason).into()),
            }
        }
        match later {
            Some(reason) => Err(RemoteError::Retriable(reason).into()),
            None => Ok(overrides.into_values().collect()),
        }
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, topic: &str) -> Placeholders {
        match self.config.ids_of(topic) {
            Ids::Key if self.config.stream.is_some() => Placeholders::Forward,
            Ids::Key if self.config.upsert => Placeholders::KeepColumnOfRow,
            Ids::Key => Placeholders::Overwrite,
            Ids::Place | Ids::None => Placeholders::Forward,
        }
    }

    fn offset_use(&self, topic: &str) -> OffsetUse {
        if self.config.ids_of(topic) == Ids::Place { OffsetUse::Identity } else { OffsetUse::None }
    }

    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        // A batch that was retried meanwhile may have had records of them, which are now read again.
        self.close(&partitions.keys().cloned().collect::<Vec<_>>()).await;
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        self.retries.wait().await;
        match self.write(records).await {
            Ok(()) => {
                self.retries.reset();
                self.done.clear();
                Ok(())
            }
            Err(Failed::Reported(error)) => Err(error),
            Err(Failed::Remote(RemoteError::Retriable(reason))) => {
                // Somebody may have deleted an index meanwhile.
                self.known.clear();
                Err(self.retries.failed(reason))
            }
            Err(Failed::Remote(other)) => Err(Error::Failed(other.to_string())),
        }
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        Ok(read.clone())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        self.done.retain(|(partition, _)| !partitions.contains(partition));
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
