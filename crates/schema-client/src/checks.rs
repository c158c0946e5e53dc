//! Checks that records begin with the id of a schema that their topic may have, and fit it.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{Env, Instant};

use crate::error::Error;
use crate::server::SchemaRegistry;
use crate::{ParsedSchema, Registry};

/// Under which subject the registry must have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum SubjectNames {
    /// `TopicNameStrategy`: `topic-value`.
    #[default]
    OfTopic,
    /// `RecordNameStrategy`: the full name of the record.
    OfRecord,
    /// `TopicRecordNameStrategy`: `topic-` and that name.
    OfBoth,
}

/// What a topic wants of the keys or the values of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected<'a> {
    pub topic: &'a str,
    /// `key` or `value`.
    pub part: &'static str,
    pub names: SubjectNames,
    /// Whether the bytes after the id are read, too.
    pub is_strict: bool,
}

/// Checks records with what a registry says. Clones share what it has said.
#[derive(Clone)]
pub struct RecordChecks(Arc<Inner>);

/// What was found, and when.
type Found<T> = (T, Instant);

struct Inner {
    env: Env,
    registry: Registry,
    /// The subjects that have the schema of an id, and when that was so.
    subjects: Mutex<HashMap<i32, Found<Arc<HashSet<String>>>>>,
    /// The ids of GUIDs; none for one that is unknown.
    guids: Mutex<HashMap<u128, Found<Option<i32>>>>,
}

/// Answers that are kept; beyond that, all are forgotten.
const CACHE_ENTRIES_MAX: usize = 10_000;
/// How long an answer counts that lets a record in. Schemas are seldom deleted.
const POSITIVE_TTL: Duration = Duration::from_mins(5);
/// How long an answer counts that keeps a record out. Its schema may just be registered.
const NEGATIVE_TTL: Duration = Duration::from_secs(1);

/// Why a record cannot be checked: the registry does not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RegistryUnavailable(String);

/// The name of a schema before a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SchemaName {
    Id(i32),
    Guid(u128),
}

impl SchemaName {
    /// Reads it, and returns what follows.
    fn read(bytes: &[u8]) -> Option<(Self, &[u8])> {
        match bytes {
            [0, a, b, c, d, rest @ ..] => {
                Some((Self::Id(i32::from_be_bytes([*a, *b, *c, *d])), rest))
            }
            [1, rest @ ..] => {
                let (guid, rest) = rest.split_first_chunk::<16>()?;
                Some((Self::Guid(u128::from_be_bytes(*guid)), rest))
            }
            _ => None,
        }
    }
}

impl RecordChecks {
    pub fn new(env: &Env, server: SchemaRegistry) -> Self {
        let registry = Registry::new(env, server);
        let (subjects, guids) = (Mutex::default(), Mutex::default());
        Self(Arc::new(Inner { env: env.clone(), registry, subjects, guids }))
    }

    /// Says what is wrong with a key or a value; `None` if it may stay. `header` is the value of the
    /// record's header `__key_schema_id` or `__value_schema_id`, if it has one.
    ///
    /// # Errors
    /// [`RegistryUnavailable`].
    pub async fn fault(
        &self,
        expected: Expected<'_>,
        bytes: Option<&[u8]>,
        header: Option<&[u8]>,
    ) -> Result<Option<String>, RegistryUnavailable> {
        // A record without a value deletes its key.
        let Some(bytes) = bytes else { return Ok(None) };
        let named = match header {
            Some(header) => SchemaName::read(header).map(|(name, _)| (name, bytes)),
            None => SchemaName::read(bytes),
        };
        let Some((name, payload)) = named else {
            return Ok(Some(format!("the {} does not start with a schema ID", expected.part)));
        };
        let id = match name {
            SchemaName::Id(id) => Some(id),
            SchemaName::Guid(guid) => self.id_of(guid).await?,
        };
        let unknown =
            || Ok(Some(format!("the schema of the {} is not in Schema Registry", expected.part)));
        let Some(id) = id else { return unknown() };
        let subjects = self.subjects_of(id, |_| true).await?;
        if subjects.is_empty() {
            return Ok(Some(format!("schema {id} is not in Schema Registry")));
        }
        let needs_schema = expected.is_strict || expected.names != SubjectNames::OfTopic;
        let known = match needs_schema {
            true => Some(self.0.schema(id).await?),
            false => None,
        };
        let subject = expected.subject(known.as_deref());
        if !subjects.contains(&subject)
            && !self
                .subjects_of(id, |subjects| subjects.contains(&subject))
                .await?
                .contains(&subject)
        {
            return Ok(Some(format!("schema {id} is not registered under subject '{subject}'")));
        }
        let known = known.filter(|_| expected.is_strict);
        let fault = known.and_then(|known| known.check(payload).err());
        Ok(fault.map(|fault| format!("the {} does not match schema {id}: {fault}", expected.part)))
    }

    /// The subjects of a schema; asks again if `suffices` is false for an answer that is not new.
    async fn subjects_of(
        &self,
        id: i32,
        suffices: impl Fn(&HashSet<String>) -> bool,
    ) -> Result<Arc<HashSet<String>>, RegistryUnavailable> {
        let now = self.0.env.now();
        let known = lock(&self.0.subjects).get(&id).cloned();
        if let Some((subjects, when)) = known {
            let lets_in = !subjects.is_empty() && suffices(&subjects);
            let age_max = if lets_in { POSITIVE_TTL } else { NEGATIVE_TTL };
            if now.saturating_duration_since(when) < age_max {
                return Ok(subjects);
            }
        }
        let subjects = self.0.ask(move |inner| async move { inner.registry.subjects_of(id).await });
        let subjects = Arc::new(HashSet::from_iter(subjects.await?));
        remember(&self.0.subjects, id, (Arc::clone(&subjects), now));
        Ok(subjects)
    }

    async fn id_of(&self, guid: u128) -> Result<Option<i32>, RegistryUnavailable> {
        let now = self.0.env.now();
        let known = lock(&self.0.guids).get(&guid).copied();
        if let Some((id, when)) = known {
            let age_max = if id.is_some() { POSITIVE_TTL } else { NEGATIVE_TTL };
            if now.saturating_duration_since(when) < age_max {
                return Ok(id);
            }
        }
        let id = self.0.ask(move |inner| async move { inner.registry.id_of_guid(guid).await });
        let id = id.await?;
        remember(&self.0.guids, guid, (id, now));
        Ok(id)
    }
}

impl std::fmt::Debug for RecordChecks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordChecks").finish_non_exhaustive()
    }
}

impl Expected<'_> {
    fn subject(&self, known: Option<&ParsedSchema>) -> String {
        let record = || known.and_then(ParsedSchema::record_name).unwrap_or_default();
        match self.names {
            SubjectNames::OfTopic => format!("{}-{}", self.topic, self.part),
            SubjectNames::OfRecord => record(),
            SubjectNames::OfBoth => format!("{}-{}", self.topic, record()),
        }
    }
}

impl Inner {
    async fn schema(self: &Arc<Self>, id: i32) -> Result<Arc<ParsedSchema>, RegistryUnavailable> {
        match self.registry.known(id) {
            Some(known) => Ok(known),
            None => self.ask(move |inner| async move { inner.registry.by_id(id).await }).await,
        }
    }

    /// Asks on the threads for such work: whoever waits here may have other connections to serve.
    async fn ask<T: Send + 'static, F>(
        self: &Arc<Self>,
        question: impl FnOnce(Arc<Self>) -> F,
    ) -> Result<T, RegistryUnavailable>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let asked = self.env.spawn("ask the registry", question(Arc::clone(self))).await;
        match asked {
            Ok(answer) => answer.map_err(|error| RegistryUnavailable(error.message)),
            Err(error) => Err(RegistryUnavailable(error.to_string())),
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_names_its_schema_by_id_or_guid() {
        assert_eq!(SchemaName::read(&[0, 0, 0, 0, 7, 9]), Some((SchemaName::Id(7), &[9][..])));
        let mut with_guid = [0; 18];
        (with_guid[0], with_guid[16], with_guid[17]) = (1, 5, 9);
        assert_eq!(SchemaName::read(&with_guid), Some((SchemaName::Guid(5), &[9][..])));
        for other in [&b""[..], b"\0\0\0\0", b"\x01short", b"{}"] {
            assert_eq!(SchemaName::read(other), None);
        }
    }
}
