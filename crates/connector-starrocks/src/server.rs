//! The frontends of a cluster, and the backends to which they send loads.

use std::time::Duration;

use bytes::Bytes;
use connector_io::{
    Auth, Error as RemoteError, Http, Method, Request, Response, TlsSettings, Unreachable, Url,
    encode,
};
use env::Env;
use serde_json::Value as Json;

use super::settings::Config;

/// A load has no answer before it is finished. StarRocks itself ends it after so long.
const LOAD_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) struct Server {
    env: Env,
    frontends: Vec<(String, Http)>,
    /// The frontend that answered last.
    at: usize,
    /// The last backend, with its connection.
    backend: Option<(String, Http)>,
    is_secure: bool,
    tls: TlsSettings,
    authorization: String,
    database: String,
}

impl Server {
    pub(crate) fn new(env: &Env, config: &Config) -> Result<Self, String> {
        let frontends = config.servers.iter().map(|address| {
            let http = address.client(env, &config.tls, LOAD_TIMEOUT)?;
            Ok((format!("{}:{}", address.host, address.port), http))
        });
        let Auth::Header(authorization) = Auth::basic(&config.user, &config.password) else {
            return Err("no credentials are configured".to_owned());
        };
        Ok(Server {
            env: env.clone(),
            frontends: frontends.collect::<Result<_, String>>()?,
            at: 0,
            backend: None,
            is_secure: config.servers.iter().any(|address| address.secure),
            tls: config.tls.clone(),
            authorization,
            database: encode(&config.database, b""),
        })
    }

    /// Connects to the first frontend that is there, and returns its address.
    pub(crate) async fn connect(&mut self) -> Result<String, Unreachable> {
        let count = self.frontends.len();
        loop {
            let (place, http) = &mut self.frontends[self.at];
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

    /// Looks whether a table is there.
    pub(crate) async fn check_table(&mut self, table: &str) -> Result<(), RemoteError> {
        let target = format!("/api/{}/{}/_schema", self.database, encode(table, b""));
        let headers = vec![("authorization".to_owned(), self.authorization.clone())];
        let request = Request { method: Method::GET, target, headers, body: Bytes::new() };
        let (place, http) = &mut self.frontends[self.at];
        let response = http.send(&request).await?;
        match RemoteError::from_status(place, &response) {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    /// Loads rows into a table. StarRocks takes no second load under one label.
    pub(crate) async fn load(
        &mut self,
        table: &str,
        label: &str,
        properties: &[(String, String)],
        body: Bytes,
    ) -> Result<(), RemoteError> {
        let target = format!("/api/{}/{}/_stream_load", self.database, encode(table, b""));
        let mut headers = vec![
            ("authorization".to_owned(), self.authorization.clone()),
            ("expect".to_owned(), "100-continue".to_owned()),
            ("label".to_owned(), label.to_owned()),
        ];
        headers.extend(properties.iter().cloned());
        let mut request = Request { method: Method::PUT, target, headers, body };
        // A frontend only tells where to send the rows, so it gets none.
        let empty = Request { body: Bytes::new(), ..request.clone() };
        let count = self.frontends.len();
        let (place, http) = &mut self.frontends[self.at];
        let response = match http.send(&empty).await {
            Ok(response) => response,
            Err(error) => {
                self.at = (self.at + 1) % count;
                return Err(error.into());
            }
        };
        let place = place.clone();
        if response.status != 307 {
            let error = RemoteError::from_status(&place, &response);
            return Err(error.unwrap_or_else(|| {
                let text =
                    "did not redirect to a backend; check that this is the HTTP port of a frontend";
                RemoteError::Fatal(format!("{place} {text}"))
            }));
        }
        request.target = self.backend(response.header("location").unwrap_or_default())?;
        let Some((place, http)) = &mut self.backend else { return Ok(()) };
        let response = http.send(&request).await;
        if response.is_err() {
            let failed = response.map(drop).map_err(RemoteError::from);
            self.backend = None;
            return failed;
        }
        check_load_response(place, &response?)
    }

    /// Prepares the connection to a backend, and returns the path there.
    fn backend(&mut self, location: &str) -> Result<String, RemoteError> {
        let wrong = |reason: String| {
            RemoteError::Fatal(format!("the frontend redirected to a backend URL that {reason}"))
        };
        let url = Url::read(location).map_err(|error| wrong(error.to_string()))?;
        if self.is_secure && !url.is_secure() {
            return Err(wrong("would receive the password without TLS".to_owned()));
        }
        let port = url.port.unwrap_or_else(|| if url.is_secure() { 443 } else { 80 });
        let place = format!("{}:{port}", url.host);
        if self.backend.as_ref().is_none_or(|(known, _)| *known != place) {
            let tls = url.is_secure().then_some(&self.tls);
            let http = Http::new(&self.env, (&url.host, port), tls, LOAD_TIMEOUT);
            let http = http.map_err(|error| wrong(error.to_string()))?;
            self.backend = Some((place, http));
        }
        let target =
            location.split_once("://").and_then(|(_, rest)| rest.find('/').map(|at| &rest[at..]));
        Ok(target.unwrap_or("/").to_owned())
    }
}

/// What became of a load: the status is 200 for most failures, too.
fn check_load_response(place: &str, response: &Response) -> Result<(), RemoteError> {
    if let Some(error) = RemoteError::from_status(place, response) {
        return Err(error);
    }
    let json: Json = serde_json::from_slice(&response.body).unwrap_or_default();
    let text = |name: &str| json[name].as_str().unwrap_or_default();
    let message =
        format!("StarRocks error: {}: {} {}", text("Status"), text("Message"), text("ErrorURL"));
    let lower = message.to_ascii_lowercase();
    let says = |parts: &[&str]| parts.iter().any(|part| lower.contains(part));
    match text("Status") {
        "Success" | "Publish Timeout" | "OK" => Ok(()),
        // An earlier try got through, and only its answer was lost.
        "Label Already Exists" if text("ExistingJobStatus") == "FINISHED" => Ok(()),
        "Label Already Exists" => Err(RemoteError::Retriable(message)),
        "" => Err(RemoteError::Fatal(format!(
            "{place} did not return a Stream Load result: {}",
            response.summary()
        ))),
        _ if says(&["filtered rows", "quality", "parse", "json", "utf-8"]) => {
            Err(RemoteError::Rejected(message.trim_end().to_owned()))
        }
        _ if says(&[
            "unknown table",
            "unknown database",
            "denied",
            "not exist",
            "unknown column",
        ]) =>
        {
            Err(RemoteError::Fatal(message.trim_end().to_owned()))
        }
        _ => Err(RemoteError::Retriable(message.trim_end().to_owned())),
    }
}
