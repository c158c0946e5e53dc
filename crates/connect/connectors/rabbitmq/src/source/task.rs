//! A task of the source: records of messages, and acknowledgements once they are safe.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{Error, JsonObject, SourceOffsets, SourceRecord, SourceTask};
use connector_io::Error as RemoteError;
use env::{Env, Instant};

use super::messages::{Delivery, Messages};
use super::open::Unacknowledged;
use super::record::{Envelope, record};
use super::settings::Config;

/// How many records a poll returns at most.
const RECORDS_MAX: usize = 1_000;
/// How long a message may be safe in the topic before RabbitMQ hears of it.
const ACKNOWLEDGE_AFTER: Duration = Duration::from_millis(500);
/// The name of a record's number in its offset. RabbitMQ itself knows what comes next.
const NUMBER: &str = "message";

pub(super) struct Task {
    env: Env,
    config: Config,
    partition: Arc<JsonObject>,
    messages: Option<Messages>,
    open: Unacknowledged,
    /// When the runtime is asked to make the records safe, if some are not.
    commit_at: Option<Instant>,
    wants_commit: bool,
    /// What went wrong after the records that were returned last.
    failed: Option<RemoteError>,
}

impl Task {
    pub(super) fn new(env: &Env, config: Config) -> Self {
        let queues = config.queues.join(",");
        Task {
            env: env.clone(),
            partition: Arc::new(JsonObject::from_iter([("queue".to_owned(), queues.into())])),
            messages: None,
            open: Unacknowledged::default(),
            commit_at: None,
            wants_commit: false,
            failed: None,
            config,
        }
    }

    /// Makes a record, unless the message has one.
    fn take(&mut self, delivery: Delivery) -> Result<Option<SourceRecord>, RemoteError> {
        let message = delivery.message;
        let envelope = Envelope::read(&message.arguments).map_err(crate::error::malformed)?;
        let mark = envelope.mark(&message);
        let sent_at = message.properties.timestamp.and_then(|seconds| i64::try_from(seconds).ok());
        let Some(number) = self.open.add(envelope.tag, mark, envelope.is_redelivered) else {
            return Ok(None);
        };
        let record = record(&self.config, envelope, message);
        Ok(Some(SourceRecord {
            happened_at: sent_at.map(|seconds| seconds.saturating_mul(1_000)),
            record,
            source_partition: Arc::clone(&self.partition),
            source_offset: Arc::new(JsonObject::from_iter([(NUMBER.to_owned(), number.into())])),
            rows: Vec::new(),
        }))
    }

    /// Tells RabbitMQ what it may forget.
    fn acknowledge(&mut self) {
        if let (Some(tag), Some(messages)) = (self.open.acknowledge(), &self.messages) {
            messages.acknowledge(tag);
        }
        if self.open.len() == 0 {
            self.commit_at = None;
        }
    }

    async fn receive(&mut self) -> Result<Vec<SourceRecord>, RemoteError> {
        let messages =
            self.messages.get_or_insert_with(|| Messages::start(&self.env, &self.config));
        let due = self.commit_at;
        let mut next = tokio::select! {
            biased;
            next = messages.next() => Some(next),
            () = self.env.sleep_until(due.unwrap_or_else(|| self.env.now())), if due.is_some() => None,
        };
        let mut records = Vec::new();
        while let Some(delivery) = next {
            match delivery.and_then(|delivery| self.take(delivery)) {
                Ok(record) => records.extend(record),
                Err(error) if records.is_empty() => return Err(error),
                // Messages whose records are returned now are known when they come again.
                Err(error) => {
                    self.failed = Some(error);
                    break;
                }
            }
            let messages = self.messages.as_mut().filter(|_| records.len() < RECORDS_MAX);
            next = messages.and_then(Messages::ready);
        }
        // Those that came again may be safe already.
        self.acknowledge();
        self.look_at_clock();
        Ok(records)
    }

    /// Decides whether the runtime should commit now, and when it should at the latest.
    fn look_at_clock(&mut self) {
        let now = self.env.now();
        let half = usize::from(self.config.prefetch / 2).max(1);
        let is_late = self.commit_at.is_some_and(|at| now >= at);
        self.wants_commit = is_late || self.open.len() >= half;
        if is_late || self.commit_at.is_none() {
            self.commit_at = (self.open.len() > 0).then(|| now + ACKNOWLEDGE_AFTER);
        }
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let received = match self.failed.take() {
            Some(error) => Err(error),
            None => self.receive().await,
        };
        if received.is_err() {
            self.messages = None;
            self.open.disconnect();
            self.commit_at = None;
        }
        Ok(received?)
    }

    fn wants_commit(&self) -> bool {
        self.wants_commit
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        let offset = offsets.get(&self.partition).and_then(|offset| offset.get(NUMBER)?.as_u64());
        if let Some(number) = offset {
            self.open.is_safe_to(number);
            self.acknowledge();
        }
        Ok(())
    }

    async fn stop(&mut self) {
        if let Some(messages) = self.messages.take() {
            messages.end().await;
        }
    }
}
