//! The frontends of a cluster, and the backends to which they send loads.

use std::time::Duration;

use bytes::Bytes;
use connector_io::{Http, Method, Request, Response, TlsSettings, Unreachable, Url, encode};
use env::Env;
use serde_json::Value as Json;

use super::settings::Plan;
use crate::login::Login;
use crate::trouble::Trouble;

/// A load has no answer before it is finished. StarRocks itself ends it after so long.
const LOAD_MAX: Duration = Duration::from_secs(600);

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
    pub(crate) fn new(env: &Env, plan: &Plan) -> Result<Self, String> {
        let frontends = plan.servers.iter().map(|address| {
            let http = address.connection(env, &plan.tls, LOAD_MAX)?;
            Ok((format!("{}:{}", address.host, address.port), http))
        });
        let Login::Header(authorization) = Login::basic(&plan.user, &plan.password) else {
            return Err("there is no login".to_owned());
        };
        Ok(Server {
            env: env.clone(),
            frontends: frontends.collect::<Result<_, String>>()?,
            at: 0,
            backend: None,
            is_secure: plan.servers.iter().any(|address| address.secure),
            tls: plan.tls.clone(),
            authorization,
            database: encode(&plan.database, b""),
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
    pub(crate) async fn look_at(&mut self, table: &str) -> Result<(), Trouble> {
        let target = format!("/api/{}/{}/_schema", self.database, encode(table, b""));
        let headers = vec![("authorization".to_owned(), self.authorization.clone())];
        let request = Request { method: Method::GET, target, headers, body: Bytes::new() };
        let (place, http) = &mut self.frontends[self.at];
        let answer = http.send(&request).await?;
        match Trouble::of_status(place, &answer) {
            Some(trouble) => Err(trouble),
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
    ) -> Result<(), Trouble> {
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
        let answer = match http.send(&empty).await {
            Ok(answer) => answer,
            Err(error) => {
                self.at = (self.at + 1) % count;
                return Err(error.into());
            }
        };
        let place = place.clone();
        if answer.status != 307 {
            let trouble = Trouble::of_status(&place, &answer);
            return Err(trouble.unwrap_or_else(|| {
                let text = "does not say where to send rows; is it the HTTP port of a frontend?";
                Trouble::Hopeless(format!("{place} {text}"))
            }));
        }
        request.target = self.backend(answer.header("location").unwrap_or_default())?;
        let Some((place, http)) = &mut self.backend else { return Ok(()) };
        let answer = http.send(&request).await;
        if answer.is_err() {
            let failed = answer.map(drop).map_err(Trouble::from);
            self.backend = None;
            return failed;
        }
        judge(place, &answer?)
    }

    /// Prepares the connection to a backend, and returns the path there.
    fn backend(&mut self, location: &str) -> Result<String, Trouble> {
        let wrong = |reason: String| {
            Trouble::Hopeless(format!("the frontend names a backend that {reason}"))
        };
        let url = Url::read(location).map_err(|error| wrong(error.to_string()))?;
        if self.is_secure && !url.is_secure() {
            return Err(wrong("would get the password without TLS".to_owned()));
        }
        let port = url.port.unwrap_or_else(|| if url.is_secure() { 443 } else { 80 });
        let place = format!("{}:{port}", url.host);
        if self.backend.as_ref().is_none_or(|(known, _)| *known != place) {
            let tls = url.is_secure().then_some(&self.tls);
            let http = Http::new(&self.env, (&url.host, port), tls, LOAD_MAX);
            let http = http.map_err(|error| wrong(error.to_string()))?;
            self.backend = Some((place, http));
        }
        let target =
            location.split_once("://").and_then(|(_, rest)| rest.find('/').map(|at| &rest[at..]));
        Ok(target.unwrap_or("/").to_owned())
    }
}

/// What became of a load: the status is 200 for most failures, too.
fn judge(place: &str, answer: &Response) -> Result<(), Trouble> {
    if let Some(trouble) = Trouble::of_status(place, answer) {
        return Err(trouble);
    }
    let json: Json = serde_json::from_slice(&answer.body).unwrap_or_default();
    let text = |name: &str| json[name].as_str().unwrap_or_default();
    let message =
        format!("StarRocks says: {}: {} {}", text("Status"), text("Message"), text("ErrorURL"));
    let lower = message.to_ascii_lowercase();
    let says = |parts: &[&str]| parts.iter().any(|part| lower.contains(part));
    match text("Status") {
        "Success" | "Publish Timeout" | "OK" => Ok(()),
        // An earlier try got through, and only its answer was lost.
        "Label Already Exists" if text("ExistingJobStatus") == "FINISHED" => Ok(()),
        "Label Already Exists" => Err(Trouble::Away(message)),
        "" => Err(Trouble::Hopeless(format!("{place} answers no load: {}", answer.summary()))),
        _ if says(&["filtered rows", "quality", "parse", "json", "utf-8"]) => {
            Err(Trouble::Refused(message.trim_end().to_owned()))
        }
        _ if says(&[
            "unknown table",
            "unknown database",
            "denied",
            "not exist",
            "unknown column",
        ]) =>
        {
            Err(Trouble::Hopeless(message.trim_end().to_owned()))
        }
        _ => Err(Trouble::Away(message.trim_end().to_owned())),
    }
}
