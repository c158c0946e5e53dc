//! Gives an error to its handler, and the failed record to the dead letter topic.

use bytes::Bytes;

use crate::error::{Result, catch_panic};
use crate::operators::sink::unsent;
use crate::{Context, Error, ErrorKind, ErrorResponse, OutputRecord, Partitioning};

/// How many skipped errors wait for [`Task::take_skipped`](crate::Task::take_skipped).
const SKIPPED_LIMIT: usize = 16;

impl Context<'_> {
    /// Returns `Ok` if the task goes on. A failure sticks, so a processor cannot swallow it.
    #[cold]
    pub(crate) fn handle(&mut self, error: Option<Error>) -> Result<()> {
        if let Some(failure) = &self.task.failure {
            return Err(failure.clone());
        }
        let Some(error) = error else { return Ok(()) };
        let error = self.locate(error);
        let (config, counters) = (&self.task.config, &mut self.task.counters);
        let (handler, counter) = match error.kind() {
            ErrorKind::Deserialization => {
                (&config.deserialization_handler, &mut counters.deserialization_errors)
            }
            ErrorKind::Processing => (&config.processing_handler, &mut counters.processing_errors),
            ErrorKind::Serialization => {
                (&config.production_handler, &mut counters.production_errors)
            }
            _ => return self.fail(error),
        };
        *counter += 1;
        let response = catch_panic(ErrorKind::Processing, || Ok(handler.handle(&error)));
        if let Err(unsent) = self.send_dead_letter(&error) {
            return self.fail(self.locate(unsent));
        }
        if !matches!(response, Ok(ErrorResponse::Continue)) {
            return self.fail(error);
        }
        if self.task.skipped.len() < SKIPPED_LIMIT {
            self.task.skipped.push(error);
        }
        self.drop_record()
    }

    pub(super) fn locate(&self, error: Error) -> Error {
        let node = &self.task.metadata.plan.nodes[self.node].name;
        error.at(self.task.id, node, self.record_metadata())
    }

    pub(super) fn fail(&mut self, error: Error) -> Result<()> {
        Err(self.task.failure.get_or_insert(error).clone())
    }

    /// Key and value are null for a record that waited in a cache or buffer, or a punctuation.
    fn send_dead_letter(&mut self, error: &Error) -> Result<()> {
        let Some(topic) = &self.task.config.dead_letter_topic else { return Ok(()) };
        let (raw, origin) = (self.task.raw.as_ref(), error.record());
        let mut headers = raw.map_or(&self.task.record.headers, |raw| &raw.headers).clone();
        let values = [
            ("exception", Some(format!("{:?}", error.kind()))),
            ("message", Some(error.message().to_owned())),
            ("stacktrace", Some(error.to_string())),
            ("topic", origin.map(|origin| origin.topic.to_string())),
            ("partition", Some(origin.map_or(-1, |origin| origin.partition).to_string())),
            ("offset", Some(origin.map_or(-1, |origin| origin.offset).to_string())),
        ];
        for (name, value) in values {
            headers.push(format!("__streams.errors.{name}"), value.map(Bytes::from));
        }
        let key = raw.and_then(|raw| raw.key.as_deref());
        let timestamp = self.task.record.timestamp;
        self.out
            .send(OutputRecord {
                topic,
                partition: key.map_or(Partitioning::Any, Partitioning::Hash),
                key,
                value: raw.and_then(|raw| raw.value.as_deref()),
                timestamp: if timestamp < 0 { self.task.now } else { timestamp },
                headers: &headers,
                changelog_of: None,
            })
            .map_err(|cause| unsent(ErrorKind::Serialization, topic, cause))
    }
}
