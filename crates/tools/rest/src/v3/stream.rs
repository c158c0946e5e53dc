//! Records that come singly or one after another in a request without an end. Each gets an answer,
//! in order, while later ones are on their way.

use std::collections::VecDeque;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use web::{BodyStream, RequestBody, RequestMemory, Response, parsing_bytes};
use wire::Str;

use super::records::{NewRecord, ProduceResponse, Sent, send};
use super::resource::ClusterLinks;
use crate::answer::JSON;
use crate::call::{Call, read_flat};
use crate::data::Splitter;
use crate::error::Error;
use crate::proxy::Proxy;

/// Records of one stream that are not answered yet.
const IN_FLIGHT_MAX: usize = 1_000;
const IN_FLIGHT_BYTES: usize = 4 << 20;
/// What an answer takes while it waits.
const ANSWER_BYTES: usize = 512;
/// The splitter gets this much at a time.
const INPUT_BYTES: usize = 64 << 10;
const RESERVATION_STEP: usize = 16 << 10;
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
    let memory = call.body.memory();
    let mut unread = Bytes::new();
    if !call.is_stream {
        unread = read_flat(&mut call).await?;
        memory.reserve(parsing_bytes(first_value(&unread))).await?;
        let mut records = serde_json::Deserializer::from_slice(&unread).into_iter::<NewRecord>();
        let first = records.next().ok_or_else(Error::no_body)?;
        let record = first.map_err(|error| Error::bad_request(error.to_string()))?;
        let rest = unread.get(records.byte_offset()..).unwrap_or_default();
        // Several are answered as a stream is.
        if rest.trim_ascii().is_empty() {
            let sent = send(&call.proxy, &topic, record).await?;
            return Ok(Response::new(200, JSON, stored(sent, &place.cluster_id).await?));
        }
    }
    let env = call.proxy.cluster().env().clone();
    let account = memory.account();
    let stream = Stream {
        proxy: call.context.proxy,
        topic,
        cluster_id: place.cluster_id.into(),
        body: call.body,
        memory,
        body_bytes: unread.len(),
        unread,
        splitter: Splitter::default(),
        answers: VecDeque::new(),
        in_flight_bytes: 0,
        is_over: false,
    };
    let run = |sender| async move { env.metered(&account, Box::pin(stream.run(sender))).await };
    Ok(Response::new(200, JSON, BodyStream::made_by(run)))
}

/// The first JSON value of a large text, or else the whole text.
fn first_value(text: &[u8]) -> &[u8] {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    let is_found = text.len() > INPUT_BYTES && values.next().is_some_and(|first| first.is_ok());
    if is_found { &text[..values.byte_offset()] } else { text }
}

/// An answer as JSON.
type Answer = Pin<Box<dyn Future<Output = String> + Send>>;

struct Stream {
    proxy: Proxy,
    topic: Str,
    cluster_id: Arc<str>,
    body: RequestBody,
    memory: RequestMemory,
    /// The size of a body that was read whole.
    body_bytes: usize,
    /// What has arrived, and the splitter has not got yet.
    unread: Bytes,
    splitter: Splitter,
    /// What will be answered, in order, each with the memory of its record.
    answers: VecDeque<(Answer, usize)>,
    in_flight_bytes: usize,
    is_over: bool,
}

impl Stream {
    async fn run(mut self, sender: mpsc::Sender<Bytes>) {
        loop {
            if let Err(error) = self.send_complete().await {
                self.end(Some(error));
            }
            if self.answers.is_empty() {
                if self.is_over {
                    return;
                }
                self.memory.release_above(self.held());
            }
            let has_room = self.has_room();
            let first = self.answers.front_mut();
            let told = async {
                match first {
                    Some((first, _)) => first.as_mut().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                told = told => {
                    if sender.send(self.piece(told)).await.is_err() {
                        return;
                    }
                }
                next = self.body.next(), if has_room => match next {
                    Some(Ok(bytes)) => self.unread = bytes,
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

    fn has_room(&self) -> bool {
        !self.is_over
            && self.answers.len() < IN_FLIGHT_MAX
            && self.in_flight_bytes < IN_FLIGHT_BYTES
    }

    /// The memory of the input and of the records in flight. A buffer that grows doubles.
    fn held(&self) -> usize {
        self.body_bytes + 2 * self.splitter.waiting() + self.in_flight_bytes
    }

    /// Makes sure of `more` memory, in steps.
    async fn reserve(&mut self, more: usize) -> Result<(), Error> {
        let needed = (self.held() + more).next_multiple_of(RESERVATION_STEP);
        Ok(self.memory.reserve(needed).await?)
    }

    fn end(&mut self, problem: Option<Error>) {
        self.is_over = true;
        self.splitter = Splitter::default();
        if let Some(problem) = problem {
            self.answers.push_back((Box::pin(ready(refusal(&problem).to_string())), 0));
        }
    }

    /// Sends the records that are complete, as far as there is room. If there is room afterwards,
    /// nothing is unread.
    async fn send_complete(&mut self) -> Result<(), Error> {
        while self.has_room() {
            if let Some(object) = self.splitter.next() {
                self.reserve(parsing_bytes(&object)).await?;
                self.send_one(&object).await;
            } else if self.splitter.waiting() > RECORD_BYTES_MAX {
                let what = format!("a record is larger than {RECORD_BYTES_MAX} bytes");
                return Err(Error::new(413, what));
            } else if self.unread.is_empty() {
                break;
            } else {
                let input = self.unread.split_to(self.unread.len().min(INPUT_BYTES));
                self.reserve(2 * input.len()).await?;
                self.splitter.push(&input);
            }
        }
        Ok(())
    }

    async fn send_one(&mut self, object: &[u8]) {
        let sent = match serde_json::from_slice::<NewRecord>(object) {
            Ok(record) => send(&self.proxy, &self.topic, record).await,
            Err(error) => Err(Error::bad_request(error.to_string())),
        };
        let size = ANSWER_BYTES + sent.as_ref().map_or_else(|it| it.message.len(), Sent::size);
        let told: Answer = match sent {
            Ok(sent) => Box::pin(settled(sent, Arc::clone(&self.cluster_id))),
            Err(error) => Box::pin(ready(refusal(&error).to_string())),
        };
        self.in_flight_bytes += size;
        self.answers.push_back((told, size));
    }

    /// Takes the first answer, which is `first`, and all after it that are there by now.
    fn piece(&mut self, first: String) -> Bytes {
        let mut piece = first;
        let mut nobody = Context::from_waker(Waker::noop());
        loop {
            piece.push('\n');
            self.in_flight_bytes -= self.answers.pop_front().map_or(0, |(_, size)| size);
            let next = self.answers.front_mut().filter(|_| piece.len() < PIECE_BYTES);
            match next.map(|(next, _)| next.as_mut().poll(&mut nobody)) {
                Some(Poll::Ready(told)) => piece += &told,
                Some(Poll::Pending) | None => return piece.into(),
            }
        }
    }
}

async fn settled(sent: Sent, cluster_id: Arc<str>) -> String {
    stored(sent, &cluster_id).await.unwrap_or_else(|error| refusal(&error).to_string())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List<T> {
    entries: Vec<T>,
}

/// A short list of records, each with an id of the client's.
pub(super) async fn produce_list(mut call: Call) -> Result<Response, Error> {
    let place = ClusterLinks::of(&call).await?;
    let topic = Str::copy_from(call.argument(1));
    let body = call.bytes().await?;
    // An entry takes a hundred times the bytes of `{}`, so they are counted first.
    let count = web::api::parse_json::<List<IgnoredAny>>(&body)?.entries.len();
    if !(1..=LIST_MAX).contains(&count) {
        let what = format!("a batch must have 1 to {LIST_MAX} entries, not {count}");
        return Err(Error::new(42208, what));
    }
    let List::<NewRecord> { entries } = web::api::parse_json(&body)?;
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
