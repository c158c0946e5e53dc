//! A task: makes records of what the listener receives.

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Error, JsonObject, Record, SourceRecord, SourceTask, Value};
use encoding_rs::WINDOWS_1252;
use env::Env;

use crate::listener::{Listener, Received};
use crate::message;
use crate::record::{ReceivedMessage, Shape};
use crate::settings::Config;
use crate::time::Calendar;

pub(crate) struct Task {
    config: Config,
    /// `None` after the task was stopped.
    listener: Option<Listener>,
    shape: Shape,
    partition: Arc<JsonObject>,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config) -> Result<Self, Error> {
        let listener = Some(Listener::start(env, &config)?);
        let partition = JsonObject::from_iter([("port".to_owned(), config.address.port().into())]);
        let shape = Shape::new(Arc::clone(&config.topic));
        Ok(Task { config, listener, shape, partition: Arc::new(partition) })
    }

    fn record(&self, received: &Received) -> (Record, Option<i64>) {
        let bytes = &received.frame.bytes;
        let whole = match (self.config.charset, str::from_utf8(bytes)) {
            (Some(charset), _) => charset.decode_without_bom_handling(bytes).0,
            (None, Ok(text)) => Cow::Borrowed(text),
            (None, Err(_)) => WINDOWS_1252.decode_without_bom_handling(bytes).0,
        };
        let calendar = Calendar { zone: self.config.zone.clone(), now: received.at };
        let message = message::read(&whole, &calendar);
        let happened_at = message.at;
        let record = self.shape.record(ReceivedMessage {
            message,
            whole: &whole,
            is_cut: received.frame.is_cut,
            from: Value::text(received.from.to_canonical().to_string()),
            at: received.at,
        });
        (record, happened_at)
    }
}

#[async_trait]
impl SourceTask for Task {
    fn warnings(&self) -> Option<connector::Warnings> {
        self.listener.as_ref().map(|listener| listener.warnings.clone())
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let ended = || Error::Failed("the listener stopped".to_owned());
        let listener = self.listener.as_mut().ok_or_else(ended)?;
        let mut received = Vec::new();
        // Nothing is taken if this future is dropped while it waits.
        if listener.queue.recv_many(&mut received, self.config.batch).await == 0 {
            return Err(ended());
        }
        let last = received.last().map_or(0, |last| last.at);
        // No sender repeats anything; the offset only shows when the last messages came.
        let offset = Arc::new(JsonObject::from_iter([("received_ms".to_owned(), last.into())]));
        let records = received.iter().map(|received| {
            let (record, happened_at) = self.record(received);
            SourceRecord {
                record,
                source_partition: Arc::clone(&self.partition),
                source_offset: Arc::clone(&offset),
                happened_at,
            }
        });
        Ok(records.collect())
    }

    async fn stop(&mut self) {
        if let Some(listener) = self.listener.take() {
            listener.stop().await;
        }
    }
}
