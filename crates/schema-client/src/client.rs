//! The HTTP client of Schema Registry's REST API.

use std::collections::HashSet;
use std::time::Duration;

use env::Env;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use web::client::{ClientRequest, ask_over};
use web::header::{HeaderName, HeaderValue};
use web::url::encode;
use web::{HeaderMap, Method, header};

use crate::server::SchemaRegistry;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/vnd.schemaregistry.v1+json");

/// Sends requests to one Schema Registry. It caches nothing; [`Registry`](crate::Registry) does.
pub struct Client {
    env: Env,
    server: SchemaRegistry,
    base_path: String,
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

/// A registered schema. A response for a schema ID has neither `id` nor `version`; they are 0 then.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schema {
    #[serde(default)]
    pub id: i32,
    #[serde(default)]
    pub version: i32,
    pub schema: String,
    /// `None` means Avro.
    #[serde(default)]
    pub schema_type: Option<String>,
    #[serde(default)]
    references: Vec<Reference>,
}

#[derive(Clone, Debug, Deserialize)]
struct Reference {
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
pub(crate) struct Id {
    pub(crate) id: i32,
}

#[derive(Deserialize)]
struct ErrorBody {
    message: String,
}

impl Client {
    /// Creates a client. It connects for each request.
    pub fn new(env: &Env, server: SchemaRegistry) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, MEDIA_TYPE);
        headers.extend(server.credentials.iter().map(|it| (header::AUTHORIZATION, it.header())));
        Self { env: env.clone(), server, base_path: String::new(), headers }
    }

    /// Sets the path of the registry's URL, which precedes the path of every request.
    #[must_use]
    pub fn with_base_path(self, path: &str) -> Self {
        Self { base_path: path.trim_end_matches('/').to_owned(), ..self }
    }

    /// Adds a header to every request.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Returns the schema with an ID.
    ///
    /// # Errors
    /// The request failed; status 404 if there is no such schema.
    pub async fn schema(&self, id: i32) -> Result<Schema, RequestError> {
        self.get(&format!("/schemas/ids/{id}")).await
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
        self.post(new, "/versions").await.map(|Id { id }| id)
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
        let mut stack: Vec<(Reference, Option<String>)> =
            schema.references.iter().rev().map(|reference| (reference.clone(), None)).collect();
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
            stack.push((reference, Some(fetched.schema)));
            stack.extend(fetched.references.into_iter().rev().map(|reference| (reference, None)));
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
        let SchemaRegistry { host, port, tls, .. } = &self.server;
        let target = format!("{}{path}", self.base_path);
        let request =
            ClientRequest { method, target, headers: self.headers.clone(), body: body.into() };
        let sent = ask_over(&self.env, tls.as_deref(), (host, *port), request, REQUEST_TIMEOUT);
        let response = sent.await.map_err(RequestError::Unreachable)?;
        if response.is_success() {
            return Ok(response.body);
        }
        let status = response.status;
        let body = serde_json::from_slice::<ErrorBody>(&response.body);
        let message = body.map_or_else(|_| format!("HTTP status {status}"), |body| body.message);
        Err(RequestError::Status { status, message })
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RequestError> {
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

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, RequestError> {
    serde_json::from_slice(body).map_err(|error| RequestError::InvalidResponse(error.to_string()))
}
