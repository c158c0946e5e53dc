//! Appends batches with their offsets to one partition, exactly once.
//!
//! The log end offset is the only state: each request names the one it expects, and after any doubt
//! the leader is asked for it.

use std::time::Duration;

use bytes::Bytes;
use client_core::{Cluster, ClusterSnapshot};
use wire::extensions::ImportRequest;
use wire::{ErrorCode, Str, Uuid};

use crate::Error;
use crate::brokers::{self, RETRY_FOR, Retry};

/// For the replicas; less than the client waits for the response.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Importer<'a> {
    cluster: &'a Cluster,
    /// A request with only the partition filled in.
    target: ImportRequest,
    leader: Option<i32>,
    /// The end of the log, all of which is committed.
    pub(crate) end: i64,
}

impl<'a> Importer<'a> {
    /// `layout` has the topic.
    pub(crate) async fn open(
        cluster: &'a Cluster,
        layout: &ClusterSnapshot,
        topic: &Str,
        index: i32,
    ) -> Result<Self, Error> {
        let topic_id = layout.topics.get(topic).map_or(Uuid::ZERO, |topic| topic.id);
        let timeout_ms = TIMEOUT.min(cluster.config().request_timeout / 2).as_millis() as i32;
        let target = ImportRequest {
            topic: topic.clone(),
            topic_id,
            partition: index,
            timeout_ms,
            ..Default::default()
        };
        let mut importer = Importer {
            cluster,
            target,
            leader: layout.leader_of_same(topic, topic_id, index),
            end: 0,
        };
        importer.end = importer.send_retrying(importer.target.clone()).await?;
        Ok(importer)
    }

    /// Appends those of the batches that the log does not have yet.
    pub(crate) async fn append(&mut self, mut batches: Bytes) -> Result<(), Error> {
        let mut retry = Retry::new(self.cluster.env(), RETRY_FOR);
        loop {
            let known =
                records::batches(&batches).flatten().take_while(|it| it.next_offset() <= self.end);
            let known: usize = known.map(|batch| batch.size()).sum();
            batches = batches.slice(known..);
            if batches.is_empty() {
                return Ok(());
            }
            let request = ImportRequest {
                expected_end_offset: self.end,
                records: batches.clone(),
                ..self.target.clone()
            };
            let end = match self.send(&request).await {
                Ok(end) => end,
                Err(error) => {
                    let is_elsewhere = error.has_code(ErrorCode::OffsetOutOfRange);
                    retry
                        .after(if is_elsewhere {
                            Error::Interrupted(error.to_string())
                        } else {
                            error
                        })
                        .await?;
                    self.send_retrying(self.target.clone()).await?
                }
            };
            if end < self.end {
                return Err(Error::Interrupted(format!(
                    "{} has lost committed records",
                    self.name()
                )));
            }
            self.end = end;
        }
    }

    /// Makes the log span at least `start..end`, and ends the producers of its records.
    pub(crate) async fn finish(&mut self, start: i64, end: i64) -> Result<(), Error> {
        if self.end < end {
            self.append(records::empty_batch(end - 1)).await?;
        }
        let request =
            ImportRequest { end_producers: true, log_start_offset: start, ..self.target.clone() };
        let before = self.end;
        self.end = self.send_retrying(request).await?;
        if self.end < before {
            Err(Error::Interrupted(format!("{} has lost committed records", self.name())))
        } else {
            Ok(())
        }
    }

    fn name(&self) -> String {
        format!("{}-{}", self.target.topic, self.target.partition)
    }

    async fn send_retrying(&mut self, request: ImportRequest) -> Result<i64, Error> {
        let mut retry = Retry::new(self.cluster.env(), RETRY_FOR);
        loop {
            match self.send(&request).await {
                Ok(end) => return Ok(end),
                Err(error) => retry.after(error).await?,
            }
        }
    }

    async fn send(&mut self, request: &ImportRequest) -> Result<i64, Error> {
        let ImportRequest { topic, topic_id, partition, .. } = request;
        let leader = match self.leader.take() {
            Some(leader) => Some(leader),
            None => brokers::snapshot(self.cluster, Some(std::slice::from_ref(topic)))
                .await?
                .leader_of_same(topic, *topic_id, *partition),
        };
        let leader =
            leader.ok_or_else(|| Error::Interrupted(format!("{} has no leader", self.name())))?;
        let end = self.cluster.import(leader, request).await;
        let end = end.map_err(|it| Error::about(self.name(), it))?;
        self.leader = Some(leader);
        Ok(end)
    }
}
