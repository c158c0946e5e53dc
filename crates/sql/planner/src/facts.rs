//! What planning needs to know about Kafka and Schema Registry, as data.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_format::RegistrySchema;

use crate::error::{Error, Result};
use crate::{InputRecord, Sample};

/// A fact that the planner lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    Topic(String),
    /// The latest schema of a subject.
    Subject(String),
    SchemaId(i32),
    /// Some of the newest records of a topic, to infer its columns.
    Sample(String),
    /// Whether the persistent query with this ID has failed.
    Failure(String),
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Need::Topic(name) => write!(f, "the description of topic '{name}'"),
            Need::Subject(name) => write!(f, "the latest schema of subject '{name}'"),
            Need::SchemaId(id) => write!(f, "the schema with id {id}"),
            Need::Sample(name) => write!(f, "sample records of topic '{name}'"),
            Need::Failure(id) => write!(f, "the state of query {id}"),
        }
    }
}

/// An entry of `None` means that the thing does not exist; no entry means that nobody looked.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    pub topics: BTreeMap<String, Option<TopicFacts>>,
    pub subjects: BTreeMap<String, Option<RegistrySchema>>,
    pub schemas: BTreeMap<i32, Option<RegistrySchema>>,
    #[serde(skip)]
    pub samples: BTreeMap<String, Arc<Sample>>,
    /// By ID, whether a persistent query has failed.
    #[serde(skip)]
    pub failures: BTreeMap<String, bool>,
    /// What planning concluded from samples, which a command stores in their place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub findings: BTreeMap<String, String>,
    pub has_registry: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicFacts {
    pub partitions: i32,
    pub replicas: i16,
    pub retention_ms: Option<i64>,
}

/// Looks up facts and remembers which ones were used, since a command stores exactly those.
pub(crate) struct FactReader<'a> {
    facts: &'a Facts,
    used: RefCell<Facts>,
}

impl<'a> FactReader<'a> {
    pub(crate) fn new(facts: &'a Facts) -> Self {
        let used = Facts { has_registry: facts.has_registry, ..Facts::default() };
        FactReader { facts, used: RefCell::new(used) }
    }

    pub(crate) fn has_registry(&self) -> bool {
        self.facts.has_registry
    }

    pub(crate) fn topic(&self, name: &str) -> Result<Option<TopicFacts>> {
        let found = self.facts.topics.get(name);
        let found = *found.ok_or_else(|| Error::Needs(Need::Topic(name.to_owned())))?;
        self.used.borrow_mut().topics.insert(name.to_owned(), found);
        Ok(found)
    }

    pub(crate) fn subject(&self, name: &str) -> Result<Option<&'a RegistrySchema>> {
        let found = self.facts.subjects.get(name);
        let found = found.ok_or_else(|| Error::Needs(Need::Subject(name.to_owned())))?;
        self.used.borrow_mut().subjects.insert(name.to_owned(), found.clone());
        Ok(found.as_ref())
    }

    pub(crate) fn schema(&self, id: i32) -> Result<Option<&'a RegistrySchema>> {
        let found = self.facts.schemas.get(&id).ok_or(Error::Needs(Need::SchemaId(id)))?;
        self.used.borrow_mut().schemas.insert(id, found.clone());
        Ok(found.as_ref())
    }

    pub(crate) fn sampled(&self, topic: &str) -> Result<&'a Sample> {
        let found = self.facts.samples.get(topic).map(|it| &**it);
        found.ok_or_else(|| Error::Needs(Need::Sample(topic.to_owned())))
    }

    pub(crate) fn sample(&self, topic: &str) -> Result<&'a [InputRecord]> {
        Ok(&self.sampled(topic)?.records)
    }

    pub(crate) fn has_misplaced_keys(&self, topic: &str) -> Result<bool> {
        Ok(self.sampled(topic)?.has_misplaced_keys)
    }

    pub(crate) fn is_trimmed(&self, topic: &str) -> Result<bool> {
        Ok(self.sampled(topic)?.is_trimmed)
    }

    pub(crate) fn is_compacted(&self, topic: &str) -> Result<bool> {
        Ok(self.sampled(topic)?.is_compacted)
    }

    /// Also returns the subjects and schemas that `find` has used, which is all that it may use besides
    /// samples.
    pub(crate) fn recording<T>(&self, find: impl FnOnce() -> Result<T>) -> Result<(T, Facts)> {
        let before =
            self.used.replace(Facts { has_registry: self.has_registry(), ..Facts::default() });
        let found = find();
        let recorded = self.used.replace(before);
        let mut used = self.used.borrow_mut();
        used.subjects.extend(recorded.subjects.clone());
        used.schemas.extend(recorded.schemas.clone());
        Ok((found?, recorded))
    }

    /// Whether the result of a [recording](Self::recording) still holds.
    pub(crate) fn are_current(&self, recorded: &Facts) -> Result<bool> {
        if recorded.has_registry != self.has_registry() {
            return Ok(false);
        }
        for (name, schema) in &recorded.subjects {
            if self.subject(name)? != schema.as_ref() {
                return Ok(false);
            }
        }
        for (id, schema) in &recorded.schemas {
            if self.schema(*id)? != schema.as_ref() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) fn has_failed(&self, query_id: &str) -> Result<bool> {
        let found = self.facts.failures.get(query_id).copied();
        found.ok_or_else(|| Error::Needs(Need::Failure(query_id.to_owned())))
    }

    /// Returns the stored finding of that name, or else what `find` concludes.
    pub(crate) fn finding(
        &self,
        name: &str,
        find: impl FnOnce() -> Result<String>,
    ) -> Result<String> {
        let found = self.facts.findings.get(name).cloned().map_or_else(find, Ok)?;
        self.used.borrow_mut().findings.insert(name.to_owned(), found.clone());
        Ok(found)
    }

    pub(crate) fn into_used(self) -> Facts {
        self.used.into_inner()
    }
}
