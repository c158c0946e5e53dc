//! A task: many writes are on their way at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Error, Errors, Progress, Refused, SinkRecord, SinkTask, TopicPartition};
use connector_io::Error as RemoteError;
use env::Env;

use crate::row::bind;
use crate::session::{Session, Writer, server_error};
use crate::settings::Config;
use crate::times::TimestampGenerator;
use crate::wire::{Requests, Response};

/// No more writes are sent together once they have so many bytes.
const BYTES_MAX: usize = 4 << 20;

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    session: Option<(Session, Vec<Writer>)>,
    progress: Progress,
    times: TimestampGenerator,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        let (progress, times) = (Progress::default(), TimestampGenerator::default());
        Task { env: env.clone(), config, errors, session: None, progress, times }
    }

    /// Returns the connection, and a writer for each table.
    async fn connect(&mut self) -> Result<(Session, Vec<Writer>), RemoteError> {
        if let Some(session) = self.session.take() {
            return Ok(session);
        }
        let mut session = Session::open(&self.env, &self.config.address).await?;
        let mut writers = Vec::with_capacity(self.config.tables.len());
        for table in &self.config.tables {
            writers.push(session.writer(table).await?);
        }
        Ok((session, writers))
    }

    /// Adds the writes of a record, one for each table of its topic. Returns their number.
    async fn add(
        &mut self,
        requests: &mut Requests,
        writers: &[Writer],
        record: &SinkRecord,
    ) -> Result<usize, Error> {
        let at = self.times.next(record, self.env.clock().wall_ms());
        let topic = &*record.record.topic;
        let tables =
            self.config.tables.iter().zip(writers).filter(|(table, _)| table.topic == topic);
        let mut count = 0;
        let mut is_known = false;
        for (table, writer) in tables {
            is_known = true;
            match bind(&self.env, table, writer, record, at) {
                Ok((statement, values)) => {
                    requests.execute(&statement.id, table.consistency, &values);
                    count += 1;
                }
                Err(refused) => self.errors.report(record, refused).await?,
            }
        }
        if !is_known {
            let reason = format!(
                "topic {topic} has no table mapping; set topic.{topic}.KEYSPACE.TABLE.mapping"
            );
            self.errors.report(record, Refused(reason)).await?;
        }
        Ok(count)
    }

    async fn write(
        &mut self,
        (session, writers): &mut (Session, Vec<Writer>),
        records: &[SinkRecord],
    ) -> Result<(), Error> {
        let mut next = self.progress.begin(records);
        while next < records.len() {
            let (mut requests, mut sent) = (Requests::default(), Vec::new());
            while next < records.len()
                && sent.len() < self.config.requests_max
                && requests.len() < BYTES_MAX
            {
                let count = self.add(&mut requests, writers, &records[next]).await?;
                sent.extend(std::iter::repeat_n(next, count));
                next += 1;
            }
            for (at, reply) in sent.into_iter().zip(session.write(&requests).await?) {
                let Response::Error { code, text } = reply else { continue };
                match server_error(code, &text) {
                    RemoteError::Rejected(reason) => {
                        self.errors.report(&records[at], Refused(reason)).await?;
                    }
                    error => return Err(error.into()),
                }
            }
            self.progress.reached(next);
        }
        Ok(())
    }
}

#[async_trait]
impl SinkTask for Task {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        // A connection that was given up halfway has answers to what nobody asks any more.
        let mut session = self.connect().await?;
        self.write(&mut session, records).await?;
        self.session = Some(session);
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
