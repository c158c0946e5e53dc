//! The nodes of a cluster.

use std::io::Write as _;

use bytes::Bytes;
use connector_io::{
    Authenticator, Error as RemoteError, Http, Method, Request, Unreachable, encode,
};
use env::Env;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value as Json;

use super::settings::Config;

pub(crate) struct Server {
    /// One connection for each node.
    nodes: Vec<(String, Http)>,
    /// The node that answered last.
    at: usize,
    authenticator: Authenticator,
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
    pub(crate) fn new(env: &Env, config: &Config) -> Result<Self, String> {
        let nodes = config.nodes.iter().map(|node| {
            let http = node.client(env, &config.tls, config.timeout)?;
            Ok((format!("{}:{}", node.host, node.port), http))
        });
        Ok(Server {
            nodes: nodes.collect::<Result<_, String>>()?,
            at: 0,
            authenticator: Authenticator::new(
                env,
                config.auth.clone(),
                &config.tls,
                config.timeout,
            ),
            compress: config.compress,
        })
    }

    /// Connects to the first node that is there, and returns its address.
    pub(crate) async fn connect(&mut self) -> Result<String, Unreachable> {
        let count = self.nodes.len();
        loop {
            let (server, http) = &mut self.nodes[self.at];
            match http.connect().await {
                Ok(()) => return Ok(server.clone()),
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
    ) -> Result<Json, RemoteError> {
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
        if let Some(value) = self.authenticator.header().await? {
            headers.push(("authorization".to_owned(), value));
        }
        let count = self.nodes.len();
        let (server, http) = &mut self.nodes[self.at];
        let response = http.send(&Request { method, target, headers, body: content }).await;
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                self.at = (self.at + 1) % count;
                return Err(error.into());
            }
        };
        if let Some(error) = RemoteError::from_status(server, &response) {
            return Err(error);
        }
        if response.body.is_empty() {
            return Ok(Json::Null);
        }
        let json = serde_json::from_slice(&response.body);
        json.map_err(|_| {
            RemoteError::Fatal(format!("the response from {server} is not valid JSON"))
        })
    }

    /// Returns the types of an index's fields; `None` if there is no such index.
    pub(crate) async fn mapping(&mut self, index: &str) -> Result<Option<Json>, RemoteError> {
        let target = format!("/{}/_mapping?ignore_unavailable=true", encode(index, b""));
        let found = self.call(Method::GET, target, None).await?;
        let index = found.as_object().and_then(|indices| indices.values().next());
        Ok(index.map(|index| index["mappings"].clone()))
    }

    /// Writes documents, and says what became of each.
    pub(crate) async fn bulk(&mut self, lines: Bytes) -> Result<Vec<Outcome>, RemoteError> {
        let response = self.call(Method::POST, "/_bulk".to_owned(), Some(lines)).await?;
        let items = response["items"].as_array();
        let items = items
            .ok_or_else(|| RemoteError::Retriable("the bulk response has no items".to_owned()))?;
        Ok(items.iter().map(outcome).collect())
    }
}

fn outcome(item: &Json) -> Outcome {
    let Some((action, item)) = item.as_object().and_then(|item| item.iter().next()) else {
        return Outcome::Later("the bulk response has an empty item".to_owned());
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
