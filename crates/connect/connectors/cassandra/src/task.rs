//! A task: many writes are on their way at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Error, Errors, Placeholders, Progress, Refused, SinkRecord, SinkTask, TopicPartition,
};
use connector_io::Error as RemoteError;
use env::Env;
use futures_util::future::{join_all, try_join_all};

use crate::mapping::Origin;
use crate::row::bind;
use crate::session::{Connection, Writer};
use crate::settings::Config;
use crate::times::TimestampGenerator;

/// The connection, and a writer for each table.
type Session = (Connection, Vec<Writer>);

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    session: Option<Arc<Session>>,
    /// Names, kinds and types of the columns for which the writers were prepared.
    columns: Vec<(String, String, String)>,
    progress: Progress,
    times: TimestampGenerator,
}

async fn describe(
    connection: &Connection,
    config: &Config,
) -> Result<Vec<(String, String, String)>, RemoteError> {
    Ok(try_join_all(config.tables.iter().map(|table| connection.describe(table))).await?.concat())
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        let (progress, times) = (Progress::default(), TimestampGenerator::default());
        Task {
            env: env.clone(),
            config,
            errors,
            session: None,
            columns: Vec::new(),
            progress,
            times,
        }
    }

    async fn connect(&mut self) -> Result<Arc<Session>, RemoteError> {
        // A re-created table may have other types of the same size, which the server would not reject.
        if let Some(session) = &self.session
            && describe(&session.0, &self.config).await? == self.columns
        {
            return Ok(Arc::clone(session));
        }
        let connection = Connection::open(&self.env, &self.config.address).await?;
        let columns = describe(&connection, &self.config).await?;
        let mut writers = Vec::with_capacity(self.config.tables.len());
        for table in &self.config.tables {
            writers.push(connection.writer(table).await?);
        }
        self.columns = columns;
        Ok(Arc::clone(self.session.insert(Arc::new((connection, writers)))))
    }

    /// Writes each record to all tables of its topic, concurrently: timestamps keep the order.
    async fn write(
        &mut self,
        (connection, writers): &Session,
        records: &[SinkRecord],
    ) -> Result<(), Error> {
        let (mut requests, mut sent, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for record in records {
            let at = self.times.next(record, self.env.clock().wall_ms());
            let topic = &*record.record.topic;
            if !self.config.tables.iter().any(|table| table.topic == topic) {
                return Err(Error::Failed(format!(
                    "topic {topic} has no table mapping; set topic.{topic}.KEYSPACE.TABLE.mapping"
                )));
            }
            for (table, writer) in self.config.tables.iter().zip(writers) {
                if table.topic != topic {
                    continue;
                }
                match bind(&self.env, &*self.errors, table, writer, record, at) {
                    Ok((statement, values)) => {
                        requests.push(connection.execute(statement, values));
                        sent.push(record);
                    }
                    Err(reason) => refused.push((record, reason)),
                }
            }
        }
        for (record, result) in sent.into_iter().zip(join_all(requests).await) {
            match result {
                Err(RemoteError::Rejected(reason)) => refused.push((record, Refused(reason))),
                result => result?,
            }
        }
        // Only now, so that a retry does not report a record twice.
        for (record, reason) in refused {
            self.errors.report(record, reason).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, topic: &str) -> Placeholders {
        let tables = self.config.tables.iter().filter(|table| table.topic == topic);
        let mut origins = tables.flat_map(|table| &table.mapping).map(|mapped| &mapped.origin);
        if origins.any(|origin| matches!(origin, Origin::Value(None))) {
            Placeholders::Overwrite
        } else {
            Placeholders::KeepColumnOfRow
        }
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        // The session outlives errors: it knows nodes that the contact points may not.
        let session = self.connect().await?;
        let mut done = self.progress.begin(records);
        for chunk in records[done..].chunks(self.config.requests_max) {
            self.write(&session, chunk).await?;
            done += chunk.len();
            self.progress.reached(done);
        }
        self.progress.finish();
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        Ok(read.clone())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        self.times.forget(partitions);
    }
}
