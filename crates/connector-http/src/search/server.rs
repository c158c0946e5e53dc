//! The nodes of a cluster.

use std::io::Write as _;

use bytes::Bytes;
use connector_io::{Http, Method, Request, Unreachable, encode};
use env::Env;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value as Json;

use super::settings::Plan;
use crate::login::Session;
use crate::trouble::Trouble;

pub(crate) struct Server {
    /// One connection for each node.
    nodes: Vec<(String, Http)>,
    /// The node that answered last.
    at: usize,
    session: Session,
    compress: bool,
}

/// What became of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The server has too much to do.
    Later(String),
    Refused(String),
}

impl Server {
    pub(crate) fn new(env: &Env, plan: &Plan) -> Result<Self, String> {
        let nodes = plan.nodes.iter().map(|node| {
            let http = node.connection(env, &plan.tls, plan.limit)?;
            Ok((format!("{}:{}", node.host, node.port), http))
        });
        Ok(Server {
            nodes: nodes.collect::<Result<_, String>>()?,
            at: 0,
            session: Session::new(env, plan.login.clone(), &plan.tls, plan.limit),
            compress: plan.compress,
        })
    }

    /// Connects to the first node that is there, and returns its address.
    pub(crate) async fn connect(&mut self) -> Result<String, Unreachable> {
        let count = self.nodes.len();
        loop {
            let (place, http) = &mut self.nodes[self.at];
            match http.connect().await {
                Ok(()) => return Ok(place.clone()),
                Err(error) if self.at + 1 == count => {
                    self.at = 0;
                    return Err(error);
                }
                Err(_) => self.at += 1,
            }
        }
    }

    /// Sends a request with a body of JSON, or of lines of it.
    pub(crate) async fn call(
        &mut self,
        method: Method,
        target: String,
        body: Option<Bytes>,
    ) -> Result<Json, Trouble> {
        let kind = if target.ends_with("/_bulk") { "x-ndjson" } else { "json" };
        let mut headers = Vec::new();
        let mut content = body.unwrap_or_default();
        if !content.is_empty() {
            headers.push(("content-type".to_owned(), format!("application/{kind}")));
            if self.compress {
                content = compressed(&content);
                headers.push(("content-encoding".to_owned(), "gzip".to_owned()));
            }
        }
        if let Some(value) = self.session.header().await? {
            headers.push(("authorization".to_owned(), value));
        }
        let count = self.nodes.len();
        let (place, http) = &mut self.nodes[self.at];
        let answer = http.send(&Request { method, target, headers, body: content }).await;
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                self.at = (self.at + 1) % count;
                return Err(error.into());
            }
        };
        if let Some(trouble) = Trouble::of_status(place, &answer) {
            return Err(trouble);
        }
        if answer.body.is_empty() {
            return Ok(Json::Null);
        }
        let json = serde_json::from_slice(&answer.body);
        json.map_err(|_| Trouble::Hopeless(format!("{place} does not answer with JSON")))
    }

    /// Returns the types of an index's fields; `None` if there is no such index.
    pub(crate) async fn mapping(&mut self, index: &str) -> Result<Option<Json>, Trouble> {
        let target = format!("/{}/_mapping?ignore_unavailable=true", encode(index, b""));
        let found = self.call(Method::GET, target, None).await?;
        let index = found.as_object().and_then(|indices| indices.values().next());
        Ok(index.map(|index| index["mappings"].clone()))
    }

    /// Writes documents, and says what became of each.
    pub(crate) async fn bulk(&mut self, lines: Bytes) -> Result<Vec<Outcome>, Trouble> {
        let answer = self.call(Method::POST, "/_bulk".to_owned(), Some(lines)).await?;
        let items = answer["items"].as_array();
        let items = items.ok_or_else(|| Trouble::Away("the answer has no items".to_owned()))?;
        Ok(items.iter().map(outcome).collect())
    }
}

fn outcome(item: &Json) -> Outcome {
    let Some((action, item)) = item.as_object().and_then(|item| item.iter().next()) else {
        return Outcome::Later("the answer has an empty item".to_owned());
    };
    let text = || {
        let part = |name: &str| item["error"][name].as_str().unwrap_or_default();
        let cause = item.pointer("/error/caused_by/reason").and_then(|cause| cause.as_str());
        let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
        format!("{}: {}{cause}", part("type"), part("reason"))
    };
    match item["status"].as_u64().unwrap_or_default() {
        200..=299 => Outcome::Done,
        // It is gone already.
        404 if action == "delete" => Outcome::Done,
        // A later version is there, or the same one after a failure.
        409 if action != "update" => Outcome::Done,
        409 | 429 | 500.. => Outcome::Later(text()),
        _ => Outcome::Refused(text()),
    }
}

fn compressed(content: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    // Writing into memory does not fail.
    let _ = encoder.write_all(content);
    encoder.finish().unwrap_or_default().into()
}
