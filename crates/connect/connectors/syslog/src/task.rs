//! A task: makes records of what the listener receives.

use std::sync::Arc;

use async_trait::async_trait;
use connector::{Error, JsonObject, Record, SourceRecord, SourceTask, Value};
use encoding_rs::{DecoderResult, Encoding, UTF_8};
use env::Env;

use crate::frames::Frame;
use crate::listener::{Listener, Received};
use crate::message::{self, Message};
use crate::record::{ReceivedMessage, Shape};
use crate::settings::Config;
use crate::time::Calendar;

const UNDECODABLE: &str = "the message has invalid characters, so its bytes are escaped; set syslog.charset to the \
    sender's character set";

/// Returns `None` if the bytes are not valid in the character set.
fn decode(frame: &Frame, charset: Option<&'static Encoding>) -> Option<String> {
    // RFC 5424 marks a text in UTF-8, after the header.
    let has_mark = || frame.bytes.windows(4).any(|it| it == b" \xEF\xBB\xBF");
    let mut decoder = charset.filter(|_| !has_mark()).unwrap_or(UTF_8).new_decoder();
    let room = decoder.max_utf8_buffer_length_without_replacement(frame.bytes.len())?;
    let mut text = String::with_capacity(room);
    // A truncated message may end inside a character.
    let (result, _) =
        decoder.decode_to_string_without_replacement(&frame.bytes, &mut text, !frame.is_cut);
    (result == DecoderResult::InputEmpty).then_some(text)
}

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
        let decoded = decode(&received.frame, self.config.charset);
        let is_text = decoded.is_some();
        // No sender repeats a message, so stopping at this one would lose those of all senders.
        let whole = decoded.unwrap_or_else(|| received.frame.bytes.escape_ascii().to_string());
        let calendar = Calendar { zone: self.config.zone.clone(), now: received.at };
        let message = if is_text {
            message::read(&whole, &calendar)
        } else {
            Message { text: Some(&whole), reason: Some(UNDECODABLE), ..Message::default() }
        };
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
                rows: Vec::new(),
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
