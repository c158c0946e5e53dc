//! A task: a request for each record, or for some of them together.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use connector::reporter::Reply;
use connector::{
    Error, Errors, Placeholders, Progress, Refused, SinkRecord, SinkTask, TopicPartition, Value,
};
use connector_io::{Authenticator, Error as RemoteError, Http, Method, Request, Response, Retries};
use convert::JsonCodec;
use convert::java_text;
use env::{Env, Instant};

use super::config::{Config, Format, Nulls, OnRejection};

/// How long a batch may be tried before the runtime hears of it. Its consumer would lose its place
/// after `max.poll.interval.ms`, 5 minutes.
const PUT_MAX: Duration = Duration::from_secs(60);
/// The runtime waits out a longer `Retry-After`, so that the task stays in its group and can stop.
const SLEEP_MAX: Duration = Duration::from_secs(3);

pub(crate) struct Task {
    env: Env,
    config: Config,
    http: Http,
    authenticator: Authenticator,
    json: JsonCodec,
    errors: Arc<dyn Errors>,
    progress: Progress,
    retries: Retries,
    /// How many of the next records are sent alone, because their batch was rejected.
    suspects: usize,
    /// The end of the last `Retry-After`, and what the status says until then.
    throttle: Option<(Instant, String)>,
}

/// What a record asks for.
enum Action {
    Nothing,
    Refusal(Refused),
    Deletion { target: String },
    Request { target: String, value: Bytes },
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        let (http, authenticator) = config.clients(env).map_err(Error::Failed)?;
        let (json, retries) = (JsonCodec::new(false), Retries::new(env, config.retries));
        Ok(Task {
            env: env.clone(),
            config,
            http,
            authenticator,
            json,
            errors,
            progress: Progress::default(),
            retries,
            suspects: 0,
            throttle: None,
        })
    }

    fn wanted(&mut self, record: &SinkRecord) -> Action {
        match self.find_wanted(record) {
            Ok(wanted) => wanted,
            Err(refused) => Action::Refusal(refused),
        }
    }

    fn find_wanted(&mut self, record: &SinkRecord) -> Result<Action, Refused> {
        let data = &record.record.value;
        if data.value.is_null() {
            return match self.config.nulls {
                Nulls::Ignore => Ok(Action::Nothing),
                Nulls::Log => {
                    let TopicPartition { topic, partition, .. } = &record.origin;
                    let offset = record.offset;
                    tracing::info!(%topic, partition, offset, "skipping a tombstone");
                    Ok(Action::Nothing)
                }
                Nulls::Delete { .. } => {
                    Ok(Action::Deletion { target: self.config.address.target(record)? })
                }
                Nulls::Refuse(remedy) => Err(Refused(format!("the record has no value; {remedy}"))),
            };
        }
        let target = self.config.address.target(record)?;
        let value = match (&data.value, self.config.format) {
            (Value::String(text), Format::TextOrJson) => Bytes::copy_from_slice(text.as_bytes()),
            (Value::Bytes(bytes), Format::TextOrJson | Format::JavaText) => bytes.clone(),
            (_, Format::JavaText) => java_text(data).into(),
            _ => self.json.write(data).map_err(Refused)?,
        };
        Ok(Action::Request { target, value })
    }

    async fn request(&mut self, request: &mut Request) -> Result<Response, RemoteError> {
        let mut response = self.send(request).await?;
        // A token lasts for a while only.
        if response.status == 401 && self.authenticator.invalidate() {
            response = self.send(request).await?;
        }
        Ok(response)
    }

    fn check(&self, request: &Request, response: &Response) -> Result<(), RemoteError> {
        let Some(error) = RemoteError::from_status(&self.config.address.endpoint.host, response)
        else {
            return Ok(());
        };
        let names_record = self.config.address.depends_on_record();
        match response.status {
            // It is gone already, as when a deletion is repeated after a restart.
            404 | 410 if names_record && request.method == Method::DELETE => Ok(()),
            status if self.config.retried.iter().any(|range| range.contains(&status)) => {
                Err(RemoteError::Retriable(error.to_string()))
            }
            404 | 410 | 414 if names_record => Err(RemoteError::Rejected(error.to_string())),
            _ => Err(error),
        }
    }

    async fn send(&mut self, request: &mut Request) -> Result<Response, RemoteError> {
        if let Some(value) = self.authenticator.header().await? {
            request.headers.retain(|(name, _)| name != "authorization");
            request.headers.push(("authorization".to_owned(), value));
        }
        Ok(self.http.send(request).await?)
    }

    /// Reports a response, unless the records are sent again.
    async fn reply(
        &mut self,
        records: &[SinkRecord],
        (request, response): (&Request, &Response),
        outcome: &Result<(), RemoteError>,
    ) -> Result<(), Error> {
        match outcome {
            Ok(()) => {
                self.errors
                    .reply(records, Reply { is_error: false, text: &response.body, headers: &[] })
                    .await
            }
            Err(error @ RemoteError::Rejected(_)) if records.len() == 1 => {
                let (reason, status) = (error.to_string(), response.status.to_string());
                let text = if self.config.reports_error_body {
                    &response.body[..]
                } else {
                    reason.as_bytes()
                };
                let headers = [
                    ("response_content", &response.body[..]),
                    ("status_code", status.as_bytes()),
                    ("payload", &request.body[..]),
                ];
                self.errors.reply(records, Reply { is_error: true, text, headers: &headers }).await
            }
            Err(_) => Ok(()),
        }
    }

    fn throttle_of(&self, response: &Response, reason: &str) -> Option<(Instant, String)> {
        let (value, date) = (response.header("retry-after")?, response.header("date"));
        let delay = calendar::retry_after(value, date, self.env.clock().wall_ms())?;
        Some((self.env.now() + delay, format!("{reason} (Retry-After: {} s)", delay.as_secs())))
    }

    /// Waiting does not count against `max.retries`.
    async fn obey_throttle(&mut self) -> Result<(), Error> {
        if let Some((until, reason)) = &self.throttle {
            if *until > self.env.now() + SLEEP_MAX {
                return Err(Error::Retry(reason.clone()));
            }
            self.env.sleep_until(*until).await;
            self.throttle = None;
        }
        Ok(())
    }

    /// Sends a request for some records, and returns how many of them are done.
    async fn deliver(
        &mut self,
        method: Method,
        target: String,
        body: Bytes,
        records: &[SinkRecord],
    ) -> Result<usize, Error> {
        self.obey_throttle().await?;
        let mut request = Request { method, target, headers: self.config.headers.clone(), body };
        let outcome = match self.request(&mut request).await {
            Ok(response) => {
                let outcome = self.check(&request, &response);
                if let Err(RemoteError::Retriable(reason)) = &outcome {
                    self.throttle = self.throttle_of(&response, reason);
                }
                self.reply(records, (&request, &response), &outcome).await?;
                outcome
            }
            Err(error) => Err(error),
        };
        let reason = match outcome {
            Ok(()) => {
                self.retries.reset();
                return Ok(records.len());
            }
            Err(RemoteError::Retriable(reason)) => return Err(self.retries.failed(reason)),
            Err(RemoteError::Rejected(reason)) => reason,
            Err(error) => return Err(error.into()),
        };
        self.retries.reset();
        let [record] = records else {
            self.suspects = records.len();
            return Ok(0);
        };
        match self.config.refusals {
            OnRejection::Ignore => self.errors.dropped(&reason),
            OnRejection::Log => {
                let (TopicPartition { topic, partition, .. }, offset) =
                    (&record.origin, record.offset);
                tracing::warn!(%topic, partition, offset, "skipping a rejected record: {reason}");
                self.errors.dropped(&reason);
            }
            OnRejection::Report => self.errors.report(record, Refused(reason)).await?,
        }
        Ok(1)
    }

    /// Does what the first of these records asks for, with as many others as fit into the same
    /// request. Returns how many that are.
    async fn take_some(&mut self, records: &[SinkRecord]) -> Result<usize, Error> {
        let Some(first) = records.first() else { return Ok(0) };
        match self.wanted(first) {
            Action::Nothing => {}
            Action::Refusal(refused) => self.errors.report(first, refused).await?,
            Action::Deletion { .. }
                if self.config.nulls == (Nulls::Delete { is_default: true })
                    && self.errors.is_upgraded() =>
            {
                return Err(Error::undecided_delete(
                    "behavior.on.null.values=delete",
                    "behavior.on.null.values=ignore",
                ));
            }
            Action::Deletion { target } => {
                self.deliver(Method::DELETE, target, Bytes::new(), &records[..1]).await?;
            }
            Action::Request { target, value } => {
                let mut values = vec![value];
                while values.len() < self.config.batch.size
                    && self.suspects == 0
                    && let Some(next) = records.get(values.len())
                    && let Action::Request { target: other, value } = self.wanted(next)
                    && other == target
                {
                    values.push(value);
                }
                let body = self.config.batch.body(&values);
                let (method, together) = (self.config.method.clone(), &records[..values.len()]);
                return self.deliver(method, target, body, together).await;
            }
        }
        Ok(1)
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, _: &str) -> Placeholders {
        Placeholders::Forward
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let mut done = self.progress.begin(records);
        if done < records.len() {
            self.retries.wait().await;
        }
        let (mut failed_at, until) = (done, self.retries.now() + PUT_MAX);
        while done < records.len() {
            match self.take_some(&records[done..]).await {
                Ok(count) => {
                    done += count;
                    self.suspects = self.suspects.saturating_sub(count);
                }
                // The other side took records since it was busy last, so it will soon take more. The
                // runtime would wait longer each time.
                Err(Error::Retry(_)) if done > failed_at && self.retries.now() < until => {
                    failed_at = done;
                    self.retries.wait().await;
                }
                Err(error) => return Err(error),
            }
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

    /// What comes next may begin alike and be another batch.
    async fn close(&mut self, _: &[TopicPartition]) {
        self.progress.finish();
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
