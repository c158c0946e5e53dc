//! Finds the schema of a request or a record, with a cache.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{Env, Instant};
use serde::de::DeserializeOwned;

use crate::client::{Client, Id, NewSchema};
use crate::error::Error;
use crate::server::SchemaRegistry;
use crate::{Format, ParsedSchema, SchemaSelector};

/// A registry of schemas, and what is known of it.
pub struct Registry {
    env: Env,
    client: Client,
    by_id: Mutex<HashMap<i32, Arc<ParsedSchema>>>,
    /// By subject and what was asked for, with the time of the answer.
    by_name: Mutex<Named>,
}

type Named = HashMap<(String, String), (Arc<SubjectVersion>, Instant)>;

/// A version of a subject.
#[derive(Debug)]
pub struct SubjectVersion {
    pub subject: String,
    pub version: Option<i32>,
    id: i32,
}

/// A schema that a request means; if it says in which subject, also its place there.
pub(crate) type Resolved = (Arc<ParsedSchema>, Option<Arc<SubjectVersion>>);

/// How long the latest version of a subject counts as that.
const LATEST_AGE_MAX: Duration = Duration::from_secs(10);
/// Schemas that are kept; beyond that, all are forgotten.
const CACHE_ENTRIES_MAX: usize = 10_000;

impl Registry {
    /// Asks nothing yet.
    pub fn new(env: &Env, server: impl Into<SchemaRegistry>) -> Self {
        let client = Client::new(env, server.into());
        let (by_id, by_name) = (Mutex::default(), Mutex::default());
        Self { env: env.clone(), client, by_id, by_name }
    }

    /// The schema that a request means for the key or the value (`part`) of records of a topic.
    /// Without any hint it is the latest of the topic's subject.
    pub async fn find(
        &self,
        (topic, part): (&str, &str),
        format: Format,
        wanted: &SchemaSelector,
    ) -> Result<Resolved, Error> {
        if let Some(id) = wanted.schema_id {
            return Ok((self.by_id(id).await?, None));
        }
        let of_topic = || format!("{topic}-{part}");
        let subject = match (&wanted.subject, wanted.subject_name_strategy.as_deref()) {
            (Some(subject), _) => subject.clone(),
            (None, None | Some("TOPIC_NAME")) => of_topic(),
            (None, Some(strategy)) => {
                let text = wanted.schema.as_deref().ok_or_else(|| {
                    Error::bad_request(format!("{strategy} requires a schema or a subject"))
                })?;
                let name = ParsedSchema::read(0, kind(format), text, &[])?.record_name();
                let name = name.ok_or_else(|| Error::bad_request("the schema has no name"))?;
                match strategy {
                    "RECORD_NAME" => name,
                    "TOPIC_RECORD_NAME" => format!("{topic}-{name}"),
                    _ => {
                        let what = format!(
                            "unknown subject_name_strategy {strategy}; expected TOPIC_NAME, \
                             RECORD_NAME or TOPIC_RECORD_NAME"
                        );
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
        let (id, version) = match &wanted.schema {
            Some(schema) => {
                let schema_type = kind(format);
                let new = NewSchema { subject: &key.0, schema_type, schema, normalize: None };
                let id = self.client.register(new).await?;
                // A user who may register a schema need not be authorized to look it up.
                (id, self.client.look_up(new).await.ok().map(|found| found.version))
            }
            None => {
                let found = self.client.version(&key.0, &key.1).await?;
                (found.id, Some(found.version))
            }
        };
        let place = Arc::new(SubjectVersion { subject: key.0.clone(), version, id });
        remember(&self.by_name, key, (Arc::clone(&place), self.env.now()));
        Ok((self.by_id(id).await?, Some(place)))
    }

    /// A schema that was asked for before.
    pub(crate) fn known(&self, id: i32) -> Option<Arc<ParsedSchema>> {
        lock(&self.by_id).get(&id).cloned()
    }

    /// The subjects with the schema of an id; none if there is no such schema.
    pub(crate) async fn subjects_of(&self, id: i32) -> Result<Vec<String>, Error> {
        let path = format!("/schemas/ids/{id}/subjects");
        Ok(self.get_optional(&path).await?.unwrap_or_default())
    }

    /// The id of a schema that is named by its GUID.
    pub(crate) async fn id_of_guid(&self, guid: u128) -> Result<Option<i32>, Error> {
        let path = format!("/schemas/guids/{guid:032x}/ids");
        let ids: Option<Vec<Id>> = self.get_optional(&path).await?;
        Ok(ids.and_then(|ids| Some(ids.first()?.id)))
    }

    /// The schema of an id.
    ///
    /// # Errors
    /// The registry does not answer, or knows no such schema.
    pub async fn by_id(&self, id: i32) -> Result<Arc<ParsedSchema>, Error> {
        if let Some(known) = lock(&self.by_id).get(&id) {
            return Ok(Arc::clone(known));
        }
        let found = self.client.schema(id).await?;
        let references = self.client.references(&found).await?;
        let kind = found.schema_type.unwrap_or_default();
        let known = Arc::new(ParsedSchema::read(id, &kind, &found.schema, &references)?);
        remember(&self.by_id, id, Arc::clone(&known));
        Ok(known)
    }

    /// Gets a resource that may not exist.
    async fn get_optional<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        match self.client.get(path).await {
            Err(error) if error.status() == Some(404) => Ok(None),
            found => Ok(Some(found?)),
        }
    }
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
    if kept.len() >= CACHE_ENTRIES_MAX {
        kept.clear();
    }
    kept.insert(key, value);
}
