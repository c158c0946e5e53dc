//! The HTTP client of Schema Registry's REST API.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use env::{Clock, Env};
use schema::framing::SchemaId;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use web::client::{ClientRequest, ask_over};
use web::header::{HeaderName, HeaderValue};
use web::url::encode;
use web::{Body, Handler, HeaderMap, Method, Request, header};

use crate::rules::{Metadata, Role, RuleSet, Rules, UnappliedRule};
use crate::server::{self, LocalRegistry, SchemaRegistry};
use crate::{ParsedSchema, subject};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(2);
const READ_BACK_BACKOFF: Duration = Duration::from_millis(100);
const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/vnd.schemaregistry.v1+json");
/// Makes the registry include the subject and the version in its response for an ID.
const ALL_PROPERTIES: HeaderName = HeaderName::from_static("confluent-accept-unknown-properties");

/// Sends requests to one Schema Registry. It caches nothing; [`Registry`](crate::Registry) does.
pub struct Client {
    env: Env,
    /// Replicas of the registry, each with the path of its URL. There is at least one, unless
    /// there is a `handler`.
    servers: Vec<(SchemaRegistry, String)>,
    handler: Option<Arc<dyn Handler>>,
    local: Option<LocalRegistry>,
    /// The one that responded last.
    current: AtomicUsize,
    headers: HeaderMap,
}

/// Why a request to Schema Registry failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// There was no response.
    #[error("{0}")]
    Unreachable(String),
    /// The response has an error status.
    #[error("{message}")]
    Status { status: u16, message: String },
    #[error("invalid response: {0}")]
    InvalidResponse(String),
    #[error("the schema has more than {} references", schema::limits::MAX_REFERENCES)]
    TooManyReferences,
}

impl RequestError {
    /// The status of the response, if that was the error.
    pub fn status(&self) -> Option<u16> {
        if let Self::Status { status, .. } = self { Some(*status) } else { None }
    }

    /// Whether the registry is unavailable, so that the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Status { status: 500.., .. })
    }
}

/// A registered schema.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schema {
    #[serde(default)]
    pub id: i32,
    /// With its context. If it is `None` or only a context, `version` is 0.
    #[serde(default)]
    pub subject: Option<String>,
    #[serde(default)]
    pub version: i32,
    pub schema: String,
    /// `None` means Avro.
    #[serde(default)]
    pub schema_type: Option<String>,
    #[serde(default)]
    pub(crate) references: Vec<Reference>,
    pub(crate) rule_set: Option<RuleSet>,
    pub(crate) metadata: Option<Box<Metadata>>,
}

/// The ID to write records with.
#[derive(Debug)]
pub struct WriterId {
    pub id: i32,
    /// See [`Client::writer_rules`].
    pub rules: Option<Arc<ParsedSchema>>,
}

impl Schema {
    /// Checks that records may be written with this schema as they are.
    ///
    /// # Errors
    /// It has a rule that writers must apply.
    pub fn check_writable(&self) -> Result<(), UnappliedRule> {
        Rules::of(self, &Clock::os()).and_then(|it| it.first_required(self.id)).map_or(Ok(()), Err)
    }

    /// Checks that records may be written with this schema and its [`Client::writer_rules`].
    ///
    /// # Errors
    /// It has a rule that writers must apply, but cannot.
    pub fn check_rules(&self) -> Result<(), UnappliedRule> {
        Rules::of(self, &Clock::os()).and_then(|rules| rules.unapplied).map_or(Ok(()), Err)
    }

    pub(crate) fn unregistered(schema_type: &str, text: &str) -> Self {
        let (schema_type, schema) = (Some(schema_type.to_owned()), text.to_owned());
        Self { schema_type, schema, ..Self::default() }
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Reference {
    name: String,
    subject: String,
    version: i32,
}

/// A schema to register or to look up under a subject.
#[derive(Clone, Copy, Debug)]
pub struct NewSchema<'a> {
    pub subject: &'a str,
    pub schema_type: &'a str,
    pub schema: &'a str,
    /// `None` leaves the parameter out.
    pub normalize: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Id {
    id: i32,
    schema: Option<serde::de::IgnoredAny>,
    rule_set: Option<RuleSet>,
    metadata: Option<Box<Metadata>>,
}

#[derive(Deserialize)]
struct ContextId {
    context: String,
    id: i32,
}

#[derive(Deserialize)]
struct Version {
    subject: String,
    version: i32,
}

#[derive(Deserialize)]
struct ErrorBody {
    message: String,
}

impl Client {
    /// Creates a client. It connects for each request.
    pub fn new(env: &Env, server: SchemaRegistry) -> Self {
        Self::with_servers(env, vec![(server, String::new())])
    }

    /// Creates a client of a registry in this process, which needs neither a port nor a login.
    pub fn in_process(env: &Env, registry: Arc<dyn Handler>) -> Self {
        Self { handler: Some(registry), ..Self::with_servers(env, Vec::new()) }
    }

    fn with_servers(env: &Env, servers: Vec<(SchemaRegistry, String)>) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, MEDIA_TYPE);
        headers.insert(ALL_PROPERTIES, HeaderValue::from_static("true"));
        let current = AtomicUsize::new(0);
        Self { env: env.clone(), servers, handler: None, local: None, current, headers }
    }

    /// Creates a client that fails over between the URLs of `schema.registry.url`.
    /// `setting` gives the other
    /// settings of Confluent's clients: `basic.auth.user.info` and `schema.registry.ssl.*`.
    ///
    /// # Errors
    /// The URL or the credentials are invalid. The message contains neither.
    pub fn from_settings<'a>(
        env: &Env,
        urls: &str,
        setting: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, String> {
        let servers = urls.trim_end_matches([',', ' ']).split(',');
        let servers = servers.map(|url| server::parse(url.trim(), &setting));
        Ok(Self::with_servers(env, servers.collect::<Result<_, _>>()?))
    }

    pub(crate) fn env(&self) -> &Env {
        &self.env
    }

    /// Sets the path of the registry's URL, which precedes the path of every request.
    #[must_use]
    pub fn with_base_path(mut self, path: &str) -> Self {
        for (_, base_path) in &mut self.servers {
            path.trim_end_matches('/').clone_into(base_path);
        }
        self
    }

    /// Sets the credentials for the servers that have none.
    #[must_use]
    pub fn with_default_credentials(mut self, credentials: Option<&web::Authorization>) -> Self {
        for (server, _) in &mut self.servers {
            server.credentials = server.credentials.take().or_else(|| credentials.cloned());
        }
        self
    }

    /// Reaches the servers that name `local` by its route, whatever their scheme. They keep their
    /// credentials.
    #[must_use]
    pub fn with_local(self, local: Option<LocalRegistry>) -> Self {
        Self { local, ..self }
    }

    /// Sets the credentials for the [local](Self::with_local) servers that have none.
    #[must_use]
    pub fn with_local_credentials(mut self, credentials: Option<&web::Authorization>) -> Self {
        for (server, _) in &mut self.servers {
            if self.local.as_ref().is_some_and(|local| local.is_at(&server.host, server.port)) {
                server.credentials = server.credentials.take().or_else(|| credentials.cloned());
            }
        }
        self
    }

    /// Adds a header to every request.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Returns the schema with an ID or a GUID. An ID is looked for in the context of `subject`; if
    /// that names none, in a context where a subject of that name has the ID, and last in the default
    /// context. Confluent's deserializers do the same.
    ///
    /// # Errors
    /// The request failed; status 404 if there is no such schema.
    pub async fn schema(
        &self,
        id: SchemaId,
        subject: Option<&str>,
    ) -> Result<Schema, RequestError> {
        let message = || format!("Schema {id} not found");
        let first = self.ids(id, subject).await?.into_iter().next();
        let (id, subject) =
            first.ok_or_else(|| RequestError::Status { status: 404, message: message() })?;
        let found: Schema = self.get(&by_id(id, "", subject.as_deref())).await?;
        Ok(Schema { id, subject: found.subject.or(subject), ..found })
    }

    /// Returns the subjects that have a schema; none if there is no such schema.
    pub(crate) async fn subjects_of(
        &self,
        id: SchemaId,
        subject: Option<&str>,
    ) -> Result<Vec<String>, RequestError> {
        let mut subjects = Vec::new();
        for (id, subject) in self.ids(id, subject).await? {
            subjects
                .extend(self.list::<String>(&by_id(id, "/subjects", subject.as_deref())).await?);
        }
        Ok(subjects)
    }

    /// Returns the subjects and versions that have the schema with an ID.
    ///
    /// # Errors
    /// The request failed.
    pub async fn versions_of(
        &self,
        id: i32,
        subject: Option<&str>,
    ) -> Result<Vec<(String, i32)>, RequestError> {
        let versions = self.list::<Version>(&by_id(id, "/versions", subject)).await?;
        Ok(versions.into_iter().map(|it| (it.subject, it.version)).collect())
    }

    /// The IDs of a schema, each with the subject or context in which to look for it.
    async fn ids(
        &self,
        id: SchemaId,
        subject: Option<&str>,
    ) -> Result<Vec<(i32, Option<String>)>, RequestError> {
        if let SchemaId::Id(id) = id {
            return Ok(vec![(id, subject.map(str::to_owned))]);
        }
        let ids = self.list::<ContextId>(&format!("/schemas/guids/{id}/ids")).await?;
        Ok(ids.into_iter().map(|it| (it.id, Some(format!(":{}:", it.context)))).collect())
    }

    /// Gets a list, which is empty if its resource does not exist.
    async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, RequestError> {
        match self.get(path).await {
            Err(error) if error.status() == Some(404) => Ok(Vec::new()),
            other => other,
        }
    }

    /// Returns a version of a subject: a number, or `latest`.
    ///
    /// # Errors
    /// The request failed; status 404 if there is no such version.
    pub async fn version(&self, subject: &str, version: &str) -> Result<Schema, RequestError> {
        self.get(&format!("/subjects/{}/versions/{}", encode(subject), encode(version))).await
    }

    /// Registers a schema and returns its ID.
    ///
    /// # Errors
    /// The request failed, or the schema is invalid or incompatible.
    pub async fn register(&self, new: NewSchema<'_>) -> Result<i32, RequestError> {
        self.post(new, "/versions").await.map(|Id { id, .. }| id)
    }

    /// Registers a schema or looks it up, and returns the ID to write records with.
    ///
    /// # Errors
    /// The request failed, the schema's rules cannot be read, or it has an [`UnappliedRule`]. A new
    /// version inherits the rules of its subject.
    pub async fn writer_id(
        &self,
        new: NewSchema<'_>,
        registers: bool,
    ) -> Result<i32, RequestError> {
        let found = self.posted(new, registers).await?;
        found.check_writable()?;
        Ok(found.id)
    }

    /// Like [`Self::writer_id`], for a writer that applies rules.
    ///
    /// # Errors
    /// The same, but only for a rule that Ottla cannot execute.
    pub async fn writer(
        &self,
        new: NewSchema<'_>,
        registers: bool,
    ) -> Result<WriterId, RequestError> {
        let found = self.posted(new, registers).await?;
        Ok(WriterId { id: found.id, rules: Box::pin(self.writer_rules(&found)).await? })
    }

    async fn posted(&self, new: NewSchema<'_>, registers: bool) -> Result<Schema, RequestError> {
        let Id { id, schema, rule_set, metadata } =
            self.post::<Id>(new, if registers { "/versions" } else { "" }).await?;
        // Confluent's registry can respond with only the ID, also for a schema with rules.
        Ok(match schema {
            None => Schema { id, ..Box::pin(self.read_back(id, new.subject)).await? },
            Some(_) => Schema {
                id,
                rule_set,
                metadata,
                ..Schema::unregistered(new.schema_type, new.schema)
            },
        })
    }

    /// Returns the parsed schema if each record must go through [`ParsedSchema::apply_rules`].
    ///
    /// # Errors
    /// The schema has an [`UnappliedRule`], or its references cannot be fetched.
    pub async fn writer_rules(
        &self,
        schema: &Schema,
    ) -> Result<Option<Arc<ParsedSchema>>, RequestError> {
        let clock = self.env.clock();
        match Rules::of(schema, clock) {
            Some(Rules { unapplied: Some(rule), .. }) => return Err(rule.into()),
            Some(rules) if rules.has_any(Role::Writer) => {}
            _ => return Ok(None),
        }
        let parsed = ParsedSchema::parse(schema, &self.references(schema).await?, clock);
        Ok(Some(Arc::new(parsed.map_err(|error| RequestError::InvalidResponse(error.message))?)))
    }

    /// Reads a schema that was just registered, and that a follower may still lack.
    async fn read_back(&self, id: i32, subject: &str) -> Result<Schema, RequestError> {
        let deadline = self.env.now() + READ_BACK_TIMEOUT;
        loop {
            let (status, reason) = match self.schema(SchemaId::Id(id), Some(subject)).await {
                Err(RequestError::Status { status: 404, message }) => (503, message),
                Err(RequestError::Status { status: 403, message }) => (403, message),
                other => return other,
            };
            if status == 403 || self.env.now() >= deadline {
                let message = format!(
                    "cannot read schema {id} of subject {subject} to check its rules: {reason}"
                );
                return Err(RequestError::Status { status, message });
            }
            self.env.sleep(READ_BACK_BACKOFF).await;
        }
    }

    /// Looks a schema up under its subject.
    ///
    /// # Errors
    /// The request failed; status 404 if it is not registered there.
    pub async fn look_up(&self, new: NewSchema<'_>) -> Result<Schema, RequestError> {
        self.post(new, "").await
    }

    /// Returns the name and the text of every schema that `schema` references, directly or not.
    /// Each one references only earlier ones.
    ///
    /// # Errors
    /// A request failed, or there are too many.
    pub async fn references(&self, schema: &Schema) -> Result<Vec<(String, String)>, RequestError> {
        let mut found = Vec::new();
        let mut seen = HashSet::new();
        // References to fetch, and fetched texts that wait for their own references.
        let mut stack =
            unfetched(&schema.references, schema.subject.as_deref().unwrap_or_default());
        while let Some((reference, text)) = stack.pop() {
            if let Some(text) = text {
                found.push((reference.name, text));
                continue;
            }
            if !seen.insert(reference.name.clone()) {
                continue;
            }
            if seen.len() > schema::limits::MAX_REFERENCES {
                return Err(RequestError::TooManyReferences);
            }
            let (subject, version) = (encode(&reference.subject), reference.version);
            let path = format!("/subjects/{subject}/versions/{version}?deleted=true");
            let fetched: Schema = self.get(&path).await?;
            let further = unfetched(&fetched.references, &reference.subject);
            stack.push((reference, Some(fetched.schema)));
            stack.extend(further);
        }
        Ok(found)
    }

    /// Sends any request and returns the body of the response.
    ///
    /// # Errors
    /// There is no response, or its status is not 2xx.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<bytes::Bytes, RequestError> {
        if let Some(handler) = &self.handler {
            let (path, query) = path.split_once('?').unwrap_or((path, ""));
            let (path, query, headers) = (path.to_owned(), query.to_owned(), self.headers.clone());
            let body = bytes::Bytes::from(body).into();
            let response = handler.answer(Request { method, path, query, headers, body }).await;
            return match response.body {
                Body::Full(body) => successful(response.status, body),
                Body::Stream(_) => Err(RequestError::InvalidResponse("it is a stream".to_owned())),
            };
        }
        let mut at = self.current.load(Ordering::Relaxed);
        let mut sent = self.send_to(at, method.clone(), path, body.clone()).await;
        for _ in 1..self.servers.len() {
            if !sent.as_ref().is_err_and(RequestError::is_retriable) {
                break;
            }
            at = (at + 1) % self.servers.len();
            sent = self.send_to(at, method.clone(), path, body.clone()).await;
        }
        self.current.store(at, Ordering::Relaxed);
        sent
    }

    async fn send_to(
        &self,
        at: usize,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<bytes::Bytes, RequestError> {
        let (SchemaRegistry { host, port, tls, credentials }, base_path) = &self.servers[at];
        let mut headers = self.headers.clone();
        if let Some(credentials) = credentials {
            credentials.add_to(&mut headers);
        }
        let target = format!("{base_path}{path}");
        let request = ClientRequest { method, target, headers, body: body.into() };
        if let Some(local) = self.local.as_ref().filter(|it| it.is_at(host, *port)) {
            let sent = local.route.send(request, REQUEST_TIMEOUT).await;
            let response = sent.map_err(|error| RequestError::Unreachable(error.to_string()))?;
            return successful(response.status, response.body);
        }
        let sent = ask_over(&self.env, tls.as_deref(), (host, *port), request, REQUEST_TIMEOUT);
        let response = sent.await.map_err(RequestError::Unreachable)?;
        successful(response.status, response.body)
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RequestError> {
        parse(&self.send(Method::GET, path, String::new()).await?)
    }

    async fn post<T: DeserializeOwned>(
        &self,
        new: NewSchema<'_>,
        suffix: &str,
    ) -> Result<T, RequestError> {
        let query = new.normalize.map(|it| format!("?normalize={it}")).unwrap_or_default();
        let path = format!("/subjects/{}{suffix}{query}", encode(new.subject));
        let body = json!({"schema": new.schema, "schemaType": new.schema_type}).to_string();
        parse(&self.send(Method::POST, &path, body).await?)
    }
}

fn successful(status: u16, body: bytes::Bytes) -> Result<bytes::Bytes, RequestError> {
    if (200..300).contains(&status) {
        return Ok(body);
    }
    let body = serde_json::from_slice::<ErrorBody>(&body);
    let message = body.map_or_else(|_| format!("HTTP status {status}"), |body| body.message);
    Err(RequestError::Status { status, message })
}

fn by_id(id: i32, suffix: &str, subject: Option<&str>) -> String {
    let query = subject.map(|subject| format!("?subject={}", encode(subject)));
    format!("/schemas/ids/{id}{suffix}{}", query.unwrap_or_default())
}

/// The references of a schema under the subject `referrer`, the first one last.
fn unfetched(references: &[Reference], referrer: &str) -> Vec<(Reference, Option<String>)> {
    let qualified = |reference: &Reference| {
        let subject = subject::within(&reference.subject, referrer);
        (Reference { subject, ..reference.clone() }, None)
    };
    references.iter().rev().map(qualified).collect()
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, RequestError> {
    serde_json::from_slice(body).map_err(|error| RequestError::InvalidResponse(error.to_string()))
}
