//! Records that come singly or one after another in a request without an end. Each gets an answer,
//! in order, while later ones are on their way.

use std::collections::VecDeque;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use web::{BodyStream, RequestBody, Response};
use wire::Str;

use super::records::{NewRecord, ProduceResponse, Sent, send};
use super::resource::ClusterLinks;
use crate::answer::JSON;
use crate::call::Call;
use crate::data::Splitter;
use crate::error::Error;
use crate::proxy::Proxy;

/// Records of one stream that are not answered yet.
const IN_FLIGHT_MAX: usize = 1_000;
/// Bytes of one record as JSON.
const RECORD_BYTES_MAX: usize = 64 << 20;
/// Records in a list (`produce.batch.maximum.entries`).
const LIST_MAX: usize = 10;
/// Answers are sent together up to this many bytes.
const PIECE_BYTES: usize = 16 * 1024;

fn refusal(error: &Error) -> Value {
    json!({"error_code": error.code, "message": error.message})
}

/// Waits until a record is stored, and writes its answer.
async fn stored(sent: Sent, cluster_id: &str) -> Result<String, Error> {
    let written = sent.told(cluster_id, Some(200), |told| serde_json::to_string(&told)).await?;
    written.map_err(|error| Error::new(500, error.to_string()))
}

pub(super) async fn produce(mut call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let topic = Str::copy_from(call.argument(1));
    if !call.is_stream {
        let bytes = call.bytes().await?;
        let mut records = serde_json::Deserializer::from_slice(&bytes).into_iter::<NewRecord>();
        let first = records.next().ok_or_else(Error::no_body)?;
        let record = first.map_err(|error| Error::bad_request(error.to_string()))?;
        let rest = bytes.get(records.byte_offset()..).unwrap_or_default();
        if rest.trim_ascii().is_empty() {
            let sent = send(&call.proxy, &topic, record).await?;
            return Ok(Response::new(200, JSON, stored(sent, &place.cluster_id).await?));
        }
        // Several are answered as a stream is.
        call.body = bytes.into();
    }
    let stream = Stream {
        proxy: call.context.proxy,
        topic,
        cluster_id: place.cluster_id.into(),
        body: call.body,
        splitter: Splitter::default(),
        answers: VecDeque::new(),
        is_over: false,
    };
    Ok(Response::new(200, JSON, BodyStream::made_by(|sender| stream.run(sender))))
}

/// An answer as JSON.
type Answer = Pin<Box<dyn Future<Output = String> + Send>>;

struct Stream {
    proxy: Proxy,
    topic: Str,
    cluster_id: Arc<str>,
    body: RequestBody,
    splitter: Splitter,
    /// What will be answered, in order.
    answers: VecDeque<Answer>,
    is_over: bool,
}

impl Stream {
    async fn run(mut self, sender: mpsc::Sender<Bytes>) {
        while !self.is_over || !self.answers.is_empty() {
            let has_room = !self.is_over && self.answers.len() < IN_FLIGHT_MAX;
            let first = self.answers.front_mut();
            let is_waiting = first.is_some();
            let told = async {
                match first {
                    Some(first) => first.as_mut().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                told = told, if is_waiting => {
                    self.answers.pop_front();
                    if sender.send(self.piece(told)).await.is_err() {
                        return;
                    }
                }
                next = self.body.next(), if has_room => match next {
                    Some(Ok(bytes)) => self.take(&bytes).await,
                    Some(Err(error)) => self.end(Some(Error::bad_request(error.to_string()))),
                    None => {
                        let rest = std::mem::take(&mut self.splitter).finish();
                        let cut_off = rest.map(|_| Error::bad_request("the last record is incomplete"));
                        self.end(cut_off);
                    }
                },
            }
        }
    }

    fn end(&mut self, problem: Option<Error>) {
        self.is_over = true;
        if let Some(problem) = problem {
            self.answers.push_back(Box::pin(ready(refusal(&problem).to_string())));
        }
    }

    /// Sends the records that are complete.
    async fn take(&mut self, bytes: &Bytes) {
        self.splitter.push(bytes);
        while let Some(object) = self.splitter.next() {
            let sent = match serde_json::from_slice::<NewRecord>(&object) {
                Ok(record) => send(&self.proxy, &self.topic, record).await,
                Err(error) => Err(Error::bad_request(error.to_string())),
            };
            let told: Answer = match sent {
                Ok(sent) => Box::pin(settled(sent, Arc::clone(&self.cluster_id))),
                Err(error) => Box::pin(ready(refusal(&error).to_string())),
            };
            self.answers.push_back(told);
        }
        if self.splitter.waiting() > RECORD_BYTES_MAX {
            let what = format!("a record is larger than {RECORD_BYTES_MAX} bytes");
            self.end(Some(Error::new(413, what)));
        }
    }

    /// An answer, and all after it that are there by now.
    fn piece(&mut self, first: String) -> Bytes {
        let mut piece = first + "\n";
        let mut nobody = Context::from_waker(Waker::noop());
        while piece.len() < PIECE_BYTES
            && let Some(next) = self.answers.front_mut()
            && let Poll::Ready(told) = next.as_mut().poll(&mut nobody)
        {
            self.answers.pop_front();
            piece += &told;
            piece.push('\n');
        }
        piece.into()
    }
}

async fn settled(sent: Sent, cluster_id: Arc<str>) -> String {
    stored(sent, &cluster_id).await.unwrap_or_else(|error| refusal(&error).to_string())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    entries: Vec<NewRecord>,
}

/// A short list of records, each with an id of the client's.
pub(super) async fn produce_list(mut call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let topic = Str::copy_from(call.argument(1));
    let List { entries } = call.json().await?;
    if entries.is_empty() || entries.len() > LIST_MAX {
        let what = format!("a batch must have 1 to {LIST_MAX} entries, not {}", entries.len());
        return Err(Error::new(42208, what));
    }
    let mut ids: Vec<Option<&str>> = entries.iter().map(|entry| entry.id.as_deref()).collect();
    ids.sort_unstable();
    ids.dedup();
    if ids.len() != entries.len() || ids.contains(&None) {
        return Err(Error::new(42208, "each entry of a batch must have a unique id"));
    }
    let mut sent = Vec::new();
    for mut entry in entries {
        let id = entry.id.take().unwrap_or_default();
        sent.push((id, send(&call.proxy, &topic, entry).await));
    }
    let (mut successes, mut failures) = (Vec::new(), Vec::new());
    for (id, sent) in sent {
        let told = match sent {
            Ok(sent) => {
                let tell = |mut told: ProduceResponse<'_>| {
                    told.id = Some(id.clone());
                    json!(told)
                };
                sent.told(&place.cluster_id, None, tell).await
            }
            Err(error) => Err(error),
        };
        match told {
            Ok(told) => successes.push(told),
            Err(Error { code, message }) => {
                failures.push(json!({"id": id, "error_code": code, "message": message}));
            }
        }
    }
    let text = json!({"successes": successes, "failures": failures}).to_string();
    Ok(Response::new(207, JSON, text))
}
