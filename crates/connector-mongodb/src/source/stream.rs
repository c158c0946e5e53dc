//! Reads changes from the server, on a task of its own: an answer must not be given up halfway.

use std::collections::VecDeque;

use bson::{Bson, Document, doc};
use connector::Error;
use env::Env;
use tokio::sync::mpsc;

use super::settings::{Begin, SourcePlan};
use crate::server::{Server, Trouble};
use crate::wire::{Refusal, whole};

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
    Away(String),
    Hopeless(String),
}

impl From<Trouble> for Stop {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Away(reason) => Stop::Away(reason),
            Trouble::Tls(reason) | Trouble::Hopeless(reason) => Stop::Hopeless(reason),
        }
    }
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Away(reason) => Error::Retry(reason),
            Stop::Hopeless(reason) => Error::Failed(reason),
        }
    }
}

pub(crate) type Batches = mpsc::Receiver<Result<Batch, Stop>>;

/// Starts to read after a token, or where the settings say.
pub(crate) fn start(env: &Env, plan: &SourcePlan, after: Option<Document>) -> Batches {
    let (sender, batches) = mpsc::channel(BATCHES_MAX);
    let (own, plan) = (env.clone(), plan.clone());
    drop(env.spawn("mongodb changes", async move {
        let mut reader = match Server::connect(&own, &plan.address).await {
            Ok(server) => Reader { server, plan, sender },
            Err(trouble) => return drop(sender.send(Err(trouble.into())).await),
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
    plan: SourcePlan,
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
        let mut cursor = match (after, self.plan.begin) {
            (None, Begin::Copy) => {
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
                return Err(Stop::Away("the server has ended the stream of changes".to_owned()));
            }
            cursor = self.more(&cursor, Some(self.plan.wait_ms)).await?;
        }
    }

    /// Returns false if nobody takes batches any more.
    async fn send(&self, batch: Batch) -> bool {
        self.sender.send(Ok(batch)).await.is_ok()
    }

    async fn ask(&mut self, command: Document) -> Result<Document, Stop> {
        self.server.run(command, None).await?.map_err(|refusal| refused(&refusal))
    }

    /// Opens the stream of changes.
    async fn watch(&mut self, after: Option<Document>) -> Result<Cursor, Stop> {
        let plan = &self.plan;
        let mut stage = Document::new();
        if let Some(mode) = &plan.full_document {
            stage.insert("fullDocument", mode);
        }
        if let Some(mode) = &plan.before_change {
            stage.insert("fullDocumentBeforeChange", mode);
        }
        match (after, plan.begin) {
            (Some(token), _) => _ = stage.insert("startAfter", token),
            (None, Begin::At(at)) => _ = stage.insert("startAtOperationTime", at),
            (None, _) => {}
        }
        if plan.database.is_none() {
            stage.insert("allChangesForCluster", true);
        }
        let mut pipeline = vec![Bson::from(doc! { "$changeStream": stage })];
        pipeline.extend(plan.pipeline.iter().cloned());
        let collection = plan.collection.as_ref().map_or(Bson::Int32(1), Bson::from);
        let database = plan.database.clone().unwrap_or_else(|| "admin".to_owned());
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
            "cursor": { "batchSize": self.plan.batch },
            "$db": database,
        };
        let answer = self.ask(command).await?;
        cursor(&answer, "firstBatch")
    }

    async fn more(&mut self, cursor: &Cursor, wait_ms: Option<i64>) -> Result<Cursor, Stop> {
        let mut command = doc! {
            "getMore": cursor.id,
            "collection": &cursor.collection,
            "batchSize": self.plan.batch,
            "$db": &cursor.database,
        };
        if let Some(wait_ms) = wait_ms {
            command.insert("maxTimeMS", wait_ms);
        }
        let answer = self.ask(command).await?;
        self::cursor(&answer, "nextBatch")
    }

    /// Reads all documents that are there.
    async fn copy(&mut self) -> Result<(), Stop> {
        let mut places = self.places().await?;
        while let Some((database, collection)) = places.pop_front() {
            let mut pipeline = self.plan.copy_pipeline.clone();
            pipeline.push(Bson::from(doc! { "$replaceRoot": { "newRoot": {
                "_id": { "_id": "$_id", "copyingData": true },
                "operationType": "insert",
                "documentKey": { "_id": "$_id" },
                "fullDocument": "$$ROOT",
                "ns": { "db": { "$literal": &database }, "coll": { "$literal": &collection } },
            } } }));
            pipeline.extend(self.plan.pipeline.iter().cloned());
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
        let databases = match &self.plan.database {
            Some(database) => vec![database.clone()],
            None => {
                let command = doc! { "listDatabases": 1, "nameOnly": true, "$db": "admin" };
                let answer = self.ask(command).await?;
                let own = ["admin", "config", "local"];
                let names = names(answer.get_array("databases").map_or(&[][..], Vec::as_slice));
                names.into_iter().filter(|name| !own.contains(&name.as_str())).collect()
            }
        };
        let mut places = VecDeque::new();
        for database in databases {
            let collections = match &self.plan.collection {
                Some(collection) => vec![collection.clone()],
                None => {
                    let command = doc! { "listCollections": 1, "nameOnly": true, "$db": &database };
                    let found = cursor(&self.ask(command).await?, "firstBatch")?;
                    let documents: Vec<Bson> =
                        found.documents.into_iter().map(Bson::from).collect();
                    names(&documents)
                }
            };
            let own = collections.into_iter().filter(|name| !name.starts_with("system."));
            places.extend(own.map(|name| (database.clone(), name)));
        }
        if let Some(pattern) = &mut self.plan.copy_only {
            places.retain(|(database, collection)| {
                pattern.matches(&format!("{database}.{collection}"))
            });
        }
        Ok(places)
    }
}

fn names(documents: &[Bson]) -> Vec<String> {
    let name = |document: &Bson| Some(document.as_document()?.get_str("name").ok()?.to_owned());
    documents.iter().filter_map(name).collect()
}

fn cursor(answer: &Document, batch: &str) -> Result<Cursor, Stop> {
    let wrong = |_| Stop::Hopeless("MongoDB answers without a cursor".to_owned());
    let cursor = answer.get_document("cursor").map_err(wrong)?;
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
fn refused(refusal: &Refusal) -> Stop {
    let text = format!("MongoDB says: {}", refusal.text);
    match refusal.code {
        // The token is no longer good: changes are lost, and only a person may accept that.
        260 | 280 | 286 => Stop::Hopeless(format!(
            "{text}. Changes since the last offset are lost: with another offset.partition.name the \
             connector begins anew"
        )),
        // The cursor has gone.
        43 | 237 => Stop::Away(text),
        40_573 | 40_324 => Stop::Hopeless(format!("{text}. Streams of changes need a replica set")),
        _ => Stop::Hopeless(text),
    }
}
