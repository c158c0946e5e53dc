//! Deletes a copy. The source connector goes last, so that a failed deletion can be repeated.

use std::convert::Infallible;
use std::time::Duration;

use connect_client::EventFormat;
use connector::Error;
use env::{Wait, WaitError};
use security::Operation;
use wire::{ErrorCode, Str};

use super::format::format_of;
use super::{Copies, DatabaseCopy, configs, in_database, source_name};
use crate::Properties;
use crate::error::ApiError;
use crate::store::{State, Target};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a database may take to notice that the reader of a slot is gone.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

impl DatabaseCopy {
    fn topics(&self) -> Vec<Str> {
        let history = self.source.get(configs::HISTORY).cloned();
        let others = history.into_iter().chain(crate::task::cuts::own_topics(&self.name));
        self.tables().into_iter().map(|it| it.topic).chain(others).map(Str::from).collect()
    }

    /// Names what a deletion removes.
    fn parts(&self, keeps_slot: bool) -> Vec<String> {
        let mut parts =
            Vec::from_iter(self.connectors().iter().map(|it| format!("connector {it}")));
        let is_own = configs::foreign_publication(&self.source).is_none();
        let publication = self.source.get(configs::PUBLICATION).filter(|_| is_own);
        for (kind, name) in
            [("replication slot", self.source.get(configs::SLOT)), ("publication", publication)]
        {
            let name = name.filter(|_| !keeps_slot);
            parts.extend(name.map(|name| format!("{kind} {name} in {}", self.source_url())));
        }
        parts.extend(self.topics().iter().map(|it| format!("topic {it}")));
        if format_of(&self.source) == Some(EventFormat::Avro) {
            parts.push("the subjects of these topics in Schema Registry".to_owned());
        }
        parts
    }
}

impl Copies<'_> {
    /// Returns what it has deleted, or would in a dry run. The target's tables stay.
    pub(crate) async fn delete(
        self,
        name: &str,
        keeps_slot: bool,
        is_dry_run: bool,
    ) -> Result<Vec<String>, ApiError> {
        let copy = self.get(name, Operation::Delete).await?;
        // The response names the database and its tables.
        self.get(name, Operation::DescribeConfigs).await?;
        let mut parts = copy.parts(keeps_slot);
        let topics = Vec::from_iter(copy.tables().into_iter().map(|it| it.topic));
        let failing = Box::pin(self.dependents(&copy, &topics)).await?;
        parts.extend(failing.iter().map(|it| format!("the input of {it}, which then fails")));
        if is_dry_run {
            return Ok(parts);
        }
        let connectors = copy.connectors();
        for connector in &connectors {
            Box::pin(self.stop(connector)).await?;
        }
        if !keeps_slot {
            Box::pin(self.release(&copy.source)).await.map_err(|error| {
                let advice = "try again, or keep the replication slot (--keep-slot)";
                ApiError::new(error.status, format!("{error}. The copy is stopped; {advice}"))
            })?;
        }
        self.delete_topics(&copy.topics()).await.map_err(|error| {
            ApiError::new(error.status, format!("the copy is stopped, but {error}"))
        })?;
        Box::pin(self.delete_subjects(&copy.source, &copy.topics())).await;
        for connector in connectors.iter().rev() {
            // A sink's offsets go with its topics, and a new copy clears those of its source.
            if let Err(error) = Box::pin(self.herder.alter_offsets(connector, None)).await {
                tracing::warn!("cannot reset the offsets of connector {connector}: {error}");
            }
            Box::pin(self.herder.delete(connector)).await?;
        }
        if !keeps_slot {
            Box::pin(self.herder.forget_slot(&source_name(name), &copy.source)).await?;
        }
        Ok(parts)
    }

    pub(super) async fn delete_topics(self, topics: &[Str]) -> Result<(), ApiError> {
        for (topic, result) in self.admin()?.delete_topics(topics).await? {
            match result {
                Ok(())
                | Err(client_core::Error::Refused {
                    code: ErrorCode::UnknownTopicOrPartition,
                    ..
                }) => {}
                Err(error) => {
                    return Err(ApiError::new(409, format!("topic {topic} remains: {error}")));
                }
            }
        }
        Ok(())
    }

    /// Stops a connector, and waits for its tasks, which may run on other workers.
    pub(super) async fn stop(self, connector: &str) -> Result<(), ApiError> {
        self.herder.set_target(connector, Target::Stopped).await?;
        let worker = self.herder.worker();
        let has_stopped = move || async move {
            let mut tasks = worker.statuses().tasks(connector).into_iter();
            let is_running =
                tasks.any(|(_, status)| matches!(status.state, State::Running | State::Paused));
            Ok::<_, Infallible>((!is_running).then_some(()))
        };
        let reason = format!("connector {connector} to stop");
        let wait = Wait { reason: &reason, timeout: STOP_TIMEOUT, interval: POLL_INTERVAL };
        let stopped = worker.env().poll_until(wait, |_| false, has_stopped).await;
        stopped.map_err(|error| ApiError::new(409, format!("{error}; try again")))
    }

    /// Drops what the source with this config has in its database.
    pub(crate) async fn release(self, config: &Properties) -> Result<(), ApiError> {
        let (source, settings) = self.source(config)?;
        let env = self.herder.worker().env();
        let reason = "the database to release the replication slot";
        let wait = Wait { reason, timeout: RELEASE_TIMEOUT, interval: POLL_INTERVAL };
        let release = || async { source.release(&settings).await.map(Some) };
        let attempts = async {
            let is_retriable = |error: &Error| matches!(error, Error::Retry(_));
            env.poll_until(wait, is_retriable, release).await.map_err(|error| match error {
                WaitError::Failed(error) => error,
                WaitError::TimedOut { .. } => Error::Retry(error.to_string()),
            })
        };
        in_database("source", attempts).await
    }
}
