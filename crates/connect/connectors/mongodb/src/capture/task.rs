//! The task of a source: turns batches into records, and keeps the position in the change stream.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{SourceRecord, SourceTask};
use env::{Env, Instant};
use tokio::sync::mpsc;

use super::reader::{self, Batch};
use super::{Existing, Format, Plan, Start};
use crate::connection::Connection;
use crate::error::Error;

/// Batches that wait to be polled; beyond that the server is not asked for more.
const BATCHES_MAX: usize = 2;
/// How often the position is stored while nothing is published, so that it stays in the oplog.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Task {
    env: Env,
    connection: Arc<Connection>,
    plan: Plan,
    meter: Arc<connector::CaptureMeter>,
    format: Box<dyn Format>,
    /// Where a new reader starts: after everything that was returned.
    start: Start,
    batches: Option<mpsc::Receiver<Result<Batch, Error>>>,
    checkpoint_due: Instant,
    heartbeat_due: Instant,
    wants_commit: bool,
}

impl Task {
    pub(crate) fn new(env: &Env, plan: Plan, format: Box<dyn Format>, start: Start) -> Self {
        Task {
            env: env.clone(),
            connection: Arc::new(Connection::new(env, plan.uri.clone())),
            plan,
            meter: Arc::default(),
            format,
            start,
            batches: None,
            checkpoint_due: env.now() + CHECKPOINT_INTERVAL,
            heartbeat_due: env.now(),
            wants_commit: false,
        }
    }

    async fn next_batch(&mut self) -> Result<Batch, Error> {
        let batches = self.batches.get_or_insert_with(|| {
            let (sender, batches) = mpsc::channel(BATCHES_MAX);
            let connection = Arc::clone(&self.connection);
            let run = reader::run(
                connection,
                self.plan.clone(),
                self.start.clone(),
                sender,
                Arc::clone(&self.meter),
            );
            drop(self.env.spawn("mongodb reader", run));
            batches
        });
        let ended = || Err(Error::Fatal("the change stream reader ended unexpectedly".to_owned()));
        batches.recv().await.unwrap_or_else(ended).inspect_err(|_| self.batches = None)
    }

    fn records(&mut self, batch: Batch) -> Result<Vec<SourceRecord>, Error> {
        let mut records = Vec::new();
        let (events, position) = match batch {
            Batch::Changes { events, position } => (events, position),
            Batch::Snapshot { namespace, documents, position, is_last } => {
                for (index, document) in documents.iter().enumerate() {
                    let is_last = is_last && index + 1 == documents.len();
                    let existing =
                        Existing { namespace: &namespace, document, position: &position, is_last };
                    records.extend(self.format.existing(&existing)?);
                }
                // The reader follows a snapshot with an empty batch of changes.
                self.start = Start::Snapshot(Some(position));
                return Ok(records);
            }
        };
        for event in &events {
            let first = records.len();
            self.format.change(event, &mut records)?;
            match records.get(first) {
                Some(record) => self.meter.changed(record.happened_at.unwrap_or(0)),
                None => self.meter.filtered(),
            }
        }
        let now = self.env.now();
        let is_first = !matches!(self.start, Start::After(_));
        if let Some(interval) = self.plan.heartbeat_interval.filter(|_| now >= self.heartbeat_due) {
            self.heartbeat_due = now + interval;
            records.push(self.format.heartbeat(&position)?);
        } else if records.is_empty() && (is_first || now >= self.checkpoint_due) {
            let offset = Arc::new(self.format.offset(&position)?);
            records.push(SourceRecord::checkpoint(self.format.partition(), offset));
        }
        if !records.is_empty() {
            self.checkpoint_due = now + CHECKPOINT_INTERVAL;
        }
        // Until the first position is stored, a restart would skip to the present.
        self.wants_commit = is_first;
        self.start = Start::After(position);
        Ok(records)
    }
}

#[async_trait]
impl SourceTask for Task {
    fn warnings(&self) -> Option<connector::Warnings> {
        Some(self.format.warnings())
    }

    fn meter(&self) -> Option<Arc<connector::CaptureMeter>> {
        Some(Arc::clone(&self.meter))
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, connector::Error> {
        self.wants_commit = false;
        loop {
            let records = match self.next_batch().await {
                Ok(batch) => self.records(batch)?,
                Err(error) if error.is_history_lost() && self.plan.snapshots_when_needed => {
                    self.start = Start::Snapshot(None);
                    return Err(connector::Error::Retry(format!("{error}. Taking a new snapshot")));
                }
                Err(error) if error.is_history_lost() => {
                    let hint = self.format.recovery_hint();
                    let reason = format!("{error}. Changes since the last offset are lost; {hint}");
                    return Err(connector::Error::Failed(reason));
                }
                Err(error) => return Err(error.into()),
            };
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    fn wants_commit(&self) -> bool {
        self.wants_commit
    }

    async fn stop(&mut self) {
        self.batches = None;
    }
}

#[cfg(test)]
mod tests {
    use bson::{RawDocumentBuf, rawdoc};
    use connector::SourceOffsets;

    use super::*;
    use crate::capture::Namespace;

    fn task(mode: &str) -> Task {
        let settings = crate::settings(&[("startup.mode", mode)]);
        crate::source::task(&Env::sim(1), &settings, &SourceOffsets::default()).expect("settings")
    }

    fn token(data: &str) -> RawDocumentBuf {
        rawdoc! { "_data": data }
    }

    #[test]
    fn the_position_is_stored_before_the_first_change() {
        let mut task = task("latest");
        let idle = |data| Batch::Changes { events: Vec::new(), position: token(data) };
        let records = task.records(idle("01")).expect("records");
        assert!(records[0].is_checkpoint() && task.wants_commit());
        assert_eq!(records[0].source_offset["_id"], r#"{"_data": "01"}"#);
        assert_eq!(task.records(idle("02")), Ok(Vec::new()));
        assert_eq!(task.start, Start::After(token("02")));
    }

    #[test]
    fn the_last_copied_document_has_the_position_of_the_stream() {
        let mut task = task("copy_existing");
        let copied =
            |id| rawdoc! { "_id": { "_id": id, "copyingData": true }, "ns": { "db": "a" } };
        let namespace = Namespace { database: "a".to_owned(), collection: "b".to_owned() };
        let documents = vec![copied(1), copied(2)];
        let batch = Batch::Snapshot { namespace, documents, position: token("01"), is_last: true };
        let records = task.records(batch).expect("records");
        assert_eq!(records[0].source_offset["copy"], "true");
        assert!(!records[1].source_offset.contains_key("copy"));
        assert_eq!(records[1].source_offset["_id"], r#"{"_data": "01"}"#);
    }
}
