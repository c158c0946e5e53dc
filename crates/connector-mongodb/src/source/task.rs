//! A task of the source: makes records of changes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bson::Document;
use connector::{
    Data, Error, JsonObject, Kind, Record, Schema, SourceOffsets, SourceRecord, SourceTask, Value,
};
use env::{Env, Instant};

use super::json::{Style, read};
use super::settings::{Output, SourceConfig};
use super::stream::{Batch, Batches, Stop, start};

pub(super) struct Task {
    env: Env,
    config: SourceConfig,
    partition: Arc<JsonObject>,
    /// The token of the last change that was returned.
    after: Option<Document>,
    batches: Option<Batches>,
    heartbeat_at: Instant,
    text: Arc<Schema>,
    bytes: Arc<Schema>,
}

impl Task {
    pub(super) fn new(env: &Env, config: SourceConfig, offsets: &SourceOffsets) -> Self {
        let partition = JsonObject::from_iter([("ns".to_owned(), config.partition.clone().into())]);
        // A copy that was not finished begins anew.
        let offset = offsets.get(&partition).filter(|offset| !offset.contains_key("copy"));
        let after = offset.and_then(|offset| read(offset.get("_id")?.as_str()?));
        Task {
            env: env.clone(),
            partition: Arc::new(partition),
            after,
            batches: None,
            heartbeat_at: env.now() + Duration::from_millis(config.heartbeat_ms.unsigned_abs()),
            text: Arc::new(Schema::new(Kind::String)),
            bytes: Arc::new(Schema::new(Kind::Bytes)),
            config,
        }
    }

    fn data(&self, output: Output, document: &Document) -> Result<Data, Error> {
        match output {
            Output::Json => {
                let text = self.config.style.document(document);
                Ok(Data::new(Arc::clone(&self.text), Value::text(text)))
            }
            Output::Bson => {
                let bytes = document.to_vec().map_err(|error| Error::Failed(error.to_string()))?;
                Ok(Data::new(Arc::clone(&self.bytes), Value::Bytes(bytes.into())))
            }
        }
    }

    /// Returns the record for a change, if there is one.
    fn record(&self, change: &Document, is_copy: bool) -> Result<Option<SourceRecord>, Error> {
        let token = change.get_document("_id").cloned().unwrap_or_default();
        let mut offset = JsonObject::new();
        offset.insert("_id".to_owned(), Style::Default.document(&token).into());
        if is_copy {
            offset.insert("copy".to_owned(), "true".into());
        }
        let place = change.get_document("ns").ok();
        let part =
            |name: &str| place.and_then(|place| place.get_str(name).ok()).unwrap_or_default();
        let topic = self.config.topics.of(part("db"), part("coll"));
        if topic.is_empty() {
            return Ok(None);
        }
        let document = change.get_document("fullDocument").ok();
        let value = match (self.config.only_document, document) {
            (false, _) => self.data(self.config.value, change)?,
            (true, Some(document)) => self.data(self.config.value, document)?,
            (true, None) if self.config.has_tombstones => Data::NULL,
            (true, None) => return Ok(None),
        };
        let key = change.get_document("documentKey").ok().filter(|_| self.config.key_from_document);
        let of_change = bson::doc! { "_id": token };
        let key = self.data(self.config.key, key.unwrap_or(&of_change))?;
        let happened_at =
            change.get_timestamp("clusterTime").ok().map(|at| i64::from(at.time) * 1_000);
        Ok(Some(self.source_record(topic.into(), (key, value), offset, happened_at)))
    }

    fn source_record(
        &self,
        topic: Arc<str>,
        (key, value): (Data, Data),
        offset: JsonObject,
        happened_at: Option<i64>,
    ) -> SourceRecord {
        let (headers, timestamp) = (Vec::new(), None);
        SourceRecord {
            record: Record { topic, partition: None, key, value, headers, timestamp },
            source_partition: Arc::clone(&self.partition),
            source_offset: Arc::new(offset),
            happened_at,
        }
    }

    /// Returns the records for the first documents that are there, if the plan begins with a copy.
    pub(super) async fn first_documents(&self) -> Result<Vec<Record>, Error> {
        match start(&self.env, &self.config, None).recv().await {
            Some(Ok(Batch::Copied(documents))) => {
                let records = documents.iter().map(|document| self.record(document, true));
                records.filter_map(Result::transpose).map(|it| Ok(it?.record)).collect()
            }
            Some(Err(stop)) => Err(stop.into()),
            _ => Ok(Vec::new()),
        }
    }

    /// A record that only says how far the stream is.
    fn heartbeat(&mut self, token: Option<Document>) -> Option<SourceRecord> {
        if self.config.heartbeat_ms == 0 || self.env.now() < self.heartbeat_at {
            return None;
        }
        let token = token.filter(|token| self.after.as_ref() != Some(token))?;
        self.heartbeat_at =
            self.env.now() + Duration::from_millis(self.config.heartbeat_ms.unsigned_abs());
        let text = Style::Default.document(&token);
        let offset = JsonObject::from_iter([
            ("_id".to_owned(), text.clone().into()),
            ("HEARTBEAT".to_owned(), "true".into()),
        ]);
        self.after = Some(token);
        let key = Data::new(Arc::clone(&self.text), Value::text(text));
        let topic = Arc::clone(&self.config.heartbeat_topic);
        Some(self.source_record(topic, (key, Data::NULL), offset, None))
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        loop {
            let batches = self
                .batches
                .get_or_insert_with(|| start(&self.env, &self.config, self.after.clone()));
            let ended = || Err(Stop::Retriable("the change stream ended".to_owned()));
            let batch = match batches.recv().await.unwrap_or_else(ended) {
                Ok(batch) => batch,
                Err(stop) => {
                    self.batches = None;
                    return Err(stop.into());
                }
            };
            let (changes, is_copy) = match batch {
                Batch::Copied(changes) => (changes, true),
                Batch::Changes(changes) => (changes, false),
                Batch::Idle(token) => match self.heartbeat(token) {
                    Some(record) => return Ok(vec![record]),
                    None => continue,
                },
            };
            let records = changes.iter().map(|change| self.record(change, is_copy));
            let records: Vec<SourceRecord> =
                records.filter_map(Result::transpose).collect::<Result<_, _>>()?;
            if let Some(last) = changes.last().filter(|_| !is_copy) {
                self.after = last.get_document("_id").ok().cloned();
            }
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    async fn stop(&mut self) {
        self.batches = None;
    }
}
