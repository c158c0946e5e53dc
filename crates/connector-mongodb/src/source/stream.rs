//! Reads changes from the server, on a task of its own: an answer must not be given up halfway.

use std::collections::VecDeque;

use bson::{Bson, Document, doc};
use connector::Error;
use connector_io::Error as RemoteError;
use env::Env;
use tokio::sync::mpsc;

use super::settings::{SourceConfig, StartPosition};
use crate::server::Server;
use crate::wire::{CommandError, whole};

/// Batches that wait to be taken; beyond that the server is not asked for more.
const BATCHES_MAX: usize = 2;

/// What came from the server.
pub(crate) enum Batch {
    /// Documents that were there before, as if they were inserted.
    Copied(Vec<Document>),
    Changes(Vec<Document>),
    /// Nothing has changed. The token says where the stream stands.
    Idle(Option<Document>),
}

/// Why there is no more.
#[derive(Clone, Debug)]
pub(crate) enum Stop {
    Retriable(String),
    Fatal(String),
}

impl From<RemoteError> for Stop {
    fn from(error: RemoteError) -> Self {
        match error {
            RemoteError::Retriable(reason) => Stop::Retriable(reason),
            other => Stop::Fatal(other.to_string()),
        }
    }
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Retriable(reason) => Error::Retry(reason),
            Stop::Fatal(reason) => Error::Failed(reason),
        }
    }
}

pub(crate) type Batches = mpsc::Receiver<Result<Batch, Stop>>;

/// Starts to read after a token, or where the settings say.
pub(crate) fn start(env: &Env, config: &SourceConfig, after: Option<Document>) -> Batches {
    let (sender, batches) = mpsc::channel(BATCHES_MAX);
    let (own, config) = (env.clone(), config.clone());
    drop(env.spawn("mongodb changes", async move {
        let mut reader = match Server::connect(&own, &config.address).await {
            Ok(server) => Reader { server, config, sender },
            Err(error) => return drop(sender.send(Err(error.into())).await),
        };
        if let Err(stop) = reader.read(after).await {
            // Who asked may have gone.
            _ = reader.sender.send(Err(stop)).await;
        }
    }));
    batches
}

struct Reader {
    server: Server,
    config: SourceConfig,
    sender: mpsc::Sender<Result<Batch, Stop>>,
}

/// Documents of a cursor, and how to get the next ones.
struct Cursor {
    id: i64,
    database: String,
    collection: String,
    documents: Vec<Document>,
    token: Option<Document>,
}

impl Reader {
    async fn read(&mut self, after: Option<Document>) -> Result<(), Stop> {
        let mut cursor = match (after, self.config.begin) {
            (None, StartPosition::Copy) => {
                // Changes while documents are copied come after them.
                let mut first = self.watch(None).await?;
                self.copy().await?;
                match first.token.take() {
                    // A cursor that waited all the while may have gone.
                    Some(token) => {
                        let mut next = self.watch(Some(token)).await?;
                        first.documents.append(&mut next.documents);
                        Cursor { documents: first.documents, ..next }
                    }
                    None => first,
                }
            }
            (after, _) => self.watch(after).await?,
        };
        loop {
            let batch = match std::mem::take(&mut cursor.documents) {
                documents if documents.is_empty() => Batch::Idle(cursor.token.take()),
                documents => Batch::Changes(documents),
            };
            if !self.send(batch).await {
                return Ok(());
            }
            if cursor.id == 0 {
                return Err(Stop::Retriable("the server closed the change stream".to_owned()));
            }
            cursor = self.more(&cursor, Some(self.config.wait_ms)).await?;
        }
    }

    /// Returns false if nobody takes batches any more.
    async fn send(&self, batch: Batch) -> bool {
        self.sender.send(Ok(batch)).await.is_ok()
    }

    async fn request(&mut self, command: Document) -> Result<Document, Stop> {
        self.server.run(command, None).await?.map_err(|command_error| refused(&command_error))
    }

    /// Opens the stream of changes.
    async fn watch(&mut self, after: Option<Document>) -> Result<Cursor, Stop> {
        let config = &self.config;
        let mut stage = Document::new();
        if let Some(mode) = &config.full_document {
            stage.insert("fullDocument", mode);
        }
        if let Some(mode) = &config.before_change {
            stage.insert("fullDocumentBeforeChange", mode);
        }
        match (after, config.begin) {
            (Some(token), _) => _ = stage.insert("startAfter", token),
            (None, StartPosition::At(at)) => _ = stage.insert("startAtOperationTime", at),
            (None, _) => {}
        }
        if config.database.is_none() {
            stage.insert("allChangesForCluster", true);
        }
        let mut pipeline = vec![Bson::from(doc! { "$changeStream": stage })];
        pipeline.extend(config.pipeline.iter().cloned());
        let collection = config.collection.as_ref().map_or(Bson::Int32(1), Bson::from);
        let database = config.database.clone().unwrap_or_else(|| "admin".to_owned());
        self.aggregate(&database, collection, pipeline).await
    }

    async fn aggregate(
        &mut self,
        database: &str,
        collection: Bson,
        pipeline: Vec<Bson>,
    ) -> Result<Cursor, Stop> {
        let command = doc! {
            "aggregate": collection,
            "pipeline": pipeline,
            "cursor": { "batchSize": self.config.batch },
            "$db": database,
        };
        let response = self.request(command).await?;
        cursor(&response, "firstBatch")
    }

    async fn more(&mut self, cursor: &Cursor, wait_ms: Option<i64>) -> Result<Cursor, Stop> {
        let mut command = doc! {
            "getMore": cursor.id,
            "collection": &cursor.collection,
            "batchSize": self.config.batch,
            "$db": &cursor.database,
        };
        if let Some(wait_ms) = wait_ms {
            command.insert("maxTimeMS", wait_ms);
        }
        let response = self.request(command).await?;
        self::cursor(&response, "nextBatch")
    }

    /// Reads all documents that are there.
    async fn copy(&mut self) -> Result<(), Stop> {
        let mut places = self.places().await?;
        while let Some((database, collection)) = places.pop_front() {
            let mut pipeline = self.config.copy_pipeline.clone();
            pipeline.push(Bson::from(doc! { "$replaceRoot": { "newRoot": {
                "_id": { "_id": "$_id", "copyingData": true },
                "operationType": "insert",
                "documentKey": { "_id": "$_id" },
                "fullDocument": "$$ROOT",
                "ns": { "db": { "$literal": &database }, "coll": { "$literal": &collection } },
            } } }));
            pipeline.extend(self.config.pipeline.iter().cloned());
            let mut cursor = self.aggregate(&database, Bson::from(&collection), pipeline).await?;
            loop {
                let documents = std::mem::take(&mut cursor.documents);
                if !documents.is_empty() && !self.send(Batch::Copied(documents)).await {
                    return Ok(());
                }
                if cursor.id == 0 {
                    break;
                }
                cursor = self.more(&cursor, None).await?;
            }
        }
        Ok(())
    }

    /// The collections to copy.
    async fn places(&mut self) -> Result<VecDeque<(String, String)>, Stop> {
        let databases = match &self.config.database {
            Some(database) => vec![database.clone()],
            None => {
                let command = doc! { "listDatabases": 1, "nameOnly": true, "$db": "admin" };
                let response = self.request(command).await?;
                let own = ["admin", "config", "local"];
                let names = names(response.get_array("databases").map_or(&[][..], Vec::as_slice));
                names.into_iter().filter(|name| !own.contains(&name.as_str())).collect()
            }
        };
        let mut places = VecDeque::new();
        for database in databases {
            let collections = match &self.config.collection {
                Some(collection) => vec![collection.clone()],
                None => {
                    let command = doc! { "listCollections": 1, "nameOnly": true, "$db": &database };
                    let found = cursor(&self.request(command).await?, "firstBatch")?;
                    let documents: Vec<Bson> =
                        found.documents.into_iter().map(Bson::from).collect();
                    names(&documents)
                }
            };
            let own = collections.into_iter().filter(|name| !name.starts_with("system."));
            places.extend(own.map(|name| (database.clone(), name)));
        }
        if let Some(pattern) = &mut self.config.copy_only {
            places.retain(|(database, collection)| {
                pattern.find(&format!("{database}.{collection}")) != Ok(false)
            });
        }
        Ok(places)
    }
}

fn names(documents: &[Bson]) -> Vec<String> {
    let name = |document: &Bson| Some(document.as_document()?.get_str("name").ok()?.to_owned());
    documents.iter().filter_map(name).collect()
}

fn cursor(response: &Document, batch: &str) -> Result<Cursor, Stop> {
    let wrong = |_| Stop::Fatal("MongoDB's response has no cursor".to_owned());
    let cursor = response.get_document("cursor").map_err(wrong)?;
    let place = cursor.get_str("ns").unwrap_or_default();
    let (database, collection) = place.split_once('.').unwrap_or((place, ""));
    let documents = cursor.get_array(batch).map_err(wrong)?.iter();
    Ok(Cursor {
        id: whole(cursor, "id").unwrap_or_default(),
        database: database.to_owned(),
        collection: collection.to_owned(),
        documents: documents.filter_map(|document| document.as_document().cloned()).collect(),
        token: cursor.get_document("postBatchResumeToken").ok().cloned(),
    })
}

/// What a refusal means for the one who runs the connector.
fn refused(command_error: &CommandError) -> Stop {
    let text = format!("MongoDB error: {}", command_error.text);
    match command_error.code {
        // The token is no longer good: changes are lost, and only a person may accept that.
        260 | 280 | 286 => Stop::Fatal(format!(
            "{text}. Changes since the last offset are lost; set a new offset.partition.name to \
             restart without the offset"
        )),
        // The cursor has gone.
        43 | 237 => Stop::Retriable(text),
        40_573 | 40_324 => Stop::Fatal(format!("{text}. Change streams require a replica set")),
        _ => Stop::Fatal(text),
    }
}
