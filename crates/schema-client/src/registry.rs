//! Asks the registry of schemas.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{Env, Instant};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use web::client::{Question, Reply, ask_over};
use web::header::HeaderValue;
use web::url::encode;
use web::{HeaderMap, Method, header};

use crate::error::Error;
use crate::server::SchemaRegistry;
use crate::{Format, Known, Wanted};

/// A registry of schemas, and what is known of it.
pub struct Registry {
    env: Env,
    server: SchemaRegistry,
    by_id: Mutex<HashMap<i32, Arc<Known>>>,
    /// By subject and what was asked for, with the time of the answer.
    by_name: Mutex<Named>,
}

type Named = HashMap<(String, String), (Arc<Place>, Instant)>;

/// A version of a subject.
#[derive(Debug)]
pub struct Place {
    pub subject: String,
    pub version: Option<i32>,
    id: i32,
}

/// A schema that a request means; if it says in which subject, also its place there.
pub(crate) type Meant = (Arc<Known>, Option<Arc<Place>>);

/// How long an answer may take.
const LIMIT: Duration = Duration::from_secs(30);
/// How long the latest version of a subject counts as that.
const LATEST_AGE_MAX: Duration = Duration::from_secs(10);
/// Schemas that are kept; beyond that, all are forgotten.
const KEPT_MAX: usize = 10_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Told {
    #[serde(default)]
    id: i32,
    #[serde(default)]
    version: i32,
    schema: String,
    #[serde(default)]
    schema_type: Option<String>,
    #[serde(default)]
    references: Vec<Reference>,
}

#[derive(Clone, Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

#[derive(Deserialize)]
struct Refusal {
    message: String,
}

#[derive(Deserialize)]
struct Registered {
    id: i32,
}

impl Registry {
    /// Asks nothing yet.
    pub fn new(env: &Env, server: impl Into<SchemaRegistry>) -> Self {
        let server = server.into();
        let (by_id, by_name) = (Mutex::default(), Mutex::default());
        Self { env: env.clone(), server, by_id, by_name }
    }

    /// The schema that a request means for the key or the value (`part`) of records of a topic.
    /// Without any hint it is the latest of the topic's subject.
    pub async fn find(
        &self,
        (topic, part): (&str, &str),
        format: Format,
        wanted: &Wanted,
    ) -> Result<Meant, Error> {
        if let Some(id) = wanted.schema_id {
            return Ok((self.by_id(id).await?, None));
        }
        let of_topic = || format!("{topic}-{part}");
        let subject = match (&wanted.subject, wanted.subject_name_strategy.as_deref()) {
            (Some(subject), _) => subject.clone(),
            (None, None | Some("TOPIC_NAME")) => of_topic(),
            (None, Some(strategy)) => {
                let text = wanted.schema.as_deref().ok_or_else(|| {
                    Error::bad_request(format!("{strategy} needs a schema, or name the subject"))
                })?;
                let name = Known::read(0, kind(format), text, &[])?.record_name();
                let name = name.ok_or_else(|| Error::bad_request("the schema has no name"))?;
                match strategy {
                    "RECORD_NAME" => name,
                    "TOPIC_RECORD_NAME" => format!("{topic}-{name}"),
                    _ => {
                        let what = format!("there is no subject_name_strategy {strategy}");
                        return Err(Error::bad_request(what));
                    }
                }
            }
        };
        let (what, is_fixed) = match (&wanted.schema, &wanted.schema_version) {
            (Some(text), _) => (text.clone(), true),
            (None, Some(serde_json::Value::Number(version))) => (version.to_string(), true),
            _ => ("latest".to_owned(), false),
        };
        let key = (subject, what);
        let known = lock(&self.by_name).get(&key).cloned();
        if let Some((place, when)) = known
            && (is_fixed || self.env.now().saturating_duration_since(when) < LATEST_AGE_MAX)
        {
            return Ok((self.by_id(place.id).await?, Some(place)));
        }
        let path = format!("/subjects/{}", encode(&key.0));
        let (id, version) = match &wanted.schema {
            Some(text) => {
                let body = json!({"schema": text, "schemaType": kind(format)}).to_string();
                let versions = format!("{path}/versions");
                let Registered { id } = self.ask(Method::POST, versions, body.clone()).await?;
                // Whoever may register a schema need not be allowed to look it up.
                let told = self.ask::<Told>(Method::POST, path, body).await;
                (id, told.ok().map(|told| told.version))
            }
            None => {
                let path = format!("{path}/versions/{}", encode(&key.1));
                let told: Told = self.ask(Method::GET, path, String::new()).await?;
                (told.id, Some(told.version))
            }
        };
        let place = Arc::new(Place { subject: key.0.clone(), version, id });
        remember(&self.by_name, key, (Arc::clone(&place), self.env.now()));
        Ok((self.by_id(id).await?, Some(place)))
    }

    /// A schema that was asked for before.
    pub(crate) fn known(&self, id: i32) -> Option<Arc<Known>> {
        lock(&self.by_id).get(&id).cloned()
    }

    /// The subjects with the schema of an id; none if there is no such schema.
    pub(crate) async fn subjects_of(&self, id: i32) -> Result<Vec<String>, Error> {
        let path = format!("/schemas/ids/{id}/subjects");
        Ok(self.ask_if_there(path).await?.unwrap_or_default())
    }

    /// The id of a schema that is named by its GUID.
    pub(crate) async fn id_of_guid(&self, guid: u128) -> Result<Option<i32>, Error> {
        let path = format!("/schemas/guids/{guid:032x}/ids");
        let ids: Option<Vec<Registered>> = self.ask_if_there(path).await?;
        Ok(ids.and_then(|ids| Some(ids.first()?.id)))
    }

    /// The schema of an id.
    ///
    /// # Errors
    /// The registry does not answer, or knows no such schema.
    pub async fn by_id(&self, id: i32) -> Result<Arc<Known>, Error> {
        if let Some(known) = lock(&self.by_id).get(&id) {
            return Ok(Arc::clone(known));
        }
        let told: Told = self.ask(Method::GET, format!("/schemas/ids/{id}"), String::new()).await?;
        let references = self.references(told.references).await?;
        let kind = told.schema_type.unwrap_or_default();
        let known = Arc::new(Known::read(id, &kind, &told.schema, &references)?);
        remember(&self.by_id, id, Arc::clone(&known));
        Ok(known)
    }

    /// Names and texts of all schemas that are needed; each needs only earlier ones.
    async fn references(&self, first: Vec<Reference>) -> Result<Vec<(String, String)>, Error> {
        let mut found = Vec::new();
        let mut seen = HashSet::new();
        // What is to be looked up, and texts whose own references come before them.
        let mut open: Vec<(Reference, Option<String>)> =
            first.into_iter().rev().map(|reference| (reference, None)).collect();
        while let Some((reference, text)) = open.pop() {
            if let Some(text) = text {
                found.push((reference.name, text));
                continue;
            }
            if !seen.insert(reference.name.clone()) {
                continue;
            }
            if seen.len() > schema::limits::MAX_REFERENCES {
                return Err(Error::new(42205, "a schema refers to too many others"));
            }
            let (subject, version) = (encode(&reference.subject), reference.version);
            let path = format!("/subjects/{subject}/versions/{version}?deleted=true");
            let told: Told = self.ask(Method::GET, path, String::new()).await?;
            open.push((reference, Some(told.schema)));
            open.extend(told.references.into_iter().rev().map(|reference| (reference, None)));
        }
        Ok(found)
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        method: Method,
        target: String,
        body: String,
    ) -> Result<T, Error> {
        read(&self.reply(method, target, body).await?)
    }

    /// Asks for something that may be missing.
    async fn ask_if_there<T: DeserializeOwned>(&self, path: String) -> Result<Option<T>, Error> {
        let reply = self.reply(Method::GET, path, String::new()).await?;
        if reply.status == 404 { Ok(None) } else { read(&reply).map(Some) }
    }

    async fn reply(&self, method: Method, target: String, body: String) -> Result<Reply, Error> {
        let json = HeaderValue::from_static("application/vnd.schemaregistry.v1+json");
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, json);
        let SchemaRegistry { host, port, tls, credentials } = &self.server;
        headers.extend(credentials.iter().map(|user| (header::AUTHORIZATION, user.header())));
        let question = Question { method, target, headers, body: body.into() };
        let reply = ask_over(&self.env, tls.as_deref(), (host, *port), question, LIMIT).await;
        reply.map_err(|error| Error::new(50002, format!("the schema registry: {error}")))
    }
}

fn read<T: DeserializeOwned>(reply: &Reply) -> Result<T, Error> {
    if reply.status != 200 {
        let refusal = serde_json::from_slice::<Refusal>(&reply.body);
        let message = refusal.map_or_else(|_| reply.status.to_string(), |told| told.message);
        let code = match reply.status {
            401 => 40101,
            403 => 40301,
            500.. => 50002,
            _ => 42205,
        };
        return Err(Error::new(code, format!("the schema registry: {message}")));
    }
    serde_json::from_slice(&reply.body)
        .map_err(|error| Error::new(50002, format!("the schema registry: {error}")))
}

fn kind(format: Format) -> &'static str {
    match format {
        Format::JsonSchema => "JSON",
        Format::Protobuf => "PROTOBUF",
        _ => "AVRO",
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn remember<K: Eq + std::hash::Hash, V>(kept: &Mutex<HashMap<K, V>>, key: K, value: V) {
    let mut kept = lock(kept);
    if kept.len() >= KEPT_MAX {
        kept.clear();
    }
    kept.insert(key, value);
}
