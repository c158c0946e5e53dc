//! A task: bulk writes.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use async_trait::async_trait;
use bson::{DateTime, Document, doc};
use connector::{Error, Errors, Refused, SinkRecord, SinkTask, TopicPartition};
use env::Env;

use crate::model::{Generators, Model, model};
use crate::server::Server;
use crate::settings::Configs;
use crate::wire::{Sequence, whole};

/// A command has about as many bytes at most.
const COMMAND_BYTES_MAX: usize = 32 << 20;

pub(crate) struct Task {
    env: Env,
    configs: Configs,
    errors: Arc<dyn Errors>,
    server: Option<Server>,
    /// Records of the current batch that were reported, so that they are not when it is repeated.
    reported: HashSet<(TopicPartition, i64)>,
}

/// Which command writes a document, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Insert,
    Update,
    Delete,
}

/// A write on its way.
struct Entry {
    verb: Operation,
    database: String,
    collection: String,
    bytes: Vec<u8>,
    /// The record's place in the batch.
    record: usize,
    most: usize,
}

impl Entry {
    fn goes_with(&self, other: &Entry) -> bool {
        (self.verb, &self.database, &self.collection)
            == (other.verb, &other.database, &other.collection)
    }
}

impl Task {
    pub(crate) fn new(env: Env, configs: Configs, errors: Arc<dyn Errors>) -> Self {
        Task { env, configs, errors, server: None, reported: HashSet::new() }
    }

    async fn report(&mut self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let place = (record.origin.clone(), record.offset);
        if !self.reported.contains(&place) {
            self.errors.report(record, reason).await?;
            self.reported.insert(place);
        }
        Ok(())
    }

    fn entry(&self, record: &SinkRecord, at: usize) -> Result<Option<Entry>, Refused> {
        let config = self.configs.of(&record.record.topic);
        let chance = Generators {
            now: DateTime::from_millis(self.env.clock().wall_ms()),
            uuid: self.env.random().uuid(),
        };
        let Some(model) = model(config, record, &chance)? else { return Ok(None) };
        let (verb, document) = match model {
            Model::Insert(document) => (Operation::Insert, document),
            Model::Update { filter, update } => {
                (Operation::Update, doc! { "q": filter, "u": update, "upsert": true })
            }
            Model::Delete(filter) => (Operation::Delete, doc! { "q": filter, "limit": 1 }),
        };
        let bytes = document.to_vec().map_err(|error| Refused(error.to_string()))?;
        let collection = config.collection.as_deref().unwrap_or(&record.record.topic).to_owned();
        let (database, most) = (config.database.clone(), config.batch);
        Ok(Some(Entry { verb, database, collection, bytes, record: at, most }))
    }

    /// Writes entries in their order. What the server refuses is reported, and the rest goes on.
    async fn write(&mut self, records: &[SinkRecord], entries: &[Entry]) -> Result<(), Error> {
        for run in entries.chunk_by(Entry::goes_with) {
            let mut rest = run;
            let mut most = usize::MAX;
            while let Some(first) = rest.first() {
                let mut bytes = 0;
                let fits = |entry: &&Entry| {
                    bytes += entry.bytes.len();
                    bytes <= COMMAND_BYTES_MAX
                };
                let count = rest.iter().take(first.most.min(most)).take_while(fits).count().max(1);
                let (written, refused) = self.command(&rest[..count]).await?;
                // Together they are too much.
                if written == 0 && refused.is_none() {
                    most = count / 2;
                }
                rest = &rest[written..];
                if let (Some(reason), [first, later @ ..]) = (refused, rest) {
                    self.report(&records[first.record], Refused(reason)).await?;
                    rest = later;
                }
            }
        }
        Ok(())
    }

    /// Sends one command. Returns how many entries were written, and why the next one was not if it
    /// alone is to blame.
    async fn command(&mut self, entries: &[Entry]) -> Result<(usize, Option<String>), Error> {
        let Some(first) = entries.first() else { return Ok((0, None)) };
        let (command, name) = match first.verb {
            Operation::Insert => ("insert", "documents"),
            Operation::Update => ("update", "updates"),
            Operation::Delete => ("delete", "deletes"),
        };
        let mut document = Document::new();
        document.insert(command, first.collection.as_str());
        document.insert("ordered", true);
        document.insert("$db", first.database.as_str());
        let documents: Vec<u8> =
            entries.iter().flat_map(|entry| entry.bytes.iter().copied()).collect();
        let sequence = Sequence { name, documents: &documents };
        let mut server = match self.server.take() {
            Some(server) => server,
            None => Server::connect(&self.env, &self.configs.address).await?,
        };
        let response = server.run(document, Some(sequence)).await?;
        self.server = Some(server);
        let response = match response {
            Ok(response) => response,
            // The command as a whole is refused, such as one for a document that is too large.
            Err(command_error) if entries.len() == 1 => return Ok((0, Some(command_error.text))),
            Err(_) => return Ok((0, None)),
        };
        let errors = response.get_array("writeErrors").map_or(&[][..], Vec::as_slice);
        let Some(error) = errors.first().and_then(|error| error.as_document()) else {
            return Ok((entries.len(), None));
        };
        let at = whole(error, "index").and_then(|at| usize::try_from(at).ok()).unwrap_or(0);
        let text = error.get_str("errmsg").unwrap_or("the document was rejected");
        Ok((at.min(entries.len() - 1), Some(format!("MongoDB error: {text}"))))
    }
}

#[async_trait]
impl SinkTask for Task {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let mut entries = Vec::with_capacity(records.len());
        for (at, record) in records.iter().enumerate() {
            match self.entry(record, at) {
                Ok(entry) => entries.extend(entry),
                Err(reason) => self.report(record, reason).await?,
            }
        }
        self.write(records, &entries).await?;
        self.reported.clear();
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        // Whatever was put is written.
        Ok(read.clone())
    }
}
