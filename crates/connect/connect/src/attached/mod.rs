//! One REST API for the native worker, the Java workers and attached clusters.
//!
//! A request about a connector goes to the cluster that has its name. A new connector goes to the
//! first cluster that has its classes.

mod gaps;
mod history;
mod placement;
mod plugins;
mod rejection;
mod remote;
mod reports;

use std::sync::Arc;

use bytes::Bytes;
use change_history::HIDDEN;
use client_core::Partial;
use futures_util::future::join_all;
use security::Operation;
use serde_json::Value;
use web::url::{Query, encode, segments};
use web::{Answering, Body, Handler, HeaderMap, Method, Request, Response};

use crate::api::{ALL, BODY_BYTES_MAX, Caller, JSON, denied, operation};
use crate::error::ApiError;
use crate::herder::Herder;
use crate::java::{JavaWorker, State};
use crate::owner::OWNER;
use crate::secrets::is_secret;
use gaps::{Gap, reported};
use placement::{Cause, Placement};
pub use remote::Remote;

const HIDDEN_NAMESAKE: &str = "it may have another connector of this name";

/// A native connector hides another of the same name. A request with `attached=false` leaves out the
/// attached clusters.
#[derive(Clone)]
pub struct Attached {
    /// Has the native worker's plugins and settings.
    pub herder: Herder,
    /// The native worker's API, with the caller's permissions.
    pub own: Arc<dyn Handler>,
    /// The same with all permissions, to look up names.
    pub lookup: Arc<dyn Handler>,
    pub remotes: Vec<Remote>,
    /// Never a tenant's user.
    pub caller: Option<Caller>,
}

/// A request whose body has been read.
#[derive(Clone, Default)]
struct Call {
    method: Method,
    path: String,
    segments: Vec<String>,
    query: String,
    parameters: Query,
    headers: HeaderMap,
    body: Bytes,
}

impl Call {
    fn request(&self) -> Request {
        let Self { method, path, query, headers, body, .. } = self.clone();
        Request { method, path, query, headers, body: body.into() }
    }

    /// Null if the body is invalid, which the worker that gets it reports.
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    fn audit(&self) {
        crate::api::audit::begin_unrouted(&self.method, &self.path, &self.body);
    }

    /// Encodes the path again, so that the other worker reads it as it was authorized.
    async fn send(&self, remote: &Remote) -> Result<Response, ApiError> {
        if self.segments.iter().any(|it| it == "." || it == "..") {
            return Err(ApiError::new(404, "HTTP 404 Not Found"));
        }
        let path = Vec::from_iter(self.segments.iter().map(|it| encode(it))).join("/");
        let mark = if self.query.is_empty() { "" } else { "?" };
        let target = format!("/{path}{mark}{}", self.query);
        let reply = remote.send(self.method.clone(), target, self.body.clone()).await?;
        Ok(Response::new(reply.status, if reply.body.is_empty() { "" } else { JSON }, reply.body))
    }
}

impl Attached {
    async fn serve(mut self, request: Request) -> Result<Response, ApiError> {
        let parameters = Query::read(&request.query).unwrap_or_default();
        self.remotes.retain(|it| !it.is_attached() || parameters.get("attached") != Some("false"));
        if self.remotes.is_empty() {
            return Ok(self.own.answer(request).await);
        }
        let Request { method, path, query, headers, body } = request;
        let body = body.read(BODY_BYTES_MAX).await;
        let body = body.map_err(|error| ApiError::new(error.status(), error.to_string()))?;
        let segments = segments(&path).unwrap_or_default();
        let call = Call { method, path, segments, query, parameters, headers, body };
        let words: Vec<&str> = call.segments.iter().map(String::as_str).collect();
        match (call.method.as_str(), &words[..]) {
            ("GET" | "HEAD", ["connectors"]) => Box::pin(self.list(&call)).await,
            ("POST", ["connectors"]) => Box::pin(self.create(&call)).await,
            (_, ["connectors", name, rest @ ..]) => Box::pin(self.named(&call, name, rest)).await,
            ("GET", ["metrics"]) => Box::pin(self.metrics(&call)).await,
            _ if !self.is_administrator() => Ok(self.own.answer(call.request()).await),
            ("GET", ["connector-plugins"]) => Box::pin(self.plugins(&call)).await,
            ("GET", ["connector-plugins", class, "config"]) => {
                Box::pin(self.definitions(&call, class)).await
            }
            ("PUT", ["connector-plugins", _, "config", "validate"]) => {
                Box::pin(self.validate(&call)).await
            }
            ("PUT", ["connector-plugins", _, "config", "test"]) => Box::pin(self.test(&call)).await,
            ("GET" | "PUT", ["admin", "loggers", _]) => Box::pin(self.logger(&call)).await,
            _ => Ok(self.own.answer(call.request()).await),
        }
    }

    fn is_administrator(&self) -> bool {
        self.caller.as_ref().is_none_or(Caller::is_administrator)
    }

    /// Whether the caller may change a connector that is not native.
    fn sees_secrets(&self, operations: i32) -> bool {
        self.is_administrator() && Operation::AlterConfigs.is_in(operations)
    }

    /// Attached clusters have permissions of their own, so only administrators reach them.
    fn reaches(&self, remote: &Remote) -> bool {
        !remote.is_attached() || self.is_administrator()
    }

    async fn operations(&self, names: &[String]) -> Result<Vec<i32>, ApiError> {
        match &self.caller {
            Some(caller) => Box::pin(caller.operations(&self.herder, names)).await,
            None => Ok(vec![ALL; names.len()]),
        }
    }

    async fn operations_on(&self, name: &str) -> Result<i32, ApiError> {
        Ok(self.operations(&[name.to_owned()]).await?.pop().unwrap_or(0))
    }

    /// Also true if the native worker fails, so that the caller gets its error.
    async fn is_native(&self, name: &str) -> bool {
        let call = Call { path: format!("/connectors/{}", encode(name)), ..Call::default() };
        self.lookup.answer(call.request()).await.status != 404
    }

    /// The cluster that has a connector. Without one, the gaps are the clusters that may have it.
    ///
    /// It reads the lists, because a worker that is starting responds to everything with 404.
    async fn home(
        &self,
        name: &str,
        is_creation: bool,
    ) -> Result<Partial<Option<&Remote>, Gap>, ApiError> {
        let mut gaps = Vec::new();
        let mut error = None;
        for remote in &self.remotes {
            if !is_creation && !self.reaches(remote) {
                continue;
            }
            match remote.connectors("").await.map(Partial::into_parts) {
                Ok((known, own)) if !known.contains_key(name) => gaps.extend(own),
                Ok((_, own)) => match own.into_iter().next() {
                    None => return Ok(Partial::new(Some(remote), Vec::new())),
                    // The name was there at the last poll, so it is not free.
                    Some(gap) => error = Some(gap.into()),
                },
                Err(failure) => error = Some(failure),
            }
        }
        error.map_or_else(|| Ok(Partial::new(None, gaps)), Err)
    }

    async fn list(&self, call: &Call) -> Result<Response, ApiError> {
        let own = self.own.answer(call.request()).await;
        let Some(mut all) = json_of(&own) else { return Ok(own) };
        let has_runtime = call.parameters.all("expand").any(|it| it == "runtime");
        let remotes = Vec::from_iter(self.remotes.iter().filter(|it| self.reaches(it)));
        let requests = Vec::from_iter(remotes.iter().map(|it| it.connectors(&call.query)));
        let lists = join_all(requests).await;
        let mut gaps = Vec::new();
        for (remote, listed) in remotes.into_iter().zip(lists) {
            let (entries, own) = listed?.into_parts();
            gaps.extend(own);
            let names = Vec::from_iter(entries.keys().cloned());
            let operations = self.operations(&names).await?;
            for ((name, mut entry), operations) in entries.into_iter().zip(operations) {
                if !Operation::DescribeConfigs.is_in(operations) {
                    redact(&mut entry);
                } else if !self.sees_secrets(operations) {
                    hide_secrets(&mut entry, false);
                }
                if has_runtime && entry.is_object() {
                    entry["runtime"] = remote.name().into();
                }
                match &mut all {
                    _ if !Operation::Describe.is_in(operations) => {}
                    Value::Array(known) if known.iter().all(|it| text(it) != name) => {
                        known.push(name.into())
                    }
                    Value::Object(known) if entry.is_object() => {
                        _ = known.entry(name).or_insert(entry)
                    }
                    _ => {}
                }
            }
        }
        reported(Response::new(200, JSON, all.to_string()), gaps, "its connectors may be missing")
    }

    async fn create(&self, call: &Call) -> Result<Response, ApiError> {
        let body = call.json();
        // Apache Kafka trims the name.
        let name = body["name"].as_str().unwrap_or_else(|| text(&body["config"]["name"])).trim();
        if !Operation::Create.is_in(self.operations_on(name).await?) || self.is_native(name).await {
            return Ok(self.own.answer(call.request()).await);
        }
        let (home, gaps) = self.home(name, true).await?.into_parts();
        if let Some(remote) = home {
            let place = if remote.is_attached() { remote.name() } else { "the Java workers" };
            return Err(ApiError::new(409, format!("Connector {name} already exists, in {place}")));
        }
        let remote = match self.former_home(name, &body["config"]) {
            None => self.destination(&body["config"]).await?,
            home => home,
        };
        let response = if let Some(remote) = remote {
            call.audit();
            check_config(remote, &body["config"])?;
            Box::pin(self.send_recorded(call, remote, name)).await?
        } else {
            Box::pin(self.create_native(call)).await
        };
        reported(response, gaps, HIDDEN_NAMESAKE)
    }

    async fn named(&self, call: &Call, name: &str, rest: &[&str]) -> Result<Response, ApiError> {
        let is_creation = operation(&call.method, rest, false) == Operation::Create;
        let is_native = self.is_native(name).await;
        let (home, gaps) = if is_native {
            (None, Vec::new())
        } else if is_creation {
            self.home(name, true).await?.into_parts()
        } else {
            // A 404 would say that a connector of a cluster that is down has been deleted.
            (self.home(name, false).await?.complete()?, Vec::new())
        };
        let response = Box::pin(self.send_home(call, name, rest, is_native, home)).await?;
        reported(response, gaps, HIDDEN_NAMESAKE)
    }

    /// Sends a request about a connector to the cluster that has it, or that is to get it.
    async fn send_home(
        &self,
        call: &Call,
        name: &str,
        rest: &[&str],
        is_native: bool,
        home: Option<&Remote>,
    ) -> Result<Response, ApiError> {
        let is_creation = operation(&call.method, rest, false) == Operation::Create;
        let config = if rest == ["config"] { call.json() } else { Value::Null };
        let remote = match home {
            None if is_creation && config.is_object() => self.destination(&config).await?,
            home => home,
        };
        let Some(remote) = remote else {
            let response = if is_creation && !is_native {
                Box::pin(self.create_native(call)).await
            } else {
                self.own.answer(call.request()).await
            };
            return Box::pin(self.with_placement(call, name, None, response)).await;
        };
        call.audit();
        let needed = operation(&call.method, rest, is_native || home.is_some());
        let operations = self.operations_on(name).await?;
        if !needed.is_in(operations) {
            return Err(denied(needed, name));
        }
        if needed == Operation::AlterConfigs && !self.is_administrator() {
            let text = "changing a connector with Java plugins requires Alter on the cluster";
            return Err(ApiError::new(403, text));
        }
        if is_native {
            return Err(ApiError::bad(format!(
                "connector {name} cannot change from built-in classes to Java plugins, which it \
                 would need because {}; create another connector, and give it this one's offsets",
                Cause::of(self.herder.worker(), &config)
            )));
        }
        check_config(remote, &config)?;
        let mut response = Box::pin(self.send_recorded(call, remote, name)).await?;
        if !(Operation::DescribeConfigs.is_in(operations) && self.sees_secrets(operations))
            && let Some(mut body) = json_of(&response)
        {
            if !Operation::DescribeConfigs.is_in(operations) {
                redact(&mut body);
            }
            let is_config =
                call.method == Method::GET && matches!(rest, ["config" | "tasks-config"]);
            hide_secrets(&mut body, is_config);
            response.body = body.to_string().into();
        }
        Box::pin(self.with_placement(call, name, Some(remote), response)).await
    }

    /// With `expand=runtime`, adds the placement to a status, or to the response to a new config.
    async fn with_placement(
        &self,
        call: &Call,
        name: &str,
        remote: Option<&Remote>,
        mut response: Response,
    ) -> Result<Response, ApiError> {
        let is_status = match (call.method.as_str(), call.segments.get(2..)) {
            _ if call.parameters.all("expand").all(|it| it != "runtime") => return Ok(response),
            ("GET", Some([last])) if last == "status" => true,
            ("PUT", Some([last])) if last == "config" => false,
            _ => return Ok(response),
        };
        let Some(mut body) = json_of(&response) else { return Ok(response) };
        let config = match remote {
            Some(remote) if is_status => remote.config(name).await?,
            _ => call.json(),
        };
        let sees_config = Operation::DescribeConfigs.is_in(self.operations_on(name).await?);
        Placement::new(self.herder.worker(), remote, &config).add_to(&mut body, sees_config);
        response.body = body.to_string().into();
        Ok(response)
    }

    async fn metrics(&self, call: &Call) -> Result<Response, ApiError> {
        let (mut own, mut names) = (self.own.answer(call.request()).await, Vec::new());
        for remote in &self.remotes {
            names.extend(remote.polled.lock().connectors.keys().cloned());
        }
        let sees_all = self.is_administrator()
            || self.operations(&names).await?.iter().all(|it| Operation::Describe.is_in(*it));
        if sees_all
            && own.status == 200
            && let Body::Full(page) = &own.body
        {
            let page = Remote::add_metrics(&self.remotes, Some(&self.herder), page.to_vec());
            own.body = Bytes::from(page).into();
        }
        Ok(own)
    }

    /// A logger may be the native worker's, that of a running Java worker, or both.
    async fn logger(&self, call: &Call) -> Result<Response, ApiError> {
        let own = self.own.answer(call.request()).await;
        let is_ready =
            |it: &&Remote| matches!(it.worker().map(JavaWorker::state), Some(State::Ready { .. }));
        let Some(remote) = self.remotes.iter().find(is_ready) else { return Ok(own) };
        let java = call.send(remote).await?;
        Ok(if own.status == 404 || java.status >= 500 { java } else { own })
    }
}

/// Rejects the settings of Ottla that the Java worker would ignore.
fn check_config(remote: &Remote, config: &Value) -> Result<(), ApiError> {
    for (name, value) in config.as_object().into_iter().flatten() {
        let is_own =
            (name == OWNER && !text(value).is_empty()) || text(value).contains("${service:");
        if is_own && !remote.is_attached() {
            let reason = "owners and named services are not available with Java plugins";
            return Err(ApiError::bad(format!("{name}: {reason}")));
        }
    }
    if remote.is_attached() { Ok(()) } else { placement::check_masks(config) }
}

/// Removes what needs DescribeConfigs: settings, and errors, which can quote them.
fn redact(value: &mut Value) {
    match value {
        Value::Array(all) => all.iter_mut().for_each(redact),
        Value::Object(fields) => {
            fields.retain(|name, _| name != "trace");
            if let Some(Value::Object(config)) = fields.get_mut("config") {
                config.retain(|name, _| name == "name" || name == "connector.class");
            }
            fields.values_mut().for_each(redact);
        }
        _ => {}
    }
}

/// Hides the secrets of every config in a response. `is_config` if the value is a part of one.
fn hide_secrets(value: &mut Value, is_config: bool) {
    match value {
        Value::Array(all) => all.iter_mut().for_each(|it| hide_secrets(it, is_config)),
        Value::Object(fields) => {
            for (name, field) in fields {
                if is_config && is_secret(name, text(field), &[]) {
                    *field = HIDDEN.into();
                }
                hide_secrets(field, is_config || name == "config");
            }
        }
        _ => {}
    }
}

/// The body of a successful response.
fn json_of(response: &Response) -> Option<Value> {
    match &response.body {
        Body::Full(body) if response.status < 300 => serde_json::from_slice(body).ok(),
        _ => None,
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

impl Handler for Attached {
    fn answer(&self, request: Request) -> Answering {
        let all = self.clone();
        Box::pin(async move {
            let answered = all.serve(request).await;
            answered.unwrap_or_else(|error| Response::error(error.status.into(), &error.message))
        })
    }
}
